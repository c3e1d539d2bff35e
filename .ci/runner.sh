# The functions with which .ci/run starts steps and cases, and collects their results.
export CARGO_TERM_COLOR=never NO_COLOR=1 RASHOMON_NO_SKIPS=1
# CI compiles each crate once, so the cache of incremental builds would only cost time.
export CARGO_INCREMENTAL=${CARGO_INCREMENTAL:-0}

# Ordinary users must reach two things in this folder: Docker's plugins, and the file in which tests record retries.
CI_FOLDER=$(mktemp -d -p /tmp)
export CI_FOLDER CI_RETRIES=$CI_FOLDER/retries
trap 'rm -rf "$CI_FOLDER"' EXIT
results=$CI_FOLDER/results
touch "$results" "$CI_RETRIES"
chmod 711 "$CI_FOLDER"
chmod 666 "$CI_RETRIES"

list() {
    local file
    for file in .ci/steps/* .ci/cases/*/*.toml; do
        printf '%-16s %s\n' "$(basename "$file" .toml)" "$(sed -n '1s/^# //p' "$file")"
    done
}

phase() { printf '\n##### %s (at %s s)\n' "$1" "$SECONDS"; }

# fixtures NAME: prints the files of the cases that have this name, and fails if there are none.
fixtures() {
    local first second
    IFS=: read -r first _ second _ <<<"$1"
    {
        compgen -G ".ci/cases/*/$first.toml" || compgen -G ".ci/cases/$first/${second:-*}.toml" || true
        # The tag `slow` moves a case out of its folder.
        [ "$first" != slow ] || grep --no-messages --files-with-matches '^tags = .*"slow"' .ci/cases/change/${second:-*}.toml || true
    } | grep .
}

# install_for NAME: installs nextest, and the programs in the key `install` of these fixtures.
install_for() {
    .ci/install nextest $(grep -hPzo '(?m)^install = \[\K[^]]*' $(fixtures "$1") | tr '",\0' ' ' | xargs -n 1 | sort --unique)
}

# record NAME COMMAND...: runs a command, and records its output, its result, its wall time and its CPU time.
record() {
    local begin=$SECONDS result=passed TIMEFORMAT='%0U %0S' user system
    printf '\n=== %s\n' "$1"
    # Without a subshell, `time` would also count a job in the background that ends meanwhile.
    (time "${@:2}" </dev/null 2>&1 | tee "$CI_FOLDER/$1.log") 2>"$CI_FOLDER/$1.time" || result=FAILED
    if [ $result = FAILED ] && [ -n "${is_optional:-}" ] && grep -q '^CANNOT RUN' "$CI_FOLDER/$1.log"; then
        result="NOT RUN"
    fi
    read -r user system <"$CI_FOLDER/$1.time"
    printf '%-16s %-7s %5s s %5s CPU s\n' "$1" "$result" $((SECONDS - begin)) $((user + system)) >>"$results"
}

# run NAME...: runs steps and cases, one name after the other.
run() {
    local name
    for name; do
        [ -f ".ci/steps/$name" ] || fixtures "$name" >/dev/null || { echo "unknown name: $name" && list && exit 2; } >&2
    done
    for name; do
        if [ -f ".ci/steps/$name" ]; then record "$name" bash ".ci/steps/$name"; else record "$name" cases "$name"; fi
    done
}

# in_background COMMAND...: starts a command without its output, which the summary shows if the command fails.
in_background() {
    # Without this `trap`, the background jobs of a script ignore Ctrl-C.
    (
        trap - INT
        "$@" >/dev/null
    ) &
}

# optional NAME: like `run`, for a check whose inputs a machine may be unable to get. Without the inputs, the result is
# NOT RUN, which neither counts as passed nor fails the suite.
optional() { is_optional=1 run "$1"; }

# cases NAME: lets nextest run these cases. If a program cannot be installed, the cases that do not need it still run.
cases() {
    local status=0
    if [[ $(fixtures "$1") == */external/* && -z ${RASHOMON_HISTORIES:-} ]]; then
        echo "CANNOT RUN: RASHOMON_HISTORIES must name the folder that .ci/cases/external/histories.toml describes"
        return 1
    fi
    if [[ $(fixtures "$1") == */kubernetes/* && -z ${CLUSTER_IMAGE:-} ]]; then
        bash .ci/cluster/run-cases "$1"
        return
    fi
    # Each case with Kubernetes has a KUBECONFIG of its own, which starts as a copy of this one.
    export CLUSTER_CONFIG=${KUBECONFIG:-}
    install_for "$1" || status=1
    if [ -z "${RASHOMON:-}" ] && [ -n "$(grep --files-without-match '^own-binary' $(fixtures "$1"))" ]; then
        cargo build --release --quiet || return
        export RASHOMON=$PWD/target/release/rashomon
    fi
    [ ! -d "$CI_FOLDER/docker" ] || export DOCKER_CONFIG=$CI_FOLDER/docker
    # With `--workspace`, the dependencies have the same features as in the step `build`, and are not compiled again.
    XDG_CACHE_HOME=$CI_FOLDER/cache PATH=$PATH:$PWD/target/tools/cargo-nextest/bin \
        cargo nextest run --workspace --test cases --profile cases --filterset "test(/^(\w+::)?${1%::}(::|@|$)/)" || status=1
    return $status
}

failed() { awk '$2 == "FAILED" { print $1 }' "$results"; }

# stop_if_failed STEP...: ends the suite if a step that all later checks need has failed.
stop_if_failed() { ! failed | grep -qxF "$(printf '%s\n' "$@")" || summary; }

summary() {
    local name
    for name in $(failed); do
        printf '\n=== failures of %s\n' "$name"
        # Both `cargo test` and the runner of the cases print the reason for a failure below such a heading.
        grep -a -A 10 '^ *---- .* ----$' "$CI_FOLDER/$name.log" || tail -n 40 "$CI_FOLDER/$name.log"
    done
    phase summary
    bash .ci/times "$results" "$CI_FOLDER"/*.log
    cat "$results" "$CI_RETRIES"
    # nextest ends its output with the cases that failed, and those that passed only in a later attempt (FLAKY).
    sed --separate -n '/^CANNOT RUN/p; /^SKIPPED/p; /^ *Summary \[/,$p' "$CI_FOLDER"/*.log
    echo "$(grep -c ' passed ' "$results") passed, $(failed | wc -l) failed, $(grep -c ' NOT RUN ' "$results") not run"
    [ -z "$(failed)" ] || exit 1
}
