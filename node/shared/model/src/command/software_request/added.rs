//! The mark of software that a client has added to a command by itself. It is spelled as a preference for a package that
//! does not exist, so that no device installs anything for it. It is no part of a [request](super::SoftwareRequest).

/// The start of the mark's entry in `with`.
pub const ADDED_MARK: &str = "prefer:rc-node.added=";

/// How much a command depends on the software that was added to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum AdditionNeed {
    /// The command may work without it.
    Optional,
    /// The command cannot start without it, or has failed without it.
    Needed,
}

impl AdditionNeed {
    /// The entry for `with`.
    pub const fn entry(self) -> &'static str {
        match self {
            Self::Optional => "prefer:rc-node.added=optional",
            Self::Needed => "prefer:rc-node.added=needed",
        }
    }

    /// The mark among the entries of `with`; `None` if the user has asked for the software.
    pub fn among(entries: &[impl AsRef<str>]) -> Option<Self> {
        [Self::Needed, Self::Optional]
            .into_iter()
            .find(|need| entries.iter().any(|entry| entry.as_ref() == need.entry()))
    }
}
