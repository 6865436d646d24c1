//! Runs `.ci/run` in small repositories, with stand-ins for the installation and the parts.

use std::process::Command;

/// Makes the clone `one` and enters it. Each part fails if a file `fail-PART` exists.
const SETUP: &str = r#"
    mkdir -p one/scheduler/src
    export HOME=$PWD CARGO_TARGET_DIR=$PWD/target RC_CI_MIRRORS=$PWD
    log=$PWD/log
    cd one; cp -r "$0/.ci" .; echo 'install_tools() { :; }' >>.ci/lib/install.sh
    for part in .ci/parts/*; do
        sed -i '/^\. /q' $part
        echo 'step check test ! -e fail-$part; step time echo "test of $part ... ok <7.0s>"' >>$part
    done
    echo 1 | tee a b scheduler/src/rule; echo ignored >.gitignore
    commit() { git -c user.name=a -c user.email=a@example.com commit -q --allow-empty -m a; }
    git init -q; git add .; commit
    git rev-parse HEAD >.ci/base; git add .; commit
    parts() { .ci/run | sed -n 's/^== \(.*\) took .*/\1/p' | xargs; }
"#;

fn check(script: &str) {
    rc_rig::needs!(Program("git"), Program("bash"), Program("flock"));
    let dir = tempfile::tempdir().expect("a temporary directory");

    let mut bash = Command::new("bash");
    bash.args(["-exc", &format!("{SETUP}{script}")]).arg(super::root()).current_dir(&dir);
    let said =
        bash.env_clear().env("PATH", std::env::var_os("PATH").unwrap_or_default()).output().expect("bash starts");
    assert!(said.status.success(), "{}", String::from_utf8_lossy(&said.stderr));
}

#[test]
#[ignore = "needs git, bash and flock"]
fn only_files_that_differ_get_new_dates() {
    check(
        r#"dates() { find $mirror -maxdepth 1 -type f -printf '%f %T@\n' | sort; }
        written() { dates >../before; .ci/run lints >&2; dates | comm -13 ../before - | cut -d ' ' -f 1 | xargs; }
        .ci/run lints; mirror=$(echo ../rc-node-ci-*); git clone -q --depth 1 file://$PWD ../two; cd ../two
        cp -p $mirror/a ../same; mv ../same $mirror/a
        test "$(written)" = ''
        echo 2 >a; touch -d 2001-01-01 a; rm b; touch new ignored $mirror/litter
        test "$(written)" = 'a new'; test $mirror/a -nt a; diff -rx .git -x ignored . $mirror
        cd ../one
        test "$(written)" = 'a b'; diff -rx .git . $mirror
        if .ci/mirror ../two; then exit 1; fi; test -e ../two/new"#,
    );
}

#[test]
#[ignore = "needs git, bash and flock"]
fn a_damaged_copy_is_moved_aside_and_made_again() {
    check(
        r#".ci/run lints; mirror=$(echo $RC_CI_MIRRORS/rc-node-ci-*)
        for damage in 'rm .git/clone-index' 'touch .git/index.lock' 'rm .git/HEAD' 'rm -r .git'; do
            (cd $mirror; touch finding; $damage)
            .ci/run lints; diff -rx .git . $mirror
        done
        git checkout -q --orphan without-commit; touch $mirror/finding
        if .ci/run lints; then exit 1; fi; test -e $mirror/finding
        test $(find ../rc-node-damaged-* -name finding | wc -l) = 4; commit
        rm -r $mirror; mkdir ../elsewhere; ln -s elsewhere $mirror
        if .ci/run lints 2>$log; then exit 1; fi; grep RC_CI_MIRRORS $log; test -L $mirror; rmdir ../elsewhere"#,
    );
}

#[test]
#[ignore = "needs git, bash and flock"]
fn a_plain_run_has_the_same_tests_for_each_commit_and_those_of_changed_files() {
    check(
        r##"tests() { for n in $(seq 30); do printf '#[%s = "needs root"]\nfn %s() {}\n' ignore $1_$n; done >$1.rs; }
        tests old; tests edited; echo 'chosen_tests needs 3 | sed "s/^/chosen $seed /"' >>.ci/parts/tests
        git add .; commit; git rev-parse HEAD >.ci/base
        chosen() { .ci/run "$@" | grep ^chosen | sort -u; }
        chosen >$log; test $(wc -l <$log) -gt 5 -a $(wc -l <$log) -lt 40
        for n in 1 2 3; do commit; chosen | diff $log -; done
        echo >>edited.rs; test $(chosen | grep -c edited) = 30; diff <(chosen | grep old) <(grep old $log)
        test $(chosen tests | wc -l) = 60"##,
    );
}

#[test]
#[ignore = "needs git, bash and flock"]
fn each_part_can_fail_the_run_which_names_the_slowest_tests() {
    check(
        r#"mkdir -p tests/{e2e/software,lan}; touch tests/e2e/software/debian_and_npm.rs tests/lan/cookbook.rs
        for part in simulator lints tests sources cookbook python; do
            touch fail-$part
            if .ci/run $part || .ci/run >$log; then exit 1; fi
            tail $log | grep "repeat: .ci/run $part"; rm fail-$part
        done
        .ci/run >$log; grep '7 s  of python' $log"#,
    );
}

#[test]
#[ignore = "needs git, bash and flock"]
fn a_failed_step_hides_neither_later_steps_nor_later_parts() {
    check(
        r#"touch fail-lints fail-tests
        if .ci/run >$log; then exit 1; fi
        for part in lints tests programs; do grep "== $part: time" $log; done
        test $(sed -n '/the slowest steps/,$p' $log | grep -c '^== failed: check') = 2"#,
    );
}

#[test]
#[ignore = "needs git, bash and flock"]
fn a_plain_run_has_fixed_parts_and_those_whose_tests_have_changed() {
    check(
        r#"fixed='lints tests root quiet simulator python programs'
        test "$(parts)" = "$fixed"
        mkdir -p tests/e2e/software; touch tests/e2e/software/images.rs
        for run in 1 2; do test "$(parts)" = "$fixed images"; git add .; commit; done
        test "$(RC_CI_BASE=HEAD~ parts)" = "$fixed"
        echo unknown >.ci/base; test "$(parts)" = "$fixed images""#,
    );
}

#[test]
#[ignore = "needs root, git, bash, flock, ip and nft"]
fn an_offline_command_fails_if_it_tries_to_leave_loopback() {
    rc_rig::needs!(Root, Program("ip"), Program("nft"));
    // The outer namespace holds even if the script is broken.
    check(
        r#"send() { unshare --net .ci/offline bash -c "echo >/dev/udp/$1/9; exit $2" >$log; }
        send 127.0.0.1 0; if send 127.0.0.1 3; then exit 1; fi
        for host in 192.0.2.1 2001:db8::1; do if send $host 0; then exit 1; fi; grep "$host . 9" $log; done"#,
    );
}
