//! The queue of waiting tasks, ordered by dynamic priority, which grows with the time that a task waits (rule 22a).
//!
//! Tasks of one class (same priority, submitter, type and requirements) form a line, oldest first. Dynamic priority
//! falls from the head of a line on, so only heads are compared, and a line whose head cannot be placed delays no other
//! line. Among lines of one priority, submitters take turns (rule 22a). Of equal heads, the one with the largest demand
//! for scarce resources goes first (see [`crate::placement::contention`]). Tasks of a batch have lines of their own, of
//! which only the one with the longest-running type competes with others (rule 22b).

mod class;
mod fair;
mod line;
mod paces;
mod progress;
mod rank;
mod runs;
mod sizes;
mod waiting;

pub(crate) use class::{SubmitterShare, TaskClass};
pub(crate) use line::StuckReason;
pub(crate) use paces::DevicePace;
pub(crate) use progress::{ArrivedResult, ExpectedLength, RecentResults};
pub(crate) use runs::RunTimes;
pub(crate) use sizes::InputSize;
pub use waiting::WaitingTasks;

use crate::id::{DeviceId, TaskId};
use crate::placement::{ResourceDemand, ResourceSupply};
use crate::task::{Priority, TaskSpec};
use crate::time::{MonoTime, TimeSpan};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;
use class::BatchKey;
use fair::FairShareClocks;
use line::{HeadKind, LineState, QueueLine};
use rank::{best, dynamic, sorted, worth};

/// Heads of lines by kind, the oldest first.
type HeadsByKind = BTreeMap<HeadKind, BTreeSet<(MonoTime, TaskId, TaskClass)>>;

/// The inputs for ordering a queue.
#[derive(Clone, Copy, Debug)]
pub(crate) struct OrderInputs<'a> {
    /// The present.
    pub(crate) now: MonoTime,
    /// How long tasks of a type run.
    pub(crate) runs: &'a RunTimes,
    /// The resources available to waiting tasks.
    pub(crate) supply: ResourceSupply,
}

/// A task's place in the queue.
#[derive(Clone, Copy, Debug)]
struct QueuePosition {
    /// Its line.
    class: TaskClass,
    /// Its position in the line is by this time.
    since: MonoTime,
    /// When it joined the queue, which is later if it had to wait for something else first.
    came: MonoTime,
}

/// Lines of waiting tasks.
#[derive(Clone, Debug, Default)]
pub(crate) struct TaskQueue {
    lines: BTreeMap<TaskClass, QueueLine>,
    places: BTreeMap<TaskId, QueuePosition>,
    /// Heads of the lines that are not stuck.
    ready: BTreeMap<Priority, BTreeMap<SubmitterShare, HeadsByKind>>,
    /// Heads of stuck lines, by what they wait for.
    stuck: BTreeMap<(StuckReason, Priority), HeadsByKind>,
    /// The number of tasks in stuck lines that this device cannot run.
    elsewhere: usize,
    turns: BTreeMap<Priority, FairShareClocks>,
    /// The number of lines of each batch.
    batch_lines: BTreeMap<(Priority, SubmitterShare), BTreeMap<BatchKey, usize>>,
    /// The number of waiting tasks by type.
    types: BTreeMap<String, u32>,
    /// The number of lines with a demand for scarce resources.
    demanding: usize,
}

/// The task that comes next.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct QueueHead {
    /// Its line.
    pub(crate) class: TaskClass,
    /// The task.
    pub(crate) task: TaskId,
    /// Its priority, raised by waiting.
    pub(crate) priority: Priority,
}

/// A head of a line that waits for an answer.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct AskingHead {
    /// The task.
    pub(crate) task: TaskId,
    /// The device that has to answer.
    pub(crate) of: DeviceId,
    /// The length of the line.
    pub(crate) len: usize,
}

/// Most waiting heads returned at once.
const ASKING_MAX: usize = 64;
/// Most batches of one submitter and priority that have lines of their own. Comparing each head costs time for all.
const BATCH_LINES_MAX: usize = 32;

