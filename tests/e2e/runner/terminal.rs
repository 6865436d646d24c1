//! `exec -t` under tmux. The oracle is a shell on the same terminal.

use crate::software::with::SoftwareDesk;
use crate::trio::{PATIENCE, Trio, device};
use rc_rig::channel::TestChannel;
use rc_rig::device::Device;
use rc_rig::screen::Screen;
use rc_rig::wait::until;
use serde_json::json;
use std::fs;
use std::path::Path;
use std::process::Command;

const COMMANDS: [&str; 2] = ["--allow", "command"];

/// A shell in `dir` whose `rc-node` is that of a device.
pub fn screen(device: &Device, dir: &Path) -> Screen {
    let (command, programs) = (device.command(&[]), device.program.parent().expect("a directory").display());
    let path = format!("PATH={programs}:{}", std::env::var("PATH").expect("a PATH"));
    let mut login = ["env", "-C", dir.to_str().expect("text"), &path].map(String::from).to_vec();
    login.extend(
        command.get_envs().filter_map(|(name, value)| Some(format!("{}={}", name.display(), value?.display()))),
    );
    Screen::open(&login)
}

fn has_status(device: &Device, status: &str) {
    until(status, PATIENCE, || match device.show("last")? {
        task if task["status"] == status => Ok(()),
        task => Err(format!("{task:#}")),
    });
}

/// Uses the shell with the prompt `there>` as a person would, and leaves it.
fn use_shell(screen: &Screen, dir: &Path) {
    let run = |line: &str, answer: &str| {
        screen.enter(line);
        screen.shows(answer);
        screen.prompt("there>");
    };
    let term = screen.tmux(&["show-options", "-gv", "default-terminal"]);
    run("echo $TERM $(stty size) $(cat given shared)", &format!("{term} 24 100 input-data"));
    run("test -c $(tty) && echo own-$((1+1)) >/dev/tty", "own-2");

    screen.enter("sh -c 'trap \"stty size; exit\" WINCH; echo waits-$((1)); while sleep 0.05; do :; done'");
    screen.shows("waits-1");
    screen.tmux(&["resize-window", "-x", "120", "-y", "30"]);
    screen.shows("30 120");
    screen.prompt("there>");

    screen.enter("sh -c 'echo job-$((1)); exec cat'");
    screen.shows("job-1");
    screen.press("C-z");
    screen.prompt("there>");
    run("echo stopped-$? $(jobs -s | wc -l)", "stopped-148 1");
    screen.enter("fg");
    screen.until("the job is back", |lines| lines.last().is_some_and(|line| line.starts_with("sh -c")));
    screen.enter("again");
    screen.until("cat repeats it", |lines| lines.ends_with(&["again", "again"]));
    screen.press("C-c");
    screen.prompt("there>");
    run("echo interrupted-$?", "interrupted-130");

    // In the terminal's own line editor, backspace erases all bytes of a character.
    screen.enter("echo reads-$((1)); od -An -tx1");
    screen.shows("reads-1");
    screen.enter("ü€\x7f");
    screen.press("C-d");
    screen.shows("c3 bc 0a");
    screen.prompt("there>");

    // A full-screen program gets every byte as it is.
    // The escape comes only at the beginning: later, a busy machine could pause right after it, as a person does.
    let lines: String = (0..20_000).map(|n| format!("{n} ü€\t\x03\x04\x1a\x13\r\n~~")).collect();
    let pasted = format!("\r~.\n{lines}");
    fs::write(dir.join("paste"), &pasted).expect("room");
    let sum = Command::new("cksum").stdin(fs::File::open(dir.join("paste")).expect("a file")).output().expect("cksum");
    let read = format!("head -c {} >got", pasted.len());
    screen.enter(&format!(
        "s=$(stty -g); stty raw -echo; printf '\\033[?1049h\\033[5;9Hfull-%s' 1; {read}; printf '\\033[?1049l'; stty $s; cksum <got"
    ));
    screen.shows("full-1");
    assert_eq!(screen.tmux(&["display", "-p", "#{alternate_on} #{cursor_x} #{cursor_y}"]), "1 14 4");
    screen.tmux(&["load-buffer", dir.join("paste").to_str().expect("text"), ";", "paste-buffer", "-r"]);
    screen.shows(String::from_utf8_lossy(&sum.stdout).trim());
    screen.prompt("there>");

    run("echo made >made; seq 30000 | tail -n 20000", "30000");
    run("echo typed-mark $((6*7)); (exit 7)", "typed-mark 42");
    screen.press("C-d");
}

#[test]
#[ignore = "needs tmux"]
fn a_shell_on_another_device_behaves_like_one_here() {
    let (trio, dir) = (Trio::start(&COMMANDS), tempfile::tempdir().expect("a temporary directory"));
    fs::write(dir.path().join("given"), "input").expect("room");
    fs::write(dir.path().join("shared"), "-data").expect("room");
    let remote =
        "rc-node exec -t --only-device barn --in given --data shared --out made --env 'PS1=there>' -- bash --norc";
    for line in ["PS1='there>' bash --norc", remote] {
        let screen = screen(&trio.nodes[0], dir.path());
        screen.run("end", line);
        screen.prompt("there>");
        use_shell(&screen, dir.path());
        screen.shows("end: 7, restored");
        fs::remove_file(dir.path().join("made")).expect("the shell has made it");
    }
    assert_eq!(trio.nodes[0].json(&["show", "last"])["device"], "barn");
    assert_eq!(trio.nodes[0].say(&["workdir", "ls", "last"]).code, 3, "it has the shell's history");
    let base = trio.nodes[0].dir.parent().expect("a directory");
    let found = Command::new("grep").args(["-rlD", "skip", "typed-mark"]).arg(base).output().expect("grep");
    assert_eq!(String::from_utf8_lossy(&found.stdout), "", "what is typed is stored nowhere");
}

