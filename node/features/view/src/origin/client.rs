//! Talks to the client that waits for a job. It listens on a socket beside its offer for as long as it runs.

use std::fs::File;
use std::io;
use std::os::fd::AsRawFd;
use std::path::Path;
use std::time::Duration;

use rc_node_model::command::local_view::{ViewEvent, ViewId};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::UnixStream;

/// The time for a client that needs no user to answer. It may be suspended.
const CLIENT_TIME_MAX: Duration = Duration::from_secs(2);
/// The time that the user has for a question.
const USER_TIME_MAX: Duration = Duration::from_secs(60);

/// Sends an event, and returns the client's answer; `false` if there is no client, or no answer in time.
pub(super) async fn tell(dir: &Path, id: ViewId, event: &ViewEvent) -> bool {
    let exchange = async {
        // The path of a socket may have only 107 bytes.
        let dir = File::open(dir)?;
        let mut socket = UnixStream::connect(format!("/proc/self/fd/{}/{}", dir.as_raw_fd(), id.socket_name())).await?;
        socket.write_all(&[serde_json::to_vec(event)?, b"\n".to_vec()].concat()).await?;

        let mut answer = Vec::new();
        socket.take(16).read_to_end(&mut answer).await?;
        io::Result::Ok(answer.trim_ascii() == b"true")
    };

    let time_max = if matches!(event, ViewEvent::Wanted(_)) { USER_TIME_MAX } else { CLIENT_TIME_MAX };
    matches!(tokio::time::timeout(time_max, exchange).await, Ok(Ok(true)))
}
