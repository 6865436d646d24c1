//! Reads the fields `volume`, `failover`, `portable` and `snapshot` of a command, and checks them against the other fields.

use super::checkpoint::interval;
use super::command::{CheckedCommand, relative_path};
use crate::capabilities::{BESIDE_CAPABILITY, SNAPSHOT_CAPABILITY};
use crate::command::payload::CommandPayload;
use crate::conventions::SECONDS_MAX;
use crate::json::payload_fields::PayloadFields;
use crate::serve::checked_name;
use crate::task::error::TaskError;
use rc_scheduler::TaskSpec;
use rc_scheduler::volume::{VOLUME_PREFIX, VolumeSettings, without_volume};
use std::path::{Path, PathBuf};

const EVERY_SECONDS_DEFAULT: f64 = 60.0;
/// A shorter silence is a hiccup of the network, or a restart of the node.
const FAILOVER_SECONDS_MIN: f64 = 1.0;

const PARTS_MAX: usize = 16;

/// A directory that lasts from one command to the next, on whatever device.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct VolumeUse {
    /// Commands with the same name get the same directory.
    pub name: String,
    /// Its path, or that of its first part: below the work directory, or absolute.
    pub dir: PathBuf,
    /// The paths of its other parts.
    pub further: Vec<PathBuf>,
}

impl VolumeUse {
    /// Reads `NAME:DIR`, or `NAME:DIR,DIR` for parts. A directory may have a comma in its name, so a further part begins
    /// with `/`, `./` or `~/`.
    pub fn parse(entry: &str) -> Result<Self, String> {
        let (name, dir) = entry.split_once(':').ok_or("write NAME:DIR, e.g. notes:data")?;
        if name.contains('/') {
            return Err("write NAME:DIR, e.g. notes:data; a directory of the device is an --allowed-path".to_owned());
        }
        let name = checked_name(name).map_err(|why| format!("the name {why}"))?;
        let is_list = dir.starts_with('/') || [",/", ",./", ",~/"].iter().any(|mark| dir.contains(mark));
        let paths = dir.split(|letter| is_list && letter == ',').map(|it| if is_list { it.trim() } else { it });
        let why = "the directory must be below the command's own, such as data, or absolute, such as /data";
        let mut further = paths.map(part_path).collect::<Option<Vec<_>>>().ok_or(why)?;
        let volume = Self { name, dir: further.remove(0), further };

        if volume.further.len() >= PARTS_MAX {
            return Err(format!("it has more than {PARTS_MAX} parts"));
        }
        let within = |outer: &Path| volume.parts().filter(|(inner, _)| inner.starts_with(outer)).count();
        let overlapping = volume.parts().find(|(inner, _)| within(inner) > 1).map(|(_, dir)| dir.display().to_string());
        overlapping.map_or(Ok(volume), |dir| Err(format!("the part {dir} overlaps with another one")))
    }

    /// The paths at which the command finds it.
    pub fn dirs(&self) -> impl Iterator<Item = &PathBuf> {
        std::iter::once(&self.dir).chain(&self.further)
    }

    /// The same, each after its path in the volume. A single one is the whole volume.
    pub fn parts(&self) -> impl Iterator<Item = (&Path, &Path)> {
        self.dirs().map(|dir| match self.further.is_empty() {
            true => (Path::new(""), dir.as_path()),
            false => (dir.strip_prefix("/").unwrap_or(dir), dir.as_path()),
        })
    }

    /// Whether it has several paths or an absolute one.
    pub fn has_parts(&self) -> bool {
        self.dir.has_root() || !self.further.is_empty()
    }

    /// The volume that a payload names.
    pub fn of(payload: &CommandPayload<'_>) -> Option<Self> {
        Self::parse(&payload.volume.clone().read()?).ok()
    }

    /// The permission that only the volume's home lists.
    pub fn permission(&self) -> String {
        format!("{VOLUME_PREFIX}{}", self.name)
    }
}

fn part_path(text: &str) -> Option<PathBuf> {
    let text = text.trim_end_matches('/');
    match text.strip_prefix('/') {
        Some(rest) => Some(Path::new("/").join(relative_path(rest)?)),
        None => relative_path(text.trim_start_matches("~/").trim_start_matches("./")).filter(|it| it != Path::new("~")),
    }
}

/// Whether a task gets at the files of a volume without having the volume: by a snapshot, or beside a replica.
pub fn reads_volume(spec: &TaskSpec) -> bool {
    [SNAPSHOT_CAPABILITY, BESIDE_CAPABILITY].iter().any(|name| spec.required_permissions.contains(*name))
}

