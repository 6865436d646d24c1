//! An entry of a command's `data` as it is written: read-only input that stays on the device. Does not check it.

use percent_encoding::percent_decode_str;
use rc_node_guess::words::paths::mentions;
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
    /// Its path: below the work directory, or absolute.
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
        Self::of_url_for(word, "")
    }

    /// The same with the text of the command, which tells whether a colon belongs to the URL.
    pub fn of_url_for(word: &str, command: &str) -> Self {
        let path_at = path_start(word);
        let last = word[path_at..].split(['?', '#']).next().and_then(|path| path.rsplit('/').next());
        let last = percent_decode_str(last.unwrap_or_default()).decode_utf8_lossy().replace('/', "%2F");

        let is_named = |name: &str| !name.is_empty() && mentions(command, name).next().is_some();
        let is_name = |(url, name): &(&str, &str)| {
            if url.len() <= path_at || name.is_empty() || name.starts_with('/') || name.contains(['?', '&', '=', '#']) {
                return false;
            }
            let is_time = is_in_time(url, name);
            match (is_named(name), is_named(&last)) {
                _ if url.contains('#') => true,
                (true, is_last_named) => !(is_last_named && (is_time || last.contains(':'))),
                (false, is_last_named) => !is_last_named && !is_time,
            }
        };
        let (url, path) = word.rsplit_once(':').filter(is_name).unwrap_or((word, &last));
        Self { path: path.to_owned(), url: Some(url.to_owned()), ..Self::default() }
    }
}

/// Whether a colon stands before the minutes or seconds of a time, as in `12:30` and `12:30:00.5Z`.
fn is_in_time(before: &str, after: &str) -> bool {
    let digits = |text: &str| text.bytes().take_while(u8::is_ascii_digit).count();
    let hours = before.bytes().rev().take_while(u8::is_ascii_digit).count();
    let is_plain = after.bytes().all(|byte| b".+-%Z".contains(&byte) || byte.is_ascii_digit() || byte == b'B');
    (1..=2).contains(&hours) && digits(after) == 2 && is_plain
}

/// The place after the host of a URL.
pub(crate) fn path_start(url: &str) -> usize {
    let host_at = url.find("://").map_or(0, |at| at + 3);
    url[host_at..].find(['/', '?', '#']).map_or(url.len(), |at| host_at + at)
}

/// The value of `sha256` or `secret` in the fragment of a URL.
pub fn url_setting<'a>(url: &'a str, name: &str) -> Option<&'a str> {
    url.split_once('#')?.1.split(['&', ':']).find_map(|part| part.strip_prefix(name)?.strip_prefix('='))
}

/// The secret that a word of `--data` names. Ask before any value is filled into the word: a URL from a list must not be able
/// to send a token to its own host.
pub fn url_secret(word: &str) -> Option<&str> {
    url_setting(word, "secret").filter(|_| DataEntry::is_url(word))
}

/// A URL for messages.
pub fn without_login(url: &str) -> String {
    match url.split_once("://").zip(url[..path_start(url)].rfind('@')) {
        Some(((scheme, _), at)) => format!("{scheme}://{}", &url[at + 1..]),
        None => url.to_owned(),
    }
}

/// Whether a URL has a login, or a fragment other than its checksum.
pub(crate) fn has_login_or_options(url: &str) -> bool {
    let fragment = url.split_once('#').map(|(_, fragment)| fragment);
    without_login(url) != url || fragment.is_some_and(|it| !it.starts_with("sha256=") || it.contains('&'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_colon_stays_in_the_url_unless_it_can_be_meant_to_begin_a_name() {
        for (rest, command, url, name) in [
            ("a.csv?from=2026-01-01T12:30:00Z", "", "a.csv?from=2026-01-01T12:30:00Z", "a.csv"),
            ("a.csv?at=12:30", "head -n 30 a.csv", "a.csv?at=12:30", "a.csv"),
            ("a?at=12:30:00.5%2B0100", "", "a?at=12:30:00.5%2B0100", "a"),
            ("tq?tqx=out:csv", "wc tq", "tq?tqx=out:csv", "tq"),
            ("get?id=3:model", "python3 a.py", "get?id=3", "model"),
            ("get?id=3:10.bin", "python3 a.py", "get?id=3", "10.bin"),
            ("File:a.jpg", "file File:a.jpg", "File:a.jpg", "File:a.jpg"),
            ("get?id=7:m", "wc m", "get?id=7", "m"),
            ("get?id=7:1.bin", "wc 1.bin", "get?id=7", "1.bin"),
            ("get?id=7:m.bin", "python3 a.py", "get?id=7", "m.bin"),
        ] {
            let entry = DataEntry::of_url_for(&format!("http://example.org/{rest}"), command);
            assert_eq!((entry.url.unwrap(), &*entry.path), (format!("http://example.org/{url}"), name));
        }
    }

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
