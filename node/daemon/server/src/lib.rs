//! The node's HTTP API, on a unix socket for this device's own commands, and on a TCP port for programs that have the
//! token. Reaches the node only through `NodeApi` and decides nothing about tasks.

#![forbid(unsafe_code)]

mod body;
mod bridge;
mod features;
mod guard;
mod hints;
mod large;
mod middleware;
mod node_servers;
mod page;
mod recorder;
mod route_table;
mod routes;
mod series;
mod serve;
mod state;
mod token;

pub use middleware::ApiFrontend;
pub use node_servers::{NodeServers, ServerStartError};
pub use routes::{socket_frontend, tcp_frontend};
pub use serve::{HttpServer, SocketServer, TlsCertificate, serve_http, serve_https, serve_socket};
pub use state::AppState;
pub use token::{ApiToken, TokenError};
