//! Lists, sets, shares and removes secrets, and approves the tasks that use them.

use super::SecretOperations;
use crate::handle::NodeApi;
use crate::handle::NodeHandle;
use crate::operations::ClusterOperations;
use crate::operations::guests::trust;
use crate::operations::known_devices::KnownDevices;
use crate::secrets::{self, KnownSecrets, SECRETS_MAX, SecretCall, SecretKind};
use futures_util::future::join_all;
use rc_node_base::calendar::timestamp;
use rc_node_base::clock;
use rc_node_model::api::{DeviceNames, InvalidRequest, SecretRequest, SecretView};
use rc_node_model::capabilities::SECRETS_CAPABILITY;
use rc_node_model::catalog::{CatalogKind, NewEntry, ScheduleKind};
use rc_node_model::command::secrets::{SECRET_PREFIX, ScheduleApprovals, TaskApproval, approve, check_name};
use rc_node_model::problem::{ApiProblem, ErrorCode};
use rc_node_model::reports::PeerReport;
use rc_node_model::serve::ServiceKind;
use rc_node_secrets::{AudienceStamps, DeviceFacts, DeviceKey, NewVersion, SecretAudience, SecretHead, SecretVersion};
use rc_scheduler::catalog::REMOVALS_MAX;
use rc_scheduler::{DeviceId, NewTask, PAYLOAD_BYTES_MAX, Role};
use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::timeout;

/// Time for the online devices to get a version, and to list it in their records.
const SPREAD_TIME_MAX: Duration = Duration::from_secs(5);
const RECORD_PAUSE: Duration = Duration::from_millis(20);

fn invalid(field: &'static str) -> impl Fn(String) -> ApiProblem {
    move |why| InvalidRequest::new(field, why).into()
}

fn not_changed(why: String) -> ApiProblem {
    ApiProblem { title: "the secret was not changed".into(), ..ApiProblem::new(ErrorCode::MayNotSubmit, why) }
}

fn listed(keys: impl Iterator<Item = DeviceKey>, names: &KnownDevices) -> Vec<String> {
    Vec::from_iter(BTreeSet::from_iter(keys.map(|key| names.name(key.id()))))
}

impl KnownSecrets {
    fn present(&self) -> impl Iterator<Item = &SecretHead> {
        self.newest.values().filter(|head| !head.is_removal())
    }

    fn get(&self, name: &str) -> Result<&SecretHead, ApiProblem> {
        self.present().find(|head| head.name == name).ok_or_else(|| {
            let hint = SecretKind::unknown_name_hint(name, self.present().map(|head| head.name.as_str()));
            ApiProblem::secret_not_found(format!("no secret is named {name:?}")).hint(hint)
        })
    }
}

/// The members, starting with this device.
async fn members(node: &NodeHandle, names: &KnownDevices) -> Result<Vec<DeviceFacts>, ApiProblem> {
    let keys = node.device_keys().await?;
    let is_trusted = trust(node);
    let facts = |peer: PeerReport| {
        let has = peer.record.as_ref().map(|record| &record.capacity);
        DeviceFacts {
            id: peer.id,
            name: names.name(peer.id),
            key: keys.get(&peer.id).copied(),
            accepts: has.map(|has| has.permissions.contains(SECRETS_CAPABILITY)),
            sandbox_level: has.filter(|has| has.task_types.contains("command")).map(|has| has.sandbox_level),
            is_phone: has.is_some_and(|has| has.role == Some(Role::Mobile) || has.platform == "android"),
            is_guest: !is_trusted(peer.id),
        }
    };
    Ok(node.peers().await?.into_iter().map(facts).collect())
}

/// Whether a device's record says that it has a secret.
fn has(peers: &[PeerReport], device: DeviceId, name: &str) -> bool {
    let record = peers.iter().find(|peer| peer.id == device).and_then(|peer| peer.record.as_ref());
    record.is_some_and(|record| record.capacity.permissions.contains(&format!("{SECRET_PREFIX}{name}")))
}

