//! Defines the states of devices, attempts, batches and schedules. Answers and reports hold them as words, which
//! devices of other versions also read.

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
