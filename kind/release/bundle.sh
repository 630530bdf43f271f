#!/usr/bin/env bash
# Writes a bundle for the Operator Lifecycle Manager, by which OpenShift installs operators: `bundle.sh FOLDER`. Further arguments go
# to `helm template`: `bundle.sh FOLDER --values FILE`.
# Never: asks a Kubernetes cluster anything.
set -euo pipefail
# shellcheck source-path=SCRIPTDIR source=../lib.sh
. "$(dirname "$0")/../lib.sh"

[ $# -ge 1 ] || die "usage: bundle.sh FOLDER [ARGUMENT...]"
into=$1
shift
chart=$(mktemp -d)
trap 'rm -rf "$chart"' EXIT
cp -r "$REPO_DIR/charts/kvnode-operator/." "$chart"
cp "$KIND_DIR/release/bundle.yaml" "$chart/templates"

mkdir -p "$into/manifests" "$into/metadata"
cp "$REPO_DIR"/crds/yaml/*.yaml "$into/manifests"
helm template kvnode-operator "$chart" --values "$chart/values/openshift.yaml" --show-only templates/bundle.yaml "$@" \
  >"$into/manifests/kvnode-operator.clusterserviceversion.yaml"
cat >"$into/metadata/annotations.yaml" <<END
annotations:
  operators.operatorframework.io.bundle.mediatype.v1: registry+v1
  operators.operatorframework.io.bundle.manifests.v1: manifests/
  operators.operatorframework.io.bundle.metadata.v1: metadata/
  operators.operatorframework.io.bundle.package.v1: kvnode-operator
  operators.operatorframework.io.bundle.channels.v1: candidate
  operators.operatorframework.io.bundle.channel.default.v1: candidate
END
