//! Adds, lists, tests and removes targets.

use crate::address::TargetAddress;
use crate::delivery::{endpoint, send};
use crate::format::{MessageFormat, Notification, TEST};
use crate::ledger::TargetEntry;
use crate::notifier::{Notifier, NotifierState, NotifyHost, WEBHOOK_PREFIX};
use crate::trouble::TroubleReport;
use futures_util::future::join_all;
use rc_node_base::calendar::timestamp::rfc3339;
use rc_node_base::suggest::did_you_mean;
use rc_node_base::{clock, names};
use rc_node_model::api::{DeviceNames, InvalidRequest, NotifyTargetRequest, NotifyTargetView};
use rc_node_model::problem::{ApiProblem, ErrorCode};
use std::time::Duration;

const TARGETS_MAX: usize = 16;
const NAME_BYTES_MAX: usize = 64;

/// The name and the entry that a request asks for.
fn checked(request: NotifyTargetRequest) -> Result<(String, TargetEntry), InvalidRequest> {
    let address = TargetAddress::parse(&request.url).map_err(|why| InvalidRequest::new("url", why))?;
    let format = match &request.format {
        Some(word) => MessageFormat::from_word(word).ok_or_else(|| {
            let known = MessageFormat::ALL.map(|(_, word)| word);
            InvalidRequest::new("format", format!("is unknown; {}", did_you_mean(word, &known)))
        })?,
        None => address.usual_format(),
    };

    address.check_for(format).map_err(|why| InvalidRequest::new("url", why))?;
    let is_name = |name: &String| name.len() <= NAME_BYTES_MAX && name.starts_with(char::is_alphanumeric);
    let name = match request.name {
        Some(name) => names::checked(&name, "-_.").ok().filter(is_name).ok_or_else(|| {
            let rule = "letters, digits and - _ . only, and begin with a letter or a digit";
            InvalidRequest::new("name", format!("must have 1 to {NAME_BYTES_MAX} bytes, {rule}"))
        })?,
        None => format!("{}-{}", format.word(), &blake3::hash(request.url.as_bytes()).to_hex()[..6]),
    };

    let milliseconds = |seconds: f64| {
        let time = Duration::try_from_secs_f64(seconds).ok().filter(|time| time.as_secs() >= 1);
        let time = time.and_then(|time| u64::try_from(time.as_millis()).ok());
        time.ok_or_else(|| InvalidRequest::new("offline_after_seconds", "must be at least 1"))
    };

    let offline_after_ms = request.offline_after_seconds.map(milliseconds).transpose()?;
    let format = format.word().to_owned();
    Ok((name, TargetEntry { url: Some(request.url), format, offline_after_ms, ..TargetEntry::default() }))
}

impl NotifierState {
    fn view(&self, name: &str, target: &TargetEntry, devices: &impl DeviceNames) -> NotifyTargetView {
        let log = self.ledger.logs.get(name);
        let is_webhook = name.starts_with(WEBHOOK_PREFIX);
        let address = target.url.as_deref().and_then(|url| TargetAddress::parse(url).ok());
        NotifyTargetView {
            name: if is_webhook { WEBHOOK_PREFIX.trim_end() } else { name }.to_owned(),
            format: target.format.clone(),
            address: address.map(|address| address.shown()).unwrap_or_default(),
            added_by: devices.name(if is_webhook { self.me } else { target.added_by }),
            offline_after_seconds: target.offline_after_ms.map(|ms| ms / 1_000),
            waiting: self.waiting(name, target).len() + if is_webhook { self.alerts.len() } else { 0 },
            last_sent_at: log.and_then(|log| log.sent_ms.last().copied().map(rfc3339)),
            error: log.and_then(|log| log.error.clone()),
            stored_on: None,
        }
    }

    fn find(&self, name: &str) -> Result<(String, TargetEntry), ApiProblem> {
        let found = self.ledger.live_targets().find(|(known, _)| names::is_same(known, name));
        // The name is not repeated, because somebody may have typed the address instead.
        let none = || ApiProblem::target_not_found().hint("`rc-node notify ls` lists the names");
        found.map(|(name, target)| (name.clone(), target.clone())).ok_or_else(none)
    }

    fn put(&mut self, name: &str, target: TargetEntry) {
        self.ledger.change_target(name, |old| {
            *old = TargetEntry { changed_ms: clock::now().wall_ms.max(old.changed_ms.saturating_add(1)), ..target };
        });
        self.ledger.change_log(name, |log| log.error = None);
    }

