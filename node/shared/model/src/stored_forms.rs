//! Reads what earlier releases have stored in the cluster, and turns it into today's types. No code behind this module
//! knows a release. All functions are pure.
//!
//! **The rule: convert when reading, and never rewrite.** A replicated record cannot be migrated like a local file. Its id
//! is a hash of its bytes, the approval of a secret covers its payload, each device would store a competing version, and a
//! guest's schedule that a member stores again would get a member's rights.
//!
//! For the same reason, the tasks that are made from a stored definition must keep their bytes. Any device may submit a
//! run of a schedule or a replica of a service, also one with 0.7.0, and two devices submit the same task only if they
//! arrive at the same bytes. So a conversion that changes a payload waits until an attempt starts, after the approval of
//! its secrets has been checked.
//!
//! # Example
//!
//! 0.2.0 has stored a schedule for `--checkpoint model.ckpt --secret TOKEN -- ./train`. Every checkpoint was a directory
//! then, and today that name means a file.
//!
//! 1. The schedule has no stamps, so `read_schedule` gives it the early [`DefinitionForm`].
//! 2. Its run is submitted with `"checkpoint": "model.ckpt"`, and without the capability for a checkpoint that is a file.
//!    The run has the id that 0.7.0 computes, and matches the approval of `TOKEN`.
//! 3. When an attempt starts, [`attempt_payload`] sees that the capability is missing, and hands the runner
//!    `"checkpoint": "model.ckpt/"`, which is today's spelling of a directory.
//!
//! # Other readers
//!
//! Data that is not replicated in records is read where its format is defined:
//!
//! | data | reader |
//! |---|---|
//! | the files of a node | `node/daemon/engine/src/node/migration.rs` |
//! | the folder in a volume or a snapshot | `node/shared/tree/src/kept/stored_forms.rs` |
//! | the journals of `map` and `watch` | `node/client/map/src/journal/stored_forms.rs` |

mod definitions;
mod requests;
mod results;
mod tasks;

pub use definitions::{DefinitionForm, OUTDATED_DEFINITION, options_of_earlier_revision};
pub(crate) use definitions::{implied_stamps, read_schedule, read_service};
pub(crate) use requests::fields_of_list;
pub use results::is_cut;
pub(crate) use results::skip_kind;
pub use tasks::{GuestChecks, attempt_payload};
