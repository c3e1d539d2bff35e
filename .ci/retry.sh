# The only way in which a test or a step of CI repeats a command. It works in any POSIX shell.
#
# retry [--must-find] COMMAND... runs a command up to three times, with the number of the attempt in `$ATTEMPT`.
# It passes on the output and the exit code of the last attempt. An attempt is repeated
#
# - if its verdict is unknown because Rashomon has measured that the machine or a node was starved;
# - with `--must-find`, also if it has missed a bug, since real processes never run twice alike.
#
# It is never repeated after a panic, an error or a violation. Each retry is added to the file `$CI_RETRIES`.
retry() {
    local must_find= output code reason ATTEMPT
    export ATTEMPT
    [ "$1" != --must-find ] || { must_find=1 && shift; }
    output=$(mktemp -d)
    for ATTEMPT in 1 2 3; do
        code=0 reason=
        "$@" >"$output/out" 2>"$output/err" || code=$?
        [ "$ATTEMPT" != 3 ] && [ "$code" != 1 ] && [ "$code" -le 2 ] || break
        case $code:$(cat "$output/out" "$output/err" | tr -s ' \n' ' ') in
            *panicked*) ;;
            2:*"the machine was starved"* | 2:*"does not read its input fast enough"*) reason=starved ;;
            *) reason=${must_find:+missed} ;;
        esac
        [ -n "$reason" ] || break
        echo "RETRY ${CI_STEP:-}: $reason in attempt $ATTEMPT: $(printf %s "$*" | tr '\n' ' ')" >>"${CI_RETRIES:-/dev/null}"
    done
    cat "$output/out"
    cat "$output/err" >&2
    rm -r "$output"
    return "$code"
}
