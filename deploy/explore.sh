#!/bin/sh
# Searches one shard of SYSTEM, and leaves the results in OUT. The exit code is the verdict.
set -euf
: "${SYSTEM:?must name a system file}" "${OUT:=runs}"
# The pods of an Indexed Job count from 0, and share a volume.
if [ -z "${SHARD:-}" ] && [ -n "${JOB_COMPLETION_INDEX:-}" ]; then
    SHARD=$((JOB_COMPLETION_INDEX + 1))/${SHARDS:?must be the number of completions}
    OUT=$OUT/shard-${SHARD%/*}
fi
mkdir -p "$OUT"
if [ -n "${GITHUB_STEP_SUMMARY:-}" ]; then
    trap '[ ! -f "$OUT/summary.md" ] || cat "$OUT/summary.md" >>"$GITHUB_STEP_SUMMARY"' EXIT
fi
# shellcheck disable=SC2086 # FLAGS is a list of words.
rashomon explore "$SYSTEM" --budget "${BUDGET:-10m}" --shard "${SHARD:-1/1}" --out "$OUT" \
    --junit "$OUT/junit.xml" --summary "$OUT/summary.md" ${FLAGS:-}
