//! Certified clusters: signs who belongs to the cluster, and tells the other devices.
//!
//! Knows nothing about tasks. The rules are in `rc_membership`, the network refuses devices by itself, and the driver
//! saves the statements and tells the scheduler.

mod breakage;
pub mod invitations;
mod leave;
pub mod operations;
mod problem;
mod recent;
pub(crate) mod revoked_work;
pub mod roster;
mod sync;

use crate::operations::ClusterOperations;
use rc_node_model::member_role::MembershipRole;
pub use sync::fuzz;
pub(crate) use sync::serve;

use rc_node_base::boxed;
use rc_node_streams::network::device_id;
use rc_p2p::statements::{
    CertifiedRights, DeviceStanding, MemberId, MembershipStatement, SecretKey, SignedStatement, StatementSet,
    VerificationKey,
};
use rc_p2p::{NetworkClient, PeerId, RecoveryPhrase, key_of, peer_of};
use rc_scheduler::{DeviceId, MonoTime};
use recent::RecentPhrase;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// Invites, certifies, changes and removes members.
pub struct MembershipOperations<'a, N> {
    cluster: &'a ClusterOperations<N>,
}

impl<'a, N> MembershipOperations<'a, N> {
    /// Creates the operations for the node of `cluster`.
    pub const fn new(cluster: &'a ClusterOperations<N>) -> Self {
        Self { cluster }
    }
}

/// The membership did not change.
#[derive(Debug, thiserror::Error)]
pub enum MembershipError {
    /// One secret for all makes the members, so none can be removed.
    #[error("this cluster is not certified: whoever has its ticket is a member for ever, with all rights")]
    NotCertified,
    /// The cluster has a recovery phrase already.
    #[error("this cluster is certified already")]
    Certified,
    /// Every device has to agree.
    #[error("{0} is not connected to this device")]
    Away(DeviceId),
    /// A device did not answer.
    #[error("{0} gives no answer")]
    Silent(DeviceId),
    /// Another device certifies the cluster at the same moment.
    #[error("{0} is certifying a cluster itself")]
    Busy(DeviceId),
    /// Only a member, or the recovery phrase, can do this.
    #[error(
        "this device is not a full member: only full members, or the recovery phrase, decide who belongs to the cluster"
    )]
    NotAMember,
    /// Only the recovery phrase can do this.
    #[error("this needs the recovery phrase")]
    NeedsPhrase,
    /// It belongs to another cluster.
    #[error("this is not the recovery phrase of this cluster")]
    WrongPhrase,
    /// The device's key is unknown.
    #[error("this device was never let into this cluster")]
    Unknown,
    /// A revoked key never counts again.
    #[error("this device was revoked: it can only join again, with a new invitation")]
    Revoked,
    /// Certificates add up, so a new one takes no right away.
    #[error("this device has the role {} already, and a new role takes no rights away", .0.word())]
    HasMoreRights(MembershipRole),
    /// The last member cannot leave.
    #[error(
        "this device is the only full member that is online, and nobody could invite or revoke devices without one"
    )]
    LastMember,
    /// The system cannot provide randomness.
    #[error("the system provides no random numbers: {0}")]
    Randomness(std::io::Error),
}

/// The devices that have heard of a change, and the others that belong to the cluster.
#[derive(Debug, Default)]
pub struct PropagationStatus {
    /// These have it on record.
    pub heard: BTreeSet<DeviceId>,
    /// These will hear it from the first device that they meet.
    pub not_yet: BTreeSet<DeviceId>,
}

/// Signs statements about the devices of the cluster.
#[derive(Clone)]
pub struct MembershipRegistrar(Arc<RegistrarInner>);

struct RegistrarInner {
    client: NetworkClient,
    key: Option<SecretKey>,
    /// This device is asking all others to certify the cluster.
    asks: AtomicBool,
    recent: RecentPhrase,
}

impl std::fmt::Debug for MembershipRegistrar {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("MembershipRegistrar")
    }
}

fn device(id: DeviceId) -> MemberId {
    MemberId(id.0)
}

fn id(key: VerificationKey) -> DeviceId {
    DeviceId(key.device().0)
}

/// The role that a device was let in with, whether or not that counts now. Not `member`: only the phrase gives that.
fn given_role(all: &StatementSet, key: VerificationKey) -> MembershipRole {
    let rights = all.iter().filter_map(|signed| match signed.statement() {
        MembershipStatement::Certificate { device, rights, .. }
            if *device == key && !rights.has(CertifiedRights::SIGN) =>
        {
            Some(*rights)
        }
        _ => None,
    });
    rights.reduce(CertifiedRights::and).map_or(MembershipRole::default(), MembershipRole::from)
}

