//! `--with`, `--script` and `rc-node software` as users type them, with the packages of a channel on loopback.

use crate::trio::{PATIENCE, device};
use rc_rig::channel::TestChannel;
use rc_rig::device::{CliOutput, Device, finish};
use rc_rig::snapshot::normalise;
use rc_rig::wait::until;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::json;
use std::fs::{self, File};
use std::path::PathBuf;
use std::process::{Child, Command};
use tempfile::TempDir;

/// A device, and its user's directory. The node is dropped before its data.
pub struct SoftwareDesk {
    pub node: Device,
    here: PathBuf,
    _dir: TempDir,
}

/// A command that runs while the test goes on, with its standard error in a file.
struct RunningCommand(Child, PathBuf);

impl SoftwareDesk {
    /// No node runs yet. Without a channel, it can reach no source.
    pub fn new(channel: Option<&TestChannel>) -> Self {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let variables =
            channel.into_iter().flat_map(TestChannel::variables).map(|(name, value)| format!("{name}={value}"));
        let prefix: Vec<_> = ["env".to_owned()].into_iter().chain(variables).collect();
        let mut node = Device::new(dir.path(), "attic", &prefix.iter().map(String::as_str).collect::<Vec<_>>());
        node.flags = device(&dir, "attic", &["--allow", "command,software"]).flags.clone();
        let here = dir.path().join("here");
        fs::create_dir(&here).expect("it is new");
        Self { node, here, _dir: dir }
    }

    pub fn started(channel: Option<&TestChannel>) -> Self {
        let mut desk = Self::new(channel);
        desk.node.start();
        desk
    }

    fn write(&self, name: &str, content: impl AsRef<[u8]>) {
        let path = self.here.join(name);
        fs::create_dir_all(path.parent().expect("a directory")).and_then(|()| fs::write(path, content)).expect("room");
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.here.join(name)).unwrap_or_default()
    }

    /// Spaces separate the arguments of `line`, except within single quotes.
    fn command(&self, line: &str) -> Command {
        let parts = line.split('\'').zip([false, true].into_iter().cycle());
        let words =
            parts.flat_map(|(part, is_quoted)| if is_quoted { vec![part] } else { part.split_whitespace().collect() });
        let mut command = self.node.command(&words.collect::<Vec<_>>());
        command.current_dir(&self.here);
        command
    }

    fn say(&self, line: &str) -> CliOutput {
        finish(self.command(line), b"")
    }

    /// Runs a line that must succeed, and returns its output.
    fn run(&self, line: &str) -> String {
        let said = self.say(line);
        assert_eq!(said.code, 0, "{line}: {said:?}");
        said.out
    }

    /// Runs a line that must end with this code and these words, and returns its standard error.
    pub fn fails(&self, line: &str, code: i32, words: &str) -> String {
        let said = self.say(line);
        assert!(said.code == code && said.err.contains(words), "{line}: {said:?}");
        said.err
    }

    fn spawn(&self, line: &str) -> RunningCommand {
        let log = tempfile::NamedTempFile::new_in(self.here.parent().expect("a directory")).expect("room");
        let (file, path): (File, _) = log.keep().expect("it is ours");
        let output = file.try_clone().expect("a file");
        RunningCommand(self.command(line).stdout(output).stderr(file).spawn().expect("it starts"), path)
    }
}

impl RunningCommand {
    /// Waits until it has printed these words, and returns all that it has printed.
    fn shows(&self, words: &str) -> String {
        let printed = || fs::read_to_string(&self.1).expect("a file");
        until(words, PATIENCE, || Some(printed()).filter(|text| text.contains(words)).ok_or_else(printed)).0
    }

    fn code(&mut self) -> Option<i32> {
        until("it ends", PATIENCE, || self.0.try_wait().expect("a child").ok_or_else(String::new)).0.code()
    }

    fn interrupt(&mut self) -> Option<i32> {
        kill_process(Pid::from_child(&self.0), Signal::INT).expect("it runs");
        self.code()
    }
}

