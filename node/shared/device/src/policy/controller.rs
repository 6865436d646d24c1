//! Manages the policy of this device: where each limit comes from, the owner's changes while the node runs, and the
//! requests to it. Changes are on disk before they are confirmed. Does not know how the decisions are carried out.

use super::judge::{BlockReason, OwnerPolicy};
use super::moment::SensorReadings;
use super::order::{OwnerOrder, PauseOrder};
use super::remembered::LatchedRules;
use super::rules::{LimitKey, LimitStrings, PolicyRules, RulesError};
use super::store::{self, SavedPolicy, StoreError};
use rc_node_base::clock::PolicyTime;
use rc_scheduler::suspension::RESTING_NOTE;
use rc_scheduler::{Blocked, Capacity, MonoTime, TimeSpan};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use tokio::sync::{mpsc, oneshot};

/// Longest explanation sent to other devices, which reject longer strings.
const WHY_BYTES_MAX: usize = rc_scheduler::TEXT_BYTES_MAX;

/// The effect of the policy on running tasks, from the weakest to the strongest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum TaskInterruption {
    None,
    /// Commands are suspended, and other tasks are given back.
    Rest,
    /// All tasks are given back.
    Pause,
}

impl TaskInterruption {
    const fn of(reason: &BlockReason, of_pause: Self) -> Self {
        match reason.by {
            _ if !reason.gives_up => Self::None,
            Blocked::Policy => Self::Rest,
            Blocked::Paused => of_pause,
            _ => Self::Pause,
        }
    }
}

/// Where a limit was set.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LimitSource {
    /// Nowhere.
    Default,
    /// The configuration file.
    File,
    /// The command `policy set`.
    Set,
    /// A flag or environment variable of this start.
    Flag,
}

impl LimitSource {
    /// The name shown to users.
    #[must_use]
    pub const fn word(self) -> &'static str {
        match self {
            Self::Default => "default",
            Self::File => "config file",
            Self::Set => "policy set",
            Self::Flag => "flag",
        }
    }
}

/// A limit in effect.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EffectiveLimit {
    /// The name of the limit.
    pub key: LimitKey,
    /// Its value as text.
    pub value: String,
    /// Where it was set.
    pub source: LimitSource,
}

/// The current policy.
#[derive(Debug, Clone)]
pub struct PolicyReport {
    /// Every limit.
    pub limits: Vec<EffectiveLimit>,
    /// Why the device does not work; empty if it does.
    pub reasons: Vec<BlockReason>,
    /// The owner's order, which holds until it is changed.
    pub order: OwnerOrder,
    /// The readings of the last decision.
    pub readings: SensorReadings,
}

/// A change was refused, and nothing was changed.
#[derive(Debug, Clone, thiserror::Error)]
pub enum PolicyError {
    /// A limit is invalid.
    #[error(transparent)]
    Rules(#[from] RulesError),
    /// A flag or environment variable sets this limit.
    #[error("{0} was set by a flag or an environment variable at the start of the node: change it there and restart")]
    Fixed(LimitKey),
    /// The change could not be saved.
    #[error("{0}")]
    Store(String),
    /// The node is stopping.
    #[error("the node is stopping")]
    Stopping,
}

/// A request from the owner.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PolicyCommand {
    /// Report the policy.
    Show,
    /// Set limits; `None` removes a limit set before.
    Set(BTreeMap<LimitKey, Option<String>>),
    /// Replace limits of the configuration file and the flags; `None` removes one.
    Configure(BTreeMap<LimitKey, Option<String>>),
    /// Give running tasks back and accept none, for this long or until resumed.
    Pause(Option<TimeSpan>),
    /// The same, but running commands are suspended.
    Suspend(Option<TimeSpan>),
    /// End a pause.
    Resume,
    /// Start or end draining: running tasks may finish, and no new ones are accepted.
    Drain(bool),
}

/// A request, and where to send its answer.
pub type PendingPolicyCommand = (PolicyCommand, oneshot::Sender<Result<PolicyReport, PolicyError>>);

/// A handle to the policy of this node.
#[derive(Debug, Clone)]
pub struct PolicyHandle(mpsc::Sender<PendingPolicyCommand>);

impl PolicyHandle {
    /// Creates a handle and the receiving end.
    pub fn new() -> (Self, mpsc::Receiver<PendingPolicyCommand>) {
        let (sender, receiver) = mpsc::channel(16);
        (Self(sender), receiver)
    }

