# shellcheck shell=bash disable=SC2034
# The variables and functions of a part. .ci/run starts each part in a process of its own.
set -euo pipefail
. .ci/lib/install.sh

part=${0##*/}
is_full=${RC_CI_FULL:?start it with .ci/run $part}
# A number from the commit chooses the samples.
commit=$RC_CI_COMMIT
tmp=$(mktemp -d -p "$RC_CI_TMP")
# Some tests run as an ordinary user.
chmod 755 "$tmp"

program=$CARGO_TARGET_DIR/debug/rc-node
releases=(fd43b88 b447ad51 89935ab1 1293ec7d 715e4114)
old_programs=$CARGO_TARGET_DIR/releases/rc-node
# A command has a host name of its own.
uname_in_sandbox=$(uname -a | sed "s/ $(uname -n) / rc-node /")
first_command=(cargo run -- exec -- uname -a)
alone=(env XDG_DATA_HOME="$tmp" RC_NODE_NO_MDNS=true RC_NODE_LISTEN=127.0.0.1:0)
clippy=(cargo clippy --target-dir "$CARGO_TARGET_DIR/lints")
for_others=(env RC_CROSS_PROFILE=dev CARGO_TARGET_DIR="$CARGO_TARGET_DIR/cross")

# step NAME COMMAND…: a failure is explained at the end of the run. It ends the part, except at full depth.
step() {
    local began=$SECONDS code=0
    printf '\n== %s: %s\n' "$part" "$1"
    "${@:2}" 2>&1 | tee "$tmp/log" || code=$?
    echo "$((SECONDS - began)) $part: $1" >>"$RC_CI_TMP/steps"
    sed -nE 's/^test (.*) \.\.\. [a-zA-Z]+ <([0-9.]+)s>$/\2 \1/p' "$tmp/log" >>"$RC_CI_TMP/tests"
    [ $code -ne 0 ] || return 0

    {
        printf '\n== failed: %s\n' "$1"
        awk -f .ci/lib/failed-tests.awk "$tmp/log" | grep . || tail -n 20 "$tmp/log"
        printf 'command: %s\nrepeat: .ci/run %s\n' "${*:2}" "$part"
    } | tee -a "$RC_CI_TMP/failures"
    $is_full
}

# prints TEXT COMMAND…: fails unless the command succeeds and prints the text.
prints() { "${@:2}" | tee "$tmp/printed" && grep -qF -- "$1" "$tmp/printed"; }

# ignored PROGRAM FILTER [FLAG…]: runs ignored tests, at least one. tests/tidy.rs checks that these calls reach them all.
ignored() {
    step "$2${RC_OLD_NODE:+ beside ${RC_OLD_NODE##*-}}" prints '... ok' timeout 40m cargo test --workspace --test "$1" -- --ignored "${@:2}"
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

# booted RELEASE CPU LEVEL
booted() {
    step 'install an emulator' from_debian qemu-system-x86_64:qemu-system-x86 mke2fs:e2fsprogs lintian
    step "the package on a booted $1" .ci/systems "$@"
}