impl MembershipRegistrar {
    pub(crate) fn new(client: NetworkClient, key: Option<SecretKey>) -> Self {
        Self(Arc::new(RegistrarInner { client, key, asks: AtomicBool::new(false), recent: RecentPhrase::default() }))
    }

    fn statements(&self) -> Result<StatementSet, MembershipError> {
        self.0.client.statements().ok_or(MembershipError::NotCertified)
    }

    /// Whether the cluster is certified.
    #[must_use]
    pub fn is_certified(&self) -> bool {
        self.0.client.statements().is_some()
    }

    /// The devices of a certified cluster: those that belong to it with their roles, and those that wait for approval.
    /// Each with the device that let it in, unless that was the recovery phrase.
    #[must_use]
    pub fn roles(&self) -> BTreeMap<DeviceId, (Option<MembershipRole>, Option<DeviceId>)> {
        let Ok(all) = self.statements() else { return BTreeMap::new() };
        let let_in: BTreeMap<VerificationKey, VerificationKey> = all
            .view()
            .devices()
            .flat_map(|(by, _)| all.let_in_by(by).map(move |device| (device, by)).collect::<Vec<_>>())
            .collect();
        let by = |key: VerificationKey| let_in.get(&key).copied().map(id);
        let inside = all.view().devices().map(|(key, rights)| (id(key), (Some(rights.into()), by(key))));
        inside.chain(all.view().waiting().map(|key| (id(key), (None, by(key))))).collect()
    }

    /// Tells whether a device is neither a full member nor a worker; `None` unless the cluster is certified.
    pub(crate) fn guest_test(&self) -> Option<rc_node_store::blobs::GuestTest> {
        let all = self.statements().ok()?;
        let roles = BTreeMap::from_iter(all.view().devices().map(|(key, rights)| (id(key), rights.into())));
        if roles.is_empty() {
            return None;
        }
        Some(Box::new(move |it| !matches!(roles.get(&it), Some(MembershipRole::Member | MembershipRole::Worker))))
    }

    /// Certifies the cluster: from now on, only signed statements make members. Every member must be connected and
    /// agree; those in `without` are left out. Returns the recovery phrase, which is stored nowhere.
    ///
    /// # Errors
    /// See [`MembershipError`]; nothing has changed then.
    pub async fn certify(
        &self,
        members: &[DeviceId],
        workers: &BTreeSet<DeviceId>,
        without: &BTreeSet<DeviceId>,
    ) -> Result<RecoveryPhrase, MembershipError> {
        let inner = &*self.0;
        let own = inner.key.as_ref().ok_or(MembershipError::Unknown)?;
        if self.is_certified() || inner.asks.swap(true, Ordering::SeqCst) {
            return Err(MembershipError::Certified);
        }

        let done = async {
            let linked: BTreeMap<DeviceId, PeerId> =
                inner.client.linked().into_iter().map(|peer| (device_id(&peer), peer)).collect();
            let me = id(own.public());
            let mut others = Vec::new();
            for member in members.iter().filter(|member| **member != me && !without.contains(member)) {
                others.push((*member, *linked.get(member).ok_or(MembershipError::Away(*member))?));
            }

            let phrase = RecoveryPhrase::generate().map_err(MembershipError::Randomness)?;
            let root = phrase.key();
            for (member, peer) in &others {
                match sync::agree(&inner.client, *peer, root.public()).await {
                    Some(true) => {}
                    Some(false) => return Err(MembershipError::Busy(*member)),
                    None => return Err(MembershipError::Silent(*member)),
                }
            }

            let mut statements = StatementSet::new(root.public());
            let mut certify = |key: VerificationKey| {
                let is_worker = key != own.public() && workers.contains(&id(key));
                let role = if is_worker { MembershipRole::Worker } else { MembershipRole::Member };
                statements.merge([SignedStatement::certificate(root.public(), &root, key, role.rights())]);
            };

            certify(own.public());
            others.iter().filter_map(|(_, peer)| key_of(peer)).for_each(&mut certify);
            inner.client.certify(statements);
            inner.recent.remember(&phrase);
            Ok(phrase)
        };

        let done = done.await;
        inner.asks.store(false, Ordering::SeqCst);
        if done.is_ok() {
            self.tell_all().await;
        }
        done
    }

    /// The key of a phrase that was typed, if it is the phrase of this cluster.
    fn root(&self, all: &StatementSet, phrase: &RecoveryPhrase) -> Result<SecretKey, MembershipError> {
        let key = phrase.key();
        if key.public() != all.root() {
            return Err(MembershipError::WrongPhrase);
        }
        self.0.recent.remember(phrase);
        Ok(key)
    }

