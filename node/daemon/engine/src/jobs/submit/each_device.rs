//! Turns a task of a batch or flow that runs on each device into one task for each of them.

use crate::handle::NodeApi;
use crate::operations::ClusterOperations;
use crate::software::added::{SoftwareAddition, as_typed};
use crate::submit::convert::convert;
use rc_node_base::clock;
use rc_node_driver::handle::restart_drain::is_restart;
use rc_node_model::api::{DeviceShareView, InvalidRequest, OFFLINE, TaskLinks, TaskRequest};
use rc_node_model::command::software_notes::SoftwareNote;
use rc_node_model::problem::ApiProblem;
use rc_node_model::reasons::{CodedReason, ReasonKind};
use rc_node_model::task::request::each_device::EachDevice;
use rc_scheduler::{Blocked, DeviceId, ExplanationRow, UnmetRequirement};

/// The requests of a batch, with one for each device.
#[derive(Default)]
pub(super) struct PerDeviceRequests {
    pub(super) requests: Vec<TaskRequest>,
    /// The index of the request that each of them was made from.
    pub(super) origins: Vec<usize>,
    /// The number of barriers among them.
    barriers: usize,
    /// The devices, and the index among the user's tasks of the one that each of them runs.
    devices: Vec<(Option<usize>, DeviceShareView)>,
}

/// Whether a device runs a task.
#[derive(Clone, Debug, PartialEq, Eq)]
enum DeviceParticipation {
    Now,
    /// It would, if this were over.
    Away(UnmetRequirement),
    /// Its owner does not allow it, or it cannot.
    Refuses(UnmetRequirement),
    /// Nothing is known about the device.
    NeverSeen,
    /// The task asks for other devices.
    NotMeant,
}

fn part(unmet: &[UnmetRequirement]) -> DeviceParticipation {
    let mut part = DeviceParticipation::Now;
    for unmet in unmet {
        let next = match unmet {
            // It installs the software, or tries again.
            _ if unmet.awaited_software().is_some()
                && !matches!(SoftwareNote::of(unmet), Some(SoftwareNote::Lacks(_))) =>
            {
                continue;
            }
            _ if is_restart(unmet) => continue,
            UnmetRequirement::TaskType { .. }
            | UnmetRequirement::Permissions { .. }
            | UnmetRequirement::Sandbox { .. } => DeviceParticipation::Refuses(unmet.clone()),
            UnmetRequirement::Unreachable
            | UnmetRequirement::Blocked { by: Blocked::Paused | Blocked::Draining | Blocked::Policy, .. } => {
                DeviceParticipation::Away(unmet.clone())
            }
            // It waits for a moment.
            UnmetRequirement::Blocked { .. } | UnmetRequirement::Refused | UnmetRequirement::QueueFull { .. } => {
                continue;
            }
            _ => return DeviceParticipation::NotMeant,
        };
        // A lasting reason says more than a passing one.
        if !matches!(
            (&part, &next),
            (DeviceParticipation::Refuses(_), _) | (DeviceParticipation::Away(_), DeviceParticipation::Away(_))
        ) {
            part = next;
        }
    }
    part
}

/// Replaces requests that ask for it. `of` adds a request's place to an error.
pub(super) async fn spread<N: NodeApi>(
    cluster: &ClusterOperations<N>,
    requests: Vec<TaskRequest>,
    of: &(dyn Fn(InvalidRequest, usize) -> InvalidRequest + Sync),
) -> Result<PerDeviceRequests, ApiProblem> {
    let mut spread = PerDeviceRequests::default();
    if requests.iter().all(|request| request.each_device.is_none()) {
        spread.origins = (0..requests.len()).collect();
        spread.requests = requests;
        return Ok(spread);
    }

    // The places that each request has now, and whether it has one for each device.
    let mut places: Vec<(Vec<u32>, bool)> = Vec::new();
    for (index, mut request) in requests.into_iter().enumerate() {
        relink(&mut request.links, &places).map_err(|error| of(error, index))?;
        let how = request.each_device.take().map_or(Ok(None), |asked| asked.read());
        let Some(how) = how.map_err(|error| of(error, index))? else {
            places.push((vec![place(spread.requests.len())], false));
            spread.add(request, index);
            continue;
        };

        let all = devices(cluster, &request, &|error, _| of(error, index)).await?;
        let placed = spread.each(&request, index, how, all);
        if placed.is_empty() {
            let why = |(_, share): &(_, DeviceShareView)| {
                let advice = CodedReason::how_to_allow(&share.device, share.cause.as_slice());
                Some(format!("{}: {}{advice}", share.device, share.why.as_ref()?))
            };
            let why: Vec<_> = spread.devices.iter().filter_map(why).collect();
            let why = if why.is_empty() { "the cluster has no such device".to_owned() } else { why.join("; ") };
            return Err(of(InvalidRequest::new("each_device", format!("no device would run it: {why}")), index).into());
        }

        places.push((placed, true));
    }
    Ok(spread)
}

