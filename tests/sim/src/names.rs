//! Short names for traces: devices are `d0 d1 …`, tasks `t0 t1 …`; inputs and effects are one-line summaries.

use rc_scheduler::{
    AttemptEvent, CommandReply, DeviceId, DiskEntry, Effect, Fact, FactKey, FoundTask, LeaseEnd, PeerMessage,
    SchedulerEvent, SchedulerInput, TaskId, TaskVerdict, UserCommand,
};
use std::collections::BTreeMap;

/// The short names of devices and tasks.
#[derive(Clone, Debug, Default)]
pub struct ShortNames {
    devices: BTreeMap<DeviceId, usize>,
    tasks: BTreeMap<TaskId, usize>,
}

impl ShortNames {
    /// Names a device.
    pub fn device(&mut self, id: DeviceId, index: usize) {
        self.devices.insert(id, index);
    }

    /// Names a task.
    pub fn task(&mut self, id: TaskId, index: usize) {
        self.tasks.insert(id, index);
    }

    /// The device's index.
    #[must_use]
    pub fn index(&self, id: DeviceId) -> Option<usize> {
        self.devices.get(&id).copied()
    }

    /// The index of the task's script.
    #[must_use]
    pub fn script(&self, id: TaskId) -> Option<usize> {
        self.tasks.get(&id).copied()
    }

    /// How many tasks have a name.
    #[must_use]
    pub fn tasks(&self) -> usize {
        self.tasks.len()
    }

    /// `d3`.
    #[must_use]
    pub fn d(&self, id: DeviceId) -> String {
        self.index(id).map_or_else(|| id.to_string(), |index| format!("d{index}"))
    }

    /// `t12` with the end of the id, because a script can have more than one task.
    #[must_use]
    pub fn t(&self, id: TaskId) -> String {
        let text = id.to_string();
        self.script(id).map_or_else(|| text.clone(), |index| format!("t{index}"))
    }

    /// A fact in a few words.
    #[must_use]
    pub fn fact(&self, task: TaskId, fact: &Fact) -> String {
        let t = self.t(task);
        match fact {
            Fact::Submitted(f) => format!("{t}:Submitted#{}@{}", f.number, self.d(f.by)),
            Fact::Leased(f) => format!(
                "{t}:Leased({})a{}→{}@{}by{}@{}",
                f.epoch,
                f.attempt,
                self.d(f.to),
                f.to_inc,
                self.d(f.by),
                f.by_inc
            ),
            Fact::Closed(f) => {
                let how = match &f.close {
                    LeaseEnd::Finished(outcome) => match &outcome.error {
                        None => "ok".to_owned(),
                        Some((class, _)) => class.to_string(),
                    },
                    LeaseEnd::Released(why) => format!("{why:?}"),
                };
                format!("{t}:Closed({},{how})@{}@{}", f.epoch, self.d(f.by), f.by_inc)
            }
            Fact::CancelAsked(f) => format!("{t}:CancelAsked(r{})@{}", f.round, self.d(f.by)),
            Fact::Reopened(f) => format!("{t}:Reopened(r{} term {})@{}", f.round, f.settled_term, self.d(f.by)),
            Fact::DepDone(f) => format!("{t}:DepDone({} {})@{}", self.t(f.dep), f.status, self.d(f.by)),
            Fact::Settled(f) => {
                let verdict = match &f.verdict {
                    TaskVerdict::Result(epoch) => format!("Result({epoch})"),
                    TaskVerdict::Failed { class, .. } => format!("Failed({class})"),
                    TaskVerdict::Cancelled => "Cancelled".to_owned(),
                    TaskVerdict::Timeout(epoch) => format!("Timeout({epoch})"),
                };
                format!("{t}:Settled(r{} term {} {verdict})@{}@{}", f.round, f.term, self.d(f.by), f.by_inc)
            }
            Fact::Committed(f) => {
                format!("{t}:Committed(r{} term {} disks {})@{}", f.round, f.term, f.disks, self.d(f.by))
            }
            Fact::Unknown { kind, .. } => format!("{t}:Unknown({kind})"),
        }
    }

    fn facts(&self, facts: &[(TaskId, Fact)]) -> String {
        let all: Vec<_> = facts.iter().map(|(task, fact)| self.fact(*task, fact)).collect();
        all.join(" ")
    }

