//! Asks the shell and the cluster whether the first word of `submit` is a task type, a program or a device.
//!
//! `submit fib n=50 --wait` is a task with a field and a flag, whatever the cluster has. `submit ls -la` makes no sense
//! as a task, so it is read again as `submit -- ls -la`. That reading counts if the shell or a device has `ls`, and no
//! device offers a task type `ls`. Otherwise the user gets the error of the first reading: `submit fib n=50 --wiat` has a
//! typing error, and must not start a program `fib`.

use crate::args::{CommandFlags, ExecArgs, GlobalFlags, SubmitArgs};
use crate::catalog;
use crate::command::{CliArgs, CliVerb, block_on};
use crate::describe::meant_line::{on_device, with_local_files};
use crate::describe::request::to_json;
use crate::describe::submit_line::{interpret, is_complete, may_be_program, sole_word_after_dashes};
use crate::error::CliError;
use crate::follow::task::NoFitReason;
use crate::launcher::NodeLauncher;
use crate::progress::ProgressReporter;
use crate::session::{CommandPermission, NodePaths, NodeSession};
use crate::typed_line::TypedLine;
use clap::Parser;
use rc_node_client::describe::software_lists::find_program;
use rc_node_config::SettingsLayer;
use rc_node_model::api::PeerView;
use rc_node_model::catalog::ModuleKind;
use rc_node_model::command::payload::CommandPayload;
use rc_node_model::routes::{MISSING_PROGRAMS, PEERS, PLAN, ProgramSearch, TASKS, TaskListQuery};
use serde_json::json;
use std::ffi::OsString;
use std::path::Path;
use std::time::{Duration, Instant};

/// Time that a temporary node gets to hear which task types the other devices offer.
const PEERS_TIME_MAX: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Flags that users put last, where the program gets them.
const MISPLACED_FLAGS: [&str; 3] = ["--wait", "--here", "--with"];

fn submit_args(cli: &mut CliArgs) -> Option<&mut SubmitArgs> {
    match &mut cli.verb {
        Some(CliVerb::Submit(args) | CliVerb::Plan(args)) => Some(args),
        _ => None,
    }
}

/// Gives the words of `submit` and `plan` their meaning. `parsed` is clap's reading of `line`, which includes the name
/// of this program. The inner error is clap's.
pub(crate) fn settle(
    line: &[OsString],
    mut parsed: Result<CliArgs, clap::Error>,
    launcher: &'static dyn NodeLauncher,
) -> Result<Result<CliArgs, clap::Error>, CliError> {
    let is_refused = match &mut parsed {
        Ok(cli) => submit_args(cli).is_some_and(|args| !is_complete(args, line)),
        Err(_) => true,
    };
    if is_refused && let Some(cli) = read_as_program(line, launcher)? {
        return Ok(Ok(cli));
    }

    if let Ok(CliArgs { global, verb: Some(CliVerb::Submit(args) | CliVerb::Plan(args)), .. }) = &mut parsed {
        let sole_word = sole_word_after_dashes(args);
        interpret(args, line.iter().cloned())?;
        if let Some(word) = sole_word.filter(|word| !args.is_program() && find_program(word).is_some())
            && !block_on(Box::pin(is_offered_anywhere(global, launcher, &word, args.files.dry_run)))?
        {
            args.task_type = None;
            args.argv = vec![word];
        }
    }
    Ok(parsed)
}

/// Reads a line with `--` before its first operand, if that is a program.
fn read_as_program(line: &[OsString], launcher: &'static dyn NodeLauncher) -> Result<Option<CliArgs>, CliError> {
    let words = Vec::from_iter(line.iter().skip(1).map(|word| word.to_string_lossy().into_owned()));
    let grammar = crate::grammar();
    let TypedLine { verb_name, operand: Some(at), .. } = TypedLine::read(&grammar, &words) else { return Ok(None) };
    if !["submit", "plan"].contains(&verb_name.as_str()) || !may_be_program(&words[at]) {
        return Ok(None);
    }

    let mut line = line.to_vec();
    line.insert(1 + at, "--".into());
    let Ok(mut cli) = CliArgs::try_parse_from(&line) else { return Ok(None) };
    let paths = NodePaths::of(&cli.global, launcher)?;
    let Some(args) = submit_args(&mut cli) else { return Ok(None) };
    if interpret(args, line.into_iter()).is_err()
        || !args.is_program()
        || !block_on(Box::pin(is_program(&paths, &words[at..], &args.files)))?
    {
        return Ok(None);
    }

    if words[at..].iter().any(|word| word == ":::") {
        let hint = "to run a command for each value: rc-node map 'wc -w {}' ::: a.txt b.txt";
        return Err(CliError::usage("`submit` runs one command, and takes no :::", hint));
    }

    let misplaced = words[at..].iter().find(|word| MISPLACED_FLAGS.contains(&word.as_str()));
    let misplaced = misplaced.map(|flag| format!("the program gets this {flag}; options of rc-node stand before it"));
    let added = with_local_files(&words[at..], args);
    args.has_no_dashes = true;
    for notice in misplaced.into_iter().chain(added) {
        ProgressReporter::stderr().notice(&format!("rc-node: {notice}"));
    }
    Ok(Some(cli))
}

