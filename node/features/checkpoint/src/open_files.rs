//! Decides whether a file that a command has open for writing may be half-written.
//!
//! A program that saves a file closes it afterwards, so such a file is never copied while it is open. Other files stay
//! open all the time, and waiting for them would mean no checkpoint at all:
//!
//! | file | is copied |
//! |---|---|
//! | a database of SQLite | at any moment, because its journal is made for that |
//! | open for appending, or named like a log or a lock | once it has stayed open for a while and has only grown |
//! | open for reading and writing, or mapped | once it has stayed open for a while, in a pause between two changes |

use crate::state_dir::{SQLITE_SUFFIXES, StateDirectory};
use rc_node_base::file_details::to_nanoseconds;
use rc_node_sandbox::{TaskProcesses, WriteAccess};
use rustix::fs::{Mode, OFlags};
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::Read;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant, SystemTime};

/// Time after which a file counts as one that stays open.
const LOG_OPEN_TIME: Duration = Duration::from_secs(2);
const UPDATED_OPEN_TIME: Duration = Duration::from_secs(4);
/// Time without a change after which a program is taken to have finished a change.
const REST_TIME: Duration = Duration::from_millis(500);

/// A file that may be half-written.
#[derive(Debug)]
pub(crate) struct BusyFile {
    /// Says which file and why, for the user.
    pub(crate) cause: String,
    /// Whether its process can finish it after SIGTERM.
    pub(crate) survives_sigterm: bool,
}

/// The history of a file since it was first seen open.
struct OpenFile {
    inode: u64,
    since: Instant,
    /// Tells of a close between two looks. Without it, the file may have been opened anew at any time.
    watch: Option<i32>,
    /// Length and date.
    stamp: (u64, Option<SystemTime>),
    /// The hash of a mapped file, whose date does not follow its changes.
    content: Option<blake3::Hash>,
    changed_at: Instant,
    has_only_grown: bool,
}

/// Follows the open files in a state directory. Its functions block.
pub(crate) struct OpenFileWatcher {
    dir: StateDirectory,
    files: BTreeMap<PathBuf, OpenFile>,
    closes: closes::CloseEvents,
    /// The files that were ever mapped.
    pub(crate) mapped: BTreeSet<PathBuf>,
}

fn open_regular(path: &Path) -> Option<File> {
    let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
    Some(File::from(rustix::fs::open(path, flags, Mode::empty()).ok()?))
        .filter(|file| file.metadata().is_ok_and(|about| about.is_file()))
}

fn hash_of(mut file: File) -> Option<blake3::Hash> {
    let mut hasher = blake3::Hasher::new();
    let mut part = vec![0; 64 << 10];
    while let length @ 1.. = file.read(&mut part).ok()? {
        hasher.update(&part[..length]);
    }
    Some(hasher.finalize())
}

/// Whether a file is a database of SQLite, or one of the files beside it.
fn is_sqlite(path: &Path) -> bool {
    let database = path.to_str().and_then(|path| SQLITE_SUFFIXES.iter().find_map(|it| path.strip_suffix(it)));
    let mut header = [0; 16];
    let file = open_regular(database.map_or(path, Path::new));
    file.is_some_and(|mut file| file.read_exact(&mut header).is_ok()) && header == *b"SQLite format 3\0"
}

fn is_named_like_log(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy().to_lowercase();
    let mut words = name.split(|letter: char| !letter.is_alphabetic());
    words.any(|word| ["log", "lock", "pid", "stdout", "stderr", "tfevents"].contains(&word))
}

impl OpenFileWatcher {
    pub(crate) fn new(dir: StateDirectory) -> Self {
        Self { dir, files: BTreeMap::new(), closes: closes::CloseEvents::default(), mapped: BTreeSet::new() }
    }

    /// Notes which files are open, and returns those that may be half-written. The answer counts only if the processes
    /// are frozen.
    pub(crate) fn look(&mut self, processes: &TaskProcesses, is_frozen: bool) -> Vec<BusyFile> {
        let Some(written) = processes.written_files(&self.dir.seen) else {
            return Vec::from_iter(is_frozen.then(|| self.recent_change()).flatten());
        };

        let below = |path: &Path| path.strip_prefix(&self.dir.seen).map(Path::to_owned).unwrap_or_default();
        let mut written: Vec<_> = written.into_iter().map(|file| (below(&file.path), file)).collect();
        written.retain(|(name, _)| self.dir.has(name));
        let closed = self.closes.take();
        self.files.retain(|name, file| {
            let stays = written.iter().any(|(open, _)| open == name) && file.watch.is_some_and(|it| !closed(it));
            file.watch.filter(|_| !stays).into_iter().for_each(|watch| self.closes.unwatch(watch));
            stays
        });

        let mapped = written.iter().filter(|(_, file)| file.access == WriteAccess::Mapped);
        self.mapped.extend(mapped.map(|(name, _)| name.clone()));
        let mut busy = Vec::new();
        for (name, file) in written {
            if let Some(why) = self.why_busy(&name, file.access, is_frozen) {
                let cause = format!("{} {why}", self.dir.name.join(name).display());
                busy.push(BusyFile { cause, survives_sigterm: file.survives_sigterm });
            }
        }
        busy
    }

