//! Directories from the archives of GNU tar.

use crate::generated::{SeededDice, fill, seeds};
use crate::{TestPlace, sh};
use rc_node_store::blobs::{BlobRepository, StoreLimits};
use rc_node_streams::network::{PeerNetwork, PeerStream};
use rc_node_tree::{StoredTree, TreeFailure, store_tar};
use rc_scheduler::DeviceId;
use std::io;
use std::sync::Arc;

struct NoPeers;

#[async_trait::async_trait]
impl PeerNetwork for NoPeers {
    fn linked(&self) -> Vec<DeviceId> {
        Vec::new()
    }

    async fn open(&self, _: DeviceId) -> io::Result<Box<dyn PeerStream>> {
        Err(io::ErrorKind::NotConnected.into())
    }
}

fn repository(place: &TestPlace) -> BlobRepository {
    BlobRepository::open(&place.path("service"), StoreLimits::default(), Arc::new(NoPeers)).expect("room")
}

/// Stores the output of a line for the shell.
async fn stored(place: &TestPlace, blobs: &BlobRepository, line: &str) -> Result<StoredTree, String> {
    let (blobs, tar, dir) = (blobs.clone(), sh(&place.top, line), place.dir.path().to_owned());
    // The server needs a future that can move between threads.
    let stored = tokio::spawn(async move { store_tar(&blobs, &tar[..], &dir).await }).await.expect("no panic");
    stored.map_err(|failure| match failure {
        TreeFailure::Tree(error) => error.to_string(),
        TreeFailure::Blobs(error) => error.to_string(),
    })
}

#[tokio::test]
async fn an_archive_gives_the_root_of_its_directory_in_any_format_and_order() {
    for seed in seeds(3) {
        let place = TestPlace::new();
        let (blobs, long) = (repository(&place), "n".repeat(90));
        sh(&place.top, &format!("mkdir {long}; echo text > {long}/{long}"));
        fill(&place.top, &mut SeededDice::new(seed), 60, true);
        let walked = place.store().await;
        let reversed = "find . -print0 | sort -rz | tar -c --format=pax --null --no-recursion -T -";
        for line in ["tar -c --format=pax .", reversed] {
            assert_eq!(stored(&place, &blobs, line).await, Ok(walked.clone()), "seed {seed}: {line}");
        }
        assert!(walked.members.iter().chain([&walked.root]).all(|blob| blobs.here(&blob.hash) == Some(*blob)));
        // The older formats have whole seconds, and ustar has short targets.
        let whole_seconds = "find . -exec touch -h -d @1234567890 {} +";
        sh(&place.top, whole_seconds);
        assert_eq!(stored(&place, &blobs, "tar -c --format=gnu .").await, Ok(place.store().await), "seed {seed}");
        sh(&place.top, &format!("find . -type d -exec chmod u+w {{}} +; find . -type l -delete; {whole_seconds}"));
        assert_eq!(stored(&place, &blobs, "tar -c --format=ustar .").await, Ok(place.store().await), "seed {seed}");
    }
}

#[tokio::test]
async fn a_pax_record_may_contain_a_newline() {
    let place = TestPlace::new();
    let blobs = repository(&place);

    // The name does not fit into a header, so it gets a pax record.
    sh(&place.top, &format!("echo text > 'first\n{}'", "n".repeat(120)));
    assert_eq!(stored(&place, &blobs, "tar -c --format=pax .").await, Ok(place.store().await));
}

#[tokio::test]
async fn a_wrong_archive_is_refused_with_its_cause() {
    let place = TestPlace::new();
    let blobs = repository(&place);
    sh(
        &place.top,
        "mkdir d; echo text > d/a; ln -s d link; mkfifo pipe; head -c 400000 /dev/zero > large; truncate -s 1M hole",
    );
    assert!(stored(&place, &blobs, "tar -c d/a d/a").await.is_ok());
    for (line, expected) in [
        ("tar -cP ../top/d/a", "is not a path inside"),
        ("tar -cP $PWD/d/a", "is an absolute path"),
        ("tar -c link link/a", "is below a file or a link"),
        ("tar -c pipe", "is not a file, a directory or a link"),
        ("tar -cS --format=pax hole", "is a sparse file"),
        ("tar -c large | head -c 300000", "ends early"),
        ("tar -c d/a | head -c 1024", "ends early"),
        ("seq 1000", "not a tar archive"),
    ] {
        let error = stored(&place, &blobs, line).await.expect_err(line);
        assert!(error.contains(expected), "{line}: {error}");
    }
}
