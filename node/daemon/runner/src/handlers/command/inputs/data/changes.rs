//! Notices changes to a view without reading its files: by their lengths, dates and modes. Of a large directory, it
//! looks at these only after the kernel has reported an event, where the kernel can.

use std::fs::{self, Metadata};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io;
use std::path::{Path, PathBuf};

use super::DataExposure;
use super::placement::DataUsage;
use crate::handlers::command::system::MetadataExt;

/// Most files that are looked at for each task, if the kernel reports changes.
const LOOKS_MAX: usize = 128;
/// Looking at so many files takes less time than waking another thread.
const QUICK_LOOKS_MAX: usize = 16;

/// The state of a view, from the best to the worst.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum ViewState {
    Intact,
    /// Modes have changed, or something was done to a file that left its length and date. No further task gets it.
    Touched,
    /// A file was written, added or removed.
    Changed,
}

/// The properties of files as two sums of hashes, which do not depend on the order of the files.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct FileDigest {
    content: u64,
    details: u64,
}

impl FileDigest {
    /// The digest of a directory whose files have no other names. Moving the directory does not change it.
    pub(super) fn below(top: &Path) -> io::Result<Self> {
        let mut digest = Self::default();
        walk(top, |path, about| {
            let exposure = if path == top { DataExposure::Details } else { DataExposure::Writable };
            digest.add(path.strip_prefix(top).unwrap_or(path), about, exposure);
        })?;
        Ok(digest)
    }

    fn add(&mut self, path: &Path, about: &Metadata, exposure: DataExposure) {
        fn hash(value: impl Hash) -> u64 {
            let mut hasher = DefaultHasher::new();
            value.hash(&mut hasher);
            hasher.finish()
        }
        // The time of the last change cannot be set back, but each further hard link changes it.
        let changed = (exposure == DataExposure::Writable).then(|| (about.ctime(), about.ctime_nsec()));
        let content = hash((path, about.ino(), about.len(), about.mtime(), about.mtime_nsec()));
        self.content = self.content.wrapping_add(content);
        self.details = self.details.wrapping_add(hash((path, about.mode(), changed)));
    }

    fn compare(self, now: io::Result<Self>) -> ViewState {
        match now {
            Ok(now) if now == self => ViewState::Intact,
            Ok(now) if now.content == self.content => ViewState::Touched,
            _ => ViewState::Changed,
        }
    }
}

/// Calls `visit` for a directory and all that is below it, for each directory before it is read. Follows no links.
fn walk(top: &Path, mut visit: impl FnMut(&Path, &Metadata)) -> io::Result<()> {
    visit(top, &fs::symlink_metadata(top)?);
    let mut open = vec![top.to_owned()];
    while let Some(dir) = open.pop() {
        for entry in fs::read_dir(dir)? {
            let entry = entry?;
            let path = entry.path();
            // On Windows, an entry does not show what was written under another name of the file.
            let about = if cfg!(windows) { fs::symlink_metadata(&path)? } else { entry.metadata()? };
            visit(&path, &about);
            open.extend(about.is_dir().then_some(path));
        }
    }
    Ok(())
}

/// A view as it was made.
pub(super) struct ChangeDetector {
    exposure: DataExposure,
    all: FileDigest,
    entries: usize,
    directories: usize,
    all_bytes: u64,
    own_bytes: u64,
    /// The top, and the first hard links: the kernel does not report what is written under their other names.
    sample: (Vec<PathBuf>, FileDigest),
    watch: Option<ChangeWatch>,
    /// The worst state so far.
    state: ViewState,
}

impl ChangeDetector {
    pub(super) fn new(dir: &Path, exposure: DataExposure) -> io::Result<Self> {
        let all = FileDigest::default();
        let sample = Default::default();
        let state = ViewState::Intact;
        let mut made =
            Self { exposure, all, entries: 0, directories: 0, all_bytes: 0, own_bytes: 0, sample, watch: None, state };
        walk(dir, |path, about| {
            let is_link = about.is_file() && about.nlink() > 1;
            if (is_link || path == dir) && made.sample.0.len() < LOOKS_MAX {
                made.sample.0.push(path.to_owned());
                made.sample.1.add(path, about, exposure);
            }
            made.all.add(path, about, exposure);
            made.entries += 1;
            made.directories += usize::from(about.is_dir());
            made.all_bytes += about.blocks() * 512;
            made.own_bytes += if is_link { 0 } else { about.blocks() * 512 };
        })?;

        if made.is_large() {
            // Starts the watch.
            made.state(dir);
        }
        Ok(made)
    }

    pub(super) const fn is_large(&self) -> bool {
        self.entries > LOOKS_MAX
    }

    pub(super) const fn is_small(&self) -> bool {
        self.entries <= QUICK_LOOKS_MAX
    }

    /// The room that a copy takes.
    pub(super) const fn size(&self) -> DataUsage {
        DataUsage { files: self.entries as u64, bytes: self.all_bytes }
    }

    /// The disk space of all but the hard links.
    pub(super) const fn own_bytes(&self) -> u64 {
        self.own_bytes
    }

    pub(super) fn stop_watching(&mut self) {
        self.watch = None;
    }

