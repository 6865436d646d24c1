//! Asks other devices about members: for the records of those that this device has never met, so that it can name and
//! revoke them, and for the numbers of their tasks, which a revocation needs.
//!
//! A request is a [`RosterQuery`], the answer a [`RosterReply`].

use crate::handle::NodeHandle;
use data_encoding::BASE64;
use futures_util::future::join_all;
use rc_node_driver::event_loop::state::Driver;
use rc_node_model::reports::DriverError;
use rc_node_streams::network::PeerStream;
use rc_node_streams::side_protocol::{ExchangeError, FrameFormat, JsonProtocol, StreamKind};
use rc_p2p::NetworkClient;
use rc_scheduler::{
    CommandReply, DeviceId, DeviceRecord, Fact, Liveness, SchedulerInput, SchedulerView, Status, UserCommand, wire,
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::io;
use std::time::Duration;
use tokio::io::AsyncRead;

const PROTOCOL: JsonProtocol = JsonProtocol {
    kind: StreamKind::Roster,
    request: FrameFormat::Short,
    answer: FrameFormat::Long { bytes_max: 4 << 20 },
    time_max: Duration::from_secs(3),
};
/// Most records that one request asks for.
const RECORDS_MAX: usize = 256;
/// Devices that are asked for records after a change of the members or links, and the least pause until the next time.
const ASKED_MAX: usize = 3;
const PAUSE: Duration = Duration::from_secs(3);

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct RosterQuery {
    records_of: Vec<DeviceId>,
    numbers_of: Vec<DeviceId>,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct RosterReply {
    /// Each in the scheduler's encoding, as Base64.
    records: Vec<String>,
    /// The highest number among the tasks that each device accepted.
    numbers: Vec<(DeviceId, u64)>,
}

impl RosterReply {
    fn to(query: &RosterQuery, view: SchedulerView<'_>) -> Self {
        let records = query.records_of.iter().take(RECORDS_MAX).filter_map(|device| view.device(*device));
        let mut numbers: BTreeMap<_, _> = query.numbers_of.iter().map(|device| (*device, 0)).collect();
        if !numbers.is_empty() {
            let facts = view.tasks().filter_map(|task| view.record(task)).flat_map(|record| record.facts());
            raise(&mut numbers, facts.filter_map(number));
        }
        let records = records.map(|record| BASE64.encode(&wire::encode_record(record))).collect();
        Self { records, numbers: numbers.into_iter().collect() }
    }

    fn records(&self) -> impl Iterator<Item = DeviceRecord> {
        self.records.iter().filter_map(|text| wire::decode_record(&BASE64.decode(text.as_bytes()).ok()?).ok())
    }
}

const fn number(fact: &Fact) -> Option<(DeviceId, u64)> {
    if let Fact::Submitted(submitted) = fact { Some((submitted.by, submitted.number)) } else { None }
}

/// Raises the numbers of the devices that are in the map.
fn raise(numbers: &mut BTreeMap<DeviceId, u64>, seen: impl IntoIterator<Item = (DeviceId, u64)>) {
    for (device, number) in seen {
        numbers.entry(device).and_modify(|known| *known = number.max(*known));
    }
}

fn online_peers(driver: &Driver) -> (NetworkClient, Vec<DeviceId>) {
    let online = driver.core.view().peers().filter(|peer| peer.liveness == Liveness::Online);
    (driver.links.client().clone(), online.map(|peer| peer.device).collect())
}

/// The listed members without a record. One that is online sends its own.
fn nameless(driver: &Driver) -> Vec<DeviceId> {
    let view = driver.core.view();
    let is_listed = |device| !view.members().has_left(device) || driver.membership.waits(device);
    let unmet = view.peers().filter(|peer| peer.record.is_none() && peer.liveness != Liveness::Online);
    unmet.map(|peer| peer.device).filter(|device| is_listed(*device)).take(RECORDS_MAX).collect()
}

impl NodeHandle {
    /// Fetches missing records whenever the members or the links have changed, until the node stops.
    pub(crate) async fn keep_names(self) -> Result<(), DriverError> {
        let mut changes = self.query(|driver| driver.membership.changes()).await?;
        for round in 0.. {
            if self.fetch_names(round * ASKED_MAX, ASKED_MAX).await? {
                tokio::time::sleep(PAUSE).await;
            }
            changes.changed().await.map_err(|_| DriverError::Stopping)?;
        }
        Ok(())
    }

    /// Asks `count` online devices, from the one at `first` on, for the records that this device lacks. Returns whether
    /// it has asked any.
    pub(crate) async fn fetch_names(&self, first: usize, count: usize) -> Result<bool, DriverError> {
        let ((client, online), records_of) = self.query(|driver| (online_peers(driver), nameless(driver))).await?;
        if records_of.is_empty() || online.is_empty() {
            return Ok(false);
        }

        let query = RosterQuery { records_of, ..RosterQuery::default() };
        let asked = online.iter().cycle().skip(first % online.len()).take(count.min(online.len()));
        let asked: Vec<_> = asked.map(|device| PROTOCOL.ask::<_, RosterReply>(&client, *device, &query)).collect();
        let replies = join_all(asked).await;
        let learn = move |driver: &mut Driver| {
            for record in replies.iter().flatten().flat_map(RosterReply::records) {
                if driver.core.view().device(record.device).is_none() {
                    driver.handle_record(record.device, SchedulerInput::Device(Box::new(record)));
                }
            }
            true
        };
        self.query(learn).await
    }

    /// The highest number among the tasks that each of these devices accepted, as far as the other online devices know.
    pub(crate) async fn last_numbers(&self, of: Vec<DeviceId>) -> Result<BTreeMap<DeviceId, u64>, DriverError> {
        let own = RosterQuery { numbers_of: of.clone(), ..RosterQuery::default() };
        let here = move |driver: &mut Driver| (online_peers(driver), RosterReply::to(&own, driver.core.view()));
        let ((client, mut online), here) = self.query(here).await?;
        online.retain(|device| !of.contains(device));

        let query = RosterQuery { numbers_of: of, ..RosterQuery::default() };
        let asked: Vec<_> = online.iter().map(|at| PROTOCOL.ask::<_, RosterReply>(&client, *at, &query)).collect();
        let mut numbers = BTreeMap::from_iter(here.numbers);
        let mut is_complete = true;
        for reply in join_all(asked).await {
            match reply {
                Ok(reply) => raise(&mut numbers, reply.numbers),
                // The revocation must not wait longer for a silent device.
                Err(ExchangeError::Broken(error)) if error.kind() == io::ErrorKind::TimedOut => {}
                Err(_) => is_complete = false,
            }
        }

        if !is_complete {
            // A stream has broken. A number that is too low would cancel valid tasks, so the open ones are listed.
            let which = Status::ALL.iter().copied().filter(|status| !status.is_terminal()).collect();
            let listed = self.driver().command(UserCommand::List { limit: u32::MAX, which }, |_, reply| match reply {
                CommandReply::Tasks { tasks, .. } => Ok(tasks),
                _ => Ok(Vec::new()),
            });
            raise(&mut numbers, listed.await?.iter().flat_map(|found| &found.facts).filter_map(number));
        }
        Ok(numbers)
    }

    /// Answers one request of another member, whose kind was already read.
    pub(crate) async fn serve_roster(&self, peer: DeviceId, stream: Box<dyn PeerStream>) {
        let reply = |query: RosterQuery| async move {
            self.query(move |driver| RosterReply::to(&query, driver.core.view())).await.map_err(io::Error::other)
        };
        PROTOCOL.serve(peer, stream, reply).await;
    }
}

/// Entry point for the fuzz targets: reads a request and an answer.
pub async fn fuzz_decode<R: AsyncRead + Unpin>(stream: &mut R) -> io::Result<()> {
    PROTOCOL.request.read_json::<RosterQuery, _>(stream).await?;
    PROTOCOL.answer.read_json::<RosterReply, _>(stream).await?.records().for_each(drop);
    Ok(())
}
