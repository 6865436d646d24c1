//! Lends the file of an input to the one command that reads it, which saves a copy. If the blob is needed again, it comes
//! back from that file, which stays open, or else from the client's original. Its marker names the original for a new start.

use super::{BlobError, BlobStore};
use crate::blobs::tree::GROUP_BYTES;
use rc_node_base::locks::locked;
use rc_scheduler::BlobHash;
use std::fs::{self, File};
use std::io::{self, Read, Seek};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The sources from which a blob can come back.
#[derive(Debug)]
pub(super) struct BlobLoan {
    original: PathBuf,
    /// `Some` while a command has the file.
    lent: Option<Arc<File>>,
}

/// The file at its start, if it has the content of this blob.
fn with_content(mut file: File, hash: &BlobHash) -> Option<File> {
    let mut hasher = blake3::Hasher::new();
    let mut part = vec![0; GROUP_BYTES];

    file.rewind().ok()?;
    while let length @ 1.. = file.read(&mut part).ok()? {
        hasher.update(&part[..length]);
    }
    file.rewind().ok()?;

    (*hasher.finalize().as_bytes() == hash.0).then_some(file)
}

/// Opening a pipe would wait for its writer.
fn open_regular(path: &Path) -> Option<File> {
    if path.is_file() { File::open(path).ok() } else { None }
}

impl BlobStore {
    /// Lets a command have the file of a blob, unless that has another user already. Blocks.
    pub(super) fn allow_loan(&self, hash: &BlobHash, original: PathBuf) {
        let _turn = locked(&self.lending);
        let Some(text) = original.to_str() else { return };
        if self.is_unsynced_input(hash)
            && fs::write(self.marker(hash), text).is_ok()
            && let Some(blob) = locked(&self.unsynced).get_mut(hash)
        {
            blob.loan = Some(BlobLoan { original, lent: None });
        }
    }

    /// Moves the file of a blob to a new path, and returns it open. `None` if the caller has to copy it. Blocks.
    pub(in crate::blobs) fn lend(&self, hash: &BlobHash, to: &Path) -> Option<Arc<File>> {
        let _turn = locked(&self.lending);
        let mut unsynced = locked(&self.unsynced);
        let loan = unsynced.get_mut(hash)?.loan.as_mut()?;

        let path = self.path(hash);
        let file = Arc::new(File::open(&path).ok()?);
        fs::rename(path, to).ok()?;
        loan.lent = Some(Arc::clone(&file));
        Some(file)
    }

    /// Gives a blob a file again if that was lent, and removes the blob if no source has its content. Blocks only then.
    pub(in crate::blobs) fn take_back(&self, hash: &BlobHash) -> io::Result<()> {
        self.change_loan(hash, |loan| loan.iter_mut().for_each(|loan| loan.lent = None))
    }

    /// The same for a blob that has a further user now, so that its file stays from then on.
    pub(super) fn end_loans(&self, hash: &BlobHash) -> io::Result<()> {
        self.change_loan(hash, |loan| *loan = None)
    }

    fn change_loan(&self, hash: &BlobHash, after_return: impl FnOnce(&mut Option<BlobLoan>)) -> io::Result<()> {
        if locked(&self.unsynced).get(hash).is_none_or(|blob| blob.loan.is_none()) {
            return Ok(());
        }

        let turn = locked(&self.lending);
        let sources = locked(&self.unsynced).get(hash).and_then(|blob| {
            let loan = blob.loan.as_ref()?;
            Some((Arc::clone(loan.lent.as_ref()?), loan.original.clone()))
        });
        if let Some((lent, original)) = sources
            && !self.copy_back(hash, [lent.try_clone().ok(), open_regular(&original)])?
        {
            drop(turn);
            self.remove(hash);
            return Ok(());
        }

        if let Some(blob) = locked(&self.unsynced).get_mut(hash) {
            after_return(&mut blob.loan);
        }
        Ok(())
    }

