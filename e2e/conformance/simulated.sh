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

# build_judge INTO: builds into a neighbour and renames, as compile_go_tests does.
build_judge() {
  mkdir -p "$CACHE/tools"
  in_go_module "$HERE" nice -n 10 go build -ldflags '-s -w' -o "$1.part" ./judge
  mv -T "$1.part" "$1"
}

# part FIRST END: runs these seeds and has them judged.
part() {
  "$TARGET_DIR/debug/examples/storm" "$1" "$2" "$WORK/runs"
  "$JUDGE" "$WORK"/runs/*/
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
have go || die "Go is not installed: the judge is built from Go modules"
JUDGE=$CACHE/tools/judge-$(hash_of "$HERE/go.mod" "$HERE/go.sum" "$HERE/judge" "$(go env GOVERSION GOOS GOARCH)")
[ -f "$JUDGE" ] || quiet "building etcd's judge from its Go module" build_judge "$JUDGE"
quiet "building the simulation" \
  cargo build --locked --manifest-path "$REPO_DIR/Cargo.toml" --workspace --example storm
WORK=$(mktemp -d "$CACHE/simulated.XXXXXX")
say "runs that are refused stay in $WORK"
quiet "etcd's judge of $SEEDS simulated clusters" all_parts
rm -rf "$WORK"
