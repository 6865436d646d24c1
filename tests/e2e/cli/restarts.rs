//! Clients that wait for work on another device outlast a restart of their own node.

use crate::trio::{PATIENCE, Trio, device};
use rc_rig::device::{Device, finish};
use rc_rig::receiver::WebhookReceiver;
use rc_rig::shell::Workplace;
use rc_rig::wait::until;
use std::fs::{read_link, read_to_string};
use std::io::{Read, Write};
use std::os::unix::net::UnixListener;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Each line waits for `$JOB` on `barn`, and prints its output.
const WAITING_LINES: [&str; 10] = [
    r#"rc-node exec $ON --out result -- sh -c "$JOB; touch result"; test -e result"#,
    r#"rc-node exec $ON --all -- sh -c "$JOB" | sed 's/.* //'"#,
    r#"rc-node attach $(rc-node exec $ON --detach -- sh -c "$JOB")"#,
    r#"rc-node logs -f $(rc-node exec $ON --detach -- sh -c "$JOB")"#,
    r#"rc-node wait $(rc-node exec $ON --detach -- sh -c "$JOB")"#,
    r#"id=$(rc-node exec $ON --detach -- sh -c "$JOB"); rc-node wait $(rc-node submit echo $AT) $id >&2; rc-node logs $id"#,
    r#"rc-node submit command $ON -p "command=$JOB" --wait"#,
    r#"rc-node map $ON -N0 "$JOB" ::: 1"#,
    r#"rc-node batch submit $ON --name waited --array 1-1 --wait -- sh -c "$JOB" >&2; rc-node logs waited"#,
    r#"rc-node logs -f $(rc-node batch submit $ON -o id --array 1-1 -- sh -c "$JOB")"#,
];

/// How often a client has said that it misses its node, in the file with its messages.
fn notices_in(messages: &Path) -> usize {
    read_to_string(messages).expect("a text").matches("waiting for it to start again").count()
}

/// The ids of the processes that are connected to the socket of a node.
fn connected_processes(node: &Device) -> Vec<String> {
    let mut ss = Command::new("ss");
    ss.args(["--unix", "--processes", "--no-header"]);
    let table = finish(ss, b"").out;
    // The columns are: kind, state, two queues, path, inode, the peer's path, the peer's inode, and processes.
    let rows: Vec<Vec<_>> = table.lines().map(|row| row.split_whitespace().collect()).collect();

    let socket = node.api().socket;
    let accepted = rows.iter().filter(|row| Path::new(row[4]) == socket);
    let clients = accepted.filter_map(|server| rows.iter().find(|row| row[5] == server[7]));
    clients.filter_map(|row| Some(row.get(8)?.split_once("pid=")?.1.split_once(',')?.0.to_owned())).collect()
}

/// Whether a process is the waiting client of the line with these messages, and not a client that submits for it.
fn is_waiting_client(process: &str, messages: &Path) -> bool {
    let words = read_to_string(format!("/proc/{process}/cmdline")).unwrap_or_default().replace('\0', " ");
    let only_submits = ["--detach", "-o id", "submit echo"].iter().any(|part| words.contains(part));
    !only_submits && read_link(format!("/proc/{process}/fd/2")).is_ok_and(|file| file == messages)
}

fn until_all_are_connected(node: &Device, messages: &[PathBuf]) {
    for (line, file) in WAITING_LINES.iter().zip(messages) {
        until(line, PATIENCE, || {
            let is_connected = connected_processes(node).iter().any(|process| is_waiting_client(process, file));
            if is_connected { Ok(()) } else { Err("its client is not connected".to_owned()) }
        });
    }
}

