//! Phones, Macs and NAS, as far as Linux can imitate them: they help, and spoil no job.

use crate::software::shared_software::assign_part;
use crate::trio::{Trio, device};
use rc_rig::channel::TestChannel;
use rc_rig::device::Device;
use rc_rig::phone::on_phone;
use rc_rig::sandbox_level::at_level;
use rc_rig::shell::Workplace;

/// `cellar` is the phone, and has Python.
pub fn trio_with_phone(flags: &[&str], mut change: impl FnMut(&mut Device)) -> Trio {
    Trio::start_with(flags, |node| {
        change(node);
        if node.name == "cellar" {
            make_phone(node);
        }
    })
}

fn make_phone(node: &mut Device) {
    node.prefix = on_phone(node.dir.parent().expect("a directory"));
    type_on(node, "pkg install python");
}

fn type_on(phone: &Device, line: &str) {
    let mut shell = std::process::Command::new(&phone.prefix[0]);
    assert!(shell.args(&phone.prefix[1..]).args(["sh", "-ec", line]).status().expect("Python").success(), "{line}");
}

#[test]
#[ignore = "needs Python, user namespaces and mksh"]
fn a_phone_passes_the_self_test_and_runs_scripts_as_its_shell_does() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut phone = device(&dir, "pixel", &["--allow", "command"]);
    make_phone(&mut phone);
    let report = phone.say(&["doctor", "--self-test"]);
    assert!(
        report.code == 0 && report.out.contains("android") && report.out.matches(" ok\n").count() == 5,
        "{report:?}"
    );

    phone.start();
    let place = Workplace::new(&phone);
    // No other device could check whether Android or the script has killed it.
    let killing = r#"touch a; rc-node map 'sh -c "echo half; kill -9 \$\$" | cat > {}.out' a; cat a.out"#;
    assert_eq!(place.ok(killing), "half\n");
    place.fails("rc-node exec --crash-limit 2 -- sh -c 'kill -9 $$'", "repeated an attempt on pixel");

    place.fails("rc-node exec -- sh -c 'echo > /tmp/scratch'", "use $TMPDIR");
    for verb in ["exec -- sh -c", "map"] {
        assert_eq!(place.ok(&format!("rc-node {verb} 'echo {{}} > /tmp/scratch || echo fallback' a")), "fallback\n");
    }
}

#[test]
#[ignore = "needs Python, user namespaces and flock"]
fn the_commands_of_a_killed_node_end_without_proc() {
    rc_rig::needs!(Python, UserNamespaces, Program("flock"));
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut mac = device(&dir, "mac", &["--allow", "command"]);
    let hide = r#"for last; do case $last in */rc-node) own=$last; esac; done
        mount -t tmpfs none /proc; mkdir /proc/self; ln -s "$own" /proc/self/exe; exec "$@""#;
    let unshare = ["unshare", "--map-user=501", "--map-group=20", "--keep-caps", "--mount", "sh", "-ec", hide, "sh"];
    mac.prefix = [unshare.map(String::from).into(), at_level(0)].concat();
    mac.start();

    // The signal at the parent's death, which a Mac lacks, does not reach the child of `flock`.
    let lock = dir.path().join("lock").display().to_string();
    Workplace::new(&mac).ok(&format!(
        "rc-node exec -d -- flock {lock} sh -c 'echo held > {lock}; sleep 100'
        timeout 60 sh -c 'until test -s {lock}; do sleep 0.1; done'"
    ));

    let place = Workplace::new(&mac);
    let write = "rc-node exec --max-retries 0 --volume v:v -- sh -c";
    let daemon = place.ok(&format!(
        r#"{write} 'setsid sh -c "echo \$\$ > pid; exec sleep 100" >&- 2>&- & until test -s pid; do sleep 0.1; done; cat pid'"#
    ));
    place.fails(&format!("{write} true"), "a daemon of an earlier command still uses it");
    place.ok(&format!("kill {daemon}\n{write} true"));

    mac.kill();
    Workplace::new(&mac).ok(&format!("flock -w 30 {lock} true"));
}

#[test]
#[ignore = "needs Python and strace"]
fn a_share_without_syncs_and_a_kernel_without_exchanges_keep_files() {
    rc_rig::needs!(Python, Program("strace"));
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut nas = device(&dir, "nas", &["--allow", "command"]);
    let refusing = |call: &str, error: &str| {
        format!("/usr/bin/strace -Dfqo/dev/null -etrace={call} -einject={call}:error={error}")
    };
    nas.prefix = [at_level(0), refusing("renameat2", "ENOSYS").split(' ').map(String::from).collect()].concat();
    nas.start();

    let place = Workplace::new(&nas);
    place.ok("rc-node exec --volume v:data -- sh -c 'rm -rf data; mkdir data; echo new > data/a'");
    let fetch = "rc-node exec --volume v:data --out a -- cp data/a a; cat a";
    assert_eq!(place.ok(&format!("{} {fetch}", refusing("fsync", "45"))), "new\n");
}

