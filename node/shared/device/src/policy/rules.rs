//! The limits of the rules: names, formats and default values.

use super::windows::WorkingHours;
use rc_node_base::suggest::nearest;
use rc_node_base::switch::{is_off, parse_switch};
use rc_node_base::units::{parse_size, show_limit};
use std::collections::BTreeMap;
use std::fmt;

/// Highest value of `max_tasks`.
const TASKS_MAX: u32 = 1_024;
/// Lowest value of `upload.max`, bytes a second. Below it, devices that share the rate would give their transfers up.
const UPLOAD_RATE_MIN: u64 = 50_000;
/// Longest part of an invalid value that an error repeats; enough for the most windows.
const VALUE_CHARS_SHOWN: usize = 512;

macro_rules! keys {
    ($($(#[$meta:meta])* $variant:ident $word:literal $unit:literal $allowed:literal,)+) => {
        /// The name of a limit.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
        pub enum LimitKey { $($(#[$meta])* $variant,)+ }

        impl LimitKey {
            /// All limits, in the order in which they are shown.
            pub const ALL: &'static [Self] = &[$(Self::$variant,)+];

            /// The name of the limit, as users write it.
            #[must_use]
            pub const fn word(self) -> &'static str {
                match self { $(Self::$variant => $word,)+ }
            }

            /// The unit of its values, with a space before it; empty if they have none.
            #[must_use]
            pub const fn unit(self) -> &'static str {
                match self { $(Self::$variant => $unit,)+ }
            }

            /// Description of the allowed values.
            const fn allowed(self) -> &'static str {
                match self { $(Self::$variant => $allowed,)+ }
            }
        }
    };
}

keys! {
    /// Percent below which the device spares its battery.
    BatteryMin "battery.min" " %" "0 to 100 %, or off",
    /// Percent from which it uses the battery again.
    BatteryResume "battery.resume" " %" "0 to 100 %, not less than battery.min",
    /// Work only while external power is connected.
    ChargeOnly "charge_only" "" "on or off",
    /// °C above which the device must cool down.
    TempMax "temp.max" " °C" "1 to 125 °C, or off",
    /// °C at which it has cooled down.
    TempResume "temp.resume" " °C" "1 to 125 °C, not more than temp.max",
    /// The hours in which the device works.
    Windows "windows" "" "hours as 22:00-07:00, with days as sat-sun 00:00-24:00, several separated by commas, or off",
    /// Percent of all cores above which the device accepts no new tasks.
    CpuMax "cpu.max" " %" "1 to 99 %, or off",
    /// Percent of the memory above which it accepts no new tasks.
    MemMax "mem.max" " %" "1 to 99 %, or off",
    /// Number of tasks at once.
    MaxTasks "max_tasks" "" "1 to 1024, or off to use --max-concurrent-tasks",
    /// Bytes of files that it sends to other devices in a second.
    UploadMax "upload.max" "" "a rate such as 2MB/s or 16Mbit/s, at least 50kB/s, or off",
    /// Seconds in which a command with checkpoints may save when it is stopped.
    StopGrace "stop.grace" " s" "0 to 60 seconds",
}

impl LimitKey {
    /// Finds the limit with this name.
    ///
    /// # Errors
    /// There is no such limit.
    pub fn from_word(word: &str) -> Result<Self, RulesError> {
        let found = Self::ALL.iter().copied().find(|key| key.word().eq_ignore_ascii_case(word));
        found.ok_or_else(|| RulesError::Unknown(word.chars().take(64).collect()))
    }
}

impl LimitKey {
    /// A valid value in the spelling that every version reads; an invalid one is unchanged.
    pub(super) fn canonical(self, value: String) -> String {
        let mut rules = PolicyRules::new(false);
        rules.set(self, value.trim()).map_or(value, |()| rules.get(self))
    }

    /// The mistake in a value, where the list of allowed values does not show it.
    fn cause(self, value: &str) -> String {
        let cause = (self == Self::Windows).then(|| WorkingHours::read(value).err()).flatten();
        cause.map_or_else(String::new, |cause| format!(" ({cause})"))
    }

    /// A suggestion for a name that no limit has.
    pub fn like(word: &str) -> String {
        let names = || Self::ALL.iter().map(|key| key.word());
        match nearest(word, names()) {
            Some(meant) => format!("did you mean {meant}?"),
            None => format!("the limits are {}", names().collect::<Vec<_>>().join(", ")),
        }
    }
}

impl fmt::Display for LimitKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.word())
    }
}