    fn key(&self, key: &FactKey) -> String {
        let text = format!("{key:?}");
        self.devices.iter().fold(text, |text, (id, index)| text.replace(&id.to_string(), &format!("d{index}")))
    }

    /// A message in a line.
    #[must_use]
    pub fn message(&self, message: &PeerMessage) -> String {
        match message {
            PeerMessage::Facts(m) => format!("Facts#{} [{}]", m.frame, self.facts(&m.facts)),
            PeerMessage::Stored(m) => format!("Stored≤{}", m.upto),
            PeerMessage::Hello(m) => format!(
                "Hello {} given_up {} known {}{} members {:04x}",
                m.incarnation,
                m.declared_dead.map_or_else(|| "-".to_owned(), |i| i.to_string()),
                m.known.map_or_else(|| "-".to_owned(), |i| i.to_string()),
                if m.reply { " reply!" } else { "" },
                m.members_hash & 0xffff
            ),
            PeerMessage::Beat(m) => format!(
                "Beat#{} {} echo {}{}{}{}{} held {}:{:04x}",
                m.number,
                m.incarnation,
                m.echo,
                if m.reply { " reply" } else { "" },
                if m.can_coordinate { " can_coordinate" } else { "" },
                if m.take { " take" } else { "" },
                if m.synced { " synced" } else { "" },
                m.held,
                m.held_hash & 0xffff
            ),
            PeerMessage::Ask(m) => {
                let lost: Vec<_> = m.lost.iter().map(|(d, i)| format!("{}@{i}", self.d(*d))).collect();
                format!("Ask r{} lost [{}] term {}", m.round, lost.join(" "), m.term)
            }
            PeerMessage::Answer(m) => {
                let heard: Vec<_> = m.heard.iter().map(|d| self.d(*d)).collect();
                format!("Answer r{} hears [{}] term {}", m.round, heard.join(" "), m.term.0)
            }
            PeerMessage::Want(m) => format!("Want {} {}", m.count, m.priority),
            PeerMessage::Grant(m) => format!("Grant {}", m.limit),
            PeerMessage::Move(m) => format!("Move {} to {}", m.count, self.d(m.to)),
            PeerMessage::Members(m) => {
                let all: Vec<_> = m.iter().map(|m| self.d(m.device)).collect();
                format!("Members [{}]", all.join(" "))
            }
            PeerMessage::Digest(m) => format!(
                "Digest members {:04x} {} buckets{}",
                m.members_hash & 0xffff,
                m.buckets.len(),
                if m.reply { " reply!" } else { "" }
            ),
            PeerMessage::Summary(m) => {
                let all: Vec<_> =
                    m.entries.iter().map(|(t, hash)| format!("{}:{:04x}", self.t(*t), hash & 0xffff)).collect();
                format!("Summary of {} buckets [{}]", m.buckets.len(), all.join(" "))
            }
            PeerMessage::PurgedNumbers(rows) => {
                let all: Vec<_> = rows.iter().map(|(by, row)| format!("{} {row:?}", self.d(*by))).collect();
                format!("PurgedNumbers [{}]", all.join(" "))
            }
            PeerMessage::Tombstones(m) => {
                let all: Vec<_> = m.tasks.iter().map(|(t, _)| self.t(*t)).collect();
                format!("Tombstones [{}]", all.join(" "))
            }
            PeerMessage::Strays(m) => {
                let all: Vec<_> =
                    m.entries.iter().map(|(t, hash)| format!("{}:{:04x}", self.t(*t), hash & 0xffff)).collect();
                format!("Strays [{}]", all.join(" "))
            }
            PeerMessage::Announce(m) => {
                let all: Vec<_> =
                    m.entries.iter().map(|(t, hash)| format!("{}:{:04x}", self.t(*t), hash & 0xffff)).collect();
                format!("Announce [{}]{}", all.join(" "), if m.reply { " reply!" } else { "" })
            }
            PeerMessage::Strayed(m) => {
                let all: Vec<_> = m.lack.iter().map(|t| self.t(*t)).collect();
                format!("Strayed, lacks [{}]", all.join(" "))
            }
            PeerMessage::Await(m) => {
                let all: Vec<_> = m.tasks.iter().map(|t| self.t(*t)).collect();
                format!("Await [{}]", all.join(" "))
            }
            PeerMessage::Awaited(m) => {
                let ended: Vec<_> = m.ended.iter().map(|(t, status, _)| format!("{} {status}", self.t(*t))).collect();
                let lacking: Vec<_> = m.lacking.iter().map(|t| self.t(*t)).collect();
                format!("Awaited [{}], lacks [{}]", ended.join(" "), lacking.join(" "))
            }
            PeerMessage::Look => "Look".to_owned(),
            PeerMessage::Gone(m) => {
                let all: Vec<_> = m.devices.iter().map(|(device, _)| self.d(*device)).collect();
                format!("Gone [{}]{}", all.join(" "), if m.proven { " proven" } else { "" })
            }
            PeerMessage::Lack(m) => {
                let all: Vec<_> = m.tasks.iter().map(|t| self.t(*t)).collect();
                format!("Lack [{}]", all.join(" "))
            }
            PeerMessage::Reply(m) => {
                format!("QueryReply {} [{}]{}", m.id, self.facts(&m.facts), if m.more { " more" } else { "" })
            }
            PeerMessage::Live(m) => {
                format!("Live {} {} started {:?} {:?}", self.t(m.task), m.epoch, m.started_wall_ms, m.percent)
            }
            other => format!("{other:?}"),
        }
    }

