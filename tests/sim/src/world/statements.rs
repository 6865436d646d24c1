//! Simulates the membership of certified clusters as the node's transport handles it: signed statements are exchanged
//! before a link opens, news goes to all linked devices, and links to devices that do not belong to the cluster close.

use super::SimWorld;
use super::event::SimEvent;
use crate::clock::TrueMicros;
use crate::rng::SimRng;
use rc_membership::{
    CertifiedRights, DeviceStanding, MemberId, MembershipStatement, SecretKey, SignedStatement, StatementSet,
    VerificationKey,
};
use rc_scheduler::{DeviceId, SchedulerInput, TaskId};
use std::collections::{BTreeMap, BTreeSet};

/// The first devices are members, so that some are left when two are revoked.
pub(crate) const MEMBERS: usize = 3;

/// The certified cluster; empty in other classes.
#[derive(Default)]
pub struct CertifiedCluster {
    /// The devices' keys.
    keys: Vec<VerificationKey>,
    /// Devices that claim all rights, whatever was signed.
    pub boasts: Vec<bool>,
    /// The devices' roles.
    roles: Vec<CertifiedRights>,
    /// Stolen devices.
    pub stolen: Vec<bool>,
    /// The revocation that was signed with the recovery phrase, and the devices that it names.
    pub last_word: Option<(SignedStatement, Vec<usize>)>,
    /// When the first device heard that the second one was revoked.
    pub revoked: BTreeMap<(usize, usize), TrueMicros>,
    /// When a device last heard something new.
    pub news_at: TrueMicros,
    /// Tasks of devices that may not submit any. Nothing is promised for them.
    pub void: BTreeSet<TaskId>,
}

/// The bytes of the root key.
const PHRASE: [u8; 16] = *b"recovery phrase.";

fn secret(bytes: [u8; 16]) -> SecretKey {
    let mut secret = [0; 32];
    secret[..16].copy_from_slice(&bytes);
    SecretKey::new(&secret)
}

impl SimWorld {
    /// Certifies all devices but the last, which joins later.
    pub(super) fn certify_all(&mut self) {
        if !self.plan.class.is_certified() {
            return;
        }
        let mut rng = SimRng::new(self.plan.seed ^ 0x6365_7274_6966_6965);
        let root = secret(PHRASE);
        let mut all = StatementSet::new(root.public());
        let n = self.n();
        self.certified =
            CertifiedCluster { boasts: vec![false; n], stolen: vec![false; n], ..CertifiedCluster::default() };
        for index in 0..n {
            let key = secret(self.devices[index].id.0).public();
            self.certified.keys.push(key);
            let role = rng.pick(&[CertifiedRights::WORKER, CertifiedRights::SUBMIT, CertifiedRights::RUN]);
            let boasts = rng.chance(500_000);
            let rights = match index {
                _ if index + 1 == n => CertifiedRights::WORKER,
                _ if index < MEMBERS => CertifiedRights::MEMBER,
                _ => role,
            };
            self.certified.roles.push(rights);
            if index + 1 < n {
                self.certified.boasts[index] = boasts && !rights.has(CertifiedRights::WORKER);
                all.merge([SignedStatement::certificate(root.public(), &root, key, rights)]);
            }
        }
        self.devices[..n - 1].iter_mut().for_each(|device| device.disk.statements = Some(all.clone()));
        self.left[n - 1] = true;
        if self.certified.boasts.contains(&true) {
            // Such a device would also coordinate tasks with a key that others coordinate.
            for script in &mut self.scripts {
                (script.spec.idempotency_key, script.twice) = (None, None);
            }
        }
    }

    /// How a device stands, as another one has heard.
    #[must_use]
    pub fn standing(&self, at: usize, of: usize) -> DeviceStanding {
        let all = self.devices[at].disk.statements.as_ref();
        all.map_or(DeviceStanding::Unknown, |all| all.view().standing(self.certified.keys[of]))
    }

    /// Whether a device belongs to the cluster, as another one has heard.
    #[must_use]
    pub fn is_in(&self, at: usize, of: usize) -> bool {
        !self.plan.class.is_certified() || matches!(self.standing(at, of), DeviceStanding::In(_))
    }

    /// Whether a device has a right, as another one has heard. Always, if the cluster is not certified.
    #[must_use]
    pub fn has_right(&self, at: usize, of: usize, right: CertifiedRights) -> bool {
        !self.plan.class.is_certified()
            || matches!(self.standing(at, of), DeviceStanding::In(rights) if rights.has(right))
    }

