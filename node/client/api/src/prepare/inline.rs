//! Reads a small file that travels inside its task.

use rc_node_model::command::inline_files::InlineInputs;
use std::fs::{File, Metadata};
use std::io::{self, Read};

/// Adds a regular file to `inputs`, and returns its hash; `None` if it does not fit. `metadata` is from the time at
/// which the file was opened, and bytes that were appended since then are left out.
///
/// # Errors
/// The file cannot be read, or was shortened or rewritten, so that old and new content could be mixed.
pub fn read_inline(inputs: &mut InlineInputs, file: &File, metadata: &Metadata) -> io::Result<Option<String>> {
    let length = metadata.len();
    if !inputs.fits(length) {
        return Ok(None);
    }

    let mut content = Vec::with_capacity(usize::try_from(length).unwrap_or(0));
    let read = file.take(length).read_to_end(&mut content)? as u64;

    let now = file.metadata()?;
    let is_rewritten = now.len() == length && now.modified().ok() != metadata.modified().ok();
    if read.min(now.len()) < length || is_rewritten {
        return Err(io::Error::other("it was changed while it was read; try again"));
    }
    Ok(inputs.add(&content))
}

#[cfg(test)]
mod tests {
    use super::*;
    use rc_node_model::command::inline_files::InlineRoom;
    use std::io::Write;

    #[test]
    fn a_file_may_grow_while_it_is_read_and_change_in_no_other_way() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("input");
        let read = |change: fn(&mut File) -> io::Result<()>| {
            std::fs::write(&path, "abc").unwrap();
            let file = File::open(&path).unwrap();
            let metadata = file.metadata().unwrap();
            change(&mut File::options().append(true).open(&path).unwrap()).unwrap();
            read_inline(&mut InlineInputs::new(InlineRoom::WHOLE), &file, &metadata).ok()
        };
        assert_eq!(read(|file| file.write_all(b"d")), Some(Some(blake3::hash(b"abc").to_string())));
        assert_eq!(read(|file| file.set_len(2)), None);
        assert_eq!(read(|file| file.set_modified(std::time::UNIX_EPOCH)), None);
    }
}
