//! The format of the log, and the address of the collector that receives traces.

use http::Uri;
use std::str::FromStr;

/// The port of a collector on the local network. One behind `https` has the port of that scheme.
const PORT_DEFAULT: u16 = 4318;
const PORT_DEFAULT_TLS: u16 = 443;
const PATH_DEFAULT: &str = "/v1/traces";

/// Log formats.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogFormat {
    /// Short lines for people.
    Text,
    /// One JSON object per line.
    Json,
}

impl LogFormat {
    pub(super) const fn word(self) -> &'static str {
        match self {
            Self::Text => "text",
            Self::Json => "json",
        }
    }
}

/// The address of a collector.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct CollectorAddress {
    /// Whether to use TLS.
    #[doc(hidden)]
    pub secure: bool,
    /// A name or an IP address; one of IPv6 stands in brackets.
    #[doc(hidden)]
    pub host: String,
    /// The TCP port.
    #[doc(hidden)]
    pub port: u16,
    /// The path with its query.
    #[doc(hidden)]
    pub path: String,
}

/// An unusable collector address.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum BadCollector {
    /// The text is not an HTTP URL, or contains a user name.
    #[error(
        "write http://HOST[:PORT][/PATH], or https://; for other protocols, run a collector on this device or network"
    )]
    Text,
    /// The URL requires TLS, but this program was built without it.
    #[error(
        "this program was built without TLS; write http://HOST[:PORT][/PATH], of a collector on this device or network"
    )]
    Tls,
}

impl FromStr for CollectorAddress {
    type Err = BadCollector;

    fn from_str(text: &str) -> Result<Self, BadCollector> {
        let uri: Uri = text.parse().map_err(|_| BadCollector::Text)?;
        let plain = uri.authority().is_some_and(|authority| !authority.as_str().contains('@'));
        let host = uri.host().filter(|host| !host.is_empty()).ok_or(BadCollector::Text)?;
        let secure = uri.scheme_str() == Some("https");
        if !(secure || uri.scheme_str() == Some("http")) || !plain {
            return Err(BadCollector::Text);
        }
        if secure && !cfg!(feature = "http") {
            return Err(BadCollector::Tls);
        }
        let path = uri.path_and_query().map_or("/", |path| path.as_str());
        let path = if path == "/" { PATH_DEFAULT } else { path }.to_owned();
        let port_default = if secure { PORT_DEFAULT_TLS } else { PORT_DEFAULT };
        Ok(Self { secure, host: host.to_owned(), port: uri.port_u16().unwrap_or(port_default), path })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_collector_is_named_by_a_plain_url() {
        let of = |text: &str| text.parse::<CollectorAddress>().map(|to| (to.secure, to.host, to.port, to.path));
        let named = |host: &str, port, path: &str| Ok((false, host.to_owned(), port, path.to_owned()));
        assert_eq!(of("http://collector"), named("collector", 4318, "/v1/traces"));
        assert_eq!(of("http://[::1]:9/"), named("[::1]", 9, "/v1/traces"));
        assert_eq!(of("http://c:80/otlp/v1/traces?k=v"), named("c", 80, "/otlp/v1/traces?k=v"));
        let secure = (true, "collector".to_owned(), 443, "/v1/traces".to_owned());
        let expected = if cfg!(feature = "http") { Ok(secure) } else { Err(BadCollector::Tls) };
        assert_eq!(of("https://collector"), expected);
        for bad in ["", "collector:4318", "http://", "http://user:secret@collector", "grpc://c"] {
            assert_eq!(of(bad), Err(BadCollector::Text), "{bad}");
        }
    }
}
