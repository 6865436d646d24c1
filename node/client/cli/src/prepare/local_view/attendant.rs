//! Answers the node's [`ViewEvent`]s while a verb runs: asks the user about private files, names those that a command has
//! not got, and advises packages for the devices that are left out. A thread listens on a socket beside the offer, so no
//! verb has to know of it.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::net::UnixListener as BlockingListener;
use std::path::{Path, PathBuf};
use std::sync::{Condvar, Mutex};
use std::time::{Duration, Instant};

use rc_node_base::locks::locked;
use rc_node_model::command::local_view::{VIEWS_DIR, ViewEvent, ViewId, WantedPath};
use rc_node_model::reasons::ViewSurvey;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{UnixListener, UnixStream};

use super::question::{self, GrantAnswer};
use super::{KeptDirs, ViewPurpose, ViewUse, survey, used_software};
use crate::dialog::is_interactive;
use crate::progress::ProgressReporter;

/// A notice that is older at the end of the job may have scrolled away, so the summary repeats it.
const FRESH_NOTICE_TIME: Duration = Duration::from_secs(5);
/// Limit on the notices that are printed one by one.
const NOTICES_MAX: usize = 20;
/// The list of the files that a command has read may come this much later than its result.
const USED_DELAY_MAX: Duration = Duration::from_millis(1500);

struct AttendantState {
    data_dir: PathBuf,
    kept_dirs: Option<KeptDirs>,
    /// The files that the job's first command has read.
    used: Option<Vec<PathBuf>>,
    /// `None` unless the attendant runs.
    socket: Option<PathBuf>,
    /// The first withheld path of each grant, and the time at which the user was told of it.
    withheld: BTreeMap<String, (WantedPath, Option<Instant>)>,
}

static STATE: Mutex<AttendantState> = Mutex::new(AttendantState {
    data_dir: PathBuf::new(),
    kept_dirs: None,
    used: None,
    socket: None,
    withheld: BTreeMap::new(),
});
/// Signals that `used` has been set in [`STATE`].
static USED_ARRIVED: Condvar = Condvar::new();
/// The survey of a job that leaves devices out, until the user has got the flags for them. Locked before [`STATE`].
static UNADVISED: Mutex<Option<&'static ViewSurvey>> = Mutex::new(None);

fn notice(text: &str) {
    ProgressReporter::stderr().notice(&format!("rc-node: {text}"));
}

/// Whether the terminal is free for questions and notices while commands run.
fn has_terminal() -> bool {
    ViewUse::current().purpose == ViewPurpose::Followed
}

/// Starts to listen. If that fails, nobody is asked, and the commands print the notices themselves. `mixed` is the survey
/// if the user has been told of left-out devices.
pub(super) fn start(data_dir: &Path, id: ViewId, kept_dirs: Option<KeptDirs>, mixed: Option<&'static ViewSurvey>) {
    *locked(&UNADVISED) = mixed.filter(|survey| !survey.able.is_empty());
    let mut state = locked(&STATE);
    state.data_dir = data_dir.to_owned();
    state.kept_dirs = kept_dirs;

    let dir = data_dir.join(VIEWS_DIR);
    let listen = || {
        // The path of a socket may have only 107 bytes.
        let dir = File::open(&dir)?;
        let listener = BlockingListener::bind(format!("/proc/self/fd/{}/{}", dir.as_raw_fd(), id.socket_name()))?;
        listener.set_nonblocking(true)?;
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        std::thread::Builder::new().spawn(move || runtime.block_on(attend(listener)))
    };
    if listen().is_ok() {
        state.socket = Some(dir.join(id.socket_name()));
    }
}