    /// This device's key, if it may sign.
    fn own_key<'a>(&'a self, all: &StatementSet) -> Result<&'a SecretKey, MembershipError> {
        let key = self.0.key.as_ref().ok_or(MembershipError::Unknown)?;
        match all.view().standing(key.public()) {
            DeviceStanding::In(rights) if rights.has(CertifiedRights::SIGN) => Ok(key),
            _ => Err(MembershipError::NotAMember),
        }
    }

    /// Takes a device out of the cluster, for ever. Devices that it had let in stay if `keeps` names them. With the
    /// phrase, this is the last word: what the device has signed against those in `keeps` does not count any more.
    ///
    /// # Errors
    /// See [`MembershipError`].
    pub async fn revoke(
        &self,
        target: DeviceId,
        keeps: &BTreeSet<DeviceId>,
        phrase: Option<&RecoveryPhrase>,
    ) -> Result<PropagationStatus, MembershipError> {
        self.revoke_after(target, keeps, phrase, &BTreeMap::new()).await
    }

    /// The same, with the number of the last task that counts for the device and for those that it had let in. The
    /// number of an earlier revocation stays.
    pub(crate) async fn revoke_after(
        &self,
        target: DeviceId,
        keeps: &BTreeSet<DeviceId>,
        phrase: Option<&RecoveryPhrase>,
        last_numbers: &BTreeMap<DeviceId, u64>,
    ) -> Result<PropagationStatus, MembershipError> {
        let all = self.statements()?;
        let key = all.key_of(device(target)).ok_or(MembershipError::Unknown)?;
        let earlier = all.cutoffs();
        let mark =
            |(of, number): (&DeviceId, &u64)| device(*of).cutoff_mark(*earlier.get(&device(*of)).unwrap_or(number));
        let kept: Vec<_> = last_numbers.iter().map(mark).chain(keeps.iter().copied().map(device)).collect();

        let signed = match phrase {
            Some(phrase) => {
                let root = self.root(&all, phrase)?;
                let mut signed = vec![SignedStatement::revocation(all.root(), &root, key, kept)];
                // Other revocations of the device may not name them.
                let let_in = keeps.iter().filter_map(|kept| all.key_of(device(*kept)));
                signed.extend(let_in.map(|kept| {
                    SignedStatement::certificate(all.root(), &root, kept, given_role(&all, kept).rights())
                }));
                signed
            }
            None => vec![SignedStatement::revocation(all.root(), self.own_key(&all)?, key, kept)],
        };

        self.0.client.add_statements(signed);
        Ok(self.tell_all().await)
    }

    /// A device, and those that it has let in.
    pub(crate) fn with_guests(&self, target: DeviceId) -> Vec<DeviceId> {
        let all = self.0.client.statements();
        let signed = all.iter().flat_map(StatementSet::iter).map(SignedStatement::statement);
        let let_in = signed.filter(|it| matches!(it, MembershipStatement::Certificate { by, .. } if id(*by) == target));
        let_in.map(|it| id(it.device())).chain([target]).collect()
    }

    /// Lets a device in that waits, because the device that had let it in was revoked.
    ///
    /// # Errors
    /// See [`MembershipError`].
    pub async fn approve(
        &self,
        target: DeviceId,
        phrase: Option<&RecoveryPhrase>,
    ) -> Result<PropagationStatus, MembershipError> {
        let all = self.statements()?;
        let key = all.key_of(device(target)).ok_or(MembershipError::Unknown)?;
        self.admit(&all, key, given_role(&all, key), phrase)?;
        Ok(self.tell_all().await)
    }

    /// Gives a device a role that has all rights of its present one.
    ///
    /// # Errors
    /// See [`MembershipError`].
    pub async fn set_role(
        &self,
        target: DeviceId,
        role: MembershipRole,
        phrase: Option<&RecoveryPhrase>,
    ) -> Result<PropagationStatus, MembershipError> {
        let all = self.statements()?;
        let key = all.key_of(device(target)).ok_or(MembershipError::Unknown)?;
        if let DeviceStanding::In(rights) = all.view().standing(key)
            && !role.rights().has(rights)
        {
            return Err(MembershipError::HasMoreRights(rights.into()));
        }
        self.admit(&all, key, role, phrase)?;
        Ok(self.tell_all().await)
    }

    /// Signs a certificate.
    fn admit(
        &self,
        all: &StatementSet,
        key: VerificationKey,
        role: MembershipRole,
        phrase: Option<&RecoveryPhrase>,
    ) -> Result<(), MembershipError> {
        if all.view().standing(key) == DeviceStanding::Revoked {
            return Err(MembershipError::Revoked);
        }
        let by = self.signer(all, role, phrase)?;
        self.0.client.add_statements(vec![SignedStatement::certificate(all.root(), &by, key, role.rights())]);
        Ok(())
    }

    /// The key for a certificate with this role: of the phrase, if it is given; else of this device, if it may; else of
    /// the phrase that was typed or printed here within the last hour.
    fn signer(
        &self,
        all: &StatementSet,
        role: MembershipRole,
        phrase: Option<&RecoveryPhrase>,
    ) -> Result<SecretKey, MembershipError> {
        if let Some(phrase) = phrase {
            return self.root(all, phrase);
        }
        let own = match role {
            MembershipRole::Member => Err(MembershipError::NeedsPhrase),
            _ => self.own_key(all).cloned(),
        };
        own.or_else(|error| self.0.recent.get().map(|(phrase, _)| phrase.key()).ok_or(error))
    }

    /// Whether this device can let others in with this role, and until when, if not for ever: with the recovery phrase
    /// for an hour.
    ///
    /// # Errors
    /// See [`MembershipError`].
    pub(crate) fn may_invite(
        &self,
        role: MembershipRole,
        phrase: Option<&RecoveryPhrase>,
    ) -> Result<Option<MonoTime>, MembershipError> {
        let Ok(all) = self.statements() else {
            return if role == MembershipRole::default() { Ok(None) } else { Err(MembershipError::NotCertified) };
        };
        if self.0.key.as_ref().is_some_and(|key| all.view().standing(key.public()) == DeviceStanding::Revoked) {
            return Err(MembershipError::Revoked);
        }
        self.signer(&all, role, phrase)?;
        let needs_phrase = role == MembershipRole::Member || self.own_key(&all).is_err();
        Ok(self.0.recent.get().filter(|_| needs_phrase).map(|(_, until)| until))
    }

    /// Lets in a device that knew the words of an invitation. Returns what it needs to know; nothing if the cluster is
    /// not certified.
    pub(crate) fn welcome(&self, peer: &PeerId, role: MembershipRole) -> Result<Vec<u8>, MembershipError> {
        let Ok(all) = self.statements() else { return Ok(Vec::new()) };
        let key = key_of(peer).ok_or(MembershipError::Unknown)?;
        self.admit(&all, key, role, None)?;
        Ok(self.0.client.tell_statements())
    }

    /// Signs this device out of the cluster; a member is signed out by another one. Does nothing if the cluster is not
    /// certified.
    ///
    /// # Errors
    /// See [`MembershipError`].
    pub async fn leave(&self) -> Result<(), MembershipError> {
        let Ok(all) = self.statements() else { return Ok(()) };
        let key = self.0.key.as_ref().ok_or(MembershipError::Unknown)?;
        let DeviceStanding::In(rights) = all.view().standing(key.public()) else { return Ok(()) };
        if !rights.has(CertifiedRights::SIGN) || all.view().devices().count() == 1 {
            self.0.client.add_statements(vec![SignedStatement::revocation(all.root(), key, key.public(), [])]);
            self.tell_all().await;
            return Ok(());
        }

        let others =
            all.view().devices().filter(|(other, rights)| *other != key.public() && rights.has(CertifiedRights::SIGN));
        for peer in others.filter_map(|(other, _)| peer_of(&other)) {
            if sync::sign_out(&self.0.client, peer).await {
                return Ok(());
            }
        }

        Err(MembershipError::LastMember)
    }

    /// Whether this device may sign a member out.
    fn may_sign(&self) -> bool {
        self.statements().is_ok_and(|all| self.own_key(&all).is_ok())
    }

    /// Signs a member out that is leaving; the devices that it had let in stay.
    fn sign_out(&self, peer: &PeerId) -> Result<(), MembershipError> {
        let all = self.statements()?;
        let key = key_of(peer).ok_or(MembershipError::Unknown)?;
        let keeps: Vec<_> = all.let_in_by(key).map(|kept| kept.device()).collect();
        let signed = SignedStatement::revocation(all.root(), self.own_key(&all)?, key, keeps);
        self.0.client.add_statements(vec![signed]);
        Ok(())
    }

    /// Tells a device that has just been connected what this one has heard since their handshake.
    pub(crate) fn greet(&self, peer: PeerId) {
        if self.is_certified() {
            let registrar = self.clone();
            boxed::spawn(async move { _ = sync::statements(&registrar.0.client, peer).await });
        }
    }

    /// Tells all connected devices.
    pub(crate) async fn tell_all(&self) -> PropagationStatus {
        let client = &self.0.client;
        let linked = client.linked();
        let told =
            linked.iter().map(|peer| async move { sync::statements(client, *peer).await.then(|| device_id(peer)) });
        let told: BTreeSet<DeviceId> = futures_util::future::join_all(told).await.into_iter().flatten().collect();
        let me = self.0.key.as_ref().map(SecretKey::public);
        let all = client.statements();
        // A device that was revoked may have heard, too, but nobody counts on it.
        let devices = all.iter().flat_map(|all| all.view().devices()).filter(|(key, _)| Some(*key) != me);
        let (heard, not_yet) = devices.map(|(key, _)| id(key)).partition(|device| told.contains(device));
        PropagationStatus { heard, not_yet }
    }
}
