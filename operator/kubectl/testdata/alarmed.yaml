# A cluster with two alarms, of which one member has heard only one.
apiVersion: v1
kind: List
items:
- apiVersion: kvnode.io/v1alpha1
  kind: EtcdCluster
  metadata: {name: core, namespace: db}
  spec: {replicas: 3}
  status:
    members:
    - {name: core-0, id: 8e9e05c52164694d, role: Leader, learner: false, healthy: "True"}
    - {name: core-1, id: 91bc3c398fb3c146, role: Follower, learner: false, healthy: "True"}
    - {name: core-2, id: fd422379fda50e48, role: Unknown, learner: false, healthy: Unknown}
- kind: Metrics
  metadata: {name: core-0}
  text: |
    # TYPE etcd_debugging_server_alarms gauge
    etcd_debugging_server_alarms{alarm_type="CORRUPT",server_id="0"} 1
    etcd_debugging_server_alarms{alarm_type="NOSPACE",server_id="91bc3c398fb3c146"} 1
- kind: Metrics
  metadata: {name: core-1}
  text: |
    etcd_debugging_server_alarms{alarm_type="NOSPACE",server_id="91bc3c398fb3c146"} 1
    etcd_debugging_server_alarms{alarm_type="NOSPACE",server_id="8e9e05c52164694d"} 0
- kind: Metrics
  metadata: {name: core-2}
  error: no answer within 3 s
