//! `name`: renames this device, or prints its name. Works with and without a running node.

use crate::args::NameArgs;
use crate::command::shared::local_node::renaming::rename;
use crate::error::{CliError, ExitKind};
use crate::output::{FormatPrinter, OutputFormat};
use crate::progress::ProgressReporter;
use crate::session::NodePaths;

pub(crate) async fn name(paths: &NodePaths, args: NameArgs) -> Result<u8, CliError> {
    // A name of several words needs no quotes.
    let named = rename(paths, (!args.name.is_empty()).then(|| args.name.join(" "))).await?;
    match args.output.output {
        OutputFormat::Table | OutputFormat::Wide | OutputFormat::Id => {
            FormatPrinter::stdout(OutputFormat::Id).text(&format!("{}\n", named.name.escape_debug()))?;
        }
        format => FormatPrinter::stdout(format).json(&named)?,
    }
    if let (Some(next), Some(by)) = (&named.name_at_next_start, &named.decided_by) {
        let what = format!("from the next start on, the name is {next:?} again, because {by} says so");
        ProgressReporter::stderr().notice(&format!("{what}; remove it there to keep the new name"));
    }
    Ok(ExitKind::Ok.code())
}
