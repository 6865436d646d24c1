# shellcheck shell=bash disable=SC2034
# The variables and functions of a part. .ci/run starts each part in a process of its own.
set -euo pipefail
. .ci/lib/install.sh

part=${0##*/}
is_full=${RC_CI_FULL:?start it with .ci/run $part}
seed=$RC_CI_SEED
tmp=$(mktemp -d -p "$RC_CI_TMP")
# Some tests run as an ordinary user.
chmod 755 "$tmp"

program=$CARGO_TARGET_DIR/debug/rc-node
mapfile -t releases <.ci/releases
$is_full || releases=("${releases[-1]}")
old_programs=$CARGO_TARGET_DIR/releases/rc-node
# A command has a host name of its own.
uname_in_sandbox=$(uname -a | sed "s/ $(uname -n) / rc-node /")
first_command=(cargo run -- demo)
first_result='each is right'
alone=(env XDG_DATA_HOME="$tmp" RC_NODE_NO_MDNS=true RC_NODE_LISTEN=127.0.0.1:0)
offline=(env)
[ $EUID -ne 0 ] || offline=(.ci/offline)
clippy=(cargo clippy --target-dir "$CARGO_TARGET_DIR/lints")
for_others=(env RC_CROSS_PROFILE=dev CARGO_TARGET_DIR="$CARGO_TARGET_DIR/cross")
# huggingface_hub fails with an OverflowError if a machine sets this to more than 24 days.
export HF_HUB_ETAG_TIMEOUT=600

# step NAME COMMAND…: a failure is explained at the end of the run. The part goes on.
step() {
    local began=$SECONDS code=0
    printf '\n== %s: %s\n' "$part" "$1"
    "${@:2}" 2>&1 | tee "$tmp/log" || code=$?
    echo "$((SECONDS - began)) $part: $1" >>"$RC_CI_TMP/steps"
    sed -nE 's/^test (.*) \.\.\. [a-zA-Z]+ <([0-9.]+)s>$/\2 \1/p; s/^ *PASS \[ *([0-9.]+)s\].* /\1 /p' "$tmp/log" >>"$RC_CI_TMP/tests"
    [ $code -ne 0 ] || return 0

    {
        printf '\n== failed: %s\n' "$1"
        grep -m 3 -A 4 'panicked at' "$tmp/log" | cut -c -300 || true
        tail -n 20 "$tmp/log"
        printf 'command: RC_TEST_PART=%s %.300s\nrepeat: .ci/run %s\n' "$RC_TEST_PART" "${*:2}" "$part"
    } | tee -a "$RC_CI_TMP/failures"
}

# prints TEXT COMMAND…: fails unless the command succeeds and prints the text.
prints() { "${@:2}" | tee "$tmp/printed" && grep -qF -- "$1" "$tmp/printed"; }

# ignored PROGRAM FILTER [FLAG…]: runs ignored tests, at least one. tests/tidy.rs checks that none is forgotten.
ignored() {
    step "$2${RC_OLD_NODE:+ beside ${RC_OLD_NODE##*-}}" prints '... ok' timeout 40m cargo test --workspace --test "$1" -- --ignored "${@:2}"
}

# ignored_names REASON FILE…: the ignored tests in these files whose reason begins like this.
ignored_names() {
    [ $# -gt 1 ] || return 0
    git grep -hA 2 "#\[ignore = \"$1" -- "${@:2}" | grep -oP '\bfn \K\w+' || true
}

# Turns the names on standard input into a filter of nextest.
as_filter() { printf 'test(/(^|::)(%s)$/)' "$(paste -sd '|')"; }

# changed_tests REASON: such tests in the files that have changed.
changed_tests() {
    local files
    mapfile -t files < <(.ci/changed '*.rs')
    ignored_names "$1" "${files[@]}"
}

# chosen_tests REASON N: at full depth, all such tests. Otherwise those in changed files, and one in N of the others, which
# depends only on their names.
chosen_tests() {
    local name
    ignored_names "$1" '*.rs' | while read -r name; do
        if $is_full || (($(cksum <<<"$name" | cut -d ' ' -f 1) % $2 == 0)); then echo "$name"; fi
    done
    changed_tests "$1"
}
idle='needs .*an idle machine'

# nextest NAME FLAG…: runs ignored tests, each in a process of its own.
nextest() {
    step 'install nextest' from_conda cargo-nextest
    RC_TEST_PROGRAM=$program step "$1" .ci/offline cargo nextest run --workspace --run-ignored only --retries 0 "${@:2}"
}

# Builds the programs of the releases, once on a machine.
build_releases() {
    local release dir=${old_programs%/*}
    for release; do
        [ ! -x "$old_programs-$release" ] || continue
        mkdir -p "$tmp/$release"
        # New dates, or cargo would take the crates of one release for those of the other.
        git archive "$release" | tar -xm -C "$tmp/$release" &&
            CARGO_PROFILE_DEV_DEBUG=0 cargo build --manifest-path "$tmp/$release/Cargo.toml" --target-dir "$dir" &&
            mv "$dir/debug/rc-node" "$old_programs-$release" || return
    done
}

# The tests of the releases start the program faketime. It fails if an ended process with its id has left its semaphore.
guard_faketime() {
    [ -x /usr/bin/faketime ] || return 0
    install -m 755 /dev/stdin "$RC_CI_TMP/bin/faketime" <<'END'
#!/bin/sh
rm -f "/dev/shm/sem.faketime_sem_$$" "/dev/shm/faketime_shm_$$"
exec /usr/bin/faketime "$@"
END
}

# booted RELEASE CPU LEVEL
booted() {
    step 'install an emulator' from_debian qemu-system-x86_64:qemu-system-x86 mke2fs:e2fsprogs lintian
    step "the package on a booted $1" .ci/systems "$@"
}

# two_commands WHO: the commands of the README, in a setting of .ci/bare.
two_commands() {
    step 'install libseccomp' from_debian '/usr/lib/python3/dist-packages/seccomp*:python3-seccomp'
    step "the first command as $1" prints "$first_result" .ci/bare "$1" "${first_command[@]}"
    # Process 1 of a container ignores SIGTERM.
    step "the tests as $1" timeout --kill-after 10 40m .ci/bare "$1" cargo test --workspace --no-fail-fast
}
