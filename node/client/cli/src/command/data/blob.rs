//! `blob`: stores and fetches large files. Streams the data, so that a file need not fit into memory.

use crate::args::{BlobArgs, BlobVerb};
use crate::catalog::upload::put;
use crate::client::download;
use crate::command::shared::stored::stores;
use crate::error::{CliError, ExitKind};
use crate::interrupt::fetched;
use crate::output::{FormatPrinter, OutputFormat};
use crate::progress::ProgressReporter;
use crate::session::{NodePaths, NodeSession};
use crate::stored::{LocalSource, SendOptions, fetch_directory};
use rc_node_base::units::show_size;
use rc_node_client::deliver::{TempDownload, is_stream};
use rc_node_model::api::BlobsView;
use rc_node_model::routes::{BLOBS, BLOBS_LISTED_MAX};
use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use tokio::fs::File;

pub(crate) async fn blob(paths: &NodePaths, args: BlobArgs) -> Result<u8, CliError> {
    match args.verb {
        BlobVerb::Put { file, yes, output } if file.is_dir() && file.as_os_str() != "-" => {
            let options = SendOptions { is_confirmed: yes, is_keyed: false, keeps_links: true };
            let entry = LocalSource::open(paths, &file, options, rc_node_tree::TreeSelection::default())?
                .store(paths, ".".to_owned())
                .await?;
            let mut out = FormatPrinter::stdout(output.output);
            match out.format() {
                OutputFormat::Json | OutputFormat::Jsonl => out.json(&entry)?,
                OutputFormat::Table | OutputFormat::Wide | OutputFormat::Id => {
                    out.text(&format!("{}\n", entry.blob))?
                }
            }
        }
        BlobVerb::Put { file, output, .. } => {
            let view = put(paths, &file).await?;
            let mut out = FormatPrinter::stdout(output.output);
            match out.format() {
                OutputFormat::Json | OutputFormat::Jsonl => out.json(&view)?,
                OutputFormat::Table | OutputFormat::Wide | OutputFormat::Id => out.text(&format!("{}\n", view.blob))?,
            }
        }
        BlobVerb::Get { hash, file } => get(paths, &hash, file).await?,
        BlobVerb::Prune { dry_run, output } => return stores::prune(paths, dry_run, output.output).await,
        BlobVerb::Ls { all: true, limit, output } => return stores::list(paths, limit, output.output).await,
        BlobVerb::Ls { output, .. } => {
            let mut session = NodeSession::daemon(paths).await?;
            let view = session.client.call(BLOBS.call()).await?;
            let mut out = FormatPrinter::stdout(output.output);
            match out.format() {
                OutputFormat::Json | OutputFormat::Jsonl => out.json(&view)?,
                OutputFormat::Id => {
                    out.text(&view.blobs.iter().map(|blob| format!("{}\n", blob.blob)).collect::<String>())?
                }
                OutputFormat::Table | OutputFormat::Wide => {
                    out.text(&if out.is_for_terminal() { lines_by_reason(&view) } else { lines(&view) })?;
                    out.prose(&total(&view), 2)?;
                }
            }

            if view.blobs.len() == BLOBS_LISTED_MAX {
                ProgressReporter::stderr()
                    .notice(&format!("a list has at most {BLOBS_LISTED_MAX} blobs; the size is that of all"));
            }
        }
    }
    Ok(ExitKind::Ok.code())
}

/// The hash and size of each blob, and the reason why it is stored.
fn rows(view: &BlobsView) -> impl Iterator<Item = (String, String)> {
    view.blobs.iter().map(|blob| {
        let tasks = match blob.tasks.unwrap_or(0) {
            0 => String::new(),
            1 => "; used by 1 task".to_owned(),
            tasks => format!("; used by {tasks} tasks"),
        };
        let reason = blob.reason_text.as_deref().unwrap_or("stored");
        (format!("{}  {:>9}", blob.blob, show_size(blob.bytes)), format!("{reason}{tasks}"))
    })
}

fn lines(view: &BlobsView) -> String {
    rows(view).map(|(blob, reason)| format!("{blob}  {reason}\n")).collect()
}

/// Only a whole hash finds a blob, and it leaves no room beside it, so the reasons become headings.
fn lines_by_reason(view: &BlobsView) -> String {
    let mut groups = BTreeMap::<_, Vec<_>>::new();
    for (blob, reason) in rows(view) {
        groups.entry(reason).or_default().push(blob);
    }
    groups.iter().map(|(reason, blobs)| format!("{reason}:\n  {}\n", blobs.join("\n  "))).collect()
}

fn total(view: &BlobsView) -> String {
    let bytes = show_size(view.used);
    let limit = show_size(view.max_bytes);
    let take = if view.blobs.len() == 1 { "blob takes" } else { "blobs take" };
    let mut text = format!("{} {take} {bytes} of disk space; the limit is {limit}", view.blobs.len());
    if view.missing > 0 {
        text.push_str(&format!("; {} more used by tasks but not stored here yet", view.missing));
    }
    text.push('\n');
    text
}

async fn get(paths: &NodePaths, hash: &str, file: Option<PathBuf>) -> Result<(), CliError> {
    let Some(path) = file else {
        let unwritten = |error: &io::Error| CliError::output("standard output", error);
        let done = download(&paths.socket, hash, &mut tokio::io::stdout()).await;
        return done.map_err(|error| CliError::transfer(error, unwritten));
    };

    let unwritten = |error: &io::Error| CliError::file("write", path.display(), error);
    fetched(async {
        if path.as_os_str().as_encoded_bytes().last().is_some_and(|last| std::path::is_separator(char::from(*last))) {
            return Ok(fetch_directory(paths, hash, &path).await?);
        }

        if is_stream(&path) {
            // Without a temporary copy, which may not fit anywhere.
            let mut file = File::options()
                .append(path.is_file())
                .write(true)
                .open(&path)
                .await
                .map_err(|error| unwritten(&error))?;
            return download(&paths.socket, hash, &mut file)
                .await
                .map_err(|error| CliError::transfer(error, unwritten));
        }

        if path.parent().is_some_and(|dir| !dir.as_os_str().is_empty() && !dir.exists()) {
            return Err(unwritten(&io::ErrorKind::NotFound.into()));
        }

        let draft = TempDownload::fetch(&path, async |sink| download(&paths.socket, hash, sink).await).await?;
        draft.place_durably(&path).map_err(|error| unwritten(&error))
    })
    .await
}
