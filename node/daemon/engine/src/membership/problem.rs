//! The errors of membership as problems of the API, with advice.

use super::MembershipError;
use rc_node_model::problem::{ApiProblem, ErrorCode};

impl From<MembershipError> for ApiProblem {
    fn from(error: MembershipError) -> Self {
        let hint = match &error {
            MembershipError::NotCertified => {
                "`rc-node peers certify` changes that, and with `--without DEVICE` it shuts a device out at once; read `rc-node help security` first"
            }
            MembershipError::Away(_) | MembershipError::Silent(_) => {
                "start it, or upgrade it if `rc-node peers` says so; `--without` leaves it out of the cluster"
            }
            MembershipError::Busy(_) => "try again in a moment",
            MembershipError::NotAMember => {
                "run the command on a device whose CLUSTER ROLE in `rc-node peers` is member, or add --phrase, which asks for the recovery phrase"
            }
            MembershipError::NeedsPhrase => "repeat the command with --phrase",
            MembershipError::Revoked => {
                "delete what it stores with `rc-node leave --force` on it, then let it join with a new invitation of another device"
            }
            MembershipError::HasMoreRights(_) => {
                "revoke it with `rc-node peers revoke`, and invite it again with that role"
            }
            MembershipError::LastMember => {
                "make another device a full member: rc-node peers role DEVICE member --phrase"
            }
            MembershipError::Certified
            | MembershipError::WrongPhrase
            | MembershipError::Unknown
            | MembershipError::Randomness(_) => "",
        };

        let problem = Self::new(ErrorCode::Membership, error.to_string());
        if hint.is_empty() { problem } else { problem.hint(hint) }
    }
}
