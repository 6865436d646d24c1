//! Commands that reach services: `--connect` and `serve exec`. Also the surroundings that servers expect.

use crate::differential::number;
use crate::trio::{Trio, device};
use rc_rig::sandbox_level::at_level;
use rc_rig::served::SERVING;
use rc_rig::shell::Workplace;

/// `serve` answers each line with its first argument and all lines so far. `ask` sends a line, and `tell` does not wait.
const PROGRAM: &str = r#"
import os, socket, sys
if sys.argv[1] == "serve":
    server, lines = socket.create_server(("127.0.0.1", int(os.environ["PORT"]))), [sys.argv[2]]
    while connection := server.accept()[0]:
        lines += connection.makefile().readline().split()
        connection.send(" ".join(lines).encode())
        connection.close()
host, port = sys.argv[2].split(":")
is_listed = host.startswith("127.") or host in open("/etc/hosts").read().split()
assert is_listed or len(open("/proc/self/net/route").readlines()) <= 1, "this would ask the machine's name server"
connection = socket.create_connection((host, int(port)))
connection.send(" ".join(sys.argv[3:]).encode() + b"\n")
if sys.argv[1] == "ask":
    print(connection.makefile().read())
"#;

fn serve(place: &Workplace<'_>, name: &str, flags: &str) -> String {
    std::fs::write(place.here.join("p.py"), PROGRAM).expect("room");
    place.ok(&format!("rc-node serve add {name} --in p.py {flags} -- python3 p.py serve {name} 2>&1"))
}

#[test]
#[ignore = "needs Python and sandbox level 2"]
fn a_command_reaches_the_services_that_it_names_and_no_other() {
    rc_rig::needs!(Python);
    let trio = Trio::start(&SERVING);
    rc_rig::needs!(SandboxLevel(2, trio.nodes[0].sandbox_level()));
    let place = Workplace::new(&trio.nodes[0]);
    let [near, far] = [0, 1].map(|node| format!("--only-device {}", trio.nodes[node].name));
    assert!(serve(&place, "db", &format!("--port 80 {far}")).ends_with("rc-node forward db\n"));
    // A command that escaped its network would reach only this test at that port.
    let outside = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
    let port = outside.local_addr().expect("an address").port();
    serve(&place, "other", &format!("--port {port} {near}"));

    let exec = |flags: &str, words: &str| format!("rc-node exec {near} --in p.py {flags} -- python3 p.py {words}");
    assert_eq!(place.ok(&exec("--connect db", "ask db:80 a")), "db a\n");
    assert_eq!(place.ok(&exec("--connect other,db:99", "ask db:99")), "db a\n");
    assert_eq!(place.ok(&exec("--connect db --allow-network", "ask '{db.host}:{db.port}'")), "db a\n");
    assert_eq!(place.ok("rc-node map -k --in p.py --connect db 'python3 p.py ask {db} {}' ::: b"), "db a b\n");
    let [other, reordered] =
        ["other,db", "db,other"].map(|list| place.ok(&format!("rc-node exec --connect {list} -- printf '{{other}}'")));
    assert_eq!(other, reordered);
    for address in ["other", "127.0.0.1", "db"].map(|host| format!("{host}:{port}")).into_iter().chain([other]) {
        place.fails(&exec("--connect db", &format!("ask {address}")), "in create_connection");
    }

    // The last words of a command arrive, although it has ended.
    place.ok(&exec("--connect db", "tell db:80 c"));
    place.ok(&format!(
        "for try in $(seq 50); do {} | grep 'b c' && exit; done; false",
        exec("--connect db", "ask db:80")
    ));

    place.fails(&exec("--connect othr", ""), "did you mean \"other\"");
    place.fails("rc-node serve add web --port 80 --connect db -- true", "--connect db:81");
    place.ok("rc-node serve add early -d --connect late -- sleep 999");
    serve(&place, "late", "--port 82");
    place.ok("rc-node serve add early --connect late -- sleep 999");
}

