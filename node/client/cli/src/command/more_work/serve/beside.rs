//! `serve exec`: finds a replica, and has `exec` run a command beside it.

use crate::args::ExecArgs;
use crate::command::shared::stored::service_secrets::secrets_of_replica;
use crate::error::{CliError, ExitKind};
use crate::session::{NodePaths, NodeSession};
use clap::Args;
use rc_node_model::routes::SERVICE;
use rc_node_model::serve::ReplicaPhase;

#[derive(Args, Debug)]
pub(super) struct ServeExecArgs {
    /// The service's name
    service: String,
    /// Send this program's standard input to the command
    #[arg(short = 'i')]
    input: bool,
    /// Give the command a terminal
    #[arg(short = 't', long = "tty")]
    terminal: bool,
    /// Pass on input and output as they come, without a terminal
    #[arg(short = 'T', long, conflicts_with = "terminal")]
    pipes: bool,
    /// Set a further variable; may be repeated
    #[arg(long, value_name = "NAME=VALUE")]
    env: Vec<String>,
    /// The command and its arguments
    #[arg(value_name = "CMD", required = true, trailing_var_arg = true)]
    argv: Vec<String>,
}

pub(super) async fn exec(paths: &NodePaths, mut session: NodeSession, args: ServeExecArgs) -> Result<u8, CliError> {
    let view = session.client.call(SERVICE.of(&args.service)).await?;
    // A program that is not ready, or keeps ending, is a reason to look.
    let has_files = |state: &str| ReplicaPhase::from_word(state).is_some_and(|phase| phase != ReplicaPhase::Stopping);
    let running =
        view.tasks.iter().filter(|it| has_files(&it.state)).find_map(|it| Some((&it.task_id, it.device.clone()?)));
    let Some((task, device)) = running else {
        let hint = format!("rc-node serve show {}", rc_scheduler::shell_word(&view.name));
        let why = view.detail.unwrap_or_default();
        return Err(CliError::new(ExitKind::NoFit, format!("no replica of {} runs now", view.name), why, hint));
    };

    let ServeExecArgs { input, terminal, pipes, env, argv, .. } = args;
    let mut exec = ExecArgs { input, terminal, pipes, argv, beside: Some(task.clone()), ..ExecArgs::default() };
    exec.files.env = env;
    // The command can read them, so this device must be allowed to.
    exec.files.secrets = secrets_of_replica(&mut session.client, task).await?;
    if (terminal || pipes) && !exec.files.secrets.is_empty() {
        let service = rc_scheduler::shell_word(&view.name);
        return Err(CliError::usage(
            format!("{service} has secrets, and a terminal cannot have secrets: any member could type into it"),
            format!(
                "pass the input with -i, or run the client apart: rc-node exec -t --connect {service} --with PACKAGE -- CMD"
            ),
        ));
    }

    exec.task.requirements.only_devices = vec![device];
    Box::pin(crate::exec::exec(paths, exec)).await
}
