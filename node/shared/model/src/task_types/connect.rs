//! Reads the field `connect` of a command: the services that it reaches by name.

use super::command::CheckedCommand;
use crate::json::payload_fields::PayloadFields;
use crate::serve::checked_name;
use crate::task::error::TaskError;
use std::net::Ipv4Addr;

/// Most services of one command.
const SERVICES_MAX: usize = 16;

/// A service that a command reaches.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ConnectedService {
    /// Its name, which is also its host name for the command.
    pub name: String,
    /// The port at which the command finds it; by default that of the service.
    pub port: Option<u16>,
}

impl ConnectedService {
    /// Reads `NAME` or `NAME:PORT`.
    pub fn parse(entry: &str) -> Result<Self, String> {
        let (name, port) = entry.split_once(':').map_or((entry, None), |(name, port)| (name, Some(port)));
        let name = checked_name(name.trim()).map_err(|why| format!("the name {name:?} {why}"))?;
        let port = port.map(|text| text.parse().ok().filter(|port| *port > 0).ok_or(format!("{text:?} is not a port")));
        Ok(Self { name, port: port.transpose()? })
    }

    /// Its address in a command's own network. All commands agree on it, because programs pass addresses to each other.
    #[must_use]
    pub fn address(&self) -> Ipv4Addr {
        let [high, middle, low, ..] = *blake3::hash(self.name.as_bytes()).as_bytes();
        // 127.0 is left to the command, and 127.255 has the broadcast address.
        Ipv4Addr::new(127, 1 + high % 254, middle, low)
    }
}

pub(super) fn services_of(
    fields: &PayloadFields<'_>,
    command: &CheckedCommand,
) -> Result<Vec<ConnectedService>, TaskError> {
    let invalid = |why: String| TaskError::invalid(format!("`connect` (--connect): {why}"));
    let entries = fields.strings("connect")?.unwrap_or_default();
    if entries.len() > SERVICES_MAX {
        return Err(invalid(format!("it has {} services; the limit is {SERVICES_MAX}", entries.len())));
    } else if !entries.is_empty() && command.warm.is_some() {
        return Err(invalid("a warm process cannot have it".to_owned()));
    }

    let mut services = Vec::<ConnectedService>::new();
    for entry in entries {
        let service = ConnectedService::parse(entry).map_err(invalid)?;
        if services.iter().any(|other| other.name == service.name) {
            return Err(invalid(format!("it names {} twice", service.name)));
        } else if let Some(other) = services.iter().find(|other| other.address() == service.address()) {
            return Err(invalid(format!("{} and {} get the same address; rename one", other.name, service.name)));
        }
        services.push(service);
    }
    Ok(services)
}
