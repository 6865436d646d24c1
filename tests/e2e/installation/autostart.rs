//! `rc-node service` with programs that stand in for the service managers and write down how they are called.

use insta::assert_snapshot;
use rc_rig::device::{CliOutput, Device, finish};
use rc_rig::wait::{PATIENCE, until};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use tempfile::TempDir;

/// A user whose home directory has a space in its name.
struct User {
    dir: TempDir,
}

impl User {
    /// A user on a device with these programs, each with the rest of its script.
    fn new(programs: &[(&str, &str)]) -> Self {
        let user = Self { dir: tempfile::tempdir().expect("a temporary directory") };
        fs::create_dir_all(user.home()).expect("room");
        fs::create_dir_all(user.dir.path().join("system/etc/systemd")).expect("room");
        programs.iter().for_each(|(name, script)| user.program(name, script));
        user
    }

    fn home(&self) -> PathBuf {
        self.dir.path().join("home of ana")
    }

    fn program(&self, name: &str, script: &str) {
        let dir = self.dir.path().join("bin");
        fs::create_dir_all(&dir).expect("room");
        let calls = self.dir.path().join("calls");
        let text = format!("#!/bin/sh\necho \"{name} $*\" >> '{}'\n{script}\n", calls.display());
        rc_rig::executable::write(&dir.join(name), &text);
    }

    /// How the programs were called since the last look.
    fn calls(&self) -> Vec<String> {
        let file = self.dir.path().join("calls");
        let calls = fs::read_to_string(&file).unwrap_or_default();
        let _ = fs::remove_file(file);
        calls.lines().map(str::to_owned).collect()
    }

    fn say(&self, args: &[&str]) -> CliOutput {
        self.run(Command::new(rc_rig::device::tested_program()), args)
    }

    fn run(&self, mut command: Command, args: &[&str]) -> CliOutput {
        command.env_clear().env("HOME", self.home()).args(args);
        // The lid of the machine that runs the tests must not matter.
        command.env("RC_NODE_SENSORS", self.dir.path().join("system"));
        command.env("PATH", format!("{}:/usr/bin:/bin", self.dir.path().join("bin").display()));
        finish(command, b"")
    }

    /// Runs `service VERB --user`, because the tests may run as root.
    fn service(&self, verb: &str, args: &[&str]) -> CliOutput {
        self.say(&[&["service", verb, "--user"][..], args].concat())
    }

    fn files(&self) -> Vec<PathBuf> {
        let mut found = vec![self.home()];
        let mut at = 0;
        while let Some(dir) = found.get(at).cloned() {
            found.extend(fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path()));
            at += 1;
        }
        found
    }
}

impl Drop for User {
    fn drop(&mut self) {
        // Also ends a node that was started.
        self.service("remove", &["--force"]);
    }
}

/// The part of a service manager that runs the node: `start COMMAND`, `signal` and `stop`. The file `up` exists while
/// it runs.
const SUPERVISOR: &str = r#"cd "${0%/*}"; export RC_NODE_NO_MDNS=1 RC_NODE_LISTEN=127.0.0.1:0 RC_NODE_HTTP=off
start() { : >up; (eval "exec $1" & echo $! >pid; wait; rm pid up) >log 2>&1 </dev/null & }
signal() { [ ! -e pid ] || kill "$(cat pid)"; }
stop() { signal; while [ -e up ]; do sleep 0.05; done; }
"#;

/// As launchd, it goes on unloading a service after `bootout` has returned, and refuses `bootstrap` meanwhile.
const LAUNCHCTL: &str = r#"case $1 in
bootout) signal; : >unloading;;
print) rm unloading 2>/dev/null || [ -e up ];;
bootstrap) if [ -e up ] || [ -e unloading ]; then echo 'Bootstrap failed: 5: Input/output error' >&2; exit 5; fi
  start "$(sed -n 's|^    <string>\(.*\)</string>|"\1"|p' "$3" | tr '\n' ' ')";;
esac"#;

fn systemctl() -> String {
    let verbs = r#"case $2 in
restart) stop; start "$(sed -n 's/^ExecStart=//p' "$HOME/.config/systemd/user/rc-node.service")";;
disable) stop;;
is-active) [ -e up ];;
esac"#;
    format!("{SUPERVISOR}{verbs}")
}

fn read(file: &Path) -> String {
    fs::read_to_string(file).unwrap_or_else(|error| panic!("{}: {error}", file.display()))
}

