//! Decides who belongs to the cluster: `/v1/leave`, `/v1/certify`, and `/v1/peers/{device}/` with `forget`, `revoke`,
//! `approve` and `role`.

use super::policy::{body, named};
use crate::route_table::RouteTable;
use crate::state::AppState;
use axum::Json;
use axum::body::Body;
use axum::extract::rejection::QueryRejection;
use axum::extract::{Path, Query, State};
use rc_node_engine::node::api::NodeApi;
use rc_node_engine::node::membership::{MembershipError, MembershipRegistrar, PropagationStatus};
use rc_node_model::api::{DeviceNames, InvalidRequest, distinct, parse_json};
use rc_node_model::problem::{ApiProblem, ErrorCode};
use rc_node_model::reports::{LeaveProgress, PeerReport};
use rc_node_model::routes::{
    self, CertifiedView, CertifyRequest, ForgottenDevice, LeaveQuery, MemberChangeRequest, MembershipUpdate,
};
use rc_node_model::states::DeviceState;
use rc_scheduler::{DeviceId, Role, shell_word};
use serde::de::DeserializeOwned;
use std::collections::{BTreeSet, HashMap};

pub(super) fn register<N: NodeApi>(table: &mut RouteTable<N>) {
    table.add(routes::CERTIFY, certify::<N>);
    table.add(routes::REVOKE, revoke::<N>);
    table.add(routes::APPROVE, approve::<N>);
    table.add(routes::SET_ROLE, role::<N>);
    table.add(routes::LEAVE, leave::<N>);
    table.add(routes::FORGET, forget::<N>);
}

pub(super) async fn forget<N: NodeApi>(
    State(app): State<AppState<N>>,
    Path(device): Path<String>,
) -> Result<Json<ForgottenDevice>, ApiProblem> {
    let (id, name, me) = named(&app, &device).await?;
    if me {
        let problem = ApiProblem::new(ErrorCode::DeviceOnline, "it is this device");
        return Err(problem.hint("to take this device out of the cluster, run `rc-node leave`"));
    }
    let peers = app.node().peers().await?;
    if peers.iter().any(|peer| peer.id == id && DeviceState::answers(peer.state)) {
        let problem = ApiProblem::new(ErrorCode::DeviceOnline, format!("{} is online", shell_word(&name)));
        return Err(problem.hint("run `rc-node leave` on that device: it hands its tasks over first"));
    }
    match app.node().registrar().filter(|registrar| registrar.is_certified()) {
        Some(registrar) => {
            let let_in = registrar.roles().into_iter().filter(|(_, (_, by))| *by == Some(id)).map(|(kept, _)| kept);
            registrar.revoke(id, &let_in.collect(), None).await?;
        }
        None => app.node().forget(id).await?,
    }
    Ok(Json(ForgottenDevice { id: id.to_string(), name }))
}

/// Begins to leave, and reports what is still missing. The client repeats this until nothing is, and then stops the
/// node.
pub(super) async fn leave<N: NodeApi>(
    State(app): State<AppState<N>>,
    query: Result<Query<LeaveQuery>, QueryRejection>,
) -> Result<Json<LeaveProgress>, ApiProblem> {
    let Query(LeaveQuery { force }) = query?;
    Ok(Json(app.node().leave(force).await?))
}

fn registrar<N: NodeApi>(app: &AppState<N>) -> Result<&MembershipRegistrar, ApiProblem> {
    app.node().registrar().ok_or_else(|| ApiProblem::new(ErrorCode::NoRoute, "this node cannot change the membership"))
}

async fn read<T: DeserializeOwned + Default>(from: Body) -> Result<T, ApiProblem> {
    match body(from).await?.trim_ascii() {
        b"" => Ok(T::default()),
        text => Ok(parse_json(text)?),
    }
}

async fn ids<N: NodeApi>(app: &AppState<N>, names: &[String]) -> Result<BTreeSet<DeviceId>, ApiProblem> {
    let mut ids = BTreeSet::new();
    for name in names {
        ids.insert(named(app, name).await?.0);
    }
    Ok(ids)
}

/// The devices by name, as `rc-node peers` shows them.
struct DeviceLabels(HashMap<DeviceId, String>);

