#!/usr/bin/env bash
# Has the robustness suite of etcd judge simulated clusters of kvnode: what clients and watchers were told, held against the
# logs of all members. The members and their faults are those of kvnode/sim, a cluster from each seed.
#   simulated.sh [SEEDS]   default: 10000
# A run that the suite refuses stays to be looked at.
# Never: takes a suite at its word that does not notice a lie (judge/main.go tells it two with every part).
set -euo pipefail
# shellcheck source-path=SCRIPTDIR source=../../kind/lib.sh
. "$(dirname "$0")/../../kind/lib.sh"

HERE=$(dirname "$(realpath "$0")")
SEEDS=${1:-10000}
# Runs on the disk at a time.
PART=200

# part FIRST END: runs these seeds and has them judged.
part() {
  "$TARGET_DIR/debug/examples/storm" "$1" "$2" "$WORK/runs"
  "$HERE/judge.sh" "$WORK"/runs/*/
  rm -rf "$WORK/runs"
}

all_parts() {
  local first end
  for ((first = 0; first < SEEDS; first = end)); do
    end=$((first + PART < SEEDS ? first + PART : SEEDS))
    part "$first" "$end"
  done
}

"$KIND_DIR/prepare.sh" base
quiet "building the simulation" \
  cargo build --locked --manifest-path "$REPO_DIR/Cargo.toml" --workspace --example storm
WORK=$(mktemp -d "$CACHE/simulated.XXXXXX")
say "runs that are refused stay in $WORK"
quiet "etcd's judge of $SEEDS simulated clusters" all_parts
rm -rf "$WORK"
