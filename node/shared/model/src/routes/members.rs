//! The routes for joining and leaving the cluster, and the rights of its members.

use crate::endpoint::routes;
use crate::reports::LeaveProgress;
use serde::{Deserialize, Serialize};
use serde_json::Value;

routes! {
    /// The ticket with which other devices join.
    INVITE: Owner = GET "/v1/invite" () -> TicketView;
    /// Lets other devices join with three words.
    OPEN_INVITATION: Owner = POST "/v1/invitations" (; InviteRequest) -> InvitationReport;
    /// The open invitation.
    INVITATION: Owner = GET "/v1/invitations" () -> Option<InvitationReport>;
    /// Ends the open invitation.
    END_INVITATION: Owner = DELETE "/v1/invitations" () -> Option<InvitationReport>;
    /// Gives every device a certificate of its own, so that one can be revoked.
    CERTIFY: Owner = POST "/v1/certify" (; CertifyRequest) -> CertifiedView;
    /// Shuts a device out for good.
    REVOKE: Owner = POST "/v1/peers/{device}/revoke" (; MemberChangeRequest) -> MembershipUpdate;
    /// Lets a device in that waits because the one that invited it was revoked.
    APPROVE: Owner = POST "/v1/peers/{device}/approve" (; MemberChangeRequest) -> MembershipUpdate;
    /// Changes what a device may do.
    SET_ROLE: Owner = POST "/v1/peers/{device}/role" (; MemberChangeRequest) -> MembershipUpdate;
    /// Leaves the cluster as soon as other devices have what this one keeps.
    LEAVE: Owner = POST "/v1/leave" (LeaveQuery) -> LeaveProgress;
    /// Removes a device that is gone for good from the lists.
    FORGET: Quick = POST "/v1/peers/{device}/forget" () -> ForgottenDevice;
}

/// A ticket for another device.
#[derive(Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "Ticket"))]
#[expect(missing_docs, reason = "the names explain themselves")]
pub struct TicketView {
    pub ticket: String,
}

/// An invitation to open.
#[derive(Serialize, Deserialize, Default)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "Invite"))]
#[serde(deny_unknown_fields)]
pub struct InviteRequest {
    /// How many devices may join; one, if not given.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(range(min = 1, max = 1_000)))]
    pub devices: Option<u32>,
    /// How long, as text or in seconds; a quarter of an hour, if not given.
    #[serde(rename = "for", skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(with = "Option<crate::openapi::DurationRequest>"))]
    #[cfg_attr(test, schemars(extend("exclusiveMinimum" = 0, "maximum" = 7 * 86_400)))]
    pub time: Option<Value>,
    /// In a certified cluster: the role of the devices that join; `worker`, if not given.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub role: Option<String>,
    /// The recovery phrase, for what this device may not decide by itself.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub phrase: Option<String>,
}

/// A device that is no longer a member.
#[derive(Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "Forgotten"))]
#[expect(missing_docs, reason = "the names explain themselves")]
pub struct ForgottenDevice {
    pub id: String,
    pub name: String,
}

/// The query of [`LEAVE`].
#[derive(Serialize, Deserialize, Default)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct LeaveQuery {
    /// Leave although no other device has some of the tasks.
    #[serde(default)]
    #[serde(deserialize_with = "rc_node_base::switch::switch")]
    pub force: bool,
}

/// How to certify the cluster. Devices are named or given by their ids.
#[derive(Serialize, Deserialize, Default)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "Certify"))]
#[serde(deny_unknown_fields, default)]
pub struct CertifyRequest {
    /// The devices that become workers; the others become members.
    pub workers: Vec<String>,
    /// The devices that do not belong to the cluster any more.
    pub without: Vec<String>,
}

/// A certified cluster.
#[derive(Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "Certified"))]
pub struct CertifiedView {
    /// The recovery phrase. It is shown once and stored nowhere.
    pub phrase: String,
}

/// A change to the membership of one device.
#[derive(Serialize, Deserialize, Default)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "Change"))]
#[serde(deny_unknown_fields, default)]
pub struct MemberChangeRequest {
    /// For `revoke`: of the devices that this one had let in, those that stay.
    pub keep: Vec<String>,
    /// For `role`: `member`, `worker`, `submit-only` or `worker-only`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub role: Option<String>,
    /// The recovery phrase, for what this device may not decide by itself.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub phrase: Option<String>,
}

/// A changed device, and the devices that have heard of it.
#[derive(Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "Told"))]
#[expect(missing_docs, reason = "the names explain themselves")]
pub struct MembershipUpdate {
    pub id: String,
    pub name: String,
    /// These devices know.
    pub heard: Vec<String>,
    /// These will hear it from the first device that they meet.
    pub not_yet: Vec<String>,
    /// The secrets that a revoked device had or could use. Change them at their sources.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub secrets: Vec<String>,
}

/// The invitation of this device.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct InvitationReport {
    /// The words, separated by spaces.
    pub words: String,
    /// The same for devices that multicast DNS does not reach: in a certified cluster it ends with the words, in another
    /// one it is valid for ever.
    pub ticket: String,
    /// The role of the devices that join, in a certified cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub role: Option<String>,
    /// The number of devices that may join.
    pub devices: u32,
    /// How many have.
    pub joined: u32,
    /// Seconds until it ends.
    pub expires_s: u64,
}
