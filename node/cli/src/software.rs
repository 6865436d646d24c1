//! The flags `--with` and `--script`: reads the files that they name, and has the node choose the versions.

mod missing;
mod progress;

pub(super) use missing::{error_words, hint};
pub(super) use progress::{SoftwareProgress, preparing, resolving, unavailable};

use crate::args::CommandFlags;
use crate::client::ApiClient;
use crate::error::{CliError, ExitKind};
use crate::files::{input_name, is_below};
use crate::progress::ProgressReporter;
use rc_node_base::text::mentions;
use rc_node_model::api::{InvalidRequest, SoftwareResolveRequest, SoftwareView};
use rc_node_model::compat;
use rc_node_model::problem::ApiProblem;
use rc_node_model::routes::RESOLVE_SOFTWARE;
use rc_node_model::software_request::{InvalidSoftware, ListedSoftware, SoftwareRequest};
use std::path::{Component, Path, PathBuf};

const TOO_OLD: &str = "the running node is too old to install software";
const HELP: &str = "see `rc-node help software`";

fn invalid(flag: &str, error: &InvalidSoftware) -> CliError {
    CliError::new(ExitKind::Usage, format!("{flag} is not valid"), error.to_string(), HELP)
}

fn entries(listed: ListedSoftware) -> Vec<String> {
    listed.notices.iter().for_each(|notice| ProgressReporter::stderr().notice(&format!("rc-node: {notice}")));
    listed.entries
}

/// The entries that the values of `--with` stand for, in their normal form.
pub(super) fn expanded(values: &[String]) -> Result<Vec<String>, CliError> {
    let all = with_files(values, |file| ListedSoftware::of_file(&in_home(file)))?;
    Ok(SoftwareRequest::parse(all).map_err(|error| invalid("--with", &error))?.entries())
}

/// The values with the entries of each `@FILE` in its place.
pub(super) fn with_files(
    values: &[String],
    read: impl Fn(&str) -> Result<ListedSoftware, InvalidSoftware>,
) -> Result<Vec<String>, CliError> {
    let mut all = Vec::new();
    for value in values {
        match value.strip_prefix('@') {
            Some(file) => all.extend(entries(read(file).map_err(|error| invalid("--with", &error))?)),
            None => all.push(value.clone()),
        }
    }
    Ok(all)
}

/// Expands `~/`, which shells leave as it is after `@`.
fn in_home(file: &str) -> PathBuf {
    file.strip_prefix("~/").and_then(|rest| Some(std::env::home_dir()?.join(rest))).unwrap_or_else(|| file.into())
}

/// Replaces `--script` with the command, the file and the software that it stands for.
pub(super) fn expand_script(flags: &mut CommandFlags, argv: &mut Vec<String>) -> Result<(), CliError> {
    let Some(path) = flags.script.take() else { return Ok(()) };
    if path.as_os_str() == "-" || path.metadata().is_ok_and(|about| !about.is_file()) {
        return Err(CliError::usage(
            format!("--script {}: this is not a file", path.display()),
            "name a Python script",
        ));
    }
    let listed = ListedSoftware::of_script(&path).map_err(|error| invalid("--script", &error))?;
    let CommandFlags { with, ins, .. } = flags;
    with.extend(entries(listed));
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
pub(super) async fn resolve(client: &ApiClient, with: &[String]) -> Result<Option<SoftwareView>, CliError> {
    if with.is_empty() {
        return Ok(None);
    }
    let body = serde_json::to_vec(&SoftwareResolveRequest { with: with.to_vec() }).expect("it has only strings");
    let answer = async { Ok(client.another().call(RESOLVE_SOFTWARE.call().body(body)).await?) };
    // Catching signals here would keep them from ending the uploads that follow.
    progress::resolving_until(client.another(), answer, std::future::pending()).await.map(Some)
}

/// A client for the progress of the software that a request names; `None` if it names none.
pub(super) fn observer(client: &ApiClient, request: &[u8]) -> Option<ApiClient> {
    mentions(request, b"\"with\"").then(|| client.another())
}

/// The error for an answer that refuses the software of `--with`, also because the node's version knows none.
pub(super) fn refusal(problem: &ApiProblem) -> Option<CliError> {
    if let Some(invalid) = InvalidRequest::parse(&problem.detail)
        && ["payload.with", "with"].contains(&&*invalid.field)
    {
        return Some(CliError::new(ExitKind::Usage, "cannot install this software", invalid.message, HELP));
    }
    compat::knows_no_software(problem)
        .then(|| CliError::usage(TOO_OLD, "restart it with this version of rc-node, and with --allow command,software"))
}
