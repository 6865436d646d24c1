# shellcheck shell=bash
# The functions of .ci/run: where a run takes place, how it starts its jobs, and what it reports.
mapfile -t all_jobs < <(ls .ci/jobs)

usage() {
    sed -n '2,7s/^# \{0,1\}//p' .ci/run
    for job in "${all_jobs[@]}"; do printf '  %-22s %s\n' "$job" "$(sed -n '2s/^# //p' ".ci/jobs/$job")"; done
    exit 2
}

# Starts .ci/run again in a copy of this clone. All clones share that copy and its builds, one run at a time.
continue_in_mirror() {
    CARGO_TARGET_DIR=$(realpath -m "${CARGO_TARGET_DIR:-${cache:?}/target}")
    export CARGO_TARGET_DIR
    # Not in the home directory: some tests read it as another user.
    local mirror
    mirror=$(realpath "${RC_CI_MIRRORS:-/var/tmp}")/rc-node-ci-$(cksum <<<"$CARGO_TARGET_DIR" | cut -d ' ' -f 1)
    mkdir -p "$CARGO_TARGET_DIR"
    [ -n "${RC_CI_LOCKED:-}" ] || RC_CI_LOCKED=1 exec flock --close "$CARGO_TARGET_DIR.lock" bash .ci/run "$@"
    [ "$PWD" != "$mirror" ] || return 0

    # Cargo never removes old builds.
    [ "$(du -sm "$CARGO_TARGET_DIR" | cut -f 1)" -lt 40000 ] || find "$CARGO_TARGET_DIR" -mindepth 1 -delete
    .ci/mirror "$mirror" || replace_mirror "$mirror"
    echo "== checking a copy of this clone in $mirror"
    exec bash "$mirror/.ci/run" "$@"
}

# A killed run, or a cleaner of temporary files, can leave a copy that git cannot update.
replace_mirror() {
    [[ -O $1 && ! -L $1 ]] || { echo "cannot copy this clone to $1; set RC_CI_MIRRORS to another directory" >&2 && exit 1; }
    local aside
    aside=$(mktemp -d "${1%/*}/rc-node-damaged-XXXX")
    mv "$1" "$aside"
    if .ci/mirror "$1"; then
        echo "== moved the damaged copy to $aside"
    else
        # The cause is not in the copy. Its dates spare the next run a build.
        rm -rf "$1"
        mv "$aside/${1##*/}" "$1"
        rmdir "$aside"
        exit 1
    fi
}

begin_run() {
    RC_CI_TMP=$(mktemp -d)
    # Some tests run as an ordinary user.
    install -d -m 755 "$RC_CI_TMP" "$RC_CI_TMP/bin"
    touch "$RC_CI_TMP"/{steps,tests,left-out,failures}
    trap report EXIT
    trap 'exit 130' INT TERM

    export RC_CI_TMP PATH=$RC_CI_TMP/bin:$PATH
}

# Runs jobs one after the other, also after a failure.
run_jobs() {
    local job began
    for job; do
        began=$SECONDS
        ".ci/jobs/$job" </dev/null || echo "== $job has failed" >>"$RC_CI_TMP/failures"
        echo "== $job took $((SECONDS - began)) s"
    done
}

# Ends the run. Failures come last, where people look.
report() {
    local code=$? kind
    for kind in tests steps; do
        [ ! -s "$RC_CI_TMP/$kind" ] || printf '\n== the slowest %s\n' $kind
        LC_ALL=C sort -rn "$RC_CI_TMP/$kind" | awk 'NR <= 10 { $1 = sprintf("%5d s ", $1); print }'
    done
    cat "$RC_CI_TMP"/{left-out,failures}

    [ ! -s "$RC_CI_TMP/failures" ] || code=1
    if [ $code -eq 0 ]; then echo "== all passed in $SECONDS s"; else echo "== failed after $SECONDS s"; fi
    rm -rf "$RC_CI_TMP"
    exit $code
}