    /// Adds a target. If it replaces one of its name or address, it gets the messages that wait for that one.
    fn add(&mut self, mut name: String, mut target: TargetEntry, is_named: bool) -> Result<String, ApiProblem> {
        let twin = self.ledger.live_targets().find(|(known, old)| old.url == target.url && **known != name);
        match twin {
            Some((twin, _)) if is_named => {
                let why = format!("is the address of the target {twin} already; remove that one first");
                return Err(InvalidRequest::new("url", why).into());
            }
            Some((twin, _)) => name.clone_from(twin),
            None => {}
        }

        let added_ms = self.find(&name).ok().map(|(_, old)| old.added_ms);
        if added_ms.is_none() {
            if self.ledger.live_targets().count() >= TARGETS_MAX {
                let why = format!("cannot be added: the cluster has {TARGETS_MAX} targets, which is the limit");
                return Err(InvalidRequest::new("url", why).into());
            }
            self.skip_finished(&name);
        }

        (target.added_ms, target.added_by) = (added_ms.unwrap_or(clock::now().wall_ms), self.me);
        self.put(&name, target);
        Ok(name)
    }
}

impl Notifier {
    /// Deletes this device's copy of the cluster's targets, also on disk. The other devices keep theirs.
    pub fn forget_targets(&self) {
        self.change(|state| {
            let ledger = &mut state.ledger;
            ledger.revision += u64::from(std::mem::take(&mut ledger.targets).iter().next().is_some());
        });
    }

    /// Refuses a guest, and fetches the changes that this device has missed.
    async fn prepare(&self, host: &impl NotifyHost) -> Result<(), ApiProblem> {
        if !host.trusts(self.device()) {
            return Err(ApiProblem::may_not_notify().hint("use a member or a worker that runs without --no-notify"));
        }
        self.exchange(host).await;
        Ok(())
    }

    /// Stores and spreads a change, and returns the number of devices that have it.
    async fn publish(&self, host: &impl NotifyHost) -> Result<usize, ApiProblem> {
        match (self.save(host).await, self.exchange(host).await) {
            (Err(error), 0) => {
                Err(ApiProblem::new(ErrorCode::Storage, format!("a restart undoes the change: {error}")))
            }
            (saved, others) => Ok(usize::from(saved.is_ok()) + others),
        }
    }

    /// The targets of the cluster, and the webhook of this device.
    pub async fn list_targets(
        &self,
        host: &impl NotifyHost,
        devices: &(impl DeviceNames + Sync),
    ) -> Result<Vec<NotifyTargetView>, ApiProblem> {
        self.prepare(host).await?;
        let state = self.state();
        Ok(state.targets().map(|(name, target)| state.view(name, target, devices)).collect())
    }

    /// Adds a target, or replaces the one of its name.
    pub async fn add_target(
        &self,
        host: &impl NotifyHost,
        devices: &(impl DeviceNames + Sync),
        request: NotifyTargetRequest,
    ) -> Result<NotifyTargetView, ApiProblem> {
        let is_named = request.name.is_some();
        let (name, target) = checked(request)?;
        self.prepare(host).await?;
        let view = self.change(|state| {
            let name = state.add(name, target, is_named)?;
            state.find(&name).map(|(name, target)| state.view(&name, &target, devices))
        })?;
        Ok(NotifyTargetView { stored_on: Some(self.publish(host).await?), ..view })
    }

    /// Removes a target, and with it its address.
    pub async fn remove_target(
        &self,
        host: &impl NotifyHost,
        devices: &(impl DeviceNames + Sync),
        name: &str,
    ) -> Result<NotifyTargetView, ApiProblem> {
        self.prepare(host).await?;
        let (name, target) = self.state().find(name)?;
        let view = self.state().view(&name, &target, devices);
        self.change(|state| state.put(&name, TargetEntry::default()));
        Ok(NotifyTargetView { stored_on: Some(self.publish(host).await?), ..view })
    }

    /// Sends a test message from this device to one target or to all. The `error` of each says how that went.
    pub async fn test_targets(
        &self,
        host: &impl NotifyHost,
        devices: &(impl DeviceNames + Sync),
        name: Option<&str>,
    ) -> Result<Vec<NotifyTargetView>, ApiProblem> {
        self.prepare(host).await?;
        let targets: Vec<_> = match name {
            Some(name) => vec![self.state().find(name)?],
            None => self.state().targets().map(|(name, target)| (name.clone(), target.clone())).collect(),
        };
        let me = devices.name(self.device());
        let now_ms = clock::now().wall_ms;
        let report =
            TroubleReport::new(TEST, "rc-node can notify you", "somebody ran: rc-node notify test").device(&me);
        let message = &Notification { report, at_ms: now_ms };

        let tests = targets.iter().map(|(name, target)| async move {
            let error = match endpoint(target) {
                Some((format, address)) => send(host, message.post(format, &address, now_ms)).await.err(),
                None => Some(("the format needs a newer version of rc-node".to_owned(), Default::default())),
            };
            let error = error.map(|(error, _)| error);
            self.note_test(name, error.clone());
            NotifyTargetView { error, ..self.state().view(name, target, devices) }
        });
        Ok(join_all(tests).await)
    }
}
