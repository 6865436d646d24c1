//! `schedule`: stores what runs at certain times, and shows what has run.

use crate::args::{ScheduleAddArgs, ScheduleArgs, ScheduleVerb, SubmitArgs, TaskFlags};
use crate::command::shared::stored::stored_template;
use crate::describe::command_files::{CommandFiles, warn_ahead};
use crate::describe::input::SubmitInput;
use crate::describe::request::{self, RawObject, SubmitTasks};
use crate::error::{CliError, ExitKind};
use crate::follow::task::{NoFitReason, fits_nowhere};
use crate::map::remote::RemoteMap;
use crate::map::typed_line;
use crate::output::{ColourRole, DetailCard, FormatPrinter, OutputFormat, OutputStyle, StyledCell, TableFit, TableRow};
use crate::prepare::kept_folder::{self, FolderUser};
use crate::prepare::programs::ProgramSupply;
use crate::progress::ProgressReporter;
use crate::session::{NodePaths, NodeSession};
use crate::stored::SendOptions;
use crate::{flow, submit};
use rc_node_base::calendar::timestamp::parse_rfc3339;
use rc_node_base::clock;
use rc_node_base::units::show_duration;
use rc_node_client::ClientPolicy;
use rc_node_model::api::{InvalidRequest, NewSchedule, ScheduleRequest, ScheduleRunView, ScheduleView};
use rc_node_model::command::payload::CommandPayload;
use rc_node_model::reasons::optional_words;
use rc_node_model::routes::{
    ADD_SCHEDULE, PAUSE_SCHEDULE, PLAN, REMOVE_SCHEDULE, RESUME_SCHEDULE, RUN_SCHEDULE, RunScheduleQuery, SCHEDULE,
    SCHEDULE_HISTORY, SCHEDULES,
};
use rc_node_model::schedule::{DueTimes, canonical, own_zone, show_here};
use rc_node_model::task::request::TaskRequest;
use rc_node_model::task_types::volume::VolumeUse;
use rc_scheduler::shell_word;
use serde_json::value::RawValue;
use std::time::Duration;

/// Runs that are shown before a schedule is accepted.
const SHOWN: usize = 5;

pub(crate) async fn schedule(paths: &NodePaths, args: ScheduleArgs) -> Result<u8, CliError> {
    let done = match args.verb {
        ScheduleVerb::Add(args) => return add(paths, *args).await,
        ScheduleVerb::Ls { output } => {
            let mut session = NodeSession::daemon(paths).await?;
            let all = session.client.call(SCHEDULES.call()).await?;
            FormatPrinter::stdout(output.output).list(&all)?;
            for (view, trouble) in all.iter().filter_map(|view| Some((view, view.trouble.as_ref()?))) {
                ProgressReporter::stderr().notice(&format!("{}: {}", view.name, trouble.detail));
            }
            return Ok(ExitKind::Ok.code());
        }
        ScheduleVerb::Show(named) => {
            let mut session = NodeSession::daemon(paths).await?;
            let one = session.client.call(SCHEDULE.of(&named.schedule)).await?;
            return shown(FormatPrinter::stdout(named.output.output).one(&one));
        }
        ScheduleVerb::History(named) => {
            let mut session = NodeSession::daemon(paths).await?;
            let runs = session.client.call(SCHEDULE_HISTORY.of(&named.schedule)).await?;
            return shown(FormatPrinter::stdout(named.output.output).list(&runs));
        }
        ScheduleVerb::Run { schedule, force } => {
            let mut session = NodeSession::daemon(paths).await?;
            let run = session.client.call(RUN_SCHEDULE.of(&schedule).query(&RunScheduleQuery { force })).await?;
            if run.was_going {
                ProgressReporter::stderr()
                    .notice("no run was started: this one is still going; --force starts one beside it");
            }
            return shown(FormatPrinter::stdout(OutputFormat::Table).text(&format!("{}\n", TableRow::id(&run))));
        }
        ScheduleVerb::Pause { schedule } => PAUSE_SCHEDULE.of(&schedule),
        ScheduleVerb::Resume { schedule } => RESUME_SCHEDULE.of(&schedule),
        ScheduleVerb::Rm { schedule } => REMOVE_SCHEDULE.of(&schedule),
    };

    NodeSession::daemon(paths).await?.client.call(done).await?;
    Ok(ExitKind::Ok.code())
}

