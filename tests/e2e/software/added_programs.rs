//! A program of the user's shell that a line gets by itself takes no device away. `distributions.rs` shows that it hides
//! no program there.

use crate::trio::{PATIENCE, Trio, device};
use rc_rig::executable;
use rc_rig::shell::Workplace;
use rc_rig::wait::until;
use tempfile::TempDir;

/// Tries a program that only the user's shell has.
const LINE: &str = "sh -c 'announce 2>/dev/null; echo done on $RC_DEVICE'";

/// `attic` allows software. `barn` is a NAS that allows none, and has the program `snapshot` and the directory `share`.
/// `cellar` is a Pi that allows software, and has the program `sensor`.
struct Household {
    trio: Trio,
    dir: TempDir,
}

impl Household {
    fn start() -> Self {
        let dir = tempfile::tempdir().expect("a temporary directory");
        for name in ["mine/announce", "barn/bin/snapshot", "cellar/bin/sensor", "share/file"] {
            let file = dir.path().join(name);
            std::fs::create_dir_all(file.parent().expect("a directory")).expect("room");
            executable::write(&file, &format!("#!/bin/sh\necho {name}\n"));
        }
        // The commands of root run as another user.
        let top = dir.path().display();
        assert!(rc_rig::succeeds(&format!("chmod -R 755 '{top}'")));

        let trio = Trio::start_with(&[], |node| {
            let flags = match &*node.name {
                "attic" => "--allow=command,serve,software".to_owned(),
                "barn" => {
                    format!(
                        "--allow=command,serve,read_files --tag=nas --software={top}/barn --allowed-path={top}/share"
                    )
                }
                _ => format!("--allow=command,serve,software --software={top}/cellar"),
            };
            node.flags.extend(flags.split(' ').map(str::to_owned));
        });
        Self { trio, dir }
    }

    /// Runs a script on `attic`, in a shell that has `announce`.
    #[track_caller]
    fn ok(&self, script: &str) -> String {
        let top = self.dir.path().display();
        Workplace::new(&self.trio.nodes[0]).ok(&format!("top={top}; PATH=$top/mine:$PATH; {script}"))
    }
}

#[test]
#[ignore = "takes long"]
fn a_device_that_allows_no_software_runs_the_line_as_typed() {
    let home = Household::start();
    for verb in [
        "exec --tag nas",
        "exec --only-device barn",
        "exec --here --tag nas",
        "exec --allowed-path $top/share",
        "submit --wait --tag nas",
    ] {
        assert_eq!(home.ok(&format!("timeout 60 rc-node {verb} -- {LINE}")), "done on barn\n", "{verb}");
    }
    let map = "timeout 60 rc-node map --tag nas 'announce 2>/dev/null; echo {}' ::: 1";
    assert_eq!(home.ok(map), "1\n");

    // Only the NAS has a program of this line.
    assert_eq!(home.ok("timeout 60 rc-node exec -- sh -c 'announce 2>/dev/null; snapshot'"), "barn/bin/snapshot\n");

    // The other devices still get the program.
    let all = home.ok(&format!("timeout 60 rc-node exec --all -- {LINE}"));
    assert_eq!((all.matches("done on").count(), all.matches("mine/announce").count()), (3, 2), "{all}");
}

#[test]
#[ignore = "takes long"]
fn schedules_and_services_reach_a_device_that_allows_no_software() {
    let home = Household::start();
    let run = |flags: &str| {
        let add = format!("rc-node schedule add report @daily {flags} -- {LINE} >&2");
        home.ok(&format!("{add}; rc-node wait --timeout 60s $(rc-node schedule run report)"))
    };
    assert_eq!(run("--tag nas"), "done on barn\n");
    assert_eq!(run("--allowed-path $top/share"), "done on barn\n");
    assert_eq!(run("--only-device cellar"), "mine/announce\ndone on cellar\n");

    let server = "sh -c 'announce 2>/dev/null; echo up on $RC_DEVICE; sleep 999'";
    for (name, flags) in [("one", "--tag nas"), ("three", "--replicas 3")] {
        home.ok(&format!("rc-node serve add {name} --detach {flags} -- {server}"));
        until("a replica runs on the NAS", PATIENCE, || {
            let logs = home.ok(&format!("rc-node serve logs {name} 2>&1 || true"));
            if logs.contains("up on barn") { Ok(()) } else { Err(logs) }
        });
    }
}

#[test]
fn a_line_goes_as_typed_to_the_only_device_with_a_program_that_it_does_not_name() {
    let home = Household::start();
    let line = "sh -c 'announce >/dev/null 2>&1; s=snap; ${s}shot'";
    assert_eq!(home.ok(&format!("timeout 90 rc-node exec -- {line}")), "barn/bin/snapshot\n");
}

#[test]
fn an_added_file_does_not_replace_a_program_of_the_device() {
    let home = Household::start();
    home.ok("cp $top/mine/announce $top/mine/sensor; echo 'sensor >/dev/null' >>$top/mine/announce");
    let line = "rc-node exec --only-device cellar -- sh -c 'announce >/dev/null 2>&1; sensor'";
    assert_eq!(home.ok(line), "cellar/bin/sensor\n");
}

#[test]
#[ignore = "needs dpkg"]
fn a_script_that_is_its_whole_package_travels_without_a_system() {
    rc_rig::needs!(Program("dpkg-query"), Program("/usr/bin/zcat"));
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut node = device(&dir, "attic", &["--allow", "command,software"]);
    node.prefix = vec!["env".to_owned(), format!("PATH={}", dir.path().display())];
    node.start();
    node.prefix.clear();

    // By this database, the shell script `zcat` belongs to the package `announce`.
    let place = Workplace::new(&node);
    place.ok(r"mkdir -p dpkg/info; echo /usr/bin/zcat >dpkg/info/announce.list
        printf 'Package: announce\nStatus: install ok installed\nVersion: 1\nArchitecture: all\n' >dpkg/status");
    let dry_run = "DPKG_ADMINDIR=$PWD/dpkg PATH=/usr/bin:$PATH rc-node exec --dry-run -- zcat";
    let alone = place.ok(dry_run);
    assert!(alone.contains("program:zcat") && !alone.contains("apt:announce"), "{alone}");

    let with_data = place.ok(&format!("echo /etc/passwd >>dpkg/info/announce.list; {dry_run}"));
    assert!(with_data.contains("apt:announce"), "{with_data}");
}
