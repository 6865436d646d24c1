//! The names of the files: those of the command line and of its directories, or as many as standard input has.

use super::name_list::{ListRefusal, NameList};
use crate::args::MapArgs;
use crate::error::{CliError, ExitKind};
use crate::session::NodePaths;
use crate::system::{FileId, file_id, file_name, path_bytes};
use rc_node_base::text::{decode, strip_os_error_code};
use rc_node_client::describe::replacement::{is_in, replaced_for_group};
use rc_node_client::describe::values::{combinations, split};
use rc_node_guess::words::paths::mentions;
use rc_node_map::blocks::BlockRule;
use rc_node_map::grant::FileGrant;
use rc_node_map::layout::real_file;
use rc_node_map::sent::SentCommand;
use rc_node_map::subject::{BlockSpool, InputBlock, ValueRule};
use rc_node_map::walk::{FileWalk, WalkOmission, WalkedEntry};
use rc_node_map::watch::NameFilter;
use rc_node_map::work::FileCommand;
use std::ffi::{OsStr, OsString};
use std::io::{self, BufRead, BufReader, IsTerminal, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use tokio::sync::mpsc;

/// Names that are read before they are needed, so that their number is known early.
const AHEAD: usize = 100_000;
/// The same for commands that were sent earlier, which take more memory.
const SENT_AHEAD: usize = 64;
/// The default of `--block`, as in GNU parallel.
const BLOCK_BYTES: usize = 1 << 20;

/// The next thing to work on.
#[derive(Debug)]
pub(super) enum ListedWork {
    /// A file that the user has named, or a combination of values.
    Named(OsString),
    /// A file that a walk has found.
    Found(OsString),
    /// A directory that cannot be walked, and why.
    Failed(OsString, String),
    /// A walk has left something out, which may have a notice of its own.
    Omitted(WalkOmission, Option<String>),
    Sent(Box<SentCommand>),
    /// A failed command of an earlier job, with its number.
    Again(u64, Vec<OsString>),
    /// A block of `--pipe`, with its name for people.
    Block(OsString, InputBlock),
}

/// The number of names so far, and whether there are no more.
#[derive(Debug, Default)]
struct NameCount {
    names: AtomicUsize,
    complete: AtomicBool,
    refusal: ListRefusal,
}

/// A source of names.
#[derive(Debug)]
pub(super) struct NameSource {
    typed: std::vec::IntoIter<ListedWork>,
    /// The names that follow.
    read: Option<mpsc::Receiver<Result<ListedWork, CliError>>>,
    /// The next name, if it was looked at.
    peeked: Option<Result<ListedWork, CliError>>,
    count: Arc<NameCount>,
}

/// The files and directories that rc-node itself writes. Its messages may be redirected into the directory that it reads.
pub(super) fn own_files(paths: &NodePaths, to: Option<&Path>) -> Vec<FileId> {
    let own = [paths.private_dir(Path::new(".")), Path::new("/dev/stdout"), Path::new("/dev/stderr")];
    own.into_iter().chain(to).filter_map(|path| file_id(&path.metadata().ok()?)).collect()
}

fn listed(entry: WalkedEntry, grant: Option<&FileGrant>) -> ListedWork {
    let plain = |path: PathBuf| {
        path.strip_prefix(".").ok().filter(|rest| *rest != Path::new("")).unwrap_or(&path).as_os_str().to_owned()
    };
    let is_granted = |path: &Path| grant.is_none_or(|grant| !path.is_symlink() || grant.check_read(path).is_ok());
    match entry {
        WalkedEntry::File(path) if is_granted(&path) => ListedWork::Found(plain(path)),
        WalkedEntry::File(path) | WalkedEntry::Link(path) => {
            let to = if grant.is_some() { "a granted file" } else { "a file" };
            let text = format!("left out: {}, a link that does not lead to {to}", plain(path).display());
            ListedWork::Omitted(WalkOmission::Link, Some(text))
        }
        WalkedEntry::Omitted(omission) => ListedWork::Omitted(omission, None),
        WalkedEntry::Unmounted(path, error) => ListedWork::Failed(plain(path), CliError::from(error).in_one_line()),
        WalkedEntry::Unreadable(path, error) => {
            ListedWork::Failed(plain(path), strip_os_error_code(&error).to_lowercase())
        }
    }
}

/// Opens a file, or standard input for `-`.
pub(super) fn open_input(path: &OsStr) -> Result<Box<dyn Read + Send>, CliError> {
    if path == "-" {
        return Ok(Box::new(io::stdin()));
    }
    Ok(Box::new(std::fs::File::open(path).map_err(|error| CliError::file("read", path.display(), &error))?))
}

/// The lines of a list, or with `null`, strings that end with a NUL character. A list in UTF-16 is read as a whole.
pub(super) fn lines(list: NameList, null: bool) -> Box<dyn Iterator<Item = io::Result<Vec<u8>>>> {
    let mut input = BufReader::new(list);
    let is_utf16 = |begin: &[u8]| begin.starts_with(&[0xff, 0xfe]) || begin.starts_with(&[0xfe, 0xff]);
    if null || !input.fill_buf().is_ok_and(is_utf16) {
        return Box::new(input.split(if null { 0 } else { b'\n' }));
    }
    let mut whole = Vec::new();
    let text = input.read_to_end(&mut whole).and_then(|_| decode(whole).map_err(io::Error::other));
    match text {
        Ok(text) if !text.contains('\n') => Box::new(io::Cursor::new(text).split(b'\r')),
        Ok(text) => Box::new(io::Cursor::new(text).split(b'\n')),
        Err(error) => Box::new(std::iter::once(Err(error))),
    }
}

/// The name on a line as its writer meant it: without a byte-order mark, and without spaces and a CR at its end unless
/// there is a file of that name.
fn meant(line: Vec<u8>) -> OsString {
    let line = line.strip_prefix(b"\xef\xbb\xbf").map_or(line.clone(), <[u8]>::to_vec);
    let short = line.trim_ascii_end();
    let whole = file_name(line.clone());
    if short.len() == line.len() || (!short.is_empty() && Path::new(&whole).exists()) {
        whole
    } else {
        file_name(short.to_vec())
    }
}

impl NameSource {
    /// The names on the command line.
    pub(super) fn typed(typed: Vec<OsString>) -> Result<Self, CliError> {
        // GNU parallel takes a command of several words, and the files after `:::`.
        let is_its = |name: &&OsString| name.to_str().is_some_and(|name| name.starts_with(":::") || is_in(name));
        if let Some(word) = typed.iter().filter(is_its).find(|name| !Path::new(name).exists()) {
            let hint = "put the command in quotes, and the files right after it: rc-node map 'cp {} {}.bak' *.txt";
            return Err(CliError::usage(format!("{} is not a file", word.display()), hint));
        }

        #[cfg(windows)]
        let typed: Vec<_> = typed.into_iter().flat_map(crate::system::expanded).collect();
        let names = typed.len();
        Ok(Self::of_work(typed.into_iter().map(ListedWork::Named).collect(), names))
    }

    /// Work that has this many names.
    pub(super) fn of_work(work: Vec<ListedWork>, names: usize) -> Self {
        let count = NameCount { names: names.into(), complete: true.into(), ..NameCount::default() };
        Self { typed: work.into_iter(), read: None, peeked: None, count: Arc::new(count) }
    }

    /// The files and directories of the flags, or without any, the list on standard input.
    pub(super) fn of(paths: &NodePaths, args: &MapArgs, command: &FileCommand) -> Result<Self, CliError> {
        if args.pipe {
            return Self::of_blocks(paths, args);
        }
        // With -N0, the names only count the commands.
        let allow_values =
            |rule| command.values.rule.set(if args.max_replace_args == Some(0) { ValueRule::Never } else { rule });
        if args.lists > 0 {
            allow_values(ValueRule::UnlessFiles);
            let names = combinations(super::value_lists::read(args)?).map(|name| Ok(ListedWork::Named(name)));
            return Ok(Self::typed(Vec::new())?.followed_by(AHEAD, || names));
        }

        let source = Self::typed(args.names.clone())?;
        if !args.recursive.is_empty() {
            for dir in &args.recursive {
                command.disks.check(dir.as_ref())?;
                std::fs::read_dir(dir).map_err(|error| CliError::file("read", dir.display(), &error))?;
            }

            let filter = NameFilter::new(true, &args.include, &args.exclude)?;
            if !args.each.files.dry_run {
                // The walk knows it by its id.
                command.create_destination()?;
            }

            let own = own_files(paths, args.to.as_ref().map(Path::new));
            let grant = command.grant.clone();
            let disks = Arc::clone(&command.disks);
            let hidden = args.hidden;
            let walks = args.recursive.clone().into_iter().flat_map(move |dir| {
                FileWalk::new(dir.into(), filter.clone(), own.clone(), Arc::clone(&disks)).with_hidden(hidden)
            });
            return Ok(source.followed_by(AHEAD, move || walks.map(move |entry| Ok(listed(entry, grant.as_ref())))));
        }
        if !args.names.is_empty() {
            let are_missing = args.names.iter().all(|name| Path::new(name).symlink_metadata().is_err());
            if are_missing && !args.resume && command.grant.is_none() && args.max_replace_args != Some(0) {
                paths.user.notice("rc-node: for values that are no files, write ::: before them");
            }
            return Ok(source);
        }

        if io::stdin().is_terminal() {
            let hint = "e.g. rc-node map 'wc -l {}' *.txt, rc-node map -r DIR 'wc -l {}', or find . -print0 | rc-node map -0 'wc -l {}'";
            return Err(CliError::usage("no files are given", hint));
        }
        allow_values(ValueRule::ByFirst);
        let null = args.null;
        let list = NameList::new(io::stdin(), null, Arc::clone(&source.count.refusal));
        let unread = |error| CliError { exit: ExitKind::Failed, ..CliError::file("read", "standard input", &error) };
        let name = move |line: io::Result<Vec<u8>>| line.map(if null { file_name } else { meant }).map_err(unread);
        let names = move || lines(list, null).map(name).filter(|name| !name.as_ref().is_ok_and(|name| name.is_empty()));
        Ok(source.followed_by(AHEAD, move || names().map(|name| name.map(ListedWork::Named))))
    }

    /// The blocks of standard input, or of the one file.
    fn of_blocks(paths: &NodePaths, args: &MapArgs) -> Result<Self, CliError> {
        let hint = "e.g. rc-node map --pipe 'wc -l' < big.txt";
        let (input, name) = match &args.names[..] {
            _ if args.max_replace_args == Some(0) => {
                return Err(CliError::usage("a block needs at least one record", "leave out -N0"));
            }
            [] if !io::stdin().is_terminal() => (open_input("-".as_ref())?, "standard input".to_owned()),
            [file] => (open_input(file)?, file.display().to_string()),
            _ => return Err(CliError::usage("--pipe takes a command in quotes, and standard input or one file", hint)),
        };
        let records = args.max_replace_args.map(usize::from);
        let rule = BlockRule::new(
            args.block.unwrap_or(BLOCK_BYTES),
            records,
            args.recstart.as_deref(),
            args.recend.as_deref(),
        );

        let mut spool = BlockSpool::new(paths.data_dir.clone());
        let blocks = rule.cut(input).zip(1_u64..).map(move |(content, number)| {
            let failed = |verb, error| CliError {
                exit: ExitKind::Failed,
                hint: String::new(),
                ..CliError::file(verb, &name, &error)
            };
            let block = spool.add(&content.map_err(|error| failed("read", error))?);
            Ok(ListedWork::Block(
                format!("block {number}").into(),
                block.map_err(|error| failed("keep a block of", error))?,
            ))
        });
        Ok(Self::typed(Vec::new())?.followed_by(1, || blocks))
    }

    /// Adds the names that a thread reads `ahead`. It ends with the process, if they do not end before.
    fn followed_by<I: Iterator<Item = Result<ListedWork, CliError>>>(
        self,
        ahead: usize,
        names: impl FnOnce() -> I + Send + 'static,
    ) -> Self {
        let (tell, read) = mpsc::channel(ahead);
        let count = Arc::clone(&self.count);
        count.complete.store(false, Ordering::Relaxed);
        std::thread::spawn(move || {
            for listed in names() {
                count.names.fetch_add(usize::from(!matches!(listed, Ok(ListedWork::Omitted(..)))), Ordering::Relaxed);
                let has_failed = listed.is_err();
                if tell.blocking_send(listed).is_err() || has_failed {
                    return;
                }
            }
            count.complete.store(true, Ordering::Relaxed);
        });
        Self { read: Some(read), ..self }
    }

    /// A source of commands that have so many files, and the way to fill it.
    pub(super) fn of_sent(files: usize) -> (Self, mpsc::Sender<Result<ListedWork, CliError>>) {
        let (tell, read) = mpsc::channel(SENT_AHEAD);
        let count = Arc::new(NameCount { names: files.into(), complete: true.into(), ..NameCount::default() });
        (Self { typed: Vec::new().into_iter(), read: Some(read), peeked: None, count }, tell)
    }

    /// Reads all names, and leaves large files out of the folder of `--here`: each goes only with its own command.
    pub(super) async fn keep_home(&mut self, args: &MapArgs, command: &mut FileCommand) -> Result<(), CliError> {
        let mut all = Vec::new();
        let mut names = if args.pipe { args.names.clone() } else { Vec::new() };
        while command.template.group_size() > 0
            && let Some(listed) = self.next().await?
        {
            if let ListedWork::Named(name) | ListedWork::Found(name) = &listed {
                names.push(name.clone());
            } else if let ListedWork::Again(_, files) = &listed {
                names.extend_from_slice(files);
            }
            all.push(listed);
        }
        all.extend(&mut self.typed);
        self.typed = all.into_iter();

        // A value may happen to be the name of a directory.
        let are_paths = args.lists == 0 && names.first().is_some_and(|first| Path::new(first).exists());
        let mut inputs = split(&names);
        let own = command.file_flags.own_ins.iter().chain(&command.file_flags.own_data);
        let own = own.flat_map(|text| {
            inputs.iter().flat_map(|name| replaced_for_group(text, 1, &[path_bytes(name.as_ref())], 1))
        });
        let own: Vec<_> = own.map(file_name).collect();
        inputs.retain(|name| are_paths || Path::new(name).is_file());

        // Every command needs an input that the line names.
        let line = String::from_utf8_lossy(&command.identity[1]);
        inputs.retain(|name| mentions(&line, name.to_string_lossy().trim_start_matches("./")).next().is_none());

        let paths = inputs.iter().chain(&own).filter_map(|name| real_file(&command.here, name.as_ref()).ok());
        let stream = Path::new("/dev/stdin").canonicalize().ok().filter(|_| args.pipe);
        command.file_flags.share_inputs(&command.here, paths.chain(stream).collect());
        Ok(())
    }

    /// `None` at the end.
    pub(super) async fn next(&mut self) -> Result<Option<ListedWork>, CliError> {
        let next = match (self.peeked.take().or_else(|| self.typed.next().map(Ok)), &mut self.read) {
            (None, Some(read)) => read.recv().await.transpose(),
            (listed, _) => listed.transpose(),
        };
        self.check().and(next)
    }

    /// The next name, if it is known and is a file already. An earlier command may yet create any other.
    pub(super) fn next_if_file(&mut self) -> Option<ListedWork> {
        if self.peeked.is_some() {
            return None;
        }
        self.peeked = self.typed.next().map(Ok).or_else(|| self.read.as_mut()?.try_recv().ok());
        let is_ready = |listed: &mut Result<_, _>| match listed {
            Ok(ListedWork::Named(name)) => Path::new(name).is_file(),
            other => matches!(other, Ok(ListedWork::Found(_) | ListedWork::Omitted(..))),
        };
        self.peeked.take_if(|listed| self.count.refusal.get().is_none() && is_ready(listed))?.ok()
    }

    /// Fails if the rest of the list cannot be used.
    pub(super) fn check(&self) -> Result<(), CliError> {
        let refused = |why| CliError::new(ExitKind::Failed, "cannot read standard input", why, "");
        self.count.refusal.get().map(refused).map_or(Ok(()), Err)
    }

    /// Takes back the last name, which is none of the job's files.
    pub(super) fn uncount(&self) {
        self.count.names.fetch_sub(1, Ordering::Relaxed);
    }

    /// The number of names so far, and whether there are no more.
    pub(super) fn total(&self) -> (usize, bool) {
        let complete = self.count.complete.load(Ordering::Relaxed);
        (self.count.names.load(Ordering::Relaxed), complete)
    }
}
