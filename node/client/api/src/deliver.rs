//! The last stage of a command: [`OutputFiles`] fetches its results, and a [`ResultWriter`] puts each into its place.

mod aliases;
mod arrival;
mod database;
mod dates;
mod decision;
mod disks;
mod draft;
mod fetch;
mod links;
mod native;
mod receipt;
mod removal;
mod rights;
mod save;
mod stayed;
mod trees;
mod writer;

pub use aliases::PathAliases;
pub use arrival::{FetchedContent, FetchedFile, OverwriteBasis};
pub use database::fuzz_database_log;
pub use dates::InputState;
pub use decision::{FileVerdict, LocalContent};
pub use disks::KnownDisks;
pub use draft::{FileAttributes, TempDownload, is_stream, move_to_backup, name_drafts_after, remove_stale_drafts};
pub use fetch::{ArrivedDirectory, FileDestination, OutputFiles, device_path, not_requested};
pub use links::write_link;
pub use native::{ForeignBuilder, fuzz_native_header};
pub(crate) use native::{NativePlatform, platform_of};
pub use receipt::JobReceipt;
pub use removal::{RemovedPaths, is_database_part};
pub use rights::move_rights;
pub use save::{FileSaver, backup_notice, why_none};
pub use stayed::{COMPARED_BYTES, GivenFlags, ignored_hint};
pub use writer::{ResultTerms, ResultWriter, WriterTurn};
