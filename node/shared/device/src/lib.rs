//! This device: its identity, its abilities, and when its owner lets it work.

#![forbid(unsafe_code)]

pub mod capabilities;
pub mod identity;
pub mod name;
pub mod policy;
