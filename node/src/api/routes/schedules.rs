//! `/v1/schedules`: stores, lists, pauses, runs and removes schedules.

mod clerk;
mod stored;
mod work;

use crate::api::body;
use crate::api::model::{
    DeviceNames, Invalid, ScheduleRequest, ScheduleRunView, ScheduleView, ScheduledWork, parse_json, rfc3339,
};
use crate::api::problem::{Code, Problem};
use crate::api::route_table::RouteTable;
use crate::api::routes::batches::look;
use crate::api::routes::concurrently::each;
use crate::api::state::App;
use crate::base::clock;
use crate::base::names;
use crate::base::near::{instead, nearest};
use crate::base::timestamp::known;
use crate::model::routes;
use crate::node::api::NodeApi;
use crate::plan::request::quantities::with_numbers;
use crate::plan::schedule::{DueTimes, canonical, own_zone};
use axum::Json;
use axum::body::Body;
use axum::extract::{Path, State};
use axum::http::{HeaderMap, StatusCode};
use rc_scheduler::schedule::{Missed, Overlap};
use std::collections::BTreeMap;
use stored::{Log, Run, Schedule, Terms, logs, schedules, store};
use work::{Submitted, check, devices, submit};

/// Due times that an answer lists.
const NEXT_SHOWN: usize = 5;
/// Most schedules of a cluster; a device lists at most 1,000 tasks of one type.
const SCHEDULES_MAX: usize = 500;

pub(super) fn register<N: NodeApi>(table: &mut RouteTable<N>) {
    table.add(routes::SCHEDULES, list::<N>);
    table.add(routes::SCHEDULE, show::<N>);
    table.add(routes::REMOVE_SCHEDULE, remove::<N>);
    table.add(routes::PAUSE_SCHEDULE, pause::<N>);
    table.add(routes::RESUME_SCHEDULE, resume::<N>);
    table.add(routes::SCHEDULE_HISTORY, history::<N>);
    table.add(routes::ADD_SCHEDULE, add::<N>);
    table.add(routes::RUN_SCHEDULE, run::<N>);
}

/// The name in its one Unicode form.
fn checked_name(name: &str) -> Result<String, Invalid> {
    let checked = match name {
        "." | ".." => Err("cannot be part of a URL".to_owned()),
        name => names::checked(name, "_-., "),
    };
    checked.map_err(|why| Invalid::new("name", format!("{name:?} is not a valid name: it {why}")))
}

/// One of the words of a choice, or its default.
fn word<T: Copy>(
    field: &str,
    given: Option<String>,
    all: &[T],
    word: fn(T) -> &'static str,
) -> Result<String, Invalid> {
    let words: Vec<_> = all.iter().map(|value| word(*value)).collect();
    match given.map(|given| given.to_ascii_lowercase()) {
        None => Ok(words[0].to_owned()),
        Some(given) if words.contains(&given.as_str()) => Ok(given),
        Some(given) => Err(Invalid::new(field, format!("{given:?} is unknown; {}", instead(&given, &words)))),
    }
}

pub(super) async fn add<N: NodeApi>(
    State(app): State<App<N>>,
    headers: HeaderMap,
    body: Body,
) -> Result<(StatusCode, Json<ScheduleView>), Problem> {
    let body = body::read(&headers, body, app.payload_bytes_max()).await?;
    // Older devices read the stored work, too. `check` reports quantities that are not valid.
    let rewritten = with_numbers(&String::from_utf8_lossy(&body)).ok().flatten();
    let mut request: ScheduleRequest = parse_json(rewritten.as_ref().map_or(&body[..], String::as_bytes))?;
    request.name = checked_name(&request.name)?;
    request.when = canonical(&request.when)?;
    clock::confirmed().await;
    let now_ms = clock::now().wall_ms;
    let zone = request.zone.map_or_else(own_zone, Ok)?;
    let times = DueTimes::read(&request.when, &zone, now_ms)?;
    if times.next(now_ms).is_none() {
        return Err(Invalid::new("when", format!("{:?} has no due time in the future", request.when)).into());
    }
    let all = schedules(&app).await?;
    let older = all.get(&request.name);
    if older.is_none() && all.len() >= SCHEDULES_MAX {
        return Err(Invalid::new("schedule", format!("is one too many; the limit is {SCHEDULES_MAX}")).into());
    }
    let mut work = ScheduledWork { task: request.task, flow: request.flow, devices: BTreeMap::new() };
    let (blobs, what) = check(&app, &request.name, &work).await?;
    work.devices = devices(&app, &request.name, &work).await?;
    let terms = Terms {
        id: older.map_or_else(new_id, |older| older.terms.id.clone()),
        when: request.when,
        zone,
        missed: word("missed", request.missed, Missed::ALL, Missed::word)?,
        overlap: word("overlap", request.overlap, Overlap::ALL, Overlap::word)?,
        begun_ms: now_ms,
        after_ms: now_ms,
        paused: false,
        what,
    };
    let stored = store(&app, &request.name, &terms, &work, &blobs).await?;
    let mut view = view(&app, &request.name, &terms, None).await;
    view.ack_devices = stored.ack_devices;
    Ok((StatusCode::CREATED, Json(view)))
}

