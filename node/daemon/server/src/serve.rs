//! The servers for the unix socket and the TCP port. They limit the number of connections, and the size and time of
//! request headers. Know nothing about the requests.

mod certificate;
mod connection;
mod http;
mod slots;
mod socket;

pub use certificate::TlsCertificate;
pub(super) use connection::FromLoopback;
pub use http::{HttpServer, serve_http, serve_https};
pub use socket::{SocketServer, serve_socket, serve_tunnels};
