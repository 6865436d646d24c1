//! Sharing, the owner's limit, and a disk that fills up.

use std::collections::BTreeSet;
use std::process::Command;
use std::time::{Duration, SystemTime};

use rc_node_base::disks::disk_space::BLOB_SPARE_BYTES;
use rc_node_sandbox::SandboxTier;
use rc_node_software::{InstallError, SoftwareLock};

use super::POST_LINK;
use super::rig::{DeviceHome, TestDevice, TestDirectory, TestPack, shell};
use rc_rig::eventually::eventually;

/// A tiny pack whose environment takes so many MiB.
fn pack_of(mib: u64, name: &str) -> TestPack {
    TestPack::of("tool", &[(POST_LINK, &format!("head -c {mib}M /dev/zero >$PREFIX/{name}; true"))])
}

fn assert_ready(device: &TestDevice, locks: &[&SoftwareLock]) {
    let expected: BTreeSet<_> = locks.iter().map(|lock| lock.id.clone()).collect();
    assert_eq!(BTreeSet::from_iter(device.environments.ready()), expected);
}

fn no_room<T: std::fmt::Debug>(done: Result<T, InstallError>) -> String {
    match done {
        Err(InstallError::NoRoom(why)) => why,
        other => panic!("{other:?}"),
    }
}

#[tokio::test]
#[ignore = "needs Python, micromamba, uv and sandbox level 2"]
async fn locks_with_equal_sections_share_an_environment_until_both_are_removed() {
    rc_rig::needs!(PackageManagers);
    let (dir, pack) = (TestDirectory::new(), pack_of(0, "a"));
    let mut home = DeviceHome::new(&dir.0, "data", SandboxTier::Namespaces);
    let device = home.start().await;
    let (other, platform) = (pack.lock_for("other"), &pack.section.platform);
    assert_eq!(device.environments.prepare(&other, platform).await, Ok(false));
    let (first, again) = tokio::join!(device.install(&pack), device.install(&pack));
    let first = first.and(again).unwrap();
    assert_eq!(device.environments.prepare(&other, platform).await, Ok(true));
    assert_eq!((device.environments.list().len(), device.entries()), (1, 4));

    drop(device);
    let device = home.start().await;
    assert_ready(&device, &[&first, &other]);
    device.environments.remove(&first.id).await;
    device.run(&other, "test -e $CONDA_PREFIX/a").await;
    let (running, files) = (device.environments.acquire(&other.id), device.directory_of(&other));
    device.environments.remove(&other.id).await;
    assert_ready(&device, &[]);
    assert!(files.join("env/a").exists());
    drop(running);
    eventually("the files go with the last command", async || device.entries() == 0).await;
}

#[tokio::test]
#[ignore = "needs Python, micromamba, uv and sandbox level 2"]
async fn software_stays_as_long_as_a_warm_process_uses_it() {
    rc_rig::needs!(PackageManagers);
    let (dir, pack) = (TestDirectory::new(), pack_of(0, "a"));
    let mut home = DeviceHome::new(&dir.0, "data", SandboxTier::Namespaces);
    let device = home.start().await;
    let lock = device.install(&pack).await.unwrap();
    let warm = serde_json::json!({"argv": ["cat"], "env": {"RCNODE_WARM": "1h"}, "stdin": "a"});
    device.execute(Some(&lock.id), warm).await.1.unwrap();
    let (files, environments) = (device.directory_of(&lock), std::sync::Arc::clone(&device.environments));
    environments.remove(&lock.id).await;
    assert!(files.join("env/a").exists());
    drop(device);
    eventually("the files go with the process", async || !files.exists()).await;
}

