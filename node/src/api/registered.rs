//! Replaces registered task types in requests with runs of their WebAssembly modules. A registered name is an open task
//! of a type that no device runs, so it is stored like any task and means the same on every device and for every kind
//! of request.

use super::model::{BUILT_IN_TYPES, Invalid, TaskRequest, check_type, is_keeper};
use super::problem::Problem;
use super::state::App;
use crate::node::api::NodeApi;

/// Replaces requests for registered types. A type that some device offers under the same name takes precedence.
pub(super) async fn resolve<N: NodeApi>(
    app: &App<N>,
    requests: &mut [TaskRequest],
    at: &(dyn Fn(Invalid, usize) -> Invalid + Sync),
) -> Result<(), Problem> {
    let foreign = |request: &TaskRequest| {
        let name = request.task_type();
        !BUILT_IN_TYPES.contains(&name) && !is_keeper(name)
    };
    if !requests.iter().any(foreign) {
        return Ok(());
    }
    let offered = app.names().await;
    let unknown = |request: &TaskRequest| foreign(request) && !offered.offers(request.task_type());
    if !requests.iter().any(unknown) {
        return Ok(());
    }
    let modules = app.lookup().modules(app.node()).await?;
    for (index, request) in requests.iter_mut().enumerate().filter(|(_, request)| unknown(request)) {
        if let Some(registered) = modules.get(request.task_type()) {
            request.run_module(registered).map_err(|error| at(error, index))?;
        } else {
            let offered = offered.types().chain(modules.keys().map(String::as_str));
            check_type(request.task_type(), offered).map_err(|error| at(error, index))?;
        }
    }
    Ok(())
}