fn view(head: &SecretHead, peers: &[PeerReport], names: &KnownDevices) -> SecretView {
    let mut view = SecretView::default();
    let readers = || head.audience.readers.iter().copied();
    view.name.clone_from(&head.name);
    view.devices = listed(readers(), names);
    view.pending = listed(readers().filter(|key| !has(peers, key.id(), &head.name)), names);
    view.submitters = listed(head.audience.submitters.iter().copied(), names);
    view.device_ids = head.audience.all().map(|key| key.id().to_string()).collect();
    view.changed_at = timestamp::known(head.number);
    view.changed_by = names.name(head.author.id());
    view
}

/// Makes commands require their secrets, and approves them: with the keys of this device, or for the run of a schedule
/// only with its `stored` approvals. `first` is the place of the first task in its batch.
pub(crate) async fn require_secrets<N: NodeApi>(
    cluster: &ClusterOperations<N>,
    (tasks, first): (&mut [NewTask], usize),
    stored: Option<&ScheduleApprovals>,
    at: &(dyn Fn(InvalidRequest, usize) -> InvalidRequest + Sync),
) -> Result<(), ApiProblem> {
    if !tasks.iter().any(|task| task.spec.required_permissions.contains(SECRETS_CAPABILITY)) {
        return Ok(());
    }

    let placed = |(error, index)| ApiProblem::from(at(error, index));
    if let Some(stored) = stored {
        stored.pin_software(tasks);
        return approve(tasks, first, |name, digest| Ok(stored.proof(name, digest))).map_err(placed);
    }

    let node = secrets_node(cluster)?;
    secrets::catch_up(node).await;
    let vault = &node.secrets().vault;
    if approve(tasks, first, |name, digest| vault.approve(name, digest).ok_or_else(String::new)).is_ok() {
        return Ok(());
    }

    let known = secrets::look(node).await?;
    let names = cluster.names().await;
    let why_not = |name: &str| match known.get(name) {
        Ok(head) => {
            let devices = listed(head.audience.all(), &names).join(" or ");
            format!(
                "this device may not use the secret {name}; submit the task on {devices}, or share the secret there"
            )
        }
        Err(_) => format!("no secret is named {name}; `rc-node secret ls` lists them, `rc-node secret set` adds one"),
    };
    approve(tasks, first, |name, digest| vault.approve(name, digest).ok_or_else(|| why_not(name))).map_err(placed)
}

/// The parts of a secret that a change names.
enum SecretEdit<'a> {
    /// The value and all devices.
    Replace,
    /// The value.
    SetValue,
    /// These further devices.
    Share(&'a [DeviceId]),
    /// None: the devices are those of another version, which has these stamps.
    Merge(AudienceStamps),
}

/// A change of one secret, which this device may make.
struct SecretChange<'a, N> {
    cluster: &'a ClusterOperations<N>,
    node: &'a NodeHandle,
    name: &'a str,
    known: KnownSecrets,
    names: KnownDevices,
    members: Vec<DeviceFacts>,
    /// The devices of the present version that are still members.
    remaining: SecretAudience,
}

impl<'a, N: NodeApi> SecretChange<'a, N> {
    /// Begins a change for which the device `by` has asked.
    async fn begin(cluster: &'a ClusterOperations<N>, name: &'a str, by: DeviceId) -> Result<Self, ApiProblem> {
        check_name(name).map_err(invalid("name"))?;
        let node = secrets_node(cluster)?;
        if !trust(node)(by) || !trust(node)(node.secrets().identity().key().id()) {
            return Err(not_changed("only members and workers may change secrets".to_owned()));
        }

        let known = secrets::look(node).await?;
        let names = cluster.names_now().await;
        let members = members(node, &names).await?;
        let remaining = |head: &SecretHead| head.audience.remaining(&members, trust(node)(head.author.id()));
        let remaining = known.get(name).map(remaining).unwrap_or_default();
        if remaining.all().any(|key| trust(node)(key.id())) && !remaining.all().any(|key| key.id() == by) {
            let devices = listed(remaining.all(), &names).join(" or ");
            let hint = "if those devices are gone for good, remove them from the cluster first";
            return Err(not_changed(format!("{name} can only be changed on {devices}")).hint(hint));
        }

        Ok(Self { cluster, node, name, known, names, members, remaining })
    }

