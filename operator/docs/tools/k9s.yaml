# Keys in the list of clusters, for the file plugins.yaml of k9s. They need the plugin kubectl kvnode, and less.
plugins:
  kvnode-status:
    shortCut: Shift-H
    description: Health
    scopes: [etcdclusters]
    command: sh
    args: [-c, 'kubectl kvnode "$@" 2>&1 | less', sh, status, $NAME, --namespace, $NAMESPACE, --context, $CONTEXT]
  kvnode-explain:
    shortCut: Shift-Y
    description: Why it waits
    scopes: [etcdclusters]
    command: sh
    args: [-c, 'kubectl kvnode "$@" 2>&1 | less', sh, explain, $NAME, --namespace, $NAMESPACE, --context, $CONTEXT]
  kvnode-backup:
    shortCut: Shift-B
    description: Back up
    scopes: [etcdclusters]
    confirm: true
    dangerous: true
    command: sh
    args: [-c, 'kubectl kvnode "$@" 2>&1 | less', sh, backup, $NAME, --namespace, $NAMESPACE, --context, $CONTEXT]
