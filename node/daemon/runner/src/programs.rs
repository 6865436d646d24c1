//! Knows which programs the commands of this device can start, and asks other devices for theirs.
//!
//! There are two questions: which of some names a device has, and its whole list together with that of its user's shell.

mod modules;
mod paths;

use futures_util::future::join_all;
use futures_util::stream::{FuturesUnordered, StreamExt};
use rc_node_base::locks::locked;
use rc_node_base::system::programs::{PROGRAMS_MAX, is_listed_name, is_program_name, programs_in, version_of};
use rc_node_guess::words::programs::SHARED_TMP;
use rc_node_model::routes::{MODULE_PREFIX, ProgramFindings};
use rc_node_streams::network::{PeerNetwork, PeerStream};
use rc_node_streams::side_protocol::{FrameFormat, JsonProtocol, StreamKind};
use rc_scheduler::DeviceId;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::{Duration, Instant};

/// The files of a job may fill the link meanwhile.
const PROTOCOL: JsonProtocol = JsonProtocol::short(StreamKind::Programs, Duration::from_secs(30));
const LIST_PROTOCOL: JsonProtocol = JsonProtocol {
    answer: FrameFormat::Long { bytes_max: 2 * 70 * PROGRAMS_MAX },
    ..JsonProtocol::short(StreamKind::ProgramList, Duration::from_secs(10))
};
/// The names that fit into one request.
const NAMES_MAX: usize = 700;
/// An older answer is used only if the device does not answer again.
const FRESH: Duration = Duration::from_secs(10);
/// Time for a device to say whether its list has changed.
const RECHECK_TIME_MAX: Duration = Duration::from_secs(2);
/// The same while a job runs, whose commands must not wait for a device with a bad link.
const RECHECK_IN_JOB_TIME_MAX: Duration = Duration::from_millis(200);
/// Time for the other devices to answer, once one has given a useful answer.
const FURTHER_ANSWERS_TIME: Duration = Duration::from_millis(500);
const ANSWERS_MAX: usize = 4_096;

/// Waits for all answers, but only briefly once one is useful: a slow device must not delay what another can serve.
pub(crate) async fn useful_answers<T>(
    questions: Vec<impl Future<Output = T>>,
    is_useful: impl Fn(&T) -> bool,
) -> Vec<T> {
    let mut open: FuturesUnordered<_> = questions.into_iter().collect();
    let mut answers = Vec::new();
    while !answers.last().is_some_and(&is_useful)
        && let Some(answer) = open.next().await
    {
        answers.push(answer);
    }
    answers.extend(open.take_until(tokio::time::sleep(FURTHER_ANSWERS_TIME)).collect::<Vec<_>>().await);
    answers
}

/// The places where the commands of this device find programs.
pub(crate) struct ProgramPlaces {
    /// The directories of their `PATH` that the sandbox shows.
    pub(crate) dirs: Vec<PathBuf>,
    pub(crate) has_tmp: bool,
}

impl ProgramPlaces {
    /// The path of `sh`. Termux has it in a directory of its own.
    pub(crate) fn shell(&self) -> Option<PathBuf> {
        self.dirs.iter().map(|dir| dir.join("sh")).find(|path| path.is_file())
    }
}

/// The programs of one device.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct ProgramList {
    /// Changes with the names.
    pub(crate) version: u64,
    /// The programs that its commands can start.
    pub(crate) of_commands: BTreeSet<String>,
    /// The further ones in its user's shell. Guests do not get them.
    pub(crate) of_shell: BTreeSet<String>,
}

/// The list of this device, with the versions of the directories from which it was read.
#[derive(Default)]
struct OwnList {
    shell: (String, BTreeSet<String>),
    read: Option<(String, Arc<ProgramList>)>,
}

/// The last list of another device, with the job for which it was asked, and when.
type PeerList = Option<(Arc<ProgramList>, u64, Instant)>;

/// Most jobs whose programs are remembered.
const JOBS_MAX: usize = 32;

/// The programs that a job's latest command has named.
#[derive(Clone)]
pub(crate) struct JobPrograms {
    pub(crate) job: u64,
    pub(crate) names: Vec<String>,
    /// The other devices that could get the job's commands.
    pub(crate) others: Vec<DeviceId>,
}

