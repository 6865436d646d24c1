//! Runs the chosen verb; each verb has a file of its own.

mod attach;
mod batch;
mod blob;
mod cancel;
mod completions;
mod demo;
mod doctor;
mod embedded;
mod events;
mod exec;
mod explain;
mod flow;
mod history;
mod invite;
mod join;
mod leave;
mod logs;
mod manpages;
mod map;
#[cfg(feature = "mcp")]
mod mcp;
mod members;
mod metrics;
mod name;
mod open;
mod peers;
mod plan;
mod policy;
mod ps;
mod qr;
mod register;
mod result;
mod retry;
mod run;
mod sched;
mod schedule;
mod service;
mod show;
mod stats;
mod status;
mod submit;
mod task;
mod template;
mod wait;

use super::args::{Cli, Verb};
use super::error::CliError;
use super::launcher::{NodeLauncher, no_runtime};
use super::name_lists;
use super::session::Place;
use crate::config::Layer;
use futures_util::FutureExt;
use std::future::Future;
use std::pin::Pin;

/// Runs the verb and returns the exit code.
pub(super) fn dispatch(cli: Cli, launcher: &'static dyn NodeLauncher) -> Result<u8, CliError> {
    let Cli { global, run, mut verb } = cli;
    if run != Layer::default() && !matches!(verb, None | Some(Verb::Run(_))) {
        return Err(CliError::usage(
            "an option of `run` stands before another command",
            "put options after the command; `rc-node COMMAND --help` lists them",
        ));
    }
    let place = Place::of(&global, launcher);
    let lists = verb.as_mut().map(name_lists::of).unwrap_or_default();
    if let (Ok(place), false) = (&place, lists.is_empty()) {
        block(name_lists::rejoin(place, lists).map(|()| Ok(0)))?;
    }
    match verb {
        None => run::run(&place?, run),
        Some(Verb::Run(layer)) => run::run(&place?, (*layer).over(run)),
        Some(Verb::Demo(args)) => block(demo::demo(args)),
        Some(Verb::Invite(args)) => block(invite::invite(&place?, args)),
        Some(Verb::Open(args)) => block(open::open(&place?, args)),
        Some(Verb::Join(args)) => block(join::join(&place?, &args)),
        Some(Verb::Leave(args)) => block(leave::leave(&place?, args)),
        Some(Verb::Name(args)) => block(name::name(&place?, args)),
        Some(Verb::Doctor(args)) => block(doctor::doctor(&place?, args)),
        Some(Verb::Status(args)) => block(status::status(&place?, args)),
        Some(Verb::Submit(args)) => block(submit::submit(&place?, *args)),
        Some(Verb::Exec(args)) => block(exec::exec(&place?, *args)),
        Some(Verb::Attach(args)) => block(attach::attach(&place?, args)),
        Some(Verb::Watch(args)) => block(map::watch(&place?, *args)),
        Some(Verb::Map(args)) => block(map::map(&place?, *args)),
        Some(Verb::Peers(args)) => block(peers::peers(&place?, args)),
        Some(Verb::Policy(args)) => block(policy::policy(&place?, args)),
        Some(Verb::Task(args)) => block(task::task(&place?, args)),
        Some(Verb::Ps(args)) => block(ps::ps(&place?, args)),
        Some(Verb::Show(args)) => block(show::show(&place?, args)),
        Some(Verb::Result(args)) => block(result::result(&place?, args)),
        Some(Verb::Logs(args)) => block(logs::logs(&place?, args)),
        Some(Verb::Wait(args)) => block(wait::wait(&place?, args)),
        Some(Verb::Cancel(args)) => block(cancel::cancel(&place?, args)),
        Some(Verb::Explain(args)) => block(explain::explain(&place?, args)),
        Some(Verb::Plan(args)) => block(plan::plan(&place?, *args)),
        Some(Verb::Sched(args)) => block(sched::sched(&place?, args)),
        Some(Verb::Schedule(args)) => block(schedule::schedule(&place?, args)),
        Some(Verb::Service(args)) => block(service::service(&place?, args)),
        Some(Verb::History(args)) => block(history::history(&place?, args)),
        Some(Verb::Batch(args)) => block(batch::batch(&place?, args)),
        Some(Verb::Retry(args)) => block(retry::retry(&place?, args)),
        Some(Verb::Flow(args)) => block(flow::flow(place.ok(), args)),
        Some(Verb::Template(args)) => block(template::template(&place?, args)),
        Some(Verb::Events(args)) => block(events::events(&place?, args)),
        Some(Verb::Stats(args)) => block(stats::stats(&place?, args)),
        Some(Verb::Metrics) => block(metrics::metrics(&place?)),
        #[cfg(feature = "mcp")]
        Some(Verb::Mcp(args)) => block(mcp::mcp(&place?, args)),
        Some(Verb::Blob(args)) => block(blob::blob(&place?, args)),
        Some(Verb::Embedded) => block(embedded::embedded(&place?)),
        Some(Verb::Completions { shell }) => completions::completions(shell),
        Some(Verb::Manpages { dir }) => manpages::manpages(&dir),
    }
}

/// Runs a verb on the current thread, which is enough for a client.
fn block(verb: impl Future<Output = Result<u8, CliError>>) -> Result<u8, CliError> {
    block_on(Box::pin(verb))
}

/// Takes a pointer, because the runtime's code would be compiled again for each verb.
fn block_on(verb: Pin<Box<dyn Future<Output = Result<u8, CliError>> + '_>>) -> Result<u8, CliError> {
    let runtime =
        tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(|error| no_runtime(&error))?;
    runtime.block_on(verb)
}
