//! `--replicas MIN-MAX` under load.

use crate::trio::Trio;
use rc_rig::served::SERVING;
use rc_rig::shell::Workplace;

/// Answers each line after a moment, with the key of its replica.
const SERVER: &str = r#"
import os, socketserver, time
class Handler(socketserver.StreamRequestHandler):
    def handle(self):
        for _ in self.rfile:
            time.sleep(0.2)
            self.wfile.write(os.environ["RC_REPLICA"].encode() + b"\n")
socketserver.ThreadingTCPServer(("", 8000), Handler).serve_forever()
"#;

/// Asks until the second replica answers, and uses that connection again after the replica has stopped taking new ones.
const CLIENT: &str = r#"
import socket, time
def ask(stream):
    stream.sendall(b"\n")
    return stream.recv(999).endswith(b"/1\n")
def connect():
    return socket.create_connection(("web", 8000))
while not ask(lasting := connect()):
    lasting.close()
time.sleep(60)
others = [connect() for _ in range(4)]
assert not any(map(ask, others)) and ask(lasting)
"#;

mod slow {
    use super::*;

    #[test]
    #[ignore = "takes two minutes"]
    fn a_replica_comes_with_the_load_and_goes_after_its_last_connection() {
        let trio = Trio::start(&SERVING);
        let place = Workplace::new(&trio.nodes[0]);
        std::fs::write(place.here.join("server.py"), SERVER).unwrap();
        std::fs::write(place.here.join("client.py"), CLIENT).unwrap();
        place.fails("rc-node serve add web --replicas 1-3 -- true", "only with a `port`");
        place.fails("rc-node serve add web --replicas 1-3 --port 1 --here -- true", "has a volume");

        place.ok("rc-node serve add web --port 8000 --replicas 1-2 --idle 5s --in server.py -- python3 server.py");
        let client =
            place.command("rc-node exec --timeout 3m --connect web --in client.py -- python3 client.py").status();
        assert!(client.unwrap().success());
        place.ok("until rc-node serve ls | grep -q 1/1-2; do sleep 1; done");
    }
}
