//! Connects to the port of a replica's program, and checks whether it is ready.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::sync::Arc;
use std::time::Duration;

use rc_node_base::text::strip_os_error_code;
use rc_node_sandbox::STRANGER_ADDRESSES;
use rc_node_streams::side_protocol::within;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpSocket, TcpStream};

use crate::origin::ClientOrigin;

/// Time for a program to accept a connection, and to answer a check.
pub(crate) const ANSWER_TIME_MAX: Duration = Duration::from_secs(10);
/// The rest of the answer to a check is read for this long, because servers complain of clients that leave early.
const BODY_TIME_MAX: Duration = Duration::from_millis(50);
const ANSWER_BYTES_MAX: u64 = 64 * 1024;

type ListenerProbe = Arc<dyn Fn(u16) -> Option<bool> + Send + Sync>;

/// The port on which a running program listens.
pub struct ProgramPort {
    pub(crate) number: u16,
    /// In the device's network, the declared port, and the test whether the program listens there.
    pub(crate) probe: Option<(u16, ListenerProbe)>,
    /// `Some` if it does: whether on all addresses.
    pub(crate) declared_use: Option<bool>,
    /// `None` if the program is in the device's network.
    sockets: Option<rc_node_sandbox::SocketSource>,
    /// Strangers must not reach the program from a loopback address.
    separates_strangers: bool,
}

impl std::fmt::Debug for ProgramPort {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.number.fmt(f)
    }
}

impl ProgramPort {
    /// A port on the loopback of the network in which `sockets` makes them, or else on that of the device.
    pub const fn new(number: u16, sockets: Option<rc_node_sandbox::SocketSource>) -> Self {
        Self { number, probe: None, declared_use: None, sockets, separates_strangers: false }
    }

    /// Connects strangers from another address than localhost, or not at all. Only the sandbox of an image supports this.
    pub const fn separate_strangers(&mut self) {
        self.separates_strangers = true;
    }

    /// Accepts the `declared` port of the device, too. Another program may have that, so `listens_on` has to tell whether
    /// this one does, and then whether on all addresses.
    pub fn accept_declared(&mut self, declared: u16, listens_on: impl Fn(u16) -> Option<bool> + Send + Sync + 'static) {
        self.probe = Some((declared, Arc::new(listens_on)));
    }

    /// Turns to the declared port if the program has begun to listen there.
    pub(crate) async fn finds_declared(&mut self) -> bool {
        let Some((declared, probe)) = self.probe.clone() else { return false };
        if self.declared_use.is_some() {
            return false;
        }
        self.declared_use = tokio::task::spawn_blocking(move || probe(declared)).await.ok().flatten();
        self.number = if self.declared_use.is_some() { declared } else { self.number };
        self.declared_use.is_some()
    }

    /// A port on which nothing listens in the device's network.
    ///
    /// # Errors
    /// The system has none.
    pub fn free_number() -> io::Result<u16> {
        Ok(std::net::TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?.local_addr()?.port())
    }

    /// The address from which strangers connect to the loopback address `host`.
    fn stranger_address(&self, host: IpAddr) -> io::Result<IpAddr> {
        let addresses = if self.sockets.is_some() { STRANGER_ADDRESSES.to_vec() } else { device_addresses()? };
        let address = addresses.into_iter().find(|address| address.is_ipv6() == host.is_ipv6());
        address.ok_or_else(|| io::ErrorKind::AddrNotAvailable.into())
    }

    async fn connect_to(&self, host: IpAddr, origin: ClientOrigin) -> io::Result<TcpStream> {
        let socket = async {
            if let Some(sockets) = &self.sockets {
                return sockets.socket(host.is_ipv6()).await;
            }
            if host.is_ipv6() { TcpSocket::new_v6() } else { TcpSocket::new_v4() }
        };
        let socket = socket.await?;
        if self.separates_strangers && origin == ClientOrigin::Stranger {
            socket.bind((self.stranger_address(host)?, 0).into())?;
        }

        let stream = socket.connect((host, self.number).into()).await?;
        // The kernel may choose the wanted port for this end while nothing listens there.
        if stream.local_addr()? == (host, self.number).into() {
            stream.set_zero_linger()?;
            return Err(io::ErrorKind::ConnectionRefused.into());
        }
        stream.set_nodelay(true).map(|()| stream)
    }

    /// Some programs take `localhost` for `::1` alone.
    async fn connect_to_either(&self, origin: ClientOrigin) -> io::Result<TcpStream> {
        match self.connect_to(Ipv4Addr::LOCALHOST.into(), origin).await {
            Err(error) => self.connect_to(Ipv6Addr::LOCALHOST.into(), origin).await.map_err(|_| error),
            connected => connected,
        }
    }

    pub(crate) async fn connect(&self, origin: ClientOrigin) -> io::Result<TcpStream> {
        within(ANSWER_TIME_MAX, self.connect_to_either(origin)).await
    }

    /// Checks that the port accepts a connection, and that a request for `path` succeeds, before `time_up` completes. The
    /// error is for people.
    pub(crate) async fn check(&self, path: Option<&str>, time_up: impl Future<Output = ()>) -> Result<(), String> {
        tokio::select! {
            checked = self.ask(path) => checked,
            () = time_up => Err(match path {
                Some(path) => format!("GET {path}: timed out"),
                None => format!("cannot connect to its port {}: timed out", self.number),
            }),
        }
    }

    async fn ask(&self, path: Option<&str>) -> Result<(), String> {
        let number = self.number;
        let refused = |error| format!("cannot connect to its port {number}: {}", strip_os_error_code(&error));
        let stream = self.connect_to_either(ClientOrigin::Member).await.map_err(refused)?;
        let mut stream = BufReader::new(stream.take(ANSWER_BYTES_MAX));
        let Some(path) = path else { return Ok(()) };
        let mut line = Vec::new();

        let ask = async {
            let request = format!("GET {path} HTTP/1.1\r\nHost: 127.0.0.1:{number}\r\nConnection: close\r\n\r\n");
            stream.get_mut().get_mut().write_all(request.as_bytes()).await?;
            stream.read_until(b'\n', &mut line).await
        };

        ask.await.map_err(|error| format!("GET {path}: {}", strip_os_error_code(&error)))?;
        drop(within(BODY_TIME_MAX, tokio::io::copy(&mut stream, &mut tokio::io::sink())).await);
        match status_of(&line) {
            Some(200..300) => Ok(()),
            Some(status) => Err(format!("GET {path} answers with status {status}")),
            None => Err(format!("GET {path} gets no HTTP answer")),
        }
    }
}

/// The addresses of this device, other than localhost, that can connect to its loopback.
fn device_addresses() -> io::Result<Vec<IpAddr>> {
    let mut addresses = Vec::from_iter(if_addrs::get_if_addrs()?.iter().map(if_addrs::Interface::ip));
    addresses.retain(|address| match address {
        IpAddr::V4(address) => !address.is_loopback(),
        IpAddr::V6(address) => !address.is_loopback() && !address.is_unicast_link_local(),
    });
    Ok(addresses)
}

/// The status in the first line of an HTTP answer.
pub(crate) fn status_of(line: &[u8]) -> Option<u16> {
    String::from_utf8_lossy(line.strip_prefix(b"HTTP/")?).split_whitespace().nth(1)?.parse().ok()
}
