//! Decides which devices belong to a cluster, from signed statements alone.
//!
//! A signed certificate admits a device, and a signed revocation removes it. Statements only accumulate, and the
//! membership is a pure function of their set ([`MembershipView`]). Two devices with the same statements therefore
//! agree, in whatever order the statements arrived, and both sides of a network partition may make changes.
//!
//! The crate uses no clock, network or disk, and does not know which devices are online.

#![forbid(unsafe_code)]

mod cutoff;
mod rules;
mod statement;
mod statements;

pub use rules::{DeviceStanding, MembershipView};
pub use statement::{
    CertifiedRights, InvalidStatement, MemberId, MembershipStatement, SIGNED_BYTES_MAX, SecretKey, SignedStatement,
    VerificationKey,
};
pub use statements::{MergeDelta, StatementSet};
