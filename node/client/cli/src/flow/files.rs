//! The local files and directories that the tasks of a flow name.

use super::commands::command_payloads;
use super::here::{self, FOLDER_NAME};
use crate::client::ApiClient;
use crate::describe::command_files::command_line;
use crate::error::CliError;
use crate::prepare::JobPreparation;
use crate::session::NodePaths;
use crate::software::OwnValue;
use crate::stored::SendOptions;
use rc_node_client::ClientPolicy;
use rc_node_client::describe::input::without_data;
use rc_node_client::describe::path_and_name;
use rc_node_client::describe::software_lists::ListedSoftware;
use rc_node_client::prepare::{InlineShare, InputStager, JobOutline, PreparedJob};
use rc_node_client::system::database_log;
use rc_node_model::command::payload::CommandPayload;
use rc_node_model::flow::plan::{FILES_FIELD, MOVED_FIELD};
use rc_node_model::flow::tree::{DocumentField, DocumentValue};
use rc_node_model::flow::{DocumentNode, FlowFileError, FlowPlan};
use rc_node_tree::TreeSelection;
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::{Path, PathBuf};

/// By their names in the flow.
#[derive(Debug, Default)]
pub(crate) struct FlowFiles(BTreeMap<String, FlowFile>);

#[derive(Debug)]
struct FlowFile {
    path: PathBuf,
    /// For the command.
    name: String,
    /// The names that are `data` in all tasks that have this file in `in`; `None` if none has.
    data: Option<Vec<String>>,
    /// Some command has to get `name` in place of the path that the flow has.
    is_moved: bool,
}

/// The place of a name in a flow that lies in `base`, if it can be read.
fn find(base: &Path, text: &str, list: &str) -> Result<(PathBuf, String), CliError> {
    if text.is_empty() {
        return Err(CliError::usage("the name of a file is empty", ""));
    }
    if text == FOLDER_NAME {
        return Ok((".".into(), ".".to_owned()));
    }

    let plain = Some(text.trim_start_matches("./")).filter(|plain| !plain.is_empty()).unwrap_or(".");
    let (path, name) = path_and_name(base, plain, list)?;
    let opened = match fs::metadata(&path) {
        Ok(about) if about.is_dir() => fs::read_dir(&path).map(drop),
        Ok(about) if about.is_file() => File::open(&path).map(drop),
        Ok(_) => Err(std::io::Error::other("it is neither a regular file nor a directory")),
        Err(error) => Err(error),
    };

    opened.map_err(|error| CliError::file("read", path.display(), &error))?;
    Ok((path, name))
}