    /// The number and the stamps of the version that a change makes. A version with the value of the one before gets
    /// the next number and no later one, so that every release prefers a new value from the other side of a split.
    fn order(&self, edit: SecretEdit<'_>) -> (u64, AudienceStamps) {
        let next = self.known.newest.get(self.name).map_or(0, |older| older.number.saturating_add(1));
        let held = self.node.secrets().vault.stamps(self.name);
        let now_ms = held.as_ref().map_or(clock::now().wall_ms, |held| held.next(clock::now().wall_ms)).max(next);

        match (edit, held) {
            (SecretEdit::Merge(stamps), _) => (next, stamps),
            (SecretEdit::Share(devices), Some(mut stamps)) => {
                let named = self.members.iter().filter(|member| devices.contains(&member.id));
                named.filter_map(|member| member.key).for_each(|key| stamps.share(key, now_ms));
                (next, stamps)
            }
            (SecretEdit::SetValue, Some(stamps)) => (now_ms, stamps),
            _ => (now_ms, AudienceStamps::named_at(now_ms)),
        }
    }

    /// Stores a version, and gives it to the online devices. One that is for fewer devices gets a new approval key.
    async fn store(
        self,
        edit: SecretEdit<'_>,
        audience: SecretAudience,
        value: &[u8],
    ) -> Result<SecretView, ApiProblem> {
        let Self { cluster, node, name, .. } = self;
        let vault = &node.secrets().vault;
        let older = self.known.newest.get(name);
        let keeps_key = vault.head(name).is_some_and(|held| held.audience.all().all(|key| audience.includes(key)));
        let mut schedules = if keeps_key { ScheduleUses::default() } else { self.schedules(&audience).await? };
        let (number, stamps) = self.order(edit);
        let still_approved = (!keeps_key).then(|| std::mem::take(&mut schedules.digests));
        let version = vault.make_with(NewVersion { name, number, audience, value, still_approved }, stamps);
        let version = version.map_err(|error| invalid("devices")(error.to_string()))?;
        if serde_json::to_vec(&version).is_ok_and(|json| json.len() > PAYLOAD_BYTES_MAX) {
            return Err(invalid("value")("is too long for so many devices".to_owned()));
        }

        let head = version.head.clone();
        let entry = NewEntry::<SecretKind> { name, metadata: &head, payload: &version.content, blobs: &[] };
        cluster.catalog().add(&entry, None).await?;
        secrets::adopt(node, version).await?;

        // Removals stay for the devices that are away.
        let (replaced, mut others): (Vec<_>, Vec<_>) =
            self.known.entries.iter().partition(|entry| entry.metadata.name == name);
        others.retain(|entry| entry.metadata.is_removal());
        others.sort_by_key(|entry| Reverse(entry.metadata.number));

        let replaced = replaced.into_iter().chain(others.into_iter().skip(REMOVALS_MAX));
        cluster.catalog().remove_versions(replaced.map(|entry| entry.stored_as).collect()).await?;
        drop(timeout(SPREAD_TIME_MAX, announce(node, &head, older)).await);
        let mut view = view(&head, &node.peers().await?, &self.names);
        view.kept_schedules = schedules.kept;
        view.stopped_schedules = schedules.stopped;
        Ok(view)
    }