fn shown(printed: Result<(), CliError>) -> Result<u8, CliError> {
    printed.map(|()| ExitKind::Ok.code())
}

async fn add(paths: &NodePaths, mut args: ScheduleAddArgs) -> Result<u8, CliError> {
    kept_folder::add_volume(&mut args.files, &args.schedule)?;
    let invalid = |error: InvalidRequest| {
        CliError::new(ExitKind::Usage, "the schedule is not valid", error.to_string(), "see `rc-node schedule add -h`")
    };

    if args.task.idempotency_key.is_some() {
        return Err(CliError::usage(
            "a schedule has no --idempotency-key",
            "leave it out: each run has a key of its own",
        ));
    }

    if args.files.checkpoint.is_some() {
        ProgressReporter::stderr().notice(
            "rc-node: each run starts without the checkpoints of earlier runs; to keep state from one to the next, \
             use --volume NAME:DIR",
        );
    }

    let zone = args.zone.clone().map_or_else(own_zone, Ok).map_err(invalid)?;
    let now_ms = clock::now().wall_ms;
    let when = canonical(&args.when).map_err(invalid)?;
    let times = DueTimes::read(&when, &zone, now_ms).map_err(invalid)?;
    let next: String = times.upcoming(now_ms, SHOWN).iter().map(|due| format!("{}\n", times.show(*due))).collect();
    if next.is_empty() {
        let hint = "choose a date that is still to come";
        return Err(CliError::usage(format!("{:?} has no due time in the future", args.when), hint));
    }
    if args.files.dry_run {
        preview(paths, &args).await?.lines().for_each(|line| ProgressReporter::stderr().notice(line));
        return shown(FormatPrinter::stdout(OutputFormat::Table).text(&next));
    }

    let mut session = NodeSession::daemon(paths).await?;
    crate::prepare::kept_folder::confirm_choice(&mut session, args.files.volume.as_deref(), None).await?;
    confirm_forgetting(&mut session, &args).await?;
    let (task, flow) = work(paths, &mut session, &args).await?;
    FormatPrinter::stdout(OutputFormat::Table).text(&next)?;

    let name = args.schedule;
    let missed = Some(args.missed);
    let overlap = Some(args.overlap);
    let zone = Some(zone);
    let mut request =
        NewSchedule::from(ScheduleRequest { name, when, zone, missed, overlap, task: task.clone(), flow });
    request.late = args.late.map(|late| late.as_secs_f64());

    let body = request::to_json(&request);
    let stored = session.client.call(ADD_SCHEDULE.call().body(body)).await?;
    ProgressReporter::stderr().notice(&format!("stored {} on {}", stored.name, stored.ack_devices.join(", ")));
    if stored.paused {
        let resume = format!("rc-node schedule resume {}", shell_word(&stored.name));
        ProgressReporter::stderr().notice(&format!("it stays paused, so these runs need `{resume}`"));
    }

    if let Some(task) = task {
        warn_if_no_device_fits(&mut session, &task).await;
    }
    Ok(ExitKind::Ok.code())
}

/// Warns before a schedule gives up its volume, and asks at a terminal.
async fn confirm_forgetting(session: &mut NodeSession, args: &ScheduleAddArgs) -> Result<(), CliError> {
    if args.argv.is_empty() {
        return Ok(());
    }

    let earlier = session.client.call(SCHEDULE.of(&args.schedule)).await.ok();
    let wanted = args.files.volume.as_ref().and_then(|entry| Some(VolumeUse::parse(entry).ok()?.name));
    if let Some(left) =
        earlier.as_ref().and_then(kept_folder::volume_of_schedule).filter(|it| Some(it) != wanted.as_ref())
    {
        let text = format!("rc-node: the schedule will no longer get the volume {left}, which has its files");
        ProgressReporter::stderr().notice(&text);
        return crate::catalog::breakage::ask();
    }
    Ok(())
}

