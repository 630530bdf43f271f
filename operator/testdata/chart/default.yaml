# What the chart makes with its default values, without definitions and its test.
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  labels:
    app.kubernetes.io/component: operator
    app.kubernetes.io/instance: kvnode
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: kvnode-operator
    app.kubernetes.io/part-of: kvnode
    app.kubernetes.io/version: "0.1.0"
    helm.sh/chart: kvnode-operator-0.1.0
  name: kvnode-kvnode-operator-operators
rules:
- apiGroups:
  - storage.k8s.io
  resources:
  - storageclasses
  verbs:
  - list
  - watch
- apiGroups:
  - ""
  resources:
  - nodes
  verbs:
  - list
  - watch
- apiGroups:
  - ""
  resources:
  - persistentvolumes
  verbs:
  - get
  - patch
- apiGroups:
  - kvnode.io
  resources:
  - etcdbackups
  - etcdusers
  verbs:
  - list
  - watch
  - patch
- apiGroups:
  - ""
  resources:
  - namespaces
  verbs:
  - get
- apiGroups:
  - kvnode.io
  resources:
  - etcdclusters
  verbs:
  - get
  - list
  - watch
  - patch
- apiGroups:
  - kvnode.io
  resources:
  - etcdbackups
  verbs:
  - get
  - list
  - watch
  - create
  - patch
  - delete
- apiGroups:
  - kvnode.io
  resources:
  - etcdbackupschedules
  verbs:
  - list
  - watch
- apiGroups:
  - kvnode.io
  resources:
  - etcdoperations
  verbs:
  - list
  - watch
  - delete
- apiGroups:
  - kvnode.io
  resources:
  - etcdusers
  verbs:
  - get
  - list
  - watch
  - create
  - patch
- apiGroups:
  - kvnode.io
  resources:
  - etcdclusters/status
  - etcdbackups/status
  - etcdbackupschedules/status
  - etcdoperations/status
  - etcdusers/status
  verbs:
  - patch
- apiGroups:
  - kvnode.io
  resources:
  - etcdclusters/finalizers
  - etcdbackups/finalizers
  verbs:
  - update
- apiGroups:
  - apps
  resources:
  - statefulsets
  verbs:
  - get
  - list
  - watch
  - create
  - patch
  - delete
- apiGroups:
  - ""
  resources:
  - services
  verbs:
  - get
  - list
  - watch
  - create
  - patch
  - delete
- apiGroups:
  - policy
  resources:
  - poddisruptionbudgets
  verbs:
  - get
  - list
  - watch
  - create
  - patch
  - delete
- apiGroups:
  - networking.k8s.io
  resources:
  - networkpolicies
  verbs:
  - get
  - list
  - watch
  - create
  - patch
  - delete
- apiGroups:
  - ""
  resources:
  - configmaps
  verbs:
  - get
  - list
  - watch
  - create
  - update
- apiGroups:
  - ""
  resources:
  - secrets
  verbs:
  - get
  - list
  - watch
  - create
  - patch
- apiGroups:
  - cert-manager.io
  resources:
  - certificates
  verbs:
  - get
  - list
  - create
  - patch
- apiGroups:
  - ""
  resources:
  - pods
  verbs:
  - list
  - watch
  - patch
  - delete
- apiGroups:
  - ""
  resources:
  - persistentvolumeclaims
  verbs:
  - get
  - list
  - watch
  - create
  - patch
  - delete
- apiGroups:
  - batch
  resources:
  - jobs
  verbs:
  - get
  - list
  - watch
  - create
  - delete
- apiGroups:
  - ""
  resources:
  - events
  verbs:
  - list
- apiGroups:
  - events.k8s.io
  resources:
  - events
  verbs:
  - create
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  labels:
    app.kubernetes.io/component: operator
    app.kubernetes.io/instance: kvnode
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: kvnode-operator
    app.kubernetes.io/part-of: kvnode
    app.kubernetes.io/version: "0.1.0"
    helm.sh/chart: kvnode-operator-0.1.0
    rbac.authorization.k8s.io/aggregate-to-admin: "true"
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
  name: kvnode-kvnode-operator-operators-edit
rules:
- apiGroups:
  - kvnode.io
  resources:
  - etcdclusters
  - etcdbackups
  - etcdbackupschedules
  - etcdoperations
  - etcdusers
  verbs:
  - create
  - update
  - patch
  - delete
  - deletecollection
