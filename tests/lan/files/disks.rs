//! Granted disks that are ejected and plugged in. Each disk is an ext4 image on a loop device.

use crate::testbed::host::Host;
use crate::testbed::lan::{Lan, PATIENCE};
use crate::testbed::net::Family;
use rc_rig::wait::until;
use serde_json::{Value, json};

const MEDIA: &str = "/home/user/media";
const USB: &str = "/home/user/media/usb";
const WRITES: &str = "--permission write_files";

/// The kinds of device on which each test runs.
#[derive(Debug, Clone, Copy, PartialEq)]
enum NasKind {
    /// An ordinary user's node, and shared mounts.
    Systemd,
    /// An ordinary user's node, and mounts that do not propagate.
    PrivateMounts,
    /// Root's node, and shared mounts.
    Root,
}

struct Nas(Lan);

/// Runs a test on each kind of device. `before` runs as root, before the node starts with these grants.
fn on_each_nas(before: &str, grants: &[&str], test: impl Fn(&Nas)) {
    rc_rig::needs!(Python, Program("mkfs.ext4"), Program("pgrep"));
    for kind in [NasKind::Systemd, NasKind::PrivateMounts, NasKind::Root] {
        println!("on {kind:?}");
        let mut lan = Lan::new(1, Family::Both);
        let host = &mut lan.hosts[0];
        host.run("mkdir -p media/usb pulled; chmod 777 media media/usb; head -c 3000000 /dev/urandom > photo");
        host.run_as_root("cd /home/user; truncate -s 32M image; mkfs.ext4 -q image; mount -o loop image pulled");
        host.run_as_root(
            "cd /home/user/pulled; echo film > film; mkdir dir; chmod 777 . film dir; cd ..; umount pulled",
        );

        if kind != NasKind::PrivateMounts {
            host.run_as_root("mount --make-shared /home");
        }
        if kind == NasKind::Root {
            // Root's nodes of other hosts have the same name for their work directories there.
            host.run_as_root("mount -t tmpfs -o mode=755 tmpfs /var/cache");
            host.wrapper = vec!["env".to_owned()];
            lan.devices[0].prefix = host.login();
        }
        host.run_as_root(before);

        let paths = grants.iter().flat_map(|path| ["--allowed-path", path]);
        let flags = ["--allow", "command,serve,read_files,write_files,file_operation"].into_iter().chain(paths);
        lan.devices[0].flags = flags.map(str::to_owned).collect();
        lan.start(&[0]);
        test(&Nas(lan));
    }
}

const PLUG: &str = "mount -o loop /home/user/image /home/user/media/usb";

impl Nas {
    fn host(&self) -> &Host {
        &self.0.hosts[0]
    }

    fn run(&self, line: &str) -> String {
        self.host().run(line)
    }

    fn plug(&self) {
        self.host().run_as_root(PLUG);
    }

    /// Writes a photo to the disk and unmounts it. Returns whether that was allowed; the disk then has the photo.
    fn eject(&self) -> bool {
        let script = "cd /home/user; head -c 3000000 /dev/urandom > photo; cp photo media/usb
            if ! said=$(LC_ALL=C umount media/usb 2>&1); then echo $said; exit; fi
            cp image copy; mount -o loop copy pulled; cmp photo pulled/photo; umount pulled";
        let refusal = self.host().run_as_root(script);
        assert!(refusal.is_empty() || refusal.contains("busy"), "{refusal}");
        refusal.is_empty()
    }

    fn eject_soon(&self) {
        until("the disk is free", PATIENCE, || self.eject().then_some(()).ok_or_else(String::new));
    }

    fn prints_soon(&self, line: &str, expected: &str) {
        until(line, PATIENCE, || {
            let said = self.host().say(line);
            if format!("{}{}", said.out, said.err).contains(expected) { Ok(()) } else { Err(format!("{said:?}")) }
        });
    }

