//! Compares the programs that a command names with those of the user's shell and of the devices.

use crate::args::CommandFlags;
use crate::client::ApiClient;
use crate::error::CliError;
use crate::session::{CommandPermission, NodePaths, NodeSession};
use crate::software::{expand_projects, resolve, tell};
use rc_node_base::file_details::is_system_path;
use rc_node_base::further_packages::{APT, LOCAL};
use rc_node_base::shell::needs::ShellNeeds;
use rc_node_base::shell::programs::is_listed_name;
use rc_node_client::describe::software_lists::{find_program, is_in_every_system};
use rc_node_model::routes::{MISSING_PROGRAMS, ProgramSearch};
use std::collections::BTreeSet;
use std::path::Path;

/// Longest script that is read, in bytes.
const SCRIPT_BYTES_MAX: u64 = 256 << 10;
/// Most scripts that are read.
const SCRIPTS_MAX: usize = 16;
/// Most different commands of a request that are read.
const COMMANDS_MAX: usize = 100;

/// The programs that a command and its scripts in this folder name.
#[derive(Default)]
pub(crate) struct NamedPrograms {
    all: BTreeSet<String>,
    /// The programs without which it cannot work.
    pub(crate) certain: BTreeSet<String>,
    /// The devices that count, without names of programs.
    pub(crate) devices: ProgramSearch,
}

impl NamedPrograms {
    /// A command that sets its own `PATH` is certain of none.
    pub(crate) fn of(argv: &[String], variables: &[String]) -> Self {
        let sets_path = |text: &String| text.contains("PATH=") || text.contains("/activate") || text == "PATH";
        let (mut needs, mut read) = (ShellNeeds::of(argv), Vec::<String>::new());
        let mut has_own_path = argv.iter().chain(variables).any(sets_path);
        let is_small =
            |path: &str| Path::new(path).metadata().is_ok_and(|it| it.is_file() && it.len() <= SCRIPT_BYTES_MAX);
        while read.len() < SCRIPTS_MAX {
            let is_new = |path: &&str| path.contains('/') && !read.iter().any(|known| known == path) && is_small(path);
            let Some(path) = needs.certain().find(is_new).map(str::to_owned) else { break };
            let text = std::fs::read_to_string(&path).unwrap_or_default();
            has_own_path |= sets_path(&text);
            needs.add_script(&text);
            needs.add_script(text.lines().next().and_then(|line| line.strip_prefix("#!")).unwrap_or_default());
            read.push(path);
        }
        let plain = |name: &str| is_listed_name(name).then(|| name.to_owned());
        let certain = needs.certain().filter(|_| !has_own_path).filter_map(plain).collect();
        Self { all: needs.programs().filter_map(plain).collect(), certain, ..Self::default() }
    }

    /// `None` for a command that does not take its programs from its device.
    pub(crate) fn of_payload(payload: &serde_json::Value) -> Option<Self> {
        let has_software = !payload["with"][0].is_null() || payload["with"].is_string();
        if has_software || !payload["map"].is_null() || !payload["env"]["PATH"].is_null() {
            return None;
        }

        let line = payload["command"].as_str().map(|line| ["sh", "-c", line].map(String::from).to_vec());
        let argv = line.or_else(|| serde_json::from_value(payload["argv"].clone()).ok()).unwrap_or_default();
        Some(Self::of(&argv, &[]))
    }

    /// Expands `--with`. Debian's system hides the device's programs, so where `local:` has led to it, the other programs
    /// of the command come along.
    pub(crate) fn expand(&self, flags: &mut CommandFlags, place: Option<&NodePaths>) -> Result<(), CliError> {
        let typed = flags.with.clone();
        let is_all_local = !flags.project && typed.iter().all(|value| value.starts_with(LOCAL));
        expand_projects(flags, place)?;
        if is_all_local && flags.with.iter().any(|entry| entry.starts_with(APT)) {
            let is_hidden = |name: &&String| find_program(name).is_some_and(|path| !is_in_every_system(&path));
            let others = self.all.iter().filter(|name| !typed.contains(&[LOCAL, name].concat())).filter(is_hidden);
            for name in others {
                let mut more = flags.clone();
                more.with.push([LOCAL, name].concat());
                match expand_projects(&mut more, place) {
                    Ok(()) => *flags = more,
                    Err(error) => tell(&[format!("the command goes without {}", error.why)]),
                }
            }
        }
        Ok(())
    }

