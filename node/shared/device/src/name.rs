//! The device's name in the cluster. Its user can change it while the node runs; it is saved for the next start.

use super::identity::{read_private, write_private};
use rc_node_base::names::composed;
use std::path::{Path, PathBuf};
use std::{fmt, io};
use tokio::sync::watch;

const FILE: &str = "name";
/// Longest name. A letter outside of the English alphabet has two to four bytes.
const BYTES_MAX: usize = 64;

/// The text cannot be a name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum BadName {
    /// There is nothing in it.
    #[error("a name has at least one character")]
    Empty,
    /// It does not fit into the lists of the other devices.
    #[error("a name has at most {BYTES_MAX} bytes, and this one has {0} (é has two, an emoji four)")]
    TooLong(usize),
    /// It would break a line, or change the terminal.
    #[error("a name has no line breaks, tabs or other control characters")]
    Control,
}

/// The name in a text that a person has typed: composed, and without the spaces around it.
///
/// # Errors
/// See [`BadName`].
pub fn read_name(text: &str) -> Result<String, BadName> {
    let name = composed(text.trim());
    if name.is_empty() {
        Err(BadName::Empty)
    } else if name.chars().any(char::is_control) {
        Err(BadName::Control)
    } else if name.len() > BYTES_MAX {
        Err(BadName::TooLong(name.len()))
    } else {
        Ok(name)
    }
}

/// The name that was saved for this start, if there is one.
#[must_use]
pub fn saved_name(data_dir: &Path) -> Option<String> {
    let bytes = read_private(&data_dir.join(FILE), BYTES_MAX as u64).ok()??;
    read_name(&String::from_utf8(bytes).ok()?).ok()
}

/// Saves the name for the next start.
///
/// # Errors
/// The file cannot be written.
pub fn save_name(data_dir: &Path, name: &str) -> io::Result<()> {
    write_private(&data_dir.join(FILE), name.as_bytes())
}

/// The device's present name, shared by all parts of the node.
#[derive(Debug, Clone)]
pub struct DeviceName {
    now: watch::Sender<String>,
    data_dir: PathBuf,
    /// The name of the next start, if the owner's settings decide it, and the setting.
    fixed: Option<(String, String)>,
}

impl DeviceName {
    /// The name at the start. `fixed_by` is the setting that it comes from, which decides it at the next start, too.
    pub fn new(name: String, data_dir: &Path, fixed_by: Option<String>) -> Self {
        let fixed = fixed_by.map(|setting| (name.clone(), setting));
        Self { now: watch::Sender::new(name), data_dir: data_dir.to_owned(), fixed }
    }

    /// Tells when the name changes.
    pub fn changes(&self) -> watch::Receiver<String> {
        self.now.subscribe()
    }

    /// Renames the device, now and for the next start.
    ///
    /// # Errors
    /// The name cannot be saved, and has not changed.
    pub fn change(&self, name: &str) -> io::Result<()> {
        save_name(&self.data_dir, name)?;
        self.now.send_replace(name.to_owned());
        Ok(())
    }

    /// The name of the next start with the setting that decides it, if it is another one than now.
    #[must_use]
    pub fn returns_to(&self) -> Option<(String, String)> {
        self.fixed.clone().filter(|(name, _)| *name != *self.now.borrow())
    }
}

impl fmt::Display for DeviceName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.now.borrow())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_accepted_as_people_type_them() {
        for (typed, name) in [("attic", "attic"), ("  Living Room \n", "Living Room"), ("Küche 🍳", "Küche 🍳")] {
            assert_eq!(read_name(typed).as_deref(), Ok(name));
        }
        assert_eq!(read_name("é".repeat(32).as_str()), Ok("é".repeat(32)));
        assert_eq!(read_name("é".repeat(33).as_str()), Err(BadName::TooLong(66)));
        assert_eq!((read_name(" \t"), read_name("a\nb")), (Err(BadName::Empty), Err(BadName::Control)));
    }

    #[test]
    fn a_new_name_is_saved_and_a_setting_wins_at_the_next_start() {
        let dir = tempfile::tempdir().unwrap();
        assert_eq!(saved_name(dir.path()), None);
        let name = DeviceName::new("pixel".to_owned(), dir.path(), Some("--name".to_owned()));
        assert_eq!(name.returns_to(), None);
        name.change("Living Room").unwrap();
        assert_eq!(
            (name.to_string().as_str(), saved_name(dir.path()).as_deref()),
            ("Living Room", Some("Living Room"))
        );
        assert_eq!(name.returns_to(), Some(("pixel".to_owned(), "--name".to_owned())));
        let free = DeviceName::new("pixel".to_owned(), dir.path(), None);
        free.change("attic").unwrap();
        assert_eq!(free.returns_to(), None);
    }
}
