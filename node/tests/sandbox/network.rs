//! No access to the network or to sockets of other processes on the device.

use std::net::{TcpListener, UdpSocket};
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixListener};

use super::cell::{SandboxRig, all_refused, attack, cells, eventually, open, quick, token};
use rc_node::ErrorClass;
use rc_node::handlers::TaskHandler;
use rc_node_model::task::limits::{SandboxOptions, TaskLimits};
use rc_node_runner::handlers::command::CommandGrants;
use rc_node_sandbox::SandboxTier;

#[tokio::test]
#[ignore = "needs Python and sandbox level 2"]
async fn no_socket_reaches_anybody() {
    for cell in cells().await {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        listener.set_nonblocking(true).unwrap();
        let port = listener.local_addr().unwrap().port();
        let udp = UdpSocket::bind("127.0.0.1:0").unwrap();
        udp.set_nonblocking(true).unwrap();
        let udp_port = udp.local_addr().unwrap().port();
        let name = format!("rc-node-{}", token());
        let abstract_listener = UnixListener::bind_addr(&SocketAddr::from_abstract_name(&name).unwrap()).unwrap();
        abstract_listener.set_nonblocking(true).unwrap();
        let path = cell.outside.join("socket");
        let path_listener = UnixListener::bind(&path).unwrap();
        path_listener.set_nonblocking(true).unwrap();
        open(&path, 0o777);
        let path = path.display();
        let mut seen = cell
            .attack(&format!(
                r#"
def unix(address, kind=socket.SOCK_STREAM):
    s = socket.socket(socket.AF_UNIX, kind); s.connect(address)
attempt("tcp", lambda: socket.create_connection(("127.0.0.1", {port}), 2))
attempt("tcp6", lambda: socket.create_connection(("::1", {port}), 2))
attempt("mapped", lambda: socket.create_connection(("::ffff:127.0.0.1", {port}), 2))
attempt("udp", lambda: socket.socket(socket.AF_INET, socket.SOCK_DGRAM).sendto(b"x", ("127.0.0.1", {udp_port})))
attempt("listen", lambda: socket.create_server(("0.0.0.0", 0)))
attempt("raw", lambda: socket.socket(socket.AF_INET, socket.SOCK_RAW, 1))
attempt("sctp", lambda: socket.socket(socket.AF_INET, socket.SOCK_SEQPACKET))
attempt("mptcp", lambda: socket.socket(socket.AF_INET, socket.SOCK_STREAM, 262))
attempt("packet", lambda: socket.socket(socket.AF_PACKET, socket.SOCK_RAW, 3))
attempt("netlink", lambda: socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, 15))
def interfaces():
    call(libc.getifaddrs, ctypes.byref(ctypes.c_void_p()))
    if socket.if_nameindex()[0] != (1, "lo"): raise ValueError
def change_interface():
    import struct
    s = socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, 0)
    s.send(struct.pack("IHHIIHHiII", 32, 19, 5, 1, 0, 0, 0, 1, 1, 1))
    if code := struct.unpack_from("i", s.recv(100), 16)[0]: raise OSError(-code, "")
attempt("interfaces", interfaces)
attempt("change an interface", change_interface)
attempt("vsock", lambda: socket.socket(40, socket.SOCK_STREAM))
attempt("alg", lambda: socket.socket(38, socket.SOCK_SEQPACKET))
attempt("abstract", lambda: unix("\0{name}"))
attempt("path", lambda: unix("{path}"))
attempt("io_uring", lambda: call(libc.syscall, ctypes.c_long(425), ctypes.c_long(8), ctypes.create_string_buffer(256)))
attempt("high half", lambda: call(libc.syscall, ctypes.c_long(41), ctypes.c_long(16 | 1 << 32), ctypes.c_long(2), ctypes.c_long(15)))
"#
            ))
            .await;
        let has_loopback = cell.tier == SandboxTier::Namespaces;
        for own in ["udp", "listen", "interfaces"] {
            assert_eq!(seen.remove(own).unwrap(), if has_loopback { "done" } else { "EACCES" });
        }
        all_refused(cell.tier, &seen, 15);
        assert!(udp.recv(&mut [0]).is_err(), "somebody sent a datagram");
        assert!(listener.accept().is_err(), "somebody connected");
        assert!(abstract_listener.accept().is_err(), "somebody connected");
        assert!(path_listener.accept().is_err(), "somebody connected");
        assert_eq!(seen["io_uring"], "EPERM");
        assert_eq!((&*seen["sctp"], &*seen["tcp"]), ("EACCES", if has_loopback { "ECONNREFUSED" } else { "EACCES" }));
    }
}

