//! Lists and prunes the blob stores of all devices.

use super::freed_space::{exit_code, print_devices};
use crate::error::{CliError, ExitKind};
use crate::output::{FormatPrinter, OutputFormat, OutputStyle, StyledCell, TableFit, TableRow};
use crate::progress::ProgressReporter;
use crate::session::{NodePaths, NodeSession};
use rc_node_base::units::show_size;
use rc_node_model::api::{HoldingView, StoreView};
use rc_node_model::health::kept_words;
use rc_node_model::routes::{PRUNE_STORES, PruneQuery, STORES, StoresQuery};
use serde::Serialize;
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// Characters of a hash in the narrow table.
const HASH_CHARS: usize = 12;

pub(crate) async fn prune(paths: &NodePaths, dry_run: bool, format: OutputFormat) -> Result<u8, CliError> {
    let call = PRUNE_STORES.call().query(&PruneQuery { dry_run });
    let view = NodeSession::daemon(paths).await?.client.call(call).await?;
    let mut out = FormatPrinter::stdout(format);
    if matches!(format, OutputFormat::Json | OutputFormat::Jsonl) {
        out.json(&view)?;
        return Ok(exit_code(&view));
    }

    print_devices(&mut out, &view, kept_words, "")?;
    let mut progress = ProgressReporter::stderr();
    if dry_run {
        progress.notice("nothing was deleted; FREED is what `rc-node blob prune` would free");
    }

    if view.devices.iter().any(|store| store.results > 0) {
        progress.notice("results stay: `rc-node blob ls --all` names their tasks, and `rc-node rm TASK` frees them");
    }
    Ok(exit_code(&view))
}

pub(crate) async fn list(paths: &NodePaths, limit: Option<usize>, format: OutputFormat) -> Result<u8, CliError> {
    let view = NodeSession::daemon(paths).await?.client.call(STORES.call().query(&StoresQuery { limit })).await?;
    let mut out = FormatPrinter::stdout(format);
    if matches!(format, OutputFormat::Json | OutputFormat::Jsonl) {
        out.json(&view)?;
        return Ok(ExitKind::Ok.code());
    }

    // Devices that have a blob for the same reason share a row.
    let mut rows = BTreeMap::new();
    for store in &view.devices {
        for holding in &store.blobs {
            let key = (Reverse(holding.bytes), &holding.blob, &holding.reason, &holding.task_id);
            rows.entry(key).or_insert(HoldingRow { holding, devices: Vec::new() }).devices.push(&store.device);
        }
    }

    let mut rows = Vec::from_iter(rows.into_values());
    if format == OutputFormat::Id {
        rows.dedup_by(|one, other| one.holding.blob == other.holding.blob);
        out.list(&rows)?;
        return Ok(ExitKind::Ok.code());
    }

    if !rows.is_empty() {
        out.list(&rows)?;
        out.text("\n")?;
    }

    let note = |store: &StoreView| {
        let more = store.more.filter(|more| *more > 0).map(|more| format!("{more} smaller ones not listed (--limit)"));
        let prunable = (store.prunable > 0).then(|| format!("{} can be pruned", show_size(store.prunable)));
        let parts = [Some(kept_words(store)), prunable, more].into_iter().flatten();
        parts.filter(|part| !part.is_empty()).collect::<Vec<_>>().join("; ")
    };

    print_devices(&mut out, &view, note, "")?;
    Ok(ExitKind::Ok.code())
}

#[derive(Serialize)]
struct HoldingRow<'a> {
    holding: &'a HoldingView,
    devices: Vec<&'a str>,
}

impl TableRow for HoldingRow<'_> {
    const HEAD: (&'static [&'static str], &'static [&'static str]) =
        (&["SIZE", "NAME", "WHY", "TASK", "BATCH", "DEVICES"], &["BLOB"]);
    const FIT: TableFit = TableFit { spare: &["BATCH", "DEVICES"], clipped: &["NAME", "WHY", "DEVICES"] };
    fn id(&self) -> String {
        self.holding.blob.clone()
    }
    fn cells(&self, _: &OutputStyle) -> Vec<StyledCell> {
        let HoldingView { blob, bytes, reason_text, tasks, task_id, batch_id, path, .. } = self.holding;
        let others = if *tasks > 1 { format!(" +{}", tasks - 1) } else { String::new() };
        vec![
            StyledCell::new(show_size(*bytes)),
            StyledCell::new(path.clone().unwrap_or_else(|| blob.chars().take(HASH_CHARS).collect())),
            StyledCell::new(reason_text),
            StyledCell::some(task_id.as_ref().map(|task| format!("{task}{others}"))),
            StyledCell::some(batch_id.as_ref()),
            StyledCell::new(self.devices.join(", ")),
            StyledCell::new(blob),
        ]
    }
}