    /// Submits a task over HTTP, without any check of a client, and returns its end.
    fn post(&self, mut task: Value) -> Value {
        task["retry"] = json!({"max_retries": 0});
        let answer = self.0.api(0).call("POST", "/v1/tasks", &task.to_string(), PATIENCE).expect("it answers");
        self.0.devices[0].result(answer.ok().expect("it is accepted")["task_id"].as_str().expect("an id"), PATIENCE)
    }

    /// The name of the warm process that may read `path`, and the film as that process sees it.
    fn call_warm(&self, path: &str) -> Value {
        let program = format!("while read line; do echo $RC_WARM $(cat {USB}/film); done");
        let payload = json!({"argv": ["sh", "-c", program], "env": {"RCNODE_WARM": "1h"}, "stdin": "call"});
        self.post(json!({"task_type": "command", "payload": payload, "sandbox": {"allowed_paths": [path]}}))
    }

    fn read_file(&self, path: &str) -> Value {
        self.post(json!({"task_type": "file_operation", "payload": {"operation": "read", "path": path}}))
    }
}

fn assert_absent(said: &impl std::fmt::Debug) {
    assert!(format!("{said:?}").contains(&format!("the disk at {USB} is not mounted")), "{said:?}");
}

#[test]
#[ignore = "needs root and the tools of a LAN"]
fn a_grant_that_comes_with_its_disk_works_without_a_restart() {
    on_each_nas("true", &[USB, &format!("{USB}/dir")], |nas| {
        assert_eq!(nas.call_warm(USB)["status"], "completed");
        nas.plug();

        assert_eq!(nas.read_file(&format!("{USB}/film"))["result"]["content"], "film\n");
        assert!(nas.call_warm(USB)["result"]["stdout"].to_string().contains(" film"));
    });
    on_each_nas("true", &[&format!("{USB}/dir")], |nas| {
        nas.plug();
        nas.run(&format!("rc-node exec --allowed-path {USB}/dir {WRITES} -- sh -c 'umask 0; echo a > {USB}/dir/a'"));
        assert_eq!(nas.read_file(&format!("{USB}/dir/a"))["result"]["content"], "a\n");
    });
}

#[test]
#[ignore = "needs root and the tools of a LAN"]
fn a_later_mount_does_not_show_the_files_of_the_node() {
    on_each_nas("mkdir /home/user/media/home", &[MEDIA], |nas| {
        let data = format!("{MEDIA}/home/.local/share/rc-node");
        nas.run("echo PRIVATE > .local/share/rc-node/key; chmod a+rx .local .local/share .local/share/rc-node");
        nas.run(&format!("rc-node serve add films --allowed-path {MEDIA} -- sleep 999"));

        // The second mount tells when the service has got to know both.
        nas.host().run_as_root(&format!("mount --bind /home/user {MEDIA}/home"));
        nas.plug();
        nas.prints_soon(&format!("rc-node serve exec films -- cat {USB}/film"), "film\n");

        assert_eq!(nas.run(&format!("cat {data}/key")), "PRIVATE");
        for verb in ["serve exec films".to_owned(), format!("exec --allowed-path {MEDIA}")] {
            let said = nas.host().say(&format!("rc-node {verb} -- cat {data}/key"));
            assert!(said.code == 1 && said.out.is_empty(), "{said:?}");
        }
        assert_eq!(nas.read_file(&format!("{data}/key"))["error"]["class"], "permission_denied");
    });
}

