//! Keeps the cells whose programs have ended, for the next programs with the same grants. A cell decides by itself
//! whether its last program has left it clean, and ends when its socket is closed. It cannot see the device's files, so
//! the pool checks that those have not been replaced.

use rc_node_base::locks::locked;
use std::collections::VecDeque;
use std::os::fd::{AsRawFd, RawFd};
use std::os::unix::net::UnixStream;
use std::sync::{Arc, Mutex, MutexGuard, Weak};
use std::time::{Duration, Instant};

use tokio::task::JoinHandle;

use super::root::{granted, path_of};
use super::stamp::PathStamp;
use super::view::SystemView;
use super::wire::{LaunchMessage, OsBytes};

/// Most cells that wait for a program.
const IDLE_MAX: usize = 16;
/// Time after which a waiting cell is ended, unless it is the last one.
const IDLE_TIME: Duration = Duration::from_secs(1);

/// The node's connection to a child of the spawner.
#[derive(Debug)]
pub(super) struct CellHandle {
    pub(super) id: u64,
    pub(super) socket: UnixStream,
    /// `None` until the spawner has reported it.
    pub(super) pid: Option<i32>,
    read: Vec<OsBytes>,
    write: Vec<OsBytes>,
    system: Option<OsBytes>,
    is_nested: bool,
    alias: Option<(OsBytes, OsBytes)>,
    links: Vec<(OsBytes, OsBytes)>,
    places: Vec<crate::PlacedPath>,
    guards: Vec<(OsBytes, crate::own_paths::PathGuard)>,
    /// `None` if the cell serves only one program.
    sources: Option<CellSources>,
}

/// The device's files that a cell has mounted, as they were before it was built.
#[derive(Debug)]
struct CellSources {
    view: Arc<SystemView>,
    grants: Vec<PathStamp>,
}

impl CellSources {
    fn are_current(&self) -> bool {
        self.view.is_current() && self.grants.iter().all(PathStamp::holds)
    }
}

impl AsRawFd for CellHandle {
    fn as_raw_fd(&self) -> RawFd {
        self.socket.as_raw_fd()
    }
}

#[derive(Debug, Default)]
struct IdleCells {
    /// Each with the end of its last program, the latest last.
    cells: VecDeque<(CellHandle, Instant)>,
    /// The task that ends cells. It runs only while there are several, so an idle node does not wake.
    trimmer: Option<JoinHandle<()>>,
}

/// The waiting cells of one spawner.
#[derive(Debug, Default)]
pub(super) struct CellPool {
    idle: Mutex<IdleCells>,
    /// The view for the latest cell. Finding one takes long.
    view: Mutex<Option<Arc<SystemView>>>,
}

impl CellPool {
    /// Describes the cell that is about to be built for this program.
    pub(super) fn describe(&self, first: &LaunchMessage, socket: UnixStream) -> CellHandle {
        CellHandle {
            id: first.id,
            socket,
            pid: None,
            read: first.read.clone(),
            write: first.write.clone(),
            system: first.system.clone(),
            is_nested: first.is_nested,
            alias: first.alias.clone(),
            links: first.links.clone(),
            places: first.places.clone(),
            guards: first.guards.clone(),
            sources: (first.namespaces && first.shares_cell()).then(|| self.sources(first)),
        }
    }

    fn sources(&self, first: &LaunchMessage) -> CellSources {
        let mut latest = locked(&self.view);
        latest.take_if(|view| !view.is_current());
        let view = Arc::clone(latest.get_or_insert_with(|| Arc::new(SystemView::find(first.network))));

        // A file that is replaced loses the mount on it.
        let guarded = first.guards.iter().map(|(path, _)| path_of(path));
        let grants = granted(first).map(|(path, _)| path).chain(guarded).map(PathStamp::of_identity).collect();
        CellSources { view, grants }
    }

    /// Takes the latest cell that was built for the grants of this program.
    pub(super) fn take(&self, launch: &LaunchMessage) -> Option<CellHandle> {
        let may_reuse = launch.namespaces && launch.shares_cell();
        let fits = |cell: &CellHandle| {
            may_reuse
                && cell.read == launch.read
                && cell.write == launch.write
                && cell.system == launch.system
                && cell.is_nested == launch.is_nested
                && cell.alias == launch.alias
                && cell.links == launch.links
                && cell.places == launch.places
                && cell.guards == launch.guards
        };

        let (cell, _) = {
            let cells = &mut self.idle().cells;
            cells.remove(cells.iter().rposition(|(cell, _)| fits(cell))?)?
        };
        cell.sources.as_ref().is_some_and(CellSources::are_current).then_some(cell)
    }

    pub(super) fn put(self: &Arc<Self>, cell: CellHandle) {
        let mut idle = self.idle();
        if idle.cells.len() == IDLE_MAX {
            idle.cells.pop_front();
        }
        idle.cells.push_back((cell, Instant::now()));
        if idle.cells.len() > 1
            && idle.trimmer.as_ref().is_none_or(JoinHandle::is_finished)
            && let Ok(runtime) = tokio::runtime::Handle::try_current()
        {
            idle.trimmer = Some(runtime.spawn(trim(Arc::downgrade(self))));
        }
    }

    /// No code that can panic runs under the lock, so a poisoned one is still usable.
    fn idle(&self) -> MutexGuard<'_, IdleCells> {
        locked(&self.idle)
    }
}

async fn trim(pool: Weak<CellPool>) {
    loop {
        tokio::time::sleep(IDLE_TIME).await;
        let Some(pool) = pool.upgrade() else { return };
        let mut idle = pool.idle();
        while idle.cells.len() > 1 && idle.cells[0].1.elapsed() >= IDLE_TIME {
            idle.cells.pop_front();
        }
        if idle.cells.len() <= 1 {
            idle.trimmer = None;
            return;
        }
    }
}