#[test]
fn a_systemd_service_is_installed_shown_and_removed_without_a_trace() {
    let user = User::new(&[("systemctl", &systemctl()), ("loginctl", "echo no"), ("journalctl", "echo 'a line'")]);
    let before = user.files();
    assert_eq!(user.service("status", &[]).code, 3, "nothing is installed");
    let done = user.service("install", &["--name", "my attic", "--tag", "nas,ssd", "--allow", "command"]);
    assert_snapshot!(done, @"
    exit code 0
    --- stderr
    installed [TMP]/home of ana/.config/systemd/user/rc-node.service
    it runs only while you are logged in; to change that, run: sudo loginctl enable-linger $USER
    ");
    let calls = user.calls();
    let expected = ["daemon-reload", "enable rc-node.service", "restart rc-node.service"];
    assert_eq!(calls[..3], expected.map(|call| format!("systemctl --user {call}")));
    let file = user.home().join(".config/systemd/user/rc-node.service");
    let text = read(&file);
    let command = text.lines().find_map(|line| line.strip_prefix("ExecStart=")).expect("a command");
    assert!(command.ends_with(" run \"--name=my attic\" --tag=nas --tag=ssd --allow=command"), "{command}");

    let status = user.service("status", &["-o", "json"]).json();
    assert_eq!((&status["running"], &status["changed"]), (&true.into(), &false.into()), "{status}");
    assert!(status["needs"].as_str().is_some_and(|needs| needs.contains("enable-linger")), "{status}");
    user.program("loginctl", "echo yes");
    assert_snapshot!(user.service("status", &[]), @"
    exit code 0
    --- stdout
    manager  systemd
    file     [TMP]/home of ana/.config/systemd/user/rc-node.service
    running  yes
    at boot  yes
    ");
    assert_eq!(user.service("logs", &["-f"]).out, "a line\n");
    assert_eq!(user.calls().last().expect("a call"), "journalctl -n 100 -f --user-unit rc-node.service");

    let refused = user.service("install", &["--battery"]);
    assert_eq!((refused.code, read(&file)), (2, text.clone()), "an unknown option changes nothing");
    let refused = user.service("install", &["--role", "king"]);
    assert_eq!((refused.code, read(&file)), (2, text), "nor does a wrong value");
    fs::create_dir_all(user.dir.path().join("system/proc/acpi/button/lid/LID0")).expect("room");
    let again = user.service("install", &["--name", "cellar"]);
    assert!(again.code == 0 && again.err.contains("HandleLidSwitchExternalPower=ignore"), "{again:?}");
    assert!(read(&file).contains("--name=cellar"));
    user.calls();
    let removed = user.service("remove", &[]);
    assert_eq!(removed.code, 0, "{removed:?}");
    assert_eq!(user.calls()[..2], ["disable", "stop"].map(|verb| format!("systemctl --user {verb} rc-node.service")));
    fs::remove_dir_all(user.home().join(".local")).expect("the node's data stays");
    assert_eq!(user.files(), before);
}

#[test]
fn installing_fails_unless_the_services_own_node_answers() {
    let user = User::new(&[("systemctl", &systemctl()), ("journalctl", "cat \"${0%/*}/log\"")]);
    let taken = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
    let said = user.service("install", &["--http", &taken.local_addr().expect("an address").to_string()]);
    assert!(said.code == 1 && said.err.contains("does not answer") && said.err.contains("HTTP port"), "{said:?}");
    let said = user.service("install", &["--allow", "comand"]);
    assert!(said.code == 2 && said.err.contains("did you mean command?"), "{said:?}");
    let mut other = crate::trio::device(&user.dir, "other", &[]);
    other.start();
    let said = user.service("install", &["--data-dir", &other.dir.display().to_string()]);
    assert!(said.code == 1 && said.err.contains("another node runs here"), "{said:?}");
    // The socket of this directory lies elsewhere.
    let deep = user.home().join("long".repeat(30));
    assert_eq!(user.service("install", &["--data-dir", &deep.display().to_string()]).code, 0);
    assert_eq!(user.service("restart", &[]).code, 0);
}

#[test]
fn a_setting_is_changed_and_applied_by_a_restart() {
    let user = User::new(&[("systemctl", &systemctl()), ("loginctl", "echo yes")]);
    let file = user.home().join(".config/rc-node/config.toml");
    assert_eq!(user.say(&["config", "set", "tags", "nas", "ssd"]).code, 0);
    fs::write(&file, format!("# mine\n{}", read(&file))).expect("room");
    assert_eq!(user.service("install", &["--name", "attic", "--speed", "50"]).code, 0);
    assert_eq!(user.say(&["config", "get", "name"]).out, "attic\n");
    assert_snapshot!(user.say(&["config", "set", "name", "cellar"]), @"
    exit code 0
    --- stderr
    saved [TMP]/home of ana/.config/rc-node/config.toml
    removed --name=attic from the service's options
    it replaces the value that the node was started with
    restarted; the node answers
    ");
    for wrong in
        [&["allow", "comand"][..], &["speed", "0"], &["speed", "x"], &["nmae", "x"], &["name"], &["cpu.max=200"]]
    {
        assert_eq!(user.say(&[&["config", "set"], wrong].concat()).code, 2, "{wrong:?}");
    }
    assert_eq!(read(&file), "# mine\ntags = [\"nas\", \"ssd\"]\nname = \"cellar\"\n");
    assert_eq!(user.say(&["config", "unset", "tags"]).code, 0);
    assert_eq!(
        (user.say(&["config", "get", "tags"]).code, user.say(&["config", "get", "speed"]).out.as_str()),
        (3, "50\n")
    );
    assert_eq!(user.say(&["name"]).out, "cellar\n");
    assert_eq!((user.service("restart", &[]).code, user.say(&["name"]).out.as_str()), (0, "cellar\n"));

    assert_eq!(user.say(&["policy", "set", "cpu.max=50"]).code, 0);
    assert!(user.say(&["config", "set", "policy.cpu.max", "70"]).err.contains("policy set cpu.max=default"));

    fs::write(&file, "role = 'king'").expect("room");
    assert_eq!((user.service("restart", &[]).code, user.say(&["status"]).code), (2, 0), "the node goes on");
}

#[test]
fn a_changed_file_is_kept_until_somebody_insists() {
    let user = User::new(&[("systemctl", &systemctl()), ("loginctl", "echo yes")]);
    user.service("install", &[]);
    let file = user.home().join(".config/systemd/user/rc-node.service");
    let edited = read(&file).replace("RestartSec=10", "RestartSec=60");
    fs::write(&file, &edited).expect("room");
    let refusals = ["install", "remove"].map(|verb| {
        user.calls();
        let refused = user.service(verb, &[]);
        assert_eq!((read(&file), user.calls()), (edited.clone(), Vec::new()));
        refused.titled(verb)
    });
    assert_snapshot!(refusals.concat(), @"
    === install
    exit code 1
    --- stderr
    error: somebody has written or changed [TMP]/home of ana/.config/systemd/user/rc-node.service
      try: keep it, or replace it with --force

    === remove
    exit code 1
    --- stderr
    error: somebody has written or changed [TMP]/home of ana/.config/systemd/user/rc-node.service
      try: keep it, or remove it with --force
    ");
    assert_snapshot!(user.service("status", &[]), @"
    exit code 0
    --- stdout
    manager  systemd
    file     [TMP]/home of ana/.config/systemd/user/rc-node.service (changed by hand)
    running  yes
    at boot  yes
    ");
    assert_eq!(user.service("install", &["--force"]).code, 0);
    assert!(read(&file).contains("RestartSec=10"));
}

#[test]
fn a_service_manager_that_refuses_leaves_nothing_behind() {
    let user = User::new(&[("systemctl", "echo 'Failed to connect to bus: No medium found' >&2; exit 1")]);
    let before = user.files();
    let failed = user.service("install", &[]);
    assert_snapshot!(failed, @"
    exit code 1
    --- stderr
    error: the service cannot be started
      why: systemctl --user daemon-reload: Failed to connect to bus: No medium found
      try: log in as this user (not with su), or install for the system: sudo rc-node service install
    ");
    assert_eq!(user.files(), before);
}

#[test]
fn a_launchd_agent_is_loaded_and_unloaded() {
    let user = User::new(&[("launchctl", &format!("{SUPERVISOR}{LAUNCHCTL}"))]);
    let done = user.service("install", &["--name", "mini"]);
    assert_eq!(done.code, 0, "{done:?}");
    let file = user.home().join("Library/LaunchAgents/rc-node.plist");
    assert!(read(&file).contains("<string>--name=mini</string>"));
    let calls = user.calls();
    assert!(calls[1].starts_with("launchctl bootstrap gui/") && calls[1].ends_with(&file.display().to_string()));
    let again = user.service("install", &["--name", "maxi"]);
    assert_eq!(again.code, 0, "{again:?}");
    assert_eq!((user.service("restart", &[]).code, user.say(&["name"]).out.as_str()), (0, "maxi\n"));
    user.calls();
    assert_eq!(user.service("remove", &[]).code, 0);
    assert!(user.calls()[0].starts_with("launchctl bootout gui/") && !file.exists());
}

#[test]
#[cfg(target_os = "linux")]
#[ignore = "needs user namespaces"]
fn macos_15_gets_no_agent_unless_its_user_insists() {
    rc_rig::needs!(UserNamespaces);
    let user = User::new(&[("launchctl", "exit 1"), ("sw_vers", "echo 15.1")]);
    // Root would get a daemon; in a user namespace, it is nobody.
    let is_root = std::os::unix::fs::MetadataExt::uid(&fs::metadata(user.home()).expect("a home")) == 0;
    let mut command = Command::new("env");
    command.args(["unshare", "--user"].iter().filter(|_| is_root)).arg(rc_rig::device::tested_program());
    let said = user.run(command, &["service", "install"]);
    assert!(said.code == 1 && said.err.contains("local network") && said.err.contains("sudo"), "{said:?}");
    assert_eq!(user.calls(), ["sw_vers -productVersion"]);
    assert!(user.service("install", &[]).err.contains("launchctl bootstrap"));
}

#[test]
fn on_a_phone_the_node_starts_at_once_and_ends_with_the_service() {
    let user = User::new(&[("termux-wake-lock", ""), ("termux-wake-unlock", "")]);
    let quiet = ["--name", "pixel", "--no-mdns", "--listen", "127.0.0.1:0", "--http", "off"];
    let taken = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
    let port = taken.local_addr().expect("an address").to_string();
    let failed = user.service("install", &[&quiet[..6], &[&port]].concat());
    let log = user.service("logs", &[]).out;
    assert!(failed.code == 1 && failed.err.contains("HTTP port"), "{failed:?}");
    assert!(log.matches("error: ").count() < 5, "it does not wait for all attempts of 90 s: {log}");
    let done = user.service("install", &quiet);
    assert_snapshot!(done, @"
    exit code 0
    --- stderr
    installed [TMP]/home of ana/.termux/boot/rc-node
    it starts at boot once the app Termux:Boot is installed and has been opened; see `rc-node help phone` for battery settings
    ");
    assert_eq!(user.service("status", &[]).code, 0);
    assert!(user.service("logs", &[]).out.contains("pixel"));
    assert_eq!(user.service("install", &quiet).code, 0);
    assert_eq!(user.service("restart", &[]).code, 0);
    assert!(!user.calls().iter().any(|call| call.contains("unlock")), "installing again keeps the wake lock");
    let removed = user.service("remove", &[]);
    assert_eq!(removed.code, 0, "{removed:?}");
    assert_eq!(user.say(&["status"]).code, 5, "no node runs");
    assert!(!user.home().join(".termux").exists());
    until("the script ends", PATIENCE, || {
        let calls = fs::read_to_string(user.dir.path().join("calls")).unwrap_or_default();
        if calls.contains("termux-wake-unlock") { Ok(()) } else { Err(calls) }
    });
}

#[test]
#[cfg(target_os = "linux")]
#[ignore = "needs Python"]
fn the_words_go_to_a_terminal_and_to_no_log() {
    rc_rig::needs!(Python);
    let dir = tempfile::tempdir().expect("a temporary directory");
    // The terminal closes with the killed `python3`, which ends the node.
    let terminal = "import os, pty, sys\nif sys.argv[2] == 'run': pty.spawn(sys.argv[1:])\nelse: os.execv(sys.argv[1], sys.argv[1:])";
    for (name, prefix) in [("logged", &[][..]), ("watched", &["python3", "-c", terminal])] {
        let mut node = Device::new(dir.path(), name, prefix);
        node.flags = ["--no-mdns", "--listen=127.0.0.1:0", "--http=off"].map(String::from).into();
        node.start();
        let (log, _) = until("it has greeted", PATIENCE, || match node.log() {
            log if log.contains("Ctrl-C") => Ok(log),
            log => Err(log),
        });
        assert_eq!(log.contains("rc-node join"), name == "watched", "{log}");
    }
}
