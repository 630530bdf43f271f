# The operator and all of its clusters. templates/_dashboard.tpl says what the fields mean.
title: Operator
variables: []
rows:
- title: What is it doing?
  panels:
  - title: An operator leads
    description: "No: clusters keep serving, but nothing is repaired, changed, renewed or backed up. See KvnodeOperatorDown."
    type: stat
    unit: bool_yes_no
    redBelow: 1
    query: max(kvnode_operator_leader) or vector(0)
  - title: Clusters that are not ready
    description: These clusters are not what their specs say, and may serve all the same. The condition Ready of each says what is missing. See KvnodeClusterNotReady.
    type: state-timeline
    unit: bool_yes_no
    query: max by (namespace, cluster) (kvnode_operator_cluster_condition{type="Ready", status!="True"}) == 1
    legend: "{{namespace}}/{{cluster}}"
  - title: Work under way
    description: Work that lasts longer than half an hour waits for something, which status.waiting of the cluster names. See KvnodeOperationStuck.
    type: state-timeline
    unit: bool_yes_no
    query: max by (namespace, cluster, type) (kvnode_operator_operation_active) == 1
    legend: "{{type}} {{namespace}}/{{cluster}}"
- title: Does it get on?
  panels:
  - title: Failed passes
    description: An object whose passes go on failing stays as it is. The operator's log names it. See KvnodeReconcileErrors.
    unit: cps
    query: sum by (kind, reason) (rate(kvnode_operator_reconcile_errors_total[$__rate_interval]))
    legend: "{{kind}}: {{reason}}"
  - title: Wait for a pass (99 %)
    description: Objects that are due wait for others. Seconds mean that many clusters do not answer, or that the operator lacks CPU.
    unit: s
    query: histogram_quantile(0.99, sum by (kind, le) (rate(kvnode_operator_reconcile_wait_seconds_bucket[$__rate_interval])))
    legend: "{{kind}}"
  - title: Duration of passes (99 %)
    description: Some seconds mean that members do not answer. At a minute a pass is given up.
    unit: s
    query: histogram_quantile(0.99, sum by (kind, le) (rate(kvnode_operator_reconcile_duration_seconds_bucket[$__rate_interval])))
    legend: "{{kind}}"
  - title: Writes to the Kubernetes API
    description: At rest there are none. Writes that go on mean that something else keeps changing what the operator makes.
    unit: wps
    query: sum by (method, resource) (rate(kvnode_operator_api_writes_total{resource!="leases"}[$__rate_interval]))
    legend: "{{method}} {{resource}}"
