//! Combines all rules: decides whether the device may work, and whether it must interrupt running tasks.

use super::battery::BatteryRule;
use super::ceiling::CeilingRule;
use super::charge::ChargeRule;
use super::moment::{PowerSource, SensorReadings};
use super::order::{ActivePause, OwnerOrder, PauseOrder};
use super::remembered::LatchedRules;
use super::rules::PolicyRules;
use super::temperature::TemperatureRule;
use super::trend::BatteryTrend;
use rc_node_base::clock::PolicyTime;
use rc_scheduler::{Blocked, MonoTime};

/// Points below the limit at which a busy device accepts tasks again.
const CPU_SLACK: u8 = 10;
const MEM_SLACK: u8 = 5;

/// One reason why the device does not work.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BlockReason {
    /// The kind of reason.
    pub by: Blocked,
    /// Explanation for users and other devices; may be empty.
    pub text: String,
    /// Running tasks are suspended or given back; otherwise they may finish.
    pub gives_up: bool,
    /// Time at which the reason ends by itself, in milliseconds since 1970, if known.
    pub until_wall_ms: Option<u64>,
}

/// The policy's decision at one moment.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct PolicyVerdict {
    /// Why the device does not work; empty if it does.
    pub reasons: Vec<BlockReason>,
    /// When time alone may change the decision.
    pub again: Option<MonoTime>,
}

impl PolicyVerdict {
    /// Returns whether running tasks must be suspended or given back.
    #[must_use]
    pub fn gives_up(&self) -> bool {
        self.reasons.iter().any(|reason| reason.gives_up)
    }
}

/// The owner's rules and orders, and the state of the rules.
#[derive(Debug, Clone)]
pub struct OwnerPolicy {
    rules: PolicyRules,
    paused: Option<ActivePause>,
    drain: bool,
    trend: BatteryTrend,
    battery: BatteryRule,
    charge: ChargeRule,
    temperature: TemperatureRule,
    cpu: CeilingRule,
    memory: CeilingRule,
}

impl OwnerPolicy {
    /// Creates a policy with these rules, and with an order that may come from an earlier run.
    #[must_use]
    pub fn new(rules: PolicyRules, order: OwnerOrder, now: PolicyTime) -> Self {
        Self {
            rules,
            paused: order.pause.map(|pause| ActivePause::new(pause, now)),
            drain: order.drain,
            trend: BatteryTrend::default(),
            battery: BatteryRule::default(),
            charge: ChargeRule::default(),
            temperature: TemperatureRule::default(),
            cpu: CeilingRule::default(),
            memory: CeilingRule::default(),
        }
    }

    /// The state of the rules to save for the next start.
    #[must_use]
    pub fn remembered(&self) -> LatchedRules {
        LatchedRules {
            battery_below: self.rules.battery_min.filter(|_| self.battery.blocks()),
            charge_falls: self.charge.blocks(),
            hotter_than: self.rules.temp_max.filter(|_| self.temperature.blocks()),
        }
    }

    /// Restores the state of the rules from the previous run, except for rules whose limit has changed.
    pub fn remember(&mut self, last: LatchedRules) {
        if last.battery_below.is_some() && last.battery_below == self.rules.battery_min {
            self.battery.restore();
        }
        if last.charge_falls && self.rules.charge_only {
            self.charge.restore();
        }
        if last.hotter_than.is_some() && last.hotter_than == self.rules.temp_max {
            self.temperature.restore();
        }
    }

    /// The current rules.
    #[must_use]
    pub const fn rules(&self) -> &PolicyRules {
        &self.rules
    }

    /// Replaces the rules. A rule whose limit has changed forgets its last decision, because the owner expects the new
    /// limit to apply at once.
    pub fn set_rules(&mut self, rules: PolicyRules) {
        let old = std::mem::replace(&mut self.rules, rules);
        let new = &self.rules;
        if old.battery_min != new.battery_min {
            self.battery.reset();
        }
        if (old.temp_max, old.temp_chosen) != (new.temp_max, new.temp_chosen) {
            self.temperature.reset();
        }
        if old.cpu_max != new.cpu_max {
            self.cpu.reset();
        }
        if old.mem_max != new.mem_max {
            self.memory.reset();
        }
    }

