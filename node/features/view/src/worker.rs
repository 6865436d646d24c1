//! A view on the device that runs a command.
//!
//! The kernel cannot kill a process that waits for an answer of its file system. So each request ends soon after its
//! command is told to end, with an error if it must. If the node dies, the kernel fails all requests by itself.

mod copy;
mod fetch;
mod files;
mod links;
mod mount;
mod reports;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use rc_node_base::boxed;
use rc_node_base::locks::locked;
use rc_node_model::command::local_view::{ShellState, ViewRef};
use rc_node_sandbox::RootServer;
use rc_scheduler::{DeviceId, TaskId};
use tokio::sync::watch;
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::content::ContentStore;
use crate::hub::{TaskStanding, ViewHub};
use crate::wire::{ViewFailure, ViewGreeting, ViewRequest};
pub(crate) use copy::RecordCopy;
use links::{DeviceLinks, LINK_CHECK_PERIOD};
use mount::ViewServer;
pub(crate) use reports::keep_copy;

/// A command that gets no answer for this time is shown as waiting. It does so at once if the origin is offline.
const SLOW_ANSWER_TIME: Duration = Duration::from_secs(2);
/// The time that a request has once its command is told to end. A program may need new files to clean up.
const LAST_ANSWER_TIME: Duration = Duration::from_secs(1);

/// The thing for which a command waits.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ViewWait {
    /// The file or directory; `None` before the command has started.
    pub path: Option<PathBuf>,
    /// The name of the origin.
    pub origin: String,
    /// The origin is not connected.
    pub is_offline: bool,
    /// The origin asks its user.
    pub is_asking: bool,
}

impl std::fmt::Display for ViewWait {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let origin = &self.origin;
        let path = self.path.as_ref().map_or("its software".to_owned(), |path| path.display().to_string());
        if self.is_offline {
            write!(formatter, "waits for {origin}, which is offline, to send {path}")
        } else if self.is_asking {
            write!(formatter, "waits for the user of {origin} to allow {path}")
        } else {
            write!(formatter, "waits for {origin} to send {path}")
        }
    }
}

/// Learns what a command waits for.
pub type WaitObserver = Box<dyn Fn(Option<&ViewWait>) + Send + Sync>;

/// The attempt for which a view is opened.
pub struct ViewAttempt {
    /// Its task.
    pub task: TaskId,
    /// The same number for commands that probably read the same files.
    pub program: u64,
    /// Other devices that could run the task.
    pub other_workers: Vec<DeviceId>,
    /// Cancelled when the attempt has to end.
    pub cancel: CancellationToken,
    /// Called when the command begins a long wait, and with `None` when that ends.
    pub on_wait: WaitObserver,
}

/// The state that the requests of one command share.
struct CommandState {
    attempt: ViewAttempt,
    links: DeviceLinks,
    copy: Arc<RecordCopy>,
    /// Cancelled when the command has ended, or is told to.
    ending: CancellationToken,
    failure: watch::Sender<Option<ViewFailure>>,
    /// The long waits, the oldest first.
    waits: Mutex<BTreeMap<u64, ViewWait>>,
    next_wait: AtomicU64,
    /// The notices about private files that no client has got, by their grants.
    untold: Mutex<BTreeMap<String, String>>,
}

/// Ends a long wait.
struct WaitGuard<'a>(&'a CommandState, u64);

impl Drop for WaitGuard<'_> {
    fn drop(&mut self) {
        self.0.change_waits(|waits| drop(waits.remove(&self.1)));
    }
}

impl CommandState {
    fn store(&self) -> &ContentStore {
        &self.links.hub.0.content
    }

    async fn origin_name(&self) -> String {
        match self.links.hub.cluster() {
            Some(cluster) => cluster.name(self.links.origin()).await,
            None => self.links.origin().to_string(),
        }
    }

    fn change_waits(&self, change: impl FnOnce(&mut BTreeMap<u64, ViewWait>)) {
        let mut waits = locked(&self.waits);
        change(&mut waits);
        (self.attempt.on_wait)(waits.values().next());
    }

    fn note_asking(&self) {
        self.change_waits(|waits| waits.values_mut().for_each(|wait| wait.is_asking = true));
    }