    fn why_busy(&mut self, name: &Path, access: WriteAccess, is_frozen: bool) -> Option<&'static str> {
        let path = self.dir.path().join(name);
        let now = Instant::now();
        // A file that was removed, or is a pipe, is no part of a copy.
        let about = fs::symlink_metadata(&path).ok().filter(fs::Metadata::is_file)?;
        let is_updated = matches!(access, WriteAccess::Update | WriteAccess::Mapped);
        if is_updated && is_sqlite(&path) {
            return None;
        }

        let inode = about.ino();
        let stamp = (about.len(), about.modified().ok());
        if let Some(replaced) = self.files.get(name).filter(|file| file.inode != inode) {
            replaced.watch.into_iter().for_each(|watch| self.closes.unwatch(watch));
            self.files.remove(name);
        }

        let file = self.files.entry(name.to_owned()).or_insert_with(|| {
            let watch = self.closes.watch(&path);
            OpenFile { inode, since: now, watch, stamp, content: None, changed_at: now, has_only_grown: true }
        });
        if file.stamp != stamp {
            // A write sets the date before the length, so a running process may show one without the other.
            file.has_only_grown &= stamp.0 > file.stamp.0 || !is_frozen && stamp.0 == file.stamp.0;
            file.stamp = stamp;
            file.changed_at = now;
        }

        if access == WriteAccess::Mapped && is_frozen {
            let content = open_regular(&path).and_then(hash_of);
            if content.is_none() || content != file.content {
                file.content = content;
                file.changed_at = now;
            }
        }

        let is_log = access == WriteAccess::Append || !is_updated && is_named_like_log(name) && file.has_only_grown;
        if is_log && now - file.since >= LOG_OPEN_TIME {
            None
        } else if is_updated && now - file.since >= UPDATED_OPEN_TIME {
            (now - file.changed_at < REST_TIME).then_some("stays open and changes without a pause")
        } else {
            Some("is open for writing")
        }
    }

    /// The only sign of a half-written file where the system does not show open files.
    fn recent_change(&self) -> Option<BusyFile> {
        let now = to_nanoseconds(SystemTime::now())?;
        let tree = self.dir.walk().ok()?;
        let is_recent = |date: i64| Duration::from_nanos(date.abs_diff(now)) < REST_TIME;
        let cause = format!("{} changes without a pause", self.dir.shown());
        let mut dates = tree.entries().iter().filter_map(|entry| entry.modified_ns);
        // Such a system does not show handlers either. A program without one must end in a pause.
        dates.any(is_recent).then_some(BusyFile { cause, survives_sigterm: false })
    }
}

#[cfg(any(target_os = "linux", target_os = "android"))]
mod closes {
    use rustix::fs::inotify::{self, CreateFlags, ReadFlags, WatchFlags};
    use std::collections::BTreeSet;
    use std::mem::MaybeUninit;
    use std::os::fd::OwnedFd;
    use std::path::Path;

    /// Tells which files were closed after writing. A user has few of these queues, so it is made when needed.
    #[derive(Default)]
    pub(super) struct CloseEvents(Option<OwnedFd>);

    impl CloseEvents {
        pub(super) fn watch(&mut self, path: &Path) -> Option<i32> {
            if self.0.is_none() {
                self.0 = inotify::init(CreateFlags::CLOEXEC | CreateFlags::NONBLOCK).ok();
            }
            inotify::add_watch(self.0.as_ref()?, path, WatchFlags::CLOSE_WRITE | WatchFlags::DONT_FOLLOW).ok()
        }

        pub(super) fn unwatch(&self, watch: i32) {
            // The file may be gone, and its watch with it.
            let _ = self.0.as_ref().map(|queue| inotify::remove_watch(queue, watch));
        }

        /// Returns a test for the watches whose files were closed since the last call.
        pub(super) fn take(&self) -> impl Fn(i32) -> bool + use<> {
            let mut closed = BTreeSet::new();
            let mut has_lost_events = false;
            if let Some(queue) = &self.0 {
                let mut buffer = [MaybeUninit::uninit(); 1024];
                let mut events = inotify::Reader::new(queue, &mut buffer);
                while let Ok(event) = events.next() {
                    has_lost_events |= event.events().contains(ReadFlags::QUEUE_OVERFLOW);
                    closed.insert(event.wd());
                }
            }
            move |watch| has_lost_events || closed.contains(&watch)
        }
    }
}

/// These systems show no open files, so there is nothing to watch.
#[cfg(not(any(target_os = "linux", target_os = "android")))]
mod closes {
    #[derive(Default)]
    pub(super) struct CloseEvents(());

    impl CloseEvents {
        pub(super) fn watch(&mut self, _: &std::path::Path) -> Option<i32> {
            None
        }

        pub(super) fn unwatch(&self, _: i32) {}

        pub(super) fn take(&self) -> impl Fn(i32) -> bool + use<> {
            |_| true
        }
    }
}