    pub(crate) async fn ask(&self, ask: PolicyCommand) -> Result<PolicyReport, PolicyError> {
        let (answer, answered) = oneshot::channel();
        self.0.send((ask, answer)).await.map_err(|_| PolicyError::Stopping)?;
        answered.await.unwrap_or(Err(PolicyError::Stopping))
    }

    /// Returns the current policy.
    ///
    /// # Errors
    /// The node is stopping.
    pub async fn show(&self) -> Result<PolicyReport, PolicyError> {
        self.ask(PolicyCommand::Show).await
    }

    /// Sets limits; `None` removes a limit set before.
    ///
    /// # Errors
    /// See [`PolicyError`].
    pub async fn set(&self, limits: BTreeMap<LimitKey, Option<String>>) -> Result<PolicyReport, PolicyError> {
        self.ask(PolicyCommand::Set(limits)).await
    }

    /// Replaces limits of the configuration file and the flags until the node stops; `None` removes one.
    pub async fn configure(&self, limits: BTreeMap<LimitKey, Option<String>>) -> Result<PolicyReport, PolicyError> {
        self.ask(PolicyCommand::Configure(limits)).await
    }

    /// Gives running tasks back and accepts none, for this long or until [`Self::resume`].
    ///
    /// # Errors
    /// See [`PolicyError`].
    pub async fn pause(&self, span: Option<TimeSpan>) -> Result<PolicyReport, PolicyError> {
        self.ask(PolicyCommand::Pause(span)).await
    }

    /// Like [`Self::pause`], but running commands are suspended, and keep their work.
    ///
    /// # Errors
    /// See [`PolicyError`].
    pub async fn suspend(&self, span: Option<TimeSpan>) -> Result<PolicyReport, PolicyError> {
        self.ask(PolicyCommand::Suspend(span)).await
    }

    /// Ends a pause.
    ///
    /// # Errors
    /// See [`PolicyError`].
    pub async fn resume(&self) -> Result<PolicyReport, PolicyError> {
        self.ask(PolicyCommand::Resume).await
    }

    /// Starts or ends draining: running tasks may finish, and no new ones are accepted.
    ///
    /// # Errors
    /// See [`PolicyError`].
    pub async fn drain(&self, drain: bool) -> Result<PolicyReport, PolicyError> {
        self.ask(PolicyCommand::Drain(drain)).await
    }
}

/// The policy, the sources of its limits, and its last decision.
#[derive(Debug)]
pub struct PolicyController {
    policy: OwnerPolicy,
    base: PolicyRules,
    file: LimitStrings,
    flags: LimitStrings,
    set: LimitStrings,
    /// The directory for saved settings; `None` to save nothing.
    data_dir: Option<PathBuf>,
    /// The state of the rules as last saved.
    remembered: LatchedRules,
    readings: SensorReadings,
    reasons: Vec<BlockReason>,
    interruption: TaskInterruption,
    /// The effect of the latest pause. It is not saved, because no command outlasts the node.
    of_pause: TaskInterruption,
    again: Option<MonoTime>,
}

impl PolicyController {
    /// Opens the policy with the limits of the configuration file and the flags, and with the saved settings.
    pub fn open(
        base: PolicyRules,
        file: &LimitStrings,
        flags: &LimitStrings,
        data_dir: &Path,
        now: PolicyTime,
    ) -> Result<Self, StoreError> {
        let SavedPolicy { limits: set, order } = store::read(data_dir)?;
        let rules = Self::rules_of(&base, file, &set, flags)
            .map_err(|error| StoreError::Malformed { path: data_dir.to_owned(), why: error.to_string() })?;
        let remembered = LatchedRules::read(data_dir);
        let mut policy = OwnerPolicy::new(rules, order, now);
        policy.remember(remembered);

        Ok(Self {
            policy,
            remembered,
            base,
            file: file.clone(),
            flags: flags.clone(),
            set,
            data_dir: Some(data_dir.to_owned()),
            readings: SensorReadings::default(),
            reasons: Vec::new(),
            interruption: TaskInterruption::None,
            of_pause: TaskInterruption::Pause,
            again: None,
        })
    }

