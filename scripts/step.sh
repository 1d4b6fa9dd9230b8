# Sourced: one line per step with its time; what a step prints is shown when it fails, or while it runs with VERBOSE=1. A step that says what it
# lacks (env.sh) is counted and told, and the run goes on.
logs="$JEROBOAM_CACHE/logs"
mkdir -p "$logs"
step_logs=()
failed_steps=()

# One line for each test, campaign or step in these logs that did not run.
skips() { grep -ahoE 'SKIPPED.*|\.\.\. ignored.*' "$@" | sed 's/^\.\.\. ignored,\?/SKIPPED:/' || true; }

step() {
    local name="$1" log began skipped status=0
    shift
    log="$logs/${name// /-}.log"
    began=$SECONDS
    printf '%-52s' "$name"
    if [ -n "${VERBOSE:-}" ]; then echo; "$@" 2>&1 | tee "$log" || status=$?; else "$@" >"$log" 2>&1 </dev/null || status=$?; fi
    step_logs+=("$log")
    skipped=$(skips "$log" | wc -l)
    if [ "$status" = 0 ] && [ "$skipped" = 0 ]; then
        printf 'ok   %4d s\n' $((SECONDS - began))
    elif [ "$status" = 0 ]; then
        printf 'ok   %4d s, %d skipped\n' $((SECONDS - began)) "$skipped"
    elif [ "$status" = 77 ] && [ "$skipped" != 0 ]; then
        echo skipped
    else
        printf 'FAILED after %d s\n' $((SECONDS - began))
        tail -n 60 "$log"
        echo "the whole output: $log"
        [ -n "${keep_going:-}" ] || exit 1
        failed_steps+=("$name")
    fi
}

# required COMMAND…: runs a command for which a skip is a failure.
required() { "$@" || return 1; }

lint() {
    step "formatting" cargo fmt --all -- --check
    step "shellcheck" scripts/lint-shell.sh
    step "ruff" required scripts/lint-python.sh
    step "eslint and JavaScript types" required scripts/lint-js.sh
    step "clippy" cargo clippy --workspace --all-targets --locked -- -D warnings
}

# summarize NAME: lists what was skipped, with reasons, and prints the totals.
summarize() {
    local log passed=0 count
    for log in "${step_logs[@]}"; do
        count=$(awk '/^test result: ok/ {sum += $4} END {print sum + 0}' "$log")
        # To cargo, a test that has skipped itself has passed.
        [ "$count" = 0 ] || passed=$((passed + count - $(grep -ac SKIPPED "$log" || true)))
    done
    skips "${step_logs[@]}" | sort | uniq -c
    if [ "${#failed_steps[@]}" != 0 ]; then
        printf 'FAILED: %s\n' "${failed_steps[@]}"
        exit 1
    fi
    echo "$passed passed, 0 failed, $(skips "${step_logs[@]}" | wc -l) skipped"
    bold "$1: PASS ($SECONDS s)"
}