- apiGroups:
  - kvnode.io
  resources:
  - etcdclusters/scale
  verbs:
  - get
  - update
  - patch
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  labels:
    app.kubernetes.io/component: operator
    app.kubernetes.io/instance: kvnode
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: kvnode-operator
    app.kubernetes.io/part-of: kvnode
    app.kubernetes.io/version: "0.1.0"
    helm.sh/chart: kvnode-operator-0.1.0
    rbac.authorization.k8s.io/aggregate-to-admin: "true"
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
    rbac.authorization.k8s.io/aggregate-to-view: "true"
  name: kvnode-kvnode-operator-operators-view
rules:
- apiGroups:
  - kvnode.io
  resources:
  - etcdclusters
  - etcdbackups
  - etcdbackupschedules
  - etcdoperations
  - etcdusers
  verbs:
  - get
  - list
  - watch
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  labels:
    app.kubernetes.io/component: operator
    app.kubernetes.io/instance: kvnode
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: kvnode-operator
    app.kubernetes.io/part-of: kvnode
    app.kubernetes.io/version: "0.1.0"
    helm.sh/chart: kvnode-operator-0.1.0
  name: kvnode-kvnode-operator-operators
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: kvnode-kvnode-operator-operators
subjects:
- kind: ServiceAccount
  name: kvnode-kvnode-operator
  namespace: operators
---
apiVersion: apps/v1
kind: Deployment
metadata:
  labels:
    app.kubernetes.io/component: operator
    app.kubernetes.io/instance: kvnode
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: kvnode-operator
    app.kubernetes.io/part-of: kvnode
    app.kubernetes.io/version: "0.1.0"
    helm.sh/chart: kvnode-operator-0.1.0
  name: kvnode-kvnode-operator
  namespace: operators
spec:
  replicas: 1
  selector:
    matchLabels:
      app.kubernetes.io/component: operator
      app.kubernetes.io/instance: kvnode
      app.kubernetes.io/name: kvnode-operator
  template:
    metadata:
      annotations:
        kubectl.kubernetes.io/default-container: operator
      labels:
        app.kubernetes.io/component: operator
        app.kubernetes.io/instance: kvnode
        app.kubernetes.io/managed-by: Helm
        app.kubernetes.io/name: kvnode-operator
        app.kubernetes.io/part-of: kvnode
        app.kubernetes.io/version: "0.1.0"
        helm.sh/chart: kvnode-operator-0.1.0
    spec:
      automountServiceAccountToken: true
      containers:
      - args:
        - run
        - --listen=[::]:8080
        - --lease-name=kvnode-kvnode-operator
        - --lease-duration-seconds=15
        - --log-level=info
        - --log-format=json
        env:
        - name: POD_NAME
          valueFrom:
            fieldRef:
              fieldPath: metadata.name
        - name: POD_NAMESPACE
          valueFrom:
            fieldRef:
              fieldPath: metadata.namespace
        - name: OPERATOR_LABELS
          value: >-
            app.kubernetes.io/name=kvnode-operator,app.kubernetes.io/instance=kvnode,app.kubernetes.io/component=operator
        - name: MEMBER_IMAGE
          value: ghcr.io/kvnode/kvnode:0.1.0
        - name: MEMBER_IMAGE_PULL_POLICY
          value: IfNotPresent
        - name: OPERATOR_IMAGE
          value: ghcr.io/kvnode/operator:0.1.0
        - name: OPERATOR_IMAGE_PULL_POLICY
          value: IfNotPresent
        image: ghcr.io/kvnode/operator:0.1.0
        imagePullPolicy: IfNotPresent
        livenessProbe:
          httpGet:
            path: /livez
            port: metrics
          periodSeconds: 10
          timeoutSeconds: 5
        name: operator
        ports:
        - containerPort: 8080
          name: metrics
          protocol: TCP
        readinessProbe:
          httpGet:
            path: /readyz
            port: metrics
          periodSeconds: 5
          timeoutSeconds: 5
        resources:
          limits:
            memory: 256Mi
          requests:
            cpu: 20m
            memory: 32Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
      securityContext:
        fsGroup: 65532
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      serviceAccountName: kvnode-kvnode-operator
      tolerations:
      - effect: NoExecute
        key: node.kubernetes.io/not-ready
        operator: Exists
        tolerationSeconds: 30
      - effect: NoExecute
        key: node.kubernetes.io/unreachable
        operator: Exists
        tolerationSeconds: 30
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  labels:
    app.kubernetes.io/component: operator
    app.kubernetes.io/instance: kvnode
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: kvnode-operator
    app.kubernetes.io/part-of: kvnode
    app.kubernetes.io/version: "0.1.0"
    helm.sh/chart: kvnode-operator-0.1.0
  name: kvnode-kvnode-operator-lease
  namespace: operators