    /// A policy that never blocks, for a node that works only for the program that started it.
    pub fn off(now: PolicyTime) -> Self {
        Self {
            policy: OwnerPolicy::new(PolicyRules::none(), OwnerOrder::default(), now),
            base: PolicyRules::none(),
            file: LimitStrings::new(),
            flags: LimitStrings::new(),
            set: LimitStrings::new(),
            data_dir: None,
            remembered: LatchedRules::default(),
            readings: SensorReadings::default(),
            reasons: Vec::new(),
            interruption: TaskInterruption::None,
            of_pause: TaskInterruption::Pause,
            again: None,
        }
    }

    fn rules_of(
        base: &PolicyRules,
        file: &LimitStrings,
        set: &LimitStrings,
        flags: &LimitStrings,
    ) -> Result<PolicyRules, RulesError> {
        base.with(file)?.with(set)?.with(flags)
    }

    /// Decides again. `fresh` means that these readings were just taken.
    pub fn judge(&mut self, readings: SensorReadings, now: PolicyTime, fresh: bool) {
        self.readings = readings;
        let verdict = self.policy.judge(&readings, now, fresh);
        if verdict.reasons != self.reasons {
            let text = |reason: &BlockReason| match reason.by {
                Blocked::Policy if !reason.text.is_empty() => reason.text.clone(),
                by => format!("{by} {}", reason.text).trim_end().to_owned(),
            };
            let texts: Vec<_> = verdict.reasons.iter().map(text).collect();
            match texts.is_empty() {
                true => tracing::info!("accepting work again"),
                false => tracing::info!(why = texts.join("; "), "accepting no work"),
            }
        }

        self.again = verdict.again;
        self.reasons = verdict.reasons;
        self.keep_remembered();
    }

    /// Usually only a comparison: the state of the rules changes a few times a day.
    fn keep_remembered(&mut self) {
        let remembered = self.policy.remembered();
        let Some(data_dir) = self.data_dir.as_ref() else { return };
        if remembered == self.remembered {
            return;
        }
        if let Err(error) = remembered.write(data_dir) {
            tracing::warn!(%error, "cannot save the state of the policy's rules for the next start");
        }
        self.remembered = remembered;
    }

    /// Decides again with the same readings, at a later time or under new rules.
    pub fn judge_again(&mut self, now: PolicyTime) {
        self.judge(self.readings, now, false);
    }

    /// When time alone may change the decision.
    pub const fn again(&self) -> Option<MonoTime> {
        self.again
    }

    /// Writes the decision into the capacity sent to other devices. Returns true, once, when running tasks must be
    /// suspended or given back.
    pub fn apply(&mut self, capacity: &mut Capacity) -> bool {
        capacity.blocked = self.reasons.iter().map(|reason| reason.by).collect();
        let mut why: BTreeMap<Blocked, String> = BTreeMap::new();
        for reason in self.reasons.iter().filter(|reason| !reason.text.is_empty()) {
            let text = why.entry(reason.by).or_default();
            let comma = if text.is_empty() { "" } else { "; " };
            text.push_str(comma);
            text.push_str(&reason.text);
            text.truncate(text.floor_char_boundary(WHY_BYTES_MAX));
        }
        capacity.blocked_why = why;
        let ends = |by: &Blocked| {
            // If one reason of a kind has no known end, the whole kind has none.
            let ends = self.reasons.iter().filter(|reason| reason.by == *by).map(|reason| reason.until_wall_ms);
            Some((*by, ends.collect::<Option<Vec<_>>>()?.into_iter().max()?))
        };
        capacity.blocked_until_wall_ms = capacity.blocked.iter().filter_map(ends).collect();
        if let Some(tasks) = self.policy.rules().max_tasks() {
            capacity.max_concurrent_tasks = tasks;
            capacity.notes.remove(rc_scheduler::DEFAULT_SLOTS_NOTE);
            capacity.notes.remove(rc_scheduler::CPU_WATCH_NOTE);
        }
        capacity.upload_rate_max = self.policy.rules().upload_max;

        let interruption = self
            .reasons
            .iter()
            .map(|reason| TaskInterruption::of(reason, self.of_pause))
            .max()
            .unwrap_or(TaskInterruption::None);
        if interruption == TaskInterruption::Rest {
            capacity.notes.insert(RESTING_NOTE.to_owned(), String::new());
        } else {
            capacity.notes.remove(RESTING_NOTE);
        }
        interruption > std::mem::replace(&mut self.interruption, interruption)
    }

