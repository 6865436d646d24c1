//! The hosts of the LAN tests, for benchmarks that count bytes on links or make links slow. They need root.

#[path = "../../tests/lan/host.rs"]
pub(crate) mod host;
#[path = "../../tests/lan/lan.rs"]
pub(crate) mod lan;
#[path = "../../tests/lan/movement/cases.rs"]
pub(crate) mod movement;
#[path = "../../tests/lan/net.rs"]
pub(crate) mod net;
