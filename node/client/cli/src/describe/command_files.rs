//! Turns the flags that all verbs share into a [`CommandSpec`], and checks and lists the files of one command.

use super::key_values::texts;
use crate::args::CommandFlags;
use crate::client::ApiClient;
use crate::error::{CliError, ExitKind};
use crate::output::{FormatPrinter, OutputFormat};
use crate::prepare::JobPreparation;
use crate::progress::ProgressReporter;
use crate::stored::SendOptions;
use crate::width::shown_lines;
use rc_node_base::file_details::out_matches;
use rc_node_client::deliver::GivenFlags;
use rc_node_client::deliver::SentInputs;
use rc_node_client::describe::env_file::{EnvVariables, read_env_file};
use rc_node_client::describe::guess::InputNaming;
use rc_node_client::describe::input::NamedInput;
use rc_node_client::describe::variables::variable_of;
use rc_node_client::describe::{CommandSpec, DataSpec, input_name, patterns};
use rc_node_client::prepare::{InputStager, JobOutline, PreparedJob};
use rc_node_client::{ClientPolicy, FilesError, LocalNode};
use rc_node_model::command::data_entry::DataEntry;
use rc_node_model::command::payload::CommandPayload;
use rc_scheduler::shell_word;
use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::path::{Path, PathBuf};

/// Everything that goes with one command.
pub(crate) struct CommandFiles {
    pub(crate) spec: CommandSpec,
    pub(crate) stager: InputStager,
    naming: InputNaming,
    /// Set once the files are sent.
    prepared: Option<PreparedJob>,
}

/// `NAME=VALUE`; for `NAME` alone, with the value that it has here.
pub(crate) fn variable(text: &str) -> Result<String, CliError> {
    if text.contains('=') {
        return Ok(text.to_owned());
    }
    let value = std::env::var(text).map_err(|error| {
        let why = match error {
            std::env::VarError::NotPresent => "is not set here",
            std::env::VarError::NotUnicode(_) => "is not UTF-8 text",
        };
        CliError::usage(format!("--env {text}: the variable {why}"), format!("write --env {text}=VALUE"))
    })?;
    Ok(format!("{text}={value}"))
}

impl CommandFlags {
    /// Replaces `--env-file` with `--env`, for the variables that neither `--env` nor `--secret` sets. Returns their names.
    pub(crate) fn expand_env_files(&mut self) -> Result<Vec<String>, CliError> {
        let mut variables = EnvVariables::new();
        self.env_files.drain(..).try_for_each(|path| read_env_file(&path, &mut variables))?;
        variables.retain(|name, _| !self.env.iter().chain(&self.secrets).any(|it| variable_of(it) == name));
        self.env.extend(variables.iter().map(|(name, value)| format!("{name}={value}")));
        Ok(variables.into_keys().collect())
    }

    /// The facts that the names of the inputs depend on, for a command with these words.
    pub(crate) fn naming(&self, words: &[String]) -> InputNaming {
        let command =
            if self.here { String::new() } else { [words, &self.env, self.cwd.as_slice()].concat().join(" ") };
        // From another directory, `..` means something else than here.
        InputNaming { command, outs: patterns(&self.outs), may_climb: self.cwd.is_none(), may_save_above: false }
    }

    pub(crate) const fn given(&self) -> GivenFlags {
        GivenFlags { has_folder: self.here, has_software: self.project || !self.with.is_empty() }
    }

    /// The spec without its standard input. `input` reads a value of `--in` or `--data`, and gets the flag's name.
    pub(crate) fn spec(
        &self,
        command: &str,
        input: impl Fn(&OsStr, &str) -> Result<NamedInput, FilesError>,
    ) -> Result<CommandSpec, CliError> {
        let data = |text: &OsStr| match text.to_str().filter(|word| DataEntry::is_url(word)) {
            Some(url) => DataSpec::of_url(url, command),
            None => input(text, "--data").map(DataSpec::Local),
        };
        let env: Vec<_> = self.env.iter().map(|text| variable(text)).collect::<Result<_, _>>()?;

        Ok(CommandSpec {
            ins: self.ins.iter().map(|text| input(text, "--in")).collect::<Result<_, _>>()?,
            data: self.data.iter().map(|text| data(text)).collect::<Result<_, _>>()?,
            outs: patterns(&self.outs),
            env: texts("--env", &env)?,
            caches: self.caches.clone(),
            secrets: self.secrets.clone(),
            checkpoint: self.checkpoint.clone(),
            volume: self.volume.clone(),
            snapshot: self.snapshot.clone(),
            services: self.services.clone(),
            checkpoint_every: self.checkpoint_every.map(|every| every.as_secs_f64()),
            failover: self.failover.map(|time| time.as_secs_f64()),
            is_portable: self.portable,
            with: self.with.clone(),
            needs_gpu: self.needs_gpu,
            cwd: self.cwd.clone(),
            folder: self.here.then(|| ".".into()),
            ..CommandSpec::default()
        })
    }
}

/// The files that flags have sent with a command.
pub(crate) struct FlagInputs<'a> {
    pub(crate) flags: &'a CommandFlags,
    pub(crate) stager: &'a InputStager,
}