#[test]
#[ignore = "needs tmux"]
fn a_session_ends_with_either_side_and_never_starts_again() {
    let (mut trio, dir) = (Trio::start(&COMMANDS), tempfile::tempdir().expect("a temporary directory"));
    let screen = screen(&trio.nodes[0], dir.path());
    let signal = |name: &str| {
        let shell = screen.tmux(&["display", "-p", "#{pane_pid}"]);
        let client = Command::new("pgrep").args(["-P", &shell]).output().expect("pgrep").stdout;
        assert!(
            Command::new("kill")
                .args([name, String::from_utf8_lossy(&client).trim()])
                .status()
                .expect("kill")
                .success()
        );
    };

    screen.connect("escape", "--only-device barn");
    // Nobody else gets at the terminal, on this device or another one.
    let id = trio.nodes[0].json(&["show", "last"])["task_id"].as_str().expect("an id").to_owned();
    let hash = trio.nodes[0].json(&["show", "last"])["payload"]["terminal"].as_str().expect("a hash").to_owned();
    for node in &trio.nodes[..2] {
        let answer = node.api().call("POST", &format!("/v1/tasks/{id}/terminal?key={hash}"), "", PATIENCE);
        assert_eq!(answer.expect("an answer").status, 400);
        assert!(node.say(&["attach", &id]).err.contains("the command has a terminal"));
    }
    screen.enter("printf '\\033[?1049hfull-%s' 1; sleep 1000");
    screen.shows("full-1");
    screen.press("~");
    screen.press(".");
    screen.shows("escape: 125, restored");
    assert_eq!(screen.tmux(&["display", "-p", "#{alternate_on}"]), "0");
    has_status(&trio.nodes[0], "cancelled");

    screen.connect("terminated", "");
    signal("-TERM");
    screen.shows("terminated: 143, restored");
    has_status(&trio.nodes[0], "cancelled");

    screen.connect("cancelled", "");
    trio.nodes[0].say(&["cancel", "last"]);
    screen.shows("cancelled: 125, restored");

    screen.run("timeout", "rc-node exec -t --timeout 1s -- sleep 1000");
    screen.shows("timeout: 124, restored");

    // Any other command would go on to the next device after this end.
    screen.run("killed", "rc-node exec -t -- sh -c 'echo once-$((1)); kill -9 $$'");
    screen.shows("killed: 137, restored");
    screen.shows("once-1");
    assert_eq!(trio.nodes[0].json(&["show", "last"])["attempts"].as_array().map(Vec::len), Some(1));

    screen.run("missing", "rc-node exec -t -- no-such-program");
    screen.shows("missing: 127, restored");

    screen.connect("lost", "--exclude-device attic");
    let holder = trio.runner("last");
    trio.nodes[holder].kill();
    screen.shows("error: the connection to the command was lost");
    screen.shows("lost: 125, restored");
    has_status(&trio.nodes[0], "cancelled");

    screen.connect("gone", "");
    signal("-KILL");
    has_status(&trio.nodes[0], "cancelled");
}

#[test]
#[ignore = "needs tmux"]
fn a_terminal_needs_no_node_but_a_terminal() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let alone = device(&dir, "alone", &[]);
    let said = alone.say(&["exec", "-t", "--", "sh"]);
    assert!(said.code == 2 && said.err.contains("standard input is not a terminal"), "{said:?}");
    let payload = json!({ "argv": ["sh"], "terminal": true }).to_string();
    assert!(alone.say(&["submit", "command", "--payload", &payload]).err.contains("`terminal` must be"));
    let screen = screen(&alone, dir.path());
    for (at, flag) in ["--detach", "--stdin /dev/null", "--secret KEY", "--env RCNODE_WARM=5m"].iter().enumerate() {
        screen.run(&format!("refused {at}"), &format!("rc-node exec -t {flag} -- sh"));
        screen.shows(&format!("refused {at}: 2, restored"));
    }
    screen.connect("alone", "-i");
    screen.enter("exit 3");
    screen.shows("alone: 3, restored");
    // A short command's output is complete, and it may go to a file.
    screen.run("short", "rc-node exec -t -- seq 20000 | wc -l");
    screen.shows("short: 0, restored");
    screen.until("all lines", |lines| lines.iter().any(|line| line.trim() == "20000"));
}

#[test]
#[ignore = "needs Python, micromamba, uv and tmux"]
fn a_terminal_waits_for_its_software() {
    rc_rig::needs!(PackageManagers);
    let (channel, dir) = (TestChannel::start(), tempfile::tempdir().expect("a temporary directory"));
    let desk = SoftwareDesk::started(Some(&channel));
    let screen = screen(&desk.node, dir.path());
    screen.connect("with", "--with hello");
    screen.enter("hello; exit");
    screen.shows("hello 2.0");
    screen.shows("with: 0, restored");
}
