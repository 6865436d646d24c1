//! The reasons for which a warm process ends, and what stays as long as it does.

use rc_node::ErrorClass;
use rc_scheduler::{Blocked, Capacity};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::json;

use super::rig::{NAME, WarmRig};
use crate::cell::{alive_with, eventually, token};

fn signal(rig: &WarmRig, signal: Signal) {
    alive_with(&rig.word).into_iter().filter_map(Pid::from_raw).for_each(|pid| _ = kill_process(pid, signal));
}

fn is_stopped(rig: &WarmRig) -> bool {
    let stopped = |pid: &i32| std::fs::read_to_string(format!("/proc/{pid}/stat")).is_ok_and(|it| it.contains(") T "));
    alive_with(&rig.word).iter().any(stopped)
}

#[tokio::test]
#[ignore = "needs sandbox level 2"]
async fn a_timeout_and_a_cancel_kill_it_with_its_children() {
    for rig in WarmRig::all().await {
        let child = token();
        let hang = format!("trap '' TERM; (setsid sleep {child} || sleep {child}) & echo up >&2; wait");
        rig.say(NAME).await;
        let mut late = rig.task(&hang);
        late.payload["timeout"] = 0.1.into();
        assert_eq!(rig.run(late).await.unwrap_err().class, ErrorClass::TimeoutError);
        rig.ends("its task ran out of time").await;

        rig.say(NAME).await;
        let (ctx, running) = rig.start(rig.task(&hang));
        let cancel = async {
            eventually("it runs", async || !alive_with(&child).is_empty()).await;
            ctx.cancel_token().cancel();
        };
        assert_eq!(tokio::join!(running, cancel).0.unwrap_err().class, ErrorClass::Preempted);
        rig.ends("its task was cancelled").await;
        eventually("its child ends", async || alive_with(&child).is_empty()).await;
    }
}

#[tokio::test]
#[ignore = "needs sandbox level 2"]
async fn it_ends_when_it_has_idled_or_the_device_has_no_room() {
    let memory = |available_mib: u64| Capacity {
        memory_total_bytes: Some(2_000 << 20),
        memory_available_bytes: Some(available_mib << 20),
        ..Capacity::default()
    };
    let paused = Capacity { blocked: [Blocked::Paused].into(), ..Capacity::default() };
    for rig in WarmRig::all().await {
        let mut brief = rig.task(NAME);
        brief.payload["env"]["RCNODE_WARM"] = "50ms".into();
        rig.output(brief).await;
        rig.ends("it has idled").await;
        for (why, device) in [("memory is short", &memory(199)), ("the owner is back", &paused)] {
            rig.state.follow(&memory(201));
            assert_eq!(rig.say(NAME).await, rig.say(NAME).await);
            assert_eq!(Vec::from_iter(rig.state.keys().borrow().keys().copied()), [1]);
            rig.state.follow(device);
            rig.ends(why).await;
            assert_ne!(rig.say(NAME).await, rig.say(NAME).await, "{why}");
            rig.ends(why).await;
        }
    }
}

#[tokio::test]
#[ignore = "needs sandbox level 2"]
async fn an_idle_process_ends_when_it_exceeds_a_limit() {
    let check = |rig: WarmRig| async move {
        let mut filling = rig.task("head -c 2000000 /dev/zero >large; echo");
        filling.limits.disk_bytes_max = 1_000_000;
        // On a busy machine, the task itself may be measured.
        drop(rig.run(filling).await);
        rig.ends("its files are too large").await;
    };
    futures_util::future::join_all(WarmRig::all().await.into_iter().map(check)).await;
}

#[tokio::test]
#[ignore = "needs sandbox level 2"]
async fn a_suspended_task_stands_still_and_its_process_does_not_stay() {
    for rig in WarmRig::all().await {
        let gate = rig.work_dir().await;
        let (ctx, running) = rig.start(rig.task("echo up >&2; until [ -e go ]; do sleep 0.01; done; echo done"));
        let suspend = async {
            eventually("it runs", async || !ctx.captured().1.bytes.is_empty()).await;
            assert!(ctx.suspension().ask(true));
            eventually("it stands still", async || is_stopped(&rig)).await;
            std::fs::write(gate.join("go"), "").unwrap();
            ctx.suspension().ask(false);
        };
        assert_eq!(tokio::join!(running, suspend).0.unwrap()["stdout"], "done\n");
        rig.ends("its task was suspended").await;
    }
}

#[tokio::test]
#[ignore = "needs sandbox level 2"]
async fn a_process_that_died_before_it_read_a_task_does_not_fail_it() {
    for rig in WarmRig::all().await {
        let first = rig.say(NAME).await;
        signal(&rig, Signal::KILL);
        rig.ends("it was killed").await;
        assert_ne!(rig.say(NAME).await, first);

        let described = rig.work_dir().await.join(".rc-task.json");
        signal(&rig, Signal::STOP);
        eventually("it stands still", async || is_stopped(&rig)).await;
        let mut task = rig.task("echo ran");
        task.set("RC_TASK_ID", "unread");
        let kill = async {
            let is_given = async || std::fs::read_to_string(&described).unwrap().contains("unread");
            eventually("it has got the task", is_given).await;
            signal(&rig, Signal::KILL);
        };
        assert_eq!(tokio::join!(rig.output(task), kill).0, "ran\n");
    }
}

#[tokio::test]
#[ignore = "needs sandbox level 2"]
async fn few_idle_processes_stay_and_none_on_a_gpu_that_another_task_needs() {
    for rig in WarmRig::all().await {
        let of_kind = |kind: usize| {
            let mut task = rig.task(NAME);
            task.owner.0 = kind as u32;
            task
        };
        let has = async |keys: &[u32]| {
            eventually("the others end", async || rig.state.keys().borrow().keys().eq(keys)).await;
        };
        for kind in [0, 1, 2, 3, 0, 4, 5] {
            rig.output(of_kind(kind)).await;
        }
        has(&[0, 3, 4, 5]).await;
        rig.state.follow(&Capacity { max_concurrent_tasks: 16, ..Capacity::default() });
        for (kind, gpu) in [(6, "0"), (7, "1"), (8, "0")] {
            let mut task = of_kind(kind);
            task.set("RC_GPU", gpu);
            assert_eq!(rig.output(task.clone()).await, rig.output(task).await);
        }
        has(&[0, 3, 4, 5, 7, 8]).await;
    }
}

#[tokio::test]
#[ignore = "needs sandbox level 2"]
async fn its_data_stays_as_long_as_it_does() {
    for rig in WarmRig::all().await {
        let hash = rig.blob("weights\n").await;
        let mut task = rig.task("echo $(cat model) $RC_WARM");
        task.payload["data"] = json!([{"path": "model", "blob": hash}]);
        let first = rig.output(task.clone()).await;
        let is_removed = async || {
            let _ = rig.blobs.release(&hash.parse().unwrap());
            rig.blobs.prune().await;
            rig.blobs.here(&hash.parse().unwrap()).is_none()
        };
        assert!(!is_removed().await && first.starts_with("weights "));
        assert_eq!(rig.output(task).await, first);
        rig.state.follow(&Capacity { blocked: [Blocked::Draining].into(), ..Capacity::default() });
        eventually("the data can go", is_removed).await;
    }
}

mod timed {
    use super::*;

    #[tokio::test]
    #[ignore = "needs sandbox level 2 and an idle machine"]
    async fn an_idle_process_ends_when_it_computes() {
        for rig in WarmRig::all().await {
            rig.say("(while :; do :; done) & echo").await;
            rig.ends("it computes without a task").await;
        }
    }
}
