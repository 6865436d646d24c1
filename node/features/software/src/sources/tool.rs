//! Starts the tools, apart from the owner's files and variables, and ends them with the call.

use std::path::{Path, PathBuf};
use std::process::Stdio;

use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::process::Command;

use super::cache::CacheLane;
use super::settings::{ChannelSettings, IndexSettings};
use crate::{PackageSources, ProgressSink, SoftwareError};

/// The solution for a thousand packages takes about 2 MB.
const OUTPUT_BYTES_MAX: u64 = 32 << 20;

/// All that one call needs to run tools.
pub(super) struct ToolSession<'a> {
    pub micromamba: Result<PathBuf, SoftwareError>,
    pub lane: CacheLane,
    pub channel: ChannelSettings,
    pub index: IndexSettings,
    pub progress: &'a ProgressSink<'a>,
    pub sources: &'a PackageSources,
    /// See [`PackageSources::with_attachments`].
    pub attachments: PathBuf,
}

/// The end of a tool.
pub(super) struct ToolOutput {
    pub succeeded: bool,
    pub stdout: String,
    pub stderr: String,
}

impl<'a> ToolSession<'a> {
    pub async fn open(
        sources: &'a PackageSources,
        lane: &str,
        progress: &'a ProgressSink<'a>,
    ) -> Result<Self, SoftwareError> {
        let variables = &sources.variables;
        let lane = CacheLane::enter(&sources.cache_dir, lane).await?;
        let attachments = sources.attachments.clone().map_or_else(|| lane.scratch(), Ok)?;
        let channel = ChannelSettings::read(&[], "", variables);
        let index = IndexSettings::load(variables);
        let mut session =
            Self { micromamba: sources.micromamba(), lane, channel, index, progress, sources, attachments };
        // One that the owner has named must be there.
        if session.micromamba.is_err() && sources.micromamba.is_none() {
            return Ok(session);
        }

        // micromamba lists its files, but prints their values with the passwords masked.
        let listed = session.ask_settings(&["sources"], variables.locating_rc_files().collect()).await?;
        let paths = listed.lines().map(|line| variables.path(line.trim())).filter(|path| path.is_absolute());
        let files: Vec<_> = paths.filter_map(|path| std::fs::read_to_string(path).ok()).collect();
        let usual = session.ask_settings(&["list", "--no-rc", "channel_alias"], Vec::new()).await?;
        session.channel = ChannelSettings::read(&files, usual.split_whitespace().last().unwrap_or_default(), variables);
        Ok(session)
    }

    async fn ask_settings(&self, words: &[&str], variables: Vec<(&str, &str)>) -> Result<String, SoftwareError> {
        let micromamba = self.micromamba.clone()?;
        let mut command = self.command(&micromamba);
        command.arg("config").args(words).envs(variables);
        let output = self.run(command).await?;
        if output.succeeded {
            return Ok(output.stdout);
        }
        let why = super::failure::detail(output.stderr.trim().lines().last().unwrap_or("it printed no reason"));
        Err(SoftwareError::Failed(format!("{} cannot read its settings: {why}", micromamba.display())))
    }

    /// A session in the lane for downloading, for one that resolves.
    pub async fn downloading(&self) -> Result<ToolSession<'a>, SoftwareError> {
        let lane = CacheLane::enter(&self.lane.cache_dir, CacheLane::DOWNLOADING).await?;
        let channel = self.channel.clone();
        let index = self.index.clone();
        Ok(Self {
            micromamba: self.micromamba.clone(),
            lane,
            channel,
            index,
            attachments: self.attachments.clone(),
            ..*self
        })
    }

    pub fn command(&self, program: &Path) -> Command {
        let mut command = Command::new(program);
        let work = self.lane.work();
        command.env_clear().envs(self.sources.variables.passed()).env("NO_COLOR", "1").env("LC_ALL", "C.UTF-8");
        command.env("HOME", &work).env("TMPDIR", &work).current_dir(&work);
        command
    }

    pub async fn run(&self, mut command: Command) -> Result<ToolOutput, SoftwareError> {
        let program = PathBuf::from(command.as_std().get_program());
        let run = async {
            command.stdin(self.lane.lock.try_clone()?).stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true);
            #[cfg(unix)]
            command.process_group(0);
            let mut child = command.spawn()?;
            let group = ProcessGroup(child.id());
            let (stdout, stderr) = tokio::try_join!(read(child.stdout.take()), read(child.stderr.take()))?;
            // The group's id is safe to use only until the child has been waited for.
            std::mem::forget(group);
            std::io::Result::Ok(ToolOutput { succeeded: child.wait().await?.success(), stdout, stderr })
        };
        run.await.map_err(SoftwareError::at(&program))
    }
}

pub(super) fn write(path: &Path, text: &str) -> Result<(), SoftwareError> {
    path.parent()
        .map_or(Ok(()), std::fs::create_dir_all)
        .and_then(|()| std::fs::write(path, text))
        .map_err(SoftwareError::at(path))
}

async fn read(pipe: Option<impl AsyncRead + Unpin>) -> std::io::Result<String> {
    let mut bytes = Vec::new();
    if let Some(pipe) = pipe {
        pipe.take(OUTPUT_BYTES_MAX).read_to_end(&mut bytes).await?;
    }
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

/// Kills a tool with its helpers when dropped.
struct ProcessGroup(#[cfg_attr(not(unix), expect(dead_code, reason = "only Unix has groups"))] Option<u32>);

impl Drop for ProcessGroup {
    fn drop(&mut self) {
        #[cfg(unix)]
        if let Some(group) = self.0.and_then(|id| rustix::process::Pid::from_raw(id.try_into().ok()?)) {
            let _ = rustix::process::kill_process_group(group, rustix::process::Signal::KILL);
        }
    }
}
