//! Advisory locks of files, which end with their process. Call them as `FileLock::lock(&file)`: the methods of `File`
//! itself always fail on Android before Rust 1.98.

pub use fs4::{FileExt as FileLock, TryLockError};
