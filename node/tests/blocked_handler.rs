//! A node stops or restarts while a handler with side effects blocks. No other device may run the task beside that handler.
//!
//! The nodes are processes of this same program, which is the whole `rc-node` when [`NODE_ROLE`] is set.

use rc_node::{App, NodeConfig, TaskContext, TaskError};
use rc_rig::device::Device;
use rc_rig::wait::{PATIENCE, until};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

const NODE_ROLE: &str = "RC_TEST_IS_NODE";
/// The name by which a filter chooses these tests.
const NAME: &str = "blocked_handler";

/// Writes the epoch of its attempt into a file again and again, and ignores every stop. It ends when `FILE.end` exists.
fn write_for_long(file: PathBuf, task: TaskContext) -> Result<(), TaskError> {
    while !file.with_extension("end").exists() {
        let mut notes = std::fs::File::options().create(true).append(true).open(&file)?;
        notes.write_all(format!("{}\n", task.epoch()).as_bytes())?;
        std::thread::sleep(Duration::from_millis(20));
    }
    Ok(())
}

fn app() -> App {
    App::new().function("write_for_long", write_for_long)
}

fn main() -> ExitCode {
    if std::env::var_os(NODE_ROLE).is_some() {
        return app().main();
    }

    let words = Vec::from_iter(std::env::args().skip(1));
    let filters = Vec::from_iter(words.iter().filter(|word| !word.starts_with('-')));
    let is_chosen = filters.is_empty() || filters.iter().any(|filter| NAME.contains(filter.as_str()));
    if is_chosen && !words.iter().any(|word| word == "--list" || word == "--ignored") {
        std::thread::scope(|threads| {
            threads.spawn(|| a_handler_ends_with_its_process(&["stop"]));
            #[cfg(unix)]
            threads.spawn(|| a_handler_ends_with_its_process(&["restart", "--now"]));
            threads.spawn(an_embedded_node_keeps_the_task_until_its_handler_returns);
        });
        println!("test {NAME} ... ok");
    }
    ExitCode::SUCCESS
}

fn device(dir: &Path, name: &str) -> Device {
    let mut device = Device::new(dir, name, &[]);
    device.program = std::env::current_exe().expect("this program");
    device.variables.push((NODE_ROLE, "1"));
    device.flags = ["--no-mdns", "--listen", "127.0.0.1:0", "--http", "off"].map(String::from).into();
    device
}

/// The epochs in the file, without the repetitions that follow each other.
fn writers(notes: &Path) -> Vec<String> {
    let mut epochs = Vec::from_iter(std::fs::read_to_string(notes).unwrap_or_default().lines().map(str::to_owned));
    epochs.dedup();
    epochs
}

fn wait_for_writers(notes: &Path, count: usize) {
    until("an attempt writes", PATIENCE, || {
        Some(()).filter(|()| writers(notes).len() >= count).ok_or_else(String::new)
    });
}

/// Starts a task on `attic`, lets `barn` join, and waits until that has a copy of the task.
fn start_task_and_second_device(attic: &Device, dir: &Path, notes: &Path) -> (String, Device) {
    let task = attic.submit(&["write_for_long", "--payload", &serde_json::json!(notes).to_string()]);
    wait_for_writers(notes, 1);

    let mut barn = device(dir, "barn");
    barn.join(&attic.ticket());
    barn.start();
    until("barn knows the task", PATIENCE, || barn.show(&task));
    (task, barn)
}

fn a_handler_ends_with_its_process(words: &[&str]) {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let notes = dir.path().join("notes");
    let mut attic = device(dir.path(), "attic");
    attic.start();
    let (task, barn) = start_task_and_second_device(&attic, dir.path(), &notes);

    let said = attic.say(words);
    assert_eq!(said.code, 0, "{words:?}: {said:?}");
    wait_for_writers(&notes, 2);
    // The first attempt would write many times meanwhile.
    std::thread::sleep(Duration::from_secs(1));
    assert_eq!(writers(&notes).len(), 2, "{words:?}: two attempts have taken turns");

    std::fs::write(notes.with_extension("end"), "").expect("room");
    assert_eq!(barn.result(&task, PATIENCE)["status"], "completed");
    if words[0] == "restart" {
        assert!(attic.is_alive(), "the process has kept its id");
    }
}

fn an_embedded_node_keeps_the_task_until_its_handler_returns() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let notes = dir.path().join("notes");
    let attic = device(dir.path(), "attic");

    let mut config = NodeConfig::new(&attic.dir, "attic");
    config.listen = vec!["/ip4/127.0.0.1/tcp/0".parse().expect("an address")];
    config.mdns = false;
    config.internet_probe.clear();
    config.policy = None;
    rc_node_device::capabilities::use_test_sensors(rc_rig::settings::SENSORS);
    let runtime = tokio::runtime::Runtime::new().expect("threads");
    let node = runtime.block_on(app().start(config)).expect("the node starts");
    let (task, barn) = start_task_and_second_device(&attic, dir.path(), &notes);

    runtime.block_on(node.stop());
    // A silent device is taken for lost after about 6 s.
    std::thread::sleep(Duration::from_secs(9));
    assert_eq!(writers(&notes).len(), 1, "a second attempt has started");

    std::fs::write(notes.with_extension("end"), "").expect("room");
    assert_eq!(barn.result(&task, PATIENCE)["status"], "completed");
}
