#!/usr/bin/env bash
# Prints the chart as one manifest, for `kubectl apply --server-side -f`, in a namespace of its own. The arguments go to
# `helm template`: `manifest.sh --values FILE`.
# Never: asks a Kubernetes cluster anything.
set -euo pipefail
# shellcheck source-path=SCRIPTDIR source=../lib.sh
. "$(dirname "$0")/../lib.sh"

NAMESPACE=kvnode-system

cat <<END
apiVersion: v1
kind: Namespace
metadata:
  name: $NAMESPACE
  labels:
    pod-security.kubernetes.io/enforce: restricted
END
helm template kvnode-operator "$REPO_DIR/charts/kvnode-operator" --namespace "$NAMESPACE" --skip-tests \
  --api-versions admissionregistration.k8s.io/v1/ValidatingAdmissionPolicy "$@"
