#!/usr/bin/env bash
# Builds a command line tool from its crate into the cache, `crate.sh NAME VERSION`, and prints the folder that it is in.
# Never: builds a second time what is there.
set -euo pipefail
# shellcheck source-path=SCRIPTDIR source=lib.sh
. "$(dirname "$0")/lib.sh"

[ $# -eq 2 ] || die "usage: crate.sh NAME VERSION"
OUT=$CACHE/tools/$1-$2

install_crate() {
  # Its own target folder and no settings of the workspace, so that neither rebuilds the other. It runs for seconds, and would
  # take minutes to optimise.
  CARGO_PROFILE_RELEASE_LTO=off CARGO_PROFILE_RELEASE_CODEGEN_UNITS=16 CARGO_PROFILE_RELEASE_OPT_LEVEL=0 \
    CARGO_TARGET_DIR=$OUT.build cargo install --quiet --locked --root "$OUT.part" --version "$2" "$1"
  rm -rf "$OUT.build"
  mv -T "$OUT.part" "$OUT"
}

[ -d "$OUT" ] || quiet "installing $1 $2" install_crate "$1" "$2"
echo "$OUT/bin"
