//! A web server on loopback that records what is posted to it.

use crate::wait::{PATIENCE, until};
use serde_json::Value;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::atomic::{AtomicU16, Ordering};
use std::sync::{Arc, Mutex};

/// The secret part of the address.
pub const TOKEN: &str = "t0ken-3f9c1a";

/// The server, which runs until the test program ends.
#[derive(Clone)]
pub struct WebhookReceiver {
    address: SocketAddr,
    status: Arc<AtomicU16>,
    taken: Arc<Mutex<Vec<Value>>>,
}

impl WebhookReceiver {
    /// Listens on a free port.
    pub fn start() -> Self {
        Self::serve(TcpListener::bind("127.0.0.1:0").expect("a port"))
    }

    /// Answers on this socket, until somebody shuts it down.
    pub fn serve(listener: TcpListener) -> Self {
        let address = listener.local_addr().expect("an address");
        let receiver = Self { address, status: Arc::new(200.into()), taken: Arc::default() };
        let server = receiver.clone();
        std::thread::spawn(move || {
            for stream in listener.incoming() {
                match stream {
                    // A node that is killed breaks its connection.
                    Ok(stream) => drop(server.answer(&stream)),
                    Err(error) if error.kind() == io::ErrorKind::InvalidInput => break,
                    Err(_) => {}
                }
            }
        });
        receiver
    }

    /// Repeats the first line of the request in the answer, as servers do in their errors.
    fn answer(&self, mut stream: &TcpStream) -> io::Result<()> {
        let (mut reader, mut head) = (BufReader::new(stream), String::new());
        while reader.read_line(&mut head)? > "\r\n".len() {}
        let length = head.lines().find_map(|line| line.to_lowercase().strip_prefix("content-length: ")?.parse().ok());
        let mut body = vec![0; length.unwrap_or(0)];
        reader.read_exact(&mut body)?;
        let line = head.lines().next().unwrap_or_default();
        let status = if line.contains(TOKEN) { self.status.load(Ordering::SeqCst) } else { 404 };
        if status == 200 {
            self.taken.lock().expect("no panic").push(serde_json::from_slice(&body)?);
        }
        write!(stream, "HTTP/1.1 {status} -\r\ncontent-length: {}\r\n\r\n{line}", line.len())
    }

    /// The address for `notify add`.
    pub fn url(&self) -> String {
        format!("http://{}/hook/{TOKEN}", self.address)
    }

    /// Sets the status of further answers. Only with 200 is a message taken.
    pub fn answer_with(&self, status: u16) {
        self.status.store(status, Ordering::SeqCst);
    }

    /// The messages so far.
    pub fn messages(&self) -> Vec<Value> {
        self.taken.lock().expect("no panic").clone()
    }

    /// The titles of the messages so far.
    pub fn titles(&self) -> Vec<String> {
        self.messages().iter().map(|message| message["title"].as_str().unwrap_or_default().to_owned()).collect()
    }

    /// Waits for a message whose title begins like this.
    pub fn message(&self, title: &str) -> Value {
        let is_it = |message: &Value| message["title"].as_str().is_some_and(|whole| whole.starts_with(title));
        until(title, PATIENCE, || self.messages().into_iter().find(is_it).ok_or(format!("{:?}", self.titles()))).0
    }
}
