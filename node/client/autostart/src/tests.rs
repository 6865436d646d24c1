use super::file::{self, UnitFileState};
use super::host::AutostartHost;
use super::unit::{AutostartUnit, BootPrerequisite, UnitLaunch};
use super::{launchd, openrc, systemd, termux};
use rc_scheduler::shell_word;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Words that mean something to a shell, to systemd or in XML.
const AWKWARD: [&str; 5] =
    ["--name=50 % of $HOME's", "--tag=a\"b\\c", "--tag=<&>", "--policy=windows=22:00-07:00; *", ""];

/// A directory with a program that prints its arguments, one a line, in brackets.
fn program() -> (tempfile::TempDir, UnitLaunch) {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let file = dir.path().join("my tools/rc-node");
    fs::create_dir(file.parent().expect("a directory")).expect("room");
    script(&file, "printf '[%s]\\n' \"$@\"");
    let args = ["run"].iter().chain(&AWKWARD).map(ToString::to_string).collect();
    let log = dir.path().join("the log").display().to_string();
    let start = UnitLaunch { program: file.display().to_string(), args, log, ..UnitLaunch::default() };
    (dir, start)
}

fn script(file: &Path, text: &str) {
    rc_rig::executable::write(file, &format!("#!/bin/sh\n{text}\n"));
}

fn host(dir: &Path) -> AutostartHost {
    AutostartHost::below(dir, 1000, vec![PathBuf::from("/bin"), PathBuf::from("/usr/bin")])
}

fn expected() -> String {
    ["run"].iter().chain(&AWKWARD).map(|word| format!("[{word}]\n")).collect()
}

/// Runs a shell script and returns what it prints.
fn shell(text: &str, path: &Path) -> String {
    let path = format!("{}:/usr/bin:/bin", path.display());
    let output = Command::new("sh").args(["-ec", text]).env("PATH", path).output().expect("a shell");
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).expect("text")
}

#[test]
#[ignore = "needs systemd-analyze"]
fn systemd_gets_a_unit_that_it_understands() {
    let (dir, start) = program();
    let system = UnitLaunch { home: Some("/a \"home\"".to_owned()), ..start.clone() };
    let unit = systemd::unit(&host(dir.path()), true, &system);
    assert_eq!(unit.file, dir.path().join("etc/systemd/system/rc-node.service"));
    let expected = format!(
        r#"[Unit]
Description=Node of an rc-node cluster
Wants=network-online.target
After=network-online.target

[Service]
ExecStart="{}" run "--name=50 %% of $$HOME's" "--tag=a\"b\\c" "--tag=<&>" "--policy=windows=22:00-07:00; *" ""
Delegate=yes
KillMode=mixed
Restart=on-failure
RestartSec=10
Environment="HOME=/a \"home\""

[Install]
WantedBy=multi-user.target
"#,
        start.program
    );
    assert_eq!(unit.text, expected);
    let by_sudo = systemd::unit(&host(dir.path()), true, &UnitLaunch { user: Some("ana".to_owned()), ..start.clone() });
    assert!(by_sudo.text.contains("\nUser=ana\n") && !by_sudo.text.contains("Environment"), "{}", by_sudo.text);

    let user = systemd::unit(&host(dir.path()), false, &start);
    assert_eq!(user.file, dir.path().join("home/.config/systemd/user/rc-node.service"));
    assert!(user.text.contains("WantedBy=default.target") && !user.text.contains("network-online"), "{}", user.text);
    assert!(user.start.iter().all(|step| step.words[..2] == ["systemctl", "--user"]));
    assert!(matches!(user.needs, BootPrerequisite::Unless(..)) && unit.needs == BootPrerequisite::Nothing);
    rc_rig::needs!(Program("systemd-analyze"));
    for unit in [unit, user] {
        file::write(&unit, UnitFileState::Nothing).expect("room");
        let said =
            Command::new("systemd-analyze").args(["verify", "--man=no"]).arg(&unit.file).output().expect("it starts");
        let said = String::from_utf8_lossy(&said.stderr).into_owned();
        assert!(!said.contains("rc-node.service"), "{said}");
    }
}

#[test]
fn the_node_runs_as_the_user_who_owns_its_directory() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let me = super::host::run(&["id", "-nu"]).expect("a name");
    assert_eq!(super::host::owner(dir.path()), Some(me.clone()).filter(|me| me != "root"));
    if me == "root" && !rc_rig::account::is_stuck_as_root() {
        std::os::unix::fs::chown(dir.path(), Some(65_534), None).expect("root may");
        assert_eq!(super::host::owner(dir.path()).as_deref(), Some("nobody"));
    }
    assert_eq!(super::host::owner(&dir.path().join("missing")), None);
}

