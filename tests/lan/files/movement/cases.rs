//! Everyday jobs with files, typed on the first host. Each checks its output, and returns the bytes that it has moved
//! as a multiple of its files' size. The tests set limits to these figures, and `rc-bench data` prints them.

use crate::testbed::lan::{Lan, PATIENCE};
use rc_rig::served::OpenForward;
use rc_rig::wait::until;
use serde_json::{Value, json};
use std::fs;
use std::process::Command;
use std::thread::sleep;
use std::time::Duration;

/// The flags for a task on the first host, and on another one.
pub const HERE: &str = "--only-device attic";
pub const ELSEWHERE: &str = "--only-device cellar";

/// A cluster in which fewer bytes than these move in [`QUIET_TIME`] copies no file.
const QUIET_BYTES: u64 = 100_000;
/// Longer than a device waits before it fetches the files of a new record.
const QUIET_TIME: Duration = Duration::from_millis(1_500);

/// A cluster that allows commands.
pub fn cluster(count: usize, flags: &[&str]) -> Lan {
    Lan::cluster(count, &[&["--allow", "command"], flags].concat())
}

/// The growth of a counter of each host during a job and the copying that follows it, as multiples of `bytes`.
fn growth(lan: &Lan, bytes: u64, counter: fn(&Lan, usize) -> u64, job: impl FnOnce()) -> Vec<f64> {
    let read = |counter: fn(&Lan, usize) -> u64| (0..lan.hosts.len()).map(move |host| counter(lan, host));
    let before: Vec<_> = read(counter).collect();
    job();
    until("the network is quiet", PATIENCE, || {
        let before: u64 = read(sent).sum();
        sleep(QUIET_TIME);
        let moved = read(sent).sum::<u64>() - before;
        if moved < QUIET_BYTES { Ok(()) } else { Err(format!("{moved} bytes")) }
    });
    read(counter).zip(before).map(|(now, before)| now.saturating_sub(before) as f64 / bytes as f64).collect()
}

fn sent(lan: &Lan, host: usize) -> u64 {
    lan.hosts[host].traffic().sent
}

/// The bytes that the running processes of a host have written to disks.
fn written(lan: &Lan, host: usize) -> u64 {
    let pids = Command::new("ip").args(["netns", "pids", &lan.net.host(host)]).output().expect("it ran before").stdout;
    let of_process = |pid: &str| {
        let io = fs::read_to_string(format!("/proc/{pid}/io")).ok()?;
        io.lines().find_map(|line| line.strip_prefix("write_bytes: ")?.parse::<u64>().ok())
    };
    String::from_utf8_lossy(&pids).split_whitespace().filter_map(of_process).sum()
}

fn most(figures: Vec<f64>) -> f64 {
    figures.into_iter().fold(0.0, f64::max)
}

/// Makes a file with new content, and returns what `cksum` prints for it.
fn new_file(lan: &Lan, name: &str, bytes: u64) -> String {
    lan.hosts[0].run(&format!("head -c {bytes} /dev/urandom > {name}; cksum {name}"))
}

/// Runs `cksum film` with `exec` or `submit` and their flags, and returns the output.
fn check_film(lan: &Lan, verb: &str) -> String {
    let user = &lan.hosts[0];
    let id = match verb.strip_prefix("submit") {
        Some(flags) => user.run(&format!("rc-node submit command {flags} --in film -p 'command=cksum film' -o id")),
        None => user.run(&format!("rc-node {verb} --in film -- cksum film")),
    };
    if verb.starts_with("exec") && !verb.contains("--detach") {
        return id;
    }
    let result = lan.devices[0].result(&id, PATIENCE);
    result["result"]["stdout"].as_str().unwrap_or_else(|| panic!("{result:#}")).trim_end().to_owned()
}

/// The traffic of all hosts for one command with one file.
pub fn one_file(lan: &Lan, bytes: u64, verb: &str) -> f64 {
    let sum = new_file(lan, "film", bytes);
    growth(lan, bytes, sent, || assert_eq!(check_film(lan, verb), sum)).iter().sum()
}

