//! Replaces the files of a new environment by hard links to equal ones of others. It is sealed by then, so no install
//! script reaches a shared file.

use rc_node_base::file_system::set_mode;
use std::fs::{self, File, Metadata};
use std::io::{self, Read};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use super::files::walk;

/// Shares the files that have the same path, mode and content. Blocks.
pub(super) fn share_files(dir: &Path, others: &[PathBuf]) -> io::Result<()> {
    walk(dir, |path, about| {
        let name = path.strip_prefix(dir).unwrap_or(path);
        let has_twin = |other: &&PathBuf| about.is_file() && is_equal(name, (dir, about), other).unwrap_or(false);
        others.iter().find(has_twin).map_or(Ok(()), |other| replace(path, &other.join(name)))
    })
}

fn is_equal(name: &Path, (dir, own): (&Path, &Metadata), other: &Path) -> io::Result<bool> {
    let twin = other.join(name);
    let details = |about: &Metadata| (about.len(), about.mode(), about.uid());
    // A link in another environment may lead to a file that its owner changes.
    if details(&twin.symlink_metadata()?) != details(own) || twin.canonicalize()? != other.canonicalize()?.join(name) {
        return Ok(false);
    }

    // The largest files hold the path of their environment, but Python goes by the path under which it was started.
    let is_python =
        ["env/bin/python3.", "env/lib/libpython3."].iter().any(|start| name.to_string_lossy().starts_with(start));
    if is_python && own.len() > 1 << 20 {
        let [ours, theirs] = [dir, other].map(|dir| dir.file_name().unwrap_or_default().as_encoded_bytes());
        let mut content = fs::read(dir.join(name))?;
        for at in
            Vec::from_iter(memchr::memmem::find_iter(&content, ours)).into_iter().filter(|_| ours.len() == theirs.len())
        {
            content[at..][..ours.len()].copy_from_slice(theirs);
        }
        return has_content(&twin, &content[..]);
    }
    has_content(&twin, File::open(dir.join(name))?)
}

/// The lengths are equal.
fn has_content(path: &Path, mut content: impl Read) -> io::Result<bool> {
    let mut file = File::open(path)?;
    let mut ours = [0; 1 << 14];
    let mut theirs = [0; 1 << 14];
    loop {
        let read = content.read(&mut ours)?;
        file.read_exact(&mut theirs[..read])?;
        if read == 0 || ours[..read] != theirs[..read] {
            return Ok(read == 0);
        }
    }
}

fn replace(path: &Path, twin: &Path) -> io::Result<()> {
    let parent = path.parent().unwrap_or(path);
    let before = parent.metadata()?;
    let link = parent.join(".rc-node-link");
    set_mode(parent, 0o755)?;
    // Android has no hard links.
    if fs::hard_link(twin, &link).is_ok() {
        fs::rename(link, path)?;
    }
    // The cache of fontconfig has the dates of directories.
    File::open(parent)?.set_modified(before.modified()?)?;
    fs::set_permissions(parent, before.permissions())
}
