//! Tells the tasks that a device accepted before its revocation from later ones, without a clock: a device numbers its
//! tasks in ascending order, and the revocation names the last number that its signer knew of.
//!
//! The number travels in `keeps`, in the shape of an id that no device has. So it is signed, and arrives together with
//! the revocation.

use std::collections::{BTreeMap, BTreeSet};

use crate::{DeviceStanding, MemberId, MembershipStatement, StatementSet, VerificationKey};

/// The first bytes of a mark. Four bytes of the device's id and eight of the number follow.
const MARK: [u8; 4] = *b"\0cut";

impl MemberId {
    /// An entry for the `keeps` of a revocation: the tasks of this device count up to this number.
    #[must_use]
    pub fn cutoff_mark(self, number: u64) -> Self {
        let mut mark = [0; 16];
        mark[..4].copy_from_slice(&MARK);
        mark[4..8].copy_from_slice(&self.0[..4]);
        mark[8..].copy_from_slice(&number.to_be_bytes());
        Self(mark)
    }
}

/// The cutoff that one revocation gives a device: 0 if its signer did not know the device, and none if the revocation
/// keeps the device or has no marks.
fn cutoff(keeps: &BTreeSet<MemberId>, device: MemberId) -> Option<u64> {
    let has_marks = keeps.iter().any(|kept| kept.0.starts_with(&MARK));
    let own_mark = keeps.range(device.cutoff_mark(0)..=device.cutoff_mark(u64::MAX)).next();
    let number = own_mark.and_then(|mark| mark.0.last_chunk()).map_or(0, |bytes| u64::from_be_bytes(*bytes));
    (has_marks && !keeps.contains(&device)).then_some(number)
}

impl StatementSet {
    /// The number of the last task that counts, for each device that was revoked, or that waits because the device that
    /// admitted it was revoked. The lowest number of all revocations counts. A device that has left by itself has no
    /// cutoff.
    #[must_use]
    pub fn cutoffs(&self) -> BTreeMap<MemberId, u64> {
        let mut cutoffs = BTreeMap::new();
        for statement in self.statements() {
            let MembershipStatement::Revocation { device: revoked, by, keeps } = statement else { continue };
            if by == revoked || self.view().revoked_by(*revoked).all(|signer| signer != *by) {
                continue;
            }

            for key in self.waiting_because_of(*revoked).chain([*revoked]) {
                let device = key.device();
                if let Some(number) = cutoff(keeps, device) {
                    cutoffs.entry(device).and_modify(|known| *known = number.min(*known)).or_insert(number);
                }
            }
        }
        cutoffs
    }

    /// The devices that `revoked` had admitted and that now wait for approval.
    fn waiting_because_of(&self, revoked: VerificationKey) -> impl Iterator<Item = VerificationKey> {
        self.statements()
            .filter(move |statement| matches!(statement, MembershipStatement::Certificate { by, .. } if *by == revoked))
            .map(MembershipStatement::device)
            .filter(|device| self.view().standing(*device) == DeviceStanding::Waiting)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{CertifiedRights, SecretKey, SignedStatement};

    #[test]
    fn the_lowest_cutoff_of_the_revocations_that_count_applies_while_a_device_is_out() {
        let [root, nas, pi, laptop, tablet, phone, thiefs] = [1, 2, 3, 4, 5, 6, 7].map(|n| SecretKey::new(&[n; 32]));
        let id = |key: &SecretKey| key.public().device();
        let certify = |by, of: &SecretKey, rights| SignedStatement::certificate(root.public(), by, of.public(), rights);
        let revoke =
            |by, keeps: &[MemberId]| SignedStatement::revocation(root.public(), by, laptop.public(), keeps.to_vec());
        let mut all = StatementSet::new(root.public());
        all.merge([&nas, &pi, &laptop].map(|member| certify(&root, member, CertifiedRights::MEMBER)));
        all.merge([&tablet, &phone, &thiefs].map(|worker| certify(&laptop, worker, CertifiedRights::WORKER)));

        // A worker's revocation, the device's own, and one without marks, as of an earlier release.
        let mark = |number| id(&laptop).cutoff_mark(number);
        all.merge([revoke(&tablet, &[mark(1)]), revoke(&laptop, &[mark(2)]), revoke(&root, &[id(&phone)])]);
        assert_eq!(all.cutoffs(), [].into());

        all.merge([revoke(&nas, &[mark(70), id(&tablet).cutoff_mark(u64::MAX), id(&phone)])]);
        assert_eq!(all.cutoffs(), [(id(&laptop), 70), (id(&tablet), u64::MAX), (id(&thiefs), 0)].into());
        all.merge([revoke(&pi, &[mark(50), id(&tablet), id(&phone)])]);
        assert_eq!(all.cutoffs(), [(id(&laptop), 50), (id(&tablet), u64::MAX), (id(&thiefs), 0)].into());
        all.merge([certify(&nas, &tablet, CertifiedRights::WORKER)]);
        assert_eq!(all.cutoffs(), [(id(&laptop), 50), (id(&thiefs), 0)].into());
    }
}