/// Says so if the task of each run would have to wait now. The schedule is stored in any case.
async fn warn_if_no_device_fits(session: &mut NodeSession, task: &RawValue) {
    let call = PLAN.call().body(task.get().as_bytes().to_vec());
    let Ok(view) = session.client.call(call).await else { return };
    if fits_nowhere(view.task.status(), view.task.reason.as_deref()) {
        let why = NoFitReason::new(view.task.cause.as_ref(), view.task.detail.as_ref());
        ProgressReporter::stderr().notice(&submit::no_fit_now(&why));
    }
}

type OptionalJson = Option<Box<RawValue>>;

/// The task or the flow of each run.
async fn work(
    paths: &NodePaths,
    session: &mut NodeSession,
    args: &ScheduleAddArgs,
) -> Result<(OptionalJson, OptionalJson), CliError> {
    let submitter = args.task.submitter.as_ref();
    let flow = match (&args.flow, &args.template) {
        (Some(file), _) => Some(flow::read(file, &args.set, Some(paths)).map(|(flow, _, files)| (flow, Some(files)))?),
        (None, Some(name)) => {
            let task = stored_template::find(session, name).await?;
            let stored = stored_template::to_run(session, &task).await?;
            Some((flow::of_template(name, stored.get(), &args.set)?, None))
        }
        _ => None,
    };
    if let Some((mut flow, files)) = flow {
        let flags = RawObject::of_flags(&TaskFlags { submitter: None, ..args.task.clone() })?;
        let has_input = args.payload.is_some() || !args.param.is_empty();
        if has_input || !flags.is_empty() || args.files.has_more_than_software() {
            let hint = "write them into the flow; only --submitter and --with apply to all of its tasks";
            return Err(CliError::usage("--flow and --template take no flags for tasks", hint));
        }

        flow::supply_programs(&mut flow, ProgramSupply::new(paths, ClientPolicy::STORED_WORK), &args.files.with)
            .await?;
        if let Some(files) = files {
            let options = SendOptions { is_confirmed: args.files.yes, is_keyed: false, keeps_links: false };
            files.prepare(paths, &mut flow, ClientPolicy::STORED_WORK, options).await?;
        }

        return Ok((None, Some(raw(flow::body(flow, &args.set, submitter)?)?)));
    }
    if !args.set.set.is_empty() {
        let hint = "a task's input is set with -p KEY=VALUE";
        return Err(CliError::usage("--set is for variables of --flow and --template", hint));
    }
    if !args.argv.is_empty() && args.payload.is_some() {
        let hint = "leave out --payload; the command's standard input is set with --stdin";
        return Err(CliError::usage("a command's payload is the command itself", hint));
    }
    if args.argv.is_empty() && args.task_type.is_none() && args.file.is_none() {
        let hint = "give a command after --, or --type, --file, --flow or --template";
        return Err(CliError::usage("the schedule has nothing to run", hint));
    }
    if let Some(mut map) = scheduled_map(args)? {
        let mut task = map.task(paths, session).await?;
        request::apply_flags(&mut task, &args.task)?;
        request::check(task.clone())?;
        return Ok((Some(request::to_raw(&task.into())), None));
    }

    let mut task = if args.argv.is_empty() {
        written_task(paths, session, args).await?
    } else if let Some(service) = &args.service {
        let mut files = listed_command(paths, args)?;
        files.spec.secrets.extend(
            crate::command::shared::stored::service_secrets::secrets_of(&mut session.client.another(), service).await?,
        );
        kept_folder::prepare(paths, session, &mut files, FolderUser::Schedule).await?;
        command_task(args, &files)?.into()
    } else {
        let mut files = listed_command(paths, args)?;
        warn_ahead(&files.spec, &files.stager, &command(args, &files));
        if args.files.volume.is_none()
            && args.files.checkpoint.is_none()
            && args.task.allowed_paths.is_empty()
            && args.task.allow_filesystem != Some(true)
            && !args.all
        {
            ProgressReporter::stderr()
                .notice("rc-node: each run starts without the files that earlier runs wrote; --here keeps them");
        }

        kept_folder::prepare(paths, session, &mut files, FolderUser::Schedule).await?;
        command_task(args, &files)?.into()
    };
    if args.all {
        task.set("each_device", true);
    }
    Ok((Some(request::to_raw(&task)), None))
}

