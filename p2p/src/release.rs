//! The oldest release that this node works with, and the release that a peer announces. The transport refuses older
//! peers; see `transport/release_check.rs`.

use libp2p::PeerId;

/// The oldest release that may be a member of this node's cluster.
pub const RELEASE_MIN: &str = "0.7.0";

/// The program's name in an Identify message, before its version.
const AGENT: &str = "rcnode/";
const VERSION_BYTES_MAX: usize = 64;

/// A member that was refused because it runs a release before [`RELEASE_MIN`].
#[derive(Debug, Clone, thiserror::Error)]
#[error("{peer} runs {version}, and this node needs {RELEASE_MIN} or later")]
pub(crate) struct OutdatedPeer {
    pub(crate) peer: PeerId,
    pub(crate) version: String,
}

/// Whether a version is before [`RELEASE_MIN`]. A text that is not a version counts as outdated.
#[must_use]
pub fn is_outdated(version: &str) -> bool {
    numbers(version) < numbers(RELEASE_MIN)
}

/// Major, minor and patch number. Ignores a suffix such as `-rc.1` or `+build`.
fn numbers(version: &str) -> Option<[u64; 3]> {
    let plain = version.split(['-', '+']).next()?;
    let numbers: Option<Vec<u64>> = plain.split('.').map(|number| number.parse().ok()).collect();
    numbers?.try_into().ok()
}

/// The agent text of this node's Identify messages.
pub(crate) fn own_agent() -> String {
    format!("{AGENT}{}", env!("CARGO_PKG_VERSION"))
}

/// The version in the agent text of an Identify message, if it is safe to print.
pub(crate) fn version_of(agent: &str) -> Option<&str> {
    let version = agent.strip_prefix(AGENT)?;
    let is_plain = version.chars().all(|c| c.is_ascii_alphanumeric() || ".+-".contains(c));
    (is_plain && (1..=VERSION_BYTES_MAX).contains(&version.len())).then_some(version)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_are_compared_as_numbers() {
        for version in ["0.1.0", "0.1.0+b447ad51", "0.6.0", "0.6.12", "0.8", "0.8.0.1", "latest", ""] {
            assert!(is_outdated(version), "{version}");
        }
        for version in [RELEASE_MIN, env!("CARGO_PKG_VERSION"), "0.8.0-rc.1", "0.10.0", "1.0.0"] {
            assert!(!is_outdated(version), "{version}");
        }
    }

    #[test]
    fn only_a_plain_version_of_this_program_is_read() {
        assert_eq!(version_of(&own_agent()), Some(env!("CARGO_PKG_VERSION")));
        assert_eq!(version_of("rcnode/0.9.0-rc.1"), Some("0.9.0-rc.1"));
        for agent in ["other/1", "rcnode/", "rcnode/1\n2", &format!("rcnode/{}", "1".repeat(65))] {
            assert_eq!(version_of(agent), None, "{agent}");
        }
    }
}
