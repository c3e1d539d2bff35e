# Runs steps for .ci/run, each in a process of its own, and collects their results.
export CARGO_TERM_COLOR=never NO_COLOR=1 RASHOMON_NO_SKIPS=1

logs=$(mktemp -d -p /tmp)
declare -A running=()
trap 'for group in "${running[@]}"; do kill -- "-$group" 2>/dev/null || true; done; rm -rf "$logs"' EXIT
export CI_SKIPPED=$logs/skipped CI_RETRIES=$logs/retries CI_SLOTS=$logs/slots
touch "$logs/results" "$CI_SKIPPED" "$CI_RETRIES"
# Tests that run as an ordinary user record their retries too.
chmod 711 "$logs" && chmod 666 "$CI_RETRIES"

# Live tests mostly wait, so four may run at a time. Each byte in this pipe is a free slot.
mkfifo "$CI_SLOTS"
exec {slots}<>"$CI_SLOTS"
printf .... >&"$slots"

list() {
    local file
    for file in .ci/steps/*; do printf '%-16s %s\n' "${file##*/}" "$(sed -n '1s/^# //p' "$file")"; done
}

phase() { printf '\n##### %s (at %s s)\n' "$1" "$SECONDS"; }

# Runs a step in a slot that the caller has taken, and records its result and its time.
execute() {
    local begin=$SECONDS result=passed
    CI_STEP=$1 bash ".ci/steps/$1" </dev/null {slots}>&- || result=FAILED
    printf '%-16s %-6s %5s s\n' "$1" "$result" $((SECONDS - begin)) >>"$logs/results"
    printf . >&"$slots"
}

# run STEP...: runs steps one after the other.
run() {
    local step
    for step; do
        [ -f ".ci/steps/$step" ] || { echo "unknown step: $step" && list && exit 2; } >&2
    done
    for step; do
        printf '\n=== %s\n' "$step"
        read -r -N 1 -u "$slots"
        execute "$step" > >(tee "$logs/$step.log") 2>&1
    done
}

# start STEP: starts a step in the background when a slot is free, in a process group of its own.
start() {
    read -r -N 1 -u "$slots"
    set -m
    { execute "$1" >"$logs/$1.log" 2>&1; } &
    running[$1]=$!
    set +m
}

# Waits for the steps that were started, and prints their output.
finish() {
    local step
    for step in "${!running[@]}"; do
        wait "${running[$step]}"
        unset "running[$step]"
        printf '\n=== %s\n' "$step"
        cat "$logs/$step.log"
    done
}

# together STEP...: runs steps side by side. With this `RUSTC`, a step that tries to compile fails.
together() {
    local step
    for step; do RUSTC=false start "$step"; done
    finish
}

failed() { awk '$2 == "FAILED" { print $1 }' "$logs/results"; }

# stop_if_failed STEP...: ends the suite if a step that all later ones need has failed.
stop_if_failed() { ! failed | grep -qxF "$(printf '%s\n' "$@")" || summary; }

summary() {
    local step
    for step in $(failed); do
        printf '\n=== failures of %s\n' "$step"
        grep -a -m 3 -B 8 -A 40 FAILED "$logs/$step.log" || tail -n 40 "$logs/$step.log"
    done
    phase summary
    cat "$logs/results" "$CI_SKIPPED" "$CI_RETRIES"
    echo "retries: $(grep -c ^RETRY "$CI_RETRIES")"
    echo "steps: $(grep -c ' passed ' "$logs/results") passed, $(failed | wc -l) failed"
    [ -z "$(failed)" ] || exit 1
}
