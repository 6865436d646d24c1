//! `POST /v1/name`: renames this device.

use super::policy::body;
use crate::api::model::{Invalid, parse_json};
use crate::api::problem::{Code, Problem};
use crate::api::state::App;
use crate::device::name::read_name;
use crate::node::api::NodeApi;
use axum::Json;
use axum::body::Body;
use axum::extract::State;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// How often, and how many times, this device looks whether its own lists show the new name.
const LOOK_EVERY: Duration = Duration::from_millis(50);
const LOOKS_MAX: u32 = 60;

/// The new name of a device.
#[derive(Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub(crate) struct Rename {
    pub(crate) name: String,
}

/// The name of this device.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct Named {
    pub(crate) name: String,
    /// The name from the next start on, if a setting decides that it is another one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) name_at_next_start: Option<String>,
    /// This setting.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) decided_by: Option<String>,
}

pub(super) async fn rename<N: NodeApi>(State(app): State<App<N>>, from: Body) -> Result<Json<Named>, Problem> {
    let own = app.node().name().ok_or_else(|| Problem::new(Code::NoRoute, "this node cannot be renamed"))?;
    let Rename { name } = parse_json(&body(from).await?)?;
    let name = read_name(&name).map_err(|error| Invalid::new("name", error.to_string()))?;
    let (saved, new) = (own.clone(), name.clone());
    let saved = tokio::task::spawn_blocking(move || saved.change(&new)).await.map_err(std::io::Error::other);
    saved.and_then(|saved| saved).map_err(|error| {
        let problem = Problem::new(Code::Storage, format!("cannot save the name: {error}"));
        problem.hint("free some space on this device, and check that the node may write to its data directory")
    })?;
    // So that the next command here does not find the old name.
    for _ in 0..LOOKS_MAX {
        match app.node().peers().await {
            Ok(peers) if peers.iter().any(|peer| peer.me && peer.name() != name) => {
                tokio::time::sleep(LOOK_EVERY).await;
            }
            _ => break,
        }
    }
    app.forget_names().await;
    let (name_at_next_start, decided_by) = own.returns_to().unzip();
    Ok(Json(Named { name, name_at_next_start, decided_by }))
}