/// Stops to take notices, and prints the summary.
pub(super) fn finish() {
    if locked(&UNADVISED).is_some() {
        drop(USED_ARRIVED.wait_timeout_while(locked(&STATE), USED_DELAY_MAX, |state| state.used.is_none()));
        advise_packages();
    }

    let mut state = locked(&STATE);
    let Some(socket) = state.socket.take() else { return };
    // The node removes old files, too.
    drop(std::fs::remove_file(socket));

    let is_fresh = |told_at: Option<Instant>| told_at.is_some_and(|told_at| told_at.elapsed() < FRESH_NOTICE_TIME);
    match Vec::from_iter(state.withheld.values())[..] {
        [] => {}
        [(_, told_at)] if is_fresh(*told_at) => {}
        [(wanted, _)] => notice(&wanted.notice()),
        ref all => {
            let grants = all.iter().map(|(wanted, _)| &wanted.grant_word).filter(|word| !word.is_empty());
            let flags = Vec::from_iter(grants.map(|word| format!("--data {word}")));
            notice(&format!(
                "the job has run without some private files; to let it read them, add {}",
                flags.join(" ")
            ));
        }
    }
}

async fn attend(listener: BlockingListener) -> io::Result<()> {
    let listener = UnixListener::from_std(listener)?;
    loop {
        // An error means that the node has given up waiting.
        tokio::spawn(answer(listener.accept().await?.0));
    }
}

async fn answer(node: UnixStream) -> io::Result<()> {
    let mut node = BufReader::new(node);
    let mut line = String::new();
    node.read_line(&mut line).await?;

    let answer = match serde_json::from_str(&line)? {
        ViewEvent::Wanted(wanted) => tokio::select! {
            is_allowed = ask(&wanted) => is_allowed,
            _ = node.read_u8() => {
                notice("there was no answer in time, so the command goes on without it");
                false
            }
        },
        ViewEvent::Withheld(wanted) => note_withheld(wanted),
        ViewEvent::Used(files) => {
            note_used(files);
            true
        }
        _ => false,
    };
    node.write_all(answer.to_string().as_bytes()).await
}

/// Returns whether the user will hear of it from this process.
fn note_withheld(wanted: WantedPath) -> bool {
    let mut state = locked(&STATE);
    if state.socket.is_some() && !state.withheld.contains_key(&wanted.grant_word) {
        let is_told_now = has_terminal() && state.withheld.len() < NOTICES_MAX;
        if is_told_now {
            notice(&wanted.notice());
        }
        state.withheld.insert(wanted.grant_word.clone(), (wanted, is_told_now.then(Instant::now)));
    }
    state.socket.is_some()
}

/// Asks the user whether the job may read a private path.
async fn ask(wanted: &WantedPath) -> bool {
    let Some(grant) = wanted.grant.as_ref().filter(|_| has_terminal() && is_interactive()) else { return false };

    let answer = question::ask(wanted, grant).await;
    if answer == GrantAnswer::Always {
        let kept_dirs = locked(&STATE).kept_dirs.clone();
        let saved = kept_dirs.ok_or_else(|| "there is no home directory".into());
        notice(&match saved.and_then(|dirs| dirs.add(grant)) {
            Ok(()) => format!("added {} to the setting local_dirs", wanted.grant_word),
            Err(why) => format!("only this job may read it, because the setting local_dirs was not saved: {why}"),
        });
    }
    answer != GrantAnswer::No
}

/// Takes in the files that the first command has read.
fn note_used(files: Vec<PathBuf>) {
    let mut state = locked(&STATE);
    used_software::save(&state.data_dir, &files);
    state.used = Some(files);
    drop(state);
    USED_ARRIVED.notify_all();

    if has_terminal() {
        std::thread::spawn(advise_packages);
    }
}

/// Names the flags with which the left-out devices could help, once. Blocks, also while another thread does so.
fn advise_packages() {
    let mut unadvised = locked(&UNADVISED);
    let Some(files) = locked(&STATE).used.clone() else { return };
    let Some(survey) = unadvised.take() else { return };

    let devices = survey::names(&survey.left_out);
    notice(&match used_software::flags(&files) {
        flags if flags.is_empty() => {
            format!(
                "the command has used no packages of this device, so {devices} may be able to help without --with local"
            )
        }
        flags => format!("to let {devices} help, replace --with local by {flags}"),
    });
}
