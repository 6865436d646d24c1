//! Shows the locks of the catalog, with what the online devices say about them.

use crate::handle::NodeApi;
use crate::handle::NodeHandle;
use crate::operations::concurrently::each;
use crate::software::SoftwareOperations;
use crate::software::locks::{LockCatalog, RequestedLock, StoredLock};
use crate::software::peers::{self, SoftwarePeer};
use crate::software::wire::DeviceSoftware;
use rc_node_base::calendar::timestamp::known;
use rc_node_model::api::{
    SoftwareDeviceView, SoftwareInstallView, SoftwareList, SoftwarePackageView, SoftwarePlatformView, SoftwareView,
};
use rc_node_model::problem::ApiProblem;
use rc_node_software::{LockSection, SoftwareLock};
use std::cmp::Reverse;

/// The catalog, and the answers of the devices.
struct SoftwareSurvey {
    catalog: LockCatalog,
    devices: Vec<(SoftwarePeer, DeviceSoftware)>,
}

impl SoftwareSurvey {
    async fn take(node: &NodeHandle) -> Result<Self, ApiProblem> {
        let members = peers::members(node).await?;
        let (catalog, devices) = tokio::join!(LockCatalog::list(node), peers::survey(node, &members));
        let mut devices: Vec<_> = devices.into_iter().filter_map(|(peer, status)| Some((peer, status?))).collect();
        devices.sort_by(|(one, _), (other, _)| one.name.cmp(&other.name));
        Ok(Self { catalog: catalog?, devices })
    }

    async fn view(&self, node: &NodeHandle, stored: StoredLock) -> SoftwareView {
        let mut view = SoftwareView::default();
        let id = &stored.record.id;
        if let Some(loaded) = RequestedLock::load_soon(node.blobs(), &stored.reference()).await {
            view.with = loaded.with.entries();
            view.platforms = loaded.lock.sections.iter().map(platform).collect();
            view.notices = loaded.lock.notices.into_iter().collect();
        }

        view.id.clone_from(id);
        view.current = self.catalog.current(&stored.name).is_some_and(|current| current.record.id == *id);
        view.resolved_at = known(stored.record.resolved_ms);
        for (peer, status) in &self.devices {
            if let Some((_, bytes)) = status.installed.iter().find(|(installed, _)| installed == id) {
                let mut installed = SoftwareInstallView::default();
                installed.device = peer.name.clone();
                installed.bytes = *bytes;
                view.installed.push(installed);
            }
            view.packed_on.extend(status.packs.iter().any(|(_, lock)| lock.id == *id).then(|| peer.name.clone()));
        }
        view
    }
}

fn platform(section: &LockSection) -> SoftwarePlatformView {
    let mut view = SoftwarePlatformView::default();
    view.platform = section.platform.to_string();
    view.unsolved = section.unsolved.clone();
    view.bytes = section.bytes();

    let LockSection { conda, wheels, debian, npm, programs, .. } = section;
    let further = [(debian, "apt"), (npm, "npm"), (programs, "program")].map(|(list, name)| (list, false, Some(name)));
    for (packages, pip, source) in [(conda, false, None), (wheels, true, None)].into_iter().chain(further) {
        view.packages.extend(packages.iter().map(|package| {
            let mut view = SoftwarePackageView::default();
            view.name = package.name.clone();
            view.version = package.version.clone();
            view.pip = pip;
            view.source = source.map(str::to_owned);
            view
        }));
    }

    view.packages.extend(section.image.iter().map(|image| {
        let mut view = SoftwarePackageView::default();
        view.name = "digest".to_owned();
        view.version = image.digest.clone();
        view.source = Some("image".to_owned());
        view
    }));
    view
}

/// The lock with this id.
pub(super) async fn one(node: &NodeHandle, id: &str) -> Result<SoftwareView, ApiProblem> {
    let survey = SoftwareSurvey::take(node).await?;
    let offline = || ApiProblem::software_unavailable("the devices that store its versions are offline".to_owned());
    let stored = survey.catalog.by_id(id).cloned().ok_or_else(offline)?;
    Ok(survey.view(node, stored).await)
}

impl<N: NodeApi> SoftwareOperations<'_, N> {
    /// The software of the cluster, and the work on it.
    pub async fn list_software(&self) -> Result<SoftwareList, ApiProblem> {
        let node = self.software_node()?;
        let survey = SoftwareSurvey::take(node).await?;
        let mut list = SoftwareList::default();
        let mut locks: Vec<_> = survey.catalog.all().filter(|lock| !lock.record.is_removed).cloned().collect();
        locks.sort_by_key(|lock| Reverse(lock.record.resolved_ms));
        list.software = each(locks.into_iter(), |lock| survey.view(node, lock)).await;

        for (peer, status) in survey.devices {
            list.activities.extend(status.activities.into_iter().map(|mut activity| {
                activity.device.clone_from(&peer.name);
                activity
            }));

            let mut device = SoftwareDeviceView::default();
            device.device = peer.name;
            device.device_id = peer.id.to_string();
            device.has_packages = status.platform.as_ref().is_some_and(|platform| platform.has_packages());
            device.platform =
                status.platform.map(|it| it.for_lock(&SoftwareLock::default()).into()).unwrap_or_default();
            device.cannot_download = status.cannot_download;
            list.devices.push(device);
        }
        Ok(list)
    }
}
