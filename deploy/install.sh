#!/bin/sh
# install.sh FOLDER: builds `rashomon` into this folder, unless it is there.
set -eu
[ ! -x "$1/rashomon" ] || exit 0
sources=$(dirname "$0")/..
# In that folder, rustup selects the pinned toolchain.
(cd "$sources" && cargo build --release --locked --target-dir target)
install -D "$sources/target/release/rashomon" "$1/rashomon"