fn new_id() -> String {
    let mut id = [0; 8];
    // If there is no randomness, the time alone has to make the id unique.
    if getrandom::fill(&mut id).is_err() {
        id = clock::now().wall_ms.to_be_bytes();
    }
    data_encoding::HEXLOWER.encode(&id)
}

/// A schedule without its work.
async fn view<N: NodeApi>(app: &App<N>, name: &str, terms: &Terms, log: Option<&Log>) -> ScheduleView {
    let now_ms = clock::now().wall_ms.max(terms.after_ms);
    // A later version may have stored what this one cannot read.
    let times = terms.due_times().ok().filter(|_| !terms.paused);
    let next = times.map_or_else(Vec::new, |times| times.upcoming(now_ms, NEXT_SHOWN));
    let last = match log.and_then(|log| log.runs.last()) {
        Some(run) => Some(run_view(app, run).await),
        None => None,
    };
    ScheduleView {
        name: name.to_owned(),
        when: terms.when.clone(),
        zone: terms.zone.clone(),
        paused: terms.paused,
        missed: terms.missed.clone(),
        overlap: terms.overlap.clone(),
        runs: terms.what.clone(),
        next: next.into_iter().map(rfc3339).collect(),
        last,
        task: None,
        flow: None,
        ack_devices: Vec::new(),
    }
}

async fn run_view<N: NodeApi>(app: &App<N>, run: &Run) -> ScheduleRunView {
    let mut view = ScheduleRunView {
        due_at: run.due_ms.and_then(known),
        at: known(run.at_ms),
        // Unless more is known: an ended run is purged some day.
        status: "unknown".to_owned(),
        task_id: run.task.clone(),
        batch_id: run.batch.clone(),
        device: None,
        detail: None,
        cause: None,
    };
    if let Some((status, why)) = &run.none {
        (view.status, view.detail) = (status.clone(), Some(why.clone()).filter(|why| !why.is_empty()));
    } else if let Some(Ok(task)) = run.task.as_ref().map(|task| task.parse())
        && let Ok(report) = app.node().task(task).await
    {
        let names = app.names().await;
        view.status = report.status.word().to_owned();
        view.device = report.device.map(|device| names.name(device));
        view.cause = report.cause.filter(|_| report.error.is_none());
        view.detail = report.error.map(|(class, message)| format!("{class}: {message}")).or(report.detail);
    } else if let Some(Ok(batch)) = run.batch.as_ref().map(|batch| batch.parse())
        && let Ok(batch) = look(app, batch).await
    {
        view.status = match batch.is_over() {
            false => "running",
            true if batch.failed > 0 => "failed",
            true if batch.cancelled > 0 => "cancelled",
            true => "completed",
        }
        .to_owned();
        view.detail = Some(format!("{} of {} tasks completed", batch.completed, batch.total));
    }
    view
}

pub(super) async fn list<N: NodeApi>(State(app): State<App<N>>) -> Result<Json<Vec<ScheduleView>>, Problem> {
    let (all, logs) = (schedules(&app).await?, logs(&app).await?);
    let views = each(all.into_values(), |schedule| {
        let (app, log) = (app.clone(), logs.get(&schedule.terms.id).cloned());
        async move { view(&app, &schedule.name, &schedule.terms, log.as_ref()).await }
    });
    Ok(Json(views.await))
}