    /// Answers a request. Changes are on disk by then; blocks while they are written.
    pub fn answer(&mut self, ask: PolicyCommand, now: PolicyTime) -> Result<PolicyReport, PolicyError> {
        match ask {
            PolicyCommand::Show => {}
            PolicyCommand::Set(limits) => self.set(limits, now)?,
            PolicyCommand::Configure(limits) => self.configure(limits)?,
            PolicyCommand::Pause(span) => self.pause(span, TaskInterruption::Pause, now)?,
            PolicyCommand::Suspend(span) => self.pause(span, TaskInterruption::Rest, now)?,
            PolicyCommand::Resume => {
                self.keep(&self.set, OwnerOrder { pause: None, ..self.policy.order(now) })?;
                self.policy.resume();
            }
            PolicyCommand::Drain(drain) => {
                self.keep(&self.set, OwnerOrder { drain, ..self.policy.order(now) })?;
                self.policy.drain(drain);
            }
        }

        self.judge_again(now);
        Ok(self.report(now))
    }

    fn pause(&mut self, span: Option<TimeSpan>, effect: TaskInterruption, now: PolicyTime) -> Result<(), PolicyError> {
        let pause = PauseOrder::new(span, now);
        self.keep(&self.set, OwnerOrder { pause: Some(pause), ..self.policy.order(now) })?;
        self.policy.pause(pause, now);
        self.of_pause = effect;
        Ok(())
    }

    fn set(&mut self, changes: BTreeMap<LimitKey, Option<String>>, now: PolicyTime) -> Result<(), PolicyError> {
        if let Some(fixed) = changes.keys().find(|key| self.flags.contains_key(key)) {
            return Err(PolicyError::Fixed(*fixed));
        }

        let mut set = self.set.clone();
        let mut said = LimitStrings::new();
        for (key, value) in changes {
            match value.map(|value| key.canonical(value)) {
                Some(value) => {
                    said.insert(key, value.clone());
                    set.insert(key, value);
                }
                None => drop(set.remove(&key)),
            }
        }

        // The new limits are also checked on their own: if two of them contradict each other, the change is refused; if
        // one contradicts an earlier setting, that setting is dropped.
        let mut rules = Self::rules_of(&self.base, &self.file, &set, &self.flags);
        if rules.is_err() {
            let pair = |key| match key {
                LimitKey::BatteryMin => Some(LimitKey::BatteryResume),
                LimitKey::BatteryResume => Some(LimitKey::BatteryMin),
                LimitKey::TempMax => Some(LimitKey::TempResume),
                LimitKey::TempResume => Some(LimitKey::TempMax),
                _ => None,
            };

            self.base.with(&said)?;
            for other in said.keys().filter_map(|key| pair(*key)).filter(|key| !said.contains_key(key)) {
                set.remove(&other);
            }

            rules = Self::rules_of(&self.base, &self.file, &set, &self.flags);
        }

        let rules = rules?;
        self.keep(&set, self.policy.order(now))?;
        self.set = set;
        self.policy.set_rules(rules);
        Ok(())
    }

    fn configure(&mut self, changes: BTreeMap<LimitKey, Option<String>>) -> Result<(), PolicyError> {
        let mut file = self.file.clone();
        let mut flags = self.flags.clone();
        for (key, value) in changes {
            flags.remove(&key);
            match value {
                Some(value) => file.insert(key, value),
                None => file.remove(&key),
            };
        }

        self.policy.set_rules(Self::rules_of(&self.base, &file, &self.set, &flags)?);
        self.file = file;
        self.flags = flags;
        Ok(())
    }

    fn keep(&self, set: &LimitStrings, order: OwnerOrder) -> Result<(), PolicyError> {
        let Some(data_dir) = &self.data_dir else { return Ok(()) };
        let kept = SavedPolicy { limits: set.clone(), order };
        store::write(data_dir, &kept).map_err(|error| PolicyError::Store(error.to_string()))
    }

    fn report(&self, now: PolicyTime) -> PolicyReport {
        let source = |key: LimitKey| match () {
            () if self.flags.contains_key(&key) => LimitSource::Flag,
            () if self.set.contains_key(&key) => LimitSource::Set,
            () if self.file.contains_key(&key) => LimitSource::File,
            () => LimitSource::Default,
        };
        let limit =
            |key: &LimitKey| EffectiveLimit { key: *key, value: self.policy.rules().get(*key), source: source(*key) };
        PolicyReport {
            limits: LimitKey::ALL.iter().map(limit).collect(),
            reasons: self.reasons.clone(),
            order: self.policy.order(now),
            readings: self.readings,
        }
    }
}

#[cfg(test)]
mod tests;
