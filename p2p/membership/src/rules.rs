//! Derives the devices that belong to the cluster from a set of statements.
//!
//! 1. When the root key revokes a device, `keeps` names the devices to protect: no revocation that the revoked device
//!    has signed counts against them.
//! 2. Only the root key makes members, which are the devices that may sign. A revocation counts if it was signed by the
//!    root key, by the device itself, or by a device that was ever a member, even if that member is now revoked.
//! 3. A certificate counts if the root key signed it. A certificate that a member signed also counts, unless somebody
//!    revoked the member without naming the device in `keeps`.
//! 4. A device belongs to the cluster if a certificate of it counts and no revocation does. Rights add up.
//!
//! Each rule depends only on the rules before it.

use std::collections::{BTreeMap, BTreeSet};

use crate::statement::{CertifiedRights, MemberId, MembershipStatement, VerificationKey};

/// The membership status of a device.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum DeviceStanding {
    /// It belongs to the cluster.
    In(CertifiedRights),
    /// It was revoked, and its key never counts again.
    Revoked,
    /// The device that admitted it was revoked, and the revocation does not name it. A member may approve it.
    Waiting,
    /// Nobody has admitted it.
    Unknown,
}

/// The devices of a cluster according to a set of statements.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct MembershipView {
    devices: BTreeMap<VerificationKey, CertifiedRights>,
    /// The revoked devices, each with the signers of revocations that count.
    revoked: BTreeMap<VerificationKey, BTreeSet<VerificationKey>>,
    waiting: BTreeSet<VerificationKey>,
}

/// The devices that were ever members: those for which the root key has signed a certificate with the right to sign.
pub(crate) fn ever_members<'a>(
    root: VerificationKey,
    statements: impl Iterator<Item = &'a MembershipStatement>,
) -> BTreeSet<VerificationKey> {
    let mut members = BTreeSet::new();
    for statement in statements {
        if let MembershipStatement::Certificate { device, by, rights } = statement
            && *by == root
            && rights.has(CertifiedRights::SIGN)
        {
            members.insert(*device);
        }
    }
    members
}

/// For each device that the root key has revoked, the devices that are protected from its revocations (rule 1).
fn protected_by_root<'a>(
    root: VerificationKey,
    statements: impl Iterator<Item = &'a MembershipStatement>,
) -> BTreeMap<VerificationKey, BTreeSet<MemberId>> {
    let mut protected: BTreeMap<VerificationKey, BTreeSet<MemberId>> = BTreeMap::new();
    for statement in statements {
        if let MembershipStatement::Revocation { device, by, keeps } = statement
            && *by == root
        {
            protected.entry(*device).or_default().extend(keeps);
        }
    }
    protected
}

/// The revocations that count (rules 1 and 2), by the revoked device.
#[derive(Default)]
struct ValidRevocations<'a> {
    signers: BTreeMap<VerificationKey, BTreeSet<VerificationKey>>,
    /// The `keeps` of each revocation, unless the device signed it itself.
    keep_lists: BTreeMap<VerificationKey, Vec<&'a BTreeSet<MemberId>>>,
}

impl<'a> ValidRevocations<'a> {
    fn new(
        root: VerificationKey,
        members: &BTreeSet<VerificationKey>,
        statements: impl Iterator<Item = &'a MembershipStatement> + Clone,
    ) -> Self {
        let protected = protected_by_root(root, statements.clone());

        let mut revocations = Self::default();
        for statement in statements {
            let MembershipStatement::Revocation { device, by, keeps } = statement else { continue };
            let is_protected = || protected.get(by).is_some_and(|devices| devices.contains(&device.device()));
            if *by == root || by == device || (members.contains(by) && !is_protected()) {
                revocations.signers.entry(*device).or_default().insert(*by);
                if by != device {
                    revocations.keep_lists.entry(*device).or_default().push(keeps);
                }
            }
        }
        revocations
    }

    /// Whether every revocation of `signer` keeps `device` (rule 3). True if nobody else has revoked `signer`.
    fn all_keep(&self, signer: &VerificationKey, device: &VerificationKey) -> bool {
        self.keep_lists.get(signer).is_none_or(|lists| lists.iter().all(|keeps| keeps.contains(&device.device())))
    }
}

impl MembershipView {
    /// Applies the rules.
    pub(crate) fn new<'a>(
        root: VerificationKey,
        statements: impl Iterator<Item = &'a MembershipStatement> + Clone,
    ) -> Self {
        let members = ever_members(root, statements.clone());
        let revocations = ValidRevocations::new(root, &members, statements.clone());

        let mut view = Self::default();
        for statement in statements {
            let MembershipStatement::Certificate { device, by, rights } = statement else { continue };
            if revocations.signers.contains_key(device) {
                continue;
            }

            let member_may_grant = members.contains(by) && !rights.has(CertifiedRights::SIGN);
            if *by == root || (member_may_grant && revocations.all_keep(by, device)) {
                let granted = view.devices.entry(*device).or_default();
                *granted = granted.and(*rights);
            } else {
                view.waiting.insert(*device);
            }
        }

        view.waiting.retain(|device| !view.devices.contains_key(device));
        view.revoked = revocations.signers;
        view
    }

    /// The devices that belong to the cluster, with their rights.
    pub fn devices(&self) -> impl Iterator<Item = (VerificationKey, CertifiedRights)> + '_ {
        self.devices.iter().map(|(device, rights)| (*device, *rights))
    }

    /// The membership status of a device.
    #[must_use]
    pub fn standing(&self, device: VerificationKey) -> DeviceStanding {
        match self.devices.get(&device) {
            Some(rights) => DeviceStanding::In(*rights),
            None if self.revoked.contains_key(&device) => DeviceStanding::Revoked,
            None if self.waiting.contains(&device) => DeviceStanding::Waiting,
            None => DeviceStanding::Unknown,
        }
    }

    /// The devices that wait for approval.
    pub fn waiting(&self) -> impl Iterator<Item = VerificationKey> + '_ {
        self.waiting.iter().copied()
    }

    /// The signers of the revocations that keep a device out.
    pub fn revoked_by(&self, device: VerificationKey) -> impl Iterator<Item = VerificationKey> + '_ {
        self.revoked.get(&device).into_iter().flatten().copied()
    }
}