    /// An input in a line.
    #[must_use]
    pub fn input(&self, input: &SchedulerInput) -> String {
        match input {
            SchedulerInput::Tick => "Tick".to_owned(),
            SchedulerInput::PeerUp(d) => format!("PeerUp {}", self.d(*d)),
            SchedulerInput::PeerDown(d) => format!("PeerDown {}", self.d(*d)),
            SchedulerInput::PeerRefused(d) => format!("PeerRefused {}", self.d(*d)),
            SchedulerInput::Message { from, message } => {
                format!("{} says {}", self.d(*from), self.message(message))
            }
            SchedulerInput::Device(r) => format!(
                "gossip {}@{} seq {} active {} queued {}",
                self.d(r.device),
                r.incarnation,
                r.sequence,
                r.active_tasks,
                r.queued_tasks
            ),
            SchedulerInput::Belongs(devices) => {
                format!("belong {}", devices.keys().map(|d| self.d(*d)).collect::<Vec<_>>().join(" "))
            }
            SchedulerInput::Command { id, command } => match command {
                UserCommand::Submit { tasks, disks } => {
                    let all: Vec<_> = tasks.iter().map(|t| String::from_utf8_lossy(&t.payload).into_owned()).collect();
                    format!("command {id} Submit {} disks {disks:?}", all.join(" "))
                }
                UserCommand::Cancel(t) => format!("command {id} Cancel {}", self.t(*t)),
                UserCommand::Read(t) => format!("command {id} Read {}", self.t(*t)),
                other => format!("command {id} {other:?}"),
            },
            SchedulerInput::Attempt { task, epoch, event } => {
                let event = match event {
                    AttemptEvent::Started => "Started".to_owned(),
                    AttemptEvent::Progress { .. } => "Progress".to_owned(),
                    AttemptEvent::Ended(outcome) => match &outcome.error {
                        None => "Ended ok".to_owned(),
                        Some((class, _)) => format!("Ended {class}"),
                    },
                };
                format!("attempt {} {epoch} {event}", self.t(*task))
            }
            SchedulerInput::Capacity(c) => {
                format!("Capacity slots {} cpu {:?} blocked {:?}", c.max_concurrent_tasks, c.cpu_usage_ppm, c.blocked)
            }
            SchedulerInput::OwnUsage { cpu_ppm } => format!("OwnUsage cpu {cpu_ppm}"),
            SchedulerInput::RefreshReadings => "Look".to_owned(),
            SchedulerInput::Reclaim => "Reclaim".to_owned(),
            SchedulerInput::Loaded { task, facts } => {
                format!(
                    "Loaded {} [{}]",
                    self.t(*task),
                    facts.iter().map(|f| self.fact(*task, f)).collect::<Vec<_>>().join(" ")
                )
            }
            SchedulerInput::Persisted { upto } => format!("Persisted≤{upto}"),
            SchedulerInput::Storage { healthy } => format!("Storage healthy {healthy}"),
        }
    }

