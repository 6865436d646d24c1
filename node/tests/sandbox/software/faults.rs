//! Installations that are killed or given up, and environments that somebody damages.

use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Instant;

use rc_node_sandbox::SandboxTier;
use rc_node_software::SoftwareLock;
use rc_scheduler::DeviceFault;
use serde_json::json;

use super::POST_LINK;
use super::rig::{DeviceHome, TIERS, TestDirectory, TestPack, shell};
use crate::cell::{alive_with, token};
use rc_rig::eventually::eventually;

/// Holds the level, the home and the pack for the process that is killed, a line each.
const VICTIM: &str = "RC_TEST_INSTALLER";

/// Installs a pack, says when it begins and ends, and waits for the end of its input.
async fn be_the_victim(order: &str) {
    let [tier, dir, pack] = order.lines().collect::<Vec<_>>()[..] else { panic!("{order}") };
    let mut home = DeviceHome::new(dir.as_ref(), "data", TIERS[tier.parse::<usize>().expect("a number")]);
    let lock = std::fs::read(Path::new(pack).join("lock")).expect("the test wrote it");
    let (device, lock) = (home.start().await, SoftwareLock::decode(&lock).expect("a lock"));
    eprintln!("begun");
    let done = device.environments.install(&lock, &lock.sections[0].platform, pack.as_ref(), &|_| ()).await;
    eprintln!("{done:?}");
    std::io::stdin().lines().count();
}

#[tokio::test]
#[ignore = "needs Python, micromamba, uv and sandbox level 2"]
async fn a_kill_at_any_moment_leaves_a_whole_environment_or_none() {
    rc_rig::needs!(PackageManagers);
    if let Ok(order) = std::env::var(VICTIM) {
        return be_the_victim(&order).await;
    }
    let word = token();
    let names: Vec<_> = (0..100).map(|n| format!("share/{n}")).collect();
    let script = format!("sleep {word} & for n in 1 2 3; do echo $n >>$PREFIX/share/linked; sleep 0.02; done");
    let files: Vec<_> = names.iter().map(|name| (&**name, "x\n")).chain([(POST_LINK, &*script)]).collect();
    let (pack, test) = (TestPack::of("tool", &files), std::thread::current().name().unwrap().to_owned());
    let lock = pack.lock();
    std::fs::write(pack.dir.0.join("lock"), lock.encode()).unwrap();
    let (mut whole_run, mut interrupted) = (None, 0);
    // The first round is killed after the end, and measures the time.
    for round in 0..=20_u8 {
        let (dir, tier) = (TestDirectory::new(), usize::from(round) % TIERS.len());
        let mut victim = Command::new(std::env::current_exe().unwrap());
        victim
            .args(["--ignored", "--exact", &test, "--nocapture"])
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::piped());
        victim.env(VICTIM, format!("{tier}\n{}\n{}", dir.0.display(), pack.dir.0.display()));
        let mut victim = victim.spawn().unwrap();
        let mut said = BufReader::new(victim.stderr.take().unwrap()).lines().map(Result::unwrap);
        assert!(said.any(|line| line == "begun"));
        let (begun, share) = (Instant::now(), f64::from(blake3::hash(&[round]).as_bytes()[0]) / 240.0);
        if let Some(whole_run) = whole_run {
            std::thread::sleep(std::time::Duration::mul_f64(whole_run, share));
        } else {
            assert_eq!(said.next().unwrap(), "Ok(())");
            whole_run = Some(begun.elapsed());
        }
        victim.kill().and_then(|()| victim.wait()).unwrap();

        let mut home = DeviceHome::new(&dir.0, "data", TIERS[tier]);
        let device = home.start().await;
        eventually("no installer survives", async || alive_with(&word).is_empty()).await;
        if device.environments.list().is_empty() {
            assert!(round > 0 && device.entries() == 0, "round {round}");
            interrupted += 1;
            if interrupted > TIERS.len() {
                continue;
            }
        }
        device.install(&pack).await.unwrap();
        assert_eq!(device.run(&lock, "cat $CONDA_PREFIX/share/* | wc -l").await, "103", "round {round}");
    }
    assert!(interrupted > 0, "no kill has hit an installation");
}

#[tokio::test]
#[ignore = "needs Python, micromamba, uv, strace and sandbox level 2"]
async fn the_files_are_on_the_disk_before_their_record() {
    rc_rig::needs!(PackageManagers, Program("strace"));
    if let Ok(order) = std::env::var(VICTIM) {
        return be_the_victim(&order).await;
    }
    let names: Vec<_> = (0..250).map(|n| format!("share/{n}")).collect();
    for (count, sync) in [(1, "/env/share/0>"), (names.len(), "syncfs(")] {
        let files: Vec<_> = names[..count].iter().map(|name| (&**name, "x")).collect();
        let (dir, pack) = (TestDirectory::new(), TestPack::of("tool", &files));
        std::fs::write(pack.dir.0.join("lock"), pack.lock().encode()).unwrap();
        let mut traced = Command::new("strace");
        traced
            .args(["-f", "-y", "-b", "execve", "-e", "trace=fsync,syncfs,openat"])
            .arg(std::env::current_exe().unwrap());
        traced.args(["--ignored", "--exact", std::thread::current().name().unwrap()]).env("TMPDIR", &dir.0);
        let traced = traced.env(VICTIM, format!("2\n{}\n{}", dir.0.display(), pack.dir.0.display())).output().unwrap();
        let calls = String::from_utf8_lossy(&traced.stderr);
        let calls: Vec<_> =
            calls.lines().filter(|call| call.contains("rc-node-software") && !call.contains("conda-meta")).collect();
        let at = |parts: [&str; 2]| calls.iter().position(|call| parts.iter().all(|part| call.contains(part)));
        let order = [at(["sync", sync]), at([".json\"", "O_CREAT"]), at(["fsync(", ".json>"])];
        assert!(order[0].is_some() && order.is_sorted(), "{order:?} {calls:#?}");
    }
}