#[test]
fn packages_bring_the_units_that_install_writes() {
    let start =
        UnitLaunch { program: "/usr/bin/rc-node".to_owned(), args: vec!["run".to_owned()], ..UnitLaunch::default() };
    let host = host(Path::new("/"));
    let user = systemd::unit(&host, false, &start);
    assert_eq!(user.text, include_str!("../../../packaging/systemd/rc-node.service"));
    let system = systemd::unit(&host, true, &UnitLaunch { user: Some("%i".to_owned()), ..start });
    assert_eq!(system.text, include_str!("../../../packaging/systemd/rc-node@.service"));
}

#[test]
fn launchd_gets_a_property_list() {
    let (dir, start) = program();
    let start = UnitLaunch { program: "/opt/my tools/rc-node".to_owned(), log: "/a & b.log".to_owned(), ..start };
    let agent = launchd::unit(&host(dir.path()), false, &start);
    assert_eq!(agent.file, dir.path().join("home/Library/LaunchAgents/rc-node.plist"));
    let expected = r#"<?xml version="1.0" encoding="UTF-8"?>
<!DOCTYPE plist PUBLIC "-//Apple//DTD PLIST 1.0//EN" "http://www.apple.com/DTDs/PropertyList-1.0.dtd">
<plist version="1.0">
<dict>
  <key>Label</key>
  <string>rc-node</string>
  <key>ProgramArguments</key>
  <array>
    <string>/opt/my tools/rc-node</string>
    <string>run</string>
    <string>--name=50 % of $HOME's</string>
    <string>--tag=a"b\c</string>
    <string>--tag=&lt;&amp;&gt;</string>
    <string>--policy=windows=22:00-07:00; *</string>
    <string></string>
  </array>
  <key>RunAtLoad</key>
  <true/>
  <key>KeepAlive</key>
  <dict><key>SuccessfulExit</key><false/></dict>
  <key>ProcessType</key>
  <string>Interactive</string>
  <key>ExitTimeOut</key>
  <integer>90</integer>
  <key>StandardOutPath</key>
  <string>/a &amp; b.log</string>
  <key>StandardErrorPath</key>
  <string>/a &amp; b.log</string>
  <key>EnvironmentVariables</key>
  <dict><key>PATH</key><string>/usr/bin:/bin:/usr/sbin:/sbin:/opt/homebrew/bin:/opt/homebrew/sbin:/usr/local/bin:/opt/local/bin</string></dict>
</dict>
</plist>
"#;
    assert_eq!(agent.text, expected);
    assert_eq!(agent.start[1].words[..3], ["launchctl", "bootstrap", "gui/1000"]);
    let (user, home) = (Some("ana".to_owned()), Some("/var/root".to_owned()));
    let daemon = launchd::unit(&host(dir.path()), true, &UnitLaunch { user, home, ..start });
    assert_eq!(daemon.file, dir.path().join("Library/LaunchDaemons/rc-node.plist"));
    assert!(daemon.text.contains("<key>UserName</key>\n  <string>ana</string>"), "{}", daemon.text);
    assert!(daemon.text.contains("<dict><key>HOME</key><string>/var/root</string><key>PATH"), "{}", daemon.text);
    assert!(daemon.text.contains("<string>/Library/Logs/rc-node.log</string>"), "{}", daemon.text);
}

#[test]
fn a_phone_gets_a_script_that_starts_the_node_again() {
    let (dir, start) = program();
    let unit = termux::unit(&host(dir.path()), false, &start);
    assert_eq!(unit.file, dir.path().join("home/.termux/boot/rc-node"));
    file::write(&unit, UnitFileState::Nothing).expect("room");
    for program in ["termux-wake-lock", "termux-wake-unlock"] {
        script(&dir.path().join(program), &format!("echo {program} >> \"$0.calls\""));
    }
    // A pause would only make the test slower.
    script(&dir.path().join("sleep"), "");
    fs::write(&start.log, "of the last run").expect("room");
    let run = shell_word(&unit.file.display().to_string());
    shell(&run, dir.path());
    let log = || fs::read_to_string(&start.log).expect("a log");
    assert_eq!(log(), expected());
    assert_eq!(fs::read_to_string(format!("{}.old", start.log)).expect("a log"), "of the last run");
    assert!(dir.path().join("termux-wake-lock.calls").exists() && dir.path().join("termux-wake-unlock.calls").exists());

    // Killed once, as Android does, and then stopped.
    let program = Path::new(&start.program);
    script(program, "echo run; [ ! -e \"$0.killed\" ] || exit 0; : > \"$0.killed\"; kill -9 $$");
    shell(&run, dir.path());
    assert_eq!(log().lines().filter(|line| *line == "run").count(), 2, "{}", log());

    // Stopped for another script, which needs the lock.
    let unlocked = dir.path().join("termux-wake-unlock.calls");
    fs::remove_file(&unlocked).expect("a file");
    script(program, &unit.stop[0].words.join(" "));
    shell(&run, dir.path());
    assert!(!unlocked.exists());

    // Termux:Boot does not preload what a login does. The loader ignores an empty library.
    fs::create_dir(dir.path().join("lib")).expect("room");
    fs::write(dir.path().join("lib/libtermux-exec.so"), "").expect("room");
    script(program, "echo \"[$LD_PRELOAD]\"");
    shell(&format!("LD_PRELOAD= PREFIX={} {run}", dir.path().display()), dir.path());
    assert!(!cfg!(target_env = "gnu") || log().contains("/lib/libtermux-exec.so]"), "{}", log());
}

