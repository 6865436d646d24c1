//! Keeps the read-only `data` of commands ready between tasks. Does not know URLs: they are blobs by now.
//!
//! Each file or directory is a [`DataView`] at `HASH/RANDOM/NAME`. The sandbox grants `RANDOM`, which no other task can
//! guess, and `NAME` is [placed](placement) in the work directory. The store counts `HASH`, and removes it with the blob.
//! No view outlives the node's process, so an unfinished one is never used, and each start checks the blobs again.

mod changes;
pub(crate) mod copies;
pub(crate) mod placement;
pub(crate) mod view;

use rc_node_base::locks::locked;
use std::collections::{HashMap, VecDeque};
use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, Weak};

use rc_scheduler::BlobHash;
use serde_json::Value;

use changes::ViewState;
use placement::{DataMethod, DataPlacement};
use rc_node_handler::TaskContext;
use rc_node_model::task::error::{ErrorClass, TaskError};
use rc_node_model::task_types::data::{DataInput, DataKind};
use rc_node_sandbox::{DATA_DIR, PlacedPath, Sandbox, SandboxTier};
use rc_node_store::blobs::{BlobRepository, PinGuard};
use view::{DataView, ViewOrder};

/// Large directories whose changes the kernel reports at a time. A user may watch only so many.
const WATCHED_MAX: usize = 4;
/// Blobs with views that may be added before those that the store has removed are forgotten.
const BLOBS_SPARE: usize = 16;

/// The things that a command can do to its data.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum DataExposure {
    /// Only read it.
    Sealed,
    /// Also change its modes and dates, which Landlock does not cover.
    Details,
    /// Anything, so it gets a copy in place of the store's own file.
    Writable,
}

/// The views of one blob. Locked while one of them is checked or made, so that it is made once.
type BlobViews = Arc<tokio::sync::Mutex<Vec<Arc<DataView>>>>;

#[derive(Default)]
struct KnownViews {
    blobs: HashMap<BlobHash, BlobViews>,
    /// The number of blobs at which the removed ones are forgotten next.
    forget_at: usize,
    /// The large directories that were used last, the latest first.
    watched: VecDeque<Weak<DataView>>,
}

/// The data that is ready on this device.
pub(crate) struct DataCache {
    pub(crate) root: PathBuf,
    exposure: DataExposure,
    known: Mutex<KnownViews>,
}

/// The data of one attempt, which stays until this is dropped.
#[derive(Default)]
pub(crate) struct TaskData {
    views: Vec<(DataInput, Arc<DataView>)>,
    _pin: Option<PinGuard>,
}

fn not_ready(error: impl std::fmt::Display) -> TaskError {
    TaskError::new(ErrorClass::ResourceExhausted, format!("cannot prepare the command's `data`: {error}"))
}

async fn blocking<T: Send + 'static>(work: impl FnOnce() -> io::Result<T> + Send + 'static) -> Result<T, TaskError> {
    tokio::task::spawn_blocking(work).await.map_err(not_ready)?.map_err(not_ready)
}

impl DataCache {
    /// A cache in a subdirectory of `base`, which the user of commands must be able to pass through.
    pub(crate) fn new(base: &Path, sandbox: &Sandbox) -> Arc<Self> {
        let exposure = match sandbox.tier() {
            _ if sandbox.other_user().is_some() => DataExposure::Sealed,
            SandboxTier::Namespaces => DataExposure::Sealed,
            SandboxTier::Filters => DataExposure::Details,
            SandboxTier::Limits => DataExposure::Writable,
        };
        let root = std::path::absolute(base).unwrap_or_else(|_| base.to_owned()).join(DATA_DIR);
        Arc::new(Self { root, exposure, known: Mutex::default() })
    }

    /// Returns the data of a command, and first makes the views that are missing or have changed.
    pub(crate) async fn acquire(
        self: &Arc<Self>,
        ctx: &TaskContext,
        data: &[DataInput],
    ) -> Result<TaskData, TaskError> {
        if data.is_empty() {
            return Ok(TaskData::default());
        }

        let unsupported = |why| TaskError::new(ErrorClass::UnsupportedOperation, why);
        let store = ctx.blobs().and_then(|blobs| blobs.repository());
        let store = store.ok_or_else(|| unsupported("this task runs without access to blobs"))?;
        let pin = store.pin(data.iter().filter_map(|input| input.blob));
        let mut views = Vec::new();
        for input in data {
            let hash =
                input.blob.ok_or_else(|| unsupported("a `url` in `data` was not downloaded before the start"))?;
            let name = input.path.file_name().unwrap_or_default().to_owned();
            if let Some(view) = self.ready_view(hash, input.kind, &name) {
                views.push((input.clone(), view));
                continue;
            }

            // A task of its own, which finishes the view for later commands if this one is stopped.
            let view = tokio::spawn(Arc::clone(self).view(ctx.clone(), store.clone(), hash, input.kind, name));
            let view = ctx.cancel_token().run_until_cancelled(view).await.ok_or_else(TaskError::stopped)?;
            let view = view.map_err(not_ready)?.inspect_err(|error| {
                if error.class == ErrorClass::NetworkError {
                    // The next attempt waits for the blob, or downloads it again.
                    ctx.set_device_fault(None);
                }
            })?;
            views.push((input.clone(), view));
        }

        Ok(TaskData { views, _pin: Some(pin) })
    }

    /// Returns a view if that needs no waiting, which is the usual case for the tasks of a warm process.
    fn ready_view(&self, hash: BlobHash, kind: DataKind, name: &OsString) -> Option<Arc<DataView>> {
        let views = self.views_of(hash).try_lock_owned().ok()?;
        views.iter().find(|view| view.kind == kind && view.name == *name && view.is_plainly_intact()).cloned()
    }

