//! Offers the software of this shell for `--with local`. All commands of this process share one view.
//!
//! `local` may stand in flags and in the files of flows, which are read far from the verb. So the verb says once what it is
//! about to do, in a [`ViewUse`].

#[cfg(target_os = "linux")]
mod attendant;
mod kept_dirs;
#[cfg(target_os = "linux")]
mod question;
mod refusal;
mod survey;
mod used_software;

pub(crate) use refusal::{check_flags, check_script};
pub(crate) use survey::ask as survey;

pub(crate) use kept_dirs::KeptDirs;

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, OnceLock};

use rc_node_base::locks::locked;
use rc_node_client::describe::software_lists::ListedSoftware;
use rc_node_client::prepare::local_view::ShellOffer;
use rc_node_model::command::local_view::{ViewId, ViewRef};
use rc_node_model::command::software_request::InvalidSoftware;
use rc_scheduler::DeviceId;

use crate::session::NodePaths;
use crate::software::tell;

static USE: OnceLock<ViewUse> = OnceLock::new();
static VIEW: OnceLock<ViewRef> = OnceLock::new();
/// The lines of `--dry-run` about the offer, until they are printed.
static PREVIEW: Mutex<String> = Mutex::new(String::new());
/// A flow chooses the devices of its tasks.
static HAS_NAMED_DEVICES: AtomicBool = AtomicBool::new(false);

/// The fate of a verb's commands.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum ViewPurpose {
    /// The verb has no commands.
    #[default]
    None,
    /// This process waits for them.
    Followed,
    /// As `Followed`, but the command has the terminal, or reads from it.
    Interactive,
    /// This process only submits them.
    Detached,
    /// This process only prepares them, for Python.
    Prepared,
    /// The node says where they would run.
    Planned,
    /// They are only shown or checked.
    Previewed,
    /// They are stored in the thing with this name, such as a schedule.
    Stored(&'static str),
}

/// The facts about a verb that matter for `--with local`.
#[derive(Debug, Default)]
pub(crate) struct ViewUse {
    pub(crate) purpose: ViewPurpose,
    pub(crate) only_devices: Vec<String>,
    pub(crate) exclude_devices: Vec<String>,
    /// The line has `--with local`, or a flag that does not go with it.
    pub(crate) has_software: bool,
    pub(crate) has_folder: bool,
    /// The socket of the node.
    pub(crate) socket: PathBuf,
    /// Finds the setting `local_dirs`.
    pub(crate) kept_dirs: Option<fn(&NodePaths) -> Option<KeptDirs>>,
}

impl ViewUse {
    fn current() -> &'static Self {
        USE.get_or_init(Self::default)
    }

    const fn is_followed(&self) -> bool {
        matches!(self.purpose, ViewPurpose::Followed | ViewPurpose::Interactive)
    }
}

/// Whether this device's programs can run on others.
pub(crate) fn is_possible_here() -> bool {
    cfg!(target_os = "linux") && !rc_node_base::system::android::is_android()
}

/// Whether `--with local` may help this process's commands. If they lack a known program, `program` is its file here.
pub(crate) fn would_help(program: Option<&Path>) -> bool {
    let view_use = ViewUse::current();
    if !is_possible_here() || !view_use.is_followed() || view_use.has_software || VIEW.get().is_some() {
        return false;
    }

    let is_found = |program: &Path| {
        let is_in_folder = std::env::current_dir().is_ok_and(|here| program.starts_with(here));
        let is_called_by_path = !std::env::split_paths(&std::env::var_os("PATH").unwrap_or_default())
            .any(|dir| program.parent() == Some(&dir));
        (view_use.has_folder || !is_in_folder || !is_called_by_path)
            && ShellOffer::of_this_process([]).has_program(program)
    };
    program.is_none_or(is_found) && !survey::of_cluster().able.is_empty()
}

/// Leaves out the notice about the devices that cannot take part.
pub(crate) fn note_named_devices() {
    HAS_NAMED_DEVICES.store(true, Ordering::Relaxed);
}

/// The lines of `--dry-run` about the offer; empty after the first call.
pub(crate) fn take_preview() -> String {
    std::mem::take(&mut locked(&PREVIEW))
}

/// The entry that stands for `local`. The user has named the paths in `named`, so the view has them, too.
pub(crate) fn listed(paths: Option<&NodePaths>, named: Vec<PathBuf>) -> Result<ListedSoftware, InvalidSoftware> {
    refusal::check_place(paths, &[])?;

    let mut listed = ListedSoftware::default();
    // Without a data directory, the verb fails for that reason, or submits nothing.
    let Some(paths) = paths else { return Ok(listed) };
    let view = match VIEW.get() {
        Some(view) => view.clone(),
        None => {
            offer(paths, named).map_err(|why| InvalidSoftware(format!("cannot offer this shell's software: {why}")))?
        }
    };
    listed.entries.push(VIEW.get_or_init(|| view).to_string());
    Ok(listed)
}

fn offer(paths: &NodePaths, mut named: Vec<PathBuf>) -> Result<ViewRef, Box<dyn std::error::Error>> {
    let view_use = ViewUse::current();
    let kept_dirs = view_use.kept_dirs.and_then(|find| find(paths));
    if let Some(kept_dirs) = &kept_dirs {
        named.extend(kept_dirs.read()?);
    }

    let mut id = ViewId([0; 16]);
    if view_use.purpose == ViewPurpose::Previewed {
        *locked(&PREVIEW) = ShellOffer::of_this_process(named).describe();
        return Ok(ViewRef::new(DeviceId([0; 16]), id));
    }

    let survey = survey::of_cluster();
    if view_use.purpose != ViewPurpose::Planned {
        getrandom::fill(&mut id.0)?;
        ShellOffer::of_this_process(named).store(&paths.data_dir, id)?;

        let is_mixed = !survey.left_out.is_empty()
            && view_use.only_devices.is_empty()
            && !HAS_NAMED_DEVICES.load(Ordering::Relaxed);
        if is_mixed {
            tell(&[survey::notice(survey)]);
        }
        #[cfg(target_os = "linux")]
        if view_use.is_followed() {
            attendant::start(&paths.data_dir, id, kept_dirs, is_mixed.then_some(survey));
        }
    }

    let identity = rc_node_device::identity::load_or_create(&paths.data_dir)?;
    Ok(ViewRef::new(rc_node_streams::network::device_id(&identity.public().to_peer_id()), id))
}

/// Lets the user answer for the private files that commands want. Dropping it sums up the files that they have not got.
pub(crate) struct ViewAttendance;

impl ViewAttendance {
    /// Call it before `--with` is expanded.
    pub(crate) fn begin(view_use: ViewUse) -> Self {
        USE.get_or_init(|| view_use);
        Self
    }
}

impl Drop for ViewAttendance {
    fn drop(&mut self) {
        #[cfg(target_os = "linux")]
        attendant::finish();
    }
}
