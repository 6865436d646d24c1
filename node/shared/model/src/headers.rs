//! The names of HTTP headers that the server writes and clients read.

/// The time in milliseconds since 1970, if the system's clock is wrong.
pub const TIME_HEADER: &str = "rc-time-ms";
