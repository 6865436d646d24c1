//! The flags `--with`, `--project` and `--script`: reads the files that they name, and has the node choose the versions.

mod missing;
mod progress;

pub(super) use missing::{
    advice_for_shell, error_words, hint, missed_program, remark_for_shell, start_failure_for_shell, with_shell_advice,
};
pub(super) use progress::{SoftwareProgress, preparing, resolving, shown_entries, unavailable};

use crate::args::CommandFlags;
use crate::client::{ApiClient, ApiResponse};
use crate::error::{CliError, ExitKind, SOFTWARE_HELP};
use crate::prepare::local_view;
use crate::progress::ProgressReporter;
use crate::session::NodePaths;
use rc_node_base::text::mentions;
use rc_node_client::describe::input::is_below;
use rc_node_client::describe::input_name;
use rc_node_client::describe::software_lists::{ListedSoftware, ProjectChoice, version_by_git};
use rc_node_model::api::{SoftwareResolveRequest, SoftwareView};
use rc_node_model::command::local_view::{LOCAL_SOFTWARE, ViewRef};
use rc_node_model::command::software_request::{ADDED_MARK, AdditionNeed, InvalidSoftware, SoftwareRequest};
use rc_node_model::conventions::NOTICE_HEADER;
use rc_node_model::routes::{RESOLVE_SOFTWARE, ResolveQuery};
use rc_node_packages::further_packages::LOCAL;
use rc_node_packages::image_name::archive_path;
use rc_node_packages::pip_files::PROJECT_VERSION_VARIABLE;
use serde_json::Value;
use std::collections::BTreeSet;
use std::path::{Component, Path, PathBuf};
use std::sync::Mutex;

/// The commands of a longer request are not looked at.
const REQUEST_BYTES_MAX: usize = 1 << 20;

fn invalid(flag: &str, error: &InvalidSoftware) -> CliError {
    CliError::new(ExitKind::Usage, format!("{flag} is not valid"), error.to_string(), SOFTWARE_HELP)
}

/// Whether this process has yet to speak of a subject. It counts as told afterwards.
fn is_untold(subject: &str) -> bool {
    static TOLD: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());
    TOLD.lock().is_ok_and(|mut told| told.insert(subject.to_owned()))
}

/// Prints each notice once.
pub(super) fn tell(notices: &[String]) {
    for notice in notices.iter().filter(|notice| is_untold(notice)) {
        ProgressReporter::stderr().notice(&format!("rc-node: {notice}"));
    }
}

/// Leaves the bulk of a file in the data directory of the node at `place`.
pub(super) fn entries(listed: ListedSoftware, paths: Option<&NodePaths>) -> Result<Vec<String>, CliError> {
    tell(&listed.notices);
    // Without a data directory, the verb fails for that reason.
    let Some(dir) = paths.map(|paths| &paths.data_dir) else { return Ok(listed.entries) };
    listed.stored_in(dir).map_err(|error| CliError::file("store the list of packages in", dir.display(), &error))
}

fn normalised(entries: Vec<String>) -> Result<Vec<String>, CliError> {
    let mut normal = SoftwareRequest::parse(&entries).map_err(|error| invalid("--with", &error))?.entries();
    normal.extend(AdditionNeed::among(&entries).map(|need| need.entry().to_owned()));
    Ok(normal)
}

/// The entries that the values of `--with` stand for, in their normal form.
pub(super) fn expanded(values: &[String], paths: &NodePaths) -> Result<Vec<String>, CliError> {
    normalised(with_files(values, Some(paths), |value| listed(value, Some(paths)))?)
}

/// The entry for `local`, with further paths that commands may read.
pub(super) fn of_shell(paths: &NodePaths, offered: Vec<PathBuf>) -> Result<Vec<String>, CliError> {
    Ok(local_view::listed(Some(paths), offered).map_err(|error| invalid("--with", &error))?.entries)
}

