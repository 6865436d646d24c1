//! `rm`, `blob prune` and `blob ls --all`: show and free the blob stores of all devices.

use crate::args::RmArgs;
use crate::error::{CliError, ExitKind};
use crate::output::{FormatPrinter, OutputFormat, OutputStyle, StyledCell, TableRow};
use crate::progress::ProgressReporter;
use crate::session::{NodePaths, NodeSession};
use rc_node_base::units::show_size;
use rc_node_model::api::{HoldingView, RemoveRequest, StoreView, StoresView, UnreachedReason};
use rc_node_model::health::kept_words;
use rc_node_model::routes::{PRUNE_STORES, PruneQuery, REMOVE_FILES, STORES, StoresQuery};
use serde::Serialize;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::io::Stdout;

/// Characters of a hash in the narrow table.
const HASH_CHARS: usize = 12;

pub(super) async fn rm(place: &NodePaths, args: RmArgs) -> Result<u8, CliError> {
    let body = serde_json::to_vec(&RemoveRequest { ids: args.ids }).expect("it has only strings");
    let view = NodeSession::daemon(place).await?.client.call(REMOVE_FILES.call().body(body)).await?;
    let mut out = FormatPrinter::stdout(args.output.output);
    match out.format() {
        OutputFormat::Json | OutputFormat::Jsonl => out.json(&view)?,
        OutputFormat::Id => out.text(&view.ids.iter().map(|id| format!("{id}\n")).collect::<String>())?,
        OutputFormat::Table | OutputFormat::Wide => {
            out.text(&match view.tasks {
                0 => "found no files to remove\n".to_owned(),
                1 => "removed the files of 1 task\n".to_owned(),
                tasks => format!("removed the files of {tasks} tasks\n"),
            })?;
            let note = |store: &StoreView| match store.shared {
                Some(shared @ 1..) => {
                    format!("{} stay: other tasks use them, or they have just arrived", show_size(shared))
                }
                _ => String::new(),
            };
            let later = if view.tasks == 0 { ["", ""] } else { [ON_RETURN, ON_UPGRADE] };
            print_devices(&mut out, &view.stores, note, later)?;
        }
    }
    if view.unknown_tasks > 0 {
        let what = format!("the files of {} tasks were not removed", view.unknown_tasks);
        let hint = "repeat the command when more devices are online";
        return Err(CliError::new(ExitKind::SomeFailed, what, "no device that answered knows these tasks", hint));
    }
    Ok(exit_code(&view.stores))
}

const ON_RETURN: &str = "; it removes the files when it returns";
const ON_UPGRADE: &str = "; it removes the files when it is upgraded";

pub(super) async fn prune(place: &NodePaths, dry_run: bool, format: OutputFormat) -> Result<u8, CliError> {
    let call = PRUNE_STORES.call().query(&PruneQuery { dry_run });
    let view = NodeSession::daemon(place).await?.client.call(call).await?;
    let mut out = FormatPrinter::stdout(format);
    if matches!(format, OutputFormat::Json | OutputFormat::Jsonl) {
        out.json(&view)?;
        return Ok(exit_code(&view));
    }
    print_devices(&mut out, &view, kept_words, ["", ""])?;
    let mut progress = ProgressReporter::stderr();
    if dry_run {
        progress.notice("nothing was deleted; FREED is what `rc-node blob prune` would free");
    }
    if view.devices.iter().any(|store| store.results > 0) {
        progress.notice("results stay: `rc-node blob ls --all` names their tasks, and `rc-node rm TASK` frees them");
    }
    Ok(exit_code(&view))
}

pub(super) async fn list(place: &NodePaths, limit: Option<usize>, format: OutputFormat) -> Result<u8, CliError> {
    let view = NodeSession::daemon(place).await?.client.call(STORES.call().query(&StoresQuery { limit })).await?;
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
    print_devices(&mut out, &view, note, ["", ""])?;
    Ok(ExitKind::Ok.code())
}

/// Offline and old devices are no error: a cluster of old devices almost always has some.
fn exit_code(view: &StoresView) -> u8 {
    let has_failed = view.unreached.iter().any(|store| store.reason == UnreachedReason::Failed);
    if has_failed { ExitKind::SomeFailed } else { ExitKind::Ok }.code()
}

/// Prints a line for each device. `later` continues the notes of offline and of old devices.
fn print_devices(
    out: &mut FormatPrinter<Stdout>,
    view: &StoresView,
    note: impl Fn(&StoreView) -> String,
    later: [&str; 2],
) -> Result<(), CliError> {
    let reached = view.devices.iter().map(|store| DeviceRow {
        name: &store.device,
        id: &store.device_id,
        sizes: [store.freed, Some(store.used), Some(store.max_bytes)],
        note: note(store),
    });
    let unreached = view.unreached.iter().map(|store| {
        let note = match store.reason {
            UnreachedReason::Offline => format!("offline{}", later[0]),
            UnreachedReason::TooOld => format!("its rc-node is too old for this{}", later[1]),
            UnreachedReason::Failed => format!("failed: {}", store.error.as_deref().unwrap_or_default()),
        };
        DeviceRow { name: &store.device, id: &store.device_id, sizes: [None; 3], note }
    });
    out.list(&reached.chain(unreached).collect::<Vec<_>>())
}

#[derive(Serialize)]
struct DeviceRow<'a> {
    name: &'a str,
    id: &'a str,
    sizes: [Option<u64>; 3],
    note: String,
}

impl TableRow for DeviceRow<'_> {
    const HEAD: (&'static [&'static str], &'static [&'static str]) =
        (&["DEVICE", "FREED", "USED", "LIMIT", "NOTE"], &["ID"]);
    fn id(&self) -> String {
        self.id.to_owned()
    }
    fn cells(&self, _: &OutputStyle) -> Vec<StyledCell> {
        let [freed, used, limit] = self.sizes.map(|bytes| StyledCell::some(bytes.map(show_size)));
        vec![StyledCell::new(self.name), freed, used, limit, StyledCell::new(&self.note), StyledCell::new(self.id)]
    }
}

#[derive(Serialize)]
struct HoldingRow<'a> {
    holding: &'a HoldingView,
    devices: Vec<&'a str>,
}

impl TableRow for HoldingRow<'_> {
    const HEAD: (&'static [&'static str], &'static [&'static str]) =
        (&["SIZE", "NAME", "WHY", "TASK", "BATCH", "DEVICES"], &["BLOB"]);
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
