//! Expands the flags that name scripts, lists of packages and files of variables, and has the programs of their command
//! supplied, before a verb runs.

use crate::args::{BatchVerb, CommandFlags, ScheduleVerb};
use crate::command::CliVerb;
use crate::error::CliError;
use crate::prepare::private_variables;
use crate::prepare::programs::{ProgramSupply, expand_software};
use crate::progress::ProgressReporter;
use crate::session::NodePaths;
use crate::software::expand_script;
use rc_node_client::ClientPolicy;
use rc_node_model::command::data_entry::url_secret;
use rc_node_model::command::secrets::looks_secret;
use rc_node_packages::further_packages::{APT, LOCAL};
use rc_node_packages::image_name::{ENTRYPOINT, IMAGE};
use rc_node_packages::package_manager::SYSTEM_PACKAGES_PERMISSION;
use rc_scheduler::Capacity;
use std::path::Path;

pub(crate) const SOFTWARE: &[&str] = &[Capacity::SOFTWARE_PERMISSION];

/// Replaces `--script` and the files of `--with` in a verb's flags with what they stand for. Returns the permissions for
/// software that the verb may need.
pub(crate) async fn expand_flags(
    verb: &mut CliVerb,
    paths: Option<&NodePaths>,
    is_scheduled: bool,
) -> Result<&'static [&'static str], CliError> {
    let task = super::name_lists::task_flags(verb).cloned().unwrap_or_default();
    let policy = program_policy(verb, is_scheduled);
    let has_only_flags = match verb {
        CliVerb::Exec(_) | CliVerb::Map(_) => true,
        CliVerb::Submit(args) => args.is_program(),
        _ => false,
    };
    let (flags, argv) = match verb {
        CliVerb::Submit(args) | CliVerb::Plan(args) => match args.is_program() {
            true => with_command(&mut args.files, &mut args.argv, paths)?,
            false => (&mut args.files, Vec::new()),
        },
        CliVerb::Exec(args) => with_command(&mut args.files, &mut args.argv, paths)?,
        CliVerb::Map(args) => {
            // As in `map --script resize.py *.jpg`, which has no command.
            if args.each.files.script.is_some() && Path::new(&args.command).exists() {
                args.names.insert(0, std::mem::take(&mut args.command).into());
            }
            with_script_in_line(&mut args.each.files, &mut args.command, paths)?
        }
        CliVerb::Watch(args) => match &mut args.argv[..] {
            [line] => with_script_in_line(&mut args.each.files, line, paths)?,
            _ => with_script(&mut args.each.files, &mut args.argv, paths)?,
        },
        CliVerb::Batch(args) => match &mut args.verb {
            BatchVerb::Submit(args) => with_script(&mut args.files, &mut args.argv, paths)?,
            _ => return Ok(SOFTWARE),
        },
        CliVerb::Schedule(args) => match &mut args.verb {
            ScheduleVerb::Add(args) if has_image(&args.files) && args.payload.is_none() && args.file.is_none() => {
                with_command(&mut args.files, &mut args.argv, paths)?
            }
            ScheduleVerb::Add(args) => with_script(&mut args.files, &mut args.argv, paths)?,
            _ => return Ok(SOFTWARE),
        },
        CliVerb::Serve(args) => match args.added() {
            Some(args) => with_command(&mut args.files, &mut args.argv, paths)?,
            None => return Ok(SOFTWARE),
        },
        _ => return Ok(SOFTWARE),
    };
    let private_names = flags.expand_env_files()?;
    warn_of_variables(&flags.env);
    flags.secrets.extend(flags.data.iter().filter_map(|word| url_secret(word.to_str()?)).map(str::to_owned));
    flags.needs_gpu = task.requirements.has_gpu_flag();

    let typed_inputs = flags.ins.len();
    let has_only_local = !flags.project && flags.with.iter().all(|value| value.starts_with(LOCAL));
    expand_software(&argv, flags, paths)?;
    if let Some(paths) = paths {
        private_variables::mark(flags, &private_names, paths).await;
        if has_only_local && flags.ins.len() > typed_inputs {
            private_variables::mark_project(flags, paths).await;
        }
    }
    if let Some((paths, policy)) = paths.zip(policy) {
        let mut supply = ProgramSupply::of_flags(paths, policy, flags, &task);
        // A command with --here must run as in this shell, even at the price of a conflict when its key is repeated.
        supply.is_fixed &= !flags.here;
        supply.for_flags(&argv, flags).await;
    }

    Ok(match &flags.with[..] {
        [] if has_only_flags => &[],
        with if with.iter().any(|entry| entry.starts_with(APT)) => {
            &[Capacity::SOFTWARE_PERMISSION, SYSTEM_PACKAGES_PERMISSION]
        }
        _ => SOFTWARE,
    })
}