impl Drop for RunningCommand {
    fn drop(&mut self) {
        // It may have ended already.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

#[test]
#[ignore = "needs Python, micromamba and uv"]
fn every_way_to_run_a_command_takes_software() {
    rc_rig::needs!(PackageManagers);
    let channel = TestChannel::start();
    let desk = SoftwareDesk::started(Some(&channel));
    let result = |id: &str| desk.node.result(id.trim(), PATIENCE)["result"]["stdout"].clone();
    // Nothing is installed yet, and that is no reason for exit code 7.
    assert_eq!(result(&desk.run("exec --detach --with hello -- hello")), "hello 2.0\n");
    let said = desk.say("exec --with hello -- sh -c 'sleep 0.7; hello'");
    assert_eq!((said.code, &*said.out, &*said.err), (0, "hello 2.0\n", ""));
    assert_eq!(desk.run("exec --all --with hello -- hello"), "attic | hello 2.0\n");
    assert_eq!(desk.run("exec --with server -- ls"), "serves\n");
    assert_eq!(desk.run("submit command -p command=hello --with hello --wait"), "hello 2.0\n");

    desk.run("batch submit --array 1-2 --with hello=1 --out '*.txt' --wait -- sh -c 'hello > {}.txt'");
    assert_eq!(desk.read("2.txt"), "hello 1.0\n");
    let timeline = desk.node.get("/v1/jobs/last/timeline").expect("a timeline");
    assert!(timeline["lanes"][0]["installations"][0].is_array(), "{timeline:#}");
    desk.run("exec --here --with hello -- sh -c 'hello >> 2.txt'");
    assert_eq!(desk.read("2.txt"), "hello 1.0\nhello 2.0\n");
    desk.write("f.yaml", "tasks:\n  a:\n    task_type: command\n    payload: {command: hello, with: [hello]}\n");
    desk.run("template add greet f.yaml");
    for line in ["flow run f.yaml --wait", "template run greet --wait"] {
        desk.run(line);
    }
    desk.run("schedule add nightly '0 2 1 1 *' --with hello -- hello");
    assert_eq!(result(&desk.run("schedule run nightly")), "hello 2.0\n");
    let task = json!({"task_type": "command", "payload": {"argv": ["hello"], "with": ["hello"]}});
    let accepted = desk.node.api().call("POST", "/v1/tasks", &task.to_string(), PATIENCE).expect("an answer").json();
    assert_eq!(result(accepted["task_id"].as_str().expect("an id")), "hello 2.0\n");

    desk.write("in/a", "");
    desk.spawn("watch in --existing --quiet 10ms --with hello -- 'cat {}; hello'").shows("hello 2.0");
    let map = |with: &str| desk.run(&format!("map --resume {with} 'cat {{}}; hello || true' in/a"));
    let printed = ["", "--with hello", "--with hello --with HELLO", "--with hello=1"].map(map);
    assert_eq!(printed, ["", "hello 2.0\n", "", "hello 1.0\n"]);
    assert_eq!(channel.downloads("hello"), 2);
}

#[test]
#[ignore = "needs Python, micromamba and uv"]
fn a_lone_device_runs_requirements_and_scripts_without_a_node() {
    rc_rig::needs!(PackageManagers);
    let channel = TestChannel::start();
    let desk = SoftwareDesk::new(Some(&channel));
    // As `pip freeze > requirements.txt` writes it in PowerShell.
    let text = "\u{feff}# tools\r\nPure\r\n-c old.txt\r\n".encode_utf16().flat_map(u16::to_le_bytes);
    desk.write("deps/requirements.txt", text.collect::<Vec<_>>());
    desk.write("deps/old.txt", "pure<2\nscience<1\n");
    assert_eq!(desk.run("exec --with @deps/requirements.txt -- pure"), "pure 1.0\n");

    let header =
        format!("# /// script\n# requires-python = '=={}.*'\n# dependencies = ['pure']\n# ///\n", channel.python);
    desk.write("src/s.py", header + "import sys, pure, own\nprint(pure.VERSION, sys.argv)\n");
    desk.write("src/own.py", "");
    assert_eq!(desk.run("exec --script src/s.py --in src -- --size 2"), "2.0 ['src/s.py', '--size', '2']\n");
    let listed = desk.run("software ls");
    assert!(listed.contains(&format!("  pure 2.0, python {}.0", channel.python)), "{listed}");
    assert_eq!(desk.node.json(&["software", "ls"])["software"][0]["installed"].as_array().map(Vec::len), Some(1));
    desk.write("plain.py", "print(6 * 7)\n");
    assert_eq!(desk.run("exec --script ./plain.py"), "42\n");
}

#[test]
#[ignore = "needs Python, micromamba and uv"]
fn a_mistake_ends_every_verb_with_code_2() {
    rc_rig::needs!(PackageManagers);
    let channel = TestChannel::start();
    let desk = SoftwareDesk::started(Some(&channel));
    desk.write("in/a", "");
    for verb in [
        "exec WITH -- true",
        "exec --all WITH -- true",
        "submit command -p command=true WITH",
        "map WITH 'cat {}' in/a",
        "watch in WITH -- cat {}",
        "batch submit --array 1-2 WITH -- true",
        "schedule add nightly '0 2 * * *' WITH -- true",
    ] {
        desk.fails(&verb.replace("WITH", "--with helo"), 2, "helo");
        desk.fails(&verb.replace("WITH", "--with @none.txt"), 2, "cannot read none.txt");
    }
    desk.write("r.txt", "pure\n-e .\n");
    desk.fails("exec --with @r.txt -- true", 2, "r.txt:2: ");
    desk.fails("exec --script in", 2, "this is not a file");
    desk.fails("submit echo --with hello", 2, "only work with tasks of type `command`");
    assert_eq!(desk.node.json(&["ps"]), json!([]));
}

#[test]
#[ignore = "needs Python, micromamba and uv"]
fn waiting_verbs_show_the_steps_and_end_at_ctrl_c() {
    rc_rig::needs!(PackageManagers);
    let channel = TestChannel::start();
    let desk = SoftwareDesk::started(Some(&channel));
    channel.control(&["stall repodata"]);
    let mut exec = desk.spawn("exec --with whereami -- true");
    exec.shows("whereami on attic: ");
    assert_eq!(exec.interrupt(), Some(130));

    channel.control(&["stall /hello-"]);
    desk.write("in/a", "");
    let id = desk.run("submit command -p command=hello --with hello");
    let mut waiting = [
        "exec --with hello -- hello",
        "exec --all --with hello -- hello",
        "map --with hello 'cat {}; hello' in/a",
        "batch submit --array 1-2 --with hello --wait -- hello",
        &format!("wait {id}"),
        &format!("wait {id} {id}"),
    ]
    .map(|line| desk.spawn(line));
    let watch = desk.spawn("watch in --existing --quiet 10ms --with hello -- 'cat {}; hello'");
    let mut cancelled = desk.spawn("exec --name cancelled --with hello -- hello");
    for command in waiting.iter().chain([&watch, &cancelled]) {
        command.shows("rc-node: hello on attic: downloading");
    }
    assert_eq!(cancelled.interrupt(), Some(130));
    // This one gives up after the time that the others would have, if they took the wait for a lack of devices.
    desk.fails("exec --required-tags none -- true", 125, "no device can run");
    channel.control(&[]);
    for command in &mut waiting {
        assert_eq!(command.code(), Some(0), "{}", command.shows(""));
    }
    let printed = waiting[0].shows("hello 2.0\n");
    assert!(printed.lines().count() < 8 && !printed.contains(['\r', '\x1b']), "{printed}");
    assert_eq!(desk.node.json(&["show", "cancelled"])["status"], "cancelled");
    let tasks = desk.node.json(&["ps"]).to_string();
    assert_eq!(tasks.matches("\"cancelled\"").count(), 3, "a name and two states, and no task for whereami: {tasks}");
}

#[test]
#[ignore = "needs Python, micromamba and uv"]
fn an_installation_that_fails_is_reported() {
    rc_rig::needs!(PackageManagers);
    let channel = TestChannel::start();
    let desk = SoftwareDesk::started(Some(&channel));
    desk.write("in/a", "");
    let waiting = [
        ("exec --with badscript -- true", Some(125)),
        ("exec --all --with badscript -- true", Some(1)),
        ("map --with badscript 'cat {}' in/a", Some(125)),
        ("watch in --existing --quiet 10ms --with badscript -- cat {}", None),
    ];
    for (mut command, code) in waiting.map(|(line, code)| (desk.spawn(line), code)) {
        let printed = command.shows("no luck");
        assert!(code.is_none() || command.code() == code, "{printed}");
    }
}

#[test]
#[ignore = "needs Python, micromamba and uv"]
fn software_is_listed_updated_and_removed() {
    rc_rig::needs!(PackageManagers);
    let channel = TestChannel::start();
    let desk = SoftwareDesk::started(Some(&channel));
    channel.control(&["hide -2.0-"]);
    desk.write("a", "");
    let map = || desk.run("map --resume --with hello 'cat {}; hello' a");
    assert_eq!(map(), "hello 1.0\n");
    let old = desk.run("software ls -o id").trim().to_owned();
    let listed = desk.run(&format!("software ls {}", &old[..6]));
    let rows: Vec<_> =
        listed.lines().map(|line| line.split_whitespace().take(4).collect::<Vec<_>>().join(" ")).collect();
    assert_eq!(rows[..2], ["ID WITH VERSIONS SIZE".to_owned(), format!("{old} hello hello 1.0")], "{listed}");
    assert!(listed.contains("attic") && rows.iter().any(|row| row.starts_with("libgreet 1.0 linux-")), "{listed}");
    assert_eq!(desk.run("software update hello"), "hello has the newest versions\n");

    channel.control(&[]);
    assert_eq!(map(), "");
    let updated = normalise(&desk.run("software update hello"));
    assert!(updated.starts_with("hello: 1.0 -> 2.0\nlibgreet: 1.0 -> 2.0\nnew tasks use "), "{updated}");
    assert_eq!(map(), "hello 2.0\n");
    assert_eq!(desk.node.json(&["software", "ls", "hello"])["current"], true);
    assert_eq!(desk.run("software rm hello"), "removed hello\n");
    assert_eq!(desk.node.json(&["software", "ls"])["software"], json!([]));
    desk.fails("software rm whereami", 3, "has no software");
}

#[test]
#[ignore = "needs Python"]
fn what_is_not_found_leads_to_with() {
    rc_rig::needs!(Python);
    let desk = SoftwareDesk::started(None);
    desk.write("a", "");
    // The machine may have any program and module, so the commands look in no directory, and in none of packages.
    desk.fails("exec --env PATH=/none -- convert", 127, "add --with local:convert");
    desk.fails("exec -- sh -c 'PATH=/none; ffprobe a'", 127, "add --with local:ffprobe");
    desk.fails("exec -- env PATH=/none node", 127, "add --with local:node");
    desk.fails("map 'PATH=/none; java {}' a", 1, "add --with local:java");
    desk.write("tools/s.py", "import sys\n__import__(sys.argv[1])\n");
    let python = "/usr/bin/python3 -S";
    desk.fails(&format!("exec --in tools/s.py -- {python} s.py PIL"), 1, "add --with local:python3");
    desk.fails(&format!("exec -- sh -c '{python} -m pytest'"), 1, "add --with local:python3");
    desk.fails(&format!("map '{python} tools/s.py yaml {{}}' a"), 1, "add --with local:python3");

    desk.write("tools/helper.py", "");
    for line in [
        format!("exec --in tools/s.py -- {python} s.py helper"),
        format!("map '{python} tools/s.py helper {{}}' a"),
        format!("submit command --in tools/s.py -p 'command={python} s.py helper' --wait"),
    ] {
        assert!(!desk.fails(&line, 1, "it is your tools/helper.py; send it with --in").contains("--with"));
    }
    desk.write("v/pyvenv.cfg", "");
    desk.write("v/bin/python", "");
    assert!(!desk.fails("exec -- v/bin/python", 127, "add --with local:python,").contains("add --in"));
}

mod public_sources {
    use super::*;

    #[test]
    #[ignore = "downloads Python from conda-forge, and Pillow from PyPI"]
    fn a_script_runs_with_packages_of_the_public_sources() {
        let mut desk = SoftwareDesk::new(None);
        desk.node.unset(&rc_rig::settings::NO_DOWNLOADS);
        let header = "# /// script\n# requires-python = '==3.13.*'\n# dependencies = ['pillow']\n# ///\n";
        let code =
            "import sys, PIL.Image\nPIL.Image.new('RGB', (8, 8)).save(sys.argv[1])\nprint(sys.version_info[:2])\n";
        desk.write("thumb.py", [header, code].concat());
        assert_eq!(desk.run("exec --script thumb.py --out small.png -- small.png"), "(3, 13)\n");
        assert!(fs::read(desk.here.join("small.png")).expect("it came back").starts_with(b"\x89PNG"));
    }
}
