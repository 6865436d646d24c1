//! Services: replicas that stay, move and are replaced, as seen through a forwarded port.

mod beside;
mod better_devices;
pub(crate) mod connect;
mod failures;
pub(crate) mod kept_folders;
mod load;
mod servers;

use crate::trio::{NAMES, PATIENCE, Trio, device};
use rc_rig::device::Device;
use rc_rig::served::{OpenForward, SERVING, add_web, must, ready_on, web_until};
use rc_rig::wait::until;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;
use tempfile::TempDir;

/// A connection that the program has answered.
#[derive(Debug)]
pub struct OpenCall {
    device: String,
    pub word: String,
    /// Differs between the starts of a program.
    run: String,
    stream: BufReader<TcpStream>,
}

impl OpenCall {
    /// For `/echo`: sends a line and reads it back.
    fn echoes(&mut self) -> bool {
        let mut line = String::new();
        self.stream.get_mut().write_all(b"ping\n").is_ok()
            && self.stream.read_line(&mut line).is_ok()
            && line == "ping\n"
    }
}

fn request(address: &str, path: &str) -> io::Result<TcpStream> {
    let mut stream = TcpStream::connect(address)?;
    stream.set_read_timeout(Some(PATIENCE))?;
    stream.write_all(format!("GET {path} HTTP/1.0\r\n\r\n").as_bytes()).map(|()| stream)
}

fn answer(stream: TcpStream) -> io::Result<OpenCall> {
    let (mut stream, mut line) = (BufReader::new(stream), String::new());
    stream.read_line(&mut line)?;
    let words: Vec<_> = line.split_whitespace().map(str::to_owned).collect();
    let [device, word, run] = words.try_into().map_err(|_| io::Error::other(format!("the answer is {line:?}")))?;
    Ok(OpenCall { device, word, run, stream })
}

#[track_caller]
fn call(address: &str, path: &str) -> OpenCall {
    request(address, path).and_then(answer).expect("an answer")
}

/// One open connection to each of these devices, in this order. A replica that is slow to accept is passed over, and one
/// that was closed counts for a moment longer, so a busy machine may need several tries.
#[track_caller]
fn one_on_each(address: &str, devices: &[impl AsRef<str>]) -> Vec<OpenCall> {
    let spread = || {
        let mut open: Vec<_> = devices.iter().map(|_| call(address, "/echo")).collect();
        open.sort_by_key(|call| call.device.clone());
        let is_spread = open.iter().map(|call| call.device.as_str()).eq(devices.iter().map(AsRef::as_ref));
        if is_spread { Ok(open) } else { Err(format!("{open:?}")) }
    };
    until("each connection goes to a replica with the fewest", PATIENCE, spread).0
}

/// Makes about 50 connections a second during `change`; all must be answered.
fn without_a_failure(address: &str, change: impl FnOnce()) {
    struct SetOnDrop<'a>(&'a AtomicBool);
    impl Drop for SetOnDrop<'_> {
        fn drop(&mut self) {
            self.0.store(true, Relaxed);
        }
    }
    let is_over = AtomicBool::new(false);
    std::thread::scope(|scope| {
        for _ in 0..2 {
            scope.spawn(|| {
                while !is_over.load(Relaxed) {
                    call(address, "/");
                    std::thread::sleep(Duration::from_millis(35));
                }
            });
        }
        let _over = SetOnDrop(&is_over);
        change();
    });
}

fn alone(flags: &[&str]) -> (Device, TempDir) {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut node = device(&dir, NAMES[0], flags);
    node.start();
    (node, dir)
}

fn index_of(name: &str) -> usize {
    NAMES.iter().position(|known| *known == name).expect("one of three")
}

#[test]
#[ignore = "needs Python"]
fn an_update_and_a_drain_fail_no_connection_and_a_kill_only_the_open_ones() {
    rc_rig::needs!(Python);
    let mut trio = Trio::start(&SERVING);
    let attic = &trio.nodes[0];
    must(attic, &add_web(attic, "one", &["--replicas", "2", "--ready", "/health"]));
    let forward = OpenForward::on(attic);
    without_a_failure(&forward.address, || {
        must(attic, &add_web(attic, "two", &["--ready", "/health"]));
        let first = ready_on(attic, 2);
        assert_eq!(call(&forward.address, "/").word, "two");
        must(attic, &["peers", "drain", &first[0]]);
        until("the replica has moved", PATIENCE, || {
            let now = ready_on(attic, 2);
            if now.contains(&first[0]) { Err(format!("{now:?}")) } else { Ok(()) }
        });
        must(attic, &["peers", "undrain", &first[0]]);
    });
    drop(forward);

    let devices = ready_on(attic, 2);
    let (victim, spare) =
        (index_of(&devices[0]), (0..3).find(|at| !devices.contains(&NAMES[*at].into())).expect("one"));
    assert_eq!(ready_on(&trio.nodes[spare], 2), devices);
    let forward = OpenForward::on(&trio.nodes[spare]);
    let mut open = one_on_each(&forward.address, &devices);
    trio.nodes[victim].kill();
    without_a_failure(&forward.address, || {
        web_until(&trio.nodes[spare], "the spare device serves", |view| {
            view["ready_replicas"] == 2 && view["tasks"].to_string().contains(NAMES[spare])
        });
    });
    assert_eq!(Vec::from_iter(open.iter_mut().map(OpenCall::echoes)), [false, true]);
}

