//! Compares the programs that a command needs with those of the devices. A program that only the user's shell has goes
//! along, as with `--with local:`. If it cannot, or only this device can run the command, the user learns that at the start.
//!
//! Nobody has asked for that software, so it must take nothing away. It is marked, so that the node removes it for devices
//! that cannot install it, and a device leaves it out if it would hide a program there.

use super::local_view;
use super::named_programs::NamedPrograms;
use crate::args::CommandFlags;
use crate::client::ApiClient;
use crate::describe::request::to_json;
use crate::error::CliError;
use crate::session::{CommandPermission, NodePaths, NodeSession};
use crate::software::{commands_in, entries, missed_program, resolve, tell};
use rc_node_base::file_details::is_system_path;
use rc_node_base::locks::locked;
use rc_node_base::system::programs::is_listed_name;
use rc_node_base::text::mentions;
use rc_node_client::ClientPolicy;
use rc_node_client::describe::software_lists::{ListedSoftware, find_program, is_whole_package};
use rc_node_model::api::ResultView;
use rc_node_model::command::local_view::ViewRef;
use rc_node_model::command::software_request::{ADDED_MARK, AdditionNeed, SoftwareRequest};
use rc_node_model::routes::{MODULE_PREFIX, ProgramFindings, ProgramSearch, SURVEY_PROGRAMS};
use rc_node_packages::further_packages::LOCAL;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;

/// Most different commands of a request that are read.
const COMMANDS_MAX: usize = 100;

/// The values of `--with` that this process has added in vain. Finding that out may take minutes.
static FAILED_ADDITIONS: Mutex<BTreeSet<Vec<String>>> = Mutex::new(BTreeSet::new());

/// Supplies the programs for the commands of one job.
#[derive(Clone)]
pub(crate) struct ProgramSupply<'a> {
    pub(crate) paths: &'a NodePaths,
    pub(crate) policy: ClientPolicy,
    /// The job has `--here`, and so is meant to run as it does in this shell.
    pub(crate) has_folder: bool,
    /// It has an idempotency key, so its request must not depend on the programs that the devices have at the moment.
    pub(crate) is_fixed: bool,
    pub(crate) is_dry_run: bool,
    pub(crate) needs_gpu: bool,
    pub(crate) only_devices: Vec<String>,
    pub(crate) exclude_devices: Vec<String>,
}

/// The software that was added for the commands of a request.
#[derive(Default)]
pub(crate) struct AddedSoftware {
    by_programs: BTreeMap<NamedPrograms, Vec<String>>,
    /// The entries of `--with`, for each command without software of its own.
    typed: Vec<String>,
}

impl AddedSoftware {
    pub(crate) fn of_flag(entries: Vec<String>) -> Self {
        Self { typed: entries, ..Self::default() }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.by_programs.is_empty() && self.typed.is_empty()
    }

    /// The field `with` for a payload of that request, if it needs one.
    pub(crate) fn of(&self, payload: &Value) -> Option<&[String]> {
        if self.typed.is_empty() {
            return self.by_programs.get(&NamedPrograms::of_payload(payload)?).map(Vec::as_slice);
        }
        let is_command = !payload["argv"].is_null() || !payload["command"].is_null();
        (is_command && payload["with"].is_null()).then_some(&self.typed[..])
    }
}

/// The programs of this shell that are about to be added to a command.
struct ProgramAddition {
    names: Vec<String>,
    need: AdditionNeed,
    /// They take the place of an added system that the device has left out, and so travel as files.
    replaces_system: bool,
}

/// The names that the devices are asked for, each with the program of this shell that would bring it.
type WantedNames = BTreeMap<String, Option<String>>;

fn wanted_names(programs: &NamedPrograms) -> WantedNames {
    let mut wanted = WantedNames::new();
    for name in &programs.certain {
        wanted.insert(name.clone(), find_program(name).map(|_| name.clone()));
    }
    if let Some(imports) = programs.imports() {
        for module in &imports.modules {
            wanted.insert([MODULE_PREFIX, module].concat(), Some(imports.program.clone()));
        }
    }
    wanted
}

/// The programs of this shell that would bring the names which all devices lack.
fn lacked_programs(findings: &ProgramFindings, wanted: &WantedNames) -> Vec<String> {
    Vec::from_iter(BTreeSet::from_iter(findings.missing.iter().filter_map(|name| wanted.get(name)?.clone())))
}

/// Whether a directory of the system has this program, so that a node on this device can start it.
fn is_in_system(name: &str) -> bool {
    let dirs = Vec::from_iter(std::env::split_paths(&std::env::var_os("PATH").unwrap_or_default()));
    let mut files = dirs.iter().map(|dir| dir.join([name, std::env::consts::EXE_SUFFIX].concat()));
    files.any(|file| is_system_path(&file) && file.canonicalize().is_ok_and(|real| is_system_path(&real)))
}

