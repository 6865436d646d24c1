//! Parses `DEVICE:/path`, which names a file or a directory that the owner of a device has granted access to.

use std::ffi::OsStr;
use std::fmt;
use std::path::Path;

/// A path on a device.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DevicePath {
    /// The device's name or id.
    pub device: String,
    /// The absolute path on that device.
    pub path: String,
}

impl DevicePath {
    /// Reads `DEVICE:/path`. Returns `None` for any other text, and for a path into a local directory whose name ends
    /// with a colon.
    #[must_use]
    pub fn parse(text: &OsStr) -> Option<Self> {
        let (device, below) = text.to_str()?.split_once(":/")?;
        let is_drive = cfg!(windows) && device.len() == 1;
        let is_url = below.starts_with('/');
        let is_local = || Path::new(&format!("{device}:")).symlink_metadata().is_ok();
        let is_other = device.is_empty() || device.contains(['/', '\\']) || is_drive || is_url || is_local();
        (!is_other).then(|| Self { device: device.to_owned(), path: format!("/{below}") })
    }

    /// Reads `DEVICE:/path` or `DEVICE:/path:NAME`, and also returns the name under which a command finds the file.
    /// Without `NAME`, that is the last component of the path.
    #[must_use]
    pub fn parse_named(text: &OsStr) -> Option<(Self, String)> {
        let Self { device, path } = Self::parse(text)?;
        let (path, name) = match path.rsplit_once(':') {
            Some((path, name)) if !name.is_empty() => (path, name),
            Some((path, _)) => (path, path.trim_end_matches('/').rsplit('/').next()?),
            None => (&path[..], path.trim_end_matches('/').rsplit('/').next()?),
        };
        Some((Self { device, path: path.to_owned() }, name.to_owned()))
    }
}

impl fmt::Display for DevicePath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.device, self.path)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_device_stands_before_an_absolute_path() {
        let read = |text: &str| DevicePath::parse_named(text.as_ref()).map(|(path, name)| format!("{path} {name}"));
        assert_eq!(read("nas:/srv/a b/").unwrap(), "nas:/srv/a b/ a b");
        assert_eq!(read("old pi:/srv/a:in/b").unwrap(), "old pi:/srv/a in/b");
        assert_eq!(read("nas:/srv/12:30.txt:").unwrap(), "nas:/srv/12:30.txt 12:30.txt");
        for other in ["nas:srv", "./nas:/srv", ":/srv", "https://host/a", "/srv/a"] {
            assert_eq!(read(other), None, "{other}");
        }
    }
}
