# shellcheck shell=bash
# What every script here shares: where things live, how a step is reported, how a finished product is found again by the
# hash of what it was made from.
# Never: starts, installs or removes anything; it is only sourced.

KIND_DIR=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
REPO_DIR=$(dirname "$KIND_DIR")
# kind, kubectl, cargo and go all want a home, which a bare environment lacks.
export HOME=${HOME:-$(getent passwd "$(id -u)" | cut -d: -f6)}
CACHE=${KVNODE_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/kvnode}
TARGET_DIR=${CARGO_TARGET_DIR:-$REPO_DIR/target}
# Ours first; the usual places of the two toolchains and of root's commands last, as a bare environment lacks them.
export PATH="$CACHE/bin:$PATH:$HOME/.cargo/bin:/usr/local/go/bin:/usr/local/sbin:/usr/sbin:/sbin"

KUBERNETES_VERSION=v1.36.3
# Cluster, kube context and image names that more than one script has to agree on.
DEMO_CLUSTER=core01
HA_CLUSTER=core-ha
E2E_CLUSTER=kvnode-e2e
NODE_REPOSITORY=kvnode/kind-node
# The name KIND gives its load balancer; offline an image of ours carries it.
LB_IMAGE=docker.io/envoyproxy/envoy:v1.36.2
export KUBERNETES_VERSION DEMO_CLUSTER HA_CLUSTER E2E_CLUSTER NODE_REPOSITORY LB_IMAGE REPO_DIR TARGET_DIR

now_ms() { local t=${EPOCHREALTIME/[.,]/}; echo $((t / 1000)); }

# One zero for all scripts of a run, so that elapsed times of nested scripts line up.
export KVNODE_STARTED_MS=${KVNODE_STARTED_MS:-$(now_ms)}

seconds() { printf '%d.%d' $(($1 / 1000)) $(($1 % 1000 / 100)); }

say() { printf '[%7ss] %s\n' "$(seconds $(($(now_ms) - KVNODE_STARTED_MS)))" "$*" >&2; }

die() { say "error: $*"; exit 1; }

have() { command -v "$1" >/dev/null 2>&1; }

# file_name WHAT: what the files about a step are called.
file_name() { printf '%s' "$1" | tr -cs 'a-zA-Z0-9.' '-' | cut -c1-80; }

# step_begins WHAT: says that a step begins, and how long it took when it last succeeded on this machine.
step_begins() {
  local took
  took=$(cat "$CACHE/took/$(file_name "$1")" 2>/dev/null) || true
  say "$1${took:+ (last time $took s)}"
}

# step_ended WHAT BEGAN_MS: says how long a step took, and keeps that for the next time.
step_ended() {
  local took
  took=$(seconds $(($(now_ms) - $2)))
  mkdir -p "$CACHE/took"
  echo "$took" >"$CACHE/took/$(file_name "$1")"
  say "$1: done in $took s"
}

# step WHAT COMMAND...: runs the command in view of the user and says how long it took.
step() {
  local what=$1 began
  began=$(now_ms)
  shift
  step_begins "$what"
  "$@"
  step_ended "$what" "$began"
}

# log_of WHAT: the file for the output of a step that does not show it.
log_of() {
  mkdir -p "$CACHE/logs"
  echo "$CACHE/logs/$(file_name "$1").log"
}

# await WHAT PID: waits for a step that writes to its log. A line a minute says that it is still at work. If it fails, the end of
# the log is shown.
await() {
  local what=$1 pid=$2 began rc=0
  began=$(now_ms)
  while kill -0 "$pid" 2>/dev/null; do
    timeout 60 tail -s 0.1 --pid="$pid" -f /dev/null || say "$what: still at work after $(seconds $(($(now_ms) - began))) s"
  done
  wait "$pid" || rc=$?
  if [ "$rc" -ne 0 ]; then
    tail -n 40 "$(log_of "$what")" >&2
    die "$what failed (exit $rc); the whole log is in $(log_of "$what")"
  fi
}

# quiet WHAT COMMAND...: as step, but the output goes to a log. The command runs in the background because that keeps `set -e`
# alive inside functions.
quiet() {
  local what=$1 began pid
  shift
  began=$(now_ms)
  step_begins "$what"
  ("$@") >"$(log_of "$what")" 2>&1 </dev/null &
  pid=$!
  # shellcheck disable=SC2064 # the pid of now is meant
  trap "kill $pid 2>/dev/null; exit 130" INT TERM
  await "$what" "$pid"
  trap - INT TERM
  step_ended "$what" "$began"
}

# The steps that go on beside the others, with the process that leads each.
declare -A BESIDE=()