/// The names that this shell has from outside the system's directories.
fn outside_system(wanted: &WantedNames) -> impl Iterator<Item = &String> {
    wanted.iter().filter(|(name, program)| program.is_some() && !is_in_system(name)).map(|(name, _)| name)
}

/// The flag that gives a device a name that it lacks.
fn advice(name: &str, wanted: &WantedNames) -> String {
    match wanted.get(name) {
        Some(Some(program)) => format!("add --with {LOCAL}{program}"),
        _ => "name its package with --with".to_owned(),
    }
}

impl<'a> ProgramSupply<'a> {
    /// For a job without flags that matter here.
    pub(crate) const fn new(paths: &'a NodePaths, policy: ClientPolicy) -> Self {
        Self {
            paths,
            policy,
            has_folder: false,
            is_fixed: false,
            is_dry_run: false,
            needs_gpu: false,
            only_devices: Vec::new(),
            exclude_devices: Vec::new(),
        }
    }

    /// For a job with these flags.
    pub(crate) fn of_flags(
        paths: &'a NodePaths,
        policy: ClientPolicy,
        files: &CommandFlags,
        task: &crate::args::TaskFlags,
    ) -> Self {
        Self {
            has_folder: files.here,
            is_fixed: task.idempotency_key.is_some(),
            is_dry_run: files.dry_run,
            needs_gpu: task.requirements.has_gpu_flag(),
            only_devices: task.requirements.only_devices.clone(),
            exclude_devices: task.requirements.exclude_devices.clone(),
            ..Self::new(paths, policy)
        }
    }

    /// Completes the expanded flags of the command with these words.
    pub(crate) async fn for_flags(&self, argv: &[String], flags: &mut CommandFlags) {
        if ViewRef::among(&flags.with).is_some() {
            return;
        }
        let programs = NamedPrograms::of(argv, &flags.env);
        self.supply(&programs, flags, false).await;
        programs.mention_environment(&flags.with);
    }

    /// Adds the program of this shell that a command with this output has not found, if that can help. Returns
    /// whether it has.
    pub(crate) async fn for_failure(
        &self,
        argv: &[String],
        view: &ResultView,
        output: &[u8],
        flags: &mut CommandFlags,
    ) -> bool {
        let programs = NamedPrograms::of(argv, &flags.env);
        let Ok(software) = SoftwareRequest::parse(&flags.with) else { return false };
        if self.is_fixed || programs.has_own_path || software.has_image() || software.view().is_some() {
            return false;
        }

        let Some(name) = missed_program(view, output).filter(|name| is_listed_name(name)) else { return false };
        let is_of_shell = find_program(&name).is_some();
        // The node or the device may have left optional software out.
        let is_optional = AdditionNeed::among(&flags.with) == Some(AdditionNeed::Optional);
        let has_failed = view.error.is_some();
        if !(is_optional && has_failed) && (!is_of_shell || software.names_program(&name)) {
            return false;
        }

        let replaces_system = is_optional && software.has_system() && programs.certain.contains(&name);
        let mut wanted = if replaces_system { wanted_names(&programs) } else { WantedNames::new() };
        wanted.insert(name.clone(), Some(name.clone()));
        let Some((findings, session)) = self.survey(&wanted, false).await else { return false };
        let is_on_a_device = !findings.missing.contains(&name);
        // Debian's system hides the programs of the device.
        let is_lacking = !is_on_a_device || software.has_system();
        let would_help = is_of_shell && is_lacking && (findings.installs_here || findings.installs_elsewhere);

        let mut change = None;
        if would_help {
            let mut names = lacked_programs(&findings, &wanted);
            names.extend(is_on_a_device.then(|| name.clone()));
            // A line that succeeds without the program must not be kept from the devices that allow no software.
            let earlier_need = AdditionNeed::among(&flags.with).unwrap_or(AdditionNeed::Optional);
            let need = if has_failed { AdditionNeed::Needed } else { earlier_need };
            let addition = ProgramAddition { names, need, replaces_system };
            let is_added = self.add(&programs, &addition, flags, session.as_ref()).await;
            change = is_added.then(|| format!("the command starts again, with `{name}`"));
        } else if is_optional && has_failed && is_on_a_device {
            // The added software has kept the command from that device.
            flags.with.clear();
            change = Some(format!("the command starts again as typed, for the devices with `{name}`"));
        }
        if let Some(session) = session {
            session.close();
        }

        tell(change.as_slice());
        change.is_some()
    }

