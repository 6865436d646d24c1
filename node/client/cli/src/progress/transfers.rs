//! Shows a progress bar beside each step of a task that moves files: storing them, copying them to a second disk, the
//! fetch by the device that runs the task, and fetching its results. A step that ends within half a second shows none.

use super::ProgressReporter;
use super::bar::TransferBar;
use crate::client::{ApiClient, bytes_moved};
use rc_node_model::api::{ArrivalQuery, ArrivalView};
use rc_node_model::command::result::ResultFiles;
use rc_node_model::routes::ARRIVAL;
use rc_node_tree::bytes_hashed;
use std::cell::RefCell;
use std::time::Duration;

/// The time between two looks.
const PERIOD: Duration = Duration::from_millis(500);
/// A device that has not answered so often in a row is not asked again.
const SILENCES_MAX: u32 = 5;

/// Does `work`, and meanwhile calls `look` again and again.
async fn beside<T>(
    progress: &ProgressReporter,
    work: impl Future<Output = T>,
    mut look: impl AsyncFnMut(&mut TransferBar),
) -> T {
    let bar = TransferBar::new(progress);
    let mut work = Box::pin(work);
    let Some(mut bar) = bar else { return work.await };
    loop {
        let next = async {
            tokio::time::sleep(PERIOD).await;
            look(&mut bar).await;
        };
        tokio::select! {
            biased;
            done = &mut work => return done,
            () = next => {}
        }
    }
}

async fn ask(client: &ApiClient, request: &ArrivalQuery) -> Option<ArrivalView> {
    client.another().call(ARRIVAL.call().query(request)).await.ok()
}

/// Stores local files of this length; 0 if it is unknown. Files that the node has are skipped, so the bar may end early.
pub(crate) async fn storing<T>(progress: &ProgressReporter, bytes: u64, work: impl Future<Output = T>) -> T {
    let read = || (bytes_moved(), bytes_hashed());
    let first = read();
    let mut last = read();
    beside(progress, work, async |bar| {
        let now = read();
        let before = std::mem::replace(&mut last, read());
        if now.0 == before.0 && now.1 > before.1 {
            bar.show("checking files", now.1 - first.1, bytes);
        } else if now.0 > first.0 {
            bar.show("storing files", now.0 - first.0, bytes);
        }
    })
    .await
}

/// The question for the blobs in a JSON text; an empty one if no bar would show the answer.
pub(crate) fn blobs_of(progress: &ProgressReporter, json: &[u8], device_id: Option<String>) -> ArrivalQuery {
    ArrivalQuery::of_json(if progress.bars { json } else { &[] }, device_id)
}

/// Submits a request with these blobs, whose answer comes when they are on a second disk.
pub(crate) async fn copying<T>(
    progress: &ProgressReporter,
    client: ApiClient,
    mut blobs: ArrivalQuery,
    work: impl Future<Output = T>,
) -> T {
    beside(progress, work, async |bar| {
        if blobs.blobs.is_empty() {
            return;
        }
        let view = ask(&client, &blobs).await.filter(|view| view.bytes_done < view.bytes);
        if let Some(view) = &view {
            let what =
                view.device.as_ref().map_or_else(|| "fetching files".to_owned(), |to| format!("copying to {to}"));
            bar.show(&what, view.bytes_done, view.bytes);
        }
        // The receiver stays the same in the pause between two files, when nothing is being sent.
        blobs.device_id = view.and_then(|view| view.device_id);
    })
    .await
}

/// Waits for a task. `wanted` has the device that runs it now, and its blobs.
pub(crate) async fn running<T>(
    progress: &ProgressReporter,
    client: ApiClient,
    wanted: &RefCell<Option<ArrivalQuery>>,
    work: impl Future<Output = T>,
) -> T {
    let mut asked = None;
    let mut tries = 0;
    beside(progress, work, async |bar| {
        let request = wanted.borrow().clone();
        if request != asked {
            asked = request;
            tries = SILENCES_MAX;
        }

        let Some(request) = asked.as_ref().filter(|request| tries > 0 && !request.blobs.is_empty()) else {
            return bar.hide();
        };

        let view = ask(&client, request).await;
        tries = view.as_ref().map_or(tries - 1, |view| if view.is_complete { 0 } else { SILENCES_MAX });
        // Without any progress, the task's own state says more: it may wait for a slot, or for a device with its data.
        match view.filter(|view| (1..view.bytes).contains(&view.bytes_done)) {
            Some(ArrivalView { device, bytes_done, bytes, .. }) => {
                bar.show(&format!("{} fetches files", device.as_deref().unwrap_or("this device")), bytes_done, bytes);
            }
            None => bar.hide(),
        }
    })
    .await
}

/// Saves the files of a result. The node fetches each one before it is written.
pub(crate) async fn saving<T>(
    progress: &ProgressReporter,
    client: ApiClient,
    files: &ResultFiles,
    work: impl Future<Output = T>,
) -> T {
    let blobs = ArrivalQuery::of_blobs(files.stored_blobs(), None);
    let single = files.single().iter().filter_map(|file| file.bytes);
    let bytes = single.chain(files.archive.iter().map(|archive| archive.bytes)).fold(0, u64::saturating_add);
    let before = bytes_moved();
    let mut arrived = 0;
    beside(progress, work, async |bar| {
        if bytes == 0 {
            return;
        }
        let here = ask(&client, &blobs).await.filter(|view| view.device.is_none());
        arrived = here.as_ref().map_or(arrived, |view| view.bytes_done.max(arrived));
        match here {
            Some(view) if !view.is_complete => bar.show("fetching results", arrived, bytes),
            _ => bar.show("writing results", bytes_moved() - before, bytes),
        }
    })
    .await
}
