//! Chooses the devices that a secret is for.

use crate::keys::DeviceKey;
use rc_scheduler::DeviceId;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// The devices that may use and change a secret.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SecretAudience {
    /// The devices that have the value, and run the commands.
    pub readers: BTreeSet<DeviceKey>,
    /// Further devices, which submit such commands but cannot open the value.
    pub submitters: BTreeSet<DeviceKey>,
}

/// When the devices of a secret were chosen, in milliseconds since 1970. Merges the versions from the sides of a split.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct AudienceStamps {
    /// When a user last named all of them.
    pub named: u64,
    /// The devices with which it was shared since.
    pub shared: BTreeSet<(DeviceKey, u64)>,
}

impl AudienceStamps {
    /// The stamps of devices that a user names at this time.
    #[must_use]
    pub fn named_at(named: u64) -> Self {
        Self { named, shared: BTreeSet::new() }
    }

    /// A time after all changes, even if the clock is behind.
    #[must_use]
    pub fn next(&self, now_ms: u64) -> u64 {
        self.shared.iter().map(|(_, at)| *at).chain([self.named]).fold(now_ms, |now, at| now.max(at.saturating_add(1)))
    }

    /// Notes that the secret is shared with a device at this time.
    pub fn share(&mut self, device: DeviceKey, at: u64) {
        let at = self.shared.iter().filter(|(other, _)| *other == device).fold(at, |at, (_, other)| at.max(*other));
        self.shared.retain(|(other, _)| *other != device);
        self.shared.extend((at > self.named).then_some((device, at)));
    }
}

/// A member of the cluster, as far as secrets are concerned.
#[derive(Clone, Debug)]
pub struct DeviceFacts {
    /// Its id.
    pub id: DeviceId,
    /// Its name for people.
    pub name: String,
    /// `None` if this device has never been connected to it.
    pub key: Option<DeviceKey>,
    /// Whether its version knows secrets and its owner accepts them; `None` if it has not said so yet.
    pub accepts: Option<bool>,
    /// The level of its sandbox; `None` if it runs no commands.
    pub sandbox_level: Option<u8>,
    /// Whether it is a phone, which is easily lost.
    pub is_phone: bool,
    /// Whether its role lets it only submit or only run tasks.
    pub is_guest: bool,
}

impl DeviceFacts {
    fn check_sandbox(&self, force: bool) -> Result<(), String> {
        if self.sandbox_level == Some(0) && !force {
            let name = &self.name;
            return Err(format!(
                "{name} has no sandbox, so every command that runs there could read the secret; to accept that, add --force"
            ));
        }
        Ok(())
    }

    /// The key of a device that the user has named.
    fn named(&self, force: bool) -> Result<DeviceKey, String> {
        let name = &self.name;
        match (self.key, self.accepts) {
            (_, Some(false)) => Err(format!("{name} takes no secrets: its owner refuses them")),
            (Some(key), Some(true)) => self.check_sandbox(force).map(|()| key),
            (Some(key), None) if force => Ok(key),
            (Some(_), None) => {
                Err(format!("{name} is offline and its sandbox is unknown; to accept that, add --force"))
            }
            (None, _) => Err(format!("this device has not met {name} yet; try again while both are online")),
        }
    }
}

impl SecretAudience {
    /// Readers and submitters.
    pub fn all(&self) -> impl Iterator<Item = DeviceKey> + '_ {
        self.readers.union(&self.submitters).copied()
    }

    /// Whether the device may use and change the secret.
    #[must_use]
    pub fn includes(&self, device: DeviceKey) -> bool {
        self.readers.contains(&device) || self.submitters.contains(&device)
    }

    /// The audience of a new secret for which no devices were named. `members` begin with this device.
    pub fn by_default(members: &[DeviceFacts], force: bool) -> Result<Self, String> {
        let fits = |(place, device): &(usize, &DeviceFacts)| {
            let is_safe = !device.is_phone && !device.is_guest && device.sandbox_level > Some(0);
            device.accepts == Some(true) && device.key.is_some() && (*place == 0 || is_safe)
        };
        let named: Vec<_> = members.iter().enumerate().filter(fits).map(|(_, device)| device.id).collect();
        Self::default().with(members, &named, force)
    }

    /// Adds the `named` devices as readers, and this device, the first of `members`, as a submitter.
    pub fn with(mut self, members: &[DeviceFacts], named: &[DeviceId], force: bool) -> Result<Self, String> {
        for id in named {
            let device = members.iter().find(|device| device.id == *id);
            self.readers.insert(device.ok_or_else(|| format!("{id} is no member of the cluster"))?.named(force)?);
        }

        if let Some(own @ DeviceFacts { key: Some(key), .. }) = members.first()
            && !self.includes(*key)
        {
            // Its approval key is as good as the value.
            own.check_sandbox(force)?;
            self.submitters.insert(*key);
        }

        self.submitters.retain(|key| !self.readers.contains(key));
        if self.readers.is_empty() {
            return Err("no device is left to have the secret; name one with --for".to_owned());
        }
        Ok(self)
    }

    /// The audience without the devices that are not among `members` any more. Guests stay only if they were named by a
    /// device that is trusted now: a guest may have made the version itself.
    #[must_use]
    pub fn remaining(&self, members: &[DeviceFacts], keeps_guests: bool) -> Self {
        let stays = |key: &DeviceKey| members.iter().any(|it| it.id == key.id() && (keeps_guests || !it.is_guest));
        let remaining = |keys: &BTreeSet<DeviceKey>| keys.iter().copied().filter(stays).collect();
        Self { readers: remaining(&self.readers), submitters: remaining(&self.submitters) }
    }
}
