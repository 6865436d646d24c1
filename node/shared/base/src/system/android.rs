//! Tells whether this is Android. The compiler cannot: the static program for Linux also runs in Termux.

use std::path::{Path, PathBuf};
use std::sync::LazyLock;

/// Whether this process runs on Android.
#[must_use]
pub fn is_android() -> bool {
    static FOUND: LazyLock<bool> = LazyLock::new(|| {
        // A process with a cleared environment still sees the files.
        std::env::var_os("ANDROID_ROOT").is_some_and(|root| !root.is_empty())
            || ["/system/build.prop", "/system/bin/getprop"].iter().any(|file| Path::new(file).exists())
    });
    cfg!(target_os = "android") || (cfg!(target_os = "linux") && *FOUND)
}

/// The directory that Termux has in place of `/usr`.
#[must_use]
pub fn termux_prefix() -> PathBuf {
    std::env::var_os("PREFIX").unwrap_or_else(|| "/data/data/com.termux/files/usr".into()).into()
}