/// A value of `--with` that only this device can read.
#[derive(Clone, Copy)]
pub(super) enum OwnValue<'a> {
    File(&'a str),
    Program(&'a str),
    ImageArchive(&'a str),
    /// All software of this shell.
    Shell,
}

impl<'a> OwnValue<'a> {
    pub(super) fn of(value: &'a str) -> Option<Self> {
        value
            .strip_prefix('@')
            .map(Self::File)
            .or_else(|| value.trim().strip_prefix(LOCAL).map(Self::Program))
            .or_else(|| archive_path(value).map(Self::ImageArchive))
            .or_else(|| (value.trim() == LOCAL_SOFTWARE).then_some(Self::Shell))
    }
}

pub(super) fn listed(value: OwnValue<'_>, paths: Option<&NodePaths>) -> Result<ListedSoftware, InvalidSoftware> {
    match value {
        OwnValue::File(file) => ListedSoftware::of_file(&in_home(file)),
        OwnValue::ImageArchive(file) => ListedSoftware::of_image_archive(&in_home(file)),
        OwnValue::Program(name) => ListedSoftware::of_local_program(&in_home(name.trim()).to_string_lossy()),
        OwnValue::Shell => local_view::listed(paths, Vec::new()),
    }
}

/// The values with the entries of each [`OwnValue`] in its place.
pub(super) fn with_files(
    values: &[String],
    paths: Option<&NodePaths>,
    mut read: impl FnMut(OwnValue<'_>) -> Result<ListedSoftware, InvalidSoftware>,
) -> Result<Vec<String>, CliError> {
    let mut all = Vec::new();
    for value in values {
        match OwnValue::of(value) {
            Some(own) => all.extend(entries(read(own).map_err(|error| invalid("--with", &error))?, paths)?),
            None => all.push(value.clone()),
        }
    }
    Ok(all)
}

/// Replaces `--project` and the files of `--with` by entries, and sends the projects along that they install.
pub(super) fn expand_projects(flags: &mut CommandFlags, paths: Option<&NodePaths>) -> Result<(), CliError> {
    let mut dirs = BTreeSet::new();
    if std::mem::take(&mut flags.project) {
        let choice = ProjectChoice { is_whole: true, extras: flags.extras.clone(), groups: flags.groups.clone() };
        let listed = ListedSoftware::of_project(&choice).map_err(|error| invalid("--project", &error))?;
        flags.with.extend(entries(listed, paths)?);
        dirs.insert(String::new());
    }
    let read = |value: OwnValue<'_>| match value {
        OwnValue::Shell => {
            let data = flags.data.iter().filter_map(|text| Some(input_name(text, "--data").ok()?.0));
            // A directory of `--in` travels without its ignored files, so the view must not have it.
            let inputs = flags.ins.iter().filter_map(|text| Some(input_name(text, "--in").ok()?.0));
            local_view::listed(paths, data.chain(inputs.filter(|path| path.is_file())).collect())
        }
        _ => listed(value, paths).inspect(|listed| dirs.extend(listed.project_dirs().map(str::to_owned))),
    };
    flags.with = normalised(with_files(&flags.with, paths, read)?)?;
    if ViewRef::among(&flags.with).is_some() {
        // The view has such a path. A copy beside the user's files would end up in their archives and commits.
        flags.data.retain(|text| !(Path::new(text).is_absolute() && Path::new(text).exists()));
    }

    if !dirs.is_empty() {
        flags.env.extend(version_by_git().map(|version| format!("{PROJECT_VERSION_VARIABLE}={version}")));
    }
    for dir in dirs {
        let covers = |(_, name): (PathBuf, String)| name == "." || Path::new(&dir).starts_with(name);
        if !flags.ins.iter().any(|given| input_name(given, "--in").is_ok_and(covers)) {
            flags.ins.push(if dir.is_empty() { ".".into() } else { format!("{dir}:{dir}").into() });
        }
    }
    Ok(())
}

/// Expands `~/`, which shells leave as it is after `@`.
fn in_home(file: &str) -> PathBuf {
    file.strip_prefix("~/").and_then(|rest| Some(std::env::home_dir()?.join(rest))).unwrap_or_else(|| file.into())
}

/// Replaces `--script` with the command, the file and the software that it stands for.
pub(super) fn expand_script(
    flags: &mut CommandFlags,
    argv: &mut Vec<String>,
    paths: Option<&NodePaths>,
) -> Result<(), CliError> {
    let Some(path) = flags.script.take() else { return Ok(()) };
    local_view::check_script(flags)?;
    if path.as_os_str() == "-" || path.metadata().is_ok_and(|about| !about.is_file()) {
        return Err(CliError::usage(
            format!("--script {}: this is not a file", path.display()),
            "name a Python script",
        ));
    }

    let listed = ListedSoftware::of_script(&path).map_err(|error| invalid("--script", &error))?;
    let CommandFlags { with, ins, .. } = flags;
    with.extend(entries(listed, paths)?);
    // In its place, it finds the modules beside it that `--in` sends.
    let below: PathBuf = path.components().filter(|part| *part != Component::CurDir).collect();
    let name = if is_below(&below) { below.as_os_str() } else { path.file_name().unwrap_or_default() };
    let name = String::from_utf8_lossy(&crate::system::path_bytes(Path::new(name))).into_owned();

    if !ins.iter().any(|given| input_name(given, "--in").is_ok_and(|(_, there)| there == name)) {
        let mut flag = path.clone().into_os_string();
        if path.file_name() != Some(name.as_ref()) {
            flag.push(format!(":{name}"));
        }
        ins.push(flag);
    }

    let word = if name.starts_with('-') { format!("./{name}") } else { name };
    argv.splice(..0, ["python3".to_owned(), word]);
    Ok(())
}

/// Has the node choose the versions now, so that a mistake shows before the first task. `None` without software.
pub(super) async fn resolve(
    client: &ApiClient,
    with: &[String],
    needs_gpu: bool,
) -> Result<Option<SoftwareView>, CliError> {
    if with.is_empty() || ViewRef::among(with).is_some() {
        return Ok(None);
    }
    let with = Vec::from_iter(with.iter().filter(|entry| !entry.starts_with(ADDED_MARK)).cloned());
    let body = serde_json::to_vec(&SoftwareResolveRequest { with: with.clone() }).expect("it has only strings");
    let call = RESOLVE_SOFTWARE.call().query(&ResolveQuery { gpu: needs_gpu.then_some(true) }).body(body);
    let answer = async { Ok(client.another().call_through_restart(call).await?) };
    // Catching signals here would keep them from ending the uploads that follow.
    let view = progress::resolving_until(client.another(), &[with], answer, std::future::pending()).await?;
    tell(&view.notices);
    Ok(Some(view))
}

/// The notices about the versions that the accepted tasks have got.
pub(super) fn notices_in(answer: &ApiResponse) -> Vec<String> {
    answer.headers.get_all(NOTICE_HEADER).iter().flat_map(|value| value.to_str()).map(str::to_owned).collect()
}

/// A client for the progress of the software that a request names; `None` if it names none.
pub(super) fn observer(client: &ApiClient, request: &[u8]) -> Option<ApiClient> {
    mentions(request, b"\"with\"").then(|| client.another())
}

/// The payloads of the commands in a request of any kind.
pub(super) fn commands_in(request: &[u8]) -> Vec<Value> {
    let is_read = request.len() <= REQUEST_BYTES_MAX && (mentions(request, b"argv") || mentions(request, b"command"));
    let mut open = Vec::from_iter(is_read.then(|| serde_json::from_slice(request).ok()).flatten());
    let mut found = vec![];
    while let Some(value) = open.pop() {
        match value {
            Value::Object(_) if value["task_type"].as_str().is_some_and(|kind| kind != "command") => {}
            Value::Object(_) if value["argv"].is_array() || value["command"].is_string() => found.push(value),
            Value::Object(fields) => open.extend(fields.into_values()),
            Value::Array(items) => open.extend(items),
            _ => {}
        }
    }
    found
}

/// The entries of `with` of each command in a request.
pub(super) fn named_in(request: &[u8]) -> Vec<Vec<String>> {
    let commands = commands_in(if mentions(request, b"\"with\"") { request } else { b"" }).into_iter();
    let named = commands.flat_map(|mut payload| serde_json::from_value::<SoftwareRequest>(payload["with"].take()));
    named.filter(|software| software.view().is_none()).map(|software| software.entries()).collect()
}
