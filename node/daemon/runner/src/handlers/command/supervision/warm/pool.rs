//! Keeps idle warm processes until a task takes one, and ends those that may not stay. Does not start processes.

use rc_node_base::locks::locked;
use std::collections::{BTreeMap, VecDeque};
use std::os::fd::AsFd;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use rustix::io::ioctl_fionread;
use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::sync::{oneshot, watch};
use tokio::task::JoinHandle;
use tokio::time::Instant;

use rc_node_base::clock;

use super::WarmTask;
use super::meter::ProcessMeter;
use super::process::WarmProcess;
use crate::warm_state::WarmState;

/// Time between two measurements of an idle process.
const IDLE_INTERVAL: Duration = Duration::from_secs(3);
/// An idle process has no slot, so it may use at most one part in this many of a core.
const IDLE_CPU_SHARE: u32 = 10;

/// The idle processes of a device. Dropping it ends them.
pub struct WarmPool {
    state: WarmState,
    /// The latest last.
    idle: Mutex<VecDeque<IdleProcess>>,
}

/// A process that a task of the runtime looks after. Dropping this ends it.
struct IdleProcess {
    key: blake3::Hash,
    /// The version of the owner's program that it runs, unless it runs a command.
    program: Option<String>,
    gpu: Option<String>,
    wake: oneshot::Sender<()>,
    keeper: JoinHandle<Option<WarmProcess>>,
}

/// Keeps an affinity key in the device's record.
pub struct ListedKey {
    key: u32,
    keys: watch::Sender<BTreeMap<u32, usize>>,
}

impl Drop for ListedKey {
    fn drop(&mut self) {
        self.keys.send_if_modified(|keys| {
            let count = keys.entry(self.key).or_default();
            *count = count.saturating_sub(1);
            *count == 0 && keys.remove(&self.key).is_some()
        });
    }
}

impl WarmPool {
    /// An empty pool for the device with this state.
    pub fn new(state: WarmState) -> Arc<Self> {
        Arc::new(Self { state, idle: Mutex::default() })
    }

    /// No code that can panic runs under the lock.
    fn idle(&self) -> MutexGuard<'_, VecDeque<IdleProcess>> {
        locked(&self.idle)
    }

    /// Lists a key in the device's record until the returned value is dropped.
    pub fn list(&self, key: u32) -> ListedKey {
        self.state.keys.send_if_modified(|keys| {
            let count = keys.entry(key).or_default();
            *count += 1;
            *count == 1
        });
        ListedKey { key, keys: self.state.keys.clone() }
    }

    /// Takes the process with this key that was used last, so that spare ones reach their idle time.
    pub(super) async fn take(&self, key: blake3::Hash) -> Option<WarmProcess> {
        loop {
            let IdleProcess { wake, keeper, .. } = {
                let mut idle = self.idle();
                let at = idle.iter().rposition(|process| process.key == key)?;
                idle.remove(at)?
            };
            if wake.send(()).is_ok()
                && let Ok(Some(process)) = keeper.await
            {
                return Some(process);
            }
        }
    }

    /// Keeps the process of a task for its idle time. If there are too many, the one that has been idle longest ends.
    pub(super) fn put(&self, task: &WarmTask<'_>, gpu: Option<&str>, process: WarmProcess) {
        let (wake, woken) = oneshot::channel();
        let keeper =
            tokio::spawn(keep(process, task.idle_time, task.has_grants, woken, self.state.idle_max.subscribe()));
        let program = task.settings.own_program.as_ref().map(|(_, version)| version.clone());

        let mut idle = self.idle();
        idle.retain(|process| !process.wake.is_closed());
        idle.push_back(IdleProcess { key: task.key, program, gpu: gpu.map(str::to_owned), wake, keeper });
        let surplus = idle.len().saturating_sub(*self.state.idle_max.borrow());
        idle.drain(..surplus);
    }

    /// Ends the idle processes that run this version of a program of the owner.
    pub fn end_idle_of(&self, version: &str) {
        self.idle().retain(|process| process.program.as_deref() != Some(version));
    }

    /// Ends the idle processes, which have no reservation, unless the task that reserves memory can use them.
    pub(super) fn free_memory(&self, key: Option<blake3::Hash>) {
        self.idle().retain(|process| Some(process.key) == key);
    }

    /// Ends the idle processes that may hold memory of a GPU which a task needs, unless the task can use them.
    pub(super) fn free_gpu(&self, gpu: &str, key: Option<blake3::Hash>) {
        self.idle().retain(|process| process.gpu.as_deref() != Some(gpu) || Some(process.key) == key);
    }
}