# beside NICENESS WHAT COMMAND...: begins a step that gives way to the others. It gets a session of its own, because Linux may
# share the cores equally among sessions, whatever the niceness of their processes.
beside() {
  say "$2: goes on beside the next steps"
  # shellcheck disable=SC2016 # for the inner shell
  setsid bash -c '{ echo "$1" >/proc/self/autogroup; } 2>/dev/null; exec nice -n "$@"' - "$1" "${@:3}" \
    >"$(log_of "$2")" 2>&1 </dev/null &
  BESIDE[$2]=$!
}

# end_beside: ends the steps that still go on beside the others, with all that they have begun.
end_beside() {
  local pid
  for pid in "${BESIDE[@]}"; do kill -- "-$pid" 2>/dev/null || true; done
  wait
  BESIDE=()
}

# promises_table FILE: what the end-to-end tests write a line of each, in columns.
promises_table() {
  [ -s "$1" ] || return 0
  {
    printf 'PROMISE\tACKNOWLEDGED\tFAILED\tLOST\tLONGEST GAP s\tREADY s\tJUDGED\n'
    cat "$1"
  } | column -t -s "$(printf '\t')" >&2
}

# wait_for WHAT SECONDS COMMAND...: polls a condition; the message names what was awaited when the time is over.
wait_for() {
  local what=$1 limit=$2 deadline
  shift 2
  deadline=$((SECONDS + limit))
  until "$@" >/dev/null 2>&1; do
    [ "$SECONDS" -lt "$deadline" ] || die "waited $limit s in vain: $what"
    sleep 0.3
  done
}

# in_go_module DIR COMMAND...: runs a command of Go for that module alone. All modules get the same flags, so that a package is
# compiled once for all of them. The compiler takes a third less time without data for debuggers and with fewer garbage collections.
in_go_module() {
  (cd "$1" && shift && GOWORK=off CGO_ENABLED=0 GOGC=400 GOMEMLIMIT=3GiB \
    GOFLAGS='-mod=readonly -buildvcs=false -trimpath -gcflags=all=-dwarf=false' "$@")
}

# compile_go_tests DIR INTO ARGUMENT...: compiles tests that the module in DIR depends on, as `go test -c` understands the
# arguments. Builds into a neighbour and renames, so that an interrupted build is never taken for a finished one.
compile_go_tests() {
  local module=$1 into=$2
  shift 2
  rm -rf "$into.part"
  mkdir -p "$into.part"
  in_go_module "$module" nice -n 10 go test -c -ldflags '-s -w' -o "$into.part/" "$@"
  mv -T "$into.part" "$into"
}

# The command that builds the programs for the product's images. It is no function, since beside can only begin a program.
BUILD_RELEASE=(env -C "$REPO_DIR" cargo build --release --locked -p kvnode -p operator -p witness)
build_release() { nice -n 10 "${BUILD_RELEASE[@]}"; }

# server_to_test: settles SERVER, the program that a suite of tests runs against. One that is given, etcd for instance, is
# taken as it is; without one it is kvnode, built for it.
server_to_test() {
  if [ -z "${SERVER:-}" ]; then
    quiet "building kvnode" cargo build --locked --manifest-path "$REPO_DIR/Cargo.toml" --workspace --bin kvnode
    SERVER=$TARGET_DIR/debug/kvnode
  fi
}

# hash_of ARG...: 16 hex digits over the contents of every file (directories: all files and modes below) and over every
# argument that is not a path.
hash_of() {
  local arg
  for arg in "$@"; do
    if [ -d "$arg" ]; then
      (cd "$arg" && find . -type f -printf '%m %p\n' | LC_ALL=C sort && find . -type f -print0 | LC_ALL=C sort -z | xargs -0r sha256sum)
    elif [ -f "$arg" ]; then
      sha256sum <"$arg"
    else
      printf '%s\n' "$arg"
    fi
  done | sha256sum | cut -c1-16
}

# image_present NAME: whether the engine already holds that image.
image_present() { docker image inspect "$1" >/dev/null 2>&1; }

# offline: true where public images cannot be pulled. Asked once a run; KVNODE_OFFLINE=0 or 1 settles it without asking.
offline() {
  if [ -z "${KVNODE_OFFLINE:-}" ]; then
    KVNODE_OFFLINE=1
    if timeout 20 docker manifest inspect "$(public_node_image)" >/dev/null 2>&1; then KVNODE_OFFLINE=0; fi
    export KVNODE_OFFLINE
  fi
  [ "$KVNODE_OFFLINE" = 1 ]
}

# What this release of KIND publishes for the same minor version.
PUBLIC_NODE_IMAGE=kindest/node:v1.36.4@sha256:099e049362a1526b2db71494e1947aae99bd16290d7c895f2b7ea312e3cbfaed

public_node_image() { echo "${KVNODE_NODE_IMAGE:-$PUBLIC_NODE_IMAGE}"; }
