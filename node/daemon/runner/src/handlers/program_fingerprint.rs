//! Computes the fingerprint of a handler that is a program, from its command line and the files that this names.

use rc_node_base::locks::locked;
use rc_node_sandbox::directory::FileStatus;
use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::path::Path;
use std::sync::Mutex;

/// Only this much is read from each end of a file. A larger file is usually an executable, whose header has a build id.
const END_BYTES: u64 = 1 << 20;
const HEX_DIGITS: usize = 12;

/// The fingerprint of a command line. It reads the files again only after they have changed.
pub struct ProgramFingerprint {
    argv: Vec<String>,
    /// The last fingerprint, with a text that changes when a file does.
    cached: Mutex<Option<(String, String)>>,
}

impl ProgramFingerprint {
    /// Each word that is the absolute path of a file stands for the file's content, so its directory does not count.
    pub fn new(argv: &[String]) -> Self {
        Self { argv: argv.to_vec(), cached: Mutex::default() }
    }

    /// The fingerprint of the files as they are now.
    pub fn current(&self) -> String {
        let files = self.argv.iter().filter(|word| names_file(word));
        let statuses = files.filter_map(|word| FileStatus::at(&Path::new(word).canonicalize().ok()?).ok());
        let state = format!("{:?}", Vec::from_iter(statuses));

        let mut cached = locked(&self.cached);
        if let Some((known_state, fingerprint)) = &*cached
            && *known_state == state
        {
            return fingerprint.clone();
        }

        let mut hasher = blake3::Hasher::new();
        for word in &self.argv {
            let has_content = names_file(word) && add_file(&mut hasher, word).is_ok();
            if !has_content {
                hasher.update(word.as_bytes());
            }
            hasher.update(b"\0");
        }
        let fingerprint = hasher.finalize().to_hex()[..HEX_DIGITS].to_owned();
        *cached = Some((state, fingerprint.clone()));
        fingerprint
    }
}

fn names_file(word: &str) -> bool {
    Path::new(word).is_absolute() && Path::new(word).is_file()
}

fn add_file(hasher: &mut blake3::Hasher, path: &str) -> io::Result<()> {
    let mut file = File::open(path)?;
    let length = file.metadata()?.len();

    let mut ends = Vec::new();
    (&file).take(END_BYTES).read_to_end(&mut ends)?;
    file.seek(SeekFrom::Start(length.saturating_sub(END_BYTES)))?;
    file.take(END_BYTES).read_to_end(&mut ends)?;

    hasher.update(&length.to_le_bytes()).update(&ends);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_follows_the_content_and_the_arguments_but_not_the_directory() {
        let dir = tempfile::tempdir().unwrap();
        let program = |name: &str, flag: &str| {
            let path = dir.path().join(name);
            std::fs::write(&path, "print(1)").unwrap();
            ProgramFingerprint::new(&["python3", path.to_str().unwrap(), flag].map(str::to_owned))
        };
        let edited = program("a.py", "--fast");
        let first = edited.current();

        assert_eq!(program("b.py", "--fast").current(), first);
        assert_ne!(program("c.py", "--slow").current(), first);

        std::fs::write(dir.path().join("a.py"), "print(22)").unwrap();
        assert_ne!(edited.current(), first);
    }
}
