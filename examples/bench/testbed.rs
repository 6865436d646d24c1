//! The hosts of the LAN tests, for benchmarks that count bytes on links or make links slow. They need root.

#[path = "../../tests/lan/testbed/host.rs"]
pub(crate) mod host;
#[path = "../../tests/lan/testbed/lan.rs"]
pub(crate) mod lan;
#[path = "../../tests/lan/files/movement/cases.rs"]
pub(crate) mod movement;
#[path = "../../tests/lan/testbed/net.rs"]
pub(crate) mod net;
#[path = "../../tests/lan/testbed/proxy.rs"]
pub(crate) mod proxy;
