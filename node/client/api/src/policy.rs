//! The intended differences between the clients that run commands. Everything else is the same in all of them.

/// The small files that may travel inside a task or its result, in place of blobs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum InlineScope {
    /// None, or the client chooses them for each command.
    Nothing,
    /// The inputs.
    Inputs,
    /// Also the results, which only a process that waits for them can take.
    InputsAndResults,
}

/// The behaviour of one client. It has no default, so that a new client has to decide each field.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct ClientPolicy {
    /// The caller is an assistant. It learns nothing about the user's shell, and changes files only inside its folder.
    pub is_confined: bool,
    /// Nobody may be watching when the commands run, and devices that are offline now may be back by then.
    pub runs_later: bool,
    /// The versions of the software are chosen before anything is sent, because no answer to a submission would name a
    /// mistake in it.
    pub resolves_software_first: bool,
    /// The folder of `--here` returns to the device that has had it last, and to its caches there. Only a single command
    /// does so: a job needs all devices.
    pub returns_to_device: bool,
    /// The files that need no blobs.
    pub inline: InlineScope,
    /// Results stay in the cluster until the user fetches them, so `jobs` has to remind the user.
    pub leaves_results: bool,
    /// A command fails if a file that it has removed has to stay here. `map` would run it again with `--resume`.
    pub fails_for_refused_removal: bool,
}

impl ClientPolicy {
    /// One command whose user waits for it: `exec`, and Python's `run`.
    pub const COMMAND: Self = Self {
        is_confined: false,
        runs_later: false,
        resolves_software_first: false,
        returns_to_device: true,
        inline: InlineScope::InputsAndResults,
        leaves_results: false,
        fails_for_refused_removal: true,
    };

    /// One command whose results the cluster keeps: `submit`, and `exec` with `--detach`, `--later` or a key.
    pub const QUEUED_COMMAND: Self = Self { inline: InlineScope::Inputs, leaves_results: true, ..Self::COMMAND };

    /// A batch.
    pub const BATCH: Self = Self { runs_later: true, returns_to_device: false, ..Self::QUEUED_COMMAND };

    /// A flow, or a list of tasks for `submit`. Their tasks share blobs.
    pub const TASK_LIST: Self = Self { inline: InlineScope::Nothing, ..Self::BATCH };

    /// `map`. The job itself records which of its results wait.
    pub const MAP: Self = Self {
        is_confined: false,
        runs_later: false,
        resolves_software_first: true,
        returns_to_device: false,
        inline: InlineScope::Nothing,
        leaves_results: false,
        fails_for_refused_removal: false,
    };

    /// A schedule, a service or a template.
    pub const STORED_WORK: Self = Self { resolves_software_first: true, leaves_results: false, ..Self::TASK_LIST };

    /// `rc-node mcp`.
    pub const ASSISTANT: Self = Self { is_confined: true, inline: InlineScope::Inputs, ..Self::COMMAND };

    /// The same for work that may outlast this process.
    #[must_use]
    pub const fn running_later(self, runs_later: bool) -> Self {
        Self { runs_later, ..self }
    }
}
