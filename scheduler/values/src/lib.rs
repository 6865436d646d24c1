//! The plain values of `rc-scheduler`, which exports them: ids, hashes, bytes and times, with their encodings and their
//! text forms. Knows no rule of the protocol.
#![no_std]
#![forbid(unsafe_code)]

extern crate alloc;

pub mod blob;
pub mod bytes;
pub mod id;
pub mod shell;
pub mod time;
