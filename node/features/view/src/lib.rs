//! Shows a command the software of the device on which it was typed, for `--with local`. Nobody can predict which files a
//! program needs, so each file is fetched when the program reads it. Does not know how commands start, or where they run.
//!
//! Suppose that `perl a.pl` was typed on `laptop`, the *origin*, and runs on `nas`, a *worker*. The command's root is a FUSE
//! file system of the worker's node, which turns the kernel's requests into [questions](facts::ViewQuestion):
//!
//! | the command | the worker asks for | the origin answers with |
//! |---|---|---|
//! | starts | the shell | its variables, and the answers that the last job with `perl` has used, if they still hold |
//! | looks for `/usr/bin/perl` | the listing of `/usr/bin` | all names and attributes, so no other lookup there needs it |
//! | executes the file | its first piece | the piece's hash, and those of the libraries that the file names |
//! | opens `~/diary/may.txt` | that name | "withheld", unless the user agrees |
//!
//! Listings and pieces of files are *content*, which has a hash, comes from any device, and stays in a [store](content).
//! The origin notes each answer in the job's [record](record), and repeats it from there, so all commands of a job see one
//! system. Workers keep copies of the record, with which a job goes on while its origin is offline.

#![cfg(target_os = "linux")]
#![forbid(unsafe_code)]

mod content;
mod facts;
mod hub;
mod origin;
mod record;
mod serve;
mod wire;
mod worker;

pub use hub::{TaskStanding, ViewCluster, ViewHub, ViewSettings};
pub use origin::fuzz_libraries;
pub use wire::{ViewFailure, fuzz_decode};
pub use worker::{CommandView, ViewAttempt, ViewWait};