    pub(super) fn state(&mut self, dir: &Path) -> ViewState {
        let is_quiet = self.watch.as_ref().is_some_and(ChangeWatch::is_quiet);
        let mut fresh = (self.is_large() && self.watch.is_none()).then(|| ChangeWatch::new(self.directories)).flatten();
        let is_unwatchable = self.is_large() && self.watch.is_none() && fresh.is_none();
        let mut now = FileDigest::default();
        let state = if is_quiet || (is_unwatchable && self.exposure == DataExposure::Sealed) {
            let look = |path: &PathBuf| fs::symlink_metadata(path).map(|about| now.add(path, &about, self.exposure));
            let looked = self.sample.0.iter().try_for_each(look);
            self.sample.1.compare(looked.map(|()| now))
        } else {
            let walked = walk(dir, |path, about| {
                fresh.take_if(|watch| about.is_dir() && !watch.add(path));
                now.add(path, about, self.exposure);
            });
            self.watch = self.watch.take().or(fresh);
            self.all.compare(walked.map(|()| now))
        };

        self.state = self.state.max(state);
        self.state
    }
}

/// The kernel's reports on some directories.
#[cfg(any(target_os = "linux", target_os = "android"))]
struct ChangeWatch(std::os::fd::OwnedFd);

#[cfg(any(target_os = "linux", target_os = "android"))]
impl ChangeWatch {
    /// A user has at least 8,192 watches, which other programs need, too.
    const DIRECTORIES_MAX: usize = 2_048;

    fn new(directories: usize) -> Option<Self> {
        use rustix::fs::inotify::{CreateFlags, init};
        (directories <= Self::DIRECTORIES_MAX)
            .then(|| init(CreateFlags::CLOEXEC | CreateFlags::NONBLOCK).ok().map(Self))?
    }

    fn add(&self, dir: &Path) -> bool {
        use rustix::fs::inotify::{WatchFlags, add_watch};
        // Writing through a mapping is reported only when the file is closed.
        let writes = WatchFlags::MODIFY | WatchFlags::CLOSE_WRITE | WatchFlags::ATTRIB;
        let names = WatchFlags::CREATE | WatchFlags::DELETE | WatchFlags::MOVED_FROM | WatchFlags::MOVED_TO;
        add_watch(&self.0, dir, writes | names | WatchFlags::DONT_FOLLOW).is_ok()
    }

    /// Whether nothing was reported since the last call.
    fn is_quiet(&self) -> bool {
        let mut events = [0_u8; 4096];
        let mut is_quiet = true;
        loop {
            match rustix::io::read(&self.0, &mut events[..]) {
                Ok(1..) => is_quiet = false,
                ended => return is_quiet && ended == Err(rustix::io::Errno::AGAIN),
            }
        }
    }
}

/// Never exists on other systems.
#[cfg(not(any(target_os = "linux", target_os = "android")))]
enum ChangeWatch {}

#[cfg(not(any(target_os = "linux", target_os = "android")))]
impl ChangeWatch {
    const fn new(_: usize) -> Option<Self> {
        None
    }

    const fn add(&self, _: &Path) -> bool {
        match *self {}
    }

    const fn is_quiet(&self) -> bool {
        match *self {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::PermissionsExt;

    /// A change to a file, and the state that it must lead to.
    type Change<'a> = (&'a dyn Fn(&Path), ViewState);

    #[test]
    fn changes_are_noticed_in_small_and_large_directories() {
        let changes: [Change<'_>; 5] = [
            (&|file| drop(fs::read(file).unwrap()), ViewState::Intact),
            (&|file| fs::set_permissions(file, PermissionsExt::from_mode(0o400)).unwrap(), ViewState::Touched),
            (&|file| fs::write(file, "longer").unwrap(), ViewState::Changed),
            (&|file| fs::remove_file(file).unwrap(), ViewState::Changed),
            (&|file| fs::write(file.with_extension("new"), "").unwrap(), ViewState::Changed),
        ];
        for (files, is_watched) in [(1, false), (LOOKS_MAX, false), (LOOKS_MAX, true)] {
            for (at, (change, expected)) in changes.into_iter().enumerate() {
                let dir = tempfile::tempdir().unwrap();
                fs::create_dir(dir.path().join("d")).unwrap();
                (0..files).for_each(|n| fs::write(dir.path().join(format!("d/{n}")), "text").unwrap());
                let mut detector = ChangeDetector::new(dir.path(), DataExposure::Writable).unwrap();
                assert_eq!(detector.watch.is_some(), files > 1 && cfg!(target_os = "linux"));
                if !is_watched {
                    detector.stop_watching();
                }
                change(&dir.path().join("d/0"));
                assert_eq!([(); 2].map(|()| detector.state(dir.path())), [expected; 2], "{files} {is_watched} {at}");
            }
        }
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn a_large_directory_is_not_walked_while_nothing_is_reported() {
        let dir = tempfile::tempdir().unwrap();
        (0..LOOKS_MAX).for_each(|n| fs::write(dir.path().join(n.to_string()), "text").unwrap());
        let mut detector = ChangeDetector::new(dir.path(), DataExposure::Writable).unwrap();
        // Only a walk compares this.
        detector.all = FileDigest::default();
        assert_eq!(detector.state(dir.path()), ViewState::Intact);
        drop(fs::File::options().write(true).open(dir.path().join("0")).unwrap());
        assert_eq!(detector.state(dir.path()), ViewState::Changed);
    }
}