#[test]
#[cfg(all(target_arch = "x86_64", target_env = "gnu"))]
fn a_node_that_the_linker_has_started_finds_its_program() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut node = device(&dir, "pixel", &[]);
    node.prefix = vec!["/lib64/ld-linux-x86-64.so.2".to_owned()];
    node.start();
    assert!(Workplace::new(&node).ok("rc-node submit python_eval -p 'expression=6*7' --wait").contains(":42"));
}

mod slow {
    use super::*;

    #[test]
    #[ignore = "needs sandbox level 2, Python, user namespaces and mksh"]
    fn commands_that_fail_only_on_a_phone_are_tried_elsewhere() {
        let trio = trio_with_phone(&["--allow", "command,network_access", "--max-concurrent-tasks", "2"], |_| ());
        rc_rig::needs!(SandboxLevel(2, trio.nodes[0].sandbox_level()));
        let place = Workplace::new(&trio.nodes[0]);
        place.ok("echo 'echo $1 > /tmp/scratch; sleep 0.3; cat /tmp/scratch | cat; rm -f /tmp/scratch' > job");
        let flags = "--in job --exclude-device barn";
        let map = |more: &str| place.run(&format!("rc-node map -k {flags} {more} 'sh job {{}}' ::: $(seq 30)"));

        // A command with a grant runs once, wherever it has started.
        let said = map("--allow-network");
        assert!(said.code == 0 && said.err.contains("only cellar printed errors"), "{said:?}");
        for verb in ["map -k FLAGS 'sh -e job {}' ::: $(seq 30)", "batch submit --wait --array 1-30 FLAGS -- sh -e job"]
        {
            let said = place.run(&format!("rc-node {}", verb.replace("FLAGS", flags)));
            assert!(said.code == 0 && said.err.contains("cellar got no more work"), "{said:?}");
        }
        let mapped = map("");
        assert!(mapped.out == place.ok("seq 30") && mapped.err.contains("on cellar: "), "{mapped:?}");
        let silent = place.ok(&format!("rc-node map -k -j1 {flags} 'sh job {{}} 2>/dev/null' ::: $(seq 12)"));
        assert_eq!(silent, place.ok("seq 12"));
        let linking = "echo {} >$TMPDIR/a; ln $TMPDIR/a $TMPDIR/b; cat $TMPDIR/b; true";
        for (jobs, line) in [("", linking), ("-j1", "/usr/bin/seq {} {} 2>&- | cat")] {
            assert_eq!(
                place.ok(&format!("rc-node map -k {jobs} {flags} 'sleep 0.1; {line}' ::: $(seq 12)")),
                silent,
                "{line}"
            );
        }
        place.fails("rc-node map 'echo damaged {} >&2; test {} != 3' ::: $(seq 6)", "1 failed");

        place.ok(&format!(
        "mkdir new; (cd new; touch $(seq -f %g.in 8)); rc-node watch new --existing --quiet 0.2s --include '*.in' {flags} -- 'sh job {{}} > {{}}.out' &
        trap \"kill $!\" EXIT; timeout 60 sh -c 'until test $(cat new/*.out | wc -l) = 8; do sleep 0.2; done'"
    ));
    }

    #[test]
    #[ignore = "needs Python, micromamba, uv, user namespaces and mksh"]
    fn a_phone_offers_its_installed_packages_with_their_versions() {
        rc_rig::needs!(PackageManagers);
        let channel = TestChannel::start();
        let trio = trio_with_phone(&[], |node| assign_part(node, &channel));
        let (place, phone) = (Workplace::new(&trio.nodes[0]), &trio.nodes[2]);
        let exec = |with: &str| format!("rc-node exec --only-device cellar --with {with} -- true");

        type_on(phone, "pkg install hello");
        place.fails(&exec("hello"), "rc-node allow system_packages");
        Workplace::new(phone).ok("touch settings; rc-node --config settings allow system_packages");
        place.ok(&exec("'hello>=1'"));
        place.fails(
            "rc-node exec --only-device cellar --with hello -- hi",
            "the device uses its own hello 7.1.2, without",
        );
        place.fails(&exec("'hello<7'"), "it has version 7.1.2");
        type_on(phone, "echo > $PREFIX/var/lib/dpkg/status");
        place.ok(&exec("'hello>=1' --detach"));
        place.ok("timeout 60 sh -c 'until rc-node explain last | grep \"pkg install hello\"; do sleep 0.3; done'");
        type_on(phone, "pkg install hello");
        place.ok("timeout 100 rc-node wait last");

        let mixed =
            "rc-node exec --only-device cellar --with pip:binary --with pip:pure -- python -c 'import binary, pure'";
        place.fails(mixed, "run: pkg upgrade && pkg install python-binary");
        type_on(
            phone,
            r"cd $PREFIX/site-packages; touch binary.py; mkdir binary-1.0.dist-info
        printf 'Name: binary\nVersion: 1.0\n' > binary-1.0.dist-info/METADATA",
        );
        place.ok(mixed);
    }
}
