# shellcheck shell=bash disable=SC2034
# The variables and functions of a job. .ci/run starts each job in a process of its own.
set -euo pipefail
. .ci/lib/install.sh

job=${0##*/}
: "${RC_CI_TMP:?start it with .ci/run $job}"
tmp=$(mktemp -d -p "$RC_CI_TMP")
# Some tests run as an ordinary user.
chmod 755 "$tmp"

program=$CARGO_TARGET_DIR/debug/rc-node
first_command=(cargo run -- demo)
first_result='each is right'
alone=(env XDG_DATA_HOME="$tmp" RC_NODE_NO_MDNS=true RC_NODE_LISTEN=127.0.0.1:0)
offline=(env)
[ $EUID -ne 0 ] || offline=(.ci/offline)
clippy=(cargo clippy --target-dir "$CARGO_TARGET_DIR/lints")
# huggingface_hub fails with an OverflowError if a machine sets this to more than 24 days.
export HF_HUB_ETAG_TIMEOUT=600

# step NAME COMMAND…: a failure is explained at the end of the run. The job goes on.
step() {
    local began=$SECONDS code=0
    printf '\n== %s: %s\n' "$job" "$1"
    "${@:2}" 2>&1 | tee "$tmp/log" || code=$?
    echo "$((SECONDS - began)) $job: $1" >>"$RC_CI_TMP/steps"
    sed -nE 's/^test (.*) \.\.\. [a-zA-Z]+ <([0-9.]+)s>$/\2 \1/p; s/^ *PASS \[ *([0-9.]+)s\].* /\1 /p' "$tmp/log" >>"$RC_CI_TMP/tests"
    [ $code -ne 0 ] || return 0

    {
        printf '\n== failed: %s\n' "$1"
        grep -m 3 -A 4 'panicked at' "$tmp/log" | cut -c -300 || true
        tail -n 20 "$tmp/log"
        printf 'command: %.300s\nrepeat: .ci/run %s\n' "${*:2}" "$job"
    } | tee -a "$RC_CI_TMP/failures"
}

# prints TEXT COMMAND…: fails unless the command succeeds and prints the text.
prints() { "${@:2}" | tee "$tmp/printed" && grep -qF -- "$1" "$tmp/printed"; }

# Makes sampled tests run all their cases, and gives each commit other random cases.
use_full_depth() {
    seed=$((16#$(git rev-parse HEAD | cut -c 1-7)))
    export RC_TEST_PART=1/1 RC_KILL_ROUNDS=50 RC_SOAK_SEED=$seed RC_FUZZ_SEED=$seed
}

# Prepares a job that runs ignored tests. The command in `ignored_tests` then takes a profile of .config/nextest.toml, runs
# each of its tests in a process of its own, and fails if there is none.
prepare_ignored_tests() {
    [ $EUID -eq 0 ] || { left_out "the job $job, which needs root"; exit; }
    step build cargo build
    step 'install nextest' from_conda cargo-nextest
    ignored_tests=(env RC_TEST_PROGRAM="$program" cargo nextest run --workspace --run-ignored only --profile)
}

# Commands have a niceness of 10, and would starve beside the nodes of other tests.
yield_to_commands() { renice -n 9 -p $$ >/dev/null; }
