//! Records what was sent with each command whose results a later `attach` writes: the detached commands, and the failed
//! commands, which any device may retry. The journal alone says what is done.
//!
//! A job's file is in the data directory. It has a [`JobHeader`], and then a line of JSON for each command.

use crate::error::CliError;
use crate::inputs::SentInput;
use crate::layout::StoredLayout;
use crate::subject::CommandSubject;
use crate::system::{create_private, path_bytes};
use crate::work::FileCommand;
use rc_node_base::durable;
use rc_node_base::file_details::BytePath;
use rc_node_client::LocalNode;
use rc_node_client::ShortHash;
use rc_node_client::describe::SentFile;
use rc_node_model::map_job::JOBS_DIR;
use rc_scheduler::BatchId;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::{self, File, TryLockError};
use std::io::{self, BufRead, BufReader, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The extension of a job's file while its results have not all been fetched once.
const DETACHED: &str = "detached";
/// The extension of an empty file beside that of a job whose terminal has closed.
const HUNG_UP: &str = "hung-up";
/// A job's file is kept as long as a journal.
const KEPT: Duration = Duration::from_secs(365 * 86_400);

/// Everything that a later process needs to continue the same `map`.
#[derive(Debug, Serialize, Deserialize)]
pub struct JobHeader {
    /// The current directory.
    pub here: BytePath,
    /// The flags without the files, and with the values that the variables had.
    pub args: Value,
    /// See [`FileCommand::identity`].
    pub identity: Vec<BytePath>,
    /// See [`FileCommand::settings`].
    pub settings: BTreeMap<String, ShortHash>,
    /// The inputs that the folder of `--here` has.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub inputs_in_folder: Vec<BytePath>,
    /// See [`FileCommand::mends`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mends: Option<String>,
}

/// A command as it was sent.
#[derive(Debug, Serialize, Deserialize)]
pub struct SentCommand {
    /// Its number in the job, from 1.
    pub number: u64,
    /// Its files, as they were typed.
    #[serde(with = "crate::file_names")]
    pub names: Vec<OsString>,
    /// The meaning of `names`.
    #[serde(default)]
    pub subject: CommandSubject,
    /// Its task, or else its place in the batch of detached commands. Without either, it has to run again.
    pub task: Option<String>,
    /// Its place in the batch of detached commands, if it has no `task`.
    pub place: Option<u32>,
    /// Its task was cancelled.
    #[serde(skip)]
    pub is_cancelled: bool,
    pub(crate) layout: StoredLayout,
    /// For each named file, its stamp, its copy, and whether that was packed. The job's file stores them as an array.
    pub(crate) given: Vec<(Option<ShortHash>, Option<SentFile>, bool)>,
    pub(crate) inputs: Vec<SentInput>,
    pub(crate) hidden: Vec<BytePath>,
}

/// A value as JSON.
pub fn json(value: &impl serde::Serialize) -> Vec<u8> {
    serde_json::to_vec(value).expect("all keys are strings")
}

/// Creates the directory with the files of jobs, removes the expired files, and returns its path.
pub fn jobs_dir(node: &LocalNode) -> io::Result<PathBuf> {
    let dir = node.data_dir.join(JOBS_DIR);
    fs::create_dir_all(&dir)?;

    for file in fs::read_dir(&dir)?.flatten() {
        let modified = file.metadata().and_then(|metadata| metadata.modified());
        if modified.is_ok_and(|time| time.elapsed().is_ok_and(|age| age > KEPT)) {
            // If this fails, the next call tries again.
            drop(fs::remove_file(file.path()));
        }
    }
    Ok(dir)
}

/// Writes the file of a job, which exists from its first command on.
pub struct JobFile {
    node: LocalNode,
    path: PathBuf,
    header: JobHeader,
    file: Option<File>,
}

impl JobFile {
    /// `args` has the flags of the [header](JobHeader::args).
    pub fn new(node: &LocalNode, job: BatchId, args: Value, command: &FileCommand) -> Self {
        let header = JobHeader {
            here: BytePath(path_bytes(&command.here)),
            args,
            identity: command.identity.iter().cloned().map(BytePath).collect(),
            settings: command.settings(),
            mends: command.mends.clone(),
            inputs_in_folder: command.file_flags.inputs_in_folder.iter().map(|path| BytePath::of(path)).collect(),
        };
        Self { node: node.clone(), path: node.data_dir.join(JOBS_DIR).join(job.to_string()), header, file: None }
    }

    fn unwritten(&self) -> impl Fn(io::Error) -> CliError + use<> {
        let path = self.path.clone();
        move |error| CliError::file("write", path.display(), &error)
    }

    /// Appends a command.
    pub fn add(&mut self, command: &SentCommand) -> Result<(), CliError> {
        let mut lines = Vec::new();
        let unwritten = self.unwritten();
        let file = match &mut self.file {
            Some(file) => file,
            none => {
                // The first command creates the file, and is preceded by the header.
                lines = [json(&self.header), b"\n".to_vec()].concat();
                let file = jobs_dir(&self.node).and_then(|_| create_private(&self.path)).map_err(&unwritten)?;
                // `attach` leaves the job alone while this process has it.
                drop(file.try_lock());
                none.insert(file)
            }
        };

        lines.extend(json(command).into_iter().chain(*b"\n"));
        file.write_all(&lines).map_err(unwritten)
    }

    /// Like [`Self::mark_detached`], for a job that its user has not meant to detach.
    pub fn mark_hung_up(&mut self) -> Result<(), CliError> {
        File::create(self.path.with_extension(HUNG_UP)).map_err(self.unwritten())?;
        self.mark_detached()
    }

    /// Gives the file the extension of a detached job, and syncs it. If a power cut lost the file, no later process could
    /// write the job's results.
    pub fn mark_detached(&mut self) -> Result<(), CliError> {
        let path = self.path.with_extension(DETACHED);
        let unwritten = self.unwritten();
        if let Some(file) = &self.file {
            file.sync_all().map_err(&unwritten)?;
        }
        fs::rename(&self.path, &path).and_then(|()| durable::sync_names([path])).map_err(unwritten)
    }
}

/// The file of a job, locked against other processes.
pub struct StoredJob {
    /// The job.
    pub id: BatchId,
    /// Its first line.
    pub header: JobHeader,
    path: PathBuf,
    lines: BufReader<File>,
}

/// The id in the name of a detached job's file.
fn detached_id(path: &Path) -> Option<BatchId> {
    path.file_name()?.to_str()?.strip_suffix(DETACHED)?.strip_suffix('.')?.parse().ok()
}

fn read_command(lines: &mut BufReader<File>, offset: u64) -> io::Result<SentCommand> {
    let mut line = Vec::new();
    lines.seek(SeekFrom::Start(offset))?;
    lines.read_until(b'\n', &mut line)?;
    Ok(serde_json::from_slice(&line)?)
}

impl StoredJob {
    /// `None` if this device has no file of the job, or another process has it.
    pub fn open(node: &LocalNode, id: BatchId) -> Result<Option<Self>, CliError> {
        let plain = node.data_dir.join(JOBS_DIR).join(id.to_string());
        let Some(path) = [plain.with_extension(DETACHED), plain].into_iter().find(|path| path.exists()) else {
            return Ok(None);
        };
        Self::lock_and_read_header(id, &path).map_err(|error| CliError::file("read", path.display(), &error))
    }

    /// Returns `None` if another process holds the lock.
    fn lock_and_read_header(id: BatchId, path: &Path) -> io::Result<Option<Self>> {
        let file = File::open(path)?;
        if matches!(file.try_lock(), Err(TryLockError::WouldBlock)) {
            return Ok(None);
        }

        let mut lines = BufReader::new(file);
        let mut header = Vec::new();
        lines.read_until(b'\n', &mut header)?;
        Ok(Some(Self { id, header: serde_json::from_slice(&header)?, path: path.to_owned(), lines }))
    }

    /// The detached jobs whose results have not been fetched, the oldest first.
    pub fn detached(node: &LocalNode) -> Vec<Self> {
        let files = fs::read_dir(node.data_dir.join(JOBS_DIR)).into_iter().flatten().flatten().map(|file| file.path());
        let mut ids: Vec<_> = files.filter_map(|path| detached_id(&path)).collect();
        ids.sort_unstable();
        ids.into_iter().filter_map(|id| Self::open(node, id).ok()?).collect()
    }

    /// The commands in the order of their numbers, and the number of their files. Reads each when it is asked for.
    pub fn commands(&mut self) -> io::Result<(impl Iterator<Item = io::Result<SentCommand>> + Send + use<>, usize)> {
        let mut offsets = BTreeMap::new();
        let mut files = 0;
        let mut line = Vec::new();
        let mut offset = self.lines.stream_position()?;
        while let length @ 1.. = self.lines.read_until(b'\n', &mut line)? {
            // A crash may have cut the last line.
            if let Ok(command) = serde_json::from_slice::<SentCommand>(&line) {
                // A later line for the same command replaces the earlier one.
                offsets.insert(command.number, offset);
                files += command.names.len();
            }
            offset += length as u64;
            line.clear();
        }

        let mut lines = BufReader::new(self.lines.get_ref().try_clone()?);
        Ok((offsets.into_values().map(move |offset| read_command(&mut lines, offset)), files))
    }

    /// Whether the job was detached by a closed terminal.
    pub fn is_hung_up(&self) -> bool {
        self.path.with_extension(HUNG_UP).exists()
    }

    /// Whether it is a run of this command.
    pub fn is_run_of(&self, command: &FileCommand) -> bool {
        self.header.identity.iter().map(|part| &part.0).eq(&command.identity)
    }

    /// Its file.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Notes that all results were fetched. The file stays for a retry if a command has failed.
    pub fn close(self, has_failures: bool) {
        // Most jobs have no such file.
        drop(fs::remove_file(self.path.with_extension(HUNG_UP)));
        // If this fails, the results are fetched again, which does no harm.
        drop(if has_failures {
            fs::rename(&self.path, self.path.with_extension(""))
        } else {
            fs::remove_file(&self.path)
        });
    }
}
