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

    /// Takes the place of a file in the journal, for the command with this number.
    pub(crate) fn member(&self, number: u64) -> Option<GroupMember> {
        let (file, stamp) = match self {
            Self::Files => return None,
            Self::Values(key) => (*key, None),
            Self::Block(block) => (ShortHash::of_number(number), Some(block.hash)),
        };
        Some(GroupMember { file, stamp, ..GroupMember::default() })
    }

    /// The length of the block, if any.
    pub const fn bytes(&self) -> u64 {
        if let Self::Block(block) = self { block.bytes as u64 } else { 0 }
    }
}

/// Says which names of a run are values.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ValueRule {
    /// None: a missing file is an error.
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
    /// The subject of the next group. Commands create and remove files, so a later run goes by the keys that the
    /// journal `knows`.
    pub fn sort(&self, names: &[OsString], knows: impl Fn(ShortHash) -> bool) -> CommandSubject {
        if self.rule.get() == ValueRule::Never {
            return CommandSubject::Files;
        }

        let joined = names.join(OsStr::new("\0")).into_encoded_bytes();
        let count = *self.seen.borrow_mut().entry(ShortHash::of(&joined)).and_modify(|count| *count += 1).or_default();
        let key = ShortHash::of(&[&count.to_be_bytes()[..], &joined].concat());
        let is_file = |name: &OsString| {
            Path::new(name).is_file() || std::path::absolute(name).is_ok_and(|path| knows(ShortHash::of_path(&path)))
        };

        if self.rule.get() == ValueRule::ByFirst {
            let is_path = |name: &OsString| {
                is_file(name) || Path::new(name).symlink_metadata().is_ok() || DevicePath::parse(name).is_some()
            };
            if !knows(key) && names.iter().any(is_path) {
                self.rule.set(ValueRule::Never);
                return CommandSubject::Files;
            }
            self.rule.set(ValueRule::UnlessFiles);
        }
        if !knows(key) && names.iter().all(is_file) { CommandSubject::Files } else { CommandSubject::Values(key) }
    }
}

/// The standard input of one command of `--pipe`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct InputBlock {
    hash: ShortHash,
    bytes: usize,
    /// Its temporary file and its offset. Only the process that has read the stream has them.
    #[serde(skip)]
    stored: Option<(Arc<Mutex<File>>, u64)>,
}

impl InputBlock {
    pub(crate) fn read(&self) -> io::Result<Vec<u8>> {
        let gone = || io::Error::other("the cluster has lost it; run the same map again with --resume");
        let (file, offset) = self.stored.as_ref().ok_or_else(gone)?;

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
    /// The newest file, and its length.
    last: Option<(Arc<Mutex<File>>, u64)>,
}

impl BlockSpool {
    /// `dir` is on a disk, which the temporary directory may not be.
    pub const fn new(dir: PathBuf) -> Self {
        Self { dir, last: None }
    }

    /// Stores a block.
    pub fn add(&mut self, content: &[u8]) -> io::Result<InputBlock> {
        let (file, offset) = match self.last.take().filter(|(_, length)| *length < SPOOL_BYTES) {
            Some(last) => last,
            // A device that has never run a node has no data directory.
            None => (Arc::new(Mutex::new(tempfile::tempfile_in(&self.dir).or_else(|_| tempfile::tempfile())?)), 0),
        };

        let mut writer = locked(&file);
        writer.seek(SeekFrom::Start(offset))?;
        writer.write_all(content)?;
        drop(writer);

        self.last = Some((Arc::clone(&file), offset + content.len() as u64));
        Ok(InputBlock { hash: ShortHash::of(content), bytes: content.len(), stored: Some((file, offset)) })
    }
}
