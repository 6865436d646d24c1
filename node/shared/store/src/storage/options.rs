//! The store's settings and its disk usage.

/// Settings of the store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StorageOptions {
    /// Bytes after which a new segment starts (4 KiB to 256 MiB). Smaller segments free space sooner, larger ones need
    /// fewer rotations. Default 16 MiB.
    pub segment_bytes: u32,
    /// Most bytes the log may take; beyond that, new records are refused as on a full disk. Default: no limit.
    pub bytes_max: u64,
}

impl Default for StorageOptions {
    fn default() -> Self {
        StorageOptions { segment_bytes: 16 << 20, bytes_max: u64::MAX }
    }
}

/// Disk usage of the store.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StorageUsage {
    /// Tasks with entries.
    pub tasks: u64,
    /// Bytes of all segments, without preallocated space.
    pub bytes: u64,
    /// Bytes that are still needed.
    pub live_bytes: u64,
    /// Number of segment files.
    pub segments: u32,
}
