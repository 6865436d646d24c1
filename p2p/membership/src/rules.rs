//! The rules: from a set of statements to the devices that belong to the cluster.
//!
//! 1. The root key's revocation of a device names those (`keeps`) against whom nothing counts that this device has signed.
//! 2. Only the root key makes members, the devices that may sign. A revocation counts if the root key signed it, the
//!    device itself, or a device that was ever a member, also if that one is revoked by now.
//! 3. A certificate counts if the root key signed it. One of a member counts, too, unless the member was revoked by
//!    somebody who does not name the device in `keeps`.
//! 4. A device belongs to the cluster if a certificate of it counts and no revocation does. Rights add up.
//!
//! Each step needs only the ones before it.

use std::collections::{BTreeMap, BTreeSet};

use crate::statement::{CertifiedRights, MemberId, MembershipStatement, VerificationKey};

/// How a device stands.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum DeviceStanding {
    /// It belongs to the cluster.
    In(CertifiedRights),
    /// It was revoked, and its key never counts again.
    Revoked,
    /// The device that let it in was revoked, and the revocation does not name it. A member may approve it.
    Waiting,
    /// Nobody has let it in.
    Unknown,
}

/// The devices of a cluster, as a set of statements says.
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
    let member = |statement: &MembershipStatement| match statement {
        MembershipStatement::Certificate { device, by, rights } if *by == root && rights.has(CertifiedRights::SIGN) => {
            Some(*device)
        }
        _ => None,
    };
    statements.filter_map(member).collect()
}

impl MembershipView {
    /// Applies the rules.
    pub(crate) fn new<'a>(
        root: VerificationKey,
        statements: impl Iterator<Item = &'a MembershipStatement> + Clone,
    ) -> Self {
        let ever = ever_members(root, statements.clone());
        let revocations = statements.clone().filter_map(|statement| match statement {
            MembershipStatement::Revocation { device, by, keeps } => Some((*device, *by, keeps)),
            MembershipStatement::Certificate { .. } => None,
        });

        let mut last_word: BTreeMap<VerificationKey, BTreeSet<MemberId>> = BTreeMap::new();
        for (device, _, keeps) in revocations.clone().filter(|(_, by, _)| *by == root) {
            last_word.entry(device).or_default().extend(keeps);
        }

        let mut revoked: BTreeMap<VerificationKey, BTreeSet<VerificationKey>> = BTreeMap::new();
        let mut lists: BTreeMap<VerificationKey, Vec<&BTreeSet<MemberId>>> = BTreeMap::new();
        for (device, by, keeps) in revocations {
            let undone = || last_word.get(&by).is_some_and(|kept| kept.contains(&device.device()));
            if by == root || by == device || ever.contains(&by) && !undone() {
                revoked.entry(device).or_default().insert(by);
                if by != device {
                    lists.entry(device).or_default().push(keeps);
                }
            }
        }

        let mut view = Self::default();
        for statement in statements {
            let MembershipStatement::Certificate { device, by, rights } = statement else { continue };
            if revoked.contains_key(device) {
                continue;
            }
            let kept = || lists.get(by).is_none_or(|all| all.iter().all(|keeps| keeps.contains(&device.device())));
            if *by == root || ever.contains(by) && !rights.has(CertifiedRights::SIGN) && kept() {
                let known = view.devices.entry(*device).or_default();
                *known = known.and(*rights);
            } else {
                view.waiting.insert(*device);
            }
        }
        view.waiting.retain(|device| !view.devices.contains_key(device));
        view.revoked = revoked;
        view
    }

    /// The devices that belong to the cluster, with their rights.
    pub fn devices(&self) -> impl Iterator<Item = (VerificationKey, CertifiedRights)> + '_ {
        self.devices.iter().map(|(device, rights)| (*device, *rights))
    }

    /// How a device stands.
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
