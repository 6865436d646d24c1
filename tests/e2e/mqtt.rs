//! The example that takes readings from an MQTT broker: through a filter and a WebAssembly module into a database.

use crate::trio::{PATIENCE, device};
use rc_rig::wait::until;
use std::net::TcpListener;
use std::path::Path;
use std::process::{Child, Command, Stdio};

/// Ends a process, and those that it started.
struct Running(Child);

impl Drop for Running {
    fn drop(&mut self) {
        let group = format!("-{}", self.0.id());
        // They may have ended already.
        rc_rig::signals::send("KILL", group);
        let _ = self.0.wait();
    }
}

/// Starts a shell line in a process group of its own.
fn start(line: &str, set: impl FnOnce(&mut Command)) -> Running {
    use std::os::unix::process::CommandExt;
    let mut shell = Command::new("sh");
    shell.args(["-c", line]).stdin(Stdio::null()).process_group(0);
    set(&mut shell);
    Running(shell.spawn().expect("a shell"))
}

fn sh(line: &str) -> Result<String, String> {
    let said = Command::new("sh").args(["-c", line]).output().expect("a shell");
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim().to_owned();
    if said.status.success() { Ok(text(&said.stdout)) } else { Err(text(&said.stderr)) }
}

#[test]
#[ignore = "needs mosquitto, mosquitto_pub, jq and sqlite3"]
fn readings_of_a_broker_become_rows_of_a_database() {
    let path = "PATH=$PATH:/usr/sbin:/usr/local/sbin";
    let has_broker = rc_rig::succeeds(&format!("{path}; command -v mosquitto"));
    rc_rig::needs!(Found("mosquitto", has_broker), Program("mosquitto_pub"), Program("jq"), Program("sqlite3"));
    let dir = tempfile::tempdir().expect("a temporary directory");
    let port = TcpListener::bind("127.0.0.1:0").and_then(|free| free.local_addr()).expect("a port").port();
    let conf = dir.path().join("mosquitto.conf");
    std::fs::write(&conf, format!("listener {port} 127.0.0.1\nallow_anonymous true\n")).expect("room");
    let _broker = start(&format!("{path}; exec mosquitto -c '{}'", conf.display()), |_| {});
    let publish = |topic: &str, text: &str| {
        let line = format!("mosquitto_pub -h 127.0.0.1 -p {port} -q 1 -t '{topic}' -m '{text}'");
        until("the broker takes it", PATIENCE, || sh(&line));
    };
    publish("test", "is it there");

    let mut node = device(&dir, "attic", &[]);
    node.start();
    let database = dir.path().join("readings.db");
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("../examples/edge/readings.sh");
    let program = rc_rig::device::tested_program();
    let binary = program.parent().expect("it lies in a directory");
    let line = format!(
        "PATH='{}':$PATH exec '{}' '{}' 'home/+/temperature' 127.0.0.1 {port}",
        binary.display(),
        script.display(),
        database.display()
    );
    let _example = start(&line, |shell| {
        node.set_environment(shell);
    });
    let rows = || {
        let ask = "SELECT topic, celsius, fahrenheit FROM readings ORDER BY topic, celsius";
        sh(&format!("sqlite3 '{}' \"{ask}\"", database.display()))
    };
    // Readings that are published before the script has subscribed are lost.
    until("it listens", PATIENCE, || {
        publish("home/a/temperature", "20");
        let rows = rows()?;
        if rows.is_empty() { Err("no row".to_owned()) } else { Ok(()) }
    });
    for (topic, text) in [("it is", "warm"), ("home/b/temperature", "999"), ("home/it'\\''s/temperature", "-03.5")] {
        publish(topic, text);
    }
    until("the last one is there", PATIENCE, || {
        let rows = rows()?;
        if rows.contains("home/it's/temperature|-3.5|25.7") { Ok(()) } else { Err(rows) }
    });
    let rows = rows().expect("a database");
    assert!(rows.starts_with("home/a/temperature|20.0|68.0") && !rows.contains("home/b"), "{rows}");

    // The spike is averaged away, and the cold readings have left the window when the last two arrive.
    for (celsius, time) in [(10, 0), (45, 10), (20, 20), (35, 100), (40, 110)] {
        publish("home/oven/temperature", &format!(r#"{{"temperature": {celsius}, "time": {time}}}"#));
        publish("home/oven/temperature", r#"{"temperature": "99); DROP TABLE readings"}"#);
    }
    let oven = || {
        sh(&format!("sqlite3 '{}' \"SELECT fahrenheit FROM readings WHERE topic LIKE '%oven%'\"", database.display()))
    };
    let (passed, _) = until("the last one is there", PATIENCE, || match oven()? {
        passed if passed.ends_with("104.0") => Ok(passed),
        passed => Err(passed),
    });
    assert_eq!(passed, "95.0\n104.0");
}