/// The programs of this device and of the others.
#[derive(Default)]
pub struct ProgramSurvey {
    /// Set when the network runs, with the id of this device.
    pub network: OnceLock<(Arc<dyn PeerNetwork>, DeviceId)>,
    /// Set when the device runs commands.
    pub(crate) places: OnceLock<ProgramPlaces>,
    own: Mutex<OwnList>,
    lists: Mutex<BTreeMap<DeviceId, Arc<tokio::sync::Mutex<PeerList>>>>,
    answers: Mutex<BTreeMap<(DeviceId, String), (bool, Instant)>>,
    jobs: Mutex<VecDeque<JobPrograms>>,
}

impl ProgramSurvey {
    /// Replaces the programs of the user's shell. Without `names`, only returns whether this version is known.
    pub fn set_shell_programs(&self, version: String, names: Option<BTreeSet<String>>) -> bool {
        let mut own = locked(&self.own);
        let Some(names) = names else { return own.shell.0 == version };
        let names = names.into_iter().filter(|name| is_listed_name(name)).take(PROGRAMS_MAX).collect();
        *own = OwnList { shell: (version, names), read: None };
        true
    }

    /// Whether a command can start a program here, or write to [`SHARED_TMP`].
    pub(crate) fn has(&self, name: &str) -> bool {
        let Some(ProgramPlaces { dirs, has_tmp }) = self.places.get() else { return false };
        if !is_program_name(name) {
            return name == SHARED_TMP && *has_tmp;
        }
        dirs.iter().any(|dir| dir.join([name, std::env::consts::EXE_SUFFIX].concat()).is_file())
    }

    /// The list of this device. Reads the directories only after a change.
    pub(crate) fn own_list(&self) -> Arc<ProgramList> {
        let dirs = self.places.get().map_or(&[][..], |places| &places.dirs);
        let dates = version_of(dirs);
        let mut own = locked(&self.own);
        if let Some((_, list)) = own.read.as_ref().filter(|(read, _)| *read == dates) {
            return Arc::clone(list);
        }

        let of_commands = programs_in(dirs);
        let of_shell = &own.shell.1 - &of_commands;
        let version = rc_node_model::task_types::volume::short_hash(format!("{of_commands:?}{of_shell:?}").as_bytes());
        Arc::clone(&own.read.insert((dates, Arc::new(ProgramList { version, of_commands, of_shell }))).1)
    }

    /// The version of that list.
    pub fn own_version(&self) -> u64 {
        self.own_list().version
    }

    /// The list of another device, if this version of it is here.
    pub(crate) fn known_list(&self, device: DeviceId, version: u64) -> Option<Arc<ProgramList>> {
        let slot = Arc::clone(locked(&self.lists).get(&device)?);
        let (list, ..) = slot.try_lock().ok()?.clone()?;
        (list.version == version).then_some(list)
    }

    /// The id of this device.
    pub(crate) fn device(&self) -> Option<DeviceId> {
        Some(self.network.get()?.1)
    }

    fn network_to(&self, device: DeviceId) -> Option<&dyn PeerNetwork> {
        self.network.get().map(|(network, _)| &**network).filter(|network| network.linked().contains(&device))
    }

    /// The list of any device; empty if it has never answered. Each job asks anew, because its user may have another `PATH`.
    /// `is_optional`: another device's list can serve instead.
    pub(crate) async fn list_of(&self, device: DeviceId, job: u64, is_optional: bool) -> Arc<ProgramList> {
        if self.device() == Some(device) {
            return self.own_list();
        }
        let slot = Arc::clone(locked(&self.lists).entry(device).or_default());
        let mut slot = slot.lock().await;
        let known = slot.as_ref().map(|(list, ..)| Arc::clone(list)).unwrap_or_default();
        let asked = slot.as_ref().filter(|(_, asker, _)| *asker == job).map(|(.., asked)| asked);
        let is_fresh = asked.is_some_and(|asked| asked.elapsed() < FRESH);
        let Some(network) = self.network_to(device) else { return known };
        if is_fresh {
            return known;
        }

        let patience = match asked {
            None if is_optional => FURTHER_ANSWERS_TIME,
            _ if known.version == 0 && !is_optional => LIST_PROTOCOL.time_max,
            Some(_) => RECHECK_IN_JOB_TIME_MAX,
            None => RECHECK_TIME_MAX,
        };
        let answer = tokio::time::timeout(patience, LIST_PROTOCOL.ask(network, device, &known.version)).await;
        let list = if let Ok(Ok(Some(changed))) = answer { Arc::new(changed) } else { known };
        Arc::clone(&slot.insert((list, job, Instant::now())).0)
    }

