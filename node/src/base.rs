//! Small things that every layer uses: time, units, text, the way to other devices. Uses no other layer.

pub(crate) mod archive;
pub(crate) mod blocking;
pub(crate) mod boxed;
pub mod clock;
pub(crate) mod disk_space;
pub(crate) mod file_details;
pub(crate) mod local;
pub(crate) mod names;
pub(crate) mod network;
pub(crate) mod outgoing;
pub(crate) mod pairs;
pub(crate) mod parse_error;
#[cfg(unix)]
pub(crate) mod processes;
pub(crate) mod shell;
pub(crate) mod side_protocol;
pub(crate) mod suggest;
pub(crate) mod switch;
pub(crate) mod text;
pub(crate) mod time_of_day;
pub(crate) mod timestamp;
pub mod units;
pub(crate) mod usage;
