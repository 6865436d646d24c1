//! `save-results`: writes the files of a task for the Python package, as `exec` would. Prints as JSON the `files` that it
//! has written, and the `error` if some are missing. Notices and remarks go to standard error.

use crate::error::{CliError, ExitKind};
use crate::interrupt::fetched;
use crate::output::{FormatPrinter, OutputFormat};
use crate::session::{NodePaths, NodeSession};
use clap::Args;
use rc_node_client::ClientPolicy;
use rc_node_client::deliver::{FileSaver, remarks};
use rc_node_model::routes::RESULT;
use serde_json::json;
use std::path::PathBuf;
use std::time::{Duration, SystemTime};

#[derive(Args, Debug)]
pub(crate) struct SaveResultsArgs {
    /// The time before the task's files were read, in nanoseconds since 1970
    #[arg(long)]
    began_ns: u64,
    /// Keep no originals
    #[arg(long)]
    no_backup: bool,
    /// The task, which has just ended
    id: String,
    /// The directory for its files
    dir: PathBuf,
}

pub(crate) async fn save_results(paths: &NodePaths, args: SaveResultsArgs) -> Result<u8, CliError> {
    let mut session = NodeSession::daemon(paths).await?;
    let view = session.client.call(RESULT.of(&args.id)).await?;
    let began = SystemTime::UNIX_EPOCH + Duration::from_nanos(args.began_ns);
    let saver = FileSaver::new(paths, ClientPolicy::COMMAND, !args.no_backup).awaited_since(began);
    fetched(saver.save(session.client.another(), &view, &args.dir)).await?;
    for remark in remarks(&view) {
        paths.user.notice(&remark.to_string());
    }

    let files = saver.written();
    let error = saver.end().err().map(|error| CliError::from(error).in_one_line());
    FormatPrinter::stdout(OutputFormat::Json).json(&json!({ "files": files, "error": error }))?;
    Ok(ExitKind::Ok.code())
}