/// Looks after an idle process. Returns it when it is woken, if it is still fit for a task.
async fn keep(
    mut process: WarmProcess,
    time: Duration,
    has_grants: bool,
    woken: oneshot::Receiver<()>,
    mut idle_max: watch::Receiver<usize>,
) -> Option<WarmProcess> {
    let WarmProcess { process: child, stdout, stderr, meter, .. } = &mut process;
    let holds_disks = child.disk_probe();
    let drop_stderr = async {
        // Late output belongs to no task, and a full pipe would block the process.
        let _ = tokio::io::copy(&mut *stderr, &mut tokio::io::sink()).await;
        std::future::pending::<()>().await;
    };

    let is_woken = tokio::select! {
        biased;
        _ = child.wait() => false,
        _ = is_blank(&mut *stdout) => false,
        woken = woken => woken.is_ok(),
        () = async { drop(idle_max.wait_for(|max| *max == 0).await) } => false,
        () = tokio::time::sleep(time) => false,
        () = exceeds_limits(meter, time) => false,
        () = keeps_disk_busy(holds_disks), if has_grants => false,
        () = drop_stderr => false,
    };

    // The runtime may not have noticed the latest output yet.
    let [printed, late] = [stdout.as_fd(), stderr.as_fd()].map(|pipe| ioctl_fionread(pipe).unwrap_or(0));
    if is_woken
        && is_blank(stdout.take(printed)).await
        && (late == 0 || tokio::io::copy(&mut stderr.take(late), &mut tokio::io::sink()).await.is_ok())
    {
        return Some(process);
    }

    process.end().await;
    None
}

/// Returns when the sandbox of an idle process keeps the owner from ejecting a disk. The tasks of a job follow each other
/// sooner.
async fn keeps_disk_busy(holds_disks: impl Fn() -> bool) {
    tokio::time::sleep(IDLE_INTERVAL).await;
    while !holds_disks() {
        tokio::time::sleep(IDLE_INTERVAL).await;
    }
}

/// Reads to the end, or to the first byte that is not a blank: a filter such as `cat` repeats the one that it was sent.
async fn is_blank(mut pipe: impl AsyncRead + Unpin) -> bool {
    loop {
        match pipe.read_u8().await {
            Ok(b' ') => {}
            read => return read.is_err(),
        }
    }
}

/// Returns when an idle process exceeds a limit of its tasks, keeps computing, or has been idle for `time`
/// including the device's sleep, which the runtime's timers leave out.
async fn exceeds_limits(meter: &mut ProcessMeter, time: Duration) {
    let began = clock::now().mono;
    let is_early = || Duration::from_micros(clock::now().mono.since(began).0) < time;
    let mut last: Option<(Instant, u64)> = None;
    meter.hurry();
    while meter.next(IDLE_INTERVAL).await.excess.is_none() && is_early() {
        meter.hurry();
        let cpu_micros = meter.usage.cpu_micros;
        let used = |before: u64| Duration::from_micros(cpu_micros.saturating_sub(before));
        if last.is_some_and(|(at, before)| used(before) * IDLE_CPU_SHARE > at.elapsed()) {
            return;
        }
        last = Some((Instant::now(), cpu_micros));
    }
}