#[test]
#[ignore = "needs Python"]
fn a_service_with_its_files_runs_down_to_the_last_device_and_after_its_restart() {
    rc_rig::needs!(Python);
    let (mut trio, site) = (Trio::start(&SERVING), tempfile::tempdir().expect("a temporary directory"));
    std::fs::write(site.path().join("word"), vec![b'w'; 300_000]).expect("room");
    let mut add = add_web(&trio.nodes[0], "$(wc -c <word)", &["--in", "word"]);
    add.splice(add.len() - 5.., ["sh", "-c", "exec python3 -c \"$0\" $PORT $(wc -c <word)", rc_rig::served::SERVER]);
    assert!(trio.nodes[0].command(&add).current_dir(site.path()).status().expect("it starts").success());
    let holder = index_of(&ready_on(&trio.nodes[0], 1)[0]);
    let last = if holder == 2 { 1 } else { 2 };
    ready_on(&trio.nodes[last], 1);
    until("the last device has the file", PATIENCE, || {
        let blobs = trio.nodes[last].get("/v1/blobs")?.to_string();
        if blobs.contains("300000") { Ok(()) } else { Err(blobs) }
    });
    let forward = OpenForward::on(&trio.nodes[last]);
    (0..3).filter(|at| *at != last).for_each(|at| trio.nodes[at].kill());
    // The connection waits for the new replica.
    let first = call(&forward.address, "/");
    assert_eq!([first.device.as_str(), &first.word], [NAMES[last], "300000"]);

    trio.nodes[last].kill();
    trio.nodes[last].start();
    ready_on(&trio.nodes[last], 1);
    let (again, _) =
        until("the port opens again", PATIENCE, || request(&forward.address, "/").map_err(|it| it.to_string()));
    assert_ne!(answer(again).expect("an answer").run, first.run);
}

#[test]
#[ignore = "needs Python"]
fn connections_go_to_the_replica_with_the_fewest_and_carry_bytes_both_ways() {
    rc_rig::needs!(Python);
    let trio = Trio::start(&SERVING);
    let attic = &trio.nodes[0];
    let said = must(attic, &add_web(attic, "one", &["--replicas", "4"]));
    assert!(said.contains("3 of 4 replicas: each suitable device already has a replica"), "{said}");
    let forward = OpenForward::on(attic);
    let mut open: Vec<_> = (0..3).flat_map(|_| one_on_each(&forward.address, &NAMES)).collect();
    let bytes: Vec<_> = (0..3_000_000_u32).map(|at| (at % 251) as u8).collect();
    for call in open.iter_mut().filter(|call| call.device != "cellar") {
        assert!(call.echoes());
        let (mut sender, mut echoed) = (call.stream.get_ref().try_clone().expect("a socket"), Vec::new());
        std::thread::scope(|scope| {
            scope.spawn(|| {
                sender.write_all(&bytes).and_then(|()| sender.shutdown(Shutdown::Write)).expect("it is sent")
            });
            call.stream.read_to_end(&mut echoed).expect("a clean end");
        });
        assert!(echoed == bytes, "{} bytes came back", echoed.len());
    }
    let later = [(); 2].map(|()| one_on_each(&forward.address, &NAMES[..2]));

    // A removed service lets its connections end.
    must(attic, &["serve", "rm", "web"]);
    assert!(open.iter_mut().filter(|call| call.device == "cellar").all(OpenCall::echoes));
    drop((open, later));
    until("no replica is left", PATIENCE, || {
        let tasks = attic.json(&["ps", "--status", "running"]);
        if tasks == serde_json::json!([]) { Ok(()) } else { Err(tasks.to_string()) }
    });
    until("another device lists no service", PATIENCE, || {
        let services = trio.nodes[1].json(&["serve", "ls"]);
        if services == serde_json::json!([]) { Ok(()) } else { Err(services.to_string()) }
    });
}

