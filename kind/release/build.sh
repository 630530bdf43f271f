#!/usr/bin/env bash
# Builds the files of a release into target/dist, for amd64 and arm64, from the commit that is checked out: images, the charts, one
# manifest, a bundle for OpenShift, programs, the kubectl plugin for krew, and what says where all of it comes from. CHECK=1 builds
# everything twice, in different folders, and compares.
# Never: publishes a file, and never takes a change that is not committed.
set -euo pipefail
# shellcheck source-path=SCRIPTDIR source=../lib.sh
. "$(dirname "$0")/../lib.sh"
# shellcheck source-path=SCRIPTDIR source=image.sh
. "$KIND_DIR/release/image.sh"

CARGO_AUDITABLE_VERSION=0.7.7
CARGO_CYCLONEDX_VERSION=0.5.10
DIST=$TARGET_DIR/dist
WORK=$CACHE/release/work
REPOSITORY=https://github.com/kvnode/kvnode
REGISTRY=ghcr.io/kvnode
PROGRAMS=(kvnode operator kubectl-kvnode)
# As images and packages call a machine, and as compilers do.
declare -A MACHINES=([amd64]=x86_64 [arm64]=aarch64)

install_tools() {
  "$KIND_DIR/prepare.sh" base release
  "$KIND_DIR/tools.sh" helm
  rustup target add "${MACHINES[@]/%/-unknown-linux-gnu}"
  PATH=$("$KIND_DIR/crate.sh" cargo-auditable "$CARGO_AUDITABLE_VERSION"):$PATH
  PATH=$("$KIND_DIR/crate.sh" cargo-cyclonedx "$CARGO_CYCLONEDX_VERSION"):$PATH
}

# The programs, with the list of their crates inside. Folders of this machine are not told in them.
compile() {
  local source=$1 cargo=${CARGO_HOME:-$HOME/.cargo} machine
  export RUSTFLAGS="--remap-path-prefix=$source=/kvnode --remap-path-prefix=$cargo=/cargo"
  export CFLAGS="-ffile-prefix-map=$source=/kvnode -ffile-prefix-map=$cargo=/cargo"
  export CARGO_TARGET_AARCH64_UNKNOWN_LINUX_GNU_LINKER=aarch64-linux-gnu-gcc
  export CARGO_TARGET_DIR=$source/target CARGO_INCREMENTAL=0 CARGO_PROFILE_SHIPPED_STRIP=debuginfo
  # Programs tell it with their version.
  export KVNODE_COMMIT=$COMMIT
  cd "$source"
  for machine in "${MACHINES[@]}"; do
    cargo auditable build --profile shipped --locked --target "$machine-unknown-linux-gnu" "${PROGRAMS[@]/#/--package=}"
  done
}

program() { echo "$1/target/${MACHINES[$2]}-unknown-linux-gnu/shipped/$3"; }

# archive SOURCE ARCHITECTURE PROGRAM FILE: the program with its licence.
archive() {
  local folder=$1/archives/$2/$3
  install -D -m 0755 -t "$folder" "$(program "$1" "$2" "$3")"
  install -m 0644 -t "$folder" "$1/LICENSE"
  pack "$folder" | gzip -n >"$4"
}

# image SOURCE INTO PROGRAM: the image of a program; prints its digest.
image() {
  local source=$1 architecture
  for architecture in "${!MACHINES[@]}"; do
    fill_root "$source/images/$3/$architecture" "$(program "$source" "$architecture" "$3")" "$WORK/debian/$architecture"
  done
  write_image "$2/$3-$VERSION.oci.tar" "$REGISTRY/$3:$VERSION" "$source/images/$3"
}

