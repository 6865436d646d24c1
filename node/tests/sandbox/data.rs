//! The read-only data of a command at every tier: it is ready for the next task, and no command spoils it.

use std::io;
use std::sync::Arc;

use super::cell::{SandboxRig, quick};
use rc_node::TaskError;
use rc_node::handlers::TaskHandler;
use rc_node_runner::handlers::command::CommandGrants;
use rc_node_sandbox::SandboxTier;
use rc_node_store::blobs::{BlobRepository, StoreLimits};
use rc_node_streams::network::{PeerNetwork, PeerStream};
use rc_scheduler::{BlobRef, DeviceId};
use serde_json::json;

const PROGRAM: &str = "#!/bin/sh\necho ran\n";

pub(crate) struct NoPeers;

#[async_trait::async_trait]
impl PeerNetwork for NoPeers {
    fn linked(&self) -> Vec<DeviceId> {
        Vec::new()
    }

    async fn open(&self, _: DeviceId) -> io::Result<Box<dyn PeerStream>> {
        Err(io::ErrorKind::NotConnected.into())
    }
}

/// A sandbox with a store that has [`PROGRAM`].
struct DataRig {
    cell: SandboxRig,
    blobs: BlobRepository,
    blob: BlobRef,
    _dir: tempfile::TempDir,
}

impl DataRig {
    async fn all() -> Vec<Self> {
        let mut all = Vec::new();
        for tier in [SandboxTier::Namespaces, SandboxTier::Filters, SandboxTier::Limits] {
            let cell = SandboxRig::new(tier, CommandGrants::default()).await;
            let dir = tempfile::tempdir().expect("a temporary directory");
            let blobs = BlobRepository::open(dir.path(), StoreLimits::default(), Arc::new(NoPeers)).expect("a store");
            let blob = blobs.put(PROGRAM.as_bytes(), None, u64::MAX).await.expect("room");
            all.push(Self { cell, blobs, blob, _dir: dir });
        }
        all
    }

    /// Runs a line with the blob as the data `path`, and returns its output.
    async fn run(&self, path: &str, line: &str) -> Result<String, TaskError> {
        let ctx = self.cell.ctx(quick()).with_blobs(Some(Arc::new(self.blobs.clone())));
        let data = json!([{"path": path, "blob": self.blob.hash, "executable": path.ends_with(".sh")}]);
        let done = self.cell.handler.execute(ctx, json!({"command": line, "data": data})).await?;
        Ok(done["stdout"].as_str().expect("output").to_owned())
    }
}

#[tokio::test]
#[ignore = "needs sandbox level 2"]
async fn data_has_its_name_and_mode_and_is_made_once() {
    for rig in DataRig::all().await {
        let tier = rig.cell.tier;
        let line = "bin/a.sh; basename $(realpath bin/a.sh); echo kept >$TMPDIR/a; cat $TMPDIR/a; stat -Lc %a bin/a.sh";
        assert_eq!(rig.run("bin/a.sh", line).await.unwrap(), "ran\na.sh\nkept\n555\n", "{tier:?}");
        // In place of a symbolic link, `stat` would get a copy.
        let is_real = tier == SandboxTier::Namespaces || rig.cell.shelter.other_user().is_some();
        let identity = if is_real { "stat -c %d:%i:%w c.sh" } else { "realpath c.sh" };
        let below = format!("cd d; {identity}");
        let (place, other) = tokio::join!(rig.run("c.sh", identity), rig.run("d/c.sh", &below));
        let place = place.unwrap();
        assert_eq!(other.unwrap(), place, "{tier:?}");
        assert_eq!(rig.run("a.sh", "mv a.sh b && ./b && rm b").await.unwrap(), "ran\n", "{tier:?}");
        assert_eq!(rig.run("b.txt", "stat -Lc %a b.txt").await.unwrap(), "444\n", "{tier:?}");
        assert_eq!(rig.run("c.sh", &format!("./c.sh >/dev/null && {identity}")).await.unwrap(), place, "{tier:?}");
        if tier > SandboxTier::Limits {
            let place = rig.run("c.sh", "realpath c.sh").await.unwrap();
            let seen = rig.run("b.txt", &format!("cat {} || echo hidden", place.trim())).await.unwrap();
            assert_eq!(seen, "hidden\n", "{tier:?}: the data of another task");
        }
        if tier == SandboxTier::Namespaces {
            assert_eq!(rig.run("a.sh", "echo x >/tmp/x && cat $TMPDIR/x").await.unwrap(), "x\n");
        }
    }
}

