//! The web page: its files, the browsers that are signed in, and from where they may reach it.

mod files;
mod sessions;

pub(super) use files::answer;
pub(super) use sessions::{BrowserRights, BrowserSession, CODE_TTL, NewSession, SESSION_TTL};

use axum::http::{HeaderMap, header};
use rc_node_base::locks::locked;
use rc_node_config::PageReach;
use rc_node_model::problem::{ApiProblem, ErrorCode};
use sessions::BrowserSessions;
use std::net::{IpAddr, SocketAddr};
use std::path::Path;
use std::sync::{Mutex, MutexGuard, OnceLock};

/// The header with a browser's key for invitations: in the answer to signing in, and in its requests for them.
pub(super) const INVITE_KEY: &str = "rc-invite-key";

/// The page of a node; closed until the HTTP port is open.
#[derive(Default)]
pub(super) struct WebPage(OnceLock<OpenPage>);

/// A page that browsers can reach.
pub(super) struct OpenPage {
    reach: PageReach,
    address: SocketAddr,
    pub(super) is_encrypted: bool,
    sessions: Mutex<BrowserSessions>,
}

impl WebPage {
    /// Opens the page on a port. The browsers that were signed in before a restart still are.
    pub(super) fn open(&self, reach: PageReach, address: SocketAddr, is_encrypted: bool, data_dir: &Path) {
        let sessions = Mutex::new(BrowserSessions::load(data_dir));
        // A node has one HTTP port, so there is no second call.
        let _ = self.0.set(OpenPage { reach, address, is_encrypted, sessions });
    }

    /// The open page, for a browser on this device or elsewhere.
    pub(super) fn reached(&self, is_near: bool) -> Result<&OpenPage, ApiProblem> {
        let open = self.0.get().filter(|open| open.reach != PageReach::Off);
        let open = open.ok_or_else(|| {
            ApiProblem::new(ErrorCode::NoRoute, "this node serves no page")
                .hint("rc-node config unset page; rc-node config unset http")
        })?;
        if !is_near && open.reach != PageReach::Lan {
            return Err(ApiProblem::new(ErrorCode::Forbidden, "the page is only for browsers on this device")
                .hint("its owner can run `rc-node config set page lan`"));
        }
        Ok(open)
    }

    /// The session of a browser, if it is signed in and may be used from where the request comes.
    pub(super) fn session(&self, headers: &HeaderMap, is_near: bool) -> Option<BrowserSession> {
        let open = self.reached(is_near).ok()?;
        let cookies = headers.get_all(header::COOKIE).iter().filter_map(|value| value.to_str().ok());
        let mut pairs = cookies.flat_map(|line| line.split(';')).filter_map(|pair| pair.trim().split_once('='));
        let (_, secret) = pairs.find(|(name, _)| *name == open.cookie())?;
        open.sessions().find(secret)
    }
}

impl OpenPage {
    /// Browsers send cookies to all ports of a host, so each port has a name of its own.
    pub(super) fn cookie(&self) -> String {
        format!("rc-session-{}", self.address.port())
    }

    /// Whether nobody on the network can read what a browser is sent.
    pub(super) fn is_private(&self, is_near: bool) -> bool {
        is_near || self.is_encrypted
    }

    pub(super) fn sessions(&self) -> MutexGuard<'_, BrowserSessions> {
        locked(&self.sessions)
    }

    /// The port's address for browsers on this device.
    pub(super) fn on_device(&self) -> SocketAddr {
        let ip = if self.address.ip().is_unspecified() { IpAddr::from([127, 0, 0, 1]) } else { self.address.ip() };
        SocketAddr::new(ip, self.address.port())
    }

    /// The port's address for other devices. `listening` are the addresses at which they reach this one.
    pub(super) fn in_network(&self, listening: &[String]) -> Result<SocketAddr, ApiProblem> {
        let ip = self.address.ip();
        if self.reach != PageReach::Lan || ip.is_loopback() {
            return Err(ApiProblem::new(ErrorCode::Forbidden, "the page is only for browsers on this device")
                .hint("rc-node config set page lan"));
        }
        let served = listening.iter().filter_map(|address| ip_of(address)).filter(|own| own.is_ipv4() || ip.is_ipv6());
        let found = if ip.is_unspecified() { served.min_by_key(IpAddr::is_ipv6) } else { Some(ip) };
        found.map(|ip| SocketAddr::new(ip, self.address.port())).ok_or_else(|| {
            ApiProblem::new(ErrorCode::NoAnswer, "this device has no address in a network")
                .hint("connect it to your Wi-Fi")
        })
    }
}

/// The IP address in a multiaddr, unless it is only for this device, or browsers cannot use it.
fn ip_of(multiaddr: &str) -> Option<IpAddr> {
    let ip: IpAddr = multiaddr.split('/').nth(2)?.parse().ok()?;
    let needs_interface = matches!(ip, IpAddr::V6(ip) if ip.is_unicast_link_local());
    (!ip.is_loopback() && !ip.is_unspecified() && !needs_interface).then_some(ip)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_phone_gets_an_address_of_the_network() {
        let listening = ["/ip4/127.0.0.1/tcp/4001", "/ip6/::1/tcp/4001", "/ip4/192.168.1.7/tcp/4001"];
        let found = listening.iter().find_map(|address| ip_of(address));
        assert_eq!(found, Some(IpAddr::from([192, 168, 1, 7])));
    }
}