    /// Finds the software for the commands in a request of any kind.
    pub(crate) async fn for_request(&self, request: &[u8]) -> AddedSoftware {
        let mut commands = commands_in(request);
        // The commands of a batch differ in their last arguments.
        commands.dedup_by_key(|it| {
            [&it["argv"][0], &it["argv"][1], &it["argv"][2], &it["command"], &it["with"]].map(Clone::clone)
        });
        let different = BTreeSet::from_iter(commands.iter().take(COMMANDS_MAX).filter_map(NamedPrograms::of_payload));

        let supply = Self { is_fixed: self.is_fixed || mentions(request, b"\"idempotency_key\""), ..self.clone() };
        let may_be_pinned = mentions(request, b"\"only_devices\"");
        let mut added = AddedSoftware::default();
        for programs in different {
            let mut flags = CommandFlags::default();
            supply.supply(&programs, &mut flags, may_be_pinned).await;
            if !flags.with.is_empty() {
                added.by_programs.insert(programs, flags.with);
            }
        }
        added
    }

    /// `may_be_pinned`: the user may have chosen the devices for each task, and then wants no help from others.
    async fn supply(&self, programs: &NamedPrograms, flags: &mut CommandFlags, may_be_pinned: bool) {
        // Nobody knows which programs other software brings before it is installed.
        let wanted = if flags.with.is_empty() { wanted_names(programs) } else { WantedNames::new() };
        if wanted.is_empty() && flags.with.is_empty() {
            return;
        }
        // A device seldom loses a program of the system. If it has, the command fails while its user waits, and
        // `for_failure` asks again.
        let is_attended = !self.policy.runs_later && !self.is_dry_run;
        let trusts_old_answers = is_attended && outside_system(&wanted).next().is_none();
        let Some((findings, session)) = self.survey(&wanted, trusts_old_answers).await else { return };

        let names = lacked_programs(&findings, &wanted);
        let cannot_start = programs.sole.as_ref().is_some_and(|program| names.contains(program));
        let need = if cannot_start { AdditionNeed::Needed } else { AdditionNeed::Optional };
        let addition = ProgramAddition { names, need, replaces_system: false };
        let is_added = self.may_add(&findings) && self.add(programs, &addition, flags, session.as_ref()).await;
        if let Some(session) = session {
            session.close();
        }

        if !is_added && (self.policy.runs_later || self.is_dry_run) {
            warn_of_missing(&findings, &wanted);
        }
        if !may_be_pinned {
            tell_if_alone(&findings, &wanted, &flags.with);
        }
    }

    /// Without `--here`, a line keeps its meaning unless it is certain to fail, and a device could run it with the addition.
    const fn may_add(&self, findings: &ProgramFindings) -> bool {
        let may_work_later = self.policy.runs_later && findings.has_offline_device;
        let would_help = findings.installs_here || findings.installs_elsewhere;
        !self.is_fixed && (self.has_folder || (would_help && !may_work_later))
    }

    /// Asks the node. `None` if there is nothing to learn; the verb reports a node that does not start.
    async fn survey(
        &self,
        wanted: &WantedNames,
        trusts_old_answers: bool,
    ) -> Option<(ProgramFindings, Option<NodeSession>)> {
        let session = match NodeSession::if_running(self.paths).await.ok()? {
            Some(session) => session,
            None => {
                // A temporary node has the system's programs, and is not worth starting for them.
                let mut guess = ProgramFindings::default();
                guess.missing = outside_system(wanted).cloned().collect();
                guess.installs_here = true;

                if guess.missing.is_empty() {
                    return None;
                } else if self.is_dry_run {
                    return Some((guess, None));
                }
                NodeSession::daemon_or_embedded(self.paths, CommandPermission::Needed).await.ok()?
            }
        };
        Some((self.ask(session.client.another(), wanted, trusts_old_answers).await, Some(session)))
    }

    async fn ask(&self, mut client: ApiClient, wanted: &WantedNames, trusts_old_answers: bool) -> ProgramFindings {
        let mut search = ProgramSearch::default();
        search.trusts_old_answers = trusts_old_answers;
        search.names.extend(wanted.keys().cloned());
        search.only_devices.clone_from(&self.only_devices);
        search.exclude_devices.clone_from(&self.exclude_devices);
        client.call(SURVEY_PROGRAMS.call().body(to_json(&search))).await.unwrap_or_default()
    }

