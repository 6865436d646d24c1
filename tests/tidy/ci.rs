//! Runs `.ci/run` in small repositories, with stand-ins for cargo, the installation and the parts.

use std::process::Command;

/// Makes the clone `one` and enters it. Each part fails if a file `fail-PART` exists.
const SETUP: &str = r#"
    mkdir -p bin one/scheduler; ln -s /bin/true bin/cargo; printf '#!/bin/sh\necho host' >bin/rustc; chmod +x bin/rustc
    export HOME=$PWD PATH=$PWD/bin:$PATH CARGO_TARGET_DIR=$PWD/target RC_CI_MIRRORS=$PWD
    log=$PWD/log
    cd one; cp -r "$0/.ci" .; echo '#!/bin/sh' >.ci/python; echo 'install_tools() { :; }' >>.ci/lib/install.sh
    for part in .ci/parts/*; do
        sed -i '4,$d' $part
        echo 'step check test ! -e fail-$part; step time echo "test of $part ... ok <7.0s>"' >>$part
    done
    echo 1 | tee a b scheduler/rule; echo ignored >.gitignore
    commit() { git -c user.name=a -c user.email=a@example.com commit -q --allow-empty -m a; }
    git init -q; git add .; commit
    # The turn of the sources, which is not that of the simulator.
    while ((16#$(git rev-parse HEAD | cut -c 1-7) % 4 != 3)); do commit; done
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
fn a_changed_scheduler_meets_the_simulator_until_it_passes() {
    check(
        r#"simulations() { .ci/run |& grep -c '^== simulator took'; }
        test $(simulations) = 1; test $(simulations) = 0
        echo 2 >scheduler/rule; touch fail-simulator
        test $(simulations) = 1; .ci/run simulator || rm fail-simulator
        test $(simulations) = 1; test $(simulations) = 0"#,
    );
}

#[test]
#[ignore = "needs git, bash and flock"]
fn each_part_can_fail_the_run_which_names_the_slowest_tests() {
    check(
        r#"for part in simulator lints tests sources cookbook python; do
            touch fail-$part
            if .ci/run $part || .ci/run >$log; then exit 1; fi
            tail $log | grep "repeat: .ci/run $part"; rm fail-$part
        done
        .ci/run >$log; grep '7 s  of python' $log"#,
    );
}
