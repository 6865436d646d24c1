//! `/v1/invitations`: three words that let other devices join the cluster.

use super::policy::body;
use crate::route_table::RouteTable;
use crate::state::AppState;
use axum::Json;
use axum::body::Body;
use axum::extract::State;
use rc_node_base::names::spaced;
use rc_node_base::units::parse_duration;
use rc_node_engine::node::api::NodeApi;
use rc_node_engine::node::invitations::InvitationService;
use rc_node_engine::node::membership::MembershipError;
use rc_node_model::api::{InvalidRequest, parse_json};
use rc_node_model::member_role::MembershipRole;
use rc_node_model::problem::{ApiProblem, ErrorCode};
use rc_node_model::routes::{self, InvitationReport, InviteRequest};
use rc_p2p::{PhraseError, RecoveryPhrase};
use serde_json::Value;
use std::time::Duration;

pub(super) const TIME_DEFAULT: Duration = Duration::from_secs(15 * 60);
const TIME_MAX: Duration = Duration::from_secs(7 * 24 * 3_600);
const DEVICES_MAX: u32 = 1_000;

pub(super) fn register<N: NodeApi>(table: &mut RouteTable<N>) {
    table.add(routes::OPEN_INVITATION, invite::<N>);
    table.add(routes::INVITATION, show::<N>);
    table.add(routes::END_INVITATION, end::<N>);
}

/// The role that a request names, or the default.
pub(super) fn role(word: Option<&str>) -> Result<MembershipRole, InvalidRequest> {
    let Some(word) = word else { return Ok(MembershipRole::default()) };
    MembershipRole::from_word(word).ok_or_else(|| {
        InvalidRequest::new("role", format!("must be {}", MembershipRole::ALL.map(MembershipRole::word).join(", ")))
    })
}

/// The recovery phrase in a request.
pub(super) fn phrase(text: Option<&str>) -> Result<Option<RecoveryPhrase>, InvalidRequest> {
    text.map(|text| spaced(text).parse())
        .transpose()
        .map_err(|error: PhraseError| InvalidRequest::new("phrase", error.to_string()))
}

fn invitations<N: NodeApi>(app: &AppState<N>) -> Result<&InvitationService, ApiProblem> {
    app.node().invitations().ok_or_else(|| ApiProblem::new(ErrorCode::NoRoute, "this node invites nobody"))
}

pub(super) async fn invite<N: NodeApi>(
    State(app): State<AppState<N>>,
    from: Body,
) -> Result<Json<InvitationReport>, ApiProblem> {
    let invite = match body(from).await?.trim_ascii() {
        b"" => InviteRequest::default(),
        text => parse_json(text)?,
    };
    let devices = invite.devices.unwrap_or(1);
    if !(1..=DEVICES_MAX).contains(&devices) {
        return Err(InvalidRequest::new("devices", format!("must be from 1 to {DEVICES_MAX}")).into());
    }
    let time = match invite.time {
        None | Some(Value::Null) => TIME_DEFAULT,
        Some(Value::String(text)) => {
            parse_duration(&text).map_err(|error| InvalidRequest::new("for", error.to_string()))?
        }
        Some(value) => {
            parse_duration(&value.to_string()).map_err(|error| InvalidRequest::new("for", error.to_string()))?
        }
    };
    if time.is_zero() || time > TIME_MAX {
        return Err(InvalidRequest::new("for", "must be longer than zero and at most 7d").into());
    }
    let (role, phrase) = (role(invite.role.as_deref())?, phrase(invite.phrase.as_deref())?);
    let invited = invitations(&app)?.invite(devices, time, role, phrase.as_ref());
    Ok(Json(invited.map_err(|error| match error {
        MembershipError::NotCertified => {
            let why = "works only after `rc-node peers certify`: leave it out, or read `rc-node help security`";
            InvalidRequest::new("role", why).into()
        }
        error => ApiProblem::from(error),
    })?))
}

/// The open invitation, or `null`.
pub(super) async fn show<N: NodeApi>(
    State(app): State<AppState<N>>,
) -> Result<Json<Option<InvitationReport>>, ApiProblem> {
    Ok(Json(invitations(&app)?.current()))
}

pub(super) async fn end<N: NodeApi>(
    State(app): State<AppState<N>>,
) -> Result<Json<Option<InvitationReport>>, ApiProblem> {
    Ok(Json(invitations(&app)?.end()))
}
