//! Checks that the jobs of `.ci/run` leave out nothing, and runs it in small repositories with stand-ins for the jobs.

use regex::Regex;
use std::collections::BTreeSet;
use std::fs;
use std::process::Command;

/// Makes the clone `one` and enters it. Each job fails if a file `fail-JOB` exists.
const SETUP: &str = r#"
    mkdir -p one/scheduler/src
    export HOME=$PWD CARGO_TARGET_DIR=$PWD/target RC_CI_MIRRORS=$PWD
    log=$PWD/log
    cd one; cp -r "$0/.ci" .; echo 'install_tools() { :; }' >>.ci/lib/install.sh
    for job in .ci/jobs/*; do
        sed -i '/^\. /q' $job
        echo 'step check test ! -e fail-$job; step time echo "test of $job ... ok <7.0s>"' >>$job
    done
    echo 1 | tee a b scheduler/src/rule; echo ignored >.gitignore
    commit() { git -c user.name=a -c user.email=a@example.com commit -q --allow-empty -m a; }
    git init -q; git add .; commit
    ran() { .ci/run "$@" | sed -n 's/^== \(.*\) took .*/\1/p' | xargs; }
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
fn each_job_can_fail_the_run_which_names_the_slowest_tests() {
    check(
        r#"for job in lints tests root; do
            touch fail-$job
            if .ci/run $job || .ci/run >$log; then exit 1; fi
            tail $log | grep "repeat: .ci/run $job"; rm fail-$job
        done
        .ci/run >$log; grep '7 s  of root' $log"#,
    );
}

#[test]
#[ignore = "needs git, bash and flock"]
fn a_failed_step_hides_neither_later_steps_nor_later_jobs() {
    check(
        r#"touch fail-lints fail-tests
        if .ci/run >$log; then exit 1; fi
        for job in lints tests root; do grep "== $job: time" $log; done
        test $(sed -n '/the slowest steps/,$p' $log | grep -c '^== failed: check') = 2"#,
    );
}

#[test]
#[ignore = "needs git, bash and flock"]
fn a_run_depends_neither_on_the_changed_files_nor_on_variables() {
    check(
        r#"test "$(ran)" = 'lints tests root'; test "$(ran all)" = "$(ls .ci/jobs | xargs)"
        mkdir -p tests/e2e/software; touch tests/e2e/software/images.rs
        test "$(ran)" = 'lints tests root'
        echo 'step variables test -z "${RC_TEST_PART:-}${UPDATE_ANSWERS:-}"' >>.ci/jobs/tests
        RC_TEST_PART=2/7 UPDATE_ANSWERS=1 .ci/run"#,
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

fn read(path: &str) -> String {
    fs::read_to_string(super::root().join(path)).expect(path)
}

fn job_names() -> BTreeSet<String> {
    let files = fs::read_dir(super::root().join(".ci/jobs")).expect("the directory is there").flatten();
    files.map(|file| file.file_name().to_string_lossy().into_owned()).collect()
}

/// The words in the first group of each match.
fn words_in(text: &str, pattern: &str) -> BTreeSet<String> {
    let pattern = Regex::new(pattern).expect("a pattern");
    let groups = pattern.captures_iter(text).map(|found| found.extract::<1>().1[0]);
    let words = groups.flat_map(|group| group.split(|c: char| !c.is_alphanumeric() && c != '_'));
    words.filter(|word| !word.is_empty()).map(str::to_owned).collect()
}

#[test]
fn a_job_runs_each_module_that_the_profile_root_leaves_out() {
    let config = read(".config/nextest.toml");
    let (root, others) = config.split_once("[profile.slow]").expect("it follows the profile root");
    let modules = r"test\(/\(\^\|::\)([^:]+)::/\)";
    // These are tools, and the child processes of other tests.
    let no_tests = BTreeSet::from(["by_hand", "child_process"].map(str::to_owned));
    assert_eq!(words_in(root, modules), &words_in(others, modules) | &no_tests);

    let scripts: String = job_names().iter().map(|job| read(&format!(".ci/jobs/{job}"))).collect();
    let mut profiles = words_in(&config, r"(?m)^\[profile\.(\w+)\]");
    profiles.remove("default");
    assert_eq!(words_in(&scripts, r#"\{ignored_tests\[@\]\}" (\w+)"#), profiles);
}

#[test]
fn the_workflow_has_the_jobs_of_both_tiers() {
    let workflow = read(".github/workflows/checks.yml");
    assert_eq!(words_in(&workflow, r"&& '\[(.*)\]'"), words_in(&read(".ci/run"), r"\|\| set -- ([a-z ]+)\n"));
    assert_eq!(words_in(&workflow, r"\|\| '\[(.*)\]'"), job_names());
}
