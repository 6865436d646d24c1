//! The HTTP port, and who may open the web page there.

use rc_node_base::switch::is_off;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

const PORT_DEFAULT: u16 = 8081;

/// The HTTP port for programs and browsers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HttpSetting {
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
    pub(super) fn read(text: &str) -> Result<Self, &'static str> {
        let text = text.trim().to_ascii_lowercase();
        let named = [Self::Device, Self::Lan].into_iter().find(|reach| reach.word() == text);
        named.or_else(|| is_off(&text).then_some(Self::Off)).ok_or("use device, lan or off")
    }

    pub(super) const fn word(self) -> &'static str {
        match self {
            Self::Off => "off",
            Self::Device => "device",
            Self::Lan => "lan",
        }
    }

    /// The address of the HTTP port without `--http`.
    pub(super) fn default_address(self) -> SocketAddr {
        // The server takes `[::]` for all addresses, IPv4 included.
        let ip = if self == Self::Lan { IpAddr::V6(Ipv6Addr::UNSPECIFIED) } else { IpAddr::V4(Ipv4Addr::LOCALHOST) };
        SocketAddr::new(ip, PORT_DEFAULT)
    }
}

impl HttpSetting {
    /// Reads `--http`. A page for the network needs an address that other devices reach. The error says what is
    /// allowed.
    pub(super) fn read(text: Option<&str>, page: PageReach) -> Result<Self, &'static str> {
        let default = page.default_address();
        let (address, chosen) = match text.map(str::trim) {
            None => (default, false),
            Some(text) if is_off(text) => return Ok(Self::Off),
            Some(text) => {
                let port = text.parse().map(|port| SocketAddr::new(default.ip(), port));
                let address = port.or_else(|_| text.replacen("localhost:", "127.0.0.1:", 1).parse());
                (address.map_err(|_| "write ADDR:PORT, e.g. 127.0.0.1:8081, or off")?, true)
            }
        };

        if page == PageReach::Lan && address.ip().is_loopback() {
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
        let address = |text, page| match HttpSetting::read(text, page) {
            Ok(HttpSetting::On { address, .. }) => address.to_string(),
            other => format!("{other:?}"),
        };
        assert_eq!(address(None, PageReach::Device), "127.0.0.1:8081");
        assert_eq!(address(Some("9000"), PageReach::Device), "127.0.0.1:9000");
        assert_eq!(address(Some("localhost:9000"), PageReach::Off), "127.0.0.1:9000");
        assert_eq!(address(None, PageReach::Lan), "[::]:8081");
        assert_eq!(address(Some("9000"), PageReach::Lan), "[::]:9000");
        assert_eq!(address(Some("192.168.1.7:80"), PageReach::Lan), "192.168.1.7:80");
        assert!(address(Some("127.0.0.1:80"), PageReach::Lan).contains("give --http only a port"));
    }
}
