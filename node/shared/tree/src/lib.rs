//! Directories as blobs. [`LocalTree`] walks a directory and stores it, [`store_tar`] does so with an archive, and
//! [`unpack`] makes a copy. An edit changes only a few small blobs. Does not know tasks, nor how blobs travel.

#![forbid(unsafe_code)]

mod arrived;
mod cache;
mod error;
mod format;
mod ignores;
pub mod kept;
mod listed;
mod pieces;
mod read;
mod stamp;
mod store;
mod system;
mod tar;
mod unpack;
mod version;
mod walk;

pub use arrived::ArrivedFiles;
pub use error::{TreeError, TreeFailure};
pub use format::{ENTRIES_MAX, EntryKind, FileContent, StoredTree, TreeEntry, TreeRoot, fuzz_decode};
pub use ignores::{CACHE_MARKS, FolderIgnores, is_cache, marks_itself};
pub use listed::{FileList, ListedContents};
pub use rc_node_base::file_details::BACKUP_DIR;
pub use read::{BlobSource, TreeListing, find_entries, find_paths, read_small_files};
pub use store::{BlobSink, UploadSource, bytes_hashed, store_file};
pub use tar::{fuzz_tar, store_tar};
pub use unpack::{LinkHook, UnpackOptions, unpack};
pub use version::InputVersion;
pub use walk::{LocalTree, TreeSelection, WalkOptions};
