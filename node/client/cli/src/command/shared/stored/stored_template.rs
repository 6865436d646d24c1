//! Finds a template in the cluster's catalog.

use crate::catalog;
use crate::error::{CliError, ExitKind};
use crate::session::NodeSession;
use rc_node_model::api::{may_use_secrets, secret_withheld_from};
use rc_node_model::catalog::TemplateKind;
use rc_node_model::routes::{NOT_LIVE, PEERS, SECRETS, TASK};
use serde_json::Value;
use serde_json::value::RawValue;

/// The task that holds the newest template of this name.
pub(crate) async fn find(session: &mut NodeSession, name: &str) -> Result<String, CliError> {
    Ok(catalog::find::<TemplateKind>(session, name, missing(name)).await?.1.to_string())
}

pub(crate) fn missing(name: &str) -> String {
    format!("there is no template {name:?}")
}

/// Fetches a template's flow.
pub(crate) async fn definition(session: &mut NodeSession, task: &str) -> Result<Box<RawValue>, CliError> {
    let kept = session.client.call(TASK.of(task).query(&NOT_LIVE)).await?;
    kept.payload.ok_or_else(|| {
        CliError::new(ExitKind::Failed, "cannot read the template", "it is empty", "add it again: rc-node template add")
    })
}

/// Fetches a flow that this device is going to approve; see [`secret_withheld_from`].
pub(crate) async fn to_run(session: &mut NodeSession, task: &str) -> Result<Box<RawValue>, CliError> {
    let flow = definition(session, task).await?;
    if !may_use_secrets(flow.get()) {
        return Ok(flow);
    }

    let author = session.client.call(TASK.of(task).query(&NOT_LIVE)).await?.acceptor_id.unwrap_or_default();
    let me = session.client.call(PEERS.call()).await?.into_iter().find(|peer| peer.me).map(|peer| peer.id);
    let secrets = session.client.call(SECRETS.call()).await?;
    let Some(secret) = secret_withheld_from(&author, me.as_deref(), &secrets) else {
        return Ok(flow);
    };

    let why = format!("it was stored on a device that may not use {}", secret.name);
    let hint = "read it with `rc-node template show`, and add it again on this device";
    Err(CliError::new(ExitKind::Failed, "the template uses secrets and was not run", why, hint))
}

/// Parses stored JSON; it was checked when it was stored.
pub(crate) fn value(flow: &RawValue) -> Value {
    serde_json::from_str(flow.get()).unwrap_or_default()
}