rules:
- apiGroups:
  - coordination.k8s.io
  resources:
  - leases
  verbs:
  - create
- apiGroups:
  - coordination.k8s.io
  resourceNames:
  - kvnode-kvnode-operator
  resources:
  - leases
  verbs:
  - get
  - update
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  labels:
    app.kubernetes.io/component: operator
    app.kubernetes.io/instance: kvnode
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: kvnode-operator
    app.kubernetes.io/part-of: kvnode
    app.kubernetes.io/version: "0.1.0"
    helm.sh/chart: kvnode-operator-0.1.0
  name: kvnode-kvnode-operator-lease
  namespace: operators
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: kvnode-kvnode-operator-lease
subjects:
- kind: ServiceAccount
  name: kvnode-kvnode-operator
  namespace: operators
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/component: operator
    app.kubernetes.io/instance: kvnode
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: kvnode-operator
    app.kubernetes.io/part-of: kvnode
    app.kubernetes.io/version: "0.1.0"
    helm.sh/chart: kvnode-operator-0.1.0
  name: kvnode-kvnode-operator-metrics
  namespace: operators
spec:
  ports:
  - name: metrics
    port: 8080
    protocol: TCP
    targetPort: metrics
  selector:
    app.kubernetes.io/component: operator
    app.kubernetes.io/instance: kvnode
    app.kubernetes.io/name: kvnode-operator
  type: ClusterIP
---
apiVersion: v1
automountServiceAccountToken: true
kind: ServiceAccount
metadata:
  labels:
    app.kubernetes.io/component: operator
    app.kubernetes.io/instance: kvnode
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: kvnode-operator
    app.kubernetes.io/part-of: kvnode
    app.kubernetes.io/version: "0.1.0"
    helm.sh/chart: kvnode-operator-0.1.0
  name: kvnode-kvnode-operator
  namespace: operators
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  labels:
    app.kubernetes.io/component: operator
    app.kubernetes.io/instance: kvnode
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: kvnode-operator
    app.kubernetes.io/part-of: kvnode
    app.kubernetes.io/version: "0.1.0"
    helm.sh/chart: kvnode-operator-0.1.0
  name: kvnode-kvnode-operator-operators
