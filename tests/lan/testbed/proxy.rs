//! Lets the first host reach the sources of packages, through the machine's own network.

use crate::testbed::lan::{Lan, NAMES};
use rc_rig::device::Device;
use std::io::{BufRead, BufReader};
use std::process::{Child, Command, Stdio};

/// An HTTP proxy that listens on the loopback of the network namespace in its argument, and connects from that of the
/// machine. Prints its port, and ends with its input.
const PROXY: &str = r#"
import contextlib, ctypes, os, socket, sys, threading
def enter(namespace): assert ctypes.CDLL(None).setns(namespace, 0) == 0
def start(work, *args): threading.Thread(target=work, args=args, daemon=True).start()
def copy(source, sink):
    with contextlib.suppress(OSError):
        while data := source.recv(1 << 16): sink.sendall(data)
        sink.shutdown(socket.SHUT_WR)
def serve(client):
    head = client.makefile("rb", 0)
    request = head.readline()
    method, target, _ = request.decode().split()
    if method == "GET":
        # apt uses plain HTTP, with one connection for each mirror.
        server = socket.create_connection((target.split("/")[2], 80))
        server.sendall(request)
    else:
        while head.readline().strip(): pass
        assert method == "CONNECT" and target.endswith(":443"), target
        server = socket.create_connection((target[:-4], 443))
        client.sendall(b"HTTP/1.1 200 OK\r\n\r\n")
    start(copy, client, server)
    copy(server, client)
def accept():
    while True: start(serve, listener.accept()[0])
machine = os.open("/proc/self/ns/net", os.O_RDONLY)
enter(os.open("/run/netns/" + sys.argv[1], os.O_RDONLY))
listener = socket.create_server(("127.0.0.1", 0))
enter(machine)
start(accept)
print(listener.getsockname()[1], flush=True)
sys.stdin.read()
"#;

/// Opens a proxy on the first host. Returns its process, which ends when it is dropped, and the variable that names it.
pub fn open_proxy(lan: &Lan) -> (Child, String) {
    let mut proxy = Command::new("python3");
    proxy.args(["-c", PROXY, &lan.net.host(0)]).stdin(Stdio::piped()).stdout(Stdio::piped());
    let (mut proxy, mut port) = (proxy.spawn().expect("it starts"), String::new());
    BufReader::new(proxy.stdout.take().expect("piped")).read_line(&mut port).expect("a pipe");
    (proxy, format!("https_proxy=http://127.0.0.1:{}", port.trim()))
}

/// Gives the node of the first host a proxy, which ends when the returned process is dropped.
pub fn connect_first_host(lan: &mut Lan) -> Child {
    let (proxy, variable) = open_proxy(lan);
    let login = [lan.hosts[0].login(), vec![variable.replace("https_", "http_"), variable]].concat();
    lan.devices[0] = Device::new(lan.dir.path(), NAMES[0], &login.iter().map(String::as_str).collect::<Vec<_>>());
    lan.devices[0].program = "rc-node".into();
    proxy
}
