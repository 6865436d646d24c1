//! `store-input`: reads a file or a directory for the Python package, and prints as JSON its `entry` in a payload and
//! what is `listed` in it, or the `question` that `exec` would ask.

use crate::args::CommandFlags;
use crate::client::ApiClient;
use crate::error::{CliError, ExitKind};
use crate::output::{FormatPrinter, OutputFormat};
use crate::prepare::local_view;
use crate::prepare::programs::ProgramSupply;
use crate::session::NodePaths;
use crate::stored::{LocalSource, SendOptions, walk, walk_without_targets};
use clap::Args;
use rc_node_base::file_details::{BytePath, FolderHints};
use rc_node_client::ClientPolicy;
use rc_node_client::describe::CommandSpec;
use rc_node_client::prepare::{
    InputStager, JobOutline, add_folder_hints, below_home, folder_links, folder_origin, folder_summary, prepare,
};
use rc_node_model::command::local_view::LOCAL_SOFTWARE;
use rc_node_tree::{EntryKind, TreeEntry, TreeError, TreeSelection};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::path::PathBuf;

#[derive(Args, Debug)]
pub(crate) struct StoreInputArgs {
    /// Do not ask about a home directory or a very large one
    #[arg(long)]
    yes: bool,
    /// Leave out the dates, as for a task with an idempotency key
    #[arg(long)]
    keyed: bool,
    /// Store nothing; needs no node
    #[arg(long)]
    list_only: bool,
    /// Leave out this path below the directory; may be repeated
    #[arg(long)]
    without: Vec<PathBuf>,
    /// It is data, so .gitignore does not apply
    #[arg(long)]
    as_data: bool,
    /// It is the directory of --here
    #[arg(long)]
    as_folder: bool,
    /// Print the packages that this file lists, as --with @FILE reads them
    #[arg(long)]
    as_software: bool,
    /// Print the packages for this value of --with
    #[arg(long)]
    as_entry: Option<String>,
    /// With --as-entry=local: also offer this path; may be repeated
    #[arg(long)]
    offer: Vec<PathBuf>,
    /// With --as-entry=local: the task names its devices
    #[arg(long)]
    pinned: bool,
    /// Print the packages and the variables of --project, for the current directory
    #[arg(long)]
    as_project: bool,
    /// Prepare this task with `here`, given as JSON, and print the packages that it needs of this shell
    #[arg(long)]
    for_task: Option<String>,
    /// The file or directory
    path: PathBuf,
}

/// The path, the length and the date of an entry, as `lstat` has them.
fn described(entry: &TreeEntry) -> (BytePath, u64, Option<i64>) {
    let bytes = match &entry.kind {
        EntryKind::File(content) => content.blob.bytes,
        EntryKind::Symlink(target) => target.len() as u64,
        _ => 0,
    };
    (BytePath(entry.path.clone()), bytes, entry.modified_ns)
}

/// Does for a command what no input tells. Returns the software to add.
async fn prepare_task(paths: &NodePaths, task: &str, is_keyed: bool) -> Result<Vec<String>, CliError> {
    let fields: Value = serde_json::from_str(task).map_err(|error| CliError::usage(error.to_string(), ""))?;
    let devices = |list| serde_json::from_value(fields["requirements"][list].clone()).unwrap_or_default();
    let supply = ProgramSupply {
        has_folder: true,
        is_fixed: is_keyed,
        only_devices: devices("only_devices"),
        exclude_devices: devices("exclude_devices"),
        ..ProgramSupply::new(paths, ClientPolicy::COMMAND)
    };
    let added = supply.for_request(task.as_bytes()).await;

    let outline = JobOutline::of(&CommandSpec::default(), is_keyed);
    let mut client = ApiClient::new(&paths.socket);
    prepare(paths, &mut client, ClientPolicy::COMMAND, outline, &mut InputStager::default()).await?;
    Ok(added.of(&fields["payload"]).unwrap_or_default().to_vec())
}

pub(crate) async fn store_input(paths: &NodePaths, args: StoreInputArgs) -> Result<u8, CliError> {
    let mut output = FormatPrinter::stdout(OutputFormat::Json);
    if let Some(task) = &args.for_task {
        let with = prepare_task(paths, task, args.keyed).await?;
        return output.json(&json!({ "with": with })).map(|()| ExitKind::Ok.code());
    } else if args.as_entry.as_deref() == Some(LOCAL_SOFTWARE) {
        if args.pinned {
            local_view::note_named_devices();
        }
        let with = crate::software::of_shell(paths, args.offer)?;
        return output.json(&json!({ "with": with })).map(|()| ExitKind::Ok.code());
    } else if let Some(value) = args.as_entry.or_else(|| args.as_software.then(|| format!("@{}", args.path.display())))
    {
        let with = crate::software::expanded(&[value], paths)?;
        return output.json(&json!({ "with": with })).map(|()| ExitKind::Ok.code());
    } else if args.as_project {
        let mut flags = CommandFlags { project: true, ..CommandFlags::default() };
        crate::software::expand_projects(&mut flags, Some(paths))?;
        let env = BTreeMap::from_iter(flags.env.iter().filter_map(|variable| variable.split_once('=')));
        return output.json(&json!({ "with": flags.with, "env": env })).map(|()| ExitKind::Ok.code());
    }

    let mut options = SendOptions { is_confirmed: args.yes, is_keyed: false, keeps_links: false }.walk(&paths.data_dir);
    options.selection = if args.as_data { TreeSelection::Data } else { TreeSelection::Sources(args.without) };
    if args.as_folder {
        options.selection = options.selection.into_folder();
    }
    let mut here = None;
    let mut hints = FolderHints::default();
    let tree = args.path.is_dir().then(|| {
        walk(paths, &args.path, &options).or_else(|error| walk_without_targets(paths, &args.path, &options, error))
    });
    let (source, listed) = match tree {
        None => (LocalSource::open_file(&args.path)?, Vec::new()),
        Some(Err(TreeError::Unconfirmed(doubt))) => {
            let question = format!("nothing was sent: {} {doubt}", args.path.display());
            return output.json(&json!({ "question": question })).map(|()| ExitKind::Ok.code());
        }
        Some(tree) => {
            let tree = tree?;
            if args.as_folder {
                paths.user.notice(&folder_summary(&args.path, &tree));
                let origin = here.insert(folder_origin(&args.path, Some(&tree)));
                if !args.keyed && !args.list_only {
                    hints.below_home = below_home(origin);
                    hints.links = folder_links(&tree);
                    add_folder_hints(&mut hints, paths, &mut ApiClient::new(&paths.socket), &origin.path, &tree).await;
                }
            }

            // The first entry is the directory itself.
            let listed = tree.entries().iter().skip(1).map(described).collect();
            (LocalSource::Directory(if args.keyed { tree.without_dates() } else { tree }), listed)
        }
    };
    let entry = if args.list_only { None } else { Some(source.store(paths, String::new()).await?) };
    output
        .json(&json!({ "entry": entry, "here": here, "hints": hints, "listed": listed }))
        .map(|()| ExitKind::Ok.code())
}
