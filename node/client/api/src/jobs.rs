//! Finds the job or the task that a user means, follows a job, and judges that no device can run it. A job is a `map`, a
//! batch or a flow. Prints nothing.

mod delay;
mod follow;
mod interruption;
mod log;
mod no_fit;
mod resolve;

pub use delay::{DELAY_AFTER, DelayWatch};
pub use follow::{JobFollower, JobStall, job_view, open_tasks};
pub use interruption::{InterruptionNotices, suspension_words};
pub use log::{OutputGaps, read_log};
pub use no_fit::{NO_FIT_AFTER, NoFitReason, NoFitTimer, fits_nowhere};
pub use resolve::{JobIntent, JobTarget, resolve};