    /// Adds programs, and returns whether that has worked. Otherwise the command runs as typed.
    async fn add(
        &self,
        programs: &NamedPrograms,
        addition: &ProgramAddition,
        flags: &mut CommandFlags,
        session: Option<&NodeSession>,
    ) -> bool {
        let with = Vec::from_iter(addition.names.iter().map(|name| [LOCAL, name].concat()));
        if with.is_empty() || locked(&FAILED_ADDITIONS).contains(&with) {
            return false;
        }

        if addition.need == AdditionNeed::Optional
            && let Some(session) = session
            && let Some(name) = self.only_without_software(programs, session).await
        {
            tell(&[format!("the devices with `{name}` allow no software, so the command goes as typed")]);
            return false;
        }
        tell(&[format!("the devices lack a program of this shell, so --with {} is added", with.join(" --with "))]);

        let mut added = flags.clone();
        if let Err(error) = self.resolve(programs, addition, &mut added, session).await {
            tell(&[format!("that has failed, so the command goes as typed: {}", error.in_one_line())]);
            locked(&FAILED_ADDITIONS).insert(with);
            return false;
        }

        let has_changed = added.with != flags.with;
        *flags = added;
        has_changed
    }

    /// A program of a command that only devices have whose owners allow no software.
    async fn only_without_software(&self, programs: &NamedPrograms, session: &NodeSession) -> Option<String> {
        let named = programs.all.iter().map(|name| (name.clone(), None)).collect();
        self.ask(session.client.another(), &named, false).await.only_without_software.pop()
    }

    /// Adds programs to the flags, and has their versions chosen.
    async fn resolve(
        &self,
        programs: &NamedPrograms,
        addition: &ProgramAddition,
        flags: &mut CommandFlags,
        session: Option<&NodeSession>,
    ) -> Result<(), CliError> {
        let is_unasked = flags.with.is_empty() || AdditionNeed::among(&flags.with).is_some();
        // Debian's system would add nothing to such programs, and hide those of the device.
        let is_whole = |name: &String| find_program(name).is_some_and(|path| is_whole_package(&path));
        let needs_no_system = flags.with.is_empty() && addition.names.iter().all(is_whole);

        let files =
            || Option::<Vec<_>>::from_iter(addition.names.iter().map(|name| ListedSoftware::of_program_file(name)));
        match (needs_no_system || addition.replaces_system).then(files).flatten() {
            Some(files) => {
                flags.with.clear();
                for listed in files {
                    flags.with.extend(entries(listed, Some(self.paths))?);
                }
            }
            None => flags.with.extend(addition.names.iter().map(|name| [LOCAL, name].concat())),
        }

        let typed_inputs = flags.ins.len();
        programs.expand(flags, Some(self.paths))?;
        if flags.ins.len() > typed_inputs {
            super::private_variables::mark_project(flags, self.paths).await;
        }
        if is_unasked {
            flags.with.retain(|entry| !entry.starts_with(ADDED_MARK));
            flags.with.push(addition.need.entry().to_owned());
        }

        if let Some(session) = session
            && !self.is_dry_run
        {
            resolve(&session.client, &flags.with, self.needs_gpu).await?;
        }
        Ok(())
    }
}

/// Replaces the files and the programs in the `--with` of the command with these words by entries.
pub(crate) fn expand_software(
    argv: &[String],
    flags: &mut CommandFlags,
    paths: Option<&NodePaths>,
) -> Result<(), CliError> {
    if flags.with.is_empty() && !flags.project {
        return Ok(());
    }
    NamedPrograms::of(argv, &flags.env).expand(flags, paths)
}

fn warn_of_missing(findings: &ProgramFindings, wanted: &WantedNames) {
    for name in &findings.missing {
        let lack = match name.strip_prefix(MODULE_PREFIX) {
            Some(module) => format!("has Python's module `{module}`"),
            None => format!("can start `{name}`"),
        };
        let program = wanted.get(name).and_then(|program| find_program(program.as_ref()?));
        let advice = match program.is_some_and(|program| local_view::would_help(Some(&program))) {
            true => "add --with local".to_owned(),
            false => advice(name, wanted),
        };
        tell(&[format!("no device that is online {lack}; {advice}")]);
    }
}

/// Says so if the other devices cannot run a command that this one can.
fn tell_if_alone(findings: &ProgramFindings, wanted: &WantedNames, with: &[String]) {
    const ALLOW: &str = "run `rc-node allow software` on them";

    if let Some(name) = findings.only_here.first() {
        let shown = name.strip_prefix(MODULE_PREFIX).unwrap_or(name);
        let steps = BTreeSet::from_iter(findings.only_here.iter().map(|name| advice(name, wanted)));
        let steps = steps.iter().map(String::as_str).chain((!findings.installs_elsewhere).then_some(ALLOW));
        let steps = Vec::from_iter(steps).join(", and ");
        tell(&[format!("only this device has `{shown}`; to let the others help, {steps}")]);
    } else if !with.is_empty() && findings.installs_here && findings.other_devices > 0 && !findings.installs_elsewhere {
        tell(&[format!("only this device allows software; to let the others help, {ALLOW}")]);
    }
}
