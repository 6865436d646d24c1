//! Answers the node's [`ViewEvent`]s while a verb runs: asks the user about private files, and names those that a command
//! has not got. A thread listens on a socket beside the offer, so no verb has to know of it.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::net::UnixListener as BlockingListener;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::time::{Duration, Instant};

use rc_node_base::locks::locked;
use rc_node_base::units::show_size;
use rc_node_model::command::local_view::{VIEWS_DIR, ViewEvent, ViewId, WantedPath};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{UnixListener, UnixStream};

use super::TerminalUse;
use crate::dialog::{is_interactive, typed_line};
use crate::progress::ProgressReporter;

/// A notice that is older at the end of the job may have scrolled away, so the summary repeats it.
const FRESH_NOTICE_TIME: Duration = Duration::from_secs(5);
/// Limit on the notices that are printed one by one.
const NOTICES_MAX: usize = 20;
/// The size of a directory is counted for at most this time.
const COUNTING_TIME_MAX: Duration = Duration::from_secs(1);

struct AttendantState {
    terminal: TerminalUse,
    /// `None` unless the attendant runs.
    socket: Option<PathBuf>,
    /// The first withheld path of each grant, and the time at which the user was told of it.
    withheld: BTreeMap<String, (WantedPath, Option<Instant>)>,
}

static STATE: Mutex<AttendantState> =
    Mutex::new(AttendantState { terminal: TerminalUse::None, socket: None, withheld: BTreeMap::new() });

fn notice(text: &str) {
    ProgressReporter::stderr().notice(&format!("rc-node: {text}"));
}

pub(super) fn set_terminal_use(terminal: TerminalUse) {
    locked(&STATE).terminal = terminal;
}

/// Starts to listen. If that fails, nobody is asked, and the commands print the notices themselves.
pub(super) fn start(data_dir: &Path, id: ViewId) {
    let mut state = locked(&STATE);
    if state.terminal == TerminalUse::None {
        return;
    }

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
        _ => false,
    };
    node.write_all(answer.to_string().as_bytes()).await
}

/// Returns whether the user will hear of it from this process.
fn note_withheld(wanted: WantedPath) -> bool {
    let mut state = locked(&STATE);
    if state.socket.is_some() && !state.withheld.contains_key(&wanted.grant_word) {
        let is_told_now = state.terminal == TerminalUse::Free && state.withheld.len() < NOTICES_MAX;
        if is_told_now {
            notice(&wanted.notice());
        }
        state.withheld.insert(wanted.grant_word.clone(), (wanted, is_told_now.then(Instant::now)));
    }
    state.socket.is_some()
}

/// Asks the user whether the job may read a private path.
async fn ask(wanted: &WantedPath) -> bool {
    let Some(grant) = &wanted.grant else { return false };
    if locked(&STATE).terminal != TerminalUse::Free || !is_interactive() {
        return false;
    }

    let WantedPath { shown, grant_word, .. } = wanted;
    notice(&format!("the command wants {shown}. Let this job read {grant_word} ({})? [y]es or [N]o", size_of(grant)));
    let answer = typed_line().await.unwrap_or_default();
    matches!(answer.trim().to_ascii_lowercase().as_str(), "y" | "yes")
}

/// The size of a file or a directory, for people.
fn size_of(path: &Path) -> String {
    let began = Instant::now();
    let mut bytes = 0;
    let mut open = vec![path.to_owned()];
    while let Some(path) = open.pop() {
        if began.elapsed() > COUNTING_TIME_MAX {
            return format!("more than {}", show_size(bytes));
        }
        match path.symlink_metadata() {
            Ok(about) if about.is_dir() => {
                open.extend(path.read_dir().into_iter().flatten().flatten().map(|entry| entry.path()))
            }
            Ok(about) => bytes += about.len(),
            Err(_) => {}
        }
    }
    show_size(bytes)
}
