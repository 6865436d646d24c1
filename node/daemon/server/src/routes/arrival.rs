//! `/v1/transfers`: says how much of some blobs has arrived on a device.

use super::blobs;
use crate::route_table::RouteTable;
use crate::state::AppState;
use axum::Json;
use axum::extract::{Query, State, rejection::QueryRejection};
use rc_node_engine::handle::NodeApi;
use rc_node_model::api::{ArrivalQuery, ArrivalView, DeviceNames};
use rc_node_model::problem::{ApiProblem, ErrorCode};
use rc_node_model::routes;
use rc_node_store::blobs::ARRIVAL_BLOBS_MAX;
use rc_scheduler::DeviceId;

pub(super) fn register<N: NodeApi>(table: &mut RouteTable<N>) {
    table.add(routes::ARRIVAL, arrival::<N>);
}

async fn arrival<N: NodeApi>(
    State(app): State<AppState<N>>,
    query: Result<Query<ArrivalQuery>, QueryRejection>,
) -> Result<Json<ArrivalView>, ApiProblem> {
    let invalid = |why: String| ApiProblem::new(ErrorCode::InvalidRequest, why);
    let Query(query) = query?;
    let store = blobs::of(&app)?;
    let hashes: Vec<_> = query.blobs.split(',').map(blobs::read_hash).collect::<Result<_, _>>()?;
    if hashes.len() > ARRIVAL_BLOBS_MAX {
        return Err(invalid(format!("blobs has {} entries; the limit is {ARRIVAL_BLOBS_MAX}", hashes.len())));
    }

    let device = query.device_id.map(|id| id.parse::<DeviceId>()).transpose();
    let device = device.map_err(|error| invalid(format!("device_id: {error}")))?;
    let here = store.arrival(&hashes).await;
    let names = app.names().await;
    let peer = match device {
        Some(device) if device == app.node().status().await?.id => None,
        Some(device) => {
            let why = || format!("{} does not answer", names.name(device));
            let there = store.arrival_at(device, &hashes).await;
            Some((device, there.ok_or_else(|| ApiProblem::new(ErrorCode::Timeout, why()))?))
        }
        None if here.bytes_done < here.bytes => None,
        None => store.furthest_receiver(&hashes).await,
    };

    let named = peer.map(|(device, _)| (names.name(device), device.to_string()));
    Ok(Json(ArrivalView::new(named, peer.map_or(here, |(_, there)| there))))
}
