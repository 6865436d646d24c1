//! Simulates the part of a node that changes and keeps the catalog, with the rules of `scheduler/src/catalog`. The script
//! of a version, a replica or a run is added when a device first submits it.

use super::SimWorld;
use super::event::SimEvent;
use crate::clock::{MS, SECOND, TrueMicros};
use crate::invariants;
use crate::invariants::the_catalog_is_what_users_asked_for::UserWishes;
use crate::scenario::Scenario;
use crate::scenes::{FOR_EVER, LAPTOP, replica};
use crate::workload::{CatalogChange, CatalogVerb, ClientOp, ServiceRole, TaskScript};
use rc_scheduler::catalog::{ENTRY_TYPES, EntryEdit, EntryHistory, EntryStamps, EntryVersion, LocalCatalog};
use rc_scheduler::service::{KeeperStep, keeper_turn, lacking_devices};
use rc_scheduler::{Incarnation, Scheduler, SchedulerView, TaskId, TaskSpec, TimeSpan};
use std::collections::BTreeMap;

/// The length of a day.
pub(crate) const DAY: TrueMicros = 80 * SECOND;
/// Indices in [`ENTRY_TYPES`].
pub(crate) const SCHEDULE: usize = 0;
pub(crate) const SERVICE: usize = 1;
/// The name of each entry.
const NAME: &str = "web";
/// Pause between two looks; a node looks whenever something changes.
const PAUSE: TrueMicros = 500 * MS;

/// The content of a version.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct SimEntry {
    /// The script of the change that has added it, which stands for a command.
    pub definition: usize,
    /// See [`CatalogVerb`].
    pub setting: usize,
}

/// The memory of the devices and of the invariant.
#[derive(Clone, Default, Debug)]
pub struct SimCatalog {
    /// The stamps and the content of each script that stores a version; a removal has no content.
    versions: BTreeMap<usize, (EntryStamps, Option<SimEntry>)>,
    /// The scripts of replicas and runs, by key.
    pub(super) keyed: BTreeMap<String, usize>,
    /// The definition of each such script.
    pub(crate) definitions: BTreeMap<usize, usize>,
    /// The first script whose change is not made yet.
    next_change: usize,
    /// For each device, the time since which it has known what the others do, and the last due time that is done.
    pub(super) clerks: BTreeMap<usize, (Incarnation, u64, u64)>,
    pub(crate) wishes: UserWishes,
}

impl SimWorld {
    pub(crate) fn has_catalog(&self) -> bool {
        self.scripts.first().is_some_and(|script| script.change.is_some())
    }