/// Checks the command after `--`, and lists its files.
fn listed_command(paths: &NodePaths, args: &ScheduleAddArgs) -> Result<CommandFiles, CliError> {
    let mut files = CommandFiles::open(&args.files, args.files.naming(&args.argv), false)?;
    request::check(command_task(args, &files)?)?;
    files.list(paths)?;
    Ok(files)
}

fn command(args: &ScheduleAddArgs, files: &CommandFiles) -> CommandPayload<'static> {
    let mut payload = CommandPayload::of_argv(args.argv.clone());
    files.fill(&mut payload, false);
    payload.service = args.service.clone().into();
    payload
}

fn command_task(args: &ScheduleAddArgs, files: &CommandFiles) -> Result<TaskRequest, CliError> {
    let mut task = TaskRequest::command(&command(args, files));
    request::apply_flags(&mut task, &args.task)?;
    Ok(task)
}

/// The task of `--type` or `--file`, as `submit` would send it.
async fn written_task(paths: &NodePaths, session: &NodeSession, args: &ScheduleAddArgs) -> Result<RawObject, CliError> {
    let submit = SubmitArgs {
        task_type: args.task_type.clone(),
        payload: args.payload.clone(),
        param: args.param.clone(),
        file: args.file.clone(),
        task: args.task.clone(),
        files: args.files.clone(),
        ..SubmitArgs::default()
    };
    let (mut tasks, mut files) = SubmitTasks::read(&submit, &SubmitInput::read(paths, &submit).await?)?;
    let draft = tasks.checked_draft(&files)?;
    let supply = ProgramSupply::of_flags(paths, ClientPolicy::STORED_WORK, &args.files, &args.task);
    tasks.supply_programs(&draft, supply).await?;

    files.list(paths)?;
    if let Some(payload) = draft.command() {
        warn_ahead(&files.spec, &files.stager, &payload);
    }
    kept_folder::prepare(paths, session, &mut files, FolderUser::Schedule).await?;
    let task = tasks.with_files(&files)?.single().cloned();
    task.ok_or_else(|| CliError::usage("the file has several tasks", "put them into a flow: --flow FILE"))
}

/// The command, if it is `rc-node map`. As an ordinary command it could not reach the node.
fn scheduled_map(args: &ScheduleAddArgs) -> Result<Option<RemoteMap>, CliError> {
    let Some(mut map) = args.map.clone() else { return Ok(None) };
    // Each run does what is new.
    map.resume = true;
    map.detach = true;
    map.each.task.name.get_or_insert_with(|| args.schedule.clone());

    let hint = "write the files as DEVICE:/path, also those of this device; `rc-node help map-jobs` has an example";
    let remote = RemoteMap::of(&map, &typed_line(args.argv.iter().cloned()))?;
    remote
        .map(Some)
        .ok_or_else(|| CliError::usage("a schedule reaches only files that a device's owner has granted", hint))
}

/// The command or the flow with its files, if the schedule has one.
async fn preview(paths: &NodePaths, args: &ScheduleAddArgs) -> Result<String, CliError> {
    if let Some(file) = &args.flow {
        let (_, plan, files) = flow::read(file, &args.set, Some(paths))?;
        return files.preview(paths, &plan, args.files.yes);
    }
    if args.argv.is_empty() || scheduled_map(args)?.is_some() {
        return Ok(String::new());
    }
    let files = listed_command(paths, args)?;
    Ok(files.preview(&command(args, &files)))
}

fn raw(json: Vec<u8>) -> Result<Box<RawValue>, CliError> {
    let text = String::from_utf8(json).map_err(|error| CliError::usage(error.to_string(), ""))?;
    RawValue::from_string(text).map_err(|error| CliError::usage(error.to_string(), ""))
}

