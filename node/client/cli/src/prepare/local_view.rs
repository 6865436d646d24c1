//! Offers the software of this shell for `--with local`. All commands of this process share one view.

#[cfg(target_os = "linux")]
mod attendant;

use std::path::PathBuf;
use std::sync::OnceLock;

use rc_node_client::describe::software_lists::ListedSoftware;
use rc_node_client::prepare::local_view::ShellOffer;
use rc_node_model::command::local_view::{ViewId, ViewRef};
use rc_node_model::command::software_request::InvalidSoftware;

use crate::session::NodePaths;

static VIEW: OnceLock<ViewRef> = OnceLock::new();

/// The entry that stands for `local`. The user has named the paths in `named`, so the view has them, too.
pub(crate) fn listed(paths: Option<&NodePaths>, named: Vec<PathBuf>) -> Result<ListedSoftware, InvalidSoftware> {
    if !cfg!(target_os = "linux") || rc_node_base::system::android::is_android() {
        let why = "`local` offers the programs of a Linux system, and this is none; name packages instead";
        return Err(InvalidSoftware(why.to_owned()));
    }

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

fn offer(paths: &NodePaths, named: Vec<PathBuf>) -> Result<ViewRef, Box<dyn std::error::Error>> {
    let mut id = ViewId([0; 16]);
    getrandom::fill(&mut id.0)?;
    ShellOffer::of_this_process(named).store(&paths.data_dir, id)?;

    let identity = rc_node_device::identity::load_or_create(&paths.data_dir)?;
    #[cfg(target_os = "linux")]
    attendant::start(&paths.data_dir, id);
    Ok(ViewRef::new(rc_node_streams::network::device_id(&identity.public().to_peer_id()), id))
}

/// The use of the terminal while a job runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TerminalUse {
    /// The user may be asked there.
    Free,
    /// The command has it, or reads from it.
    Command,
    /// This process only prepares the job, for Python.
    None,
}

/// Lets the user answer for the private files that commands want. Dropping it sums up the files that they have not got.
pub(crate) struct ViewAttendance;

impl ViewAttendance {
    /// Call it before `--with` is expanded.
    pub(crate) fn begin(terminal: TerminalUse) -> Self {
        #[cfg(target_os = "linux")]
        attendant::set_terminal_use(terminal);
        #[cfg(not(target_os = "linux"))]
        let _ = terminal;
        Self
    }
}

impl Drop for ViewAttendance {
    fn drop(&mut self) {
        #[cfg(target_os = "linux")]
        attendant::finish();
    }
}