    /// Runs work that needs other devices, and shows the command as waiting for `path` if that takes long.
    async fn waiting_for<T>(&self, path: Option<&Path>, work: impl Future<Output = T>) -> T {
        let show = async {
            let began = tokio::time::Instant::now();
            let is_offline = || !self.links.is_linked(self.links.origin());
            tokio::time::sleep(LINK_CHECK_PERIOD).await;
            while began.elapsed() < SLOW_ANSWER_TIME && !is_offline() {
                tokio::time::sleep(LINK_CHECK_PERIOD).await;
            }

            let origin = self.origin_name().await;
            let guard = WaitGuard(self, self.next_wait.fetch_add(1, Ordering::Relaxed));
            loop {
                let wait = ViewWait {
                    path: path.map(Path::to_owned),
                    origin: origin.clone(),
                    is_offline: is_offline(),
                    is_asking: false,
                };
                let was_offline = wait.is_offline;
                self.change_waits(|waits| drop(waits.insert(guard.1, wait)));
                while is_offline() == was_offline {
                    tokio::time::sleep(SLOW_ANSWER_TIME).await;
                }
            }
        };

        tokio::select! {
            biased;
            value = work => value,
            never = show => never,
        }
    }

    /// Runs a request of the kernel. `None` if it has failed, which ends the command, or if the `sandbox` is ending.
    async fn until_end<T>(
        &self,
        sandbox: &CancellationToken,
        request: impl Future<Output = Result<T, ViewFailure>>,
    ) -> Option<T> {
        let time_is_up = async {
            sandbox.run_until_cancelled(self.ending.cancelled()).await;
            tokio::time::sleep(LAST_ANSWER_TIME).await;
        };
        let failure = tokio::select! {
            biased;
            answered = request => match answered {
                Ok(value) => return Some(value),
                Err(failure) => failure,
            },
            () = time_is_up => return None,
        };

        self.failure.send_modify(|first| _ = first.get_or_insert(failure));
        None
    }

    /// Looks the task up. This device has its record, but may need others to find the start of its job.
    async fn standing(&self) -> TaskStanding {
        loop {
            if let Some(cluster) = self.links.hub.cluster()
                && let Some(standing) = cluster.standing(self.attempt.task).await
            {
                return standing;
            }
            tokio::time::sleep(LINK_CHECK_PERIOD).await;
        }
    }
}

/// The view of one attempt. Dropping it ends the attempt's requests.
pub struct CommandView {
    state: Arc<CommandState>,
    _end: DropGuard,
}

impl CommandView {
    /// A view that has asked nobody yet.
    pub fn new(hub: &ViewHub, view: &ViewRef, attempt: ViewAttempt) -> Self {
        let ending = attempt.cancel.child_token();
        let state = CommandState {
            links: DeviceLinks::new(hub.clone(), ViewGreeting { view: view.clone(), task: attempt.task }),
            copy: hub.copy(view),
            attempt,
            ending: ending.clone(),
            failure: watch::Sender::default(),
            waits: Mutex::default(),
            next_wait: AtomicU64::new(0),
            untold: Mutex::default(),
        };
        Self { state: Arc::new(state), _end: ending.drop_guard() }
    }

    /// Gets the user's shell. Waits for the origin if no device has a copy of the job's record.
    ///
    /// # Errors
    /// The origin refuses.
    pub async fn open(&self) -> Result<ShellState, ViewFailure> {
        let state = &self.state;
        let opened = async {
            // This device may have the record from an earlier command, so the origin's check is not enough.
            let standing = state.standing().await;
            if standing.view.as_ref() != Some(&state.links.greeting.view) {
                return Err(ViewFailure::OtherJob);
            }
            if standing.is_detached {
                state.copy.keep();
            }

            let store = Arc::clone(&state.links.hub.0.content);
            drop(tokio::task::spawn_blocking(move || store.load()).await);
            let request = ViewRequest::Open { program: state.attempt.program };
            state.learn(&request, || state.copy.shell().is_some()).await?;
            boxed::spawn(Arc::clone(state).report(standing.is_detached));
            Ok(state.copy.shell().cloned().unwrap_or_default())
        };
        state.waiting_for(None, opened).await
    }

    /// The server of the root of one sandbox. The view has nothing at the `covered` paths. Cancel `ending` before the
    /// sandbox's processes are killed.
    pub fn server(&self, covered: Vec<PathBuf>, ending: CancellationToken) -> Arc<dyn RootServer> {
        let runtime = tokio::runtime::Handle::current();
        Arc::new(ViewServer { state: Arc::clone(&self.state), runtime, covered: covered.into(), ending })
    }

    /// The first failure of a request. The command's result is worthless after it.
    pub fn failure(&self) -> Option<ViewFailure> {
        self.state.failure.borrow().clone()
    }

    /// Completes when there is a [failure](Self::failure).
    pub async fn until_failed(&self) {
        // The sender lives as long as `self`.
        drop(self.state.failure.subscribe().wait_for(Option::is_some).await);
    }

    /// The name of the device on which the command was typed.
    pub async fn origin_name(&self) -> String {
        self.state.origin_name().await
    }

    /// Takes the notices about the private files that the command has missed, unless a client tells the user.
    pub fn take_notices(&self) -> Vec<String> {
        std::mem::take(&mut *locked(&self.state.untold)).into_values().collect()
    }
}