    /// The schedules and services that use the secret. Their approvals outlast the key, unless a device made it that is not trusted.
    async fn schedules(&self, audience: &SecretAudience) -> Result<ScheduleUses, ApiProblem> {
        let vault = &self.node.secrets().vault;
        let catalog = self.cluster.catalog();
        let mut uses = ScheduleUses::default();
        let is_trusted = vault.head(self.name).is_some_and(|held| trust(self.node)(held.author.id()));
        for (schedule, entry) in catalog.list::<ScheduleKind>().await? {
            let tasks = catalog.payload(&entry).await.ok().and_then(|work| work.approvals).unwrap_or_default().tasks;
            let proofs: Vec<_> = tasks.iter().filter_map(|(digest, all)| Some((digest, all.get(self.name)?))).collect();
            if proofs.is_empty() {
                continue;
            }

            let is_approved = proofs.iter().all(|(digest, proof)| vault.approves(self.name, digest, proof));
            if is_trusted && is_approved && !audience.readers.is_empty() {
                uses.digests.extend(proofs.into_iter().map(|(digest, _)| digest.clone()));
                uses.kept.push(schedule);
            } else {
                uses.stopped.push(schedule);
            }
        }

        let is_approved = |it: &TaskApproval| {
            it.proofs.get(self.name).is_some_and(|proof| is_trusted && vault.approves(self.name, &it.digest, proof))
        };
        uses.digests.extend(service_approvals(self.cluster).await?.into_iter().filter(is_approved).map(|it| it.digest));
        Ok(uses)
    }
}

/// The schedules that use a secret whose approval key is replaced.
#[derive(Default)]
struct ScheduleUses {
    kept: Vec<String>,
    /// The digests of the tasks of `kept`.
    digests: BTreeSet<String>,
    stopped: Vec<String>,
}

/// Tells the devices of a version and of the one before, and waits until their records agree: a task that is submitted
/// next must find its devices.
async fn announce(node: &NodeHandle, head: &SecretHead, older: Option<&SecretHead>) {
    let devices: BTreeSet<_> = head.audience.all().chain(older.iter().flat_map(|it| it.audience.all())).collect();
    let tell = |key: DeviceKey| async move {
        let is_told = key != head.author && node.secrets().ask(key.id(), &SecretCall::Changed).await == Some(Ok(()));
        let is_late = |peers: Vec<_>| has(&peers, key.id(), &head.name) != head.audience.readers.contains(&key);
        while is_told && node.peers().await.is_ok_and(is_late) {
            tokio::time::sleep(RECORD_PAUSE).await;
        }
    };
    join_all(devices.into_iter().map(tell)).await;
}

