//! An entry of a command's `data` as it is written: read-only input that stays on the device. Does not check it.

use percent_encoding::percent_decode_str;
use serde::{Deserialize, Serialize};

/// A file or a directory that is a blob, or a file at a URL. The fields stay in alphabetical order: their bytes are
/// part of a task's id.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DataEntry {
    /// The hash of the file, or of the directory's root.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub blob: Option<String>,
    /// The length of the file, or of all that is in the directory.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bytes: Option<u64>,
    /// Whether `blob` is a directory.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub directory: Option<bool>,
    /// Whether the file may be run; by default only a download, whose mode nobody knows.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub executable: Option<bool>,
    /// Its path below the work directory.
    pub path: String,
    /// The address from which the cluster downloads the file, in place of `blob`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub url: Option<String>,
}

impl DataEntry {
    /// Whether a word of `--data` is a URL, of any scheme.
    pub fn is_url(word: &str) -> bool {
        word.split_once("://").is_some_and(|(scheme, _)| {
            !scheme.is_empty() && scheme.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'+')
        })
    }

    /// Reads `URL` or `URL:NAME`. Without a name, the path is the last part of the URL's path, which may be empty.
    pub fn of_url(word: &str) -> Self {
        let host_at = word.find("://").map_or(0, |at| at + 3);
        let path_at = word[host_at..].find(['/', '?', '#']).map_or(word.len(), |at| host_at + at);
        let is_name = |name: &str| !name.is_empty() && !name.starts_with('/') && !name.contains(['?', '&', '=', '#']);
        let (url, path) = match word.rsplit_once(':').filter(|(url, name)| url.len() > path_at && is_name(name)) {
            Some((url, name)) => (url, name.to_owned()),
            None => {
                let last = word[path_at..].split(['?', '#']).next().and_then(|path| path.rsplit('/').next());
                (word, percent_decode_str(last.unwrap_or_default()).decode_utf8_lossy().replace('/', "%2F"))
            }
        };
        Self { path, url: Some(url.to_owned()), ..Self::default() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_url_is_told_from_its_name() {
        for (word, name, is_split) in [
            ("https://example.org/m/a.gguf", "a.gguf", false),
            ("http://example.org:8080/a%20b.txt?v=1#sha256=00", "a b.txt", false),
            ("http://[::1]:8080", "", false),
            ("http://example.org/dir/", "", false),
            ("http://example.org/2020/https://example.com/a", "a", false),
            ("http://example.org/a?t=1:2&u=3", "a", false),
            ("http://example.org/..%2Fa", "..%2Fa", false),
            ("http://example.org:8080/a:b.bin", "b.bin", true),
            ("http://example.org/File:a.jpg:a.jpg", "a.jpg", true),
            ("http://example.org/a#sha256=00:models/b", "models/b", true),
        ] {
            let url = if is_split { &word[..word.len() - name.len() - 1] } else { word };
            let entry = DataEntry::of_url(word);
            assert!(DataEntry::is_url(word));
            assert_eq!((entry.url.as_deref(), entry.path.as_str()), (Some(url), name), "{word}");
        }
        assert!(!DataEntry::is_url("photos:a") && !DataEntry::is_url("./http://a"));
    }
}