    async fn view(
        self: Arc<Self>,
        ctx: TaskContext,
        store: BlobRepository,
        hash: BlobHash,
        kind: DataKind,
        name: OsString,
    ) -> Result<Arc<DataView>, TaskError> {
        let _pin = store.pin([hash]);
        let views = self.views_of(hash);
        let mut views = views.lock().await;
        if let Some(at) = views.iter().position(|view| view.kind == kind && view.name == name) {
            let view = views.swap_remove(at);
            let cache = Arc::clone(&self);
            // A view that has changed is removed when the last task that uses it has ended.
            let intact = move || Ok((view.state() == ViewState::Intact).then(|| cache.used(view)));
            if let Some(view) = blocking(intact).await? {
                views.push(Arc::clone(&view));
                return Ok(view);
            }
        }

        let root = &self.root;
        let exposure = self.exposure;
        let bytes_counted = views.iter().map(|view| view.bytes).sum();
        let order = ViewOrder { ctx: &ctx, store: &store, root, exposure, hash, kind, name, bytes_counted };
        let view = match order.make().await {
            // The store has removed a blob that was damaged, and fetches it when it is asked again.
            Err(_) if !store.is_whole(&hash) => order.make().await,
            made => made,
        };

        let view = Arc::new(view?);
        views.push(Arc::clone(&view));
        let cache = Arc::clone(&self);
        blocking(move || {
            cache.forget_removed();
            Ok(cache.used(view))
        })
        .await
    }

    fn views_of(&self, hash: BlobHash) -> BlobViews {
        Arc::clone(locked(&self.known).blobs.entry(hash).or_default())
    }

    /// Lets a view have one of the watches. Blocks.
    fn used(&self, view: Arc<DataView>) -> Arc<DataView> {
        if view.is_large() {
            let (mut known, this) = (locked(&self.known), Arc::downgrade(&view));
            known.watched.retain(|other| !other.ptr_eq(&this));
            known.watched.push_front(this);
            let oldest = if known.watched.len() > WATCHED_MAX { known.watched.pop_back() } else { None };
            drop(known);
            if let Some(oldest) = oldest.and_then(|oldest| oldest.upgrade()) {
                oldest.stop_watching();
            }
        }
        view
    }

    /// Forgets the views that the store has removed, so seldom that this takes constant time for each. Blocks.
    fn forget_removed(&self) {
        let mut known = locked(&self.known);
        if known.blobs.len() >= known.forget_at {
            known.blobs.retain(|hash, views| Arc::strong_count(views) > 1 || self.root.join(hash.to_string()).exists());
            known.forget_at = 2 * known.blobs.len() + BLOBS_SPARE;
        }
    }
}

/// The path of a view's file or directory for the command.
fn seen(view: &DataView, sandbox: &Sandbox) -> PathBuf {
    sandbox.read_seen(view.dir()).join(&view.name)
}

fn placed_at(path: &Path, view: &DataView, sandbox: &Sandbox) -> PlacedPath {
    PlacedPath::new(seen(view, sandbox), path.to_owned(), view.kind == DataKind::Directory)
}

impl TaskData {
    /// The paths that the sandbox must let the command read.
    pub(crate) fn granted(&self) -> impl Iterator<Item = PathBuf> {
        self.views.iter().map(|(_, view)| view.dir().to_owned())
    }

    /// The way of each file or directory into the work directory.
    pub(crate) fn placements(&self, sandbox: &Sandbox) -> Vec<DataPlacement> {
        let placement = |path: &PathBuf, view: &Arc<DataView>| {
            let method = match sandbox.tier() {
                SandboxTier::Namespaces => DataMethod::Mount,
                _ if cfg!(windows) || sandbox.other_user().is_some() => DataMethod::HardLinks,
                _ => DataMethod::Copy,
            };
            DataPlacement { path: path.clone(), seen: seen(view, sandbox), method, view: Arc::clone(view), copy: None }
        };
        let inside = self.views.iter().filter(|(input, _)| !input.path.has_root());
        inside.map(|(input, view)| placement(&input.path, view)).collect()
    }

    /// The files and directories with absolute paths.
    pub(crate) fn places(&self, sandbox: &Sandbox) -> Vec<PlacedPath> {
        let outside = self.views.iter().filter(|(input, _)| input.path.has_root());
        outside.map(|(input, view)| placed_at(&input.path, view, sandbox)).collect()
    }

    /// The files and directories at the absolute paths by which the user has named them.
    pub(crate) fn origins(&self, sandbox: &Sandbox) -> Vec<PlacedPath> {
        let named = self.views.iter().filter_map(|(input, view)| Some((input.origin.as_ref()?, view)));
        named.map(|(origin, view)| placed_at(origin, view, sandbox).optional()).collect()
    }

    /// Passes on the end of the command, unless its data has changed meanwhile: then its result may be wrong.
    pub(crate) async fn checked(self, done: Result<Value, TaskError>) -> Result<Value, TaskError> {
        if self.views.iter().all(|(_, view)| view.is_plainly_intact()) {
            return done;
        }

        let changed = move || {
            let data = self;
            Ok(data
                .views
                .iter()
                .find(|(_, view)| view.state() == ViewState::Changed)
                .map(|(input, _)| input.path.clone()))
        };

        let Some(path) = blocking(changed).await? else { return done };
        let message = format!(
            "{} of `data` (--data) is read-only, but was changed while the command ran; use --in for a private copy",
            path.display()
        );
        let result = done.map_or_else(|error| error.result, |result| Some(Box::new(result)));
        Err(TaskError { result, ..TaskError::new(ErrorClass::ResourceExhausted, message) })
    }
}