/// Runs the waiting lines on `attic`, and calls `restart` with that node and the files of their messages while all wait.
/// Each line must print its output once. Returns the number of notices of each.
fn wait_through(restart: impl FnOnce(&mut Device, &[PathBuf])) -> Vec<usize> {
    let mut trio = Trio::start(&["--allow", "command,network_access", "--max-concurrent-tasks", "12"]);
    let dir = trio.nodes[0].dir.parent().expect("the directory of all nodes").to_owned();
    // The same device, which the clients can borrow while its node is stopped and started.
    let attic = &Device::new(&dir, "attic", &[]);
    let (starts, ends) = (WebhookReceiver::start(), WebhookReceiver::start());
    // No job ends before the restart, however late the last one begins.
    ends.answer_with(503);
    let call = "curl -fs --retry 240 --retry-delay 1 -d 1";
    let job = format!("echo begun; {call} {} >/dev/null; {call} {} >/dev/null; echo ended", starts.url(), ends.url());
    let messages: Vec<_> = (0..WAITING_LINES.len()).map(|index| dir.join(format!("messages-{index}"))).collect();

    std::thread::scope(|threads| {
        for (line, file) in WAITING_LINES.iter().zip(&messages) {
            let variables = format!("AT='--only-device barn'; ON=\"$AT --allow-network\"; JOB='{job}'");
            threads.spawn(move || {
                let said = Workplace::new(attic).run(&format!("exec 2>'{}'; {variables}; {line}", file.display()));
                let err = read_to_string(file).expect("a text");
                assert_eq!((said.code, &*said.out), (0, "begun\nended\n"), "{line}\n{err}");
            });
        }

        until("all have begun", PATIENCE, || match starts.messages().len() {
            count if count == WAITING_LINES.len() => Ok(()),
            count => Err(count.to_string()),
        });
        // Some lines start the waiting client after the job.
        until_all_are_connected(attic, &messages);
        restart(&mut trio.nodes[0], &messages);
        // Clients come back to a job that still runs.
        until_all_are_connected(attic, &messages);
        ends.answer_with(200);
    });

    assert_eq!(starts.messages().len(), WAITING_LINES.len());
    messages.iter().map(|file| notices_in(file)).collect()
}

#[test]
#[ignore = "needs curl and ss"]
fn every_waiting_verb_prints_its_output_once() {
    rc_rig::needs!(Program("curl"), Program("ss"));
    let notices = wait_through(|attic, _| drop(Workplace::new(attic).ok("rc-node restart --now")));

    for (line, count) in WAITING_LINES.iter().zip(notices) {
        // The wait for a batch polls. A restart between two of its requests gives it nothing to wait for.
        let polls = line.starts_with("rc-node batch submit");
        assert!(count == 1 || polls && count == 0, "{count} notices: {line}");
    }
}

#[test]
#[ignore = "needs curl and ss"]
fn every_waiting_verb_says_once_that_its_node_stays_away() {
    rc_rig::needs!(Program("curl"), Program("ss"));
    let notices = wait_through(|attic, messages| {
        attic.signal("TERM");
        until("the node ends", PATIENCE, || if attic.is_alive() { Err(attic.log()) } else { Ok(()) });
        for (line, file) in WAITING_LINES.iter().zip(messages) {
            until(line, PATIENCE, || if notices_in(file) > 0 { Ok(()) } else { Err("no notice".to_owned()) });
        }
        attic.start();
    });

    assert_eq!(notices, [1; WAITING_LINES.len()]);
}

#[test]
fn an_upload_goes_on_after_a_restart() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut node = device(&dir, "attic", &["--allow", "command"]);
    node.start();
    let place = Workplace::new(&node);
    place.ok("mkdir films; head -c 100000000 /dev/urandom > films/long");

    // The client is frozen as soon as its first bytes have arrived.
    let said = place.run(
        r#"size() { du -sm "$RC_NODE_DATA_DIR" 2>/dev/null | cut -f 1; }; before=$(size)
        rc-node exec --in films -- cksum films/long &
        until test $(size) -gt $((before + 1)); do :; done
        kill -STOP $!; rc-node restart --now >&2; kill -CONT $!; wait $!"#,
    );
    assert_eq!((said.code, said.out), (0, place.ok("cksum films/long")), "{}", said.err);
}

