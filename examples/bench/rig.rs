//! The hosts of the LAN tests, for benchmarks that count bytes on links or make links slow. They need root.

#[path = "../../tests/rig/api.rs"]
pub(crate) mod api;
#[path = "../../tests/rig/device.rs"]
pub(crate) mod device;
#[path = "../../tests/lan/host.rs"]
pub(crate) mod host;
#[path = "../../tests/lan/lan.rs"]
pub(crate) mod lan;
#[path = "../../tests/lan/movement/cases.rs"]
pub(crate) mod movement;
#[path = "../../tests/lan/net.rs"]
pub(crate) mod net;
#[path = "../../tests/rig/pace.rs"]
pub(crate) mod pace;
#[path = "../../tests/rig/wait.rs"]
pub(crate) mod wait;
