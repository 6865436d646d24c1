//! Decides which published services this device opens a port for, and which device answers for a name. Each device
//! decides alone, from the records of those that it hears.

use super::driver::{KeptServices, records};
use crate::handle::NodeHandle;
use rc_node_model::api::{DeviceNames, ServiceView};
use rc_node_model::serve::{
    ADDRESS_NOTE_PREFIX, KILLED_NOTE_PREFIX, MOVED_NOTE_PREFIX, PUBLISH_PERMISSION, PublicationState,
};
use rc_node_serve::ServicePublication;
use rc_scheduler::{DeviceId, DeviceRecord, SchedulerView};
use std::collections::BTreeMap;
use std::sync::Arc;

/// This device's part in publishing one service.
#[derive(Clone, Copy)]
pub(crate) struct WantedPublication {
    port: u16,
    is_chosen: bool,
}

fn publishers(view: SchedulerView<'_>) -> impl Iterator<Item = &DeviceRecord> {
    records(view).filter(move |record| may_publish(view, record))
}

/// A guest writes its own record, and must not draw the connections of others.
pub(super) fn may_publish(view: SchedulerView<'_>, record: &DeviceRecord) -> bool {
    record.capacity.permissions.contains(PUBLISH_PERMISSION) && view.members().may_serve(record.device)
}

impl WantedPublication {
    /// A device without a battery answers if there is one. Otherwise the name stays where it is.
    pub(super) fn of(view: SchedulerView<'_>, service: &str, port: u16) -> Self {
        let rank = |record: &DeviceRecord| {
            let state = PublicationState::of(&record.capacity, service)
                .filter(|it| !matches!(it, PublicationState::Failed(_)))?;
            Some((record.capacity.battery_ppm.is_some(), state == PublicationState::Open, record.device))
        };
        Self {
            port,
            is_chosen: publishers(view).filter_map(rank).min().is_some_and(|(.., device)| device == view.me()),
        }
    }
}

/// The open ports of this device.
#[derive(Default)]
pub(super) struct ServicePublisher(BTreeMap<String, ServicePublication>);

impl ServicePublisher {
    pub(super) fn update(&mut self, node: &NodeHandle, kept: &KeptServices) {
        let wanted: BTreeMap<_, _> = kept.services.iter().filter_map(|it| Some((&it.name, it.publication?))).collect();
        self.0.retain(|name, open| wanted.get(name).is_some_and(|wanted| wanted.port == open.port()));

        for (name, wanted) in wanted {
            let start =
                || ServicePublication::start(node.forwarder().clone(), Arc::new(node.clone()), name, wanted.port);
            self.0.entry(name.clone()).or_insert_with(start).choose(wanted.is_chosen);
        }
    }
}

/// The notes of the devices about one service.
#[derive(Default)]
pub(super) struct ServiceNotes {
    /// The devices that may publish.
    publishers: Vec<(DeviceId, Option<PublicationState>)>,
    /// The devices that have killed its program, each with the time that it had.
    kills: Vec<(DeviceId, String)>,
    address: Option<String>,
    /// The devices from which a replica has moved, and when and why.
    moves: Vec<(DeviceId, String)>,
}

impl ServiceNotes {
    pub(super) async fn read(node: &NodeHandle, service: &str) -> Self {
        let service = service.to_owned();
        let notes = node.query(move |driver| {
            let view = driver.core.view();
            let noted = |prefix: &str| {
                let key = format!("{prefix}{service}");
                records(view).filter_map(|it| Some((it.device, it.capacity.notes.get(&key)?.clone()))).collect()
            };
            Self {
                publishers: publishers(view)
                    .map(|it| (it.device, PublicationState::of(&it.capacity, &service)))
                    .collect(),
                address: publishers(view)
                    .find_map(|it| it.capacity.notes.get(&format!("{ADDRESS_NOTE_PREFIX}{service}")).cloned()),
                kills: noted(KILLED_NOTE_PREFIX),
                moves: noted(MOVED_NOTE_PREFIX),
            }
        });
        notes.await.unwrap_or_default()
    }

    /// Adds them to a view that has its host name.
    pub(super) fn describe(self, view: &mut ServiceView, names: &dyn DeviceNames) {
        view.moves.extend(self.moves.iter().map(|(device, words)| format!("from {} {words}", names.name(*device))));
        for (device, time) in self.kills {
            let device = names.name(device);
            view.warnings.push(format!("on {device}, its program had not ended {time} after SIGTERM, and was killed; --stop-timeout gives it longer"));
        }

        let Some(host) = &view.host else { return };
        view.published_address = self.address;
        if self.publishers.is_empty() {
            view.warnings.push(format!(
                "no online device may publish {host}; on one that stays at home, run: rc-node allow publish"
            ));
        }
        for (device, state) in self.publishers {
            match state {
                Some(PublicationState::Answers) => view.published_by = Some(names.name(device)),
                Some(PublicationState::NameTaken) => {
                    view.warnings.push(format!(
                        "another host in the network has the name {host}; give the service another name"
                    ));
                }
                Some(PublicationState::Failed(cause)) => {
                    view.warnings.push(format!("{} does not publish it: {cause}", names.name(device)))
                }
                _ => {}
            }
        }
    }
}
