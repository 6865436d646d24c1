//! The stage of a replica's program, which its holder publishes as the third word of its note (rules 33g and 33h).

/// A program is on trial until it has been ready for this many milliseconds without an end.
pub const TRIAL_MS: u64 = 60_000;

/// How far the program of a replica has come on its device.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum ReplicaStage {
    /// It has not been ready for [`TRIAL_MS`] yet.
    Trial,
    /// It has ended on trial, and is on trial again.
    Died,
    /// It has passed its trial, or its holder's version has no trials.
    Steady,
    /// It was stopped for lack of connections.
    Asleep,
    /// A connection needs it, and it starts as soon as it has room.
    Waking,
}

impl ReplicaStage {
    /// The word in a note.
    #[must_use]
    pub const fn word(self) -> &'static str {
        match self {
            Self::Trial => "trial",
            Self::Died => "died",
            Self::Steady => "steady",
            Self::Asleep => "asleep",
            Self::Waking => "waking",
        }
    }

    /// The stage in a note.
    #[must_use]
    pub fn of_note(note: &str) -> Self {
        let word = note.split(' ').nth(2);
        let others = [Self::Trial, Self::Died, Self::Asleep, Self::Waking];
        others.into_iter().find(|stage| Some(stage.word()) == word).unwrap_or(Self::Steady)
    }

    /// Whether the program has not passed its trial yet.
    #[must_use]
    pub const fn is_on_trial(self) -> bool {
        matches!(self, Self::Trial | Self::Died)
    }
}

/// Whether a device's note says that a replica is ready for connections.
pub(super) fn is_ready_note(note: &str) -> bool {
    super::READY_WORDS.iter().any(|word| note.starts_with(word))
}