/// The traffic of the first host for a file that two others need: one runs the task, and one is its second disk.
pub fn sent_by_first(lan: &Lan, bytes: u64) -> f64 {
    let sum = new_file(lan, "film", bytes);
    let job = || {
        for device in ["barn", "cellar"] {
            assert_eq!(check_film(lan, &format!("submit --only-device {device}")), sum);
        }
    };
    growth(lan, bytes, sent, job)[0]
}

/// The traffic of the host that sends most when all need one file at once.
pub fn most_sent_for_all(lan: &Lan, bytes: u64) -> f64 {
    let sum = new_file(lan, "film", bytes);
    let job = || assert_eq!(check_film(lan, "exec --all").matches(&sum).count(), lan.hosts.len());
    most(growth(lan, bytes, sent, job))
}

/// The traffic of all hosts for a directory of small files, and for the same one after one file was edited.
pub fn directory_and_edit(lan: &Lan, bytes: u64) -> [f64; 2] {
    const FILE_BYTES: u64 = 4_000;
    let user = &lan.hosts[0];
    user.run(&format!("mkdir project; cd project; head -c {bytes} /dev/urandom | split -b {FILE_BYTES} -a 5 -d"));
    ["true", "echo edited >> x00007"].map(|edit| {
        let sum = user.run(&format!("cd project; {edit}; cat x* | cksum"));
        let line = format!("cd project; rc-node exec {ELSEWHERE} --in . -- sh -c 'cat x* | cksum'");
        growth(lan, bytes, sent, || assert_eq!(user.run(&line), sum)).iter().sum()
    })
}

/// The traffic of all hosts for three steps on one device, each of which leaves a file for the next one.
pub fn flow_on_one_device(lan: &Lan, bytes: u64) -> f64 {
    let step = |name: &str, before: Option<&str>, command: String| {
        let mut payload = json!({ "command": command, "out": [name] });
        if let Some(before) = before {
            payload["in"] = format!("{{{{tasks.{before}.result.files}}}}").into();
        }
        json!({ "name": name, "task_type": "command", "payload": payload, "requirements": { "only_devices": ["cellar"] } })
    };
    let tasks = [
        step("a", None, format!("head -c {bytes} /dev/urandom > a")),
        step("b", Some("a"), "tr a-z n-za-m < a > b".to_owned()),
        step("c", Some("b"), format!("tr 0-9 1-90 < b > c; test $(wc -c < c) = {bytes}")),
    ];
    lan.hosts[0].write("flow.json", json!({ "tasks": tasks }).to_string());
    growth(lan, 3 * bytes, sent, || drop(lan.hosts[0].run("rc-node flow run flow.json --wait"))).iter().sum()
}

/// The disk writes of the host that writes most for tasks that all read the file `model`, which stays in place.
pub fn most_written_for_data(lan: &Lan, bytes: u64, tasks: usize) -> f64 {
    let sum = new_file(lan, "model", bytes);
    let line = format!("rc-node exec {ELSEWHERE} --data model -- cksum model");
    most(growth(lan, bytes, written, || (0..tasks).for_each(|_| assert_eq!(lan.hosts[0].run(&line), sum))))
}

/// Sends more films through stores than these hold, and returns the size of all stores after `blob prune`.
pub fn left_of_films(lan: &Lan, bytes: u64) -> f64 {
    for verb in ["exec", "submit"].repeat(3) {
        let sum = new_file(lan, "film", bytes);
        assert_eq!(check_film(lan, &format!("{verb} {ELSEWHERE}")), sum);
    }
    until("all devices know of the last end", PATIENCE, || {
        let listed = lan.hosts[1].run("rc-node blob ls --all");
        if listed.contains("open task") { Err(listed) } else { Ok(()) }
    });
    lan.hosts[1].run("rc-node blob prune");
    let used = |store: Value| store["used"].as_u64().expect("a number");
    lan.devices.iter().map(|device| used(device.json(&["blob", "ls"]))).sum::<u64>() as f64 / bytes as f64
}

