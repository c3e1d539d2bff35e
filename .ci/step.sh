# Every step starts with this file. It stops the step at the first error, and gives it an empty folder `$work`.
set -euo pipefail

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
trap 'echo "FAILED: $0, line $LINENO: $BASH_COMMAND"' ERR
# Tools that are not Debian packages are kept here.
tools=$PWD/target/tools

fail() {
    echo "FAILED: $1"
    exit 1
}

cannot_run() {
    echo "CANNOT RUN ${0##*/}: $1"
    exit 1
}

# forbid MESSAGE ARGUMENT...: fails if grep finds a line. Unlike `! grep`, it also fails if grep cannot search.
forbid() {
    local code=0
    grep "${@:2}" || code=$?
    [ $code = 1 ] || fail "$1"
}

need_root() { [ "$(id -u)" = 0 ] || cannot_run "it needs root"; }

# Sets `$rashomon` to the binary under test.
need_rashomon() {
    [ -n "${RASHOMON:-}" ] || cargo build --release --quiet
    rashomon=${RASHOMON:-$PWD/target/release/rashomon}
}

# Sets `$rashomon` to the binary in the archive that the step `dist` has built. Every user can run it.
need_published() {
    compgen -G 'target/artifacts/*-linux.tar.gz' >/dev/null || cannot_run "it needs the step dist first"
    chmod 755 "$work"
    tar --extract --file target/artifacts/*-linux.tar.gz --strip-components 1 --directory "$work"
    rashomon=$work/rashomon
    # The version names the commit, which may be older than this checkout.
    "$rashomon" --version
}
