//! Sends copies of live output to the coordinator and the device that accepted the task: several times a second while
//! there is output, on one stream per device, which closes after being idle. A device that was unreachable gets the
//! missing part later, as far as it is still in memory.

use super::log_store::AttemptKey;
use super::wire::{LiveFrame, LiveRequest};
use super::{LiveFeeds, LiveFeedsInner};
use rc_node_base::boxed;
use rc_node_base::locks::locked;
use rc_node_streams::network::PeerStream;
use rc_scheduler::DeviceId;
use std::collections::HashSet;
use std::io;
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::io::AsyncWriteExt;
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};

/// Output written within this time is sent together.
const BATCH_TIME: Duration = Duration::from_millis(250);
/// A stream without data for this long is closed.
const IDLE: Duration = Duration::from_secs(30);
/// Pause after a failure.
const PAUSE: Duration = Duration::from_secs(2);
/// Time for the other device to accept a part.
const SEND_TIME_MAX: Duration = Duration::from_secs(10);
/// Size of one part in bytes.
const PART_BYTES: usize = 64 * 1024;

impl LiveFeeds {
    /// These devices have new output to receive.
    pub(super) fn copy(&self, key: AttemptKey, devices: &[DeviceId]) {
        if devices.is_empty() {
            return;
        }
        let mut due = locked(&self.0.due);
        for device in devices {
            let (signal, keys) = due.entry(*device).or_insert_with(|| {
                let signal = Arc::new(Notify::new());
                boxed::spawn_on(&self.0.runtime, run(Arc::downgrade(&self.0), *device, signal.clone()));
                (signal, HashSet::new())
            });
            if keys.insert(key) {
                signal.notify_one();
            }
        }
    }

    fn take_due(&self, device: DeviceId) -> HashSet<AttemptKey> {
        locked(&self.0.due).get_mut(&device).map(|(_, keys)| std::mem::take(keys)).unwrap_or_default()
    }

    /// Removes an idle device. Returns `false` if new output has arrived meanwhile.
    fn retire(&self, device: DeviceId) -> bool {
        let mut due = locked(&self.0.due);
        let idle = due.get(&device).is_none_or(|(_, keys)| keys.is_empty());
        if idle {
            due.remove(&device);
        }
        idle
    }
}

async fn run(live: Weak<LiveFeedsInner>, device: DeviceId, signal: Arc<Notify>) {
    let mut stream = None;
    loop {
        let rang = timeout(IDLE, signal.notified()).await.is_ok();
        if rang {
            sleep(BATCH_TIME).await;
        }

        let Some(live) = live.upgrade().map(LiveFeeds) else { return };
        if !rang && live.retire(device) {
            return;
        }

        if let Err(error) = send(&live, device, &mut stream).await {
            tracing::debug!(%device, %error, "cannot send a copy of task output; trying again");
            stream = None;
            locked(&live.0.book).forget_sent(device);
            drop(live);
            sleep(PAUSE).await;
        }
    }
}

async fn send(live: &LiveFeeds, device: DeviceId, stream: &mut Option<Box<dyn PeerStream>>) -> io::Result<()> {
    for key in live.take_due(device) {
        loop {
            let sent = locked(&live.0.book).sent(key, device);
            let Some((sent, reading)) = sent.and_then(|sent| Some((sent, live.read(key, sent, PART_BYTES)?))) else {
                break;
            };

            let done = reading.pieces.last().map_or(sent, |piece| piece.at + piece.bytes.len() as u64);
            let ends = reading.ended && done >= reading.end;
            if done == sent && !ends {
                break;
            }

            let mut out = Vec::new();
            LiveFrame::About(key).encode(&mut out);
            reading.pieces.into_iter().for_each(|piece| LiveFrame::Output(piece).encode(&mut out));
            if ends {
                LiveFrame::End(reading.end).encode(&mut out);
            }

            let put = async {
                let stream = match stream {
                    Some(stream) => stream,
                    None => stream.insert(live.open(device, LiveRequest::Copy).await?),
                };
                stream.write_all(&out).await?;
                stream.flush().await
            };

            timeout(SEND_TIME_MAX, put).await.map_err(|_| io::ErrorKind::TimedOut)??;
            locked(&live.0.book).set_sent(key, device, done);
            if ends {
                break;
            }
        }
    }
    Ok(())
}
