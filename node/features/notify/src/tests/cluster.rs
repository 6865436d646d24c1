//! Notifiers that are connected in memory and run in virtual time, with a receiver that records their messages.

use crate::{Notifier, NotifyHost, OutgoingPost, TroubleReport};
use async_trait::async_trait;
use rc_node_base::outgoing::PostResponse;
use rc_node_model::api::{DeviceNames, NotifyTargetRequest, NotifyTargetView};
use rc_node_model::problem::ApiProblem;
use rc_node_streams::network::{PeerNetwork, PeerStream};
use rc_scheduler::DeviceId;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;
use tokio::io::AsyncReadExt;
use tokio::task::JoinHandle;

pub const URL: &str = "https://hooks.example/secret-token";

#[derive(Default)]
pub struct SimulatedWorld {
    running: BTreeMap<u8, (Notifier, JoinHandle<()>)>,
    disks: BTreeMap<u8, Vec<u8>>,
    pub guests: BTreeSet<u8>,
    pub webhooks: BTreeSet<u8>,
    /// The devices whose program cannot send.
    pub without_http: BTreeSet<u8>,
    /// The devices that do not reach the receiver.
    pub without_internet: BTreeSet<u8>,
    /// The receiver answers with 400 to a message that has this word.
    pub refused_word: Option<&'static str>,
    pub attempts: usize,
    pub streams: usize,
    /// The messages that the receiver has taken, each with its sender.
    pub taken: Vec<(u8, Value)>,
}

/// One device of a world.
#[derive(Clone, Default)]
pub struct SimulatedDevice(Arc<Mutex<SimulatedWorld>>, u8);

pub const fn id(device: u8) -> DeviceId {
    DeviceId([device; 16])
}

pub fn report(title: &str) -> TroubleReport {
    TroubleReport::new("store_full", title, "a cause")
}

pub async fn pass(seconds: u64) {
    tokio::time::sleep(Duration::from_secs(seconds)).await;
}

impl SimulatedDevice {
    /// Starts devices, and adds a target on the first one, which it returns.
    pub async fn cluster(devices: u8) -> Self {
        let first = Self::default();
        (0..devices).for_each(|device| first.at(device).start());
        first.add(URL, "hook").await.unwrap();
        first
    }

    pub fn at(&self, device: u8) -> Self {
        Self(Arc::clone(&self.0), device)
    }

    pub fn world(&self) -> MutexGuard<'_, SimulatedWorld> {
        self.0.lock().unwrap()
    }

    pub fn is_running(&self) -> bool {
        self.world().running.contains_key(&self.1)
    }

    pub fn notifier(&self) -> Notifier {
        self.world().running[&self.1].0.clone()
    }

    pub fn disk(&self) -> String {
        String::from_utf8(self.world().disks.get(&self.1).cloned().unwrap_or_default()).unwrap()
    }

    pub fn start(&self) {
        let (stored, webhook) = (self.disk(), self.world().webhooks.contains(&self.1).then(|| URL.to_owned()));
        let notifier = Notifier::new(id(self.1), Arc::new(self.clone()), Some(stored.as_bytes()), webhook);
        let delivery = tokio::spawn(notifier.clone().deliver(self.clone()));
        self.world().running.insert(self.1, (notifier, delivery));
        self.tell_all();
    }

    pub fn kill(&self) {
        self.world().running.remove(&self.1).unwrap().1.abort();
        self.tell_all();
    }

    fn tell_all(&self) {
        self.world().running.values().for_each(|(notifier, _)| notifier.peers_changed());
    }

    pub async fn add(&self, url: &str, name: &str) -> Result<NotifyTargetView, ApiProblem> {
        let request = NotifyTargetRequest { url: url.to_owned(), name: Some(name.to_owned()), ..Default::default() };
        self.notifier().add_target(self, self, request).await
    }

    pub async fn list(&self) -> Vec<NotifyTargetView> {
        self.notifier().list_targets(self, self).await.unwrap()
    }

    /// The titles of the messages since the last call, after all pauses have passed.
    pub async fn titles(&self) -> Vec<String> {
        pass(1_000).await;
        let taken = std::mem::take(&mut self.world().taken);
        taken.iter().map(|(_, message)| message["title"].as_str().unwrap().to_owned()).collect()
    }
}

impl DeviceNames for SimulatedDevice {
    fn name(&self, device: DeviceId) -> String {
        format!("device-{}", device.0[0])
    }
}

#[async_trait]
impl PeerNetwork for SimulatedDevice {
    fn linked(&self) -> Vec<DeviceId> {
        self.world().running.keys().filter(|other| **other != self.1).map(|other| id(*other)).collect()
    }

    async fn open(&self, device: DeviceId) -> io::Result<Box<dyn PeerStream>> {
        self.world().streams += 1;
        let (me, other, (near, mut far)) = (self.1, self.at(device.0[0]), tokio::io::duplex(1 << 16));
        tokio::spawn(async move {
            tokio::time::sleep(Duration::from_millis(u64::from(me * 3 + other.1 * 7) % 20)).await;
            if far.read_u8().await.is_ok() && other.is_running() {
                other.notifier().serve(&other, id(me), Box::new(far)).await;
            }
        });
        Ok(Box::new(near))
    }
}

impl NotifyHost for SimulatedDevice {
    fn can_post(&self) -> bool {
        !self.world().without_http.contains(&self.1)
    }

    async fn post(&self, post: OutgoingPost) -> Result<PostResponse, String> {
        let status = {
            let (mut world, body) = (self.world(), String::from_utf8(post.body).unwrap());
            world.attempts += 1;
            if world.without_internet.contains(&self.1) {
                return Err("cannot connect".to_owned());
            } else if post.url.contains("wrong") {
                404
            } else if world.refused_word.is_some_and(|word| body.contains(word)) {
                400
            } else {
                world.taken.push((self.1, serde_json::from_str(&body).unwrap()));
                204
            }
        };
        // Longer than the first pause of the devices that wait for this one.
        pass(5).await;
        Ok(PostResponse { status, ..PostResponse::default() })
    }

    async fn save(&self, state: Vec<u8>) -> Result<(), String> {
        self.world().disks.insert(self.1, state);
        Ok(())
    }

    async fn delete_end(&self, _: String) {}

    /// A guest believes that it is none, so that the others have to refuse it.
    fn trusts(&self, device: DeviceId) -> bool {
        device == id(self.1) || !self.world().guests.contains(&device.0[0])
    }

    async fn is_synced(&self) -> bool {
        true
    }
}
