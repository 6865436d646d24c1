//! Runs a node on a thread and a runtime of its own, so that the program around it cannot delay its heartbeats.

use super::{EngineError, NodeLaunchError, NodeLauncher};
use rc_node_config::DaemonConfig;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError, mpsc};
use std::time::Duration;
use tokio::sync::oneshot;

/// A handler that does not return must not keep the thread alive for longer.
const RUNTIME_END_TIME_MAX: Duration = Duration::from_secs(2);

/// A node in this process. Dropping it stops the node, too, but does not wait for that.
#[derive(Debug)]
pub struct NodeThread {
    stop: oneshot::Sender<()>,
    /// Its sender is dropped when the node has ended, or lingers. The mutex lets threads share an `EmbeddedNode`.
    ended: Mutex<mpsc::Receiver<()>>,
}

impl NodeThread {
    /// Starts a node whose API answers at `socket`.
    pub async fn start(
        launcher: &'static dyn NodeLauncher,
        settings: DaemonConfig,
        socket: PathBuf,
    ) -> Result<Self, NodeLaunchError> {
        let (started, start) = oneshot::channel();
        let (stop, stopped) = oneshot::channel();
        let (running, ended) = mpsc::channel();
        std::thread::Builder::new()
            .name("node".to_owned())
            .spawn(move || run_node(launcher, &settings, &socket, started, stopped, running))
            .map_err(NodeLaunchError::Threads)?;

        match start.await {
            Ok(Ok(())) => Ok(Self { stop, ended: Mutex::new(ended) }),
            Ok(Err(error)) => Err(error),
            Err(_) => Err(NodeLaunchError::Engine(EngineError::Failed("its thread ended unexpectedly".to_owned()))),
        }
    }

    /// Stops the node, and blocks until it has written everything to disk.
    pub fn stop(self) {
        // The thread may have ended already.
        let _ = self.stop.send(());
        let _ = self.ended.into_inner().unwrap_or_else(PoisonError::into_inner).recv();
    }
}

/// Runs a node on this thread until it is `stopped`, and reports whether it has `started`.
fn run_node(
    launcher: &dyn NodeLauncher,
    settings: &DaemonConfig,
    socket: &Path,
    started: oneshot::Sender<Result<(), NodeLaunchError>>,
    stopped: oneshot::Receiver<()>,
    running: mpsc::Sender<()>,
) {
    let runtime = match tokio::runtime::Builder::new_multi_thread().enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => return drop(started.send(Err(NodeLaunchError::Threads(error)))),
    };

    let lingering = runtime.block_on(async {
        let mut node = match launcher.start(settings, socket).await {
            Ok(node) => node,
            Err(error) => {
                drop(started.send(Err(error)));
                return None;
            }
        };
        drop(started.send(Ok(())));

        tokio::select! {
            _ = stopped => {}
            _ = node.stop_requested() => {}
        }
        node.stop().await
    });

    if let Some(end) = lingering {
        drop(running);
        runtime.block_on(end);
    }
    runtime.shutdown_timeout(RUNTIME_END_TIME_MAX);
}
