//! The node's HTTP API, on a unix socket for this device's own commands, and on a TCP port for programs that have the
//! token. Reaches the node only through [`NodeApi`] and decides nothing about tasks.

mod body;
mod guard;
mod hints;
mod large;
mod middleware;
pub mod model;
mod page;
pub(crate) mod problem;
mod recorder;
mod route_table;
pub(crate) mod routes;
mod series;
mod serve;
mod state;
mod token;

pub use crate::config::paths::TOKEN_FILE;
pub use crate::node::api::NodeApi;
pub use middleware::ApiService;
pub use problem::{ApiProblem, ErrorCode};
pub use routes::{door_http, door_socket};
pub use serve::{HttpServer, SocketServer, TlsCertificate, serve_http, serve_https, serve_socket};
pub use state::AppState;
pub use token::{ApiToken, TokenError};

// The names of earlier releases.
pub use self::{
    ApiProblem as Problem, ApiService as Door, ApiToken as Token, AppState as App, ErrorCode as Code,
    TlsCertificate as Certificate,
};
