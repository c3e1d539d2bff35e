#!/bin/sh
# Searches one shard of SYSTEM, and leaves the results in OUT. The exit code is the verdict.
set -euf
: "${SYSTEM:?must name a system file}" "${OUT:=runs}"
# `merge` joins only the shards of one job.
export RASHOMON_JOB="${RASHOMON_JOB:-${GITHUB_RUN_ID:-}}"
mkdir -p "$OUT"

finish() {
    [ -z "$sudo" ] || sudo -n chown -hR "$(id -u):$(id -g)" "$OUT"
    [ -z "${GITHUB_STEP_SUMMARY:-}" ] || [ ! -f "$OUT/summary.md" ] || cat "$OUT/summary.md" >>"$GITHUB_STEP_SUMMARY"
}
sudo=
trap finish EXIT
trap 'exit 255' INT TERM

# SYSTEM is a list of words, unless it is one file with spaces in its name.
# shellcheck disable=SC2086
if [ -e "$SYSTEM" ]; then set -- "$SYSTEM"; else set -- $SYSTEM; fi
# shellcheck disable=SC2086 # FLAGS is a list of words.
set -- rashomon explore "$@" --budget "${BUDGET:-10m}" --shard "${SHARD:-1/1}" --out "$OUT" \
    --junit "$OUT/junit.xml" --summary "$OUT/summary.md" ${FLAGS:-}
# Only root can fall back to ext4 on a machine without FUSE.
if [ "${AS_ROOT:-true}" = true ] && [ "$(id -u)" != 0 ] && sudo -n sh -c : 2>/dev/null; then
    sudo=yes
    # Even `sudo -E` drops variables such as PATH and PYTHONPATH, and sudo logs arguments. A pipe avoids both.
    export -p | sudo -n sh -c 'eval "$(cat)" && exec "$@"' sh "$@"
else
    "$@"
fi
