//! The content of packs, the number of downloads, and bad luck.

use std::fs;
use std::process::Command;
use std::sync::Mutex;

use rc_node_software::{SoftwareProgress, SoftwareStep};

use super::*;

fn printed(line: &str, dir: &std::path::Path) -> String {
    String::from_utf8(Command::new("sh").args(["-c", line]).current_dir(dir).output().unwrap().stdout).unwrap()
}

#[tokio::test]
#[ignore = "needs Python, micromamba and uv"]
async fn progress_is_reported_during_a_download_and_dropping_the_call_ends_it() {
    rc_rig::needs!(PackageManagers);
    let channel = TestChannel::start();
    let device = PackingDevice::new(&channel);
    let lock = device.resolve("large", &[ARM]).await.unwrap();
    channel.control(&["stall large"]);
    let (arm, dir) = (platform(ARM), device.dir.path().join("pack"));
    let halfway = tokio::sync::Notify::new();
    let watch = |progress: SoftwareProgress| {
        if progress.bytes_done > 1 << 20 && progress.packages_done < progress.packages_total {
            halfway.notify_one();
        }
    };
    let meanwhile = async {
        halfway.notified().await;
        device.chosen("helo", X86).await
    };
    tokio::select! {
        ended = device.sources.pack(&lock, &arm, &dir, &watch) => panic!("{ended:?}"),
        answer = meanwhile => assert!(answer.contains("no package helo")),
    }
    // A tool that lived on would keep the cache locked, and this would wait for the stalled download.
    device.pack(&device.resolve("hello", &[ARM]).await.unwrap(), ARM).await.unwrap();

    channel.control(&[]);
    let seen = Mutex::new(Vec::new());
    device.sources.pack(&lock, &arm, &dir, &|progress| seen.lock().unwrap().push(progress)).await.unwrap();
    let last = *seen.lock().unwrap().last().unwrap();
    assert_eq!((last.step, last.packages_done, last.packages_total), (SoftwareStep::Downloading, 2, 2));
    assert_eq!([last.bytes_done, last.bytes_total], [lock.sections[0].bytes(); 2]);
}

#[tokio::test]
#[ignore = "needs Python, micromamba and uv"]
async fn the_lists_of_an_interrupted_call_are_not_used() {
    rc_rig::needs!(PackageManagers);
    let channel = TestChannel::start();
    let device = PackingDevice::new(&channel);
    device.resolve("hello", &[X86]).await.unwrap();
    printed(
        "mkdir work; find lists -type f -exec truncate -s 9 {} +; touch lists/old",
        &device.dir.path().join("cache/resolving"),
    );
    assert_eq!(device.chosen("hello", X86).await, "libgreet=2.0 hello=2.0");
    assert!(!device.dir.path().join("cache/resolving/lists/old").exists());
}

mod slow {
    use super::*;

    #[tokio::test]
    #[ignore = "needs Python, micromamba and uv"]
    async fn a_file_with_another_sum_is_refused_or_downloaded_again() {
        rc_rig::needs!(PackageManagers);
        let channel = TestChannel::start();
        let device = PackingDevice::new(&channel);
        let lock = device.resolve(&format!("hello python={} pip:pure", channel.python), &[ARM]).await.unwrap();
        for name in ["hello", "pure"] {
            channel.control(&[&format!("damage /{name}-")]);
            let refused = device.pack(&lock, ARM).await.unwrap_err().to_string();
            assert!(refused.contains(name) && refused.contains("SHA-256"), "{refused}");
        }
        channel.control(&[]);
        let hello = lock.sections[0].conda.iter().find(|package| package.name == "hello").unwrap();
        fs::write(device.dir.path().join("cache/packages").join(&hello.sha256), "torn").unwrap();
        fs::remove_file(device.dir.path().join("cache/tools/bin/python")).unwrap();
        device.pack(&lock, ARM).await.expect_err("the tools are damaged");
        device.pack(&lock, ARM).await.unwrap();
        assert_eq!([channel.downloads("hello"), channel.downloads("libgreet")], [3, 1]);
    }