impl TaskQueue {
    /// Adds a task, positioned in its line by `since`. A queued task keeps its place unless its class has changed.
    pub(crate) fn insert(&mut self, task: TaskId, spec: &TaskSpec, class: TaskClass, since: MonoTime, now: MonoTime) {
        match self.places.get(&task) {
            Some(old) if old.class.is_like(class) => return,
            Some(_) => self.remove(task),
            None => {}
        }

        let class = class.with_batch(self.admit(class));
        self.places.insert(task, QueuePosition { class, since, came: now });
        match self.types.get_mut(&spec.task_type) {
            Some(count) => *count += 1,
            None => _ = self.types.insert(spec.task_type.clone(), 1),
        }

        let is_less_urgent = self.lines.keys().next().is_some_and(|least| class.priority < least.priority);
        let demanding = &mut self.demanding;
        let batch_lines = &mut self.batch_lines;
        self.lines.entry(class).or_insert_with(|| {
            let TaskClass { priority, share, batch_key, .. } = class;
            let kind = HeadKind {
                batch_key,
                task_type: spec.task_type.clone(),
                size: class.size,
                demand: ResourceDemand::of(&spec.requirements),
            };
            *demanding += usize::from(!kind.demand.is_none());
            if let Some(batch_key) = batch_key {
                *batch_lines.entry((priority, share)).or_default().entry(batch_key).or_default() += 1;
            }
            QueueLine { kind, tasks: BTreeSet::new(), since_us: 0, state: LineState::Ready, held: None }
        });

        self.change(class, |line| {
            if line.tasks.first().is_none_or(|first| (since, task) < *first) {
                line.state = LineState::Ready;
            }
            line.since_us += u128::from(since.0);
            line.tasks.insert((since, task));
        });

        if is_less_urgent {
            // It must not take what more urgent tasks have left.
            self.unstick_all();
        }
    }

    /// The batch whose lines a task may use, if any.
    fn admit(&self, class: TaskClass) -> Option<BatchKey> {
        let Some(batch_lines) = self.batch_lines.get(&(class.priority, class.share)) else { return class.batch_key };
        class.batch_key.filter(|batch_key| batch_lines.len() < BATCH_LINES_MAX || batch_lines.contains_key(batch_key))
    }

    /// Counts down when a line of a batch is gone.
    fn leave(&mut self, TaskClass { priority, share, batch_key, .. }: TaskClass) {
        if let Some(batch_lines) = self.batch_lines.get_mut(&(priority, share))
            && let Some(batch_key) = batch_key
            && let Some(count) = batch_lines.get_mut(&batch_key)
        {
            *count -= 1;
            if *count == 0 {
                batch_lines.remove(&batch_key);
            }
            if batch_lines.is_empty() {
                self.batch_lines.remove(&(priority, share));
            }
        }
    }

    /// Removes a task.
    pub(crate) fn remove(&mut self, task: TaskId) {
        if let Some(QueuePosition { class, since, .. }) = self.places.remove(&task) {
            if let Some(line) = self.lines.get(&class)
                && let Some(count) = self.types.get_mut(&line.kind.task_type)
            {
                *count -= 1;
                if *count == 0 {
                    self.types.remove(&line.kind.task_type);
                }
            }
            self.change(class, |line| {
                line.since_us -= u128::from(since.0);
                line.tasks.remove(&(since, task));
            });
        }
    }

    /// Removes a task whose turn has come, and charges its expected cost to its submitter.
    pub(crate) fn serve(&mut self, task: TaskId, runs: &RunTimes) {
        if let Some(QueuePosition { class, .. }) = self.places.get(&task).copied() {
            let mean = self.lines.get(&class).map_or(TimeSpan::ZERO, |line| runs.mean(&line.kind.task_type));
            self.turns.entry(class.priority).or_default().serve(class.share, mean);
            self.remove(task);
        }
    }

    /// Changes a line and updates the index of heads.
    fn change(&mut self, class: TaskClass, change: impl FnOnce(&mut QueueLine)) {
        let Some(line) = self.lines.get_mut(&class) else { return };
        let before = (line.tasks.first().copied(), line.state);
        let elsewhere = line.elsewhere();
        change(line);
        let after = (line.tasks.first().copied(), line.state);
        self.elsewhere = self.elsewhere + line.elsewhere() - elsewhere;

        if before == after {
            return;
        }
        if before.0 != after.0 {
            line.held = None;
        }

        let TaskClass { priority, share, .. } = class;
        if let (Some((since, task)), state) = before {
            let lines = match state {
                LineState::Stuck(why) => self.stuck.get_mut(&(why, priority)),
                LineState::Ready => self.ready.get_mut(&priority).and_then(|shares| shares.get_mut(&share)),
            };
            if let Some(lines) = lines
                && let Some(heads) = lines.get_mut(&line.kind)
            {
                heads.remove(&(since, task, class));
                if heads.is_empty() {
                    lines.remove(&line.kind);
                }
            }
        }

        if let (Some((since, task)), state) = after {
            let lines = match state {
                LineState::Stuck(why) => self.stuck.entry((why, priority)).or_default(),
                LineState::Ready => self.ready.entry(priority).or_default().entry(share).or_default(),
            };
            match lines.get_mut(&line.kind) {
                Some(heads) => _ = heads.insert((since, task, class)),
                None => _ = lines.insert(line.kind.clone(), BTreeSet::from([(since, task, class)])),
            }
        } else {
            self.demanding -= usize::from(!line.kind.demand.is_none());
            self.lines.remove(&class);
            self.leave(class);
        }

        if let Some(shares) = self.ready.get_mut(&priority)
            && shares.get(&share).is_some_and(BTreeMap::is_empty)
        {
            shares.remove(&share);
        }
        if let LineState::Stuck(why) = before.1
            && self.stuck.get(&(why, priority)).is_some_and(BTreeMap::is_empty)
        {
            self.stuck.remove(&(why, priority));
        }
    }

