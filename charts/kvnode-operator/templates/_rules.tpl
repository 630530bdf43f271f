{{- /* Rights inside the namespaces that are served. The sentence above each rule says what every verb is for, in parentheses. One
test compares the rules with operator/src/controller/rights.rs, another one writes operator/docs/rights.md from here. */ -}}
{{- define "kvnode-operator.namespacedRules" -}}
# Clusters are watched (list, watch), read again before an action (get), and annotated when an EtcdOperation asks for a restart or
# for other certificates (patch).
- apiGroups: [kvnode.io]
  resources: [etcdclusters]
  verbs: [get, list, watch, patch]
# Backups are watched (list, watch), read again before an action (get), made for schedules and for clusters that go to sleep
# (create), marked with a finalizer and once they have expired (patch), and deleted then (delete).
- apiGroups: [kvnode.io]
  resources: [etcdbackups]
  verbs: [get, list, watch, create, patch, delete]
# Schedules are watched (list, watch).
- apiGroups: [kvnode.io]
  resources: [etcdbackupschedules]
  verbs: [list, watch]
# Operations are watched (list, watch), and deleted when the time is over for which their author wanted to keep them (delete).
- apiGroups: [kvnode.io]
  resources: [etcdoperations]
  verbs: [list, watch, delete]
# Users are watched (list, watch) and marked with a finalizer (patch). One is made before authentication is switched on (create), if
# none has its name (get).
- apiGroups: [kvnode.io]
  resources: [etcdusers]
  verbs: [get, list, watch, create, patch]
# The operator tells how each of them goes (patch).
- apiGroups: [kvnode.io]
  resources: [etcdclusters/status, etcdbackups/status, etcdbackupschedules/status, etcdoperations/status, etcdusers/status]
  verbs: [patch]
# Objects that belong to a cluster or a backup hold up its deletion. The API server may ask for this right before it allows that
# (update).
- apiGroups: [kvnode.io]
  resources: [etcdclusters/finalizers, etcdbackups/finalizers]
  verbs: [update]
# StatefulSets run the members. They are watched (list, watch), read again before an action (get), made as they should be
# (create, patch), and made anew for another storage class (delete).
- apiGroups: [apps]
  resources: [statefulsets]
  verbs: [get, list, watch, create, patch, delete]
# These lead to the members or protect them. They are watched (list, watch), read before another owner's could be written over
# (get), made as they should be (create, patch), and deleted when a cluster wants them no more (delete).
- apiGroups: [""]
  resources: [services]
  verbs: [get, list, watch, create, patch, delete]
- apiGroups: [policy]
  resources: [poddisruptionbudgets]
  verbs: [get, list, watch, create, patch, delete]
- apiGroups: [networking.k8s.io]
  resources: [networkpolicies]
  verbs: [get, list, watch, create, patch, delete]
# A ConfigMap records how each cluster began. It is watched (list, watch), read again before an action (get), written once
# (create), and replaced if it still is what was seen (update).
- apiGroups: [""]
  resources: [configmaps]
  verbs: [get, list, watch, create, update]
# Secrets with certificates and passwords that the operator issues are watched (list, watch) and written (create, patch). Those that
# a spec names are read (get).
- apiGroups: [""]
  resources: [secrets]
  verbs: [get, list, watch, create, patch]
# Where a cluster names an issuer, cert-manager is asked for certificates. What was asked for is looked up (list), read before
# another owner's could be written over (get), and made as it should be (create, patch).
- apiGroups: [cert-manager.io]
  resources: [certificates]
  verbs: [get, list, create, patch]
# Pods are watched (list, watch), get their tickets by annotation and lose the gates of fences (patch), and are deleted one at a time to be made anew (delete).
- apiGroups: [""]
  resources: [pods]
  verbs: [list, watch, patch, delete]
# Volume claims are watched (list, watch) and read again before an action (get). The first one is made for a restore (create),
# all are grown and tied to their cluster if they are to go with it (patch), and that of a lost member is set aside (delete).
- apiGroups: [""]
  resources: [persistentvolumeclaims]
  verbs: [get, list, watch, create, patch, delete]
# Jobs make and restore backups. They are watched (list, watch), read before another owner's could be taken for ours (get), made
# (create), and deleted to be tried again (delete).
- apiGroups: [batch]
  resources: [jobs]
  verbs: [get, list, watch, create, delete]
# Why a pod was refused is told in events alone (list).
- apiGroups: [""]
  resources: [events]
  verbs: [list]
# The operator tells what it did in events about its own kinds (create).
- apiGroups: [events.k8s.io]
  resources: [events]
  verbs: [create]
{{- end -}}

{{- /* Rights on things that have no namespace. */ -}}
{{- define "kvnode-operator.clusterRules" -}}
# Storage classes are watched (list, watch), so that a missing one is told.
- apiGroups: [storage.k8s.io]
  resources: [storageclasses]
  verbs: [list, watch]
# Nodes are watched (list, watch), so that leadership leaves one that is about to be drained. All else works without this right.
- apiGroups: [""]
  resources: [nodes]
  verbs: [list, watch]
# The volume of a lost member is read (get), and told to stay when its claim goes (patch).
- apiGroups: [""]
  resources: [persistentvolumes]
  verbs: [get, patch]
# When a namespace is deleted, the Role in it goes at once, and a backup or a user only when its finalizer is taken off. So those of
# all namespaces are watched (list, watch) and rid of it (patch) without that Role.
- apiGroups: [kvnode.io]
  resources: [etcdbackups, etcdusers]
  verbs: [list, watch, patch]
# A namespace is read (get): in one that is being deleted nothing more is made, and nothing is held up.
- apiGroups: [""]
  resources: [namespaces]
  verbs: [get]
{{- end -}}
