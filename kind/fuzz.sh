#!/usr/bin/env bash
# Looks for bytes that hurt a member: gives each target of kvnode/fuzz to libFuzzer for MINUTES (10). ONLY=word: the targets with
# that word in their names. JOBS=n: targets at a time (one for each core). What reached new code is kept, and the next run goes on
# from there.
# Never: loses an input that made a target fail.
set -euo pipefail
# shellcheck source-path=SCRIPTDIR source=lib.sh
. "$(dirname "$0")/lib.sh"

FUZZ=$CACHE/fuzz
# An input that takes longer, in seconds, or more memory, in MiB, is one that hurts.
SECONDS_MAX=20
MEMORY_MAX=2048

# Coverage as libFuzzer reads it. Flags for a named target do not reach build scripts, which could not link.
build() {
  local coverage="-Cpasses=sancov-module -Cllvm-args=-sanitizer-coverage-level=4"
  coverage+=" -Cllvm-args=-sanitizer-coverage-inline-8bit-counters -Cllvm-args=-sanitizer-coverage-pc-table"
  coverage+=" -Cllvm-args=-sanitizer-coverage-trace-compares"
  RUSTFLAGS=$coverage CARGO_INCREMENTAL=0 cargo build --locked --package kvnode-fuzz --bin fuzz --features libfuzzer \
    --target "$HOST" --target-dir "$FUZZ/build"
}

# fuzz TARGET: ends at the first input that makes it fail.
fuzz() {
  local found=$FUZZ/corpus/$1 failed=$FUZZ/failed/$1-
  mkdir -p "$found" "$FUZZ/failed"
  KVNODE_FUZZ_TARGET=$1 "$FUZZ/build/$HOST/debug/fuzz" -max_total_time=$((60 * ${MINUTES:-10})) -timeout=$SECONDS_MAX \
    -rss_limit_mb=$MEMORY_MAX -print_final_stats=1 -artifact_prefix="$failed" "$found" "$REPO_DIR/kvnode/fuzz/corpus/$1" ||
    die "$1 fails; the input is in $FUZZ/failed: put it into kvnode/fuzz/corpus/$1, and cargo test -p kvnode-fuzz repeats it"
}

# side_by_side FOLDER...: fuzzes the targets of these corpora at the same time. A failure does not end the others.
side_by_side() {
  local folder pid rc=0
  local -a pids=()
  for folder in "$@"; do
    quiet "bad bytes for $(basename "$folder")" fuzz "$(basename "$folder")" &
    pids+=($!)
  done
  for pid in "${pids[@]}"; do wait "$pid" || rc=1; done
  return "$rc"
}

cd "$REPO_DIR"
"$KIND_DIR/prepare.sh" base fuzz
HOST=$(rustc -vV | sed -n 's/^host: //p')
quiet "building the targets with coverage" build
folders=(kvnode/fuzz/corpus/*"${ONLY:-}"*/)
JOBS=${JOBS:-$(nproc)}
for ((first = 0; first < ${#folders[@]}; first += JOBS)); do side_by_side "${folders[@]:first:JOBS}"; done
