//! A client for the node on this device: HTTP/1.1 over its unix socket, one request after another on one connection.
//! Knows the API's paths and errors, but nothing about terminals.

mod blobs;
mod connection;
mod restart;

#[cfg(unix)]
pub use blobs::post_duplex;
pub(crate) use blobs::upload_as;
pub use blobs::{TransferError, download, get_blob, put_blob, upload};
pub use blobs::{bytes_moved, get_stream, post_pieces};
pub use connection::{ApiClient, ApiResponse, ClientError, use_tunnel};
pub use restart::report_restarts_to;
