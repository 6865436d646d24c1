//! The words that users read about a task: status, reason, error class.

macro_rules! words {
    ($(#[$meta:meta])* $name:ident { $($(#[$vmeta:meta])* $variant:ident = $code:literal $word:literal,)+ }) => {
        $(#[$meta])*
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, serde::Serialize, serde::Deserialize)]
        #[serde(into = "u8", try_from = "u8")]
        pub enum $name { $($(#[$vmeta])* $variant,)+ }

        impl $name {
            /// Every value, in order.
            pub const ALL: &'static [Self] = &[$(Self::$variant,)+];

            /// The word as it is written.
            #[must_use]
            pub const fn word(self) -> &'static str {
                match self { $(Self::$variant => $word,)+ }
            }

            /// The value that is written as `word`.
            #[must_use]
            pub fn from_word(word: &str) -> Option<Self> {
                Self::ALL.iter().copied().find(|value| value.word() == word)
            }
        }

        impl core::fmt::Display for $name {
            fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
                f.pad(self.word())
            }
        }

        impl From<$name> for u8 {
            fn from(value: $name) -> u8 {
                match value { $($name::$variant => $code,)+ }
            }
        }

        impl TryFrom<u8> for $name {
            type Error = &'static str;
            fn try_from(code: u8) -> Result<Self, Self::Error> {
                match code {
                    $($code => Ok(Self::$variant),)+
                    _ => Err(concat!("unknown code for ", stringify!($name))),
                }
            }
        }
    };
}
pub(crate) use words;

words! {
    /// The status of a task.
    Status {
        /// Accepted, without a device. A [`Reason`] says why.
        Pending = 0 "pending",
        /// Waiting for its turn.
        Queued = 1 "queued",
        /// Leased to a device.
        Assigned = 2 "assigned",
        /// Started there.
        Running = 3 "running",
        /// Between two attempts.
        Retrying = 4 "retrying",
        /// Cancelled, but the device that runs it has not stopped yet.
        Cancelling = 5 "cancelling",
        /// Ended with a result.
        Completed = 6 "completed",
        /// Ended without a result.
        Failed = 7 "failed",
        /// Cancelled before it had a result.
        Cancelled = 8 "cancelled",
        /// The last attempt timed out.
        Timeout = 9 "timeout",
    }
}

impl Status {
    /// Whether the task has ended.
    #[must_use]
    pub const fn is_terminal(self) -> bool {
        matches!(self, Self::Completed | Self::Failed | Self::Cancelled | Self::Timeout)
    }
}

words! {
    /// Why a task is not running, as one word.
    Reason {
        /// A task named in `after` has not ended.
        WaitingDependency = 0 "WaitingDependency",
        /// No device that is up meets the requirements.
        NoEligibleDevice = 1 "NoEligibleDevice",
        /// Devices fit, but all of them are busy.
        Resources = 2 "Resources",
        /// Waiting before the next attempt.
        BackoffUntil = 3 "BackoffUntil",
        /// The devices that fit are paused by their owners.
        DevicePaused = 4 "DevicePaused",
        /// The devices that fit are being emptied.
        Draining = 5 "Draining",
        /// The queues of the devices that fit are full.
        QueueFull = 6 "QueueFull",
        /// Fewer devices than requested have stored it.
        NotEnoughReplicas = 7 "NotEnoughReplicas",
    }
}

words! {
    /// The kind of failure of an attempt.
    ErrorClass {
        /// A network error. Retryable.
        Network = 0 "network_error",
        /// The attempt timed out. Retryable.
        Timeout = 1 "timeout_error",
        /// Memory, disk or another resource ran out. Retryable.
        ResourceExhausted = 2 "resource_exhausted",
        /// The device was lost. Retryable, and costs no attempt.
        DeviceLost = 3 "device_lost",
        /// The device's owner reclaimed it. Retryable.
        Preempted = 4 "preempted",
        /// The payload is invalid.
        InvalidPayload = 5 "invalid_payload",
        /// The device does not grant a required permission.
        PermissionDenied = 6 "permission_denied",
        /// The device does not support the operation.
        UnsupportedOperation = 7 "unsupported_operation",
        /// The task failed: a non-zero exit code, an exception.
        Task = 8 "task_error",
        /// A dependency did not complete.
        DependencyFailed = 9 "dependency_failed",
    }
}

impl ErrorClass {
    /// Whether it is retried unless the task's policy says otherwise.
    #[must_use]
    pub const fn is_retryable(self) -> bool {
        matches!(self, Self::Network | Self::Timeout | Self::ResourceExhausted | Self::DeviceLost | Self::Preempted)
    }
}