/// The schedule of this name.
async fn find<N: NodeApi>(app: &App<N>, name: &str) -> Result<Schedule, Problem> {
    let mut all = schedules(app).await?;
    let stored_name = all.keys().find(|known| names::is_same(known, name)).cloned();
    all.remove(name).or_else(|| all.remove(&stored_name?)).ok_or_else(|| {
        let hint = match nearest(name, all.keys().map(String::as_str)) {
            Some(meant) => format!("did you mean {meant:?}?"),
            None => "`rc-node schedule ls` lists them".to_owned(),
        };
        Problem::new(Code::NoSchedule, format!("no schedule is named {name:?}")).hint(hint)
    })
}

pub(super) async fn show<N: NodeApi>(
    State(app): State<App<N>>,
    Path(name): Path<String>,
) -> Result<Json<ScheduleView>, Problem> {
    let schedule = find(&app, &name).await?;
    let log = logs(&app).await?.remove(&schedule.terms.id);
    let mut view = view(&app, &schedule.name, &schedule.terms, log.as_ref()).await;
    ScheduledWork { task: view.task, flow: view.flow, .. } = stored::work(&app, schedule.stored_as).await?;
    Ok(Json(view))
}

pub(super) async fn history<N: NodeApi>(
    State(app): State<App<N>>,
    Path(name): Path<String>,
) -> Result<Json<Vec<ScheduleRunView>>, Problem> {
    let schedule = find(&app, &name).await?;
    let log = logs(&app).await?.remove(&schedule.terms.id).unwrap_or_default();
    // The latest first, as in every list.
    let views = each(log.runs.into_iter().rev(), |run| {
        let app = app.clone();
        async move { run_view(&app, &run).await }
    });
    Ok(Json(views.await))
}

pub(super) async fn pause<N: NodeApi>(
    State(app): State<App<N>>,
    Path(name): Path<String>,
) -> Result<Json<ScheduleView>, Problem> {
    set_paused(&app, &name, true).await
}

pub(super) async fn resume<N: NodeApi>(
    State(app): State<App<N>>,
    Path(name): Path<String>,
) -> Result<Json<ScheduleView>, Problem> {
    set_paused(&app, &name, false).await
}

async fn set_paused<N: NodeApi>(app: &App<N>, name: &str, paused: bool) -> Result<Json<ScheduleView>, Problem> {
    let Schedule { stored_as, mut terms, blobs, name } = find(app, name).await?;
    let mut ack_devices = Vec::new();
    if terms.paused != paused {
        // A due time during the pause is not missed, but not meant.
        terms.after_ms = terms.after_ms.max(clock::now().wall_ms);
        terms.paused = paused;
        let work = stored::work(app, stored_as).await?;
        ack_devices = store(app, &name, &terms, &work, &blobs).await?.ack_devices;
    }
    let view = view(app, &name, &terms, None).await;
    Ok(Json(ScheduleView { ack_devices, ..view }))
}

pub(super) async fn remove<N: NodeApi>(
    State(app): State<App<N>>,
    Path(name): Path<String>,
) -> Result<Json<ScheduleView>, Problem> {
    let schedule = find(&app, &name).await?;
    let log = logs(&app).await?.remove(&schedule.terms.id);
    let view = view(&app, &schedule.name, &schedule.terms, log.as_ref()).await;
    stored::remove(&app, vec![schedule.stored_as]).await?;
    stored::remove(&app, log.unwrap_or_default().stored_as).await?;
    Ok(Json(view))
}

/// Starts a run now, beside those that are due.
pub(super) async fn run<N: NodeApi>(
    State(app): State<App<N>>,
    Path(name): Path<String>,
) -> Result<(StatusCode, Json<ScheduleRunView>), Problem> {
    let schedule = find(&app, &name).await?;
    let work = stored::work(&app, schedule.stored_as).await?;
    let submitted = submit(&app, &schedule.name, &work, None).await?;
    let run = submitted.run(None);
    let log = logs(&app).await?.remove(&schedule.terms.id).unwrap_or_default();
    log.add(&app, &schedule, run.clone()).await?;
    Ok((StatusCode::ACCEPTED, Json(run_view(&app, &run).await)))
}

impl Submitted {
    /// The entry for the log.
    fn run(self, due_ms: Option<u64>) -> Run {
        let (task, batch) = match self {
            Self::Task(task) => (Some(task), None),
            Self::Batch(batch) => (None, Some(batch)),
        };
        Run { due_ms, at_ms: clock::now().wall_ms, task, batch, none: None }
    }
}
