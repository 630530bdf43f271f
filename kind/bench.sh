#!/usr/bin/env bash
# Measures kvnode beside real etcd, for about an hour, and writes kvnode/docs/performance.md with its pictures. QUICK=1 takes
# the most telling cells in ten minutes. ONLY=put takes the cells whose name contains that, and writes no page. Arguments go
# to the program: `--rounds 1 --seconds 2 --without "M keys"` is a short run of all other cells.
# Never: measures a build for debugging.
set -euo pipefail
# shellcheck source-path=SCRIPTDIR source=lib.sh
. "$(dirname "$0")/lib.sh"

cd "$REPO_DIR"
"$KIND_DIR/tools.sh" etcd benchmark
quiet "building kvnode" cargo build --locked --profile shipped -p kvnode
quiet "building the load generator" cargo build --locked --release -p bench
mkdir -p "$TARGET_DIR/bench"
if [ -z "${ONLY:-}" ]; then set -- --publish kvnode/docs "$@"; fi
"$TARGET_DIR/release/bench" --etcd "$CACHE/bin/etcd" --benchmark "$CACHE/bin/benchmark" --kvnode "$TARGET_DIR/shipped/kvnode" \
  --scratch "$TARGET_DIR/bench" --commit "$(git describe --always --dirty --exclude '*')" \
  ${QUICK:+--quick} ${ONLY:+--only "$ONLY"} "$@"