/// A state of `files` files, of which one changes. Returns the bytes that all hosts send for its next checkpoint, as a multiple of
/// that file.
pub fn checkpoint_after_a_change(lan: &Lan, files: usize, file_bytes: u64) -> f64 {
    let job = format!(
        "new() {{ head -c {file_bytes} /dev/urandom > state/$1; }}
        if [ -z \"$RC_CHECKPOINT\" ]; then for n in $(seq {files}); do new $n; done; exit 85; fi
        trap 'new 1; exit' TERM; echo ready; sleep 10000 & wait"
    );
    let host = &lan.hosts[0];
    host.write("job.sh", job);
    let id = host.run(&format!("rc-node exec --detach {HERE} --in job.sh --checkpoint state -- sh job.sh"));
    let has_copies = |number: u64| {
        until("three devices have the checkpoint", 5 * PATIENCE, || {
            let task = host.say(&format!("rc-node show {id} -o json")).json();
            let is_copied = task["checkpoint"]["devices"].as_array().is_some_and(|devices| devices.len() == 3);
            let is_ready = number > 1 || host.run(&format!("rc-node logs {id}")).contains("ready");
            if task["checkpoint"]["number"] == number && is_copied && is_ready {
                Ok(())
            } else {
                Err(format!("{task:#}"))
            }
        });
    };
    has_copies(1);
    let change = || {
        host.run("rc-node policy pause");
        has_copies(2);
    };
    growth(lan, file_bytes, sent, change).iter().sum()
}

/// A service on the first of three hosts, with a SQLite database in the volume `rows`.
pub struct ServedDatabase<'a> {
    lan: &'a Lan,
    forward: OpenForward,
}

impl<'a> ServedDatabase<'a> {
    /// Changes the row whose number a client sends.
    const PROGRAM: &'static str = "import socket, sqlite3, sys
rows = sqlite3.connect('data/rows.db', isolation_level=None)
rows.execute('create table rows as with recursive n(i) as (select 1 union all select i + 1 from n where i < ?) '
             'select randomblob(1000) as value from n', [int(sys.argv[2]) * 1024])
server = socket.create_server(('127.0.0.1', int(sys.argv[1])))
while client := server.accept()[0]:
    if row := client.recv(20):
        rows.execute('update rows set value = randomblob(1000) where rowid = ?', [int(row)])
    client.close()";

    /// Waits until all hosts have the database. The interval of its snapshots is a second.
    pub fn start(lan: &'a Lan, mib: u64) -> Self {
        lan.hosts[0].write("rows.py", Self::PROGRAM);
        let network = if lan.devices[0].sandbox_level() == 2 { "" } else { "--allow-network" };
        lan.hosts[0].run(&format!(
            "rc-node serve add web {HERE} {network} --port 8000 --volume rows:data --checkpoint-every 1s --in rows.py \
             -- python3 rows.py '{{port}}' {mib}"
        ));
        let served = Self { lan, forward: OpenForward::on(&lan.devices[0]) };
        served.change_row(1);
        served
    }

    /// Returns the bytes that all hosts send until they have the change, and the milliseconds for which its snapshot has
    /// held the program still.
    pub fn change_row(&self, row: u64) -> (f64, f64) {
        let (host, mut pause_ms) = (&self.lan.hosts[0], None);
        let port = self.forward.address.rsplit(':').next().expect("a port");
        let client =
            format!("s = __import__('socket').create_connection(('127.0.0.1', {port})); s.send(b'{row}'); s.recv(1)");
        let change = || {
            host.run(&format!("python3 -c \"{client}\""));
            let made = self.lan.api(0).call("POST", "/v1/volumes/rows/snapshot", "", 5 * PATIENCE).expect("it answers");
            pause_ms = made.json()["pause_ms"].as_f64();
            until("three devices have the snapshot", 5 * PATIENCE, || {
                let view = self.lan.devices[0].get("/v1/volumes/rows")?;
                let is_copied = view["snapshots"][0]["devices"].as_array().is_some_and(|devices| devices.len() == 3);
                if is_copied { Ok(()) } else { Err(format!("{view:#}")) }
            });
        };
        let bytes = growth(self.lan, 1, sent, change).iter().sum();
        (bytes, pause_ms.expect("a pause"))
    }
}

/// The bytes that all hosts send, and those that they write, while nothing happens for some seconds.
pub fn at_rest(lan: &Lan, seconds: u64) -> [f64; 2] {
    [sent, written].map(|counter| growth(lan, 1, counter, || sleep(Duration::from_secs(seconds))).iter().sum())
}