#[test]
fn openrc_gets_a_script_whose_values_it_reads_twice() {
    let (dir, start) = program();
    let start = UnitLaunch { home: Some("/my home".to_owned()), user: Some("ana".to_owned()), ..start };
    let unit = openrc::unit(&host(dir.path()), true, &start);
    assert_eq!(unit.file, dir.path().join("etc/init.d/rc-node"));
    file::write(&unit, UnitFileState::Nothing).expect("room");
    // As OpenRC's own script starts the program.
    let read = format!(". {}; eval \"$command\" $command_args", shell_word(&unit.file.display().to_string()));
    assert_eq!(shell(&read, dir.path()), expected());
    assert!(unit.text.contains("\ncommand_user=ana\nexport HOME='/my home'\n"), "{}", unit.text);
    // Before the start, the log must belong to the user who opens it.
    let prepare =
        format!("checkpath() {{ echo \"$@\"; }}; . {}; start_pre", shell_word(&unit.file.display().to_string()));
    assert_eq!(shell(&prepare, dir.path()).trim(), "--file --mode 0600 --owner ana /var/log/rc-node.log");
}

#[test]
fn every_file_tells_how_it_starts_the_node() {
    let (dir, start) = program();
    let start = UnitLaunch { user: Some("ana".to_owned()), ..start };
    for make in [systemd::unit, launchd::unit, termux::unit, openrc::unit] {
        let unit = make(&host(dir.path()), true, &start);
        let read = UnitLaunch::read(&unit.text);
        assert_eq!((&read.program, &read.args), (&start.program, &start.args), "{}", unit.manager);
        assert_eq!(read.user.as_deref(), (unit.manager != "Termux:Boot").then_some("ana"));
        assert_eq!(read.option("--name"), Some("50 % of $HOME's"));
    }
    assert!(super::host::home_of("root").is_some_and(|home| home.is_dir()));
    assert_eq!((super::host::home_of("no-such-user"), super::host::home_of("root/$(id)")), (None, None));
}

/// The names and contents below a directory.
fn tree(dir: &Path) -> Vec<(PathBuf, Option<String>)> {
    let mut found = Vec::new();
    for entry in fs::read_dir(dir).expect("a directory").flatten() {
        let path = entry.path();
        found.push((path.clone(), fs::read_to_string(&path).ok()));
        if path.is_dir() {
            found.extend(tree(&path));
        }
    }
    found.sort();
    found
}

#[test]
fn the_file_is_known_until_somebody_changes_it_and_leaves_no_trace() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let (host, start) = (host(dir.path()), UnitLaunch::default());
    fs::create_dir_all(dir.path().join("home/.config")).expect("room");
    fs::create_dir_all(dir.path().join("etc/init.d")).expect("room");
    let before = tree(dir.path());
    let units: [AutostartUnit; 4] =
        [systemd::unit, launchd::unit, termux::unit, openrc::unit].map(|make| make(&host, false, &start));
    for unit in &units {
        let find = || file::find(&unit.file).expect("it can be read");
        assert_eq!(find(), UnitFileState::Nothing);
        file::write(unit, UnitFileState::Nothing).expect("room");
        let own = find();
        assert!(matches!(own, UnitFileState::Own { .. }), "{}", unit.manager);
        // Installing again keeps count of the directories.
        file::write(unit, own).expect("room");
        assert_eq!(find(), own);
        let text = fs::read_to_string(&unit.file).expect("text");
        fs::write(&unit.file, format!("{text} ")).expect("room");
        assert_eq!(find(), UnitFileState::Changed, "{}", unit.manager);
        fs::write(&unit.file, &unit.text).expect("room");
        assert_eq!(find(), UnitFileState::Changed, "{}: without the line that says whose it is", unit.manager);
        fs::write(&unit.file, text).expect("room");
        file::remove(&unit.file, own).expect("it is ours");
        assert_eq!(tree(dir.path()), before, "{}", unit.manager);
    }
}