    #[tokio::test]
    #[ignore = "needs Python, micromamba and uv"]
    async fn a_pack_has_what_an_installation_needs_and_each_package_is_downloaded_once() {
        rc_rig::needs!(PackageManagers);
        let channel = TestChannel::start();
        let device = PackingDevice::new(&channel);
        let request = format!("hello scripted py-arrays python={} pip:binary pip:science", channel.python);
        let lock = device.resolve(&request, &[X86, ARM]).await.unwrap();
        let pack = device.pack(&lock, ARM).await.unwrap();
        let files =
            printed("find * -type f | sed -E 's/-[0-9].*(_aarch64.whl)/\\1/; s/-[0-9].*//' | sort | xargs", &pack);
        let conda = "conda/linux-aarch64";
        assert_eq!(
            files.trim(),
            format!(
                "{conda}/hello {conda}/py-arrays {conda}/python {conda}/scripted conda/noarch/libgreet micromamba pip/pip \
             wheels/binary_aarch64.whl wheels/science"
            )
        );
        let pack = device.pack(&lock, X86).await.unwrap();
        if cfg!(target_arch = "x86_64") {
            assert!(printed("./micromamba --version", &pack).starts_with("2."));
        }
        device.pack(&device.resolve("hello", &[X86]).await.unwrap(), X86).await.unwrap();
        let downloads = ["libgreet", "science", "hello", "py-arrays", "binary", "micromamba", "uv", "arrays"];
        assert_eq!(downloads.map(|name| channel.downloads(name)), [1, 1, 2, 2, 2, 2, 1, 0]);
        assert!(!channel.escaped().exists());
        assert_eq!(printed("ls -d cache/*/work", device.dir.path()), "");

        let other = PackingDevice::new(&channel);
        other.pack(&SoftwareLock::decode(&lock.encode()).unwrap(), ARM).await.unwrap();
    }

    /// The test runs itself in other processes, and kills each after some more requests.
    #[tokio::test]
    #[ignore = "needs Python, micromamba and uv"]
    async fn a_killed_call_leaves_no_damage() {
        rc_rig::needs!(PackageManagers);
        const CACHE: &str = "RC_TEST_KILLED_CACHE";
        let work = async |device: PackingDevice| {
            let lock = device.resolve("large python=3 pip:pure", &[ARM]).await.unwrap();
            device.pack(&lock, ARM).await.unwrap();
        };
        if let Some(cache) = std::env::var_os(CACHE).map(PathBuf::from) {
            let dir = tempfile::tempdir_in(cache.parent().unwrap()).unwrap();
            return work(PackingDevice { dir, sources: PackageSources::new(cache, None) }).await;
        }
        let channel = TestChannel::start();
        let device = PackingDevice::new(&channel);
        for file in ["repodata.json", "/uv-", "/simple/pure", "/large-", "/pure-2.0-py3-none-any.whl "] {
            let before = channel.requests().len();
            let mut call = Command::new(std::env::current_exe().unwrap());
            call.args(["--ignored", "a_killed_call"])
                .env_clear()
                .envs(channel.variables())
                .env(CACHE, device.dir.path().join("cache"));
            let mut call = call.stdout(std::process::Stdio::null()).spawn().unwrap();
            while !channel.requests()[before..].iter().any(|line| line.contains(file)) {
                assert_eq!(call.try_wait().unwrap(), None, "the call ended before it asked for {file}");
                tokio::time::sleep(std::time::Duration::from_millis(5)).await;
            }
            call.kill().unwrap();
            call.wait().unwrap();
        }
        work(device).await;
    }

    #[tokio::test]
    #[ignore = "needs root, Python, micromamba and uv"]
    async fn a_full_disk_is_named_and_leaves_no_damage() {
        rc_rig::needs!(PackageManagers, Root);
        let channel = TestChannel::start();
        let device = PackingDevice::new(&channel);
        let run = |line: &str| printed(line, device.dir.path());
        assert!(!run("mkdir cache && mount -t tmpfs -o size=4k none cache && echo mounted").is_empty());
        let mut results = Vec::new();
        for size in ["4k", "8k", "16k", "32k", "1m", "300m"] {
            run(&format!("mount -o remount,size={size} cache"));
            results.push(async { device.pack(&device.resolve("large", &[ARM]).await?, ARM).await }.await);
        }
        run("umount -l cache");
        assert!(results.pop().unwrap().is_ok());
        assert!(results.iter().all(|result| matches!(result, Err(SoftwareError::DiskFull(_)))), "{results:#?}");
    }
}
