//! The roles of the devices in a certified cluster.

use rc_p2p::statements::CertifiedRights;

/// The role of a device in a certified cluster.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum MembershipRole {
    /// It also invites and revokes devices.
    Member,
    /// It submits and runs tasks.
    #[default]
    Worker,
    /// It only submits tasks.
    SubmitOnly,
    /// It only runs tasks.
    WorkerOnly,
}

impl MembershipRole {
    /// All roles.
    pub const ALL: [Self; 4] = [Self::Member, Self::Worker, Self::SubmitOnly, Self::WorkerOnly];

    /// The word for the role.
    #[must_use]
    pub const fn word(self) -> &'static str {
        match self {
            Self::Member => "member",
            Self::Worker => "worker",
            Self::SubmitOnly => "submit-only",
            Self::WorkerOnly => "worker-only",
        }
    }

    /// The role for a word.
    #[must_use]
    pub fn from_word(word: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|role| role.word() == word)
    }

    #[doc(hidden)]
    pub const fn rights(self) -> CertifiedRights {
        match self {
            Self::Member => CertifiedRights::MEMBER,
            Self::Worker => CertifiedRights::WORKER,
            Self::SubmitOnly => CertifiedRights::SUBMIT,
            Self::WorkerOnly => CertifiedRights::RUN,
        }
    }
}

impl From<CertifiedRights> for MembershipRole {
    fn from(rights: CertifiedRights) -> Self {
        // `ALL` begins with the roles that have more rights.
        Self::ALL.into_iter().find(|role| rights.has(role.rights())).unwrap_or(Self::WorkerOnly)
    }
}

#[cfg(test)]
mod tests {
    use super::MembershipRole;

    #[test]
    fn a_role_is_the_same_in_words_and_as_rights() {
        for role in MembershipRole::ALL {
            assert_eq!(MembershipRole::from(role.rights()), role);
            assert_eq!(MembershipRole::from_word(role.word()), Some(role));
        }
    }
}
