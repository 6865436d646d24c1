//! The container image in a lock, and the settings with which its commands start.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::LockedPackage;

/// Begins the entry of `Env` that has the image's `User`. Stored locks have it there, and their digests cover it. No
/// command gets this variable.
const USER_ENTRY: &str = "RC_IMAGE_USER=";

/// An image for one architecture.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct LockedImage {
    /// The digest that its tag had, which covers all architectures.
    pub digest: String,
    /// The digest of this architecture's manifest.
    pub(crate) manifest: String,
    pub(crate) settings: ImageSettings,
    /// The lowest first. The name of each file is its sum.
    pub(crate) layers: Vec<LockedPackage>,
}

/// The used fields of `config` in an image's configuration. Tools write `null` for those that are not set.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct ImageSettings {
    entrypoint: Option<Vec<String>>,
    cmd: Option<Vec<String>>,
    env: Option<Vec<String>>,
    working_dir: Option<String>,
    stop_signal: Option<String>,
    volumes: Option<BTreeMap<String, serde_json::Value>>,
}

/// `config` as an image has it.
#[derive(Default, Deserialize)]
pub(crate) struct PublishedSettings {
    #[serde(rename = "User")]
    user: Option<String>,
    #[serde(flatten)]
    settings: ImageSettings,
}

impl From<PublishedSettings> for ImageSettings {
    fn from(PublishedSettings { user, mut settings }: PublishedSettings) -> Self {
        if let Some(user) = user
            && !user.is_empty()
        {
            settings.env.get_or_insert_default().push(format!("{USER_ENTRY}{user}"));
        }
        settings
    }
}

impl ImageSettings {
    /// The entrypoint with these arguments, or without any with the image's own.
    pub fn command(&self, arguments: &[String]) -> Vec<String> {
        let own = self.cmd.iter().flatten().filter(|_| arguments.is_empty());
        // `[""]` takes back the entrypoint of a lower image.
        let entrypoint = self.entrypoint.iter().flatten().skip_while(|word| word.is_empty());
        entrypoint.chain(own).chain(arguments).cloned().collect()
    }

    /// Its variables, after Docker's `PATH`. Those of the node are not among them.
    pub fn variables(&self) -> impl Iterator<Item = (&str, &str)> {
        let own = self.env.iter().flatten().filter_map(|entry| entry.split_once('='));
        let path = ("PATH", "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin");
        std::iter::once(path).chain(own.filter(|(name, _)| !name.is_empty() && !name.starts_with("RC_")))
    }

    /// The directory in which the entrypoint starts.
    pub fn directory(&self) -> PathBuf {
        Path::new("/").join(self.working_dir.as_deref().unwrap_or_default())
    }

    /// The `HOME` that the image sets, or else the home of its user in `passwd`, the text of its `/etc/passwd`.
    pub(crate) fn home(&self, passwd: &str) -> PathBuf {
        let home = self.last_entry("HOME=").or_else(|| self.home_of_user(passwd));
        Path::new("/").join(home.unwrap_or_default())
    }

    fn home_of_user<'a>(&self, passwd: &'a str) -> Option<&'a str> {
        let user_and_group = self.last_entry(USER_ENTRY).unwrap_or_default();
        let user = user_and_group.split(':').next().filter(|user| !user.is_empty()).unwrap_or("0");

        passwd.lines().find_map(|line| match Vec::from_iter(line.split(':'))[..] {
            [name, _, id, _, _, home, ..] if name == user || id == user => Some(home),
            _ => None,
        })
    }

    /// The rest of the last entry of `Env` with this beginning.
    fn last_entry(&self, prefix: &str) -> Option<&str> {
        self.env.iter().flatten().rev().find_map(|entry| entry.strip_prefix(prefix))
    }

    /// The directories in which its program keeps data.
    pub fn volumes(&self) -> impl Iterator<Item = &Path> {
        self.volumes.iter().flat_map(BTreeMap::keys).map(Path::new)
    }

    /// The signal that ends its program, unless that is SIGTERM.
    #[cfg(unix)]
    pub fn stop_signal(&self) -> Option<rustix::process::Signal> {
        use rustix::process::Signal;
        Some(match self.stop_signal.as_ref()?.to_ascii_uppercase().trim_start_matches("SIG") {
            "HUP" | "1" => Signal::HUP,
            "INT" | "2" => Signal::INT,
            "QUIT" | "3" => Signal::QUIT,
            "KILL" | "9" => Signal::KILL,
            "USR1" | "10" => Signal::USR1,
            "USR2" | "12" => Signal::USR2,
            "WINCH" | "28" => Signal::WINCH,
            _ => return None,
        })
    }
}
