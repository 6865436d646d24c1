//! Tasks that run until the test lets them end, so that no test depends on how long a task takes. Each task waits for
//! the answer of a server that belongs to the test.

use rc_rig::device::Device;
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Condvar, Mutex};

/// Flags that allow a node to send requests to the server.
pub const FLAGS: [&str; 4] = ["--allow", "http_request", "--http-allow", "127.0.0.1"];

/// A server that answers no request until it is opened, and every request from then on.
pub struct Gate {
    url: String,
    open: Arc<(Mutex<bool>, Condvar)>,
}

impl Gate {
    pub fn new() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let url = format!("url=http://{}/", listener.local_addr().expect("an address"));
        let gate = Self { url, open: Arc::default() };
        let open = Arc::clone(&gate.open);
        // The thread ends with the test's process.
        std::thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let open = Arc::clone(&open);
                std::thread::spawn(move || answer(stream, &open));
            }
        });
        gate
    }

    /// Submits a task that runs until the gate is open.
    pub fn submit(&self, node: &Device, more: &[&str]) -> String {
        node.submit(&[&["http_request", "-p", &self.url, "-p", "timeout=300"], more].concat())
    }

    /// Lets all waiting and later tasks end.
    pub fn open(&self) {
        *self.open.0.lock().expect("not poisoned") = true;
        self.open.1.notify_all();
    }
}

fn answer(mut stream: TcpStream, (open, opened): &(Mutex<bool>, Condvar)) {
    // The device may have closed the connection, because its task was stopped.
    let _ = stream.read(&mut [0; 4096]);
    let closed = open.lock().expect("not poisoned");
    drop(opened.wait_while(closed, |open| !*open).expect("not poisoned"));
    let _ = stream.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok");
}