#[tokio::test]
#[ignore = "needs sandbox level 2"]
async fn a_command_that_writes_to_its_data_spoils_neither_the_next_task_nor_the_store() {
    for rig in DataRig::all().await {
        let tier = rig.cell.tier;
        let is_writable = tier == SandboxTier::Limits && rig.cell.shelter.other_user().is_none();
        for (line, changes) in [
            ("echo more >>a", false),
            ("chmod 000 a", false),
            ("rm a; echo own >a", false),
            ("chmod u+w a; echo more >>a", true),
            ("f=$(realpath a); chmod u+w ${f%/*}; rm -f $f", true),
        ] {
            let done = rig.run("a", &format!("{line}; true")).await;
            let is_noticed = done.as_ref().is_err_and(|error| error.message.contains("was changed while"));
            assert!(if changes && is_writable { is_noticed } else { done.is_ok() }, "{tier:?} {line}: {done:?}");
            assert_eq!(
                rig.run("a", "stat -Lc %a a; cat a").await.unwrap(),
                format!("444\n{PROGRAM}"),
                "{tier:?} {line}"
            );
            assert_eq!(rig.blobs.load(rig.blob, u64::MAX).await.unwrap(), PROGRAM.as_bytes(), "{tier:?} {line}");
        }
    }
}

#[tokio::test]
#[ignore = "needs sandbox level 2"]
async fn data_is_no_link_for_programs_that_would_notice() {
    for rig in DataRig::all().await {
        // The second one gets the sandbox of the first.
        for path in ["a", "d/a"] {
            let seen = rig.run(path, "find . -type f; tar cf - . | tar xOf -").await.unwrap();
            assert_eq!(seen, format!("./{path}\n{PROGRAM}"), "{:?}", rig.cell.tier);
        }
        assert_eq!(rig.run("a", "gzip -k a && gzip -dc a.gz").await.unwrap(), PROGRAM, "{:?}", rig.cell.tier);
    }
}

#[tokio::test]
#[ignore = "needs Python and sandbox level 2"]
async fn a_directory_is_real_for_any_program_and_is_copied_once() {
    rc_rig::needs!(Python);
    let source = tempfile::tempdir().unwrap();
    std::fs::create_dir(source.path().join("may")).unwrap();
    std::fs::write(source.path().join("may/a"), "photo").unwrap();
    let tar = std::process::Command::new("tar").args(["cf", "-", "may"]).current_dir(&source).output().unwrap().stdout;

    for rig in DataRig::all().await {
        let tier = rig.cell.tier;
        let tree = rc_node_tree::store_tar(&rig.blobs, &tar[..], source.path()).await.unwrap();
        let run = async |line: &str| {
            let ctx = rig.cell.ctx(quick()).with_blobs(Some(Arc::new(rig.blobs.clone())));
            let data = json!([{"path": "d/album", "blob": tree.root.hash, "directory": true}]);
            let done = rig.cell.handler.execute(ctx, json!({"command": line, "data": data})).await;
            done.map(|done| done["stdout"].as_str().expect("output").to_owned())
        };

        // Neither follows a link, and the line names no program that is known for that.
        let walk = "grep -r photo .; /usr/bin/python3 -c \"import os; print([*os.walk('.')][-1])\"";
        let expected = "./d/album/may/a:photo\n('./d/album/may', [], ['a'])\n";
        let (one, other) = tokio::join!(run(walk), run(walk));
        assert_eq!([one.unwrap(), other.unwrap()], [expected; 2], "{tier:?}");

        let identity = "stat -c %i:%w d/album/may/a";
        assert_eq!(run(identity).await.unwrap(), run(identity).await.unwrap(), "{tier:?}");
        for _ in 0..2 {
            drop(
                run("f=d/album/may/a; touch -r $f ~/t; chmod u+w $f; printf other > $f; touch -r ~/t $f; chmod u-w $f")
                    .await,
            );
            assert_eq!(run("cat d/album/may/a").await.unwrap(), "photo", "{tier:?}");
        }
    }
}