fn directory_of(file: &str) -> &Path {
    // An empty one would let `-` mean standard input.
    Path::new(file).parent().filter(|dir| !dir.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

/// Replaces `@FILE` and `local:PROGRAM` in the `with` of each command by their packages.
pub(super) fn expand_software(node: &mut DocumentNode, file: &str, paths: Option<&NodePaths>) -> Result<(), CliError> {
    let is_command = node.get("argv").or(node.get("command")).is_some();
    match &mut node.kind {
        DocumentValue::List(items) => items.iter_mut().try_for_each(|item| expand_software(item, file, paths)),
        DocumentValue::Map(fields) => fields.iter_mut().try_for_each(|DocumentField { name, value, .. }| {
            if !is_command || name != "with" {
                return expand_software(value, file, paths);
            }

            let entries: Vec<String> = serde_json::from_value(value.to_value()).unwrap_or_default();
            if entries.iter().any(|entry| OwnValue::of(entry).is_some()) {
                let read = |value: OwnValue<'_>| match value {
                    OwnValue::File(name) => ListedSoftware::of_file(&directory_of(file).join(name)),
                    OwnValue::ImageArchive(name) => ListedSoftware::of_image_archive(&directory_of(file).join(name)),
                    program => crate::software::listed(program, paths),
                };
                let all = crate::software::with_files(&entries, paths, read)?;
                *value = DocumentNode::at(value.place, json!(all));
            }
            Ok(())
        }),
        _ => Ok(()),
    }
}

impl FlowFiles {
    /// Finds the files of the flow in `file`; nothing is read or sent yet.
    pub(super) fn find(file: &str, plan: &FlowPlan) -> Result<Self, FlowFileError> {
        let base = directory_of(file);
        let mut all: BTreeMap<String, FlowFile> = BTreeMap::new();
        let mut data: BTreeMap<&str, Vec<String>> = BTreeMap::new();
        for name in plan.local_files() {
            if !all.contains_key(&name.text) {
                let (path, own) = find(base, &name.text, name.list)
                    .map_err(|error| name.refused(&CliError { hint: String::new(), ..error }.in_one_line()))?;
                all.insert(name.text.clone(), FlowFile { path, name: own, data: None, is_moved: false });
            }
            all.entry(name.text.clone()).and_modify(|file| file.is_moved |= name.moved_to(&file.name).is_some());
            data.entry(name.task).or_default().extend((name.list == "data").then(|| all[&name.text].name.clone()));
        }

        for name in plan.local_files().filter(|name| name.list == "in") {
            let own = data.get(name.task).map_or(&[][..], Vec::as_slice);
            if let Some(file) = all.get_mut(&name.text) {
                file.data.get_or_insert_with(|| own.to_vec()).retain(|path| own.contains(path));
            }
        }

        for name in plan.local_files() {
            if let Some(log) =
                database_log(&all[&name.text].path).filter(|log| all.values().all(|file| file.path != *log))
            {
                return Err(name.refused(&format!(
                    "the newest rows of this database are in {}; name that file, too",
                    log.display()
                )));
            }
        }
        Ok(Self(all))
    }

    /// The table of their entries; `None` without files. Hashes are placeholders until `inputs` is uploaded.
    pub(super) fn table(&self, inputs: &mut InputStager) -> Result<Option<Value>, CliError> {
        let mut table = Map::new();
        for (text, FlowFile { path, name, data, is_moved }) in &self.0 {
            let selection = data.as_ref().map_or(TreeSelection::Data, |data| without_data(name, data.iter()));
            let selection = if text == FOLDER_NAME { selection.into_folder() } else { selection };
            let (entry, details) = inputs.entry(path, name.clone(), selection)?;
            let mut entry = json!(entry);
            let is_keyed = inputs.options.is_keyed;
            // The same key must go with the same flow, also after `touch`.
            let date = details.modified_ns.filter(|_| !is_keyed).map(Value::from);

            for (field, value) in [("mode", details.mode.map(Value::from)), ("modified_ns", date)] {
                if let Some(value) = value {
                    entry[field] = value;
                }
            }

            if *is_moved {
                entry[MOVED_FIELD] = true.into();
            }

            table.insert(text.clone(), entry);
        }

        Ok((!table.is_empty()).then_some(table.into()))
    }

    /// The text of `--dry-run`: the tasks, and the files of all of them.
    pub(crate) fn preview(&self, paths: &NodePaths, plan: &FlowPlan, is_confirmed: bool) -> Result<String, CliError> {
        let mut inputs = InputStager::new(SendOptions { is_confirmed, ..SendOptions::default() });
        self.table(&mut inputs)?;
        inputs.list(paths)?;

        let tasks = plan.tasks.iter().filter(|task| !task.is_barrier()).map(|task| {
            let payload = task.request()["payload"].to_string();
            let line = command_line(&CommandPayload::decode(payload.as_bytes()));
            format!(
                "{}: {}\n",
                task.name,
                if task.task_type() == CommandPayload::TASK_TYPE { &line } else { task.task_type() }
            )
        });
        Ok(tasks.chain([inputs.describe()]).collect())
    }

    /// Stores the files, and adds their entries to the flow.
    pub(crate) async fn prepare(
        &self,
        paths: &NodePaths,
        flow: &mut DocumentNode,
        policy: ClientPolicy,
        options: SendOptions,
    ) -> Result<PreparedJob, CliError> {
        let has_folder = self.0.contains_key(FOLDER_NAME);
        let has_results = command_payloads(flow).iter().any(|payload| payload.get("out").is_some());
        let outline = JobOutline {
            is_keyed: options.is_keyed,
            has_folder,
            has_results,
            share: InlineShare::OneCommand,
            text_bytes: 0,
        };

        let mut inputs = InputStager::new(options);
        self.table(&mut inputs)?;
        // Each command has software of its own, which the node resolves.
        let job = JobPreparation { policy, outline, with: &[], needs_gpu: false, has_bars: true };
        let (prepared, _) = job.run(paths, &mut ApiClient::new(&paths.socket), &mut inputs).await?;

        if has_folder {
            here::add(flow, &inputs.folder_origin());
        }
        if let (Some(table), DocumentValue::Map(fields)) = (self.table(&mut inputs)?, &mut flow.kind) {
            let value = DocumentNode::at(flow.place, table);
            fields.push(DocumentField { place: flow.place, name: FILES_FIELD.to_owned(), value });
        }
        Ok(prepared)
    }
}