fn place(index: usize) -> u32 {
    u32::try_from(index).unwrap_or(u32::MAX)
}

/// The verdict of each device of the cluster about the task, by name.
async fn devices<N: NodeApi>(
    cluster: &ClusterOperations<N>,
    request: &TaskRequest,
    at: &(dyn Fn(InvalidRequest, usize) -> InvalidRequest + Sync),
) -> Result<Vec<(DeviceId, String, DeviceParticipation)>, ApiProblem> {
    // Software that nobody has asked for rules out no device. The task of each device keeps it if that can install it.
    let addition = SoftwareAddition::of(&request.task_type, request.payload.get().as_bytes());
    let request = if addition.is_some_and(|it| it.is_optional()) { as_typed(request) } else { request.clone() };

    // The tasks before it have no ids yet.
    let alone = TaskRequest { links: TaskLinks::default(), ..request };
    let tasks = convert(cluster, vec![alone], at).await?;
    let rows = cluster.node().plan(tasks).await?.into_iter().flat_map(|plan| plan.rows);
    let known = |row: ExplanationRow| (row.device, row.name, part(&row.unmet));
    let mut all: Vec<_> = rows.map(known).collect();
    for peer in cluster.node().peers().await? {
        if !all.iter().any(|(device, ..)| *device == peer.id) {
            all.push((peer.id, peer.id.to_string(), DeviceParticipation::NeverSeen));
        }
    }
    all.sort_by(|(one, a, _), (other, b, _)| (a, one).cmp(&(b, other)));
    Ok(all)
}

impl PerDeviceRequests {
    fn add(&mut self, request: TaskRequest, origin: usize) {
        self.barriers += usize::from(request.marks.barrier.is_some());
        self.requests.push(request);
        self.origins.push(origin);
    }

    /// Adds a task for each device. Returns their places.
    fn each(
        &mut self,
        request: &TaskRequest,
        origin: usize,
        how: EachDevice,
        all: Vec<(DeviceId, String, DeviceParticipation)>,
    ) -> Vec<u32> {
        let now_ms = clock::now().wall_ms;
        let until = how.later_seconds.map(|seconds| now_ms.saturating_add((seconds * 1_000.0) as u64));
        let mut placed = Vec::new();
        let mut wave = Vec::new();
        let mut before = Vec::new();
        for (device, name, part) in all {
            let (runs, why, cause) = match part {
                DeviceParticipation::NotMeant => continue,
                DeviceParticipation::Now => (true, None, None),
                DeviceParticipation::Away(UnmetRequirement::Unreachable) => {
                    (until.is_some(), Some(OFFLINE.to_owned()), Some(ReasonKind::Offline.into()))
                }
                DeviceParticipation::Away(unmet) => {
                    (until.is_some(), Some(unmet.to_string()), Some(CodedReason::from(&unmet)))
                }
                DeviceParticipation::Refuses(unmet) => {
                    (false, Some(unmet.to_string()), Some(CodedReason::from(&unmet)))
                }
                DeviceParticipation::NeverSeen => {
                    (false, Some(ReasonKind::NeverSeen.words()), Some(ReasonKind::NeverSeen.into()))
                }
            };

            let at = runs.then_some(self.requests.len());
            self.devices.push((
                at.map(|at| at - self.barriers),
                DeviceShareView { device: name.clone(), task_id: None, why, cause },
            ));

            let Some(at) = at else { continue };
            if how.rolling.is_some_and(|most| wave.len() >= most as usize) {
                before = std::mem::take(&mut wave);
            }

            let mut own = request.clone();
            own.name = Some(own.name.map_or_else(|| name.clone(), |given| format!("{given}-{name}")));
            own.requirements.only_devices = vec![device.to_string()];
            own.start_before = until;
            own.links.new.extend(&before);
            self.add(own, origin);
            wave.push(place(at));
            placed.push(place(at));
        }
        placed
    }

    /// The devices with the ids of their tasks, which are in the order of the requests.
    pub(super) fn devices(self, tasks: &[String]) -> Vec<DeviceShareView> {
        let named = |(at, share): (Option<usize>, _)| DeviceShareView {
            task_id: at.and_then(|at| tasks.get(at).cloned()),
            ..share
        };
        self.devices.into_iter().map(named).collect()
    }
}

