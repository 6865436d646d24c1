//! `workdir`: lists and fetches the files that a command has left on its device.

use crate::args::OutputArgs;
use crate::client::get_stream;
use crate::deliver::kept_work_dir::files;
use crate::error::{CliError, ExitKind};
use crate::interrupt::fetched;
use crate::output::{FormatPrinter, OutputFormat, OutputStyle, StyledCell, TableRow};
use crate::progress::ProgressReporter;
use crate::session::{NodePaths, NodeSession};
use clap::{Args, Subcommand};
use rc_node_base::units::show_size;
use rc_node_model::api::WorkFileView;
use rc_node_model::routes::{WORK_DIR, WORK_DIR_ARCHIVE, WORK_DIR_FILE, WorkDirQuery};
use std::io::{self, ErrorKind};
use std::path::PathBuf;

#[derive(Args, Debug)]
#[command(after_help = "\
Examples:
  rc-node workdir ls last
  rc-node workdir cat last build/config.log
  rc-node workdir get last --out failed/
The device that ran the command keeps its directory for a while: see --keep-failed-time of `rc-node run`.")]
pub(crate) struct WorkDirArgs {
    #[command(subcommand)]
    verb: WorkDirVerb,
}

#[derive(Subcommand, Debug)]
enum WorkDirVerb {
    /// List the files
    Ls {
        #[command(flatten)]
        part: PartArgs,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Print a file
    #[command(mut_arg("path", |path| path.required(true)))]
    Cat(PartArgs),
    /// Fetch the files, without links; no existing file is replaced
    Get {
        #[command(flatten)]
        part: PartArgs,
        /// Write them below this directory [default: one named like the task's id]
        #[arg(long, value_name = "DIR")]
        out: Option<PathBuf>,
    },
}

#[derive(Args, Debug)]
struct PartArgs {
    /// The task: its id or the start of it, its name, or `last`; a job means its first failed task
    id: String,
    /// A file or directory in the work directory
    path: Option<String>,
    /// Ask this device, not that of the last failed attempt
    #[arg(long)]
    device: Option<String>,
}

pub(crate) async fn workdir(paths: &NodePaths, args: WorkDirArgs) -> Result<u8, CliError> {
    let mut session = NodeSession::daemon(paths).await?;
    let (WorkDirVerb::Ls { part, .. } | WorkDirVerb::Cat(part) | WorkDirVerb::Get { part, .. }) = &args.verb;
    let id = crate::follow::job::one_task(&mut session, &part.id, crate::args::TaskSelection::Failed).await?;
    let mut client = session.client;
    let query = WorkDirQuery { path: part.path.clone(), device: part.device.clone(), limit: None };
    let mut notices = Vec::new();

    let view = match &args.verb {
        WorkDirVerb::Cat(_) => {
            let mut file = get_stream(&paths.socket, &WORK_DIR_FILE.of(&id).query(&query).uri).await?;
            let copied = tokio::io::copy(&mut file, &mut tokio::io::stdout()).await;
            copied
                .map_err(|error| broken_off(&error).unwrap_or_else(|| CliError::output("standard output", &error)))?;
            return Ok(ExitKind::Ok.code());
        }
        WorkDirVerb::Ls { output, .. } => {
            let view = client.call(WORK_DIR.of(&id).query(&query)).await?;
            let mut output = FormatPrinter::stdout(output.output);
            if output.format() == OutputFormat::Json {
                output.json(&view)?
            } else {
                output.list(&view.files)?
            }
            notices
                .extend((view.more > 0).then(|| format!("{} more entries; name a directory, or use `get`", view.more)));
            view
        }
        WorkDirVerb::Get { out, .. } => {
            let view = client.call(WORK_DIR.of(&id).query(&WorkDirQuery { limit: Some(0), ..query.clone() })).await?;
            let archive = get_stream(&paths.socket, &WORK_DIR_ARCHIVE.of(&view.task_id).query(&query).uri).await?;
            let dir = out.clone().unwrap_or_else(|| PathBuf::from(&view.task_id));
            let unwritten = |error: io::Error| {
                let hint = "choose another directory with --out";
                broken_off(&error)
                    .unwrap_or_else(|| CliError::new(ExitKind::Failed, "cannot write a file", error.to_string(), hint))
            };

            let count = fetched(async { rc_node_workdirs::unpack(archive, &dir).await.map_err(unwritten) }).await?;
            notices.push(format!("wrote {} to {}", files(count), dir.display()));
            notices.extend(
                (view.special_count > 0).then(|| format!("left out links and special files: {}", view.special_count)),
            );
            view
        }
    };

    let dropped =
        format!("{} has deleted the largest {} to stay within its limit", view.device, files(view.dropped_files));
    notices.extend((view.dropped_files > 0).then_some(dropped));
    notices.iter().for_each(|notice| ProgressReporter::stderr().notice(&format!("rc-node: {notice}")));

    let is_incomplete = matches!(args.verb, WorkDirVerb::Get { .. }) && part.path.is_none() && view.dropped_files > 0;
    Ok(if is_incomplete { ExitKind::Failed } else { ExitKind::Ok }.code())
}

fn broken_off(error: &io::Error) -> Option<CliError> {
    let why = "the connection to the device was lost, or the device has removed the directory";
    (error.kind() == ErrorKind::UnexpectedEof)
        .then(|| CliError::new(ExitKind::Failed, "the transfer broke off", why, "try again"))
}

impl TableRow for WorkFileView {
    const HEAD: (&'static [&'static str], &'static [&'static str]) = (&["PATH", "KIND", "SIZE"], &["MODE", "MODIFIED"]);
    fn id(&self) -> String {
        self.path.replace(char::is_control, "?")
    }
    fn cells(&self, _: &OutputStyle) -> Vec<StyledCell> {
        let kind = self.target.as_ref().map_or_else(|| self.kind.clone(), |target| format!("link to {target}"));
        let size = if self.kind == "file" { show_size(self.bytes) } else { String::new() };
        [self.id(), kind, size, format!("{:03o}", self.mode), self.modified_at.clone()].map(StyledCell::new).into()
    }
}
