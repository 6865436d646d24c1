//! `retry`: retries tasks that ended without a result; they keep their ids.

use crate::args::CancelArgs;
use crate::error::{CliError, ExitKind};
use crate::output::FormatPrinter;
use crate::session::{NodePaths, NodeSession};
use rc_node_model::routes::RETRY;

pub(super) async fn retry(place: &NodePaths, args: CancelArgs) -> Result<u8, CliError> {
    let mut session = NodeSession::daemon(place).await?;
    let (mut done, mut failed) = (Vec::new(), Vec::new());
    for id in &args.ids {
        match session.client.call(RETRY.of(id)).await {
            Ok(view) => done.push(view),
            Err(error) => failed.push(CliError::from(error)),
        }
    }
    let mut output = FormatPrinter::stdout(args.output.output);
    match (&done[..], failed.pop()) {
        ([one], None) => output.one(one)?,
        ([], Some(error)) if failed.is_empty() => return Err(error),
        (_, last) => {
            output.list(&done)?;
            failed.iter().chain(&last).for_each(CliError::print);
            return Ok(match (done.is_empty(), last) {
                (_, None) => ExitKind::Ok.code(),
                (true, Some(error)) => error.exit.code(),
                (false, Some(_)) => ExitKind::SomeFailed.code(),
            });
        }
    }
    Ok(ExitKind::Ok.code())
}
