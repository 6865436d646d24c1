//! Registers WebAssembly modules as task types. A registration is an open task of a type that no device runs: so it is
//! stored on as many disks as any task, outlives the device where it was made, and keeps the module's blob. Cancelling
//! that task removes the name. Any device that accepts a task of a registered type turns it into a `wasm` task
//! (`api/registered.rs`).

use super::blob;
use crate::api::model::{BUILT_IN_TYPES, MODULE_KEPT_AS, PeerView, Registered, check_type};
use crate::base::near::nearest;
use crate::cli::error::{CliError, Exit};
use crate::cli::progress::Progress;
use crate::cli::session::{Place, Session};
use crate::cli::watch::waits_for_device;
use crate::model::routes::{CANCEL, PEERS, SUBMIT, TASKS, TaskListQuery};
use crate::model::task_types::is_type_name;
use crate::plan::request::TaskRequest;
use crate::plan::request::blob::BlobRequest;
use serde_json::json;
use serde_json::value::to_raw_value;
use std::collections::BTreeSet;
use std::path::Path;

/// Names stored as tasks of type `kept_as`, each with its task's id; newest first.
pub(super) async fn names(session: &mut Session, kept_as: &str) -> Result<Vec<(String, String)>, CliError> {
    let query = TaskListQuery { open_of: Some(kept_as.to_owned()), limit: Some(1_000), ..TaskListQuery::default() };
    let open = session.client.call(TASKS.call().query(&query)).await?;
    let mut names: Vec<_> = open
        .into_iter()
        .filter(|task| waits_for_device(&task.status))
        .filter_map(|task| Some((task.name?, task.task_id)))
        .collect();
    names.sort_by(|a, b| b.1.cmp(&a.1));
    Ok(names)
}

pub(super) async fn register(
    place: &Place,
    name: String,
    file: &Path,
    function: Option<String>,
    params: Vec<String>,
) -> Result<u8, CliError> {
    if !is_type_name(&name) {
        let hint = "use English letters, digits and _ - . :, at most 64 characters";
        return Err(CliError::usage(format!("{name:?} is not a valid name for a task type"), hint));
    }
    let params: Vec<_> = params.iter().map(|name| name.trim().to_owned()).collect();
    let mut session = Session::daemon(place).await?;
    let peers = session.client.call(PEERS.call()).await?;
    let taken = |peer: &PeerView| peer.task_types.contains(&name);
    if BUILT_IN_TYPES.contains(&name.as_str()) || name == MODULE_KEPT_AS || peers.iter().any(taken) {
        return Err(CliError::usage(format!("the task type {name:?} already exists"), "choose another name"));
    }
    let mut begin = [0; 4];
    let mut module = std::fs::File::open(file).map_err(|error| CliError::file("read", file.display(), &error))?;
    if std::io::Read::read_exact(&mut module, &mut begin).is_err() || begin != *b"\0asm" {
        let hint = "compile the module first, e.g. cargo build --target wasm32-wasip1, or wat2wasm FILE";
        return Err(CliError::usage(format!("{} is not a WebAssembly module", file.display()), hint));
    }
    let mut whole = std::io::Read::chain(&begin[..], module);
    place.launcher.check_module(&mut whole, function.as_deref(), params.len()).map_err(|why| {
        let hint =
            "name a function of the module with --function, and a field for each of its parameters with --params";
        CliError::new(Exit::Usage, format!("{} cannot be registered like this", file.display()), why, hint)
    })?;
    let module = blob::put(place, file).await?.blob;
    let older = names(&mut session, MODULE_KEPT_AS).await?;
    let no_hash = |_| CliError::new(Exit::Failed, "cannot store the module", format!("{module:?} is not a hash"), "");
    let task = TaskRequest {
        name: Some(name.clone()),
        blobs: vec![BlobRequest::Hash(module.parse().map_err(no_hash)?)],
        metadata: to_raw_value(&Registered { module: module.clone(), function, params }).ok(),
        ..TaskRequest::new(MODULE_KEPT_AS, &json!({}))
    };
    let kept = session.client.call(SUBMIT.call().body(json!(task).to_string().into_bytes())).await?;
    forget(&mut session, older.into_iter().filter(|(known, _)| *known == name)).await?;
    let mut progress = Progress::stderr();
    progress.notice(&format!("registered {name} (module {module}), stored on {}", kept.ack_devices.join(", ")));
    Ok(Exit::Ok.code())
}

pub(super) async fn unregister(place: &Place, name: &str) -> Result<u8, CliError> {
    let mut session = Session::daemon(place).await?;
    let all = names(&mut session, MODULE_KEPT_AS).await?;
    if !all.iter().any(|(known, _)| known == name) {
        let what = format!("no module is registered as {name:?}");
        return Err(unknown_name(what, name, &all, "rc-node task types"));
    }
    forget(&mut session, all.into_iter().filter(|(known, _)| known == name)).await?;
    Ok(Exit::Ok.code())
}

/// The error for a name that is not among `names`. `list` is the command that lists them.
pub(super) fn unknown_name(what: String, typed: &str, names: &[(String, String)], list: &str) -> CliError {
    let hint = match nearest(typed, names.iter().map(|(name, _)| name.as_str())) {
        Some(meant) => format!("did you mean {meant:?}?"),
        None => format!("`{list}` lists them"),
    };
    CliError::new(Exit::NotFound, what, String::new(), hint)
}

/// The task types that devices offer, and the registered ones.
pub(super) async fn known_types(session: &mut Session) -> Result<BTreeSet<String>, CliError> {
    let peers = session.client.call(PEERS.call()).await?;
    let registered = names(session, MODULE_KEPT_AS).await?.into_iter().map(|(name, _)| name);
    Ok(peers.into_iter().flat_map(|peer| peer.task_types).chain(registered).collect())
}

/// Says so if nothing can be found because the type in a filter is mistyped.
pub(super) async fn notice_mistyped(session: &mut Session, task_type: Option<&str>) -> Result<(), CliError> {
    let Some(typed) = task_type.filter(|typed| !BUILT_IN_TYPES.contains(typed)) else { return Ok(()) };
    let known = known_types(session).await?;
    if !known.contains(typed)
        && let Err(error) = check_type(typed, known.iter().map(String::as_str))
    {
        Progress::stderr().notice(&error.message);
    }
    Ok(())
}

pub(super) async fn forget(
    session: &mut Session,
    names: impl Iterator<Item = (String, String)>,
) -> Result<(), CliError> {
    for (_, task) in names {
        session.client.call(CANCEL.of(&task)).await?;
    }
    Ok(())
}