/// Gives the dependencies of a request their new places.
fn relink(links: &mut TaskLinks, places: &[(Vec<u32>, bool)]) -> Result<(), InvalidRequest> {
    let ids = links.ids.len();
    let mut new = Vec::new();
    let mut uses = links.uses.clone();
    for (at, earlier) in links.new.iter().enumerate() {
        // Only earlier tasks can be named.
        let Some((now, is_spread)) = places.get(*earlier as usize) else { continue };
        if let Some(used) = links.uses.iter().position(|used| *used as usize == ids + at) {
            if *is_spread {
                let why = "uses the result of a task that runs on each device; there are several results";
                return Err(InvalidRequest::new("payload", why));
            }
            uses[used] = place(ids + new.len());
        }
        new.extend(now);
    }

    links.new = new;
    links.uses = uses;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn request() -> TaskRequest {
        serde_json::from_str(r#"{"task_type": "echo"}"#).unwrap()
    }

    #[test]
    fn a_device_takes_part_unless_something_lasting_rules_it_out() {
        let refuses = UnmetRequirement::Permissions { missing: vec!["network_access".to_owned()] };
        let paused = UnmetRequirement::Blocked { by: Blocked::Paused, why: String::new() };
        let busy = UnmetRequirement::Blocked { by: Blocked::Busy, why: String::new() };
        let no = DeviceParticipation::Refuses(refuses.clone());
        for (unmet, expected) in [
            (vec![], DeviceParticipation::Now),
            (vec![busy], DeviceParticipation::Now),
            (
                vec![UnmetRequirement::Unreachable, paused.clone()],
                DeviceParticipation::Away(UnmetRequirement::Unreachable),
            ),
            (vec![paused.clone()], DeviceParticipation::Away(paused)),
            (vec![UnmetRequirement::Unreachable, refuses.clone()], no.clone()),
            (vec![refuses.clone(), UnmetRequirement::Unreachable], no),
            (
                vec![refuses, UnmetRequirement::RequiredTags { missing: vec!["nas".to_owned()] }],
                DeviceParticipation::NotMeant,
            ),
        ] {
            assert_eq!(part(&unmet), expected, "{unmet:?}");
        }
    }

    #[test]
    fn rolling_tasks_wait_for_all_of_the_wave_before() {
        let all = || {
            let names = ["a", "b", "c", "d", "e"];
            let device = |(n, name): (u8, &str)| (DeviceId([n; 16]), name.to_owned(), DeviceParticipation::Now);
            let mut all: Vec<_> = (0..).zip(names).map(device).collect();
            all[1].2 = DeviceParticipation::Away(UnmetRequirement::Unreachable);
            all
        };
        let mut spread = PerDeviceRequests::default();
        let first = TaskRequest { links: TaskLinks { new: vec![0], ..TaskLinks::default() }, ..request() };
        spread.add(request(), 0);
        let rolling = EachDevice { rolling: Some(2), later_seconds: None };
        assert_eq!(spread.each(&first, 1, rolling, all()), [1, 2, 3, 4]);
        let after: Vec<_> = spread.requests[1..].iter().map(|request| request.links.new.clone()).collect();
        assert_eq!(after, [vec![0], vec![0], vec![0, 1, 2], vec![0, 1, 2]]);
        assert_eq!(spread.requests[2].name.as_deref(), Some("c"));
        let ids: Vec<_> = (0..5).map(|n| n.to_string()).collect();
        let devices = spread.devices(&ids);
        let shown: Vec<_> = devices.iter().map(|share| (&*share.device, share.task_id.as_deref())).collect();
        assert_eq!(shown, [("a", Some("1")), ("b", None), ("c", Some("2")), ("d", Some("3")), ("e", Some("4"))]);

        let mut later = PerDeviceRequests::default();
        let how = EachDevice { later_seconds: Some(60.0), rolling: None };
        assert_eq!(later.each(&request(), 0, how, all()).len(), 5);
        assert!(later.requests.iter().all(|request| request.start_before.is_some() && request.links.new.is_empty()));
    }

    #[test]
    fn dependencies_get_their_new_places() {
        let places = [(vec![0], false), (vec![1, 2, 3], true), (vec![4], false)];
        let links = |new: &[u32], uses: &[u32]| TaskLinks {
            ids: vec![rc_scheduler::TaskId::default()],
            new: new.to_vec(),
            uses: uses.to_vec(),
            names: Vec::new(),
        };
        let mut some = links(&[1, 2, 0], &[2, 0]);
        relink(&mut some, &places).unwrap();
        assert_eq!(some, links(&[1, 2, 3, 4, 0], &[4, 0]));
        let error = relink(&mut links(&[1], &[1]), &places).unwrap_err();
        assert!(error.message.contains("several results"), "{error}");
    }
}
