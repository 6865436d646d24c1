//! The HTTP port, and who may open the web page there.

use crate::base::switch::is_off;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

const PORT_DEFAULT: u16 = 8081;

/// The HTTP port for programs and browsers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Http {
    /// No HTTP port.
    Off,
    /// Open the port. If the address is the default and in use, the node starts without it.
    On {
        /// The address.
        address: SocketAddr,
        /// Whether the user chose the address.
        chosen: bool,
    },
}

/// The browsers that may open the web page.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub enum PageReach {
    /// Nobody.
    Off,
    /// Browsers on this device.
    #[default]
    Device,
    /// Browsers in the network, too.
    Lan,
}

impl PageReach {
    /// Reads `--page`. The error says what is allowed.
    pub(super) fn read(text: Option<&str>) -> Result<Self, &'static str> {
        match text.map(|text| text.trim().to_ascii_lowercase()).as_deref() {
            None | Some("device") => Ok(Self::Device),
            Some("lan") => Ok(Self::Lan),
            Some(text) if is_off(text) => Ok(Self::Off),
            Some(_) => Err("use device, lan or off"),
        }
    }
}

impl Http {
    /// Reads `--http`. A page for the network needs an address that other devices reach. The error says what is allowed.
    pub(super) fn read(text: Option<&str>, page: PageReach) -> Result<Self, &'static str> {
        let is_open = page == PageReach::Lan;
        let ip = IpAddr::V4(if is_open { Ipv4Addr::UNSPECIFIED } else { Ipv4Addr::LOCALHOST });
        let (address, chosen) = match text.map(str::trim) {
            None => (SocketAddr::new(ip, PORT_DEFAULT), false),
            Some(text) if is_off(text) => return Ok(Self::Off),
            Some(text) => {
                let port = text.parse().map(|port| SocketAddr::new(ip, port));
                let address = port.or_else(|_| text.replacen("localhost:", "127.0.0.1:", 1).parse());
                (address.map_err(|_| "write ADDR:PORT, e.g. 127.0.0.1:8081, or off")?, true)
            }
        };
        if is_open && address.ip().is_loopback() {
            return Err(
                "`--page lan` needs an address that other devices can reach; give --http only a port, e.g. --http 8081",
            );
        }
        Ok(Self::On { address, chosen })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_for_the_network_opens_the_port_to_it() {
        let address = |text, page| match Http::read(text, page) {
            Ok(Http::On { address, .. }) => address.to_string(),
            other => format!("{other:?}"),
        };
        assert_eq!(address(None, PageReach::Device), "127.0.0.1:8081");
        assert_eq!(address(Some("9000"), PageReach::Device), "127.0.0.1:9000");
        assert_eq!(address(Some("localhost:9000"), PageReach::Off), "127.0.0.1:9000");
        assert_eq!(address(None, PageReach::Lan), "0.0.0.0:8081");
        assert_eq!(address(Some("9000"), PageReach::Lan), "0.0.0.0:9000");
        assert_eq!(address(Some("192.168.1.7:80"), PageReach::Lan), "192.168.1.7:80");
        assert!(address(Some("127.0.0.1:80"), PageReach::Lan).contains("give --http only a port"));
    }
}
