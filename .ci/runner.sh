# Runs steps for .ci/run, each in a process of its own, and collects their results.
export CARGO_TERM_COLOR=never NO_COLOR=1 RASHOMON_NO_SKIPS=1

logs=$(mktemp -d)
failed=()
declare -A started=()
trap 'for group in "${started[@]}"; do kill -- "-$group" || true; done; rm -rf "$logs"' EXIT
export CI_SKIPPED=$logs/skipped CI_ABSENT=$logs/absent

list() {
    local file
    for file in .ci/steps/*; do printf '%-15s %s\n' "${file##*/}" "$(sed -n '1s/^# //p' "$file")"; done
}

heading() { printf '\n=== %s (%ss)\n' "$1" "$SECONDS"; }

# run STEP...: runs steps one after the other.
run() {
    local step
    for step; do
        [ -f ".ci/steps/$step" ] || { echo "unknown step: $step" && list && exit 2; } >&2
    done
    for step; do
        heading "$step"
        bash ".ci/steps/$step" > >(tee "$logs/$step") 2>&1 || failed+=("$step")
    done
}

# start STEP NICENESS: starts a step in the background, in a process group of its own.
# start NAME NICENESS STEP...: the same for several steps, which run one after the other.
start() {
    local command=(".ci/steps/$1")
    [ $# = 2 ] || command=(.ci/run "${@:3}")
    set -m
    nice -n "$2" bash "${command[@]}" </dev/null >"$logs/$1" 2>&1 &
    started[$1]=$!
    set +m
}

# finish STEP...: waits for steps that were started, and prints their output.
finish() {
    local step
    for step; do
        heading "$step"
        wait "${started[$step]}" || failed+=("$step")
        unset "started[$step]"
        cat "$logs/$step"
    done
}

summary() {
    local step
    for step in "${failed[@]}"; do
        heading "failures of $step"
        grep -a -m 3 -B 8 -A 40 FAILED "$logs/$step" || tail -n 40 "$logs/$step"
    done
    heading summary
    [ ! -f "$CI_ABSENT" ] || cat "$CI_ABSENT"
    if [ -f "$CI_SKIPPED" ]; then
        cat "$CI_SKIPPED"
        failed+=("(a skip is a failure)")
    fi
    if [ "${#failed[@]}" != 0 ]; then
        echo "FAILED: ${failed[*]}"
        exit 1
    fi
    echo "no step failed"
}