#[test]
#[ignore = "takes long"]
fn a_restart_waits_for_input_from_a_pipe() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut node = device(&dir, "attic", &["--allow", "command"]);
    node.start();

    // The rows exceed all buffers, so their upload has begun before the restart.
    let rows = "seq 5000000; rc-node restart >&2 & sleep 4; echo end";
    let said = Workplace::new(&node).run(&format!("{{ {rows}; }} | rc-node exec -i -- wc -l"));
    assert_eq!((said.code, &*said.out), (0, "5000001\n"), "{}", said.err);
}

#[test]
fn beside_an_outdated_node_a_verb_says_to_restart_it_and_stop_works() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let node = device(&dir, "attic", &[]);
    std::fs::create_dir_all(&node.dir).expect("room");
    let listener = UnixListener::bind(node.dir.join("node.sock")).expect("a socket");

    // Answers until it is told to stop, and returns the paths of the requests.
    let outdated = std::thread::spawn(move || {
        let mut paths: Vec<String> = Vec::new();
        for mut client in listener.incoming().flatten() {
            client.set_read_timeout(Some(PATIENCE)).expect("a time limit");
            let mut request = [0; 4096];
            let Ok(length @ 1..) = client.read(&mut request) else { continue };
            paths.extend(String::from_utf8_lossy(&request[..length]).split(' ').nth(1).map(str::to_owned));

            let body = r#"{"version":"0.6.0"}"#;
            write!(client, "HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n{body}", body.len()).expect("a client");
            if paths.last().is_some_and(|path| path == "/v1/shutdown") {
                break;
            }
        }
        paths
    });

    for line in ["ps", "submit echo"] {
        let said = node.say(&Vec::from_iter(line.split(' ')));
        assert!(said.code == 1 && said.err.contains("still runs rc-node 0.6.0"), "{line}: {said:?}");
        assert!(said.err.trim_end().ends_with(" restart"), "{line}: {said:?}");
    }
    node.say(&["stop"]);
    assert_eq!(outdated.join().expect("no panic"), ["/v1/cluster", "/v1/cluster", "/v1/shutdown"]);
}

mod slow {
    use super::*;

    #[test]
    #[ignore = "takes long"]
    fn output_that_was_printed_while_the_node_was_away_arrives_whole() {
        let mut trio = Trio::start(&["--allow", "command", "--max-concurrent-tasks", "2"]);
        // The second command has printed nothing when the node dies.
        let jobs = [("early", "echo 0; sleep 4"), ("late", "sleep 4; echo 0")];
        let waiting = jobs.map(|(name, beginning)| {
            let job = format!("{beginning}; seq 200000; sleep 12; echo 200001");
            let exec =
                trio.nodes[0].command(&["exec", "--name", name, "--only-device", "barn", "--", "sh", "-c", &job]);
            std::thread::spawn(|| finish(exec, b""))
        });
        let printed = |trio: &Trio, name: &str, row: &str| {
            Workplace::new(&trio.nodes[1])
                .ok(&format!("until rc-node logs {name} | grep -qx {row}; do sleep 0.2; done"));
        };

        printed(&trio, "early", "0");
        until("the second command runs", PATIENCE, || match trio.nodes[1].show("late")? {
            task if task["status"] == "running" => Ok(()),
            task => Err(task.to_string()),
        });
        trio.nodes[0].kill();
        for (name, _) in jobs {
            printed(&trio, name, "200000");
        }
        trio.nodes[0].start();

        for thread in waiting {
            let said = thread.join().expect("it has not panicked");
            assert_eq!(said.code, 0, "{}", said.err);
            assert!(said.out.lines().eq((0..=200_001).map(|row| row.to_string())), "{}", said.err);
        }
    }
}
