//! Delivers the results of a command, which is its last stage.
//!
//! [`OutputFiles`] fetches the results. A [`ResultWriter`] gathers the facts about each result, lets `plan` decide what to
//! do with it, and changes the user's files. The client supplies its records of those files: a [`FileSaver`] takes them
//! from the task and its receipt, and `map` takes them from its journal.
//!
//! In these modules, a *result* is a file that a command has written on its *device*, and *here* is the user's machine.
//! The *folder* is the directory of `--here`, of which the command gets a copy. A *draft* is a fetched result under a
//! temporary name. A result is *set aside* if it is stored among the backups, because the local file has to stay.

mod aliases;
mod arrival;
mod database;
mod dates;
mod draft;
mod fetch;
mod links;
mod native;
mod plan;
mod receipt;
mod remarks;
mod removal;
mod rights;
mod room;
mod same_files;
mod save;
mod stayed;
mod trees;
mod waiting;
mod writer;

pub use aliases::PathAliases;
pub use arrival::{FetchedContent, FetchedFile, OverwriteBasis};
pub use database::fuzz_database_log;
pub use dates::InputState;
pub use draft::{FileAttributes, TempDownload, is_stream, move_to_backup, name_drafts_after, remove_stale_drafts};
pub use fetch::{ArrivedDirectory, FileDestination, OutputFiles, device_path, not_requested};
pub use links::write_link;
pub use native::{ForeignBuilder, fuzz_native_header};
pub(crate) use native::{NativePlatform, platform_of};
pub use plan::{FilePlan, FileRecord, LeaveReason, LocalContent, RemovalRecord, RemovalRefusal};
pub use rc_node_base::disks::known_disks::KnownDisks;
pub(crate) use receipt::JobReceipt;
pub use remarks::{CommandRemark, SentInputs, failure_hint, interruptions, remarks};
pub use removal::{RemovedPaths, is_database_part};
pub use rights::move_rights;
pub use room::NO_ROOM_HINT;
pub use same_files::{RemainingFiles, drop_repeated_results};
pub use save::{FileSaver, backup_notice, removal_notice, why_none};
pub use stayed::{COMPARED_BYTES, GivenFlags, unfound_program};
pub use waiting::{WaitingResults, device_directory};
pub use writer::{RemovalOutcome, ResultTerms, ResultWriter, WriterTurn};
