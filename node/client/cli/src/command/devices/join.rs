//! `join`: makes this device a member of another cluster.

use crate::args::JoinArgs;
use crate::command::shared::membership::joining::{JoinMethod, JoinOutcome, enter, from_stdin, meet_members, read};
use crate::error::{CliError, ExitKind};
use crate::progress::ProgressReporter;
use crate::session::NodePaths;

pub(crate) async fn join(paths: &NodePaths, args: &JoinArgs) -> Result<u8, CliError> {
    let text = match &args.ticket[..] {
        [] => from_stdin()?,
        [dash] if dash == "-" => from_stdin()?,
        words => words.join(" "),
    };

    let method = read(&text)?;
    let is_ticket = matches!(method, JoinMethod::Ticket(_));
    let what = if is_ticket {
        "the ticket is saved; the device joins when you start its node"
    } else {
        "joined; now start the node"
    };

    let notice = match enter(paths, args, method).await? {
        JoinOutcome::Saved { runs_tasks: true } => format!(
            "{what}: {0} allow command,software; {0} start\n\
             `command` lets the device run commands, and `software` lets it install what they ask for with --with",
            paths.start()
        ),
        JoinOutcome::Saved { .. } => format!("{what}: {} start\nit may submit tasks, but runs none", paths.start()),
        JoinOutcome::Restarted => format!("joined; this device is in a cluster with {}", meet_members(paths).await?),
        JoinOutcome::Before => "this device is a member of that cluster already, and its node is running".to_owned(),
    };

    ProgressReporter::stderr().notice(&notice);
    Ok(ExitKind::Ok.code())
}
