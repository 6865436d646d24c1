//! Says what a device with some version can do.

fn is_before_0_2(version: &str) -> bool {
    version.starts_with("0.1.")
}

/// Whether this version keeps the work directories of failed commands.
pub fn keeps_work_dirs(version: &str) -> bool {
    !is_before_0_2(version)
}

/// Whether this version answers questions about its store.
pub fn describes_store(version: &str) -> bool {
    !is_before_0_2(version)
}