    /// Gives `local:` to the programs of the user's shell that no device can start. If that fails, the command runs as typed.
    pub(crate) async fn add_missing(&self, flags: &mut CommandFlags, place: &NodePaths) {
        // Nobody knows which programs other software brings before it is installed.
        if !flags.here || !flags.with.is_empty() || flags.dry_run {
            return;
        }
        let own = Vec::from_iter(self.certain.iter().filter_map(|name| Some((name, find_program(name)?))));
        let names = || own.iter().map(|(name, _)| *name);
        // A temporary node has the system's programs, and is not worth starting for them.
        let is_usual = own
            .iter()
            .all(|(_, path)| path.canonicalize().is_ok_and(|real| is_system_path(path) && is_system_path(&real)));
        if is_usual && self.missing(&ApiClient::new(&place.socket), names()).await.is_empty() {
            return;
        }
        // The verb reports a node that does not start.
        let Ok(session) = NodeSession::daemon_or_embedded(place, CommandPermission::Needed).await else { return };
        let with =
            Vec::from_iter(self.missing(&session.client, names()).await.iter().map(|name| [LOCAL, name].concat()));
        if !with.is_empty() {
            tell(&[format!("the devices lack a program of this shell, so --with {} is added", with.join(" --with "))]);
            let mut added = CommandFlags { with, ..flags.clone() };
            let expanded = self.expand(&mut added, Some(place));
            match async {
                expanded?;
                resolve(&session.client, &added.with, added.needs_gpu).await
            }
            .await
            {
                Ok(_) => *flags = added,
                Err(error) => {
                    tell(&[format!("that has failed, so the command goes as typed: {}", error.in_one_line())])
                }
            }
        }
        session.close();
    }

    /// Says so if the shell would take a program from an active environment, and the command does not.
    pub(crate) fn mention_environment(&self, flags: &CommandFlags) {
        let active = ["VIRTUAL_ENV", "CONDA_PREFIX"].iter().filter_map(std::env::var_os).find(|dir| !dir.is_empty());
        let has_python = flags.with.iter().any(|entry| entry.starts_with("pip") || entry.starts_with("python"));
        let Some(dir) = active.filter(|_| !has_python) else { return };
        let is_open = |name: &&String| flags.with.is_empty() || name.starts_with("python");
        if let Some(name) =
            self.all.iter().filter(is_open).find(|it| find_program(it).is_some_and(|it| it.starts_with(&dir)))
        {
            let advice =
                format!("for its packages, add --with {LOCAL}{name}, or --project for those that this folder lists");
            tell(&[format!("the active environment {} is not used; {advice}", dir.display())]);
        }
    }

    /// Warns of the programs that no device can start, for a command without software that runs later.
    pub(crate) async fn warn_of_missing(&self, client: &ApiClient) {
        for name in self.missing(client, self.certain.iter()).await {
            let advice = match find_program(&name) {
                Some(_) => format!("add --with {LOCAL}{name}"),
                None => "name its package with --with".to_owned(),
            };
            tell(&[format!("no device that is online can start `{name}`; {advice}")]);
        }
    }

    /// An older node does not know the route.
    async fn missing(&self, client: &ApiClient, names: impl Iterator<Item = &String>) -> Vec<String> {
        let mut search = self.devices.clone();
        search.names.extend(names.cloned());
        if search.names.is_empty() {
            return Vec::new();
        }
        let call = MISSING_PROGRAMS.call().body(serde_json::to_vec(&search).unwrap_or_default());
        client.another().call(call).await.unwrap_or_default()
    }
}

/// [Warns](NamedPrograms::warn_of_missing) for the commands in any request that stores work.
pub(crate) async fn warn_of_missing(client: &ApiClient, request: &[u8]) {
    let mut named = NamedPrograms::default();
    let mut commands = crate::software::commands_in(request);
    // The commands of a batch differ in their last arguments.
    commands.dedup_by_key(|it| {
        [&it["argv"][0], &it["argv"][1], &it["argv"][2], &it["command"], &it["with"]].map(Clone::clone)
    });
    for programs in commands.iter().take(COMMANDS_MAX).filter_map(NamedPrograms::of_payload) {
        named.certain.extend(programs.certain);
    }
    named.warn_of_missing(client).await;
}
