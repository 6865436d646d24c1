//! Decides who belongs to the cluster: invites devices, certifies the cluster, and removes or changes members.

use super::MembershipOperations;
use super::invitations::InvitationIssuer;
use super::{MembershipError, MembershipRegistrar, PropagationStatus};
use crate::handle::NodeApi;
use crate::operations::listed_devices::ListedDevices;
use crate::secrets::SecretOperations;
use rc_node_base::names::spaced;
use rc_node_base::units::parse_duration;
use rc_node_model::api::{DeviceNames, InvalidRequest};
use rc_node_model::member_role::MembershipRole;
use rc_node_model::problem::{ApiProblem, ErrorCode};
use rc_node_model::reports::PeerReport;
use rc_node_model::routes::{
    CertifiedView, CertifyRequest, ForgottenDevice, InvitationReport, InviteRequest, MemberChangeRequest,
    MembershipUpdate,
};
use rc_node_model::states::DeviceState;
use rc_p2p::{PhraseError, RecoveryPhrase};
use rc_scheduler::{DeviceId, Role, shell_word};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

const INVITATION_TIME_DEFAULT: Duration = Duration::from_secs(15 * 60);
const INVITATION_TIME_MAX: Duration = Duration::from_secs(7 * 24 * 3_600);
const INVITED_MAX: u32 = 1_000;

/// A change to a device of a certified cluster.
#[derive(Clone, Copy, Debug)]
pub enum MemberChange {
    /// Takes the device out.
    Revoke,
    /// Vouches for a device that waits.
    Approve,
    /// Gives the device another role.
    SetRole,
}