#[test]
#[ignore = "needs root and the tools of a LAN"]
fn every_kind_of_task_notices_that_its_disk_is_absent() {
    on_each_nas(PLUG, &[USB], |nas| {
        assert!(nas.eject());
        let writes = format!("--allowed-path {USB} {WRITES} -- touch {USB}/lost");

        assert_absent(&nas.host().say(&format!("rc-node exec {writes}")));
        assert_absent(&nas.host().say(&format!("rc-node exec --allow-filesystem -- ls {USB}")));
        assert_absent(&nas.host().say(&format!("rc-node map -r attic:{USB} 'cat {{}}'")));
        assert_absent(&nas.call_warm(USB));
        let write = json!({"operation": "write", "path": format!("{USB}/lost"), "content": "a"});
        assert_absent(&nas.post(json!({"task_type": "file_operation", "payload": write})));

        nas.run(&format!("rc-node schedule add backup @yearly {writes}; rc-node schedule run backup"));
        nas.prints_soon("rc-node wait $(rc-node schedule history backup -o id)", "usb is not mounted");
        nas.run(&format!("rc-node serve add films --detach {writes}"));
        nas.prints_soon("rc-node serve show films", "usb is not mounted");
        nas.run("rc-node serve rm films");
        assert_eq!(nas.run(&format!("ls -A {USB}")), "");

        // The hint names the note that makes it an ordinary folder again.
        nas.run(&format!("rm .local/share/rc-node/disks/*; rc-node exec {writes}"));
    });
}

#[test]
#[ignore = "needs root and the tools of a LAN"]
fn a_disk_is_missed_although_no_task_has_used_it() {
    for grant in [MEDIA, USB] {
        on_each_nas("true", &[grant], |nas| {
            nas.plug();
            nas.prints_soon("cat .local/share/rc-node/disks/*", USB);
            assert!(nas.eject());
            assert_absent(&nas.host().say(&format!("rc-node exec --allowed-path {USB} -- ls {USB}")));
        });
    }
}

#[test]
#[ignore = "needs root and the tools of a LAN"]
fn a_command_with_a_wider_grant_runs_but_cannot_fill_the_mount_point() {
    on_each_nas(PLUG, &[MEDIA, USB], |nas| {
        assert!(nas.eject());

        for grant in [&format!("--allowed-path {MEDIA}"), "--allow-filesystem"] {
            nas.run(&format!("rc-node exec {grant} {WRITES} -- sh -c 'touch {MEDIA}/kept; du {MEDIA}'"));
            assert_absent(&nas.host().say(&format!("rc-node exec {grant} {WRITES} -- touch {USB}/lost")));
        }
        assert_eq!(nas.run(&format!("ls -A {USB}")), "");

        nas.plug();
        nas.run(&format!("rc-node exec --allowed-path {MEDIA} {WRITES} -- touch {USB}/kept"));
    });
}

mod slow {
    use super::*;

    #[test]
    #[ignore = "needs root and the tools of a LAN"]
    fn a_disk_in_a_running_sandbox_is_busy_until_the_program_has_ended() {
        on_each_nas(PLUG, &[MEDIA], |nas| {
            for grant in [&format!("{MEDIA}:/media"), USB, &format!("{USB}/dir {WRITES}")] {
                nas.run(&format!("rc-node serve add films --allowed-path {grant} -- sleep 999"));
                assert!(!nas.eject(), "{grant}");
                nas.run("rc-node serve rm films");
                nas.eject_soon();
                nas.plug();
            }

            let waits = format!("echo begun; until test -e {USB}/done; do sleep 0.1; done");
            let id = nas
                .run(&format!("rc-node submit command --allowed-path {USB} -o id -p shell=true -p 'command={waits}'"));
            nas.prints_soon(&format!("rc-node logs {id}"), "begun");
            assert!(!nas.eject());
            nas.run(&format!("touch {USB}/done; rc-node wait {id}"));
            assert!(nas.eject());
        });
    }