#[tokio::test]
#[ignore = "needs Python, micromamba, uv and sandbox level 2"]
async fn the_least_recently_used_goes_first_and_never_one_that_is_needed() {
    rc_rig::needs!(PackageManagers);
    let (dir, [a, b, c]) = (TestDirectory::new(), ["a", "b", "c"].map(|name| pack_of(1, name)));
    let mut home = DeviceHome::new(&dir.0, "data", SandboxTier::Namespaces);
    home.settings.bytes_max = 2_500_000;
    let device = home.start().await;
    let (lock_a, lock_b) = (device.install(&a).await.unwrap(), device.install(&b).await.unwrap());
    let record = device.directory_of(&lock_a).with_extension("json");
    let saved_use = || record.metadata().unwrap().modified().unwrap();
    let before = saved_use();
    device.run(&lock_a, "true").await;
    assert_eq!(saved_use(), before, "a task causes no write");
    let lock_c = device.install(&c).await.unwrap();
    assert_ready(&device, &[&lock_a, &lock_c]);

    let running = device.environments.acquire(&lock_a.id);
    device.environments.set_needed([lock_c.id.clone()].into());
    assert_eq!(
        no_room(device.install(&b).await),
        "the software needs at least 1.0 MiB, but --software-max-bytes allows 2500 kB, of which the software of \
         running and waiting tasks takes 2.1 MiB"
    );
    no_room(device.environments.prepare(&lock_b, &b.section.platform).await);
    drop(running);
    device.environments.set_needed(BTreeSet::new());
    for too_large in [3, 30] {
        let why = no_room(device.install(&pack_of(too_large, "d")).await);
        assert!(why.ends_with("MiB, but --software-max-bytes allows 2500 kB"), "{why}");
    }
    assert_ready(&device, &[&lock_a, &lock_c]);
    assert_eq!(device.entries(), 6);

    drop(device);
    let long_ago = SystemTime::now() - Duration::from_secs(7200);
    std::fs::File::open(&record).unwrap().set_modified(long_ago).unwrap();
    home.settings.bytes_max = 1_500_000;
    let device = home.start().await;
    device.run(&lock_a, "true").await;
    eventually("a use is saved once an hour", async || saved_use() >= before).await;
    device.environments.set_needed(BTreeSet::new());
    assert_ready(&device, &[&lock_a]);
}

/// Names the directory in which the test has a file system of its own.
const OWN_DISK: &str = "RC_TEST_OWN_DISK";

#[tokio::test]
#[ignore = "needs root, Python, micromamba, uv and sandbox level 2"]
async fn a_full_disk_costs_unused_environments_and_damages_none() {
    rc_rig::needs!(PackageManagers, Root);
    let Some(disk) = std::env::var_os(OWN_DISK) else {
        let dir = TestDirectory::new();
        let mut own = Command::new("unshare");
        own.args(["--mount", "sh", "-ec", r#"mount -t tmpfs -o mode=755 disk "$TMPDIR"; exec "$@""#, "sh"]);
        own.arg(std::env::current_exe().unwrap()).args([
            "--ignored",
            "--exact",
            std::thread::current().name().unwrap(),
        ]);
        let output = own.env(OWN_DISK, &dir.0).env("TMPDIR", &dir.0).output().unwrap();
        let said = String::from_utf8_lossy(&output.stdout);
        assert!(said.contains("ok. 1 passed"), "{said}{}", String::from_utf8_lossy(&output.stderr));
        return;
    };
    let dir = TestDirectory::new();
    let leave_free = |bytes: u64| {
        let line = format!("mount -o remount,size=$(($(df -B1 --output=used . | tail -1) + {bytes})) $TMPDIR");
        shell(disk.as_ref(), &line);
    };
    let [a, b, endless] = [(40, "a"), (40, "b"), (9000, "c")].map(|(mib, name)| pack_of(mib, name));
    let mut home = DeviceHome::new(&dir.0, "data", SandboxTier::Namespaces);
    let device = home.start().await;
    leave_free(BLOB_SPARE_BYTES + (70 << 20));
    let lock_a = device.install(&a).await.unwrap();
    device.environments.set_needed([lock_a.id.clone()].into());
    assert!(no_room(device.install(&b).await).starts_with("the disk is too full to install the software: 2"));
    assert_ready(&device, &[&lock_a]);

    device.environments.set_needed(BTreeSet::new());
    let lock_b = device.install(&b).await.unwrap();
    assert_ready(&device, &[&lock_b]);

    let mut huge = pack_of(9000, "d");
    huge.section.conda[0].bytes = 20 << 20;
    no_room(device.install(&huge).await);
    assert_ready(&device, &[&lock_b]);

    let python = [("bin/python", "->/usr/bin/python3"), ("pyvenv.cfg", "home = /usr/bin")];
    let compressed = TestPack::of("python", &python).wheel_with("zeros", "0".repeat(80 << 20));
    no_room(device.install(&compressed).await);
    assert_ready(&device, &[&lock_b]);

    // This script ignores the failed write, as micromamba does.
    device.environments.set_needed([lock_b.id.clone()].into());
    no_room(device.install(&endless).await);
    assert_eq!(device.entries(), 3);
    leave_free(4096);
    no_room(device.install(&a).await);
    drop(device);
    let device = home.start().await;
    leave_free(BLOB_SPARE_BYTES);
    assert_eq!(device.run(&lock_b, "wc -c <$CONDA_PREFIX/b").await, (40 << 20).to_string());
}
