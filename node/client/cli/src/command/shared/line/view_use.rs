//! Reads from a verb what `--with local` has to know about it.

use rc_node_config::edit::SettingKey;
use rc_node_packages::further_packages::LOCAL;

use super::name_lists::task_flags;
use crate::args::{BatchVerb, CommandFlags, FlowVerb, ScheduleVerb, TemplateVerb};
use crate::command::CliVerb;
use crate::command::shared::local_node::stored_settings::StoredSettings;
use crate::last_run::LastRun;
use crate::prepare::local_view::{KeptDirs, ViewPurpose, ViewUse};
use crate::session::NodePaths;

/// Call it before the verb's flags are expanded.
pub(crate) fn of(verb: &mut CliVerb, paths: &NodePaths) -> ViewUse {
    let requirements = task_flags(verb).map(|task| task.requirements.clone()).unwrap_or_default();
    let (purpose, flags) = purpose_and_flags(verb);
    let has_packages = flags.project || flags.script.is_some() || flags.with.iter().any(|it| !it.starts_with(LOCAL));

    ViewUse {
        purpose: match purpose {
            ViewPurpose::Stored(_) => purpose,
            _ if flags.dry_run => ViewPurpose::Previewed,
            _ => purpose,
        },
        has_software: has_packages || requirements.has_gpu_flag(),
        has_folder: flags.here,
        only_devices: requirements.only_devices,
        exclude_devices: requirements.exclude_devices,
        socket: paths.socket.clone(),
        kept_dirs: Some(kept_dirs),
    }
}

/// As for every setting, the options and variables of the node override the file.
fn kept_dirs(paths: &NodePaths) -> Option<KeptDirs> {
    let key = SettingKey::find("local_dirs").ok()?;
    match LastRun::load(&paths.data_dir).and_then(|run| run.override_of(&key)) {
        Some(list) if !list.is_empty() => Some(KeptDirs::AtStart(list.split(',').map(str::to_owned).collect())),
        _ => Some(KeptDirs::InFile(StoredSettings::find(paths).ok()?.path)),
    }
}

fn purpose_and_flags(verb: &CliVerb) -> (ViewPurpose, CommandFlags) {
    let run = |is_followed| if is_followed { ViewPurpose::Followed } else { ViewPurpose::Detached };
    let without_flags = |purpose| (purpose, CommandFlags::default());

    match verb {
        CliVerb::Exec(args) if args.terminal || args.pipes => (ViewPurpose::Interactive, args.files.clone()),
        CliVerb::Exec(args) => (run(!args.detach), args.files.clone()),
        CliVerb::Submit(args) => (run(args.wait.is_some()), args.files.clone()),
        CliVerb::Plan(args) => (ViewPurpose::Planned, args.files.clone()),
        CliVerb::Map(args) => (run(!args.detach), args.each.files.clone()),
        CliVerb::Watch(args) => (ViewPurpose::Followed, args.each.files.clone()),
        CliVerb::Batch(args) if let BatchVerb::Submit(args) = &args.verb => {
            (run(args.submission.wait.wait.is_some()), args.files.clone())
        }
        CliVerb::Flow(args) => match &args.verb {
            FlowVerb::Run { run: flags, here, dry_run, .. } => {
                let with = flags.software.with.clone();
                let files = CommandFlags { with, here: *here, dry_run: *dry_run, ..CommandFlags::default() };
                (run(flags.submission.wait.wait.is_some()), files)
            }
            _ => without_flags(ViewPurpose::Previewed),
        },
        CliVerb::Template(args) => match &args.verb {
            TemplateVerb::Run { run: flags, .. } => {
                let files = CommandFlags { with: flags.software.with.clone(), ..CommandFlags::default() };
                (run(flags.submission.wait.wait.is_some()), files)
            }
            _ => without_flags(ViewPurpose::Stored("template")),
        },
        CliVerb::Schedule(args) if matches!(args.verb, ScheduleVerb::Add(_)) => {
            without_flags(ViewPurpose::Stored("schedule"))
        }
        CliVerb::Serve(_) => without_flags(ViewPurpose::Stored("service")),
        CliVerb::StoreInput(_) => without_flags(ViewPurpose::Prepared),
        _ => without_flags(ViewPurpose::None),
    }
}
