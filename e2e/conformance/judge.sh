#!/usr/bin/env bash
# Runs the program in judge/ with these arguments. It is built first, unless the cache has it.
set -euo pipefail
# shellcheck source-path=SCRIPTDIR source=../../kind/lib.sh
. "$(dirname "$0")/../../kind/lib.sh"

HERE=$(dirname "$(realpath "$0")")

# build_judge INTO: builds into a neighbour and renames, as compile_go_tests does.
build_judge() {
  mkdir -p "$CACHE/tools"
  in_go_module "$HERE" nice -n 10 go build -ldflags '-s -w' -o "$1.part" ./judge
  mv -T "$1.part" "$1"
}

have go || die "Go is not installed: the judge is built from Go modules"
JUDGE=$CACHE/tools/judge-$(hash_of "$HERE/go.mod" "$HERE/go.sum" "$HERE/judge" "$(go env GOVERSION GOOS GOARCH)")
[ -f "$JUDGE" ] || quiet "building etcd's judge from its Go module" build_judge "$JUDGE"
exec "$JUDGE" "$@"
