//! The names of container images in a request for software. They become arguments of skopeo.

use std::fmt;

use crate::further_packages::is_word;

/// The start of an entry that names an image.
pub const IMAGE: &str = "image:";
/// As the program of a command, it stands for the entrypoint of its image.
pub const ENTRYPOINT: &str = "{entrypoint}";
/// Longest archive of an image, in bytes.
pub const ARCHIVE_BYTES_MAX: u64 = 16 << 30;
/// The ending of an archive's file among the attachments of a lock.
pub const ARCHIVE_SUFFIX: &str = ".archive";

/// The source of an image.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub struct ImageName {
    /// With its registry, if that is named. Empty for an archive.
    pub repository: String,
    /// `:TAG`, `@sha256:SUM`, or empty. For an archive, `@` and its blob.
    pub version: String,
}

/// The path in a value of `--with` that names the archive of an image.
pub fn archive_path(value: &str) -> Option<&str> {
    let text = value.trim().strip_prefix(IMAGE)?.trim_start();
    let is_path =
        text.starts_with(['.', '/', '~']) || [".tar", ".tar.gz", ".tgz"].iter().any(|end| text.ends_with(end));
    ["docker-archive:", "oci-archive:"].iter().find_map(|it| text.strip_prefix(it)).or(is_path.then_some(text))
}

fn is_sum(text: &str) -> bool {
    text.len() == 64 && text.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'))
}

impl ImageName {
    /// Reads the text after [`IMAGE`]. As for Docker, a digest overrules a tag.
    pub(crate) fn parse(text: &str) -> Result<Self, &'static str> {
        if archive_path(&[IMAGE, text].concat()).is_some() {
            return Err("only --with, a flow's file and Python can send the archive of an image");
        } else if text.strip_prefix('@').is_some_and(is_sum) {
            return Ok(Self { repository: String::new(), version: text.to_owned() });
        }

        let text = text.strip_prefix("docker://").unwrap_or(text);
        let (name, digest) = text.split_at(text.find('@').unwrap_or(text.len()));
        let (repository, tag) =
            name.split_at(name.rfind(':').filter(|at| !name[*at..].contains('/')).unwrap_or(name.len()));
        let path = repository.split_once('/').map_or(repository, |(_, path)| path);
        let is_valid = is_word(repository, "._-/:")
            && path.split('/').all(|part| is_word(part, "._-") && part == part.to_ascii_lowercase())
            && (tag.is_empty() || is_word(tag[1..].trim_start_matches('_'), "._-"))
            && (digest.is_empty() || digest.strip_prefix("@sha256:").is_some_and(is_sum));
        let version = if digest.is_empty() { tag } else { digest }.to_owned();
        is_valid
            .then(|| Self { repository: repository.to_owned(), version })
            .ok_or("write image:NAME:TAG as for `docker pull`, with the name in lower case, or image:./FILE.tar")
    }

    /// The blob of an archive.
    pub fn archive(&self) -> Option<&str> {
        if self.repository.is_empty() { self.version.strip_prefix('@') } else { None }
    }

    /// The registry as `docker login` takes it; empty for the usual one.
    pub fn registry(&self) -> &str {
        let first = self.repository.split_once('/').map(|(first, _)| first);
        first.filter(|host| host.contains(['.', ':']) || *host == "localhost").unwrap_or_default()
    }
}

impl fmt::Display for ImageName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{IMAGE}{}{}", self.repository, self.version)
    }
}

#[test]
fn names_are_split_as_docker_does() {
    let digest = format!("@sha256:{}", "0f".repeat(32));
    for (text, parts) in [
        ("python:3.13", ["", "python", ":3.13"]),
        ("docker://example/app", ["", "example/app", ""]),
        ("nas:5000/a/b", ["nas:5000", "nas:5000/a/b", ""]),
        (&format!("localhost/a:V1{digest}"), ["localhost", "localhost/a", &digest]),
    ] {
        let name = ImageName::parse(text).unwrap();
        assert_eq!([name.registry(), &name.repository, &name.version], parts);
    }
    for bad in " -x a: a:b:c Nginx a/../b a//b dir:/etc/ https://a/b a@b @b u:p@h/a ./a a.tar a=1".split(' ') {
        assert!(ImageName::parse(bad).is_err(), "{bad}");
    }
}
