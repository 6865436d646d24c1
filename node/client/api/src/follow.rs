//! Follows a submitted task or job to its end, and judges that no device can run it. A job is a `map`, a batch or a flow.
//! Prints nothing.

mod delay;
mod interruption;
mod job;
mod log;
mod no_fit;
mod task;

pub use delay::{DELAY_AFTER, DelayWatch};
pub use interruption::{InterruptionNotices, suspension_words};
pub use job::{JobFollower, JobStall, job_view, open_tasks};
pub use log::{OutputGaps, read_log};
pub use no_fit::{NO_FIT_AFTER, NoFitReason, NoFitTimer, fits_nowhere};
pub use task::{FollowedTask, WaitLimits, follow_task};
