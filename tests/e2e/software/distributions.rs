//! `apt:` among devices with different distributions, which are tiny archives for the real apt.

use crate::trio::{PATIENCE, Trio};
use rc_rig::device::{CliOutput, Device};
use rc_rig::shell::Workplace;
use rc_rig::wait::until;
use std::io::{BufRead, BufReader, Write};
use std::path::PathBuf;
use tempfile::TempDir;

/// `attic` is a laptop and `barn` a 64-bit board. Each has the sources that `distributions.sh` gives it. `cellar` runs
/// no commands.
struct Household {
    trio: Trio,
    dir: TempDir,
}

impl Household {
    fn start() -> Self {
        rc_rig::needs!(Program("apt-get"), Program("dpkg-deb"), Program("/usr/bin/busybox"));
        let dir = tempfile::tempdir().expect("a directory");
        std::fs::write(dir.path().join("distributions.sh"), include_str!("distributions.sh")).expect("room");
        let trio = Trio::start_with(&[], |node: &mut Device| {
            let platform = match &*node.name {
                "attic" => "linux-x86_64 2.36",
                "barn" => "linux-aarch64 2.36",
                _ => return,
            };
            node.flags.extend(["--allow", "command,serve,software"].map(String::from));
            let settings = format!("APT_CONFIG={}/{}.conf", dir.path().display(), node.name);
            node.prefix = vec!["env".to_owned(), settings, format!("RC_NODE_SOFTWARE_PLATFORM={platform}")];
        });
        rc_rig::needs!(SandboxLevel(2, trio.nodes[0].sandbox_level()));

        let household = Self { trio, dir };
        household
            .prepare("base ubuntu; cp -r ubuntu debian; sources attic copy:$PWD/ubuntu; sources barn copy:$PWD/debian");
        household
    }

    #[track_caller]
    fn prepare(&self, script: &str) {
        let dir = self.dir.path().display();
        Workplace::new(&self.trio.nodes[0]).ok(&format!("cd {dir}; . ./distributions.sh; {script}"));
    }

    /// Types `rc-node exec` on the laptop.
    fn exec(&self, device: &str, rest: &str) -> CliOutput {
        Workplace::new(&self.trio.nodes[0]).run(&format!("rc-node exec --only-device {device} {rest}"))
    }

    /// The same for a command that prints `out`, and has a notice with these `words`.
    #[track_caller]
    fn check(&self, device: &str, rest: &str, out: &str, words: &str) {
        let said = self.exec(device, rest);
        assert!(said.code == 0 && said.out == out && said.err.contains(words), "{rest}: {said:?}");
    }
}

/// Serves the lists of an archive on loopback, and asks for a login for its packages.
fn serve_with_login(archive: PathBuf) -> String {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("a free port");
    let url = format!("http://{}", listener.local_addr().expect("it is bound"));
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let lines = BufReader::new(&stream).lines().map_while(Result::ok);
            let head = String::from_iter(lines.take_while(|line| !line.is_empty()));
            let path = head.split(' ').nth(1).unwrap_or_default().trim_start_matches('/');
            let (status, body) = match std::fs::read(archive.join(path)) {
                _ if path.starts_with("pool") => ("401 Unauthorized", Vec::new()),
                Ok(body) => ("200 OK", body),
                Err(_) => ("404 Not Found", Vec::new()),
            };
            let head = format!("HTTP/1.0 {status}\r\nContent-Length: {}\r\n\r\n", body.len());
            drop(stream.write_all(&[head.into_bytes(), body].concat()));
        }
    });
    url
}

#[test]
#[ignore = "needs sandbox level 2, apt and BusyBox"]
fn a_board_with_other_sources_says_what_differs_and_leaves_the_laptop_its_own() {
    let home = Household::start();
    home.prepare(
        "program ubuntu tool 6.9; program ubuntu upgrader 1; program ubuntu broken 1 'Depends: absent'
        program ubuntu only 1; publish ubuntu amd64; program debian tool 7.1; publish debian amd64 arm64",
    );

    let wishes =
        ["upgrader", "broken"].map(|name| format!("--with apt:{name} --with prefer:apt:without.{name}=nothing"));
    let with = format!("--with apt:tool {}", wishes.join(" "));
    let dropped = "cannot give linux-x86_64 these additions: apt:broken\n";
    home.check("attic", &format!("{with} -- sh -c 'tool; upgrader'"), "tool 6.9\nupgrader 1\n", dropped);
    let of_device = "barn runs apt:tool 7.1 instead of 6.9, and lacks apt:upgrader";
    home.check("barn", &format!("{with} -- tool"), "tool 7.1\n", of_device);
    home.check("attic", &format!("{with} -- tool"), "tool 6.9\n", "linux-aarch64 gets apt:tool 7.1 instead of 6.9");

    home.check("attic", "--with apt:only -- only", "only 1\n", "");
}

