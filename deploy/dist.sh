#!/bin/bash
# dist.sh [binary] [image] [crates]: builds the artifacts of a release into target/artifacts; by default all of them.
# `binary` is the archive and the wheel. contributing/releasing.md says what each needs.
set -euo pipefail
cd "$(dirname "$0")/.."
export CARGO_TARGET_DIR=$PWD/target
version=$(sed -n 's/^version = "\(.*\)"/\1/p' Cargo.toml)
target=$(uname -m)-unknown-linux-musl
name=rashomon-$version-$(uname -m)-linux
out=$PWD/target/artifacts
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

binary() {
    rustup target add "$target"
    python3 deploy/licenses.py "$target" >LICENSE-THIRD-PARTY
    local share=target/wheel-data/data/share/rashomon
    rm -rf "$share"
    mkdir -p "$share"
    git archive HEAD examples deploy/collect.py | tar --extract --directory "$share"
    # A static binary runs with either C library, so the wheel has the tags of both.
    RASHOMON_VERSION="$version ($(git describe --always --dirty --exclude='*'))" TARGET_CC=musl-gcc \
        maturin build --locked --profile dist --target "$target" --compatibility manylinux2014 musllinux_1_1 --out "$out"
    mkdir "$work/$name"
    cp --recursive "target/$target/dist/rashomon" "$share"/* LICENSE LICENSE-THIRD-PARTY "$work/$name"
    cp deploy/package.md "$work/$name/README.md"
    tar --create --gzip --owner 0 --group 0 --file "$out/$name.tar.gz" --directory "$work" "$name"
}

# The Containerfile compiles nothing if its builder image has the binary.
image() {
    tar --extract --file "$out/$name.tar.gz" --directory "$work"
    printf 'FROM debian:trixie-slim\nCOPY %s /out\n' "$name" >"$work/Dockerfile"
    docker build --tag rashomon:builder "$work"
    docker build --file Containerfile --build-arg BUILDER=rashomon:builder --tag "rashomon:$version" .
    docker save "rashomon:$version" | gzip >"$out/$name-image.tar.gz"
}

# A package has only the files below its manifest. So the crates are packed from a copy of the sources, in which each has
# what it needs from the workspace. They are published from there too.
crates() (
    rm -rf target/crates
    mkdir target/crates
    git archive HEAD | tar --extract --directory target/crates
    manifests=$(git grep --files-with-matches '^publish.workspace' -- '*/Cargo.toml')
    cd target/crates
    cp deploy/package.md harness/cli/README.md
    for manifest in $manifests; do
        folder=${manifest%/*}
        cp LICENSE "$folder"
        [ -f "$folder/README.md" ] || {
            sed -n 's/^description = "\(.*\)"/\1\n/p' "$manifest"
            echo "A part of Rashomon, a correctness test harness for distributed systems. Start with the crate \`rashomon\`."
        } >"$folder/README.md"
    done
    cp --parents --recursive docs examples/functions examples/maelstrom/rust harness/cli
    sed -i 's|"../../examples/|"examples/|' harness/cli/Cargo.toml
    # `cargo install` reads the profiles, with their overflow checks, only from the package that it installs.
    sed -n '/^\[profile\./,$p' Cargo.toml >>harness/cli/Cargo.toml
    # This also builds each crate from its package, unless NO_VERIFY is set.
    CARGO_PROFILE_DEV_DEBUG=false CARGO_INCREMENTAL=0 cargo package --locked --workspace --exclude xtask --exclude workspace-hack \
        --exclude random-lines ${NO_VERIFY:+--no-verify}
    rm -f "$out"/*.crate
    cp "$CARGO_TARGET_DIR"/package/*-"$version".crate "$out"
)

[ $# != 0 ] || { rm -rf "$out" && set -- binary image crates; }
mkdir -p "$out"
for part; do
    case $part in
        binary | image | crates) "$part" ;;
        *) echo "unknown artifact: $part" >&2 && exit 2 ;;
    esac
done
cd "$out"
sha256sum rashomon* | tee SHA256SUMS