/// Limits with their values as text.
pub type LimitStrings = BTreeMap<LimitKey, String>;

/// A limit is invalid.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RulesError {
    /// There is no limit of this name.
    #[error("there is no limit {0:?}; {like}", like = LimitKey::like(.0))]
    Unknown(String),
    /// The value has the wrong type or is out of range.
    #[error("{value:?} is not a valid value for {key}{}: use {}", .key.cause(.value), .key.allowed())]
    Value {
        /// The limit.
        key: LimitKey,
        /// The invalid value.
        value: String,
    },
    /// Two limits are valid on their own but contradict each other.
    #[error("{resume} contradicts {max}: use {}", .resume.allowed())]
    Order {
        /// The limit at which work resumes.
        resume: LimitKey,
        /// The limit at which work stops.
        max: LimitKey,
    },
}

/// The values of all limits.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PolicyRules {
    pub(super) battery_min: Option<u8>,
    pub(super) battery_resume: u8,
    pub(super) charge_only: bool,
    pub(super) temp_max: Option<u8>,
    pub(super) temp_resume: u8,
    /// The owner has set the temperature limit.
    pub(super) temp_chosen: bool,
    pub(super) windows: Option<WorkingHours>,
    pub(super) cpu_max: Option<u8>,
    pub(super) mem_max: Option<u8>,
    pub(super) max_tasks: Option<u32>,
    pub(super) upload_max: Option<u64>,
    stop_grace_s: u32,
}

/// The bytes a second of a rate in lower case. They are whole kB or KiB, so that the rate is shown and saved exactly.
fn rate(text: &str) -> Option<u64> {
    let size = text.strip_suffix("/s").unwrap_or(text);
    let bytes = match size.strip_suffix("bit").or_else(|| size.strip_suffix("bps")) {
        Some(bits) => parse_size(bits).ok()? / 8,
        None => parse_size(size).ok()?,
    };
    Some(if bytes.is_multiple_of(1_024) { bytes } else { bytes - bytes % 1_000 })
        .filter(|rate| *rate >= UPLOAD_RATE_MIN)
}

impl PolicyRules {
    /// The default rules; a phone works only while it is charging.
    #[must_use]
    pub const fn new(phone: bool) -> Self {
        Self {
            battery_min: Some(40),
            battery_resume: 60,
            charge_only: phone,
            temp_max: Some(40),
            temp_resume: 36,
            temp_chosen: false,
            windows: None,
            cpu_max: None,
            mem_max: None,
            max_tasks: None,
            upload_max: None,
            stop_grace_s: 20,
        }
    }

    /// Rules that never block, for a node that works only for the program that started it.
    #[must_use]
    pub fn none() -> Self {
        Self { battery_min: None, temp_max: None, ..Self::new(false) }
    }

    /// Sets limits from text, all or none. If only one of a pair is given and contradicts the other, the other one is
    /// adjusted.
    ///
    /// # Errors
    /// See [`RulesError`].
    pub fn with(&self, limits: &LimitStrings) -> Result<Self, RulesError> {
        let mut rules = self.clone();
        for (key, value) in limits {
            rules.set(*key, value.trim())?;
        }

        let said = |key| limits.contains_key(&key);
        if let Some(min) = rules.battery_min.filter(|min| *min > rules.battery_resume) {
            match (said(LimitKey::BatteryMin), said(LimitKey::BatteryResume)) {
                (true, true) => {
                    return Err(RulesError::Order { resume: LimitKey::BatteryResume, max: LimitKey::BatteryMin });
                }
                (_, true) => rules.battery_min = Some(rules.battery_resume),
                (_, false) => rules.battery_resume = min,
            }
        }

        if let Some(max) = rules.temp_max.filter(|max| *max < rules.temp_resume || !said(LimitKey::TempResume)) {
            match (said(LimitKey::TempMax), said(LimitKey::TempResume)) {
                (true, true) => return Err(RulesError::Order { resume: LimitKey::TempResume, max: LimitKey::TempMax }),
                (false, true) => rules.temp_max = Some(rules.temp_resume),
                // The same distance as between the default values.
                (true, false) => rules.temp_resume = max.saturating_sub(4).max(1),
                (false, false) => {}
            }
        }
        Ok(rules)
    }

