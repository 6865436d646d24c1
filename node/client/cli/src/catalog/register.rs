//! Registers WebAssembly modules as task types, in the catalog. Any device that accepts a task of a registered type turns
//! it into a `wasm` task.

use super::{breakage, upload};
use crate::catalog;
use crate::error::{CliError, ExitKind};
use crate::progress::ProgressReporter;
use crate::session::{NodePaths, NodeSession};
use rc_node_model::api::{BUILT_IN_TYPES, PeerView, RegisteredModule, check_type};
use rc_node_model::catalog::{CatalogKind, ModuleKind, NewEntry};
use rc_node_model::routes::{BreakageQuery, PEERS};
use rc_node_model::task_types::is_type_name;
use std::collections::BTreeSet;
use std::path::Path;

pub(crate) async fn register(
    paths: &NodePaths,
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
    let mut session = NodeSession::daemon(paths).await?;
    let peers = session.client.call(PEERS.call()).await?;
    let taken = |peer: &PeerView| peer.task_types.contains(&name);
    if BUILT_IN_TYPES.contains(&name.as_str()) || name == ModuleKind::TASK_TYPE || peers.iter().any(taken) {
        return Err(CliError::usage(format!("the task type {name:?} already exists"), "choose another name"));
    }

    let mut begin = [0; 4];
    let mut module = std::fs::File::open(file).map_err(|error| CliError::file("read", file.display(), &error))?;
    if std::io::Read::read_exact(&mut module, &mut begin).is_err() || begin != *b"\0asm" {
        let hint = "compile the module first, e.g. cargo build --target wasm32-wasip1, or wat2wasm FILE";
        return Err(CliError::usage(format!("{} is not a WebAssembly module", file.display()), hint));
    }

    let mut whole = std::io::Read::chain(&begin[..], module);
    paths.launcher.check_module(&mut whole, function.as_deref(), params.len()).map_err(|why| {
        let hint =
            "name a function of the module with --function, and a field for each of its parameters with --params";
        CliError::new(ExitKind::Usage, format!("{} cannot be registered like this", file.display()), why, hint)
    })?;

    let module = upload::put(paths, file).await?.blob;
    let metadata = &RegisteredModule { module: module.clone(), function, params };
    let entry = NewEntry::<ModuleKind> { name: &name, metadata, payload: &(), blobs: std::slice::from_ref(&module) };
    let kept = catalog::put(&mut session, &entry).await?;
    let mut progress = ProgressReporter::stderr();
    progress.notice(&format!("registered {name} (module {module}), stored on {}", kept.ack_devices.join(", ")));
    Ok(ExitKind::Ok.code())
}

pub(crate) async fn unregister(paths: &NodePaths, name: &str) -> Result<u8, CliError> {
    let mut session = NodeSession::daemon(paths).await?;
    let missing = format!("no module is registered as {name:?}");
    let (history, _) = catalog::find::<ModuleKind>(&mut session, name, missing).await?;
    let removal = BreakageQuery { task_type: Some(name.to_owned()), ..BreakageQuery::default() };
    breakage::confirm(&mut session.client, &removal).await?;
    catalog::remove::<ModuleKind>(&mut session, name, &history).await?;
    Ok(ExitKind::Ok.code())
}

/// The task types that devices offer, and the registered ones.
pub(crate) async fn known_types(session: &mut NodeSession) -> Result<BTreeSet<String>, CliError> {
    let peers = session.client.call(PEERS.call()).await?;
    let registered = catalog::list::<ModuleKind>(session).await?.into_iter().map(|entry| entry.name);
    Ok(peers.into_iter().flat_map(|peer| peer.task_types).chain(registered).collect())
}

/// Says so if nothing can be found because the type in a filter is mistyped.
pub(crate) async fn notice_mistyped(session: &mut NodeSession, task_type: Option<&str>) -> Result<(), CliError> {
    let Some(typed) = task_type.filter(|typed| !BUILT_IN_TYPES.contains(typed)) else { return Ok(()) };
    let known = known_types(session).await?;
    if !known.contains(typed)
        && let Err(error) = check_type(typed, known.iter().map(String::as_str))
    {
        ProgressReporter::stderr().notice(&error.message);
    }
    Ok(())
}
