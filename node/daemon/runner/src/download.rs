//! The way in which a node reads a URL of a command's `data`. Does not know whether this program was built with HTTP.

use async_trait::async_trait;
use rc_node_model::task::error::TaskError;
use std::pin::Pin;
use tokio::io::AsyncRead;

/// The content of a URL while it arrives.
#[non_exhaustive]
pub struct DownloadBody {
    /// The length that the server has announced.
    pub bytes: Option<u64>,
    /// The `ETag` or the date by which the server tells this content from others.
    pub validator: Option<String>,
    /// The server forbids using a copy without asking it.
    pub is_volatile: bool,
    /// Ends without an error only if the content is whole and matches its pin. Its errors hold a [`TaskError`].
    pub content: Pin<Box<dyn AsyncRead + Send>>,
}

/// Requests URLs.
#[async_trait]
pub trait UrlOpener: Send + Sync {
    /// Requests the `url` of an entry, with the value of its secret. `None` if its validator is still the `known` one.
    ///
    /// # Errors
    /// The address is not allowed or cannot be reached, or the server does not answer with the content.
    async fn open(
        &self,
        url: &str,
        token: Option<&[u8]>,
        known: Option<&str>,
    ) -> Result<Option<DownloadBody>, TaskError>;
}