/// A due time in the schedule's own time zone.
fn due(view: &ScheduleView, at: &str) -> String {
    let times = DueTimes::read(&view.when, &view.zone, 0).ok();
    times.and_then(|times| Some(times.show(parse_rfc3339(at)?))).unwrap_or_else(|| at.to_owned())
}

impl TableRow for ScheduleView {
    const HEAD: (&'static [&'static str], &'static [&'static str]) =
        (&["SCHEDULE", "WHEN", "NEXT", "LAST", "RUNS"], &["ZONE", "MISSED", "OVERLAP"]);
    const FIT: TableFit = TableFit { spare: &["RUNS", "WHEN"], clipped: &["WHEN", "RUNS"] };
    fn id(&self) -> String {
        self.name.clone()
    }
    fn cells(&self, _: &OutputStyle) -> Vec<StyledCell> {
        let next = match self.next.first() {
            _ if self.paused => "paused".to_owned(),
            next => next.map_or_else(String::new, |next| due(self, next)),
        };
        vec![
            StyledCell::new(&self.name),
            StyledCell::new(&self.when),
            StyledCell::new(next),
            match (&self.trouble, &self.last) {
                (Some(trouble), _) => StyledCell { paint: ColourRole::Bad, ..StyledCell::new(&trouble.kind) },
                (None, last) => StyledCell::status(last.as_ref().map_or("", |last| &last.status)),
            },
            StyledCell::new(&self.runs),
            StyledCell::new(&self.zone),
            StyledCell::new(&self.missed),
            StyledCell::new(&self.overlap),
        ]
    }
}

impl DetailCard for ScheduleView {
    fn id(&self) -> String {
        self.name.clone()
    }
    fn lines(&self, _: bool, _: &OutputStyle) -> Vec<(&'static str, StyledCell)> {
        let show = |at: &String| due(self, at);
        let next =
            if self.paused { "paused".to_owned() } else { self.next.iter().map(show).collect::<Vec<_>>().join(", ") };
        let last = self.last.as_ref().map(|last| {
            let at = last.due_at.as_ref().or(last.at.as_ref()).map(show).unwrap_or_default();
            format!("{at}: {}", last.status)
        });
        let late = self.late.and_then(|late| Duration::try_from_secs_f64(late).ok()).map(show_duration);
        let by = self.added_by.as_ref().map_or_else(String::new, |device| format!(" by {device}"));

        vec![
            ("schedule", StyledCell::new(&self.name)),
            ("when", StyledCell::new(&self.when)),
            ("zone", StyledCell::new(&self.zone)),
            ("runs", StyledCell::new(&self.runs)),
            ("next", StyledCell::new(next)),
            ("last", StyledCell::some(last)),
            ("trouble", StyledCell::some(self.trouble.as_ref().map(|trouble| &trouble.detail))),
            ("missed", StyledCell::new(&self.missed)),
            ("overlap", StyledCell::new(&self.overlap)),
            ("late after", StyledCell::some(late)),
            ("added", StyledCell::some(self.added_at.as_ref().map(|at| show(at) + &by))),
        ]
    }
}

impl TableRow for ScheduleRunView {
    const HEAD: (&'static [&'static str], &'static [&'static str]) =
        (&["ID", "DUE", "STATUS", "DEVICE", "DETAILS"], &["SUBMITTED"]);
    const FIT: TableFit = TableFit { spare: &["DEVICE"], clipped: &[] };
    fn id(&self) -> String {
        self.task_id.clone().or_else(|| self.batch_id.clone()).unwrap_or_default()
    }
    fn cells(&self, _: &OutputStyle) -> Vec<StyledCell> {
        let show = |at: &String| parse_rfc3339(at).map_or_else(|| at.clone(), show_here);
        let due = self.due_at.as_ref().map_or_else(|| "started by hand".to_owned(), show);
        vec![
            StyledCell::new(self.id()),
            StyledCell::new(due),
            StyledCell::status(&self.status),
            StyledCell::some(self.device.as_ref()),
            StyledCell::some(optional_words(self.cause.as_ref(), self.detail.as_ref())),
            StyledCell::some(self.at.as_ref()),
        ]
    }
}
