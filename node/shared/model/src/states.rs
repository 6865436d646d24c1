//! Defines the states of devices, attempts, batches and schedules. Answers and reports hold them as words, which
//! devices of other versions also read.

use rc_scheduler::{ErrorClass, Status};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// An enum whose values are written as words.
pub trait WordEnum: Copy {
    /// The word for the value.
    fn to_word(self) -> &'static str;
    /// The value that is written as `word`.
    fn parse_word(word: &str) -> Option<Self>;
}

macro_rules! word_enums {
    ($($name:ident),+) => {$(
        impl WordEnum for $name {
            fn to_word(self) -> &'static str {
                self.word()
            }

            fn parse_word(word: &str) -> Option<Self> {
                Self::from_word(word)
            }
        }
    )+};
}

word_enums!(DeviceState, ErrorClass, SkippedRun, Status);

/// A state that another version may have written. JSON has its word.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum StateWord<T> {
    /// A state that this version knows.
    Known(T),
    /// A word of a later version, which is shown and stored again as it is.
    Unknown(String),
}

impl<T: WordEnum> StateWord<T> {
    /// Reads any word.
    #[must_use]
    pub fn from_word(word: &str) -> Self {
        T::parse_word(word).map_or_else(|| Self::Unknown(word.to_owned()), Self::Known)
    }

    /// The word as it is written.
    #[must_use]
    pub fn word(&self) -> &str {
        match self {
            Self::Known(state) => state.to_word(),
            Self::Unknown(word) => word,
        }
    }
}

impl<T: WordEnum> Serialize for StateWord<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.word())
    }
}

impl<'de, T: WordEnum> Deserialize<'de> for StateWord<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer).map(|word| Self::from_word(&word))
    }
}

macro_rules! states {
    ($(#[$about:meta])* $name:ident { $($(#[$each:meta])* $state:ident $word:literal,)+ }) => {
        $(#[$about])*
        #[derive(Clone, Copy, PartialEq, Eq, Debug)]
        pub enum $name { $($(#[$each])* $state,)+ }

        impl $name {
            /// Every state.
            pub const ALL: &'static [Self] = &[$(Self::$state,)+];

            /// The word for the state.
            #[must_use]
            pub const fn word(self) -> &'static str {
                match self { $(Self::$state => $word,)+ }
            }

            /// The state that is written as `word`.
            #[must_use]
            pub fn from_word(word: &str) -> Option<Self> {
                Self::ALL.iter().copied().find(|state| state.word() == word)
            }
        }
    };
}

states! {
    /// The activity of a device, as others see it.
    DeviceState {
        /// Accepts work and runs none.
        Idle "idle",
        /// Runs tasks.
        Working "working",
        /// Accepts no work because of its owner or its disk.
        Paused "paused",
        /// Accepts no new work; running tasks may finish.
        Draining "draining",
        /// Has been silent for a moment.
        NotResponding "suspect",
        /// Is gone.
        Offline "dead",
    }
}

states! {
    /// The state of an attempt without a recorded end.
    OpenAttempt {
        /// The device has it and has not started it, as far as is known.
        Assigned "assigned",
        /// It runs.
        Running "running",
        /// Another one followed, or the task has ended.
        Lost "lost",
    }
}

states! {
    /// The groups in a batch's counts besides the statuses of its tasks.
    BatchCount {
        /// The tasks have no device yet.
        Waiting "waiting",
        /// The records of the tasks were deleted after they had ended.
        Forgotten "forgotten",
        /// The devices that store the tasks did not answer.
        Unknown "unknown",
    }
}

states! {
    /// Why a due time of a schedule has no run.
    #[non_exhaustive]
    SkippedRun {
        /// No device was online.
        Missed "missed",
        /// The previous run was still going.
        Busy "skipped",
        /// No device would accept the work.
        Refused "refused",
    }
}

impl DeviceState {
    /// Whether a device in the state that `word` names answers.
    #[must_use]
    pub fn answers(word: &str) -> bool {
        !matches!(Self::from_word(word), Some(Self::NotResponding | Self::Offline))
    }
}

impl OpenAttempt {
    /// Whether the `outcome` of an attempt says that it continues.
    #[must_use]
    pub fn goes_on(outcome: &str) -> bool {
        matches!(Self::from_word(outcome), Some(Self::Assigned | Self::Running))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn known_and_unknown_words_are_written_as_they_were_read() {
        let json = r#"["skipped","postponed"]"#;
        let read: Vec<StateWord<SkippedRun>> = serde_json::from_str(json).unwrap();
        assert_eq!(read, [StateWord::Known(SkippedRun::Busy), StateWord::Unknown("postponed".to_owned())]);
        assert_eq!(serde_json::to_string(&read).unwrap(), json);
    }
}