    fn local_catalog<'a>(&self, view: SchedulerView<'a>) -> LocalCatalog<'a> {
        let mut catalog = LocalCatalog::default();
        for task in view.tasks() {
            match self.version_in(task) {
                Some((stamps, entry)) => {
                    catalog.add_version(view, NAME, EntryVersion { task, stamps, is_removal: entry.is_none() });
                }
                None => catalog.add_replica(view, task),
            }
        }
        catalog
    }

    fn version_in(&self, task: TaskId) -> Option<(EntryStamps, Option<SimEntry>)> {
        self.catalog.versions.get(&self.names.script(task)?).copied()
    }

    pub(super) fn history_on(&self, device: usize, kind: usize) -> EntryHistory {
        let catalog = self.devices[device].core.as_ref().map(|core| self.local_catalog(core.view()));
        catalog.and_then(|catalog| catalog.history(ENTRY_TYPES[kind], NAME).cloned()).unwrap_or_default()
    }

    /// The entry of a kind, as a device shows it from its own records.
    pub(crate) fn entry_on(&self, device: usize, kind: usize) -> Option<SimEntry> {
        let history = self.history_on(device, kind);
        let content = |version: &EntryVersion| self.version_in(version.task)?.1;
        Some(SimEntry { setting: content(history.setting()?)?.setting, ..content(history.standing().last()?)? })
    }

    /// A device looks at the catalog. After healing everything is cancelled, so that it can end.
    pub(crate) fn keep_catalog(&mut self, device: usize, life: u32) {
        self.queue.push(self.now + if self.healed { 2 * SECOND } else { PAUSE }, SimEvent::Clerk { device, life });
        if self.list_replicas(device) {
            self.tell_capacity(device);
        }
        let Some(view) = self.devices[device].core.as_ref().map(Scheduler::view) else { return };
        let is_kept = |task: &TaskId| {
            let is_open = view.record(*task).is_some_and(|record| !record.resolve().is_reportable());
            is_open && view.spec(*task).is_some_and(|spec| spec.task_type != "echo")
        };
        let open: Vec<_> = view.tasks().filter(is_kept).collect();
        if self.healed {
            return open.into_iter().for_each(|task| self.client(ClientOp::Cancel(task, device)));
        }

        let shares = lacking_devices(view, open.into_iter());
        let count_of = |task| Some(self.version_in(task)?.1?.setting.into());
        let steps = if view.is_synced() { self.local_catalog(view).steps(view, count_of) } else { Vec::new() };
        let turn = keeper_turn(view);
        for (task, to) in shares {
            self.names.index(to).into_iter().for_each(|to| self.client(ClientOp::Share(task, device, to)));
        }
        for step in self.due_steps(device, steps, turn) {
            self.take_step(device, step);
        }

        self.make_changes();
        self.run_daily(device);
        invariants::catalog_kept(self);
    }

    fn take_step(&mut self, device: usize, step: KeeperStep) {
        match step {
            KeeperStep::Cancel(task) | KeeperStep::CancelOrphan(task) => self.client(ClientOp::Cancel(task, device)),
            // These services have no range, and do not move.
            KeeperStep::Grow(..) | KeeperStep::Shrink(..) | KeeperStep::Move(..) => {}
            KeeperStep::Merge(task) => {
                let is_of = |kind: &usize| self.history_on(device, *kind).all().iter().any(|it| it.task == task);
                let Some(kind) = (0..ENTRY_TYPES.len()).find(is_of) else { return };
                self.store_version(device, kind, EntryEdit::Merge, self.entry_on(device, kind));
            }
            KeeperStep::Start(definition, number) => {
                let Some((stamps, Some(entry))) = self.version_in(definition) else { return };
                let (spec, in_service) = (replica(stamps.revision, number), Some(ServiceRole::Replica));
                let script =
                    TaskScript { spec, length: FOR_EVER, in_service, away: Some(LAPTOP), ..Scenario::nothing() };
                let script = self.keyed_script(script, entry.definition);
                self.start_replica(device, script);
            }
        }
    }

    /// The number of the script with the key of this one, which is added if there is none.
    pub(super) fn keyed_script(&mut self, script: TaskScript, definition: usize) -> usize {
        let key = script.spec.idempotency_key.clone().unwrap_or_default();
        let number = *self.catalog.keyed.entry(key).or_insert(self.scripts.len());
        if number == self.scripts.len() {
            self.scripts.push(script);
            self.catalog.definitions.insert(number, definition);
        }
        number
    }

    /// Makes the changes whose time has come.
    fn make_changes(&mut self) {
        while let Some(script) = self.scripts.get(self.catalog.next_change) {
            let (number, device) = (self.catalog.next_change, script.device);
            match script.change {
                Some(change) if change.at > self.now => return,
                Some(change) if self.devices[device].is_awake() => self.make_change(number, device, change),
                _ => {}
            }
            self.catalog.next_change += 1;
        }
    }

    fn make_change(&mut self, number: usize, device: usize, CatalogChange { kind, verb, .. }: CatalogChange) {
        let before = self.entry_on(device, kind);
        let added = |setting| Some(SimEntry { definition: number, setting });
        let (edit, entry) = match (verb, before) {
            (CatalogVerb::Add(Some(setting)), _) => (EntryEdit::DefineAndSet, added(setting)),
            (CatalogVerb::Add(None), _) => (EntryEdit::Define, added(before.map_or(1, |it| it.setting))),
            (_, None) => return,
            (CatalogVerb::Set(setting), Some(before)) => (EntryEdit::Set, Some(SimEntry { setting, ..before })),
            (CatalogVerb::Restart, _) => (EntryEdit::Restart, before),
            (CatalogVerb::Remove, _) => (EntryEdit::Remove, None),
        };
        self.trace.line(self.now, || format!("d{device} CHANGE {number} of {}: {verb:?}", ENTRY_TYPES[kind]));
        self.catalog.wishes.note(self.now, (number, kind, verb), before);
        self.store_version(device, kind, edit, entry);
    }

    /// Stores a version, and cancels those that it replaces. A service keeps its oldest other revision.
    fn store_version(&mut self, device: usize, kind: usize, edit: EntryEdit, entry: Option<SimEntry>) {
        let history = self.history_on(device, kind);
        let stamps = history.stamps_after(edit, self.devices[device].clock.read(self.now).wall_ms);
        let spec =
            TaskSpec { task_type: ENTRY_TYPES[kind].to_owned(), timeout: TimeSpan(FOR_EVER), ..TaskSpec::idempotent() };
        self.catalog.versions.insert(self.scripts.len(), (stamps, entry));
        self.scripts.push(TaskScript { spec, ..Scenario::nothing() });
        self.submit_alone(device, self.scripts.len() - 1);

        let fallback = history.standing().first().map(|oldest| oldest.stamps.revision);
        let fallback = fallback.filter(|revision| kind == SERVICE && entry.is_some() && *revision != stamps.revision);
        for version in history.standing().iter().filter(|version| Some(version.stamps.revision) != fallback) {
            self.client(ClientOp::Cancel(version.task, device));
        }
    }
}