impl DeviceNames for DeviceLabels {
    fn name(&self, device: DeviceId) -> String {
        self.0.get(&device).cloned().unwrap_or_else(|| device.to_string())
    }
}

async fn names<N: NodeApi>(app: &AppState<N>) -> Result<DeviceLabels, ApiProblem> {
    let peers = app.node().peers().await?;
    Ok(DeviceLabels(distinct(peers.iter().map(|peer| (peer.id, peer.name())))))
}

pub(super) async fn certify<N: NodeApi>(
    State(app): State<AppState<N>>,
    from: Body,
) -> Result<Json<CertifiedView>, ApiProblem> {
    let CertifyRequest { workers, without } = read(from).await?;
    let (mut workers, without) = (ids(&app, &workers).await?, ids(&app, &without).await?);
    let peers = app.node().peers().await?;
    // A phone leaves the house, and may be lost.
    let is_phone = |peer: &&PeerReport| peer.record.as_ref().is_some_and(|at| at.capacity.role == Some(Role::Mobile));
    workers.extend(peers.iter().filter(is_phone).map(|peer| peer.id));
    let members: Vec<_> = peers.iter().map(|peer| peer.id).collect();
    let names = names(&app).await?;
    let phrase =
        registrar(&app)?.certify(&members, &workers, &without).await.map_err(|error| explain(error, &names))?;
    Ok(Json(CertifiedView { phrase: phrase.to_string() }))
}

/// `POST /v1/peers/{device}/{change}`, where the change is `revoke`, `approve` or `role`.
async fn change<N: NodeApi>(
    app: &AppState<N>,
    device: &str,
    from: Body,
    what: &str,
) -> Result<Json<MembershipUpdate>, ApiProblem> {
    let MemberChangeRequest { keep, role, phrase } = read(from).await?;
    let names = names(app).await?;
    // A device that was revoked is not listed any more, but has an id.
    let id = match device.parse() {
        Ok(id) => id,
        Err(_) => named(app, device).await?.0,
    };
    let phrase = super::invitations::phrase(phrase.as_deref())?;
    let registrar = registrar(app)?;
    let told = match what {
        "revoke" => registrar.revoke(id, &ids(app, &keep).await?, phrase.as_ref()).await,
        "approve" => registrar.approve(id, phrase.as_ref()).await,
        _ => {
            let role = role.ok_or_else(|| InvalidRequest::new("role", "must be given"))?;
            registrar.set_role(id, super::invitations::role(Some(&role))?, phrase.as_ref()).await
        }
    };
    let PropagationStatus { heard, not_yet } = told.map_err(|error| explain(error, &names))?;
    let list = |devices: BTreeSet<DeviceId>| devices.into_iter().map(|device| names.name(device)).collect();
    Ok(Json(MembershipUpdate { id: id.to_string(), name: names.name(id), heard: list(heard), not_yet: list(not_yet) }))
}

pub(super) async fn revoke<N: NodeApi>(
    State(app): State<AppState<N>>,
    Path(device): Path<String>,
    from: Body,
) -> Result<Json<MembershipUpdate>, ApiProblem> {
    change(&app, &device, from, "revoke").await
}

pub(super) async fn approve<N: NodeApi>(
    State(app): State<AppState<N>>,
    Path(device): Path<String>,
    from: Body,
) -> Result<Json<MembershipUpdate>, ApiProblem> {
    change(&app, &device, from, "approve").await
}

pub(super) async fn role<N: NodeApi>(
    State(app): State<AppState<N>>,
    Path(device): Path<String>,
    from: Body,
) -> Result<Json<MembershipUpdate>, ApiProblem> {
    change(&app, &device, from, "role").await
}

/// The same error with the name of the device that it is about.
fn explain(error: MembershipError, names: &DeviceLabels) -> ApiProblem {
    let (MembershipError::Away(device) | MembershipError::Silent(device) | MembershipError::Busy(device)) = error
    else {
        return error.into();
    };
    let text = error.to_string().replace(&device.to_string(), &names.name(device));
    ApiProblem { detail: text.into(), ..ApiProblem::from(error) }
}
