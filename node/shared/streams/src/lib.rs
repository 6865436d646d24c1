//! Streams to other devices, beside the scheduler's link: how to open one, the first byte that names its protocol, and
//! its frames. A feature defines the content of its own frames.

#![forbid(unsafe_code)]

pub mod clock;
pub mod network;
pub mod side_protocol;
pub mod tunnel;
