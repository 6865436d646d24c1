//! Handlers that block, or spawn work that does.

use super::*;
use std::sync::atomic::{AtomicU32, Ordering};

/// Where a handler does its blocking work.
#[derive(Clone, Copy, Debug)]
enum WorkPlace {
    Handler,
    Spawn,
    SpawnBlocking,
    /// A spawned task that awaits the end of the work.
    WaitingTask,
}

/// Work that blocks until the test lets it end.
#[derive(Clone, Default)]
struct BlockedWork {
    starts: Arc<AtomicU32>,
    release: tokio_util::sync::CancellationToken,
}

impl BlockedWork {
    fn block(self) {
        self.starts.fetch_add(1, Ordering::SeqCst);
        while !self.release.is_cancelled() {
            std::thread::sleep(Duration::from_millis(1));
        }
    }

    async fn run_in(self, place: WorkPlace) -> Result<Value, TaskError> {
        match place {
            WorkPlace::Handler => self.block(),
            WorkPlace::Spawn => tokio::spawn(async { self.block() }).await?,
            WorkPlace::SpawnBlocking => tokio::task::spawn_blocking(|| self.block()).await?,
            WorkPlace::WaitingTask => {
                self.starts.fetch_add(1, Ordering::SeqCst);
                tokio::spawn(self.release.cancelled_owned()).await?;
            }
        }
        Ok(json!("done"))
    }

    fn executor(&self, place: WorkPlace) -> (TaskExecutor, mpsc::Receiver<ExecutorEvent>) {
        let work = self.clone();
        let handler = ClosureHandler("work", false, move |_| work.clone().run_in(place));
        let limits = ExecutorLimits { let_go: Duration::from_millis(10), ..ExecutorLimits::default() };
        executor(limits, vec![Arc::new(handler)])
    }

    /// Blocks the thread, so that a paused clock stands still meanwhile.
    async fn wait_for_start(&self) {
        while self.starts.load(Ordering::SeqCst) == 0 {
            tokio::task::yield_now().await;
            std::thread::sleep(Duration::from_millis(1));
        }
    }
}

const PLACES: [WorkPlace; 4] = [WorkPlace::Handler, WorkPlace::Spawn, WorkPlace::SpawnBlocking, WorkPlace::WaitingTask];

async fn wait_until_none_is_abandoned(executor: &TaskExecutor) {
    let mut count = executor.abandoned().count();
    while count.get() > 0 {
        count.changed().await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_timeout_is_final_while_the_work_goes_on_and_the_work_keeps_a_slot() {
    for place in PLACES {
        let work = BlockedWork::default();
        let (executor, mut events) = work.executor(place);
        executor.start(assignment("t", "work", json!(null)));
        work.wait_for_start().await;

        let ended = outcome(&mut events).await;
        assert!(ended.timed_out && ended.over_own_limit, "{place:?}: {ended:?}");
        // Long enough for the thread to end, if it wrongly took the work for finished.
        std::thread::sleep(Duration::from_millis(200));
        assert_eq!(executor.abandoned().count().get(), 1, "{place:?}");

        work.release.cancel();
        wait_until_none_is_abandoned(&executor).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_preempted_attempt_ends_only_with_its_work() {
    let work = BlockedWork::default();
    let (executor, mut events) = work.executor(WorkPlace::Spawn);
    executor.start(AttemptAssignment { timeout: Duration::MAX, ..assignment("t", "work", json!(null)) });
    work.wait_for_start().await;

    executor.stop("t", 3, AttemptStopReason::Preempted, Duration::ZERO);
    assert!(tokio::time::timeout(Duration::from_secs(600), outcome(&mut events)).await.is_err());

    tokio::time::resume();
    work.release.cancel();
    let ended = outcome(&mut events).await;
    assert_eq!((ended.stopped, ended.over_own_limit), (Some(AttemptStopReason::Preempted), false));
    assert_eq!(executor.abandoned().count().get(), 0);
}

#[tokio::test(start_paused = true)]
async fn a_preempted_attempt_whose_work_outlasts_its_time_limit_is_final() {
    let work = BlockedWork::default();
    let (executor, mut events) = work.executor(WorkPlace::Handler);
    executor.start(assignment("t", "work", json!(null)));
    work.wait_for_start().await;

    executor.stop("t", 3, AttemptStopReason::Preempted, Duration::ZERO);
    let ended = outcome(&mut events).await;
    assert_eq!((ended.stopped, ended.timed_out, ended.over_own_limit), (None, true, true));

    work.release.cancel();
}

#[test]
fn a_restarted_node_runs_a_task_only_after_its_abandoned_handler() {
    let device = DeviceId([26; 16]);
    let work = BlockedWork::default();
    let node_runtime = || tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();

    node_runtime().block_on(async {
        let (executor, _events) = work.executor(WorkPlace::Handler);
        executor.for_device(device).start(assignment("t", "work", json!(null)));
        work.wait_for_start().await;
    });

    node_runtime().block_on(async {
        let (executor, mut events) = work.executor(WorkPlace::Handler);
        let executor = executor.for_device(device);
        assert_eq!(executor.abandoned().count().get(), 1);
        executor.start(assignment("t", "work", json!(null)));
        assert!(tokio::time::timeout(Duration::from_millis(300), outcome(&mut events)).await.is_err());
        assert_eq!(work.starts.load(Ordering::SeqCst), 1);

        work.release.cancel();
        assert_eq!(outcome(&mut events).await.result, Some(json!("done")));
    });
}

#[test]
fn a_task_that_a_handler_has_spawned_outlives_the_node() {
    let (ask, asked) = tokio::sync::oneshot::channel::<std_mpsc::Sender<()>>();
    let asked = Mutex::new(Some(asked));
    let handler = ClosureHandler("spawns", false, move |_| {
        let asked = locked(&asked).take().unwrap();
        async {
            tokio::spawn(async { asked.await.unwrap().send(()) });
            Ok(Value::Null)
        }
    });

    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let (executor, mut events) = executor(ExecutorLimits::default(), vec![Arc::new(handler)]);
        executor.start(assignment("t", "spawns", json!(null)));
        assert_eq!(outcome(&mut events).await.error, None);
    });

    let (answer, answered) = std_mpsc::channel();
    ask.send(answer).unwrap();
    answered.recv().unwrap();
}
