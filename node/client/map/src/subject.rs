//! The things that a command runs for: files, values, or a block of a stream.

use crate::journal::GroupMember;
use rc_node_base::locks::locked;
use rc_node_client::ShortHash;
use rc_node_client::describe::DevicePath;
use rc_node_client::describe::template::CommandTemplate;
use serde::{Deserialize, Serialize};
use std::borrow::Cow;
use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

/// Blocks share a temporary file up to this length, because a detached job holds all of its blocks at once.
const SPOOL_BYTES: u64 = 256 << 20;

/// The meaning of a command's names.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub enum CommandSubject {
    /// They are files.
    #[default]
    Files,
    /// They are values, which have this key in the journal.
    Values(ShortHash),
    /// The name is only for people, and the command reads this block.
    Block(InputBlock),
}

impl CommandSubject {
    /// The command as it is filled in for this subject.
    pub fn template<'a>(&self, template: &'a CommandTemplate) -> Cow<'a, CommandTemplate> {
        if matches!(self, Self::Values(_)) { Cow::Owned(template.for_values()) } else { Cow::Borrowed(template) }
    }

    /// The stand-in for a file in the journal, for the command with this number. `None` if the command has real files.
    pub(crate) fn member(&self, number: u64) -> Option<GroupMember> {
        match self {
            Self::Files => None,
            Self::Values(key) => Some(GroupMember { file: *key, ..GroupMember::default() }),
            Self::Block(block) => Some(GroupMember {
                file: ShortHash::of_number(number),
                stamp: Some(block.hash),
                ..GroupMember::default()
            }),
        }
    }

    /// The length of the block, if any.
    pub const fn bytes(&self) -> u64 {
        if let Self::Block(block) = self { block.bytes as u64 } else { 0 }
    }
}

/// Says which names of a run are values.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ValueRule {
    /// No name is a value, so a missing file is an error.
    #[default]
    Never,
    /// The first names decide between `Never` and `UnlessFiles`.
    ByFirst,
    /// A group has values unless all of its names are files.
    UnlessFiles,
}

/// Tells values from files.
#[derive(Debug, Default)]
pub struct ValueSorter {
    /// The rule for the next group.
    pub rule: Cell<ValueRule>,
    /// How often each group has occurred. Equal values are separate commands.
    seen: RefCell<HashMap<ShortHash, u32>>,
}

impl ValueSorter {
    /// Decides whether the next group has files or values. Commands create and remove files, so the disk alone could give a
    /// resumed run another answer. Therefore a key that the journal `knows` counts before the disk.
    pub fn sort(&self, names: &[OsString], knows: impl Fn(ShortHash) -> bool) -> CommandSubject {
        if self.rule.get() == ValueRule::Never {
            return CommandSubject::Files;
        }

        let joined = names.join(OsStr::new("\0")).into_encoded_bytes();
        // The number of equal groups before this one, so that each of them gets its own key.
        let count = *self.seen.borrow_mut().entry(ShortHash::of(&joined)).and_modify(|count| *count += 1).or_default();
        let key = ShortHash::of(&[&count.to_be_bytes()[..], &joined].concat());

        if self.rule.get() == ValueRule::ByFirst {
            if !knows(key) && names.iter().any(|name| is_file(name, &knows) || is_other_path(name)) {
                self.rule.set(ValueRule::Never);
                return CommandSubject::Files;
            }
            self.rule.set(ValueRule::UnlessFiles);
        }

        let are_files = !knows(key) && names.iter().all(|name| is_file(name, &knows));
        if are_files { CommandSubject::Files } else { CommandSubject::Values(key) }
    }
}

/// Whether a name is a file now, or the journal `knows` it as a file.
fn is_file(name: &OsStr, knows: impl Fn(ShortHash) -> bool) -> bool {
    Path::new(name).is_file() || std::path::absolute(name).is_ok_and(|path| knows(ShortHash::of_path(&path)))
}

/// Whether a name is any other local entry, such as a directory, or a path on another device.
fn is_other_path(name: &OsStr) -> bool {
    Path::new(name).symlink_metadata().is_ok() || DevicePath::parse(name).is_some()
}

/// An offset in one of the spool's temporary files.
#[derive(Clone, Debug)]
struct SpoolPosition {
    file: Arc<Mutex<File>>,
    offset: u64,
}

/// The standard input of one command of `--pipe`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct InputBlock {
    hash: ShortHash,
    bytes: usize,
    /// The start of the block. Only the process that has read the stream has it.
    #[serde(skip)]
    stored: Option<SpoolPosition>,
}

impl InputBlock {
    pub(crate) fn read(&self) -> io::Result<Vec<u8>> {
        let Some(SpoolPosition { file, offset }) = &self.stored else {
            return Err(io::Error::other("the cluster has lost it; run the same map again with --resume"));
        };

        let mut file = locked(file);
        let mut content = vec![0; self.bytes];
        file.seek(SeekFrom::Start(*offset))?;
        file.read_exact(&mut content).map(|()| content)
    }
}

/// Keeps blocks on disk until their commands have ended, in files that vanish with the process.
#[derive(Debug)]
pub struct BlockSpool {
    dir: PathBuf,
    /// The end of the newest file.
    end: Option<SpoolPosition>,
}

impl BlockSpool {
    /// The files are made in `dir` if possible, because the system's temporary directory may be in memory.
    pub const fn new(dir: PathBuf) -> Self {
        Self { dir, end: None }
    }

    /// Stores a block.
    pub fn add(&mut self, content: &[u8]) -> io::Result<InputBlock> {
        let SpoolPosition { file, offset } = match self.end.take().filter(|end| end.offset < SPOOL_BYTES) {
            Some(end) => end,
            None => {
                // A device that has never run a node has no data directory.
                let file = tempfile::tempfile_in(&self.dir).or_else(|_| tempfile::tempfile())?;
                SpoolPosition { file: Arc::new(Mutex::new(file)), offset: 0 }
            }
        };

        let mut writer = locked(&file);
        writer.seek(SeekFrom::Start(offset))?;
        writer.write_all(content)?;
        drop(writer);

        self.end = Some(SpoolPosition { file: Arc::clone(&file), offset: offset + content.len() as u64 });
        Ok(InputBlock {
            hash: ShortHash::of(content),
            bytes: content.len(),
            stored: Some(SpoolPosition { file, offset }),
        })
    }
}