    /// The devices that belong to the cluster, as a scheduler is told.
    pub(super) fn belongs(&self, device: usize) -> Option<BTreeMap<DeviceId, rc_scheduler::MemberRights>> {
        self.devices[device].disk.statements.as_ref()?;
        let rights = |of: usize| match self.standing(device, of) {
            DeviceStanding::In(_) if of == device && self.certified.boasts[device] => {
                Some(rc_scheduler::MemberRights::ALL)
            }
            DeviceStanding::In(signed) => Some(rc_scheduler::MemberRights {
                submits: signed.has(CertifiedRights::SUBMIT),
                runs: signed.has(CertifiedRights::RUN),
            }),
            _ => None,
        };
        Some((0..self.n()).filter_map(|of| Some((self.devices[of].id, rights(of)?))).collect())
    }

    /// Adds statements to those of a device, which are on disk at once, and does what follows from them.
    pub(super) fn learn(&mut self, device: usize, mut told: Vec<SignedStatement>) {
        let me = self.certified.keys[device];
        if self.certified.stolen[device] {
            told.retain(
                |signed| !matches!(signed.statement(), MembershipStatement::Revocation { device, .. } if *device == me),
            );
        }
        let Some(all) = &mut self.devices[device].disk.statements else { return };
        if all.merge(told).is_empty() {
            return;
        }
        self.certified.news_at = self.now;
        let all: Vec<SignedStatement> = all.iter().cloned().collect();
        let linked: Vec<_> = (0..self.n()).filter_map(|peer| Some((peer, self.net.conn(device, peer)?))).collect();
        let (stay, go): (Vec<_>, Vec<_>) =
            linked.into_iter().partition(|(peer, _)| matches!(self.standing(device, *peer), DeviceStanding::In(_)));
        for (to, link) in stay {
            self.travel(device, to, SimEvent::Statements { from: device, to, link, told: all.clone() });
        }
        for of in 0..self.n() {
            match self.standing(device, of) {
                DeviceStanding::Revoked => _ = self.certified.revoked.entry((device, of)).or_insert(self.now),
                DeviceStanding::In(_)
                    if self.certified.last_word.as_ref().is_some_and(|(_, kept)| kept.contains(&of)) =>
                {
                    self.certified.revoked.remove(&(device, of));
                }
                _ => {}
            }
        }
        if let Some(belongs) = self.belongs(device) {
            self.feed(device, SchedulerInput::Belongs(belongs));
        }
        for (peer, link) in go {
            self.link_down(device, peer, link);
            self.travel(device, peer, SimEvent::Fin { from: device, to: peer, link });
        }
        self.judge_itself(device);
    }

    /// A device that does not belong to the cluster any more gives up its work.
    fn judge_itself(&mut self, device: usize) {
        let out = !matches!(self.standing(device, device), DeviceStanding::In(_));
        if out == self.left[device] {
            return;
        }
        self.left[device] = out;
        match out {
            true if self.healed => self.die(device, true),
            true => self.pause(device, true),
            false => self.resume(device),
        }
    }

    /// Tells a peer what this device has heard since their handshake; closes the link if the peer was revoked meanwhile.
    pub(super) fn greet(&mut self, device: usize, peer: usize, link: u64) -> bool {
        let Some(all) = &self.devices[device].disk.statements else { return true };
        let told = all.iter().cloned().collect();
        let is_in = self.is_in(device, peer);
        if is_in {
            self.travel(device, peer, SimEvent::Statements { from: device, to: peer, link, told });
        } else {
            self.link_down(device, peer, link);
            self.travel(device, peer, SimEvent::Fin { from: device, to: peer, link });
        }
        is_in
    }

    /// Statements arrive over a link.
    pub(super) fn statements_arrive(&mut self, from: usize, to: usize, link: u64, told: Vec<SignedStatement>) {
        if !self.net.is_open(from, to) {
            self.net.path(from, to).stuck.push(SimEvent::Statements { from, to, link, told });
        } else if self.net.conn(to, from) == Some(link) {
            self.learn(to, told);
        }
    }

    /// The handshake before a link opens: each side shows its papers, is judged, and is told all statements, or why it is
    /// refused.
    pub(super) fn admit_each_other(&mut self, a: usize, b: usize) -> bool {
        if !self.plan.class.is_certified() {
            return true;
        }
        let papers = self.tell(a, |all, me, _| all.papers(me), b);
        if !self.hear(b, a, papers) {
            let reasons = self.tell(b, reasons, a);
            self.hear(a, b, reasons);
            return false;
        }
        let all = self.tell(b, |all, _, _| all.iter().cloned().collect(), a);
        self.hear(a, b, all);
        if !self.is_in(a, b) {
            let reasons = self.tell(a, reasons, b);
            self.hear(b, a, reasons);
            return false;
        }
        let all = self.tell(a, |all, _, _| all.iter().cloned().collect(), b);
        self.hear(b, a, all);
        self.is_in(a, b) && self.is_in(b, a) && self.devices[a].is_awake() && self.devices[b].is_awake()
    }

