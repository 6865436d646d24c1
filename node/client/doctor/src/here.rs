//! Checks that need no node: the disk, the network settings, and what an installed node will need.

mod network;

use crate::finding::DoctorFinding;
use rc_node_base::disks::disk_space::{BLOB_SPARE_BYTES, COMMAND_SPARE_BYTES, file_system_space};
use rc_node_base::text::strip_os_error_code;
use rc_node_base::units::show_size;
use rc_node_device::identity::write_private;
use std::io;
use std::path::Path;

/// Replaced and removed again at each check.
const TRIAL_FILE: &str = "doctor";

/// Tries to write to the data directory, as the node does.
pub fn write(data_dir: &Path) -> io::Result<()> {
    if !data_dir.exists() {
        return Ok(());
    }
    let file = data_dir.join(TRIAL_FILE);
    let written = write_private(&file, b"written by `rc-node doctor`\n");
    // If it was never there, the first error says why.
    let _ = std::fs::remove_file(&file);
    let _ = std::fs::remove_file(file.with_extension("new"));
    written
}

/// The free space of the disk that has, or will have, the data directory.
pub fn free_bytes(data_dir: &Path) -> Option<u64> {
    let existing = data_dir.ancestors().find(|dir| dir.exists())?;
    file_system_space(existing).map(|(_, available)| available)
}

/// The disk takes new files, and has room.
pub fn disk(data_dir: &Path, written: io::Result<()>, free: Option<u64>) -> Option<DoctorFinding> {
    let dir = data_dir.display();
    if let Err(error) = written {
        let cause = format!("the node cannot write to {dir}: {}", strip_os_error_code(&error));
        let advice = match error.kind() {
            io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => "free some space on this disk",
            io::ErrorKind::PermissionDenied => "give the user who runs the node the right to write there",
            io::ErrorKind::ReadOnlyFilesystem => {
                "Linux makes a failing disk read-only: check it with `dmesg`, and copy what you need to another one"
            }
            _ => "check the disk, or choose another directory with --data-dir",
        };
        return Some(DoctorFinding::problem("disk", cause, advice));
    }

    // The files of a command arrive and leave as blobs.
    let needed = BLOB_SPARE_BYTES.max(COMMAND_SPARE_BYTES);
    let free = free.filter(|free| *free < needed)?;
    let cause =
        format!("the disk with {dir} has only {} free, which leaves no room for the files of tasks", show_size(free));
    Some(DoctorFinding::problem("disk", cause, format!("free some space: tasks need more than {}", show_size(needed))))
}
