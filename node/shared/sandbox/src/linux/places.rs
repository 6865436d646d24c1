//! Shows the [`PlacedPath`]s of a program. Each is a copy of a mount that the cell has already, with the flags and the
//! guards of that mount, so it gives no further access.

use std::fs;
use std::io;

use super::root::{bind, make_alias_point, make_mount_point, staged_path};
use super::wire::LaunchMessage;
use crate::PlacedPath;
use crate::own_paths::trace;

/// Makes the mount points in the staged file system, which will be read-only. Returns the places that are to be mounted.
pub(super) fn prepare(launch: &LaunchMessage, own_tmp: bool) -> io::Result<Vec<&PlacedPath>> {
    // The files of an image stay writable, and its links must not be followed before the cell has entered its root.
    if launch.overlay.is_some() {
        return Ok(launch.places.iter().collect());
    }

    let mut prepared = Vec::new();
    for place in &launch.places {
        let is_taken = staged_path(&place.path).symlink_metadata().is_ok();
        if place.is_optional {
            prepared.extend((!is_taken && make_point(place, own_tmp).is_ok()).then_some(place));
            continue;
        }
        if !is_taken {
            make_point(place, own_tmp)?;
        }
        prepared.push(place);
    }
    Ok(prepared)
}

fn make_point(place: &PlacedPath, own_tmp: bool) -> io::Result<()> {
    make_alias_point(&place.path, own_tmp)?;
    if place.is_dir {
        return Ok(());
    }
    let point = staged_path(&place.path);
    fs::remove_dir(&point)?;
    fs::File::create_new(point).map(drop)
}

/// Mounts the prepared places. The cell has entered its root.
pub(super) fn mount(launch: &LaunchMessage, prepared: &[&PlacedPath]) -> io::Result<()> {
    for place in prepared {
        if !place.is_optional {
            mount_one(place)?;
        } else if launch.overlay.is_none() || !place.path.exists() {
            // The program still finds it in its work directory.
            let _ = mount_one(place);
        }
    }
    Ok(())
}

fn mount_one(place: &PlacedPath) -> io::Result<()> {
    // The kernel must follow no link of an image: one into `/proc/self/fd` would lead out of the cell.
    let point = trace(&place.path).0;
    if point.ancestors().any(std::path::Path::is_symlink) {
        return Err(io::Error::from_raw_os_error(libc::ELOOP));
    }

    make_mount_point(&point, place.is_dir)?;
    bind(place.source.as_os_str(), &point, libc::MS_REC)
}