/// The policy for the programs of a verb's command; `None` if that does not take them from its device.
fn program_policy(verb: &CliVerb, is_scheduled: bool) -> Option<ClientPolicy> {
    Some(match verb {
        CliVerb::Exec(args) => ClientPolicy::COMMAND.running_later(args.detach),
        CliVerb::Submit(args) | CliVerb::Plan(args) => ClientPolicy::QUEUED_COMMAND.running_later(args.wait.is_none()),
        CliVerb::Map(args) => ClientPolicy::MAP.running_later(args.detach || is_scheduled),
        CliVerb::Watch(_) => ClientPolicy::MAP.running_later(true),
        CliVerb::Batch(_) => ClientPolicy::BATCH,
        CliVerb::Schedule(args) => match &args.verb {
            ScheduleVerb::Add(args) if args.service.is_some() || crate::command::is_map_line(&args.argv) => {
                return None;
            }
            _ => ClientPolicy::STORED_WORK,
        },
        _ => ClientPolicy::STORED_WORK,
    })
}

pub(crate) fn has_image(flags: &CommandFlags) -> bool {
    flags.with.iter().any(|value| value.trim().starts_with(IMAGE))
}

/// For a verb that needs a command, unless a script or an image brings one.
fn with_command<'a>(
    flags: &'a mut CommandFlags,
    argv: &mut Vec<String>,
    paths: Option<&NodePaths>,
) -> Result<(&'a mut CommandFlags, Vec<String>), CliError> {
    if argv.is_empty() && flags.script.is_none() {
        let missing =
            || CliError::usage("the command is missing", "write it after --; only --with image:NAME brings one");
        argv.push(has_image(flags).then(|| ENTRYPOINT.to_owned()).ok_or_else(missing)?);
    }
    with_script(flags, argv, paths)
}

fn with_script<'a>(
    flags: &'a mut CommandFlags,
    argv: &mut Vec<String>,
    paths: Option<&NodePaths>,
) -> Result<(&'a mut CommandFlags, Vec<String>), CliError> {
    expand_script(flags, argv, paths).map(|()| (flags, argv.clone()))
}

fn with_script_in_line<'a>(
    flags: &'a mut CommandFlags,
    line: &mut String,
    paths: Option<&NodePaths>,
) -> Result<(&'a mut CommandFlags, Vec<String>), CliError> {
    let mut words = Vec::new();
    expand_script(flags, &mut words, paths)?;
    line.insert_str(0, &words.iter().map(|word| format!("{} ", rc_scheduler::shell_word(word))).collect::<String>());
    Ok((flags, ["sh", "-c", line].map(String::from).into()))
}

/// Points to `--secret` for the values of `--env` that seem to be secrets.
pub(crate) fn warn_of_variables(env: &[String]) {
    for name in env.iter().filter_map(|text| text.split('=').next()).filter(|name| looks_secret(name)) {
        ProgressReporter::stderr().notice(&format!(
            "rc-node: every member can read the value of --env {name}; to keep it secret, run `rc-node secret set {name}` \
             and use --secret {name}"
        ));
    }
}
