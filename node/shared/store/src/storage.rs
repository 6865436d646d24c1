//! Persistent storage of the node: a log of task entries, and a few named cells.
//!
//! Values are opaque bytes: this module knows neither tasks nor facts, and reads no clock.
//!
//! # Design
//!
//! The store is an append-only log in numbered segments (`0000000001.log`; `frame` defines the bytes). A commit appends
//! its frames with one write and one sync; it counts only if its last frame is marked as the last, otherwise none of it
//! does. Memory holds one small entry per task: the position of its newest frame. Each frame names the previous frame
//! of its task, so a task is read by following that chain. `compact` copies live records out of the oldest segment;
//! `recover` reads the whole log when the store is opened.
//!
//! # Guarantees
//!
//! - Once [`LogStore::commit`] returns or [`WriterEvent::Durable`] arrives, a crash or power cut loses nothing of that
//!   commit.
//! - A torn end of the log is cut off and reported. Other unreadable places are reported, by task and key if only a
//!   value is damaged, and everything else is served. A flipped bit in the very last commit cannot be told from a torn
//!   one: that commit is cut, and the report names its entries.
//! - When the disk is full, a new record is refused as a whole. Reads still work, and so do restarts (a file of fixed
//!   size counts them, see `DurableCounter`) and removals (they may use a reserve).
//! - After any other write error nothing is written until the store is opened again, because the state of the disk is
//!   unknown.
//! - A store of a later format version is refused with an error that names the version, and stays unchanged.
//!
//! # Limits
//!
//! Memory: 33 bytes per slot of a hash table, with one or two slots per task (10,000 tasks: 0.5 MB; 1,000,000 ended
//! ones: 69 MB); all cells; 64 KiB per compaction step. At most 16 open files. Disk: at most twice the live bytes plus
//! three segments. No thread wakes while there is nothing to commit.
//!
//! # Why not an existing library
//!
//! Measured on one machine with two cores (ext4 on a virtual disk, raw write + fdatasync 120 µs), entries of 150 bytes,
//! each commit synced, release build. *Disk bytes* are those that reach the block device for a task of 5 entries in 5
//! commits, with 1, 20 and 200 tasks sharing each commit. *Loaded* means 100,000 tasks of 5 entries.
//!
//! | | this log | fjall 3.1 | redb 4.5 |
//! |---|---|---|---|
//! | commit of 1 entry, p50 / p99 | 0.11 / 0.23 ms | 0.09 / 0.18 ms | 0.27 / 0.47 ms |
//! | commit of 10 | 0.16 / 0.24 ms | 0.15 / 0.32 ms | 0.34 / 0.52 ms |
//! | commit of 100 | 0.25 / 0.41 ms | 0.25 / 2.24 ms | 0.54 / 0.93 ms |
//! | commit of 1000 | 0.69 / 1.6 ms | 1.15 / 3.9 ms | 1.95 / 2.8 ms |
//! | disk bytes per task (1 / 20 / 200) | 23.0k / 3.0k / 1.2k | 71.7k / 3.0k / 2.0k | 187.8k / 20.0k / 5.6k |
//! | bytes written per task while loading | 1.0k | 2.8k | 1.6k |
//! | resident memory, loaded | 7.4 MB | 65 MB | 7.7 MB |
//! | open, and open + read everything | 0.15, 0.67 s | 0.09, 0.29 s | 0.00, 0.08 s |
//! | size of an empty store | 1 MiB | 64 MiB reserved | 1 MiB |
//! | background threads; wake-ups when idle | 0; 0 | 1; 0 | 0; 0 |
//! | build with its dependencies, two cores | 5 s | 18 s | 12 s |
//! | one bit flipped in the middle | reported by name, the rest served | 51 of 100 records lost, not reported | wrong value served, not reported |
//! | after the first ENOSPC | removals work and free space | all writes refused, removals too | all writes refused, removals too |
//!
//! SQLite 3.54 (WAL, `synchronous=FULL`, a table without row ids) was compared with this log in a separate run, on a
//! machine busy with other work, where one sync took 4 ms. Its byte counts are those written by the process
//! (`/proc/self/io`).
//!
//! | | this log | SQLite |
//! |---|---|---|
//! | commit of 1 entry, p50 | 4.1 ms | 6.4 ms |
//! | of 10, 100, 1000 | 4.4, 6.6, 8.4 ms | 4.8, 7.4, 7.9 ms |
//! | bytes per task (1 / 20 / 200) | 21.5k / 2.0k / 1.1k | 60.7k / 15.3k / 6.0k |
//! | bytes written per task while loading | 1.1k | 5.6k |
//! | resident memory, loaded | 7.1 MB | 6.5 MB |
//! | open, and open + read everything | 0.31, 1.3 s | 0.00, 0.17 s |
//! | one bit flipped anywhere in the file | reported by name, the rest served | of 100: 74 wrong values served, 7 with rows missing, 3 refused |
//!
//! fjall is as fast in bulk and writes as little; redb opens fastest. The last two rows decide: a flipped bit must be
//! detected and named, and the store must keep working on a full disk, so each of these libraries, SQLite included,
//! would need an additional layer for checksums and reopening. For small commits, which are most frequent in a home
//! cluster, this log also writes a third (fjall, SQLite) or an eighth (redb) of the bytes, which spares flash storage.

mod batch;
mod chain;
mod compact;
mod counter;
mod error;
mod frame;
mod index;
mod lock;
mod options;
mod recover;
mod report;
mod scan;
mod segment;
mod store;
#[cfg(test)]
mod tests;
mod writer;

pub use batch::{BATCH_BYTES_MAX, KEY_BYTES_MAX, LimitError, TaskKey, VALUE_BYTES_MAX, WriteBatch};
pub use chain::TaskRecord;
pub use counter::DurableCounter;
pub use error::{CommitError, ReadError, StorageOpenError};
pub use frame::fuzz_decode;
pub use options::{StorageOptions, StorageUsage};
pub use report::{DAMAGE_LISTED_MAX, DamageKind, DamagedRange, RecoveryReport, TruncatedTail};
pub use store::LogStore;
pub use writer::{NumberedBatches, StorageWriter, SubmitError, WriterEvent};
