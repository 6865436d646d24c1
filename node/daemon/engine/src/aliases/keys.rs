//! Asks the connected devices which tasks they store under some idempotency keys. One question names many keys, and the
//! scheduler's own index answers it, so that only an exact key and a record on disk count.

use super::{AliasFinder, PROTOCOL};
use futures_util::future::join_all;
use rc_node_driver::handle::DriverHandle;
use rc_node_model::reports::DriverError;
use rc_scheduler::{DeviceId, Liveness, TaskId};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// Most keys in one question, so that the answer fits into a frame.
const PAGE_KEYS: usize = 900;
/// Most bytes of the keys in one question, as JSON.
const PAGE_BYTES: usize = 60_000;

/// A question about keys. It is also an [`AliasQuery`](super::AliasQuery) for the first key, which a device answers if it
/// does not read `keys`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct KeyQuery {
    text: String,
    of_batch: bool,
    keys: Vec<String>,
}

/// A stored task. An [`AliasMatch`](super::AliasMatch) reads as a match of the first key.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct KeyMatch {
    /// The position of the key in the question.
    #[serde(default)]
    key: usize,
    /// `false` for a task that only has such a name.
    is_key: bool,
    task: TaskId,
}

/// The tasks that have one key, each with the devices that store it. There are several only if devices have accepted
/// different requests at once, or while they were not connected.
pub(crate) type TasksOfKey = BTreeMap<TaskId, BTreeSet<DeviceId>>;

impl KeyQuery {
    /// Cuts keys into questions, in their order.
    fn pages(keys: &[&str]) -> Vec<Self> {
        let mut pages: Vec<Self> = Vec::new();
        let mut bytes = 0;
        for &key in keys {
            let key_bytes = serde_json::Value::from(key).to_string().len() + 1;
            bytes += key_bytes;
            match pages.last_mut() {
                Some(page) if page.keys.len() < PAGE_KEYS && bytes <= PAGE_BYTES => page.keys.push(key.to_owned()),
                _ => {
                    // The first key is in the question twice.
                    bytes = 2 * key_bytes;
                    pages.push(Self { text: key.to_owned(), of_batch: false, keys: vec![key.to_owned()] });
                }
            }
        }
        pages
    }

    /// The matches on this device.
    pub(super) async fn answer(self, driver: &DriverHandle) -> Result<Vec<KeyMatch>, DriverError> {
        let answer = driver.query(move |driver| {
            let view = driver.core.view();
            let stored =
                |(key, text): (usize, &String)| Some(KeyMatch { key, is_key: true, task: view.stored_with_key(text)? });
            self.keys.iter().take(PAGE_KEYS).enumerate().filter_map(stored).collect()
        });
        answer.await
    }
}

impl AliasFinder {
    /// The stored tasks of each key. A device that has stopped responding is not asked, and one that stops just now delays
    /// the answer by the protocol's time limit.
    pub(crate) async fn find_keys(&self, driver: &DriverHandle, keys: &[&str]) -> Result<Vec<TasksOfKey>, DriverError> {
        let online = driver.query(|driver| {
            let view = driver.core.view();
            let online = view.peers().filter(|peer| peer.liveness == Liveness::Online);
            (view.me(), Vec::from_iter(online.map(|peer| peer.device)))
        });
        let (me, mut devices) = online.await?;
        devices.push(me);

        let pages = KeyQuery::pages(keys);
        let asked = devices.iter().map(|device| self.keys_on(driver, Some(*device).filter(|it| *it != me), &pages));
        let answers = join_all(asked).await;

        let mut found = vec![TasksOfKey::new(); keys.len()];
        for (device, matches) in devices.into_iter().zip(answers) {
            for (key, task) in matches {
                found[key].entry(task).or_default().insert(device);
            }
        }
        Ok(found)
    }

    /// The matches on another device or on this one, each with the position of its key among the keys of all pages.
    async fn keys_on(
        &self,
        driver: &DriverHandle,
        other: Option<DeviceId>,
        pages: &[KeyQuery],
    ) -> Vec<(usize, TaskId)> {
        let mut found = Vec::new();
        let mut keys_before = 0;
        for page in pages {
            let answer: Option<Vec<KeyMatch>> = match other {
                Some(device) => PROTOCOL.ask(&*self.network, device, page).await.ok(),
                None => page.clone().answer(driver).await.ok(),
            };
            let Some(matches) = answer else { break };

            let of_keys = matches.into_iter().filter(|found| found.is_key && found.key < page.keys.len());
            found.extend(of_keys.map(|found| (keys_before + found.key, found.task)));
            keys_before += page.keys.len();
        }
        found
    }
}

#[cfg(test)]
mod tests {
    use super::super::{AliasMatch, AliasQuery};
    use super::*;
    use serde_json::{from_value, json};

    #[test]
    fn questions_and_answers_fit_into_frames() {
        let fits = |value: serde_json::Value| value.to_string().len() <= usize::from(u16::MAX);
        for key in ["k".to_owned(), "k".repeat(256), "\u{1}".repeat(256)] {
            let pages = KeyQuery::pages(&vec![key.as_str(); 2_000]);
            assert_eq!(pages.iter().map(|page| page.keys.len()).sum::<usize>(), 2_000);
            assert!(pages.iter().all(|page| page.keys.len() <= PAGE_KEYS && fits(json!(page))));
        }

        let longest = (0..PAGE_KEYS).map(|key| KeyMatch { key, is_key: true, task: TaskId([0xff; 16]) });
        assert!(fits(json!(Vec::from_iter(longest))));
    }

    #[test]
    fn a_device_that_only_searches_for_aliases_answers_about_the_first_key() {
        let query: AliasQuery = from_value(json!(KeyQuery::pages(&["a", "b"])[0])).unwrap();
        assert_eq!((query.text.as_str(), query.of_batch), ("a", false));

        let task = TaskId([7; 16]);
        let found: KeyMatch = from_value(json!(AliasMatch { is_key: true, submitted_wall_ms: 1, task })).unwrap();
        assert_eq!((found.key, found.is_key, found.task), (0, true, task));
    }
}