    /// An effect in a line.
    #[must_use]
    pub fn effect(&self, effect: &Effect) -> String {
        match effect {
            Effect::Persist { upto, entries } => {
                let all: Vec<_> = entries
                    .iter()
                    .map(|entry| match entry {
                        DiskEntry::Fact(task, fact) | DiskEntry::Ended(task, fact, _) => self.fact(*task, fact),
                        DiskEntry::Purge(task, _) => format!("purge {}", self.t(*task)),
                        DiskEntry::PurgedNumbers(by, row) => format!("purged numbers of {} {row:?}", self.d(*by)),
                        DiskEntry::Clock { ran_s, series } => format!("clock {ran_s} series {series:x}"),
                        DiskEntry::Forget(task, key) => {
                            format!("forget {} {}", self.t(*task), self.key(key))
                        }
                        DiskEntry::Drop(task) => format!("drop {}", self.t(*task)),
                        DiskEntry::Member(m) => format!("member {}", self.d(m.device)),
                    })
                    .collect();
                format!("Persist#{upto} [{}]", all.join(" "))
            }
            Effect::Load { task } => format!("Load {}", self.t(*task)),
            Effect::Send { to, message } => format!("→{} {}", self.d(*to), self.message(message)),
            Effect::Gossip(r) => {
                format!("Gossip seq {} active {} queued {}", r.sequence, r.active_tasks, r.queued_tasks)
            }
            Effect::Start(s) => format!("START {} {} a{}", self.t(s.task), s.epoch, s.attempt),
            Effect::Stop { task, epoch, why } => format!("STOP {} {epoch} {why:?}", self.t(*task)),
            Effect::Suspend { task, epoch } => format!("SUSPEND {} {epoch}", self.t(*task)),
            Effect::Resume { task, epoch } => format!("RESUME {} {epoch}", self.t(*task)),
            Effect::Continue { task, epoch, later } => format!("CONTINUE {} {epoch} as {later}", self.t(*task)),
            Effect::Reply { id, reply } => match reply {
                CommandReply::Accepted { tasks, disks, .. } => {
                    let tasks: Vec<_> = tasks.iter().map(|t| self.t(*t)).collect();
                    let disks: Vec<_> = disks.iter().map(|d| self.d(*d)).collect();
                    format!("Reply {id} Accepted [{}] on [{}]", tasks.join(" "), disks.join(" "))
                }
                CommandReply::Status(t, status) => format!("Reply {id} {} {status}", self.t(*t)),
                CommandReply::Found(FoundTask { task, facts, .. }) => {
                    let all: Vec<_> = facts.iter().map(|f| self.fact(*task, f)).collect();
                    format!("Reply {id} Found [{}]", all.join(" "))
                }
                CommandReply::Unknown(silent) => {
                    let all: Vec<_> = silent.iter().map(|d| self.d(*d)).collect();
                    format!("Reply {id} Unknown [{}]", all.join(" "))
                }
                other => format!("Reply {id} {other:?}"),
            },
            Effect::Notify(event) => match event {
                SchedulerEvent::Submitted { task } => format!("Event Submitted {}", self.t(*task)),
                SchedulerEvent::Leased { task, epoch, to } => {
                    format!("Event Leased {} {epoch} to {}", self.t(*task), self.d(*to))
                }
                SchedulerEvent::Started { task, epoch } => {
                    format!("Event Started {} {epoch}", self.t(*task))
                }
                SchedulerEvent::Closed { task, epoch } => format!("Event Closed {} {epoch}", self.t(*task)),
                SchedulerEvent::Settled { task } => format!("Event SETTLED {}", self.t(*task)),
                SchedulerEvent::PeerHeard { device, incarnation } => {
                    format!("Event PeerHeard {}@{incarnation}", self.d(*device))
                }
                SchedulerEvent::PeerLost { device, proven } => {
                    format!("Event PEERLOST {} proven {proven}", self.d(*device))
                }
                other => format!("Event {other:?}"),
            },
        }
    }
}