/// Whether the first of these words is a program. Fails if it is a device.
async fn is_program(paths: &NodePaths, words: &[String], flags: &CommandFlags) -> Result<bool, CliError> {
    let name = &words[0];
    if name.contains('/') {
        return Ok(true);
    }

    let may_be_installed = !flags.with.is_empty() || flags.project;
    let is_available = may_be_installed || Path::new(name).is_file() || find_program(name).is_some();
    let Some(mut session) = NodeSession::if_running(paths).await? else { return Ok(is_available) };

    let peers = session.client.call(PEERS.call()).await?;
    if is_offered(&mut session, &peers, name).await? {
        return Ok(false);
    }
    if is_available || !is_missing(&mut session, &peers, name).await {
        return Ok(true);
    }
    device_error(&peers, "submit", words).map_or(Ok(false), Err)
}

/// The error for `exec barn uptime`, whose first word is a device and no program.
pub(crate) async fn device_instead_of_program(paths: &NodePaths, args: &ExecArgs) -> Option<CliError> {
    let ExecArgs { argv, files, .. } = args;
    let name = argv.first()?;
    let has_software = !files.with.is_empty() || files.project || files.script.is_some();
    let may_set_path = !files.env_files.is_empty() || files.env.iter().any(|variable| variable.starts_with("PATH"));
    // These lines succeed, or have exit codes of their own, although no online device has the program.
    let is_accepted_anyway = args.detach || args.all || files.dry_run;
    if args.ssh
        || is_accepted_anyway
        || has_software
        || may_set_path
        || name.contains('/')
        || find_program(name).is_some()
    {
        return None;
    }

    let mut session = NodeSession::if_running(paths).await.ok()??;
    let peers = session.client.call(PEERS.call()).await.ok()?;
    let error = device_error(&peers, "exec", argv)?;
    is_missing(&mut session, &peers, name).await.then_some(error)
}

fn device_error(peers: &[PeerView], verb: &str, words: &[String]) -> Option<CliError> {
    let (name, command) = words.split_first()?;
    let is_device = peers.iter().any(|peer| peer.shown_name().eq_ignore_ascii_case(name));
    is_device.then(|| CliError::usage(format!("{name} is a device, not a program"), on_device(verb, name, command)))
}

/// Whether no online device has this program.
async fn is_missing(session: &mut NodeSession, peers: &[PeerView], program: &str) -> bool {
    // The node asks only the devices that run commands, and misses nothing if there is none.
    if !peers.iter().any(|peer| peer.task_types.iter().any(|known| known == CommandPayload::TASK_TYPE)) {
        return true;
    }

    let mut search = ProgramSearch::default();
    search.names.push(program.to_owned());
    let missing = session.client.call(MISSING_PROGRAMS.call().body(to_json(&search))).await;
    missing.map_or(true, |missing| !missing.is_empty())
}

/// Whether a device knows this task type or has lost its worker, a module is registered under its name, or a task of the type
/// has completed.
async fn is_offered(session: &mut NodeSession, peers: &[PeerView], task_type: &str) -> Result<bool, CliError> {
    let knows =
        |peer: &PeerView| peer.task_types.iter().any(|known| known == task_type) || peer.lacks.contains_key(task_type);
    if peers.iter().any(knows) || catalog::list::<ModuleKind>(session).await?.iter().any(|it| it.name == task_type) {
        return Ok(true);
    }

    // A name that no type can have is refused.
    let plan = session.client.call(PLAN.call().body(to_json(&json!({ "task_type": task_type })))).await;
    if plan.is_ok_and(|plan| NoFitReason::new(plan.task.cause.as_ref(), None).has_worker_stopped) {
        return Ok(true);
    }

    let completed = TaskListQuery {
        limit: Some(1),
        status: Some("completed".to_owned()),
        task_type: Some(task_type.to_owned()),
        ..TaskListQuery::default()
    };
    Ok(session.client.call(TASKS.call().query(&completed)).await.is_ok_and(|tasks| !tasks.is_empty()))
}

/// The same if no node may be running: a temporary one offers the handlers of its settings, and may find others.
async fn is_offered_anywhere(
    global: &GlobalFlags,
    launcher: &'static dyn NodeLauncher,
    task_type: &str,
    is_dry_run: bool,
) -> Result<bool, CliError> {
    let paths = NodePaths::of(global, launcher)?;
    let mut session = match NodeSession::if_running(&paths).await? {
        Some(session) => session,
        None if is_dry_run => {
            return Ok(paths.settings(SettingsLayer::default())?.node.scripts.contains_key(task_type));
        }
        None => NodeSession::daemon_or_embedded(&paths, CommandPermission::Needed).await?,
    };

    let answer = async {
        let began = Instant::now();
        loop {
            let peers = session.client.call(PEERS.call()).await?;
            let are_all_known = peers.iter().all(|peer| peer.platform.is_some());
            if are_all_known || !session.is_embedded() || began.elapsed() > PEERS_TIME_MAX {
                return is_offered(&mut session, &peers, task_type).await;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    };
    let answer = answer.await;
    session.close();
    answer
}