    /// Whether a task is queued.
    pub(crate) fn contains(&self, task: TaskId) -> bool {
        self.places.contains_key(&task)
    }

    /// Whether a task has been queued for at least `after` and nothing less urgent waits.
    pub(crate) fn may_go_last(&self, task: TaskId, after: TimeSpan, now: MonoTime) -> bool {
        let least = self.lines.keys().next().map(|class| class.priority);
        let stands =
            |standing: &QueuePosition| Some(standing.class.priority) == least && now.since(standing.came) >= after;
        self.places.get(&task).is_some_and(stands)
    }

    /// The number of queued tasks.
    pub(crate) fn len(&self) -> usize {
        self.places.len()
    }

    /// Whether the order depends on the available resources.
    pub(crate) const fn is_demanding(&self) -> bool {
        self.demanding > 0
    }

    /// The next task of the lines that are not stuck: of the priority with the highest dynamic priority at the head of
    /// a line, the submitter that has had least, and of its tasks the one with the highest dynamic priority; of equal
    /// ones, the one with the largest demand. A batch has the dynamic priority of the head that goes first within it.
    pub(crate) fn next(&self, scale: &OrderInputs<'_>) -> Option<QueueHead> {
        let mut found: Option<(u64, QueueHead)> = None;
        for (priority, shares) in self.ready.iter().rev() {
            let heads = shares.iter().filter_map(|(share, heads)| Some((*share, best(heads, scale)?)));
            let heads: Vec<_> = heads.collect();
            let Some(top) = heads.iter().map(|(_, head)| head.dynamic.0).max() else { continue };
            if found.is_some_and(|(other, _)| other >= top) {
                continue;
            }
            let turns = self.turns.get(priority);
            let turn = |share| turns.map_or(0, |turns| turns.of(share));
            if let Some((_, first)) = heads.into_iter().min_by_key(|(share, head)| (turn(*share), *head)) {
                found = Some((top, QueueHead { class: first.class, task: first.task, priority: worth(top) }));
            }
        }
        found.map(|(_, head)| head)
    }

    /// Marks a line whose head cannot be placed until something changes for it.
    pub(crate) fn stick(&mut self, class: TaskClass, why: StuckReason, now: MonoTime) {
        self.change(class, |line| {
            line.state = LineState::Stuck(why);
            line.held.get_or_insert(now);
        });
    }

    /// Makes all lines eligible again.
    pub(crate) fn unstick_all(&mut self) {
        self.unstick(|_| true, |_| true);
    }

    /// Makes lines eligible again after a change: those that wait for the answer of a device, if it has answered; the
    /// others, if the change concerns their head.
    pub(crate) fn unstick(&mut self, has_answered: impl Fn(DeviceId) -> bool, is_concerned: impl Fn(TaskId) -> bool) {
        let groups = self.stuck.iter().filter(|((why, _), _)| why.answer_of.is_none_or(&has_answered));
        let heads = groups
            .flat_map(|((why, _), heads)| heads.values().flatten().map(move |head| (why.answer_of.is_some(), head)));
        let concerned = heads.filter(|(has_asked, (_, task, _))| *has_asked || is_concerned(*task));
        let classes: Vec<_> = concerned.map(|(_, (.., class))| *class).collect();
        classes.into_iter().for_each(|class| self.change(class, |line| line.state = LineState::Ready));
    }

    /// The heads that wait for the answer of a device and are more urgent than `priority`.
    pub(crate) fn asking_above(&self, priority: Priority, scale: &OrderInputs<'_>) -> Vec<AskingHead> {
        let asked = self.stuck.iter().filter_map(|((why, own), heads)| Some((why.answer_of?, *own, heads)));
        let heads = asked.flat_map(|(of, own, heads)| {
            heads.iter().flat_map(move |(kind, heads)| {
                heads.iter().map(move |(since, task, class)| {
                    let dynamic = dynamic(own, scale.now.since(*since), scale.runs.mean(&kind.task_type));
                    (worth(dynamic), AskingHead { task: *task, of, len: self.line_len(*class) })
                })
            })
        });
        heads.filter(|(worth, _)| *worth > priority).map(|(_, asking)| asking).take(ASKING_MAX).collect()
    }

