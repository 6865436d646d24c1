//! Finds the values in the configuration file that are well-formed, but that a node could not start with at the moment.

use crate::error::CliError;
use crate::last_run::{LastRun, invalid};
use crate::output::address as shown;
use crate::session::NodePaths;
use rc_node_base::text::strip_os_error_code;
use rc_node_config::edit::{ConfigFile, SettingKey};
use rc_node_config::{DaemonConfig, HttpSetting};
use rc_node_model::api::ClusterView;
use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::path::Path;

/// A setting that would keep the node from starting.
pub(crate) struct UnusableSetting {
    pub(crate) key: &'static str,
    pub(crate) why: String,
}

/// Tries the ports and the certificate of the file at `path`. The ports of the `running` node count as free.
pub(crate) fn find(
    paths: &NodePaths,
    path: &Path,
    running: Option<&ClusterView>,
) -> Result<Vec<UnusableSetting>, CliError> {
    let file = ConfigFile::open(path, false).map_err(invalid)?;
    let settings =
        file.settings(&file.text).map_err(invalid)?.resolve(paths.data_dir.clone(), None).map_err(invalid)?;
    paths.check(&settings)?;

    let last = LastRun::load(&paths.data_dir).unwrap_or_default();
    let mut own_ports = Vec::new();
    if let Some(node) = running {
        own_ports.extend(node.listening.iter().filter_map(|address| Some(socket_address(address)?.port())));
        own_ports.extend(last.http_port);
    }

    let listen: Vec<_> = settings.node.listen.iter().filter_map(|it| socket_address(&it.to_string())).collect();
    let mut found = of_http_server(paths, &settings, &own_ports);
    found.extend(try_addresses(&listen, &own_ports).map(|why| UnusableSetting { key: "listen", why }));

    found.retain(|setting| SettingKey::find(setting.key).is_ok_and(|key| last.override_of(&key).is_none()));
    Ok(found)
}

/// Tries the port and the certificate of the HTTP server.
pub(crate) fn of_http_server(paths: &NodePaths, settings: &DaemonConfig, own_ports: &[u16]) -> Vec<UnusableSetting> {
    let HttpSetting::On { address, chosen } = settings.http else { return Vec::new() };

    let mut found = Vec::new();
    if chosen && let Some(why) = try_addresses(&with_ipv4_fallback(address), own_ports) {
        found.push(UnusableSetting { key: "http", why });
    }
    if !settings.page_cert.is_empty()
        && let Err(error) = paths.launcher.check_certificate(&settings.page_cert)
    {
        found.push(UnusableSetting { key: "page_cert", why: error.explain(&paths.data_dir).why });
    }
    found
}

fn socket_address(multiaddr: &str) -> Option<SocketAddr> {
    shown(multiaddr).parse().ok()
}

/// The HTTP server takes `[::]` for `0.0.0.0` on a system without IPv6.
fn with_ipv4_fallback(address: SocketAddr) -> Vec<SocketAddr> {
    if address.ip().is_unspecified() {
        vec![address, (Ipv4Addr::UNSPECIFIED, address.port()).into()]
    } else {
        vec![address]
    }
}

/// Says why a node cannot listen: one of the addresses is in use, or none of them works.
fn try_addresses(addresses: &[SocketAddr], own_ports: &[u16]) -> Option<String> {
    let mut failures = Vec::new();
    for address in addresses {
        // Any free port does, and opening one may make a firewall ask the user.
        if address.port() == 0 && address.ip().is_unspecified() {
            continue;
        }
        match TcpListener::bind(address) {
            Err(error) if error.kind() != io::ErrorKind::AddrInUse => {
                failures.push(format!("cannot listen on {address}: {}", strip_os_error_code(&error)));
            }
            Err(_) if !own_ports.contains(&address.port()) => return Some(format!("another program uses {address}")),
            _ => {}
        }
    }
    if failures.len() == addresses.len() { failures.into_iter().next() } else { None }
}