#[test]
#[ignore = "needs Python"]
fn idle_connections_make_room_for_a_new_one() {
    rc_rig::needs!(Python);
    let trio = Trio::start(&SERVING);
    let attic = &trio.nodes[0];
    must(attic, &add_web(attic, "one", &["--only-devices", "barn"]));
    let forward = OpenForward::on(attic);
    let mut idle: Vec<_> = (0..128).map(|_| call(&forward.address, "/echo")).collect();
    assert_eq!(call(&forward.address, "/").word, "one");
    assert!(!idle[0].echoes() && idle[127].echoes());
}

#[test]
#[ignore = "needs Python"]
fn an_idle_program_is_stopped_and_the_next_connection_starts_it() {
    rc_rig::needs!(Python);
    let (node, _dir) = alone(&[&SERVING[..], &["--forward", "web:127.0.0.1:0"]].concat());
    let (address, _) = until("the port of the setting is open", PATIENCE, || {
        let log = node.log();
        let line =
            log.split_inclusive('\n').find(|line| line.contains("forwarding connections") && line.ends_with('\n'));
        line.and_then(|line| Some(line.split_once("address=")?.1.trim().to_owned())).ok_or_else(|| log.clone())
    });
    let early = request(&address, "/").expect("the port is open before the service exists");
    must(&node, &add_web(&node, "one", &["--idle", "1s"]));
    let first = answer(early).expect("an answer").run;
    web_until(&node, "it is idle", |view| view["tasks"][0]["state"] == "idle");
    assert_ne!(call(&address, "/").run, first);

    must(&node, &["serve", "scale", "web", "0"]);
    web_until(&node, "it has no replica", |view| view["tasks"] == serde_json::json!([]));
    let waiting = request(&address, "/").expect("the port is open");
    must(&node, &["serve", "scale", "web", "1"]);
    assert_eq!(answer(waiting).expect("an answer").word, "one");
}

#[test]
#[ignore = "needs Python and sandbox level 2"]
fn a_replica_has_a_network_of_its_own_unless_it_asks_for_more() {
    rc_rig::needs!(Python);
    let (node, _dir) = alone(&SERVING);
    rc_rig::needs!(SandboxLevel(2, node.sandbox_level()));
    // The program can listen on this port only in another network.
    let taken = TcpListener::bind("127.0.0.1:0").expect("a port");
    let port = taken.local_addr().expect("an address").port().to_string();
    let add = |flags: &[&str], port_word: &str| {
        let program = ["--", "python3", "-c", rc_rig::served::SERVER, port_word, "{port}"];
        must(&node, &[&["serve", "add", "web", "--port", &port], flags, &program].concat());
    };
    add(&[], &port);
    let forward = OpenForward::on(&node);
    assert_eq!(call(&forward.address, "/").word, port);
    let refused = node.say(&["forward", "web"]);
    assert!(refused.code != 0 && refused.err.contains(&format!("cannot listen on 127.0.0.1:{port}")), "{refused:?}");

    add(&["--allow-network"], "{port}");
    let chosen = call(&forward.address, "/").word;
    assert_ne!(chosen, port);
    assert_eq!(call(&format!("127.0.0.1:{chosen}"), "/").word, chosen);

    let address = forward.address.clone();
    drop(forward);
    until("the port has closed with the command", PATIENCE, || {
        TcpListener::bind(&address).map_err(|it| it.to_string())
    });
}

#[test]
#[ignore = "needs Python"]
fn replicas_run_only_where_and_while_the_owner_allows_it() {
    rc_rig::needs!(Python);
    let trio = Trio::start_with(&[], |node| {
        node.flags.extend(
            if node.name == "attic" { ["--allow", "command,network_access"] } else { SERVING }.map(String::from),
        );
    });
    let attic = &trio.nodes[0];
    let refused = attic.say(&add_web(attic, "one", &["--only-devices", "attic"]));
    assert!(refused.code == 7 && refused.err.contains("serve"), "{refused:?}");
    must(attic, &add_web(attic, "one", &[]));
    let forward = OpenForward::on(attic);
    let first = call(&forward.address, "/").device;
    must(&trio.nodes[index_of(&first)], &["policy", "pause"]);
    web_until(attic, "it has moved", |view| {
        view["ready_replicas"] == 1 && view["tasks"][0]["device"] != first.as_str()
    });
    assert_eq!(index_of(&call(&forward.address, "/").device), 3 - index_of(&first));
}