#[test]
#[ignore = "needs Python and bash"]
fn the_first_connection_succeeds_at_every_sandbox_level() {
    rc_rig::needs!(Python, Program("bash"));
    for level in 0..=2 {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let mut node = device(&dir, "attic", &SERVING);
        node.prefix = at_level(level);
        node.start();
        let (place, network) = (Workplace::new(&node), if node.sandbox_level() < 2 { "--allow-network" } else { "" });
        serve(&place, "db", &format!("--port 8000 {network}"));

        let count = number("RC_DIFFERENTIAL_CASES", 10);
        let connects = "bash -c 'exec 3<>/dev/tcp/{db.host}/{db.port} && echo >&3 && grep db <&3'";
        place.ok(&format!(
            "rc-node batch submit --array 1-{count} --max-retries 0 --wait --connect db {network} -- {connects}"
        ));
    }
}

#[test]
#[ignore = "needs Python"]
fn a_command_beside_a_service_has_its_files_secrets_and_port() {
    rc_rig::needs!(Python);
    let trio = Trio::start(&SERVING);
    let (place, other) = (Workplace::new(&trio.nodes[0]), Workplace::new(&trio.nodes[2]));
    let network = if trio.nodes[0].sandbox_level() < 2 { "--allow-network" } else { "" };
    place.ok(&format!("echo sesame | rc-node secret set KEY --for {}", trio.nodes[1].name));
    serve(&place, "db", &format!("--port 8000 --volume db:data --secret KEY --env MODE=on {network}"));

    let script = "echo $MODE ${#KEY} > data/seen; python3 p.py ask 127.0.0.1:$PORT hello; cat";
    assert_eq!(place.ok(&format!("echo typed | rc-node serve exec db -i -- sh -c '{script}'")), "db hello\ntyped\n");
    assert!(!place.ok("rc-node serve exec db -- printenv KEY").contains("sesame"));
    assert_eq!(place.run("rc-node serve exec db -- no-such-program").code, 127);
    assert_eq!(place.run("rc-node serve exec db -- sh -c 'exit 3'").code, 3);
    assert_eq!(place.ok("rc-node volume get db copy; cat copy/seen"), "on 6\n");

    other.fails("rc-node serve exec db -- true", "KEY");
    let replica = &trio.nodes[0].json(&["serve", "show", "db"])["tasks"][0];
    let payload = serde_json::json!({ "command": "env", "beside": replica["task_id"] });
    let line = format!(
        "rc-node submit command --wait --max-retries 0 --only-device {} --payload '{payload}'",
        replica["device"]
    );
    other.fails(&line, "could read the secret KEY");

    let outlived =
        "rc-node serve exec db -- sh -c 'echo begun; exec sleep 999' | (read line; rc-node serve restart db)";
    assert!(place.run(outlived).err.contains("the replica of its service has ended"));
}

#[test]
#[ignore = "takes long"]
fn a_program_gets_its_time_to_stop_and_a_kill_is_reported() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut node = device(&dir, "attic", &SERVING);
    node.start();
    let place = Workplace::new(&node);
    let restart = |time: &str, seconds: u32| {
        let script = format!(
            "trap \"sleep {seconds}; echo saved >> data/log; exit\" TERM; touch data/up; while :; do sleep 0.1; done"
        );
        let add = format!("rc-node serve add s{time} --volume v{time}:data --stop-timeout {time} -- sh -c '{script}'");
        place.ok(&format!("{add}; rc-node serve exec s{time} -- sh -c 'until [ -e data/up ]; do sleep 0.1; done'"));
        place.ok(&format!("rc-node serve restart s{time} 2>&1; rc-node serve exec s{time} -- ls data"))
    };

    let said = restart("1s", 5);
    assert!(said.ends_with("1.0 s after SIGTERM, and was killed; --stop-timeout gives it longer\nup\n"), "{said}");
    let said = restart("1m", 11);
    assert!(said.ends_with("s1m is ready on attic\nlog\nup\n"), "{said}");
}

#[test]
#[ignore = "needs Python and sandbox level 2"]
fn a_command_can_look_up_its_own_host_name() {
    rc_rig::needs!(Python);
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut node = device(&dir, "attic", &SERVING);
    node.start();
    rc_rig::needs!(SandboxLevel(2, node.sandbox_level()));

    let hosts = Workplace::new(&node)
        .ok("rc-node exec --allow-network -- sh -c 'grep -w $(uname -n) /etc/hosts && cat /etc/hosts'");
    assert!(hosts.contains(&std::fs::read_to_string("/etc/hosts").unwrap_or_default()), "{hosts}");
    Workplace::new(&node)
        .ok("rc-node exec --allow-network -- python3 -c 'import socket; socket.gethostbyname(socket.gethostname())'");
}
