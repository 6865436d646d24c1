//! Blobs: large data, addressed by its blake3 hash, stored in files, and copied between devices on separate streams.
//!
//! A fact carries only a few KiB; longer data is a blob that the fact names, and the blob is stored before that fact.
//! [`store`] holds the files, [`tree`] checks single groups of bytes, [`serve`] and [`receive`] are the two ends of a
//! stream, [`repository`] is the interface for the rest of the node, and [`refs`] records which tasks need which blobs.
//! None of them knows what a blob contains.
//!
//! Devices that need the same blob form a chain: a source refers further devices to its fetcher ([`fetchers`]), which
//! passes on what it has ([`fetch`]). [`search`] follows the referrals, and [`route`] leaves a slow source ([`links`]).

mod arrival;
mod background;
mod compression;
mod copies;
mod copy_watch;
mod fetch;
mod fetchers;
mod holdings;
mod keepers;
mod keeping;
mod laggards;
mod links;
mod list;
mod owed;
mod reader;
mod receive;
mod refs;
mod removal;
mod repository;
mod route;
mod search;
mod serve;
mod store;
mod survey;
mod traffic;
mod tree;
mod upload_limit;
mod wire;
mod withheld;

pub use arrival::fuzz_decode_arrival;
pub use holdings::{BlobHolding, BlobUse, FreedSpace};
pub use keepers::BlobHandover;
pub use list::{LIST_MEMBERS_MAX, encode_list, read_list};
pub use owed::OwedCopies;
pub use rc_node_base::blobs::{ARRIVAL_BLOBS_MAX, BlobArrival, BlobError, BlobRow, BlobStats, BodyBlobs, StoreUsage};
pub use reader::BlobReader;
pub use refs::{TaskBlobs, TaskParties, TaskStage};
pub use repository::BlobRepository;
pub use search::FetchError;
pub use store::PinGuard;
pub use store::StoreLimits;
pub use traffic::BlobTransfer;
pub use tree::GROUP_BYTES;
pub use wire::fuzz_decode;
pub use withheld::{GuestTest, fuzz_decode_readers};

use std::time::Duration;

/// How long to wait for a device that is asked to copy this many bytes and does not fetch them: 2 s plus the time they
/// take at 1 MiB/s, at most 15 minutes.
#[must_use]
pub fn copy_time(bytes: u64) -> Duration {
    Duration::from_secs((2 + (bytes >> 20)).min(900))
}

#[cfg(test)]
mod tests;
