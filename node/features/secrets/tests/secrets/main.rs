//! Sealing, versions and masks, without a cluster.
#![cfg(test)]

mod masks;
mod sealing;
mod versions;
