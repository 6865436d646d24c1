//! The events that a follower of a task's output receives.

use crate::task::output::OutputStream;
use rc_node_base::usage::ResourceUsage;
use rc_scheduler::{DeviceId, Epoch, Status};
use serde::{Deserialize, Serialize};

/// An event of a task that is followed.
#[derive(Debug, Clone, PartialEq)]
pub enum LogEvent {
    /// The following events belong to this attempt.
    Attempt {
        /// The epoch of its lease.
        epoch: Epoch,
        /// Its number, starting at 1.
        attempt: u32,
        /// The device that runs it.
        device: DeviceId,
    },
    /// Another device also runs a copy of the followed attempt. Its output is only reported after that attempt is over,
    /// because both write the same.
    Copy {
        /// Its number.
        attempt: u32,
        /// The device that runs the copy.
        device: DeviceId,
    },
    /// The attempt wrote output.
    Output {
        /// The output stream.
        stream: OutputStream,
        /// Number of bytes written to this stream before.
        offset: u64,
        /// The output.
        bytes: Vec<u8>,
    },
    /// This many bytes, of both streams together, are no longer available.
    Missing(u64),
    /// The state of the attempt.
    State(AttemptProgress),
    /// The attempt is over, and another one follows.
    Over {
        /// Its number.
        attempt: u32,
        /// The device that ran it.
        device: DeviceId,
        /// The result: `lost`, an error class, …
        outcome: String,
    },
    /// The task has ended.
    Ended {
        /// The final status.
        status: Status,
        /// Some of the output was not reported.
        truncated: bool,
    },
    /// The node can no longer follow the task.
    Broken(String),
}

/// The state of a running attempt.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
pub struct AttemptProgress {
    /// Progress in percent, as the task reports it.
    pub percent: Option<u8>,
    /// The task's own status text.
    pub text: String,
    /// CPU time so far, in microseconds.
    pub cpu_micros: Option<u64>,
    /// Peak memory so far, in bytes.
    pub memory_bytes_max: Option<u64>,
}

impl AttemptProgress {
    /// Updates the resource usage with the known values.
    pub fn uses(&mut self, usage: ResourceUsage) {
        self.cpu_micros = usage.cpu_micros.or(self.cpu_micros);
        self.memory_bytes_max = usage.memory_bytes_max.max(self.memory_bytes_max);
    }
}
