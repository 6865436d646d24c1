//! `history`: prints every recorded fact of a task.

use crate::args::{IdArgs, TaskSelection};
use crate::error::{CliError, ExitKind};
use crate::output::{FormatPrinter, OutputFormat};
use crate::session::{NodePaths, NodeSession};
use rc_node_model::api::HistoryView;
use rc_node_model::reasons::{AttemptEnd, ReasonKind};
use rc_node_model::routes::HISTORY;
use std::collections::BTreeSet;

pub(crate) async fn history(paths: &NodePaths, args: IdArgs) -> Result<u8, CliError> {
    let mut session = NodeSession::daemon(paths).await?;
    let id = crate::follow::job::one_task(&mut session, &args.id, TaskSelection::Failed).await?;
    let rows = session.client.call(HISTORY.of(&id)).await?;

    let mut printer = FormatPrinter::stdout(args.output.output);
    let rows = if printer.format() == OutputFormat::Table { fold_refusals(rows) } else { rows };
    printer.list(&rows)?;
    Ok(ExitKind::Ok.code())
}

fn is_refusal(row: &HistoryView) -> bool {
    row.cause.as_ref().is_some_and(|cause| matches!(cause.kind(), ReasonKind::AttemptEnded { how: AttemptEnd::Busy }))
}

/// Replaces each series of leases that busy devices have refused with one row.
fn fold_refusals(rows: Vec<HistoryView>) -> Vec<HistoryView> {
    let refused = BTreeSet::from_iter(rows.iter().filter(|row| is_refusal(row)).filter_map(|row| row.epoch));
    let is_of_refused_lease = |row: &HistoryView| row.epoch.is_some_and(|epoch| refused.contains(&epoch));

    let mut folded = Vec::new();
    for series in rows.chunk_by(|row, next| is_of_refused_lease(row) && is_of_refused_lease(next)) {
        let refusals = Vec::from_iter(series.iter().filter(|row| is_refusal(row)));
        let [first, _, ..] = refusals[..] else {
            folded.extend_from_slice(series);
            continue;
        };

        let devices = BTreeSet::from_iter(refusals.iter().filter_map(|row| row.device.as_deref()));
        folded.push(HistoryView {
            device: Some(Vec::from_iter(devices).join(", ")),
            text: format!("given back {} times: the device was busy", refusals.len()),
            cause: None,
            ..first.clone()
        });
    }
    folded
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn row(fact: &str, epoch: u64, device: &str) -> HistoryView {
        let row = json!({"fact": fact, "epoch": epoch, "device": device, "text": fact, "superseded": false});
        serde_json::from_value(row).unwrap()
    }

    fn refused(epoch: u64, device: &str) -> [HistoryView; 2] {
        let cause = Some(ReasonKind::AttemptEnded { how: AttemptEnd::Busy }.into());
        [row("leased", epoch, "attic"), HistoryView { cause, ..row("closed", epoch, device) }]
    }

    #[test]
    fn a_series_of_refusals_is_one_row_and_a_single_one_stays() {
        let mut rows = Vec::from_iter((1..=37).flat_map(|epoch| refused(epoch, ["barn", "pi"][epoch as usize % 2])));
        rows.extend([row("leased", 38, "attic"), row("closed", 38, "pi")]);
        rows.extend(refused(39, "pi"));

        let folded = fold_refusals(rows);
        let texts = Vec::from_iter(folded.iter().map(|row| row.text.as_str()));
        assert_eq!(texts, ["given back 37 times: the device was busy", "leased", "closed", "leased", "closed"]);
        assert_eq!(folded[0].device.as_deref(), Some("barn, pi"));
    }
}