# The charts, and what installs the operator with exactly these images.
write_chart() {
  local source=$1 into=$2 operator kvnode
  operator=$(image "$source" "$into" operator)
  kvnode=$(image "$source" "$into" kvnode)
  helm package "$source"/charts/* --destination "$into"
  cat >"$into/images.yaml" <<END
# The images of version $VERSION by their digests: helm install --values images.yaml
image: { digest: "$operator" }
memberImage: { digest: "$kvnode" }
END
  "$source/kind/release/manifest.sh" --values "$into/images.yaml" >"$into/install.yaml"
}

# The same for the Operator Lifecycle Manager, in the folders in which catalogues keep it.
write_bundle() {
  local source=$1 into=$2
  "$source/kind/release/bundle.sh" "$source/bundle" --values "$into/images.yaml"
  pack "$source/bundle" | gzip -n >"$into/olm-bundle-$VERSION.tar.gz"
}

# The plugin's archives and their manifest for krew.
write_plugin() {
  local source=$1 into=$2 architecture file
  cat >"$into/krew.yaml" <<END
apiVersion: krew.googlecontainertools.github.com/v1alpha2
kind: Plugin
metadata:
  name: kvnode
spec:
  version: v$VERSION
  homepage: $REPOSITORY
  shortDescription: Look after clusters of kvnode and etcd data
  description: |
    Shows clusters of kvnode, a drop-in for etcd, explains what they wait for, asks their operator for backups, restarts and
    repairs, and runs etcdctl with the right certificates.
  platforms:
END
  for architecture in amd64 arm64; do
    file=kubectl-kvnode-$VERSION-linux-$architecture.tar.gz
    archive "$source" "$architecture" kubectl-kvnode "$into/$file"
    cat >>"$into/krew.yaml" <<END
  - selector: { matchLabels: { os: linux, arch: $architecture } }
    uri: $REPOSITORY/releases/download/v$VERSION/$file
    sha256: $(sha256sum <"$into/$file" | cut -d' ' -f1)
    bin: kubectl-kvnode
END
  done
}

# The crates of each program, as CycloneDX.
write_boms() {
  local source=$1 into=$2 name
  (cd "$source" && cargo cyclonedx --quiet --format json --spec-version 1.5 --target all --no-build-deps)
  for name in "${PROGRAMS[@]}"; do
    find "$source" -path "$source/target" -prune -o -name "$name.cdx.json" -exec sed "s|$source|/kvnode|g" {} + >"$into/$name.cdx.json"
    [ -s "$into/$name.cdx.json" ] || die "cargo-cyclonedx wrote no $name.cdx.json"
  done
}

# Why advisories about our crates do not concern users, as OpenVEX: deny.toml says it.
write_vex() {
  local reasons
  reasons=$(sed -nE 's/^ *\{ id = ("[^"]+"), reason = ("[^"]+") \},$/{"id": \1, "reason": \2}/p' "$1/deny.toml")
  [ "$(grep -c RUSTSEC- "$1/deny.toml")" -eq "$(wc -l <<<"$reasons")" ] || die "deny.toml ignores an advisory without a reason on its line"
  jq -s --arg at "$CREATED" --arg id "$REPOSITORY/releases/download/v$VERSION/vex.json" --arg registry "$REGISTRY" '
    ["kvnode", "operator"] as $images | {
      "@context": "https://openvex.dev/ns/v0.2.0", "@id": $id, author: "kvnode", timestamp: $at, version: 1,
      statements: map({
        vulnerability: {name: .id}, status: "not_affected", impact_statement: .reason,
        products: [$images[] | {"@id": "pkg:oci/\(.)?repository_url=\($registry)/\(.)"}],
      })}' <<<"$reasons" >"$2/vex.json"
}

# What all files were made from, and by what, as SLSA's provenance in an in-toto statement.
write_provenance() {
  local into=$1 packages files
  packages=$(cd "$WORK/debian" && sha256sum -- */*.deb | jq -Rn '[inputs | split("  ") | {name: .[1], digest: {sha256: .[0]}}]')
  files=$(cd "$into" && sha256sum -- * | jq -Rn '[inputs | split("  ") | {name: .[1], digest: {sha256: .[0]}}]')
  jq -n --argjson files "$files" --argjson packages "$packages" --arg repository "$REPOSITORY" --arg tag "v$VERSION" \
    --arg commit "$COMMIT" --arg rust "$(rustc --version --verbose | sed -n 's/^commit-hash: //p')" '{
      _type: "https://in-toto.io/Statement/v1", subject: $files, predicateType: "https://slsa.dev/provenance/v1",
      predicate: {
        buildDefinition: {
          buildType: "\($repository)/blob/\($tag)/kind/release/build.sh", externalParameters: {commit: $commit},
          resolvedDependencies: ([
            {uri: "git+\($repository)@refs/tags/\($tag)", digest: {gitCommit: $commit}},
            {uri: "git+https://github.com/rust-lang/rust", digest: {gitCommit: $rust}}] + $packages),
        },
        runDetails: {builder: {id: "\($repository)/blob/\($tag)/Makefile"}},
      }}' >"$into/provenance.json"
}

# build SOURCE INTO: everything but the signature, from a copy of the commit in a folder of its own.
build() {
  local source=$1 into=$2 architecture
  mkdir -p "$source" "$into"
  git -C "$REPO_DIR" archive "$COMMIT" | tar -x -C "$source"
  quiet "compiling for ${!MACHINES[*]} in $source" compile "$source"
  for architecture in "${!MACHINES[@]}"; do
    archive "$source" "$architecture" kvnode "$into/kvnode-$VERSION-linux-$architecture.tar.gz"
  done
  quiet "chart and images" write_chart "$source" "$into"
  write_bundle "$source" "$into"
  write_plugin "$source" "$into"
  quiet "bills of materials" write_boms "$source" "$into"
  write_vex "$source" "$into"
  write_provenance "$into"
}

checksums() { (cd "$1" && sha256sum -- *); }

umask 022
export LC_ALL=C
cd "$REPO_DIR"
COMMIT=$(git rev-parse HEAD)
VERSION=$(sed -n 's/^version = "\(.*\)"$/\1/p' Cargo.toml | head -n 1)
SOURCE_DATE_EPOCH=$(git log -1 --format=%ct "$COMMIT")
CREATED=$(date -u -d "@$SOURCE_DATE_EPOCH" +%FT%TZ)
export SOURCE_DATE_EPOCH
[ -z "$(git status --porcelain)" ] || say "changes that are not committed are left out"
install_tools
rm -rf "$WORK" "$DIST"
for architecture in "${!MACHINES[@]}"; do
  quiet "Debian's packages for $architecture" fetch_debian "$architecture" "$WORK/debian/$architecture"
done
build "$WORK/source" "$DIST"
if [ -n "${CHECK:-}" ]; then
  build "$WORK/a/folder/elsewhere" "$WORK/again"
  diff <(checksums "$DIST") <(checksums "$WORK/again") || die "the same commit gave other files in another folder"
  say "the same commit gave the same files in another folder"
fi
"$KIND_DIR/release/sign.sh" "$DIST"
rm -rf "$WORK"
say "version $VERSION is in $DIST"