#[tokio::test]
#[ignore = "needs Python, micromamba, uv and sandbox level 2"]
async fn an_installation_that_is_given_up_ends_and_the_next_one_waits_for_that() {
    rc_rig::needs!(PackageManagers);
    let (dir, word) = (TestDirectory::new(), token());
    let (endless, next) =
        (TestPack::of("tool", &[(POST_LINK, &format!("sleep {word}"))]), TestPack::of("b", &[("b", "")]));
    let mut home = DeviceHome::new(&dir.0, "data", SandboxTier::Namespaces);
    let device = home.start().await;
    let mut endless = Box::pin(device.install(&endless));
    tokio::select! {
        done = &mut endless => panic!("{done:?}"),
        () = eventually("the script runs", async || !alive_with(&word).is_empty()) => {}
    }

    // Alone, this installation would take half a second.
    let mut next = Box::pin(device.install(&next));
    let early = tokio::time::timeout(std::time::Duration::from_secs(2), &mut next).await;
    assert!(early.is_err(), "it did not wait: {early:?}");
    assert_eq!(device.entries(), 3, "the directories of one installation");
    drop(endless);
    eventually("it has ended", async || alive_with(&word).is_empty() && device.entries() == 0).await;
    next.await.unwrap();
}

#[tokio::test]
#[ignore = "needs Python, micromamba, uv and sandbox level 2"]
async fn the_next_start_removes_an_environment_that_is_not_as_it_was_recorded() {
    rc_rig::needs!(PackageManagers);
    let (dir, pack) = (TestDirectory::new(), TestPack::of("tool", &[("bin/tool", "x"), ("bin/other", "y")]));
    let mut home = DeviceHome::new(&dir.0, "data", SandboxTier::Namespaces);
    // A power cut may lose the end of the record, and a disk that ignores syncs may lose files.
    for damage in ["truncate -s 50 $PWD.json", "rm -f env/bin/other", "chmod u+w env/bin/tool; : >env/bin/tool", ""] {
        let device = home.start().await;
        let lock = device.install(&pack).await.unwrap();
        shell(&device.directory_of(&lock), &format!("chmod u+w env/bin; {damage}\nchmod 755 env/bin"));
        if damage.is_empty() && device.sandbox.tier() == SandboxTier::Namespaces {
            // The files hold a path that exists only at level 2.
            home.tier = SandboxTier::Limits;
        } else if damage.is_empty() {
            break;
        }
        drop(device);
        let device = home.start().await;
        assert_eq!((device.environments.ready().len(), device.entries()), (0, 0), "{damage}");
    }
}

#[tokio::test]
#[ignore = "needs Python, micromamba, uv and sandbox level 2"]
async fn a_command_never_runs_without_its_software() {
    rc_rig::needs!(PackageManagers);
    let (dir, pack) = (TestDirectory::new(), TestPack::of("tool", &[("bin/tool", "#!/bin/sh\necho ran\n")]));
    let mut home = DeviceHome::new(&dir.0, "data", SandboxTier::Namespaces);
    let device = home.start().await;
    let (ctx, unresolved) = device.execute(None, json!({"argv": ["echo"], "with": ["tool"]})).await;
    assert!(unresolved.unwrap_err().result.is_none() && ctx.captured().0.bytes.is_empty());
    let root = PathBuf::from(device.environments.directory());
    for (damage, has_started) in [("rm -rf $PWD", false), ("rm -f */env/bin/tool", true)] {
        let lock = device.install(&pack).await.unwrap();
        let changes = device.environments.changes();
        shell(&root, &format!("chmod u+w */env */env/*/; {damage}"));
        let (ctx, done) = device.execute(Some(&lock.id), json!({"argv": ["sh", "-c", "echo started; tool"]})).await;
        assert_eq!(done.unwrap_err().message, "the task's software was removed or changed on the device");
        assert_eq!((ctx.device_fault(), !ctx.captured().0.bytes.is_empty()), (Some(DeviceFault::Killed), has_started));
        assert!(device.environments.ready().is_empty() && changes.has_changed().unwrap());
    }
    let lock = device.install(&pack).await.unwrap();
    let (ctx, failed) = device.execute(Some(&lock.id), json!({"argv": ["false"]})).await;
    assert_eq!((&*failed.unwrap_err().message, ctx.device_fault()), ("the command exited with code 1", None));
    assert_eq!(device.run(&lock, "tool").await, "ran");
}