    /// The owner's current order, with the remaining time of a pause.
    #[must_use]
    pub fn order(&self, now: PolicyTime) -> OwnerOrder {
        let left = |paused: &ActivePause| PauseOrder {
            until_wall_ms: paused.pause.until_wall_ms,
            left_ms: paused.until().map(|until| until.since(now.mono).as_ms()),
        };
        OwnerOrder { pause: self.paused.as_ref().map(left), drain: self.drain }
    }

    /// Pauses the device, replacing an earlier pause.
    pub fn pause(&mut self, pause: PauseOrder, now: PolicyTime) {
        self.paused = Some(ActivePause::new(pause, now));
    }

    /// Ends a pause. Returns whether there was one.
    pub const fn resume(&mut self) -> bool {
        self.paused.take().is_some()
    }

    /// Starts or ends draining the device. Returns whether that changed anything.
    pub const fn drain(&mut self, drain: bool) -> bool {
        core::mem::replace(&mut self.drain, drain) != drain
    }

    /// Returns the decision for these readings. `fresh` means that they come from a sample that has not been judged
    /// before. Drops a pause that has ended.
    pub fn judge(&mut self, readings: &SensorReadings, now: PolicyTime, fresh: bool) -> PolicyVerdict {
        if self.paused.is_some_and(|paused| paused.is_over(now)) {
            self.paused = None;
        }

        let mut reasons = Vec::new();
        let mut add_until = |by, gives_up, text: Option<String>, until_wall_ms| {
            reasons.extend(text.map(|text| BlockReason { by, text, gives_up, until_wall_ms }));
        };
        let until = |paused: ActivePause| paused.pause.until_wall_ms.map(|until| format!("until {}", now.say(until)));
        let pause = self.paused.map(|paused| until(paused).unwrap_or_default());
        add_until(Blocked::Paused, true, pause, self.paused.and_then(|paused| paused.pause.until_wall_ms));

        let (hours, opens) = self.rules.windows.as_ref().and_then(|windows| windows.judge(now.local())).unzip();
        add_until(Blocked::Policy, true, hours, opens.flatten().map(|minutes| now.minutes_on(minutes)));
        let mut add = |by, gives_up, text: Option<String>| add_until(by, gives_up, text, None);
        add(Blocked::Draining, false, self.drain.then(String::new));

        let rules = &self.rules;
        match readings.power {
            PowerSource::Battery(battery) => {
                self.trend.note(battery.level_percent, now.mono);
                let falling = self.trend.is_falling();
                let steady = self.trend.is_steady(now.mono);
                match rules.battery_min {
                    Some(min) => {
                        let blocks = self.battery.judge(min, rules.battery_resume, &battery, falling, steady);
                        add(Blocked::Policy, true, blocks);
                    }
                    None => self.battery.reset(),
                }

                match rules.charge_only {
                    true => add(Blocked::Policy, true, self.charge.judge(&battery)),
                    false => self.charge.reset(),
                }
            }
            PowerSource::Mains => {
                self.battery.reset();
                self.charge.reset();
            }
        }

        match rules.temp_max {
            Some(max) => {
                let blocks = self.temperature.judge(max, rules.temp_resume, rules.temp_chosen, readings, now.mono);
                add(Blocked::Policy, true, blocks);
            }
            None => self.temperature.reset(),
        }

        let ceilings = [
            ("processor use", rules.cpu_max, CPU_SLACK, readings.cpu_permille, &mut self.cpu),
            ("memory use", rules.mem_max, MEM_SLACK, readings.memory_permille, &mut self.memory),
        ];
        for (what, max, slack, used, ceiling) in ceilings {
            match max {
                Some(max) => add(Blocked::Policy, false, ceiling.judge(what, max, slack, used, fresh)),
                None => ceiling.reset(),
            }
        }

        PolicyVerdict { reasons, again: self.paused.and_then(|paused| paused.until()) }
    }
}