    fn tell(
        &self,
        from: usize,
        choose: impl Fn(&StatementSet, VerificationKey, VerificationKey) -> Vec<SignedStatement>,
        to: usize,
    ) -> Vec<SignedStatement> {
        let (me, peer) = (self.certified.keys[from], self.certified.keys[to]);
        self.devices[from].disk.statements.as_ref().map_or_else(Vec::new, |all| choose(all, me, peer))
    }

    /// Hears statements from a peer, and returns whether it belongs to the cluster, judged with these statements. From one
    /// that does not, only statements of the root key are taken.
    fn hear(&mut self, device: usize, peer: usize, mut told: Vec<SignedStatement>) -> bool {
        let Some(mut all) = self.devices[device].disk.statements.clone() else { return false };
        all.merge(told.iter().cloned());
        let is_in = matches!(all.view().standing(self.certified.keys[peer]), DeviceStanding::In(_));
        if !is_in {
            told.retain(|signed| signed.statement().by() == all.root());
        }
        self.learn(device, told);
        is_in
    }

    /// Whether a device signs what its user asks for. A thief's does in any case.
    fn signs(&self, by: usize) -> bool {
        self.devices[by].is_awake() && (self.certified.stolen[by] || self.has_right(by, by, CertifiedRights::SIGN))
    }

    /// One device lets another one in, which joins if it is new.
    pub(super) fn certify(&mut self, by: usize, of: usize) {
        let Some(root) = self.devices[by].disk.statements.as_ref().map(StatementSet::root) else { return };
        if !self.signs(by) {
            return;
        }
        let key = self.certified.keys[of];
        self.learn(
            by,
            vec![SignedStatement::certificate(root, &secret(self.devices[by].id.0), key, CertifiedRights::WORKER)],
        );
        if self.devices[of].disk.statements.is_none() {
            self.devices[of].disk.statements = self.devices[by].disk.statements.clone();
            self.left[of] = false;
            // A device that a thief lets in is the thief's, too.
            self.certified.stolen[of] = self.certified.stolen[by];
            self.boot(of);
            self.judge_itself(of);
        }
    }

    /// One device revokes another one; the flag: devices that this one had let in stay.
    pub(super) fn revoke(&mut self, by: usize, of: usize, keeps: bool) {
        let Some(root) = self.devices[by].disk.statements.as_ref().map(StatementSet::root) else { return };
        if !self.signs(by) {
            return;
        }
        let stay: Vec<MemberId> = self.certified.keys.iter().filter(|_| keeps).map(VerificationKey::device).collect();
        self.learn(
            by,
            vec![SignedStatement::revocation(root, &secret(self.devices[by].id.0), self.certified.keys[of], stay)],
        );
    }

    /// Revokes a stolen device with the recovery phrase, on any device, and takes back what it has signed against others.
    pub(super) fn have_the_last_word(&mut self, by: usize, of: usize) {
        let Some(all) = self.devices[by].disk.statements.as_ref() else { return };
        if !self.devices[by].is_awake() || self.certified.stolen[by] {
            return;
        }
        let (root, phrase, keys) = (all.root(), secret(PHRASE), &self.certified.keys);
        let knows = |index: &usize| all.key_of(keys[*index].device()).is_some();
        let kept: Vec<_> = (0..self.n()).filter(|index| !self.certified.stolen[*index] && knows(index)).collect();
        let revocation =
            SignedStatement::revocation(root, &phrase, keys[of], kept.iter().map(|index| keys[*index].device()));
        let let_in = kept
            .iter()
            .map(|index| SignedStatement::certificate(root, &phrase, keys[*index], self.certified.roles[*index]));
        let told = std::iter::once(revocation.clone()).chain(let_in).collect();
        self.certified.last_word = Some((revocation, kept));
        self.learn(by, told);
    }
}

/// The reasons why a peer is refused, with the proof that this device belongs to the cluster.
fn reasons(all: &StatementSet, me: VerificationKey, peer: VerificationKey) -> Vec<SignedStatement> {
    all.papers(me).into_iter().chain(all.reasons(peer)).collect()
}
