//! Remembers what went with the commands whose results a later `attach` writes: the detached ones, and the failed ones,
//! which any device may retry. The journal alone says what is done.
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
use rc_node_base::file_lock::{FileLock, TryLockError};
use rc_node_client::LocalNode;
use rc_node_client::ShortHash;
use rc_node_client::describe::SentFile;
use rc_node_model::map_job::JOBS_DIR;
use rc_scheduler::BatchId;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The extension of a job's file while its results have not all been fetched once.
const DETACHED: &str = "detached";
/// As long as a journal.
const KEPT: Duration = Duration::from_secs(365 * 86_400);

/// All that a later process needs to be the same `map`.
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
    /// See `task`.
    pub place: Option<u32>,
    /// Its task was cancelled.
    #[serde(skip)]
    pub is_cancelled: bool,
    pub(crate) layout: StoredLayout,
    /// For each named file, its stamp, its copy, and whether that was in the common directory.
    pub(crate) given: Vec<(Option<ShortHash>, Option<SentFile>, bool)>,
    pub(crate) inputs: Vec<SentInput>,
    pub(crate) hidden: Vec<BytePath>,
}

/// A value as JSON.
pub fn json(value: &impl serde::Serialize) -> Vec<u8> {
    serde_json::to_vec(value).expect("all keys are strings")
}

/// The directory with the files of jobs, without those that have expired.
pub fn jobs_dir(place: &LocalNode) -> io::Result<PathBuf> {
    let dir = place.data_dir.join(JOBS_DIR);
    fs::create_dir_all(&dir)?;
    for file in fs::read_dir(&dir)?.flatten() {
        if file
            .metadata()
            .and_then(|metadata| metadata.modified())
            .is_ok_and(|at| at.elapsed().is_ok_and(|age| age > KEPT))
        {
            // It is tried again next time.
            drop(fs::remove_file(file.path()));
        }
    }
    Ok(dir)
}

/// Writes the file of a job, which exists from its first command on.
pub struct JobFile {
    place: LocalNode,
    path: PathBuf,
    header: JobHeader,
    file: Option<File>,
}

impl JobFile {
    /// `args` has the flags of the [header](JobHeader::args).
    pub fn new(place: &LocalNode, job: BatchId, args: Value, command: &FileCommand) -> Self {
        let header = JobHeader {
            here: BytePath(path_bytes(&command.here)),
            args,
            identity: command.identity.iter().cloned().map(BytePath).collect(),
            settings: command.settings(),
            mends: command.mends.clone(),
            inputs_in_folder: command.file_flags.inputs_in_folder.iter().map(|path| BytePath::of(path)).collect(),
        };
        Self { place: place.clone(), path: place.data_dir.join(JOBS_DIR).join(job.to_string()), header, file: None }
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
                lines = [json(&self.header), b"\n".to_vec()].concat();
                let file = jobs_dir(&self.place).and_then(|_| create_private(&self.path)).map_err(&unwritten)?;
                // `attach` leaves the job alone while this process has it.
                drop(FileLock::try_lock(&file));
                none.insert(file)
            }
        };
        lines.extend(json(command).into_iter().chain(*b"\n"));
        file.write_all(&lines).map_err(unwritten)
    }

    /// Makes the file outlast a power cut. Without it, nobody could write the results.
    pub fn mark_detached(&mut self) -> Result<(), CliError> {
        let path = self.path.with_extension(DETACHED);
        let unwritten = self.unwritten();
        self.file.iter().try_for_each(File::sync_all).map_err(&unwritten)?;
        fs::rename(&self.path, &path).and_then(|()| durable::sync_names([path])).map_err(unwritten)
    }
}

/// The file of a job, which no other process has.
pub struct StoredJob {
    /// The job.
    pub id: BatchId,
    /// Its first line.
    pub header: JobHeader,
    path: PathBuf,
    lines: BufReader<File>,
}

impl StoredJob {
    /// `None` if this device has no file of the job, or another process has it.
    pub fn open(place: &LocalNode, id: BatchId) -> Result<Option<Self>, CliError> {
        let plain = place.data_dir.join(JOBS_DIR).join(id.to_string());
        let Some(path) = [plain.with_extension(DETACHED), plain].into_iter().find(|path| path.exists()) else {
            return Ok(None);
        };
        let open = || {
            let file = File::open(&path)?;
            if matches!(FileLock::try_lock(&file), Err(TryLockError::WouldBlock)) {
                return Ok(None);
            }
            let mut lines = BufReader::new(file);
            let mut header = Vec::new();
            lines.read_until(b'\n', &mut header)?;
            Ok(Some(Self { id, header: serde_json::from_slice(&header)?, path: path.clone(), lines }))
        };
        open().map_err(|error: io::Error| CliError::file("read", path.display(), &error))
    }

    /// The detached jobs whose results have not been fetched, the oldest first.
    pub fn detached(place: &LocalNode) -> Vec<Self> {
        let files = fs::read_dir(place.data_dir.join(JOBS_DIR)).into_iter().flatten().flatten().map(|file| file.path());
        let id = |path: PathBuf| path.file_name()?.to_str()?.strip_suffix(DETACHED)?.strip_suffix('.')?.parse().ok();
        let mut ids: Vec<BatchId> = files.filter_map(id).collect();
        ids.sort_unstable();
        ids.into_iter().filter_map(|id| Self::open(place, id).ok()?).collect()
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
                offsets.insert(command.number, offset);
                files += command.names.len();
            }
            offset += length as u64;
            line.clear();
        }

        let mut lines = BufReader::new(self.lines.get_ref().try_clone()?);
        let read = move |offset| {
            let mut line = Vec::new();
            lines.seek(SeekFrom::Start(offset)).and_then(|_| lines.read_until(b'\n', &mut line))?;
            Ok(serde_json::from_slice(&line)?)
        };
        Ok((offsets.into_values().map(read), files))
    }

    /// Its file.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Notes that all results were fetched. The file stays for a retry if a command has failed.
    pub fn close(self, has_failures: bool) {
        // Fetching them again does no harm.
        drop(if has_failures {
            fs::rename(&self.path, self.path.with_extension(""))
        } else {
            fs::remove_file(&self.path)
        });
    }
}