    /// The first task of each line.
    pub(crate) fn heads(&self) -> impl DoubleEndedIterator<Item = TaskId> {
        self.lines.values().filter_map(|line| line.tasks.first().map(|(_, task)| *task))
    }

    /// The first task of some lines, beginning with the highest priority.
    pub(crate) fn most_urgent_heads(&self) -> Vec<TaskId> {
        self.heads().rev().take(ASKING_MAX).collect()
    }

    /// The tasks of a line in order, if it belongs to a batch.
    pub(crate) fn batch_line(&self, class: TaskClass) -> impl Iterator<Item = TaskId> {
        let line = if class.batch_key.is_some() { self.lines.get(&class) } else { None };
        line.into_iter().flat_map(|line| line.tasks.iter().map(|(_, task)| *task))
    }

    /// All queued tasks in order, each with the mean run time of its type.
    pub(crate) fn in_order(&self, scale: &OrderInputs<'_>) -> Vec<(TaskId, TimeSpan)> {
        sorted(&self.lines, self.len(), scale)
    }

    /// The lowest priority of a queued task, not raised by waiting.
    pub(crate) fn least_urgent(&self) -> Option<Priority> {
        self.lines.keys().next().map(|class| class.priority)
    }

    /// The highest one.
    pub(crate) fn most_urgent(&self) -> Option<Priority> {
        self.lines.keys().next_back().map(|class| class.priority)
    }

    /// The total run time of all queued tasks.
    pub(crate) fn work(&self, runs: &RunTimes) -> TimeSpan {
        let takes = |(task_type, count): (&String, &u32)| runs.mean(task_type).0.saturating_mul(u64::from(*count));
        TimeSpan(self.types.iter().map(takes).fold(0, u64::saturating_add))
    }

    /// The length of a line.
    pub(crate) fn line_len(&self, class: TaskClass) -> usize {
        self.lines.get(&class).map_or(0, |line| line.tasks.len())
    }

    /// The length of the line in which a task waits.
    pub(crate) fn len_behind(&self, task: TaskId) -> usize {
        self.places.get(&task).map_or(0, |standing| self.line_len(standing.class))
    }

    /// The number of tasks to request room for when the first of this class has none. A device keeps slots for urgent
    /// tasks of any class (rule 28d), so all tasks at least as urgent count, unless nothing less urgent waits.
    pub(crate) fn len_for(&self, class: TaskClass) -> usize {
        if self.least_urgent() == Some(class.priority) {
            return self.line_len(class);
        }
        let urgent = self.lines.iter().rev().take_while(|(other, _)| other.priority >= class.priority);
        urgent.map(|(_, line)| line.tasks.len()).sum()
    }

    /// Since when the head of a line cannot be placed, if that was tried.
    pub(crate) fn held_since(&self, class: TaskClass) -> Option<MonoTime> {
        self.lines.get(&class)?.held
    }

    /// The queued work of types that take at least `usual`, expressed as a number of tasks that take `usual`.
    pub(crate) fn worth(&self, usual: TimeSpan, runs: &RunTimes, now: MonoTime) -> u64 {
        let takes = |(task_type, count): (&String, &u32)| {
            let other = runs.usual(task_type, now).filter(|other| *other >= usual)?;
            Some(other.0.saturating_mul(u64::from(*count)))
        };
        self.types.iter().filter_map(takes).fold(0, u64::saturating_add).div_ceil(usual.0.max(1))
    }

    /// The lines that differ from this one only by smaller inputs: the size and the length of each.
    pub(crate) fn smaller_lines(&self, class: TaskClass) -> impl Iterator<Item = (InputSize, u64)> {
        let lines = self.lines.range(class.sized(InputSize::default(), None)..class);
        lines.map(|(class, line)| (class.size, line.tasks.len() as u64))
    }

    /// The number of queued tasks that this device may run, as far as is known.
    pub(crate) fn len_here(&self) -> usize {
        self.len() - self.elsewhere
    }

    /// The highest priority, raised by waiting, among tasks that this device may run.
    pub(crate) fn top_here(&self, now: MonoTime, runs: &RunTimes) -> Option<Priority> {
        let scale = OrderInputs { now, runs, supply: ResourceSupply::default() };
        let ready = self.ready.values().flat_map(BTreeMap::values);
        let stuck = self.stuck.iter().filter(|((why, _), _)| why.fits_here).map(|(_, heads)| heads);
        let all = ready.chain(stuck).filter_map(|heads| best(heads, &scale));
        all.map(|head| head.dynamic.0).max().map(worth)
    }
}

#[cfg(test)]
mod tests;
