# What the operator's service account may write, besides what its roles say: the part of the admission policy that is the
# same in each installation. A test evaluates it with the objects that the operator makes.
variables:
- name: before
  expression: "oldObject != null ? oldObject : object"
# Of a cluster by its label, or by its owner where somebody took the label off.
- name: ours
  expression: >-
    (has(variables.before.metadata.labels) && 'kvnode.io/cluster' in variables.before.metadata.labels)
    || (has(variables.before.metadata.ownerReferences) && variables.before.metadata.ownerReferences.exists(o,
    has(o.controller) && o.controller && o.apiVersion.startsWith('kvnode.io/')))
# An identity record that lost its label still is the record.
- name: record
  expression: >-
    request.resource.resource == 'configmaps' && variables.before.metadata.name.endsWith('-identity')
    && has(variables.before.data) && 'clusterUID' in variables.before.data
# Of the pods that are made from an object.
- name: containers
  expression: >-
    request.resource.resource in ['statefulsets', 'jobs'] && object != null
    ? object.spec.template.spec.containers + (has(object.spec.template.spec.initContainers)
    ? object.spec.template.spec.initContainers : []) : []
validations:
- expression: >-
    request.resource.resource in ['persistentvolumes', 'etcdclusters', 'etcdbackups', 'etcdoperations', 'etcdusers']
    || variables.ours || variables.record
  message: >-
    the operator may write objects of its clusters alone, and this one has neither the label kvnode.io/cluster nor an
    object of kvnode.io as its controller; if it is of a cluster, put the label back
- expression: >-
    request.resource.resource != 'secrets' || object == null
    || object.type in ['kubernetes.io/tls', 'servicebinding.io/etcd']
  message: the operator may write Secrets of the types kubernetes.io/tls and servicebinding.io/etcd alone
- expression: >-
    !(request.resource.resource in ['etcdclusters', 'etcdbackups', 'etcdusers']) || request.operation != 'UPDATE'
    || object.spec == oldObject.spec
  message: the operator may not change the spec of an EtcdCluster, EtcdBackup or EtcdUser
- expression: >-
    request.resource.resource != 'pods' || request.operation != 'UPDATE'
    || object.spec.containers.map(c, c.image) == oldObject.spec.containers.map(c, c.image)
  message: the operator may not change the image of a pod
- expression: >-
    request.resource.resource != 'pods' || request.operation != 'UPDATE' || !has(object.spec.initContainers)
    || object.spec.initContainers.map(c, c.image) == oldObject.spec.initContainers.map(c, c.image)
  message: the operator may not change the image of a pod
- expression: >-
    !(request.resource.resource in ['statefulsets', 'jobs']) || object == null
    || (!(has(object.spec.template.spec.hostNetwork) && object.spec.template.spec.hostNetwork)
    && !(has(object.spec.template.spec.hostPID) && object.spec.template.spec.hostPID)
    && !(has(object.spec.template.spec.hostIPC) && object.spec.template.spec.hostIPC))
  message: the operator may not make pods in the namespaces of their node
- expression: >-
    !(request.resource.resource in ['statefulsets', 'jobs']) || object == null
    || !has(object.spec.template.spec.volumes) || object.spec.template.spec.volumes.all(v, !has(v.hostPath))
  message: the operator may not make pods with paths of their node
- expression: >-
    variables.containers.all(c, !has(c.securityContext)
    || (!(has(c.securityContext.privileged) && c.securityContext.privileged)
    && (!has(c.securityContext.procMount) || c.securityContext.procMount == 'Default')
    && !(has(c.securityContext.capabilities) && has(c.securityContext.capabilities.add))))
  message: the operator may not make privileged pods, nor pods with capabilities or an unmasked /proc
- expression: >-
    !(request.resource.resource in ['statefulsets', 'jobs']) || object == null
    || (has(object.spec.template.spec.automountServiceAccountToken)
    && !object.spec.template.spec.automountServiceAccountToken)
  message: the operator may not make pods that mount a token of the Kubernetes API by themselves
# A Service is sent what is meant for its external addresses, wherever they are. Those that a person gave it stay.
- expression: >-
    request.resource.resource != 'services' || object == null || !has(object.spec.externalIPs)
    || (oldObject != null && has(oldObject.spec.externalIPs) && object.spec.externalIPs == oldObject.spec.externalIPs)
  message: the operator may not make Services that take the addresses of others
- expression: >-
    request.resource.resource != 'networkpolicies' || object == null
    || (has(object.spec.podSelector.matchLabels) && 'kvnode.io/cluster' in object.spec.podSelector.matchLabels)
  message: the operator may open or close the way to members alone
- expression: >-
    request.resource.resource != 'persistentvolumes' || (request.operation == 'UPDATE'
    && object.spec.persistentVolumeReclaimPolicy == 'Retain' && has(oldObject.spec.claimRef)
    && oldObject.spec.claimRef.name.matches('^data-.+-[0-9]+$') && has(object.spec.claimRef)
    && object.spec.claimRef == oldObject.spec.claimRef)
  message: the operator may only tell the volume of a member to stay
