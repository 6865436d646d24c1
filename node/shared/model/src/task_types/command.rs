//! Reads and checks the payload of `command`.

use rc_node_base::parse_error::{json_cause, reworded, without_place};
use rc_node_packages::image_name::{ENTRYPOINT, IMAGE};
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::path::{Component, Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use rc_scheduler::BlobHash;
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::Value;

use super::cache::{CacheUse, caches_of};
use super::checkpoint::{CheckpointOptions, checkpoint};
use super::connect::{ConnectedService, services_of};
use super::data::{DataInput, data_inputs};
use super::folder::{CommandFolder, folder_of};
use super::secrets::secrets_of;
use super::volume::{VolumeUse, snapshot_of, volume_of};
use crate::command::inline_files::decoded;
use crate::command::secrets::SecretUse;
use crate::command::software_request::{AdditionNeed, SoftwareRequest};
use crate::json::payload_fields::{PayloadCheck, PayloadFields};
use crate::map_job::AgentRequest;
use crate::task::error::TaskError;
use rc_node_base::file_details::{DETAILS_VARIABLE, FileDetails, InputDetails, SINGLE_FILES_MAX, out_pattern};
use rc_node_base::windows_names::check_name;

pub(crate) const FIELDS: [&str; 31] = [
    "command",
    "shell",
    "argv",
    "cwd",
    "env",
    "env_blob",
    "stdin",
    "stdin_blob",
    "timeout",
    "here",
    "in",
    "data",
    "out",
    "inline",
    "inline_out",
    "out_changed",
    "with",
    "secrets",
    "terminal",
    "pipes",
    "checkpoint",
    "checkpoint_every",
    "cache",
    "volume",
    "failover",
    "portable",
    "snapshot",
    "connect",
    "beside",
    "service",
    "map",
];

pub(super) const CHECK: PayloadCheck =
    PayloadCheck { fields: |_| &FIELDS, read: |payload| CheckedCommand::read(payload).map(drop) };

/// Most arguments, and most environment variables. The system's own limit on their total size also applies.
const ENTRIES_MAX: usize = 100_000;

/// Longest path in `in`, bytes.
pub(super) const PATH_BYTES_MAX: usize = 1024;

/// Most patterns in `out`.
const PATTERNS_MAX: usize = 32;

/// Longest pattern, bytes.
const PATTERN_BYTES_MAX: usize = 256;

/// One year, as for `sleep`.
const TIMEOUT_SECONDS_MAX: f64 = 31_536_000.0;

/// The files in a payload, by hash.
type InlineContent = BTreeMap<BlobHash, Arc<[u8]>>;

/// A checked payload.
#[derive(Debug, PartialEq)]
pub struct CheckedCommand {
    /// Program and arguments; never empty.
    pub argv: Vec<String>,
    /// Absolute, or relative to the work directory.
    pub cwd: Option<PathBuf>,
    /// Environment variables.
    pub env: Vec<(String, String)>,
    /// The blob with further, private variables.
    pub env_blob: Option<BlobHash>,
    /// The standard input.
    pub stdin: Option<CommandStdin>,
    /// Applies in addition to the task's own timeout.
    pub timeout: Option<Duration>,
    /// Files to copy into the work directory.
    pub input_files: Vec<InputFile>,
    /// Whether small files come back inside the result.
    pub has_inline_outputs: bool,
    /// Whether files of `in` that the command has not touched are left out of the result.
    pub skips_unchanged: bool,
    /// Read-only input to link into it.
    pub data: Vec<DataInput>,
    /// Directories to copy into it, the deepest first. Files and deeper directories win over their content.
    pub input_trees: Vec<InputTree>,
    /// The submitter's current directory, if the command runs in a copy of it.
    pub folder: Option<CommandFolder>,
    /// Patterns of files to store after the command ended.
    pub output_globs: Vec<String>,
    /// An archive to unpack in the work directory.
    pub input_archive: Option<BlobHash>,
    /// Directories to make in it, in order, with their modes.
    pub directories: Vec<(PathBuf, Option<u32>)>,
    /// Symbolic links to make in it, with their targets.
    pub links: Vec<(PathBuf, Vec<u8>)>,
    /// Inputs to make hard links of other inputs, with those.
    pub twins: Vec<(PathBuf, PathBuf)>,
    /// The submitter's umask.
    pub umask: Option<u32>,
    /// The packages that it needs; empty for most commands.
    pub software: SoftwareRequest,
    /// Set if a client has added that software by itself.
    pub addition: Option<AdditionNeed>,
    /// The time for which its process may stay for further tasks.
    pub warm: Option<Duration>,
    /// The directory with its state.
    pub checkpoint: Option<CheckpointOptions>,
    /// The directories that the device keeps for later commands.
    pub caches: Vec<CacheUse>,
    /// The directory that lasts from one command to the next.
    pub volume: Option<VolumeUse>,
    /// The volume of whose files it gets a copy.
    pub snapshot: Option<VolumeUse>,
    /// The services that it reaches.
    pub services: Vec<ConnectedService>,
    /// The task of the replica beside which it runs.
    pub beside: Option<String>,
    /// The secrets that it gets.
    pub secrets: Vec<SecretUse>,
    /// The hash of the key of its terminal, if it gets one.
    pub terminal: Option<String>,
    /// Its client gets three pipes in place of that terminal.
    pub has_pipes: bool,
    /// The work of an agent, which runs in place of `argv`.
    pub agent: Option<AgentRequest>,
}

/// Data for the standard input.
#[derive(Debug, Clone, PartialEq)]
pub enum CommandStdin {
    /// Given in the payload.
    Bytes(Vec<u8>),
    /// Stored as a blob.
    Blob(BlobHash),
}

/// A file to copy into the work directory.
#[derive(Debug, Clone, PartialEq)]
pub struct InputFile {
    /// Relative to the work directory.
    pub path: PathBuf,
    /// The hash of its content.
    pub blob: BlobHash,
    /// The content, if it is in the payload and no blob.
    pub inline: Option<Arc<[u8]>>,
    /// Whether the file may be run.
    pub executable: bool,
    /// Its mode and date.
    pub details: FileDetails,
}

/// A directory to copy into the work directory.
#[derive(Debug, Clone, PartialEq)]
pub struct InputTree {
    /// Relative to the work directory; empty for that directory itself.
    pub path: PathBuf,
    /// The blob that stands for it.
    pub root: BlobHash,
}

impl CheckedCommand {
    /// Whether another device could take its place: no terminal, client or replica is tied to it.
    #[must_use]
    pub const fn may_move(&self) -> bool {
        self.terminal.is_none() && self.agent.is_none() && self.beside.is_none()
    }

    /// Reads and checks a payload.
    ///
    /// # Errors
    /// The message names the field that is wrong.
    pub fn read(payload: &Value) -> Result<Self, TaskError> {
        let fields = PayloadFields::new(payload, &FIELDS)?;
        let shell = fields.boolean("shell")?;
        let argv = match (fields.string("command")?, fields.words("argv")?) {
            (Some(_), Some(_)) => {
                return Err(TaskError::invalid("give `command` or `argv`, not both"));
            }
            (None, None) if fields.words("with")?.iter().flatten().any(|entry| entry.starts_with(IMAGE)) => {
                vec![ENTRYPOINT.into()]
            }
            (None, None) => {
                return Err(TaskError::invalid("payload field `argv` (or `command`) is missing"));
            }
            (Some(_), None) if shell == Some(false) => {
                return Err(TaskError::invalid("`command` is run by a shell; without a shell give `argv`"));
            }
            (Some(command), None) => ["/bin/sh", "-c", command].map(Cow::Borrowed).to_vec(),
            (None, Some(_)) if shell == Some(true) => {
                return Err(TaskError::invalid("`shell` goes with `command`, not with `argv`"));
            }
            (None, Some(argv)) => argv,
        };

        if argv.first().is_none_or(|program| program.is_empty()) {
            return Err(TaskError::invalid("`argv` must begin with a program"));
        }

        let mut env = fields.word_map("env")?;
        let wrong = |why: &str| TaskError::invalid(format!("`env.{DETAILS_VARIABLE}` is not valid: {why}"));
        let details = env.iter().position(|(name, _)| *name == DETAILS_VARIABLE).map(|at| env.remove(at).1);
        let details = details.map(|json| serde_json::from_str::<InputDetails>(&json)).transpose();
        let details = details
            .map_err(|error| wrong(&reworded(without_place(&error.to_string()), "an object")))?
            .unwrap_or_default();
        let outside = || wrong("it has a path that leads outside of the work directory");
        let inline = inline(&fields)?;
        let (input_files, input_trees) = inputs(fields.value("in"), &inline, details.files, details.passed)?;
        let directories = details.directories.into_iter().map(|dir| Some((path_below(&dir.path?.0)?, dir.mode)));
        let mut directories = directories.collect::<Option<Vec<_>>>().ok_or_else(outside)?;
        let data = data_inputs(fields.value("data"), &input_files, &input_trees, &details.data_origins)?;
        directories.retain(|(dir, _)| !data.iter().any(|data| dir.starts_with(&data.path)));
        directories.sort_unstable();

        let links = details.links.into_iter().map(|link| Some((path_below(&link.path.0)?, link.target.0)));
        let links = links.collect::<Option<_>>().ok_or_else(outside)?;
        let twins = details.twins.iter().map(|link| path_below(&link.path.0).zip(path_below(&link.target.0)));
        let twins = twins.collect::<Option<_>>().ok_or_else(outside)?;
        let archive = details.archive.map(|hash| hash.parse().map_err(|_| wrong("`archive` is not a hash")));
        for (field, entries) in [("argv", argv.len()), ("env", env.len())] {
            if entries > ENTRIES_MAX {
                return Err(TaskError::invalid(format!("`{field}` has {entries} entries; the limit is {ENTRIES_MAX}")));
            }
        }

        if argv.iter().any(|arg| arg.contains('\0')) {
            return Err(TaskError::invalid("an argument contains a NUL character"));
        }

        env.iter().try_for_each(|(name, value)| check_variable(name, value))?;
        let stdin = input(&fields, &inline)?;
        let command = Self {
            caches: Vec::new(),
            volume: None,
            snapshot: None,
            services: Vec::new(),
            beside: beside(&fields)?,
            agent: agent(&fields)?,
            secrets: secrets_of(&fields, &env, &input_files, &data)?,
            terminal: terminal(&fields, &env, stdin.is_some())?,
            checkpoint: checkpoint(&fields, &data, payload)?,
            warm: crate::task::warm::asked_for(&fields, &env, stdin.as_ref())?,
            argv: argv.iter().map(|arg| shell_path(arg)).collect(),
            cwd: fields.string("cwd")?.map(directory).transpose()?,
            env_blob: env_blob(&fields, &env)?,
            env: env.into_iter().map(|(k, v)| (k.to_owned(), v.into_owned())).collect(),
            stdin,
            timeout: fields.seconds("timeout", TIMEOUT_SECONDS_MAX)?.map(Duration::from_secs_f64),
            data,
            input_files,
            skips_unchanged: fields.boolean("out_changed")?.unwrap_or(false),
            has_pipes: fields.boolean("pipes")?.unwrap_or(false),
            has_inline_outputs: fields.boolean("inline_out")?.unwrap_or(false),
            input_trees,
            folder: None,
            input_archive: archive.transpose()?,
            directories,
            links,
            twins,
            umask: details.umask,
            software: SoftwareRequest::parse(fields.strings("with")?.unwrap_or_default())
                .map_err(|error| TaskError::invalid(format!("`with`: {error}")))?,
            addition: AdditionNeed::among(&fields.strings("with")?.unwrap_or_default()),
            output_globs: output_globs(fields.strings("out")?.unwrap_or_default())?,
        };

        let command = Self { folder: folder_of(&fields, &command, details.folder)?, ..command };
        let command = Self { caches: caches_of(&fields.strings("cache")?.unwrap_or_default(), &command)?, ..command };
        let command = Self { volume: volume_of(&fields, &command)?, ..command };
        Ok(Self { snapshot: snapshot_of(&fields, &command)?, services: services_of(&fields, &command)?, ..command })
    }
}

/// An agent talks to its node, so nothing of the submitter's may run in its place: no variable, no file, no software.
/// The variables of `env_blob` are for the commands that it submits.
fn agent(fields: &PayloadFields<'_>) -> Result<Option<AgentRequest>, TaskError> {
    let Some(request) = fields.value("map") else { return Ok(None) };
    if let Some(other) =
        FIELDS.iter().find(|name| !["argv", "env_blob", "map"].contains(name) && fields.value(name).is_some())
    {
        return Err(TaskError::invalid(format!("`map` cannot be combined with `{other}`")));
    }
    AgentRequest::read(request).map(Some).map_err(|error| TaskError::invalid(error.to_string()))
}

/// A command beside a replica has the files, the software and the connections of that replica.
fn beside(fields: &PayloadFields<'_>) -> Result<Option<String>, TaskError> {
    const OWN_FIELDS: &str = "argv command env env_blob inline pipes secrets shell stdin stdin_blob terminal timeout";
    let (field, replica) = match (fields.string("beside")?, fields.string("service")?) {
        (Some(task), _) => ("beside", task.to_owned()),
        (None, Some(service)) => ("service", crate::serve::replica_permission(service)),
        (None, None) => return Ok(None),
    };
    let is_own = |name: &&str| *name == field || OWN_FIELDS.split(' ').any(|own| own == *name);
    match FIELDS.iter().find(|name| !is_own(name) && fields.value(name).is_some()) {
        Some(other) => Err(TaskError::invalid(format!("`{field}` cannot be combined with `{other}`"))),
        None => Ok(Some(replica)),
    }
}

fn env_blob<V>(fields: &PayloadFields<'_>, env: &[(&str, V)]) -> Result<Option<BlobHash>, TaskError> {
    let Some(hash) = fields.string("env_blob")? else { return Ok(None) };
    if env.iter().any(|(name, _)| *name == crate::task::privacy::PRIVATE_NAMES_VARIABLE) {
        return Err(TaskError::invalid("give `env_blob` or --env-file, not both"));
    }
    hash.parse().map(Some).map_err(|_| TaskError::invalid("`env_blob` must be the hash of a blob"))
}

fn terminal<V>(fields: &PayloadFields<'_>, env: &[(&str, V)], has_stdin: bool) -> Result<Option<String>, TaskError> {
    match fields.string("terminal")? {
        Some(hash) if hash.parse::<BlobHash>().is_err() => {
            Err(TaskError::invalid("`terminal` must be the hash of a key; `rc-node exec -t` sets it"))
        }
        Some(_) if env.iter().any(|(name, _)| *name == crate::task::warm::WARM_VARIABLE) => {
            Err(TaskError::invalid("a warm process cannot have a terminal (-t)"))
        }
        Some(_) if has_stdin => Err(TaskError::invalid("give `terminal` (-t) or `stdin` (--stdin), not both")),
        None if fields.value("pipes").is_some() => {
            Err(TaskError::invalid("`pipes` needs `terminal`; `rc-node exec -T` sets both"))
        }
        hash => Ok(hash.map(str::to_owned)),
    }
}

fn input(fields: &PayloadFields<'_>, inline: &InlineContent) -> Result<Option<CommandStdin>, TaskError> {
    match (fields.string("stdin")?, fields.string("stdin_blob")?) {
        (Some(_), Some(_)) => Err(TaskError::invalid("give `stdin` or `stdin_blob`, not both")),
        (text, None) => Ok(text.map(|text| CommandStdin::Bytes(text.into()))),
        (None, Some(hash)) => match hash.parse() {
            Ok(hash) => {
                Ok(Some(inline.get(&hash).map_or(CommandStdin::Blob(hash), |it| CommandStdin::Bytes(it.to_vec()))))
            }
            Err(_) => Err(TaskError::invalid("`stdin_blob` must be the hash of a blob")),
        },
    }
}

fn inline(fields: &PayloadFields<'_>) -> Result<InlineContent, TaskError> {
    let one = |(hash, base64): (&str, &str)| {
        decoded(hash, base64).map(|(hash, content)| (hash, content.into())).ok_or_else(|| {
            let shown: String = hash.chars().take(64).collect();
            TaskError::invalid(format!("`inline`: {shown:?} must be the BLAKE3 hash of its value, which is base64"))
        })
    };
    fields.string_map("inline")?.into_iter().map(one).collect()
}

/// Reads `in`; `details` is in the same order. `passed` entries come from lists of results.
fn inputs(
    list: Option<&Value>,
    inline: &InlineContent,
    details: Vec<FileDetails>,
    passed: usize,
) -> Result<(Vec<InputFile>, Vec<InputTree>), TaskError> {
    #[derive(Deserialize)]
    #[serde(deny_unknown_fields)]
    struct PayloadFileEntry {
        path: String,
        blob: String,
        #[serde(default)]
        executable: bool,
        #[serde(default)]
        directory: bool,
        /// Known from results, whose `files` can be passed on as they are.
        #[serde(default, rename = "bytes")]
        _bytes: IgnoredAny,
    }

    let Some(list) = list else { return Ok(Default::default()) };
    let entries = Vec::<PayloadFileEntry>::deserialize(list).map_err(|error| {
        TaskError::invalid(format!("`in` must be a list of {{path, blob, executable}}: {}", json_cause(&error, "")))
    })?;
    // All files of a result can be passed on.
    if entries.len() > SINGLE_FILES_MAX + passed.min(SINGLE_FILES_MAX * crate::flow::plan::USES_MAX) {
        let why = format!("more than {SINGLE_FILES_MAX} files in `in` (--in); send their directory instead");
        return Err(TaskError::invalid(why));
    }

    let mut files = Vec::<InputFile>::new();
    let mut trees = Vec::<InputTree>::new();
    let mut details = details.into_iter();
    let mut listed = Vec::<(PathBuf, bool)>::new();
    for PayloadFileEntry { path: text, blob, executable, directory, .. } in entries {
        let shown: String = text.chars().take(64).collect();
        let bad = |what: &str| TaskError::invalid(format!("`in`: {shown:?} {what}"));
        let rule = || format!("must be a path below the work directory, without `..`, of 1 to {PATH_BYTES_MAX} bytes");
        check_name(text.as_bytes()).map_err(|why| bad(&format!("cannot be used: {why}")))?;

        let path = if directory && text == "." { Some(PathBuf::new()) } else { relative_path(&text) };
        let path = path.ok_or_else(|| bad(&rule()))?;
        let blob = blob.parse().map_err(|_| bad("needs the hash of a blob"))?;
        let collides = |(other, is_dir): &(PathBuf, bool)| {
            *other == path || !directory && other.starts_with(&path) || !is_dir && path.starts_with(other)
        };
        if listed.iter().any(collides) {
            return Err(bad("is used twice, or is both a file and a directory"));
        }

        listed.push((path.clone(), directory));
        let details = details.next().unwrap_or_default();
        if directory {
            trees.push(InputTree { path, root: blob });
            continue;
        }

        let outside = || {
            let why = "it has a path that leads outside of the work directory";
            TaskError::invalid(format!("`env.{DETAILS_VARIABLE}` is not valid: {why}"))
        };
        let path = details.path.as_ref().map_or(Some(path), |path| path_below(&path.0)).ok_or_else(outside)?;
        files.push(InputFile { path, blob, inline: inline.get(&blob).cloned(), executable, details });
    }

    trees.sort_by_key(|tree| std::cmp::Reverse(tree.path.components().count()));
    Ok((files, trees))
}

/// Reads a path below the work directory; `None` if it is invalid or could lead outside.
pub(super) fn relative_path(text: &str) -> Option<PathBuf> {
    path_below(text.as_bytes()).filter(|_| text.len() <= PATH_BYTES_MAX)
}

/// As [`relative_path`], for any bytes and any length.
pub fn path_below(bytes: &[u8]) -> Option<PathBuf> {
    #[cfg(unix)]
    let path = Path::new(<std::ffi::OsStr as std::os::unix::ffi::OsStrExt>::from_bytes(bytes));
    #[cfg(windows)]
    let path = Path::new(check_name(bytes).ok().and(str::from_utf8(bytes).ok())?);
    let plain = path.components().all(|part| matches!(part, Component::Normal(_)));
    (plain && !bytes.is_empty() && !bytes.contains(&0) && !bytes.ends_with(b"/")).then(|| path.components().collect())
}

fn output_globs(globs: Vec<&str>) -> Result<Vec<String>, TaskError> {
    if globs.len() > PATTERNS_MAX {
        return Err(TaskError::invalid(format!("more than {PATTERNS_MAX} patterns in `out`")));
    }
    if let Some(bad) = globs.iter().find(|glob| glob.is_empty() || glob.len() > PATTERN_BYTES_MAX) {
        let shown: String = bad.chars().take(64).collect();
        return Err(TaskError::invalid(format!(
            "`out`: {shown:?} must be a pattern of 1 to {PATTERN_BYTES_MAX} bytes"
        )));
    }
    Ok(globs.into_iter().map(out_pattern).collect())
}

/// Android's `/bin/sh` computes with 32 bits, and is missing before Android 10. Termux has an ordinary shell.
fn shell_path(arg: &str) -> String {
    if arg != "/bin/sh" || !rc_node_base::system::android::is_android() {
        return arg.to_owned();
    }
    let shell = rc_node_base::system::android::termux_prefix().join("bin/sh");
    if shell.exists() { shell.display().to_string() } else { "/system/bin/sh".to_owned() }
}

pub(crate) fn check_variable(name: &str, value: &str) -> Result<(), TaskError> {
    let shown: String = name.chars().take(64).collect();
    if name.is_empty() || name.contains(['=', '\0']) || value.contains('\0') {
        return Err(TaskError::invalid(format!("`env.{shown}` is not a valid environment variable")));
    }
    if name.starts_with("RC_") {
        return Err(TaskError::invalid(format!("`env.{shown}`: names that begin with RC_ are reserved")));
    }
    Ok(())
}

fn directory(path: &str) -> Result<PathBuf, TaskError> {
    let climbs = Path::new(path).components().any(|part| part == Component::ParentDir);
    if path.is_empty() || path.contains('\0') || climbs {
        return Err(TaskError::invalid(format!("`cwd` must be a path without `..`, not {path:?}")));
    }
    Ok(path.into())
}

#[cfg(test)]
mod tests;
