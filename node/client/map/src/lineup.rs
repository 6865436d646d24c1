//! Chooses the command of `map` that starts next: the one with the largest files, so that the job does not end with its
//! longest command. Numbers, output and shared files keep the order of the names.

use crate::layout::JobLayout;
use crate::sent::SentCommand;
use crate::subject::CommandSubject;
use crate::work::MapContext;
use rc_node_client::describe::template::FileAccess;
use std::collections::VecDeque;
use std::ffi::OsString;
use std::path::PathBuf;

/// Most commands whose sizes are compared.
pub const AHEAD_MAX: usize = 1_000;
/// Shorter files count as this long.
const BYTES_MIN: u64 = 16 << 10;
/// A command overtakes the first one only if it is larger by more than 1/`LARGER_PART`, so similar files keep their order.
const LARGER_PART: u64 = 2;

/// A command that is about to start, or is running.
pub struct PlannedCommand {
    /// Its place among the groups, from 1.
    pub number: u64,
    /// Its place in the order of the output.
    pub turn: u64,
    /// Its files or values, as they were typed.
    pub names: Vec<OsString>,
    /// The meaning of `names`.
    pub subject: CommandSubject,
    /// The length of its files.
    pub bytes: u64,
    /// An earlier process has sent it.
    pub sent: Option<Box<SentCommand>>,
}

/// The work that starts after a given command. Slow devices get work only while enough of it is left.
#[derive(Clone, Copy, Debug, Default)]
pub struct FollowingWork {
    /// The number of the given command.
    pub(crate) number: u64,
    /// How many commands start after it.
    pub(crate) commands: u64,
    /// The bytes by which their files are smaller, on average; 0 unless they are clearly smaller.
    pub(crate) smaller_by: u64,
}

/// The commands that have not started, in the order of their numbers.
#[derive(Default)]
pub struct CommandLineup {
    planned: VecDeque<PlannedCommand>,
    bytes: u64,
    /// The number of commands that are expected beyond these.
    pub unplanned: u64,
    /// No command overtakes another one any more.
    pub keeps_order: bool,
}

fn is_clearly_larger(bytes: u64, than: u64) -> bool {
    let than = than.max(BYTES_MIN);
    bytes.saturating_sub(than) > than / LARGER_PART
}

impl CommandLineup {
    /// Adds the command with the next number.
    pub fn push(&mut self, command: PlannedCommand) {
        self.bytes = self.bytes.saturating_add(command.bytes);
        self.planned.push_back(command);
    }

    /// Whether all have started.
    pub fn is_empty(&self) -> bool {
        self.planned.is_empty()
    }

    /// Whether a further command could start before these.
    pub fn looks_ahead(&self) -> bool {
        !self.keeps_order && self.planned.len() < AHEAD_MAX
    }

    /// The length of their files.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Takes out the next command, if the caller `admits` files of its length. Reserves the places of the commands that it
    /// overtakes in the commit order.
    pub fn next(&mut self, work: &MapContext, admits: impl FnOnce(u64) -> bool) -> Option<PlannedCommand> {
        // A command has had to wait for one that it overtook, so the commands share a file. Further overtaking would only
        // make more commands wait.
        self.keeps_order |= work.turns.held_up() > 0;

        let first = self.planned.front()?.bytes;
        let compared = self.planned.iter().enumerate().take(if self.keeps_order { 1 } else { AHEAD_MAX });
        // `max_by_key` returns the last of equal commands, so `rev` makes it the earliest.
        let (index, largest) = compared.rev().max_by_key(|(_, planned)| planned.bytes)?;
        let index = if is_clearly_larger(largest.bytes, first) { index } else { 0 };
        if !admits(self.planned[index].bytes) {
            return None;
        }

        for overtaken in self.planned.range(..index) {
            work.turns.reserve(overtaken.number, || work.paths_of(overtaken));
        }
        let next = self.planned.remove(index)?;
        self.bytes = self.bytes.saturating_sub(next.bytes);

        let mean = self.bytes.checked_div(self.planned.len() as u64).unwrap_or(next.bytes);
        let smaller_by = if is_clearly_larger(next.bytes, mean) { next.bytes - mean } else { 0 };
        let commands = self.planned.len() as u64 + self.unplanned;
        work.following.borrow_mut().insert(next.number, FollowingWork { number: next.number, commands, smaller_by });
        Some(next)
    }
}

impl MapContext {
    fn paths_of(&self, planned: &PlannedCommand) -> Vec<PathBuf> {
        let command = &self.command;
        let template = planned.subject.template(&command.template);
        let layout = JobLayout::new(&command.here, &planned.names, planned.number, &template, &command.file_flags);
        layout.map(|layout| self.ordered_paths(&layout)).unwrap_or_default()
    }

    /// The paths that a later command may write only after this command has ended.
    pub(crate) fn ordered_paths(&self, layout: &JobLayout) -> Vec<PathBuf> {
        let command = &self.command;
        // Commands may append to a file of `>>` in any order, unless the user has passed `-k`.
        let ordered = layout.named.iter().filter(|named| command.keeps_order || named.access != FileAccess::Appends);
        let ordered = ordered.map(|named| &named.path).chain(layout.trees.iter().map(|tree| &tree.place));

        let mut paths = Vec::from_iter(ordered.clone().cloned());
        if command.mirror.is_some() {
            paths.extend(ordered.map(|path| command.target(layout, path)));
        }
        paths
    }
}