impl<N: NodeApi> SecretOperations<'_, N> {
    async fn devices_named(&self, request: &SecretRequest) -> Result<Vec<DeviceId>, ApiProblem> {
        let names = self.cluster.names_now().await;
        request.devices.iter().map(|text| names.find(text).map_err(invalid("devices"))).collect()
    }

    /// The cluster's secrets by name.
    pub async fn list_secrets(&self) -> Result<Vec<SecretView>, ApiProblem> {
        let node = secrets_node(self.cluster)?;
        let known = secrets::look(node).await?;
        let peers = node.peers().await?;
        let names = self.cluster.names().await;
        Ok(known.present().map(|head| view(head, &peers, &names)).collect())
    }

    /// Seals a value to devices.
    pub async fn set_secret(&self, name: &str, request: SecretRequest) -> Result<SecretView, ApiProblem> {
        let value = request.bytes().map_err(invalid("value"))?;
        let named = self.devices_named(&request).await?;
        let secrets = secrets_node(self.cluster)?.secrets();
        let _changing = secrets.changing.lock().await;
        let change = SecretChange::begin(self.cluster, name, secrets.identity().key().id()).await?;
        let is_new = change.known.get(name).is_err();
        if is_new && change.known.present().count() >= SECRETS_MAX {
            return Err(invalid("name")(format!("is one secret too many; the limit is {SECRETS_MAX}")));
        }

        let audience = match (named.is_empty(), is_new) {
            (true, true) => SecretAudience::by_default(&change.members, request.force),
            (true, false) => change.remaining.clone().with(&change.members, &[], request.force),
            (false, _) => SecretAudience::default().with(&change.members, &named, request.force),
        };

        let edit = if named.is_empty() && !is_new { SecretEdit::SetValue } else { SecretEdit::Replace };
        change.store(edit, audience.map_err(invalid("devices"))?, &value).await
    }

    /// Seals the present value to further devices. A device that does not have the value asks one that does.
    pub async fn share_secret(&self, name: &str, request: SecretRequest) -> Result<SecretView, ApiProblem> {
        let node = secrets_node(self.cluster)?;
        let devices = self.devices_named(&request).await?;
        if devices.is_empty() || request.value.is_some() || request.value_base64.is_some() {
            return Err(invalid("devices")("must name a device, and no value goes with it".to_owned()));
        }

        let me = node.secrets().identity().key().id();
        let change = SecretChange::begin(self.cluster, name, me).await?;
        let readers = &change.known.get(name)?.audience.readers;
        if node.secrets().vault.value(name).is_some() {
            return self.share_for(me, name, &devices, request.force).await;
        }

        let call = SecretCall::Share { name: name.to_owned(), devices, force: request.force };
        let mut why = format!(
            "no device with the value is online: {}",
            listed(readers.iter().copied(), &change.names).join(", ")
        );
        for reader in readers {
            match node.secrets().ask(reader.id(), &call).await {
                Some(Ok(())) => {
                    return Ok(view(secrets::look(node).await?.get(name)?, &node.peers().await?, &change.names));
                }
                Some(Err(refusal)) => why = refusal,
                None => {}
            }
        }
        Err(not_changed(why))
    }

    /// Shares a value that this device has, for the device `by`.
    pub(crate) async fn share_for(
        &self,
        by: DeviceId,
        name: &str,
        devices: &[DeviceId],
        force: bool,
    ) -> Result<SecretView, ApiProblem> {
        let secrets = secrets_node(self.cluster)?.secrets();
        let _changing = secrets.changing.lock().await;
        let change = SecretChange::begin(self.cluster, name, by).await?;
        let value = secrets.vault.value(name).ok_or_else(|| not_changed(format!("the device does not have {name}")))?;
        let audience = change.remaining.clone().with(&change.members, devices, force);
        change.store(SecretEdit::Share(devices), audience.map_err(invalid("devices"))?, &value).await
    }

    /// Seals the value that counts to the devices that were chosen on the other side of a split.
    pub(crate) async fn merge_secret(&self, rival: &SecretVersion) -> Result<(), ApiProblem> {
        let secrets = secrets_node(self.cluster)?.secrets();
        let name = &rival.head.name;
        let _changing = secrets.changing.lock().await;
        if secrets.vault.merged_audience(rival).is_none() {
            return Ok(());
        }

        // Another device may have merged it, which this look finds out.
        let change = SecretChange::begin(self.cluster, name, secrets.identity().key().id()).await?;
        let Some(((audience, stamps), value)) = secrets.vault.merged_audience(rival).zip(secrets.vault.value(name))
        else {
            return Ok(());
        };
        let audience = audience.remaining(&change.members, trust(change.node)(rival.head.author.id()));
        let audience = audience.with(&change.members, &[], true).map_err(invalid("devices"))?;
        change.store(SecretEdit::Merge(stamps), audience, &value).await.map(drop)
    }

    /// Removes a secret, and returns it as it was.
    pub async fn remove_secret(&self, name: &str) -> Result<SecretView, ApiProblem> {
        let node = secrets_node(self.cluster)?;
        let _changing = node.secrets().changing.lock().await;
        let change = SecretChange::begin(self.cluster, name, node.secrets().identity().key().id()).await?;
        let mut view = view(change.known.get(name)?, &node.peers().await?, &change.names);
        view.stopped_schedules =
            change.store(SecretEdit::Replace, SecretAudience::default(), &[]).await?.stopped_schedules;
        Ok(view)
    }
}

/// The approvals of the services with secrets.
async fn service_approvals<N: NodeApi>(cluster: &ClusterOperations<N>) -> Result<Vec<TaskApproval>, ApiProblem> {
    let mut approvals = Vec::new();
    for entry in cluster.catalog().versions::<ServiceKind>().await? {
        let spec = cluster.catalog().payload(&entry).await.ok().and_then(|template| template.spec());
        approvals.extend(spec.as_ref().and_then(TaskApproval::of));
    }
    Ok(approvals)
}

fn secrets_node<N: NodeApi>(cluster: &ClusterOperations<N>) -> Result<&NodeHandle, ApiProblem> {
    cluster.node().driver_handle().ok_or_else(|| ApiProblem::new(ErrorCode::NoRoute, "this node has no secrets"))
}