    /// Returns `false` if no source has the content. The copy is checked, because a source may change at any time.
    fn copy_back(&self, hash: &BlobHash, sources: [Option<File>; 2]) -> io::Result<bool> {
        let draft = self.dir.join("new").join(hash.to_string());
        for mut source in sources.into_iter().flatten() {
            let mut copy = File::options().read(true).write(true).create(true).truncate(true).open(&draft)?;
            source.rewind().and_then(|()| io::copy(&mut source, &mut copy))?;
            if with_content(copy, hash).is_some() {
                return fs::rename(draft, self.path(hash)).map(|()| true);
            }
        }
        fs::remove_file(draft).map(|()| false)
    }

    /// Stores the original that a marker names, if it still has the content of that blob. Blocks.
    pub(super) fn store_original_again(self: &Arc<Self>, hash: &BlobHash, marker: &Path) {
        let original = fs::read_to_string(marker).ok().and_then(|path| open_regular(path.as_ref()));
        if let Some(file) = original.and_then(|file| with_content(file, hash))
            && let Err(error) = self.store_all_of(file)
        {
            tracing::warn!(blob = %hash, %error, "cannot store an input again");
        }
    }

    fn store_all_of(self: &Arc<Self>, mut file: File) -> Result<(), BlobError> {
        let mut writer = self.create(None)?;
        let mut part = vec![0; GROUP_BYTES];
        while let length @ 1.. = file.read(&mut part)? {
            writer.write(&part[..length])?;
        }
        writer.finish().map(drop)
    }
}

#[cfg(test)]
#[cfg(unix)]
mod tests {
    use super::super::StoreLimits;
    use super::*;
    use rc_node_base::blobs::DRAFTS_DIR;

    #[test]
    fn a_lent_input_comes_back_from_any_source_that_still_has_it() {
        // Each row has the fate of the command's file, of the original and of the node, and then that of the blob.
        for (command, is_edited, restarts, survives) in [
            ("removes", true, false, true),
            ("changes", false, false, true),
            ("removes", false, true, true),
            ("changes", true, false, false),
            ("removes", true, true, false),
        ] {
            let dir = tempfile::tempdir().unwrap();
            let open = || BlobStore::open(&dir.path().join("store"), StoreLimits::default(), Vec::new()).unwrap();
            let original = dir.path().join("original");
            let work = dir.path().join("work");
            let mut store = open();
            fs::write(&original, "input").unwrap();
            fs::copy(&original, store.dir.join(DRAFTS_DIR).join("a1")).unwrap();
            let hash = store.adopt_draft("a1", original.clone()).unwrap().hash;

            assert!(store.lend(&hash, &work).is_some() && !store.path(&hash).exists());
            assert_eq!(std::os::unix::fs::MetadataExt::nlink(&work.metadata().unwrap()), 1);
            if command == "removes" { fs::remove_file(&work) } else { fs::write(&work, "other") }.unwrap();
            if is_edited {
                fs::write(&original, "edited").unwrap();
            }
            if restarts {
                drop(store);
                store = open();
            }

            let content = store.read(&hash).and_then(|mut blob| blob.group(0)).ok();
            assert_eq!(content, survives.then(|| b"input".to_vec()), "{command} {is_edited} {restarts}");
            assert_eq!(store.has(&hash), survives);
        }
    }

    #[test]
    fn only_a_draft_is_taken_and_a_second_user_ends_all_loans() {
        let dir = tempfile::tempdir().unwrap();
        let store = BlobStore::open(dir.path(), StoreLimits::default(), Vec::new()).unwrap();
        let drafts = dir.path().join(DRAFTS_DIR);
        let private = dir.path().join("private");
        fs::write(&private, "key").unwrap();
        std::os::unix::fs::symlink(&private, drafts.join("link")).unwrap();
        for name in ["../private", "link", "absent", ""] {
            assert!(store.adopt_draft(name, private.clone()).is_err(), "{name}");
        }

        fs::copy(&private, drafts.join("a1")).unwrap();
        let hash = store.adopt_draft("a1", private).unwrap().hash;
        assert!(store.lend(&hash, &dir.path().join("first")).is_some());
        store.expect_task(&hash).unwrap();
        assert!(store.path(&hash).exists() && store.lend(&hash, &dir.path().join("second")).is_none());
    }
}
