//! A granted home directory has the node's keys, configuration and program in it.

use crate::testbed::host::Host;
use crate::testbed::lan::{Lan, PATIENCE};
use crate::testbed::net::Family;
use rc_rig::wait::until;
use std::process::{Child, Stdio};

const DATA: &str = "/home/user/.local/share/rc-node";
const CONFIG: &str = "/home/user/.config/rc-node";

/// A node in the usual places, whose files have the word PRIVATE.
struct HomeNode(Child);

impl HomeNode {
    fn start(host: &Host, level: u8, flags: &str) -> Self {
        host.run(&format!("mkdir -p Photos bin {CONFIG} {DATA}; echo photo > Photos/a; ln -s ../.local Photos/link"));
        host.run(&format!("cp $(which rc-node) bin/; echo '# PRIVATE' | tee {DATA}/key > dotfile"));
        host.run(&format!("ln -s ~/dotfile {CONFIG}/config.toml"));

        let prefix: Vec<_> = rc_rig::sandbox_level::at_level(level)
            .iter()
            .map(|word| format!("'{}'", word.replace('\'', "'\\''")))
            .collect();
        let allowed = "--allow command,read_files,write_files,file_operation --allowed-path /home/user";
        let line = format!("exec {} ~/bin/rc-node run --name nas {allowed} {flags}", prefix.join(" "));
        let node = Self(host.shell(&line).stdout(Stdio::null()).stderr(Stdio::null()).spawn().expect("a shell"));
        until("it runs", PATIENCE, || (host.say("rc-node status").code == 0).then_some(()).ok_or_else(String::new));
        host.run(&format!("rc-node exec --volume v:v -- sh -c 'echo PRIVATE > v/diary'; ls {DATA}/identity"));
        node
    }
}

impl Drop for HomeNode {
    fn drop(&mut self) {
        drop(self.0.kill().and_then(|()| self.0.wait()));
    }
}

#[track_caller]
fn refused(host: &Host, line: &str, words: &str) {
    let said = host.say(&format!("rc-node {line} 2>&1"));
    assert!(said.code != 0 && said.out.contains(words), "{line}: {said:?}");
}

#[test]
#[ignore = "needs root and the tools of a LAN"]
fn a_granted_home_lacks_the_files_of_the_node() {
    let lan = Lan::new(1, Family::Both);
    let host = &lan.hosts[0];
    let _node = HomeNode::start(host, 2, "");

    let search = "grep -rlI -e PRIVATE -e ^photo";
    assert_eq!(host.run(&format!("rc-node exec --allow-filesystem -- {search} /home/user")), "/home/user/Photos/a");
    host.run(&format!("rc-node map 'cp {{}} {{}}.b' nas:$HOME/Photos/a; echo PRIVATE > {DATA}/work/agents/x"));
    assert_eq!(host.run("rc-node exec --in nas:/home/user/.local -- find . -type f"), "");
    for flag in ["--allowed-path ", "--in nas:"] {
        refused(host, &format!("exec {flag}/home/user/Photos/link/share/rc-node/key -- true"), "the node itself");
    }

    let attempts = [
        "touch Photos/new",
        "echo >> dotfile",
        "rm dotfile",
        "rm bin/rc-node",
        "mv bin b",
        "mv .config c",
        "mv .local/share s",
        "touch .config/rc-node/a",
        "mkdir -p .config/systemd/user",
        "ln bin/rc-node n",
    ];
    let script = attempts.map(|line| format!("({line}) && echo \"{line}\"; ")).concat();
    let line = format!(
        "rc-node exec --allow-filesystem --required-permissions write_files -- sh -c 'cd /home/user; {script} true'"
    );
    assert_eq!(host.run(&line), attempts[0]);

    let operation = |name, path| format!("submit file_operation --wait -p operation={name} -p path=/home/user/{path}");
    assert!(host.run(&format!("rc-node {}", operation("read", "Photos/a"))).contains("photo"));
    for (name, path) in [
        ("read", "dotfile"),
        ("hash", "Photos/link/share/rc-node/identity"),
        ("list", ".local/share/rc-node"),
        ("delete", "bin/rc-node"),
        ("move", ".local -p destination=/home/user/l"),
        ("copy", "Photos/a -p destination=/home/user/.config/systemd/a"),
    ] {
        refused(host, &operation(name, path), "the node itself");
    }
}

#[test]
#[ignore = "needs root and the tools of a LAN"]
fn a_weaker_sandbox_refuses_a_home_and_takes_a_folder_in_it() {
    rc_rig::needs!(Python);
    let lan = Lan::new(2, Family::Both);
    for (level, host) in (0..).zip(&lan.hosts) {
        let _node = HomeNode::start(host, level, "--software /home/user");
        for flag in ["--allow-filesystem", "--in nas:/home/user"] {
            refused(host, &format!("exec {flag} -- true"), "--allowed-path /home/user/DIR");
        }
        let line = "rc-node map 'cat {} link/share/rc-node/key > {}.b; true' nas:/home/user/Photos/a; cat Photos/a.b";
        assert_eq!(host.run(line), "photo");

        let invitation = host.run("rc-node peers certify; rc-node invite --role submit-only 2>&1");
        assert_eq!(invitation.contains("without a sandbox on nas"), level == 0, "{invitation}");
        if level == 1 {
            assert_eq!(host.say(&format!("rc-node exec -- cat /home/user/Photos/a {DATA}/key")).out, "photo\n");
        }
    }
}
