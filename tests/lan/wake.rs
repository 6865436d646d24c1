//! The example that wakes a sleeping desktop when tasks wait.

use crate::testbed::lan::{Lan, PATIENCE};
use crate::testbed::net::{Family, mac};
use rc_rig::wait::until;
use std::path::Path;

/// Writes the first packet that reaches the port of Wake-on-LAN, in hexadecimal.
const RECEIVER: &str = r#"
import socket
port = socket.socket(type=socket.SOCK_DGRAM)
port.bind(("", 9))
open("/tmp/listening", "w")
packet = port.recv(999)
open("/tmp/packet", "w").write(packet.hex())
"#;

#[test]
#[ignore = "needs root, the tools of a LAN and wakeonlan"]
fn waiting_tasks_wake_the_desktop() {
    rc_rig::needs!(Program("wakeonlan"));
    let mut lan = Lan::new(2, Family::Both);
    lan.devices[0].flags.extend(["--max-concurrent-tasks", "1"].map(str::to_owned));
    lan.start(&[0]);
    let (laptop, desktop) = (&lan.hosts[0], &lan.hosts[1]);
    let read = |path: &str| std::fs::read_to_string(desktop.path(path)).map_err(|error| error.to_string());

    desktop.write("/tmp/receive.py", RECEIVER);
    desktop.run_as_root("python3 /tmp/receive.py >/dev/null 2>&1 &");
    until("the desktop listens", PATIENCE, || read("/tmp/listening"));

    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("../examples/wake/wake.sh");
    laptop.write("wake.sh", std::fs::read(script).unwrap());
    laptop.run(&format!("sh wake.sh {} 10.77.0.255 >wake.log 2>&1 &", mac(1)));
    laptop.run("for n in $(seq 20); do rc-node submit sleep -p duration=600; done");

    let magic_packet = "ff".repeat(6) + &mac(1).replace(':', "").repeat(16);
    until("the packet arrives", 2 * PATIENCE, || match read("/tmp/packet")? {
        packet if packet == magic_packet => Ok(()),
        packet => Err(packet),
    });
}