impl SentInputs for FlagInputs<'_> {
    fn flags(&self) -> GivenFlags {
        self.flags.given()
    }

    /// A directory that the device provides counts, too.
    fn knows(&self, path: &Path) -> bool {
        let CommandFlags { caches, volume, snapshot, outs, .. } = self.flags;
        let mut kept = caches.iter().chain(volume).chain(snapshot).filter_map(|entry| entry.split_once(':'));
        self.stager.sends(path)
            || kept.any(|(_, dir)| path.starts_with(dir))
            || patterns(outs).iter().any(|out| out_matches(out.as_bytes(), &crate::system::path_bytes(path)))
    }

    fn ignored(&self) -> Vec<&PathBuf> {
        self.stager.ignored()
    }
}

/// A payload's command as a user would type it.
pub(crate) fn command_line(payload: &CommandPayload<'_>) -> String {
    let words = payload.argv.clone().read().unwrap_or_default();
    payload
        .command
        .clone()
        .read()
        .unwrap_or_else(|| Vec::from_iter(words.iter().map(|word| shell_word(word))).join(" "))
}

/// Prints a part of the answer to `--dry-run`.
pub(crate) fn print_preview(text: &str) -> Result<u8, CliError> {
    let text = [text, &crate::prepare::local_view::take_preview()].concat();
    FormatPrinter::stdout(OutputFormat::Table).text(&shown_lines(&text)).map(|()| ExitKind::Ok.code())
}

/// Names the mistakes that would make a command fail when nobody is watching.
pub(crate) fn warn_ahead(spec: &CommandSpec, stager: &InputStager, payload: &CommandPayload<'_>) {
    let is_result = |path: &PathBuf| spec.outs.iter().any(|out| path == OsStr::new(out));
    let unsent = spec.unsent(stager, payload).into_iter().filter(|path| !is_result(path));
    let shell = crate::deliver::hints::shell(&payload.argv.clone().read().unwrap_or_default(), None);
    unsent.map(|path| unsent_notice(&path)).chain(shell).for_each(|text| ProgressReporter::stderr().notice(&text));
    warn_of_variables(spec, payload);
}

/// Names the exported variables that a command reads, and that do not go along.
pub(crate) fn warn_of_variables(spec: &CommandSpec, payload: &CommandPayload<'_>) {
    for text in spec.variable_notices(payload) {
        ProgressReporter::stderr().notice(&format!("rc-node: {text}"));
    }
}

pub(crate) fn unsent_notice(path: &Path) -> String {
    format!("rc-node: the command names {}, which does not go along without --in", path.display())
}

impl CommandFiles {
    /// Checks the files that the flags name; nothing is sent yet. `is_keyed`: see [`SendOptions`].
    pub(crate) fn open(flags: &CommandFlags, naming: InputNaming, is_keyed: bool) -> Result<Self, CliError> {
        let mut spec = flags.spec(&naming.command, |text, flag| Ok(NamedInput::new(text, input_name(text, flag)?)))?;
        let mut stager = InputStager::new(SendOptions { is_confirmed: flags.yes, is_keyed, keeps_links: false });
        spec.stdin = flags.stdin.as_ref().map(|path| stager.read_stdin(path.as_ref())).transpose()?;
        Self::new(spec, stager, naming)
    }

    /// The same for a spec that does not come from flags.
    pub(crate) fn new(spec: CommandSpec, mut stager: InputStager, naming: InputNaming) -> Result<Self, CliError> {
        let spec = spec.placed(&naming)?;
        stager.add(&spec)?;
        Ok(Self { spec, stager, naming, prepared: None })
    }

    /// Lists the directories, for which it may ask the user; nothing is read or sent yet.
    pub(crate) fn list(&mut self, node: &LocalNode) -> Result<(), CliError> {
        self.stager.list(node)?;
        self.spec
            .doubts(&self.stager, &self.naming)
            .iter()
            .for_each(|text| node.user.notice(&format!("rc-node: {text}")));
        Ok(())
    }

    /// Warns of likely mistakes in a [listed](Self::list) command, and returns what `--dry-run` shows of it.
    pub(crate) fn preview(&self, payload: &CommandPayload<'_>) -> String {
        warn_ahead(&self.spec, &self.stager, payload);
        format!("{}\n{}", command_line(payload), self.spec.describe(&self.stager, &mut BTreeSet::new()))
    }

    /// Sends the files. `client` is the one that submits the command.
    pub(crate) async fn prepare(
        &mut self,
        node: &LocalNode,
        client: &mut ApiClient,
        policy: ClientPolicy,
        has_bars: bool,
    ) -> Result<PreparedJob, CliError> {
        let outline = JobOutline::of(&self.spec, self.stager.options.is_keyed);
        let job = JobPreparation { policy, outline, with: &self.spec.with, needs_gpu: self.spec.needs_gpu, has_bars };
        let (prepared, _) = job.run(node, client, &mut self.stager).await?;
        Ok(*self.prepared.insert(prepared))
    }

    /// See [`CommandSpec::fill`].
    pub(crate) fn fill(&self, payload: &mut CommandPayload<'_>, is_keyed: bool) {
        self.spec.fill(&self.stager, payload, is_keyed);
        if self.prepared.is_some_and(|prepared| prepared.has_inline_results) {
            payload.inline_out.set(true);
        }
    }
}