    fn set(&mut self, key: LimitKey, text: &str) -> Result<(), RulesError> {
        let error = || RulesError::Value { key, value: text.chars().take(VALUE_CHARS_SHOWN).collect() };
        // Beside a capital, a small b stands for bits.
        let off = is_off(text);
        let text = text.replace("Mb/s", "Mbit/s").replace("Gb/s", "Gbit/s").to_lowercase();
        let number = |unit: &str, range: std::ops::RangeInclusive<u32>| {
            let digits = text.strip_suffix(unit).unwrap_or(&text).trim_end_matches([' ', '°']);
            digits.parse().ok().filter(|number| range.contains(number)).ok_or_else(error)
        };
        let percent = |range| number("%", range).map(|percent| percent as u8);
        let degrees = || number("c", 1..=125).map(|degrees| degrees as u8);

        match key {
            LimitKey::BatteryMin => self.battery_min = if off { None } else { Some(percent(0..=100)?) },
            LimitKey::BatteryResume => self.battery_resume = percent(0..=100)?,
            LimitKey::ChargeOnly => self.charge_only = parse_switch(&text).map_err(|_| error())?,
            LimitKey::TempMax => {
                self.temp_max = if off { None } else { Some(degrees()?) };
                self.temp_chosen = true;
            }
            LimitKey::TempResume => self.temp_resume = degrees()?,
            LimitKey::Windows => {
                self.windows = if off || text == "always" { None } else { Some(text.parse().map_err(|()| error())?) };
            }
            LimitKey::CpuMax => self.cpu_max = if off { None } else { Some(percent(1..=99)?) },
            LimitKey::MemMax => self.mem_max = if off { None } else { Some(percent(1..=99)?) },
            LimitKey::MaxTasks => self.max_tasks = if off { None } else { Some(number("", 1..=TASKS_MAX)?) },
            LimitKey::UploadMax => self.upload_max = if off { None } else { Some(rate(&text).ok_or_else(error)?) },
            LimitKey::StopGrace => self.stop_grace_s = if text == "1m" { 60 } else { number("s", 0..=60)? },
        }
        Ok(())
    }

    /// The value of a limit as text, without its unit.
    #[must_use]
    pub fn get(&self, key: LimitKey) -> String {
        fn or_off<T: ToString>(value: Option<T>) -> String {
            value.map_or_else(|| "off".to_owned(), |value| value.to_string())
        }
        match key {
            LimitKey::BatteryMin => or_off(self.battery_min),
            LimitKey::BatteryResume => self.battery_resume.to_string(),
            LimitKey::ChargeOnly => if self.charge_only { "on" } else { "off" }.to_owned(),
            LimitKey::TempMax => or_off(self.temp_max),
            LimitKey::TempResume => self.temp_resume.to_string(),
            LimitKey::Windows => or_off(self.windows.as_ref()),
            LimitKey::CpuMax => or_off(self.cpu_max),
            LimitKey::MemMax => or_off(self.mem_max),
            LimitKey::MaxTasks => or_off(self.max_tasks),
            LimitKey::UploadMax => or_off(self.upload_max.map(|rate| format!("{}/s", show_limit(rate)))),
            LimitKey::StopGrace => self.stop_grace_s.to_string(),
        }
    }

    /// The limit of tasks at once, if the owner has set one.
    #[must_use]
    pub const fn max_tasks(&self) -> Option<u32> {
        self.max_tasks
    }
}