    #[test]
    #[ignore = "needs root and the tools of a LAN"]
    fn an_idle_node_keeps_no_disk_busy_and_has_no_copy_of_it() {
        on_each_nas(PLUG, &[MEDIA, USB], |nas| {
            assert_eq!(nas.read_file(&format!("{USB}/film"))["result"]["content"], "film\n");
            for grant in [MEDIA, USB] {
                assert_eq!(nas.run(&format!("rc-node exec --allowed-path {grant} -- cat {USB}/film")), "film");
                assert!(nas.eject(), "{grant}");
                nas.plug();
            }

            assert_eq!(nas.call_warm(USB)["status"], "completed");
            nas.eject_soon();
            nas.plug();

            // The spare sandbox is stopped, so that it cannot end between the unmount and the copy of the image.
            // A sandbox is not kept if the news of the mount overtakes it, so this may take several commands.
            let node = nas.host().run_as_root("pgrep --ns $$ --nslist uts -f '^rc-node run'");
            let stop = format!("if pkill -STOP -P $(pgrep -d , -P {node}); then echo stopped; fi");
            until("a spare sandbox is stopped", PATIENCE, || {
                nas.run("rc-node exec -- true");
                (nas.host().run_as_root(&stop) == "stopped").then_some(()).ok_or_else(String::new)
            });
            assert!(nas.eject());
        });
    }

    #[test]
    #[ignore = "needs root and the tools of a LAN"]
    fn a_later_disk_appears_in_a_service_with_the_rights_of_its_grant() {
        on_each_nas("true", &[MEDIA], |nas| {
            // Landlock does not restrict dates, so only a read-only mount refuses this.
            let changes = "import os\nwhile True:\n  try: os.utime('/media/usb/film')\n  except OSError: pass";
            nas.host().write("changes.py", changes);
            nas.run(&format!(
                "rc-node serve add reads --allowed-path {MEDIA}:/media --in changes.py -- python3 changes.py"
            ));
            nas.run(&format!("rc-node serve add writes --allowed-path {MEDIA} {WRITES} -- sleep 999"));
            let date = "cd /home/user; mount -o loop image pulled; stat -c %y pulled/film; umount pulled";
            let date = nas.host().run_as_root(date);

            nas.plug();
            for dir in ["/media/usb", USB] {
                nas.prints_soon(&format!("rc-node serve exec reads -- cat {dir}/film"), "film\n");
                nas.prints_soon(&format!("rc-node serve exec reads -- touch {dir}/film"), "Read-only file system");
            }
            assert_eq!(nas.run(&format!("stat -c %y {USB}/film")), date);
            nas.prints_soon(&format!("rc-node serve exec writes -- cat {USB}/film"), "film\n");
            nas.run(&format!("rc-node serve exec writes -- touch {USB}/new; test -e {USB}/new"));
            assert!(!nas.eject());

            nas.host().run_as_root(&format!("umount --lazy {USB}"));
            nas.prints_soon("rc-node serve exec reads -- cat /media/usb/film", "No such file");
        });
    }

    #[test]
    #[ignore = "needs root and the tools of a LAN"]
    fn a_task_with_a_wider_grant_names_the_absent_disk_although_it_succeeds() {
        on_each_nas(PLUG, &[MEDIA], |nas| {
            let grant = format!("--allowed-path {MEDIA}");
            assert_eq!(nas.run(&format!("rc-node exec {grant} -- ls {USB}/film 2>&1")), format!("{USB}/film"));
            assert!(nas.eject());

            for line in [
                &format!("exec {grant} -- ls {USB}"),
                "show last",
                "logs last",
                &format!("exec --allow-filesystem -- ls {USB}"),
                &format!("map {grant} 'ls {USB}; : {{}}' ::: 1"),
            ] {
                let said = nas.host().say(&format!("rc-node {line}"));
                assert_eq!(said.code, 0, "{line}: {said:?}");
                assert_absent(&said);
            }
            // The second call finds the process of the first.
            for _ in 0..2 {
                assert_absent(&nas.call_warm(MEDIA));
            }

            nas.run(&format!("rc-node schedule add backup @yearly {grant} -- ls {USB}; rc-node schedule run backup"));
            nas.prints_soon("rc-node logs $(rc-node schedule history backup -o id)", "usb is not mounted");
            nas.run(&format!("rc-node serve add films {grant} -- sleep 999"));
            nas.prints_soon("rc-node serve logs films", "usb is not mounted");
        });
    }
}
