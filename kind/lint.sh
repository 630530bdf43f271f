#!/usr/bin/env bash
# Checks everything that can be checked without running the product, and dependencies against the advisory database where that can
# be reached. `lint.sh audit` checks those alone, and fails where it cannot.
# Never: changes a file.
set -euo pipefail
# shellcheck source-path=SCRIPTDIR source=lib.sh
. "$(dirname "$0")/lib.sh"

CARGO_DENY_VERSION=0.20.2
ADVISORIES=https://github.com/RustSec/advisory-db

cargo_deny() {
  local folder
  folder=$("$KIND_DIR/crate.sh" cargo-deny "$CARGO_DENY_VERSION")
  "$folder/cargo-deny" --locked check --hide-inclusion-graph "$@"
}

shell_scripts() { git ls-files -co --exclude-standard kind e2e .ci | while read -r file; do head -n 1 "$file" | grep -qE '^#!.*(bash|sh)$|shellcheck shell' && echo "$file"; done || true; }

check_scripts() {
  local -a files
  mapfile -t files < <(shell_scripts)
  [ ${#files[@]} -gt 0 ] || die "found no shell script to check"
  shellcheck -x "${files[@]}"
}

check_charts() { helm lint --quiet charts/*; }

cd "$REPO_DIR"
if [ "${1:-}" = audit ]; then
  step "advisories" cargo_deny advisories
  exit 0
fi
"$KIND_DIR/prepare.sh" base lint
step "format" cargo fmt --all --check
step "format of the clients in Rust" cargo fmt --manifest-path e2e/clients/rust/Cargo.toml --check
# With failpoints, since all tests are built without.
step "clippy" cargo clippy --quiet --workspace --all-targets --features kvnode/failpoints --locked -- -D warnings
# With private items, because developers of this code read these pages: a broken link misleads them.
export RUSTDOCFLAGS="-D warnings"
step "documentation" cargo doc --quiet --workspace --no-deps --document-private-items --locked
step "dependencies" cargo_deny bans licenses sources
if timeout 10 git ls-remote --quiet "$ADVISORIES" HEAD >/dev/null 2>&1; then
  step "advisories" cargo_deny advisories
else
  say "advisories about dependencies were not looked up: $ADVISORIES cannot be reached"
fi
step "shell scripts" check_scripts
"$KIND_DIR/tools.sh" helm
step "charts" check_charts