#[test]
#[ignore = "needs sandbox level 2, apt and BusyBox"]
fn systems_share_one_base_without_the_essentials_of_further_sources() {
    let home = Household::start();
    home.prepare(
        "mkdir -p tree/DEBIAN; printf '#!/bin/sh\\ntouch /run/lock/one\\n' >tree/DEBIAN/postinst
        program ubuntu one 1; program ubuntu two 1; publish ubuntu amd64; program mint desktop 1 'Essential: yes'
        publish mint amd64; sources attic copy:$PWD/mint copy:$PWD/ubuntu",
    );

    let line = "sh -ec 'cat /etc/installation; ! command -v desktop'";
    let first = home.exec("attic", &format!("--with apt:one -- {line}"));
    assert!(first.code == 0 && !first.out.is_empty(), "{first:?}");
    home.check("attic", &format!("--with apt:two -- {line}"), &first.out, "");
    home.check("attic", "--with apt:two -- sh -c 'two; ! command -v one'", "two 1\n", "");
}

#[test]
#[ignore = "needs sandbox level 2, apt, BusyBox and Debian's jq"]
fn a_program_whose_package_no_source_has_travels_as_a_file() {
    rc_rig::needs!(Program("/usr/bin/jq"));
    let home = Household::start();
    home.prepare("publish ubuntu amd64; program debian jq 1; publish debian arm64");

    home.check("attic", "--with local:/usr/bin/jq -- jq -n 1+1", "2\n", "gets the file jq, because the sources lack");
    home.check("barn", "--with local:/usr/bin/jq -- jq", "jq 1\n", "");
}

/// The entries that a client adds by itself for a line that tries `tool`. The devices have `tac`, and its system has not.
const ADDED_TOOL: &str = "--with apt:tool --with prefer:rc-node.added=optional";

fn household_with_tool() -> Household {
    let home = Household::start();
    home.prepare("program ubuntu tool 1; publish ubuntu amd64");
    home
}

#[test]
#[ignore = "needs sandbox level 2, apt and BusyBox"]
fn an_added_system_hides_no_program_of_the_device() {
    let home = household_with_tool();
    let exec = |start: &str| format!("{ADDED_TOOL} -- sh -c 'tool >/dev/null 2>&1; t=ta; {start}'");
    for start in [
        "echo read | tac",
        "echo read | /usr/bin/tac 2>&- | cat",
        "if command -v tac >/dev/null; then echo read | tac; fi",
        // No check beforehand can read this name.
        "echo read | ${t}c 2>&- | cat",
    ] {
        home.check("attic", &exec(start), "read\n", "this device's `");
    }
    home.check("attic", &exec("echo begun; sleep 1; echo read | ${t}c 2>&- | cat"), "begun\nread\n", "");

    let place = Workplace::new(&home.trio.nodes[0]);
    let hidden = exec("echo read | ${t}c 2>&- | cat");
    let schedule = format!("rc-node schedule add s @daily --only-device attic {hidden} >&2");
    assert_eq!(place.ok(&format!("{schedule}; rc-node wait $(rc-node schedule run s)")), "read\n");

    place.ok(&format!("rc-node serve add s --detach --only-device attic {}", exec("echo read | tac; sleep 999")));
    until("the service finds its program", PATIENCE, || {
        let said = place.run("rc-node serve logs s");
        if said.out.contains("read") { Ok(()) } else { Err(format!("{said:?}")) }
    });
}

#[test]
#[ignore = "needs sandbox level 2, apt and BusyBox"]
fn a_command_keeps_the_added_system_that_it_needs() {
    let home = household_with_tool();
    home.check("attic", &format!("{ADDED_TOOL} -- sh -c 'tool || tac'"), "tool 1\n", "");

    // It chooses the device's program only because it sees one.
    let choice = "t=ta; $(command -v ${t}c || echo cat) /dev/null; tool";
    home.check("attic", &format!("{ADDED_TOOL} -- sh -c '{choice}'"), "tool 1\n", "");

    // It needs both, so the shell's own `tool` travels as a file.
    let both = format!(
        "mkdir mine; printf '#!/bin/sh\\necho mine\\n' >mine/tool; chmod +x mine/tool
        PATH=$PWD/mine:$PATH rc-node exec --only-device attic {ADDED_TOOL} -- sh -c 'tool | tac'"
    );
    assert_eq!(Workplace::new(&home.trio.nodes[0]).ok(&both), "mine\n");

    // A system that the user has asked for is never left out.
    let said = home.exec("attic", "--max-retries 0 --with apt:tool -- sh -c 'tool; tac'");
    assert!(said.code == 127 && said.out == "tool 1\n", "{said:?}");
}

mod slow {
    use super::*;

    #[test]
    #[ignore = "needs sandbox level 2, apt and BusyBox"]
    fn files_that_nobody_can_download_are_replaced_unless_the_release_would_change() {
        let home = Household::start();
        let pro = serve_with_login(home.dir.path().join("pro"));
        home.prepare(&format!(
            "for name in paid early late; do program ubuntu $name 1; done; publish ubuntu amd64
        program pro paid 1+esm1; publish pro amd64
        for device in attic barn; do sources $device copy:$PWD/ubuntu {pro}; done
        for name in early late; do rc-node schedule add $name @yearly --with apt:$name -- $name; done
        pack ubuntu netbase 2; program ubuntu late 2; publish ubuntu amd64"
        ));

        home.check("attic", "--with apt:paid -- paid", "paid 1\n", "");
        home.check("attic", "--with apt:early -- early", "early 1\n", "");
        let said = home.exec("attic", "--with apt:late -- late");
        assert!(said.code != 0 && said.err.contains("software update"), "{said:?}");
    }
}