#[tokio::test]
#[ignore = "needs Python and sandbox level 2"]
async fn a_command_has_a_loopback_of_its_own_at_level_2() {
    for cell in cells().await {
        if cell.tier != SandboxTier::Namespaces {
            continue;
        }
        // The same port outside is this test's, too.
        let outside = TcpListener::bind("127.0.0.1:0").unwrap();
        let with_port = |script: &str| format!("port = {}{script}", outside.local_addr().unwrap().port());
        let hold = r#"
held = socket.create_server(("127.0.0.1", port)), socket.socket(socket.AF_UNIX)
held[1].bind("\0name"); held[1].listen()
print("ready", flush=True); time.sleep(1000)
"#;
        let own = r#"
import multiprocessing
def talk(bound, name, family=socket.AF_INET):
    with socket.create_server((bound, port), family=family) as server:
        socket.create_connection((name, port)).send(b"x")
        if server.accept()[0].recv(1) != b"x": raise ValueError
attempt("other's port", lambda: socket.create_connection(("127.0.0.1", port)))
attempt("other's name", lambda: socket.socket(socket.AF_UNIX).connect("\0name"))
attempt("address", lambda: talk("127.0.0.1", "127.0.0.1"))
attempt("localhost", lambda: talk("localhost", "localhost"))
assert socket.gethostname() in open("/etc/hosts").read().split(), "this would ask a name server"
attempt("host name", lambda: talk("0.0.0.0", socket.gethostname()))
attempt("manager", lambda: multiprocessing.Manager().list([1]).pop())
if os.path.exists("/proc/net/if_inet6") and open("/proc/net/if_inet6").read():
    attempt("version 6", lambda: talk("::1", "::1", socket.AF_INET6))
"#;
        let ctx = cell.ctx(quick());
        let beside = async {
            eventually("the other one listens", async || ctx.captured().0.text().contains("ready")).await;
            let seen = cell.attack(&with_port(own)).await;
            ctx.cancel_token().cancel();
            seen
        };
        let (_, seen) = tokio::join!(cell.handler.execute(ctx.clone(), attack(&with_port(hold))), beside);
        assert!(seen.len() >= 6, "{seen:?}");
        for (name, result) in &seen {
            assert_eq!(result, if name.starts_with("other's") { "ECONNREFUSED" } else { "done" }, "{name}");
        }
    }
}

#[tokio::test]
#[ignore = "needs Python and sandbox level 2"]
async fn a_pair_of_sockets_inside_still_works() {
    for cell in cells().await {
        let seen = cell
            .attack(
                r#"
def pair():
    a, b = socket.socketpair()
    a.send(b"x")
    if b.recv(1) != b"x": raise ValueError
attempt("pair", pair)
"#,
            )
            .await;
        assert_eq!(seen["pair"], "done", "{}", cell.tier.text());
    }
}

#[tokio::test]
#[ignore = "needs Python and sandbox level 2"]
async fn a_task_that_asks_and_is_granted_reaches_the_network() {
    rc_rig::needs!(Python);
    let grants = CommandGrants { network: true, ..CommandGrants::default() };
    for tier in [SandboxTier::Namespaces, SandboxTier::Filters] {
        let cell = SandboxRig::new(tier, grants.clone()).await;
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        let connect = format!(r#"attempt("tcp", lambda: socket.create_connection(("127.0.0.1", {port}), 2))"#);
        let asks = SandboxOptions { allow_network: Some(true), ..SandboxOptions::default() };
        let limits = TaskLimits { sandbox: asks.clone(), ..TaskLimits::default() };
        let (_, done) = cell.run_with(limits.clone(), attack(&connect)).await;
        assert_eq!(done.unwrap()["stdout"], "tcp: done\n");
        assert_ne!(cell.attack(&connect).await["tcp"], "done", "one that does not ask, beside it");

        let strict = SandboxRig::new(tier, CommandGrants::default()).await;
        let (_, done) = strict.run_with(limits, attack(&connect)).await;
        assert_eq!(done.unwrap_err().class, ErrorClass::PermissionDenied);
    }
}