spec:
  failurePolicy: Fail
  matchConditions:
  - expression: >-
      request.userInfo.username ==
      'system:serviceaccount:operators:kvnode-kvnode-operator'
    name: operator
  matchConstraints:
    resourceRules:
    - apiGroups:
      - ""
      apiVersions:
      - "*"
      operations:
      - CREATE
      - UPDATE
      - DELETE
      resources:
      - secrets
      - configmaps
      - services
      - pods
      - persistentvolumeclaims
      - persistentvolumes
    - apiGroups:
      - apps
      apiVersions:
      - "*"
      operations:
      - CREATE
      - UPDATE
      - DELETE
      resources:
      - statefulsets
    - apiGroups:
      - batch
      apiVersions:
      - "*"
      operations:
      - CREATE
      - UPDATE
      - DELETE
      resources:
      - jobs
    - apiGroups:
      - cert-manager.io
      apiVersions:
      - "*"
      operations:
      - CREATE
      - UPDATE
      - DELETE
      resources:
      - certificates
    - apiGroups:
      - kvnode.io
      apiVersions:
      - "*"
      operations:
      - CREATE
      - UPDATE
      - DELETE
      resources:
      - etcdclusters
      - etcdbackups
      - etcdoperations
      - etcdusers
    - apiGroups:
      - networking.k8s.io
      apiVersions:
      - "*"
      operations:
      - CREATE
      - UPDATE
      - DELETE
      resources:
      - networkpolicies
    - apiGroups:
      - policy
      apiVersions:
      - "*"
      operations:
      - CREATE
      - UPDATE
      - DELETE
      resources:
      - poddisruptionbudgets
  validations:
  - expression: >-
      request.resource.resource in ['persistentvolumes', 'etcdclusters',
      'etcdbackups', 'etcdoperations', 'etcdusers'] || variables.ours || variables.record
    message: >-
      the operator may write objects of its clusters alone, and this one has neither
      the label kvnode.io/cluster nor an object of kvnode.io as its controller; if it
      is of a cluster, put the label back
  - expression: >-
      request.resource.resource != 'secrets' || object == null || object.type in
      ['kubernetes.io/tls', 'servicebinding.io/etcd']
    message: >-
      the operator may write Secrets of the types kubernetes.io/tls and
      servicebinding.io/etcd alone
  - expression: "!(request.resource.resource in ['etcdclusters', 'etcdbackups', 'etcdusers']) || request.operation != 'UPDATE' || object.spec == oldObject.spec"
    message: the operator may not change the spec of an EtcdCluster, EtcdBackup or EtcdUser
  - expression: >-
      request.resource.resource != 'pods' || request.operation != 'UPDATE' ||
      object.spec.containers.map(c, c.image) == oldObject.spec.containers.map(c, c.image)
    message: the operator may not change the image of a pod
  - expression: >-
      request.resource.resource != 'pods' || request.operation != 'UPDATE' ||
      !has(object.spec.initContainers) || object.spec.initContainers.map(c, c.image) ==
      oldObject.spec.initContainers.map(c, c.image)
    message: the operator may not change the image of a pod
  - expression: "!(request.resource.resource in ['statefulsets', 'jobs']) || object == null || (!(has(object.spec.template.spec.hostNetwork) && object.spec.template.spec.hostNetwork) && !(has(object.spec.template.spec.hostPID) && object.spec.template.spec.hostPID) && !(has(object.spec.template.spec.hostIPC) && object.spec.template.spec.hostIPC))"
    message: the operator may not make pods in the namespaces of their node
  - expression: "!(request.resource.resource in ['statefulsets', 'jobs']) || object == null || !has(object.spec.template.spec.volumes) || object.spec.template.spec.volumes.all(v, !has(v.hostPath))"
    message: the operator may not make pods with paths of their node
  - expression: >-
      variables.containers.all(c, !has(c.securityContext) ||
      (!(has(c.securityContext.privileged) && c.securityContext.privileged) &&
      (!has(c.securityContext.procMount) || c.securityContext.procMount == 'Default') &&
      !(has(c.securityContext.capabilities) && has(c.securityContext.capabilities.add))))
    message: >-
      the operator may not make privileged pods, nor pods with capabilities or an
      unmasked /proc
  - expression: "!(request.resource.resource in ['statefulsets', 'jobs']) || object == null || (has(object.spec.template.spec.automountServiceAccountToken) && !object.spec.template.spec.automountServiceAccountToken)"
    message: >-
      the operator may not make pods that mount a token of the Kubernetes API by
      themselves
  - expression: >-
      request.resource.resource != 'services' || object == null ||
      !has(object.spec.externalIPs) || (oldObject != null && has(oldObject.spec.externalIPs) &&
      object.spec.externalIPs == oldObject.spec.externalIPs)
    message: the operator may not make Services that take the addresses of others
  - expression: >-
      request.resource.resource != 'networkpolicies' || object == null ||
      (has(object.spec.podSelector.matchLabels) && 'kvnode.io/cluster' in
      object.spec.podSelector.matchLabels)
    message: the operator may open or close the way to members alone
  - expression: >-
      request.resource.resource != 'persistentvolumes' || (request.operation ==
      'UPDATE' && object.spec.persistentVolumeReclaimPolicy == 'Retain' &&
      has(oldObject.spec.claimRef) && oldObject.spec.claimRef.name.matches('^data-.+-[0-9]+$') &&
      has(object.spec.claimRef) && object.spec.claimRef == oldObject.spec.claimRef)
    message: the operator may only tell the volume of a member to stay
  - expression: "!has(request.namespace) || !(request.namespace in [\"kube-system\"])"
    message: >-
      the operator may not write in this namespace; see the chart's value
      admissionPolicy.protectedNamespaces
  variables:
  - expression: "oldObject != null ? oldObject : object"
    name: before
  - expression: >-
      (has(variables.before.metadata.labels) && 'kvnode.io/cluster' in
      variables.before.metadata.labels) || (has(variables.before.metadata.ownerReferences) &&
      variables.before.metadata.ownerReferences.exists(o, has(o.controller) && o.controller &&
      o.apiVersion.startsWith('kvnode.io/')))
    name: ours
  - expression: >-
      request.resource.resource == 'configmaps' &&
      variables.before.metadata.name.endsWith('-identity') && has(variables.before.data) && 'clusterUID' in
      variables.before.data
    name: record
  - expression: "request.resource.resource in ['statefulsets', 'jobs'] && object != null ? object.spec.template.spec.containers + (has(object.spec.template.spec.initContainers) ? object.spec.template.spec.initContainers : []) : []"
    name: containers
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  labels:
    app.kubernetes.io/component: operator
    app.kubernetes.io/instance: kvnode
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: kvnode-operator
    app.kubernetes.io/part-of: kvnode
    app.kubernetes.io/version: "0.1.0"
    helm.sh/chart: kvnode-operator-0.1.0
  name: kvnode-kvnode-operator-operators
spec:
  policyName: kvnode-kvnode-operator-operators
  validationActions:
  - Deny
