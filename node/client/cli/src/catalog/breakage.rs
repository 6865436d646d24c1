//! Names the schedules, services and secrets that a command is about to break, and asks at a terminal whether it may.

use crate::client::{ApiClient, ClientError};
use crate::dialog::StderrDialog;
use crate::error::{CliError, ExitKind};
use rc_node_client::UserDialog;
use rc_node_model::routes::{BREAKAGE, BreakageQuery};

/// The removal of a device.
pub(crate) fn of_device(device: &str) -> BreakageQuery {
    BreakageQuery { device: Some(device.to_owned()), ..BreakageQuery::default() }
}

/// Prints what a removal would break, and returns whether there is anything.
pub(crate) async fn tell(client: &mut ApiClient, removal: &BreakageQuery) -> bool {
    let broken = match client.call(BREAKAGE.call().query(removal)).await {
        Ok(broken) => broken,
        // The command itself reports a wrong name.
        Err(ClientError::Problem(problem)) if problem.status < 500 => return false,
        Err(error) => {
            StderrDialog.notice(&format!("cannot find out what this would break: {error}"));
            return true;
        }
    };

    broken.iter().for_each(|it| StderrDialog.notice(&it.text));
    if let Some(secret) = broken.iter().find(|it| it.kind == "secret") {
        let share = format!("rc-node secret share {} --for DEVICE", secret.name);
        StderrDialog.notice(&format!("to keep a secret, first give it to another device: {share}"));
    }
    !broken.is_empty()
}

/// The same, and fails unless the user agrees. A script goes on.
pub(crate) async fn confirm(client: &mut ApiClient, removal: &BreakageQuery) -> Result<(), CliError> {
    if tell(client, removal).await { ask() } else { Ok(()) }
}

/// Fails if the user says no at a terminal.
pub(crate) fn ask() -> Result<(), CliError> {
    if StderrDialog.confirm("Go on?") == Some(false) {
        return Err(CliError::new(ExitKind::Failed, "nothing was changed", "", ""));
    }
    Ok(())
}