impl<N: NodeApi> MembershipOperations<'_, N> {
    /// The invitations of this device.
    pub fn invitations(&self) -> Result<&InvitationIssuer, ApiProblem> {
        self.cluster.node().invitations().ok_or_else(|| ApiProblem::new(ErrorCode::NoRoute, "this node invites nobody"))
    }

    /// Opens an invitation.
    pub fn open_invitation(&self, request: InviteRequest) -> Result<InvitationReport, ApiProblem> {
        let devices = request.devices.unwrap_or(1);
        if !(1..=INVITED_MAX).contains(&devices) {
            return Err(InvalidRequest::new("devices", format!("must be from 1 to {INVITED_MAX}")).into());
        }

        let time = match request.time {
            None | Some(Value::Null) => Ok(INVITATION_TIME_DEFAULT),
            Some(Value::String(text)) => parse_duration(&text),
            Some(value) => parse_duration(&value.to_string()),
        };

        let time = time.map_err(|error| InvalidRequest::new("for", error.to_string()))?;
        if time.is_zero() || time > INVITATION_TIME_MAX {
            return Err(InvalidRequest::new("for", "must be longer than zero and at most 7d").into());
        }

        let role = request.role.as_deref().map(read_role).transpose()?.unwrap_or_default();
        let phrase = read_phrase(request.phrase.as_deref())?;
        self.invitations()?.invite(devices, time, role, phrase.as_ref()).map_err(|error| match error {
            MembershipError::NotCertified => {
                let why = "works only after `rc-node peers certify`: leave it out, or read `rc-node help security`";
                InvalidRequest::new("role", why).into()
            }
            error => ApiProblem::from(error),
        })
    }

    /// The text of a ticket for another device.
    pub async fn ticket(&self) -> Result<String, ApiProblem> {
        if let Some(invitations) = self.cluster.node().invitations()
            && self.cluster.node().registrar().is_some_and(MembershipRegistrar::is_certified)
        {
            // The secret alone lets nobody in, but an invitation does.
            return Ok(invitations.invite(1, INVITATION_TIME_DEFAULT, MembershipRole::default(), None)?.ticket);
        }
        Ok(self.cluster.node().invite().await?)
    }

    /// Removes a device that is gone for good.
    pub async fn forget_device(&self, device: &str) -> Result<ForgottenDevice, ApiProblem> {
        let devices = ListedDevices::of(self.cluster).await?;
        let peer = devices.find(device)?;
        let id = peer.id;
        let name = devices.name(peer.id);
        if peer.me {
            let problem = ApiProblem::new(ErrorCode::DeviceOnline, "it is this device");
            return Err(problem.hint("to take this device out of the cluster, run `rc-node leave`"));
        }
        if DeviceState::answers(peer.state) {
            let problem = ApiProblem::new(ErrorCode::DeviceOnline, format!("{} is online", shell_word(&name)));
            return Err(problem.hint("run `rc-node leave` on that device: it hands its tasks over first"));
        }

        match self.cluster.node().registrar().filter(|registrar| registrar.is_certified()) {
            Some(registrar) => {
                let let_in = registrar.roles().into_iter().filter(|(_, (_, by))| *by == Some(id)).map(|(kept, _)| kept);
                registrar.revoke(id, &let_in.collect(), None).await?;
            }
            None => self.cluster.node().forget(id).await?,
        }

        Ok(ForgottenDevice { id: id.to_string(), name })
    }

    /// Certifies the cluster, and returns its recovery phrase.
    pub async fn certify(&self, request: CertifyRequest) -> Result<CertifiedView, ApiProblem> {
        let devices = ListedDevices::of(self.cluster).await?;
        let mut workers = devices.ids(&request.workers)?;
        let without = devices.ids(&request.without)?;
        // A phone leaves the house, and may be lost.
        let is_phone =
            |peer: &&PeerReport| peer.record.as_ref().is_some_and(|at| at.capacity.role == Some(Role::Mobile));
        workers.extend(devices.peers.iter().filter(is_phone).map(|peer| peer.id));
        let members: Vec<_> = devices.peers.iter().map(|peer| peer.id).collect();
        let phrase = self.registrar()?.certify(&members, &workers, &without).await;
        Ok(CertifiedView { phrase: phrase.map_err(|error| explain(error, &devices))?.to_string() })
    }

    /// Changes a device of a certified cluster, and reports which others have heard of it.
    pub async fn change_member(
        &self,
        device: &str,
        change: MemberChange,
        request: MemberChangeRequest,
    ) -> Result<MembershipUpdate, ApiProblem> {
        let node = self.cluster.node().driver_handle();
        if let Some(node) = node
            && device.parse::<DeviceId>().is_err()
        {
            node.fetch_names(0, usize::MAX).await?;
        }

        let devices = ListedDevices::of(self.cluster).await?;
        // A device that was revoked is not listed any more, but has an id.
        let id = match device.parse() {
            Ok(id) => id,
            Err(_) => devices.find(device)?.id,
        };
        let phrase = read_phrase(request.phrase.as_deref())?;
        let registrar = self.registrar()?;

        let told = match change {
            MemberChange::Revoke => {
                let keeps = devices.ids(&request.keep)?;
                let mut out = registrar.with_guests(id);
                out.retain(|device| !keeps.contains(device));
                let last_numbers = match node {
                    Some(node) => node.last_numbers(out).await?,
                    None => BTreeMap::new(),
                };
                registrar.revoke_after(id, &keeps, phrase.as_ref(), &last_numbers).await
            }
            MemberChange::Approve => registrar.approve(id, phrase.as_ref()).await,
            MemberChange::SetRole => {
                let role = request.role.ok_or_else(|| InvalidRequest::new("role", "must be given"))?;
                registrar.set_role(id, read_role(&role)?, phrase.as_ref()).await
            }
        };

        let PropagationStatus { heard, not_yet } = told.map_err(|error| explain(error, &devices))?;
        let mut secrets = Vec::new();
        if matches!(change, MemberChange::Revoke) {
            // The device is revoked already, so an error must not become the answer.
            let all = SecretOperations::new(self.cluster).list_secrets().await.unwrap_or_default().into_iter();
            secrets.extend(all.filter(|secret| secret.device_ids.contains(&id.to_string())).map(|secret| secret.name));
        }

        let list = |ids: BTreeSet<DeviceId>| ids.into_iter().map(|device| devices.name(device)).collect();
        Ok(MembershipUpdate {
            id: id.to_string(),
            name: devices.name(id),
            heard: list(heard),
            not_yet: list(not_yet),
            secrets,
        })
    }

    fn registrar(&self) -> Result<&MembershipRegistrar, ApiProblem> {
        let missing = || ApiProblem::new(ErrorCode::NoRoute, "this node cannot change the membership");
        self.cluster.node().registrar().ok_or_else(missing)
    }
}

fn read_role(word: &str) -> Result<MembershipRole, InvalidRequest> {
    MembershipRole::from_word(word).ok_or_else(|| {
        InvalidRequest::new("role", format!("must be {}", MembershipRole::ALL.map(MembershipRole::word).join(", ")))
    })
}

fn read_phrase(text: Option<&str>) -> Result<Option<RecoveryPhrase>, InvalidRequest> {
    text.map(|text| spaced(text).parse())
        .transpose()
        .map_err(|error: PhraseError| InvalidRequest::new("phrase", error.to_string()))
}

/// The same error with the name of the device that it is about.
fn explain(error: MembershipError, names: &ListedDevices) -> ApiProblem {
    let (MembershipError::Away(device) | MembershipError::Silent(device) | MembershipError::Busy(device)) = error
    else {
        return error.into();
    };
    let text = error.to_string().replace(&device.to_string(), &names.name(device));
    ApiProblem { detail: text.into(), ..ApiProblem::from(error) }
}
