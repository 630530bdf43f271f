#!/usr/bin/env bash
# Shows the product at work on a real cluster, in seven points: cluster, operator, object store, an EtcdCluster, stock
# etcdctl, a backup that stock etcdutl reads, a cluster restored from it. Can be run again: what is there is reused.
# CONTEXT=name takes an existing cluster instead of a KIND cluster of its own. kind, kubectl and helm are built only where the
# machine has none of a fitting version.
# Never: asks a question, and never goes on after a point that does not hold.
set -euo pipefail
# shellcheck source-path=SCRIPTDIR source=lib.sh
. "$(dirname "$0")/lib.sh"
# shellcheck source-path=SCRIPTDIR source=demo-points.sh
. "$KIND_DIR/demo-points.sh"

DEMO_CONTEXT=${CONTEXT:-kind-$DEMO_CLUSTER}

# take_if_fitting PATTERN TOOL ARGUMENT...: keeps tools.sh from building a tool if the version that it tells matches.
take_if_fitting() {
  local pattern=$1 tool=$2 told
  shift
  have "$tool" || return 0
  told=$("$@" 2>/dev/null | grep -oE 'v[0-9]+\.[0-9]+' | head -n 1) || true
  if [[ $told =~ ^$pattern$ ]]; then
    say "$tool $told: the one in $(command -v "$tool")"
    export KVNODE_TOOLS_GIVEN+=" $tool"
  else
    say "$tool ${told:-of an unknown version} in $(command -v "$tool") does not fit: the demonstration takes its own"
  fi
}

# pinned FOLDER MODULE: the version of a module that tools.sh builds from.
pinned() { grep -oP "\s$2 \Kv\S+" "$KIND_DIR/tools/$1/go.mod"; }

# A node image is made for one minor version of kind. kubectl may be a minor version away from the cluster.
take_installed_tools() {
  local kind helm minor=${KUBERNETES_VERSION#v1.}
  kind=$(pinned kind sigs.k8s.io/kind) helm=$(pinned addons 'helm.sh/helm/v\d+') minor=${minor%%.*}
  take_if_fitting "${kind%.*}" kind version
  take_if_fitting "v1.($((minor - 1))|$minor|$((minor + 1)))" kubectl version --client
  take_if_fitting "${helm%%.*}.[0-9]+" helm version --short
}

main() {
  "$KIND_DIR/prepare.sh" base
  take_installed_tools
  trap end_beside EXIT
  # The product is compiled while the tools and the cluster are made. In the second point images.sh runs the same command, which
  # waits for this one and tells of any error.
  if [[ $DEMO_CONTEXT == kind-* && -z ${BINARIES:-} ]]; then beside 10 "compiling the product" "${BUILD_RELEASE[@]}"; fi
  step "1. a Kubernetes cluster" point_cluster
  step "2. the operator, by Helm" point_operator
  end_beside
  step "3. an S3 server as the object store" point_store
  step "4. an EtcdCluster of three members" point_members
  step "5. stock etcdctl over mutual TLS" point_etcdctl
  step "6. a scheduled backup, read by stock etcdutl" point_backup
  step "7. a second cluster from that backup" point_restore
  summary
}

summary() {
  cat <<END

All seven points hold. Still running in context $DEMO_CONTEXT, namespace $DEMO_NAMESPACE:
$(k get etcdclusters,etcdbackups 2>&1)

Look around:  export PATH=$CACHE/bin:\$PATH
              kubectl --context $DEMO_CONTEXT -n $DEMO_NAMESPACE get etcdclusters -o wide
              kubectl --context $DEMO_CONTEXT -n $DEMO_NAMESPACE exec -it core-etcdctl -- sh
Remove all:   make clean
END
}

main
