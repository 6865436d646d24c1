//! Invitations with words that people can say to each other: a device that knows them is given a ticket.
//!
//! An invitation ends after its time, when its number of devices has joined, after too many wrong guesses, and with the
//! next invitation. It outlasts a restart, unless it needs the recovery phrase, which is never stored.

mod stored;

use super::{MembershipError, MembershipRegistrar};
use rc_node_base::locks::locked;
use rc_node_base::{boxed, clock};
use rc_node_model::member_role::MembershipRole;
use rc_node_model::routes::InvitationReport;
use rc_p2p::{
    ClusterSecret, JoinCredentials, JoinRequest, JoinRequests, JoinTicket, Multiaddr, NetworkClient, PeerId,
    RecoveryPhrase, WordsTicket, random_words, ticket_addresses,
};
use rc_scheduler::{MonoTime, TimeSpan};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;
use tokio::sync::watch;

/// How often the end of an invitation is checked. The clock goes on while the device sleeps; the runtime's timers do
/// not.
const LOOK_EVERY: Duration = Duration::from_secs(2);

#[derive(Debug)]
struct OpenInvitation {
    words: String,
    role: MembershipRole,
    devices: u32,
    joined: BTreeSet<PeerId>,
    until: MonoTime,
    needs_phrase: bool,
}

/// Gives invitations and tickets.
#[derive(Clone)]
pub struct InvitationIssuer {
    client: NetworkClient,
    secret: ClusterSecret,
    listening: watch::Receiver<Vec<Multiaddr>>,
    registrar: MembershipRegistrar,
    file: PathBuf,
    open: Arc<Mutex<Option<OpenInvitation>>>,
}

impl std::fmt::Debug for InvitationIssuer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("InvitationIssuer")
    }
}

impl InvitationIssuer {
    pub(crate) fn new(
        client: NetworkClient,
        secret: ClusterSecret,
        listening: watch::Receiver<Vec<Multiaddr>>,
        registrar: MembershipRegistrar,
        data_dir: &Path,
    ) -> Self {
        let file = data_dir.join(rc_node_device::identity::INVITATION_FILE);
        let issuer = Self { client, secret, listening, registrar, file, open: Arc::default() };
        if let Some(open) = stored::load(&issuer.file, &issuer.secret) {
            issuer.begin(open);
        }
        issuer
    }

    fn begin(&self, invitation: OpenInvitation) {
        let mut open = self.open();
        let words = invitation.words.clone();
        let guests = self.client.invite(words.clone());
        stored::save(&self.file, &self.secret, Some(open.insert(invitation)));
        boxed::spawn(self.clone().serve(words, guests));
    }

    /// A ticket for this cluster, with this node's addresses.
    #[must_use]
    pub fn ticket(&self) -> JoinTicket {
        JoinTicket::new(self.secret.clone(), ticket_addresses(&self.listening.borrow()))
    }

    /// Invites this many devices for this long, which ends the invitation before. An invitation that needs the recovery
    /// phrase ends when the node forgets it, after an hour at most.
    ///
    /// # Errors
    /// See [`MembershipError`].
    pub fn invite(
        &self,
        devices: u32,
        time: Duration,
        role: MembershipRole,
        phrase: Option<&RecoveryPhrase>,
    ) -> Result<InvitationReport, MembershipError> {
        let may_until = self.registrar.may_invite(role, phrase)?;
        let words = random_words().map_err(MembershipError::Randomness)?;
        let until = clock::now().mono + TimeSpan(u64::try_from(time.as_micros()).unwrap_or(u64::MAX / 2));
        let until = may_until.map_or(until, |end| end.min(until));
        let open =
            OpenInvitation { words, role, devices, joined: BTreeSet::new(), until, needs_phrase: may_until.is_some() };
        let report = self.report(&open);
        self.begin(open);
        Ok(report)
    }

    /// The invitation that is open.
    #[must_use]
    pub fn current(&self) -> Option<InvitationReport> {
        self.open().as_ref().map(|open| self.report(open))
    }

    /// Ends the invitation, and returns it if one was open.
    pub fn end(&self) -> Option<InvitationReport> {
        let mut open = self.open();
        stored::save(&self.file, &self.secret, None);
        open.take().map(|open| self.report(&open))
    }

    fn open(&self) -> MutexGuard<'_, Option<OpenInvitation>> {
        locked(&self.open)
    }

    /// Answers the devices that know the words, until the invitation has ended.
    async fn serve(mut self, words: String, mut guests: JoinRequests) {
        while self.is_open(&words) {
            tokio::select! {
                guest = guests.next() => match guest {
                    Some(guest) => self.receive(&words, guest),
                    None => break,
                },
                stopped = self.listening.changed() => if stopped.is_err() { return },
                () = tokio::time::sleep(LOOK_EVERY) => {}
            }
        }
        let mut open = self.open();
        if open.as_ref().is_some_and(|open| open.words == words) {
            stored::save(&self.file, &self.secret, None);
            *open = None;
        }
    }

    fn report(&self, open: &OpenInvitation) -> InvitationReport {
        let is_certified = self.registrar.is_certified();
        let short = WordsTicket::new(&open.words, self.client.me(), ticket_addresses(&self.listening.borrow()));
        InvitationReport {
            words: open.words.clone(),
            ticket: match short.filter(|_| is_certified) {
                Some(ticket) => ticket.to_string(),
                None => self.ticket().to_string(),
            },
            role: is_certified.then(|| open.role.word().to_owned()),
            devices: open.devices,
            joined: open.joined.len() as u32,
            expires_s: open.until.since(clock::now().mono).as_ms().div_ceil(1_000),
        }
    }

    fn is_open(&self, words: &str) -> bool {
        self.open().as_ref().is_some_and(|open| open.words == words && clock::now().mono < open.until)
    }

    fn receive(&self, words: &str, guest: JoinRequest) {
        let peer = guest.peer();
        let mut open = self.open();
        let Some(open) = open.as_mut().filter(|open| open.words == words) else { return };
        // A device that was let in may ask again, because its connection may have failed.
        if open.joined.contains(&peer) || open.joined.len() < open.devices as usize {
            let statements = match self.registrar.welcome(&peer, open.role) {
                Ok(statements) => statements,
                Err(error) => {
                    tracing::warn!(%peer, %error, "a device that knows the words was not let in");
                    return;
                }
            };
            open.joined.insert(peer);
            stored::save(&self.file, &self.secret, Some(open));
            tracing::info!(%peer, joined = open.joined.len(), of = open.devices, "a device joined with the words");
            guest.welcome(JoinCredentials { ticket: self.ticket(), statements });
        } else {
            tracing::warn!(%peer, "a device knows the words, but the invitation was for {} only", open.devices);
        }
    }
}