    /// The names that another device is known to have.
    pub(crate) async fn found_on<'a>(&self, device: DeviceId, names: &[&'a str]) -> Vec<&'a str> {
        let known = |name: &str| locked(&self.answers).get(&(device, name.to_owned())).copied();
        let names = &names[..names.len().min(NAMES_MAX)];
        let is_recheck = names.iter().all(|name| known(name).is_some());
        let patience = if is_recheck { RECHECK_IN_JOB_TIME_MAX } else { PROTOCOL.time_max };
        if names.iter().any(|name| known(name).is_none_or(|(_, asked)| asked.elapsed() > FRESH))
            && let Some(network) = self.network_to(device)
            && let Ok(Ok(found)) =
                tokio::time::timeout(patience, PROTOCOL.ask::<_, Vec<String>>(network, device, &names)).await
        {
            self.note_answer(device, names, &found);
        }
        names.iter().copied().filter(|name| known(name).is_some_and(|(has, _)| has)).collect()
    }

    /// Whether the user of any device has a program at this path, which is absolute or starts with `~/`.
    pub(crate) async fn has_user_path(&self, device: DeviceId, path: &str) -> bool {
        let name = paths::name_for(path);
        if self.device() == Some(device) {
            return tokio::task::spawn_blocking(move || paths::is_found(&name)).await.unwrap_or_default();
        }
        !self.found_on(device, &[&name]).await.is_empty()
    }

    fn note_answer(&self, device: DeviceId, asked: &[impl AsRef<str>], found: &[String]) {
        let mut answers = locked(&self.answers);
        if answers.len() > ANSWERS_MAX {
            answers.clear();
        }
        for name in asked.iter().map(AsRef::as_ref) {
            answers.insert((device, name.to_owned()), (found.iter().any(|it| it == name), Instant::now()));
        }
    }

    pub(crate) fn note_use(&self, used: JobPrograms) {
        let mut jobs = locked(&self.jobs);
        jobs.retain(|known| known.job != used.job);
        jobs.push_front(used);
        jobs.truncate(JOBS_MAX);
    }

    /// Whether all other devices that could get a job's commands lack one of its programs.
    pub async fn is_needed_by(&self, job: u64) -> bool {
        let Some(used) = locked(&self.jobs).iter().find(|known| known.job == job).cloned() else { return false };
        let names = Vec::from_iter(used.names.iter().map(String::as_str).filter(|name| self.has(name)).take(NAMES_MAX));
        let found = join_all(used.others.iter().map(|device| self.found_on(*device, &names))).await;
        !found.is_empty() && found.iter().all(|theirs| theirs.len() < names.len())
    }

    /// Finds the names that all of these devices lack, and those that only this device has; none without devices.
    /// With `trusts_old_answers`, a name that another device has had before counts as present this time.
    pub async fn survey(
        self: &Arc<Self>,
        devices: &[DeviceId],
        mut names: Vec<String>,
        trusts_old_answers: bool,
    ) -> ProgramFindings {
        let (own, others): (Vec<DeviceId>, Vec<DeviceId>) =
            devices.iter().partition(|device| self.device() == Some(**device));
        names.truncate(if devices.is_empty() { 0 } else { NAMES_MAX - 1 });
        let asked_here = if own.is_empty() { Vec::new() } else { names.clone() };
        let Ok(here) = self.found_here(asked_here).await else { return ProgramFindings::default() };

        // Most commands name only common programs, and must not wait for the network. For a name that is here, an old
        // answer costs only a notice.
        names.retain(|name| !here.contains(name) || !(others.is_empty() || self.was_found_on_any(&others, name)));
        if trusts_old_answers {
            let trusted = names.extract_if(.., |name| self.was_found_on_any(&others, name)).collect();
            self.ask_again_unawaited(&others, trusted);
        }
        let patience =
            if names.iter().all(|name| here.contains(name)) { FURTHER_ANSWERS_TIME } else { RECHECK_TIME_MAX };

        let lacking = self.missing_on(&others, names, patience).await;
        let mut findings = ProgramFindings::default();
        (findings.only_here, findings.missing) = lacking.into_iter().partition(|name| here.contains(name));
        findings
    }

    /// Renews old answers, so that a device that has lost a program misleads only one command.
    fn ask_again_unawaited(self: &Arc<Self>, others: &[DeviceId], names: Vec<String>) {
        let survey = Arc::clone(self);
        let others = others.to_vec();
        rc_node_base::boxed::spawn(async move { drop(survey.missing_on(&others, names, PROTOCOL.time_max).await) });
    }

    fn was_found_on_any(&self, devices: &[DeviceId], name: &str) -> bool {
        let answers = locked(&self.answers);
        devices.iter().any(|device| answers.get(&(*device, name.to_owned())).is_some_and(|(has, _)| *has))
    }

    /// The names that each of these other devices says that it lacks.
    async fn missing_on(&self, others: &[DeviceId], mut names: Vec<String>, patience: Duration) -> Vec<String> {
        let asked = &names.clone();
        let ask = |device: DeviceId| async move {
            let answer = PROTOCOL.ask::<_, Vec<String>>(self.network_to(device)?, device, asked);
            let found = tokio::time::timeout(patience, answer).await.ok()?.ok()?;
            self.note_answer(device, asked, &found);
            Some(found)
        };

        let mut open = FuturesUnordered::from_iter(others.iter().copied().map(ask));
        while !names.is_empty()
            && let Some(answer) = open.next().await
        {
            let Some(found) = answer else { return Vec::new() };
            names.retain(|name| !found.contains(name));
        }
        names
    }

    /// The programs and the modules of Python that this device has among these names.
    async fn found_here(self: &Arc<Self>, names: Vec<String>) -> io::Result<Vec<String>> {
        let survey = Arc::clone(self);
        let look = move || {
            let dirs = survey.places.get().map_or(&[][..], |places| &places.dirs);
            let mut found = modules::found(dirs, &names);
            // A device may ask for the bare prefix, and believe the answers about modules only if that is found.
            found.extend(names.into_iter().filter(|name| name == MODULE_PREFIX || survey.has(name)));
            found
        };
        tokio::task::spawn_blocking(look).await.map_err(io::Error::other)
    }

    /// Answers which of some names this device has. The kind of the request was already read.
    pub async fn serve(self: Arc<Self>, peer: DeviceId, stream: Box<dyn PeerStream>, is_guest: bool) {
        let answer = |mut names: Vec<String>| async move {
            names.truncate(NAMES_MAX);
            let mut of_user = Vec::from_iter(names.extract_if(.., |name| paths::is_path(name)));
            let mut found = self.found_here(names).await?;

            if !is_guest && !of_user.is_empty() {
                let look = move || Vec::from_iter(of_user.extract_if(.., |name| paths::is_found(name)));
                found.extend(tokio::task::spawn_blocking(look).await?);
            }
            Ok(found)
        };
        PROTOCOL.serve(peer, stream, answer).await;
    }

    /// Answers with the list of this device, unless the other one has that version.
    pub async fn serve_list(&self, peer: DeviceId, stream: Box<dyn PeerStream>, is_guest: bool) {
        let answer = |known: u64| async move {
            let mut changed = Some(self.own_list()).filter(|list| list.version != known).map(Arc::unwrap_or_clone);
            changed.iter_mut().filter(|_| is_guest).for_each(|list| list.of_shell.clear());
            Ok(changed)
        };
        LIST_PROTOCOL.serve(peer, stream, answer).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_slow_device_is_awaited_only_if_no_other_can_serve() {
        let answer_after = async |ms| {
            tokio::time::sleep(Duration::from_millis(ms)).await;
            ms
        };
        let questions = || [20_000, 10, 100].map(answer_after).into();
        assert_eq!(useful_answers(questions(), |_| true).await, [10, 100]);
        assert_eq!(useful_answers(questions(), |_| false).await, [10, 100, 20_000]);
    }
}