/// The first 64 bits of a hash.
pub fn short_hash(bytes: &[u8]) -> u64 {
    blake3::hash(bytes).as_bytes().first_chunk().map_or(0, |first| u64::from_be_bytes(*first))
}

/// The settings of a volume after a task has named it. The `earlier` ones stay unless the task gives others.
pub fn volume_settings(
    spec: &TaskSpec,
    payload: &CommandPayload<'_>,
    earlier: Option<&VolumeSettings>,
) -> VolumeSettings {
    let TaskSpec { task_type, requirements, required_permissions, .. } = without_volume(spec);
    let millis = |seconds: f64| (seconds * 1e3) as u64;
    let every_ms = payload.checkpoint_every.clone().read().map(millis).or(earlier.map(|it| it.every_ms));

    let mut settings = earlier.cloned().unwrap_or_default();
    settings.every_ms = every_ms.unwrap_or(millis(EVERY_SECONDS_DEFAULT));
    settings.failover_ms = payload.failover.clone().read().map(millis).or(settings.failover_ms);
    settings.is_portable = payload.portable.clone().read().unwrap_or(settings.is_portable);
    settings.needs = TaskSpec { task_type, requirements, required_permissions, ..TaskSpec::idempotent() };
    settings
}

pub(super) fn volume_of(fields: &PayloadFields<'_>, command: &CheckedCommand) -> Result<Option<VolumeUse>, TaskError> {
    let invalid = |why: &str| Err(TaskError::invalid(format!("`volume` (--volume): {why}")));
    let failover = fields.seconds("failover", SECONDS_MAX)?;
    let is_portable = fields.boolean("portable")?;
    let Some(entry) = fields.string("volume")? else {
        let alone = "`failover` and `portable` need `volume` (--volume NAME:DIR)";
        return if failover.is_some() || is_portable.is_some() { Err(TaskError::invalid(alone)) } else { Ok(None) };
    };
    let volume = match VolumeUse::parse(entry) {
        Ok(volume) => volume,
        Err(why) => return invalid(&why),
    };
    interval(fields)?;

    let overlapping = volume.dirs().find_map(|dir| Some((dir, overlap(dir, command)?)));
    match overlapping {
        Some((dir, other)) => invalid(&format!(
            "{} overlaps with {}, which the command gets, too; `rc-node volume put` fills a volume",
            dir.display(),
            other.display()
        )),
        None if command
            .output_globs
            .iter()
            .any(|pattern| volume.dirs().any(|dir| Path::new(pattern).starts_with(dir))) =>
        {
            invalid("`out` (--out) does not reach into it; `rc-node volume get` fetches its files")
        }
        None if command.checkpoint.is_some() => {
            invalid("it already keeps the state; leave out `checkpoint` (--checkpoint)")
        }
        None if command.warm.is_some() => invalid("a warm process would keep it from all other commands"),
        None if failover.is_some_and(|seconds| seconds < FAILOVER_SECONDS_MIN) => {
            invalid("`failover` must be at least 1 second")
        }
        None => Ok(Some(volume)),
    }
}

pub(super) fn snapshot_of(
    fields: &PayloadFields<'_>,
    command: &CheckedCommand,
) -> Result<Option<VolumeUse>, TaskError> {
    let invalid = |why: String| TaskError::invalid(format!("`snapshot` (--snapshot): {why}"));
    let Some(snapshot) = fields.string("snapshot")?.map(VolumeUse::parse).transpose().map_err(invalid)? else {
        return Ok(None);
    };

    match overlap(&snapshot.dir, command) {
        Some(other) => Err(invalid(format!(
            "{} overlaps with {}, which the command gets, too",
            snapshot.dir.display(),
            other.display()
        ))),
        None if snapshot.has_parts() => Err(invalid(
            "name one directory below the command's own, such as data; only --volume takes /data".to_owned(),
        )),
        None if command.warm.is_some() => Err(invalid("a warm process cannot have it".to_owned())),
        None => Ok(Some(snapshot)),
    }
}

/// Another path of a command that lies in a directory, or has it. A directory of `in` may have it.
fn overlap<'a>(dir: &Path, command: &'a CheckedCommand) -> Option<&'a PathBuf> {
    let mut taken = (command.input_files.iter().map(|file| &file.path))
        .chain(command.data.iter().map(|data| &data.path))
        .chain(command.secrets.iter().flat_map(|secret| &secret.file))
        .chain(command.caches.iter().map(|cache| &cache.dir))
        .chain(command.volume.iter().flat_map(VolumeUse::dirs));
    let mut trees = command.input_trees.iter().map(|tree| &tree.path);
    taken
        .find(|other| other.starts_with(dir) || dir.starts_with(other))
        .or_else(|| trees.find(|it| it.starts_with(dir)))
}
