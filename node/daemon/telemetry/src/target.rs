//! The names of modules in logs and in `RC_NODE_LOG`, such as `rc_node::storage`. They are the paths of the library
//! `rc_node`, so that filters and searches do not depend on the crate in which a module stands.

use std::borrow::Cow;

/// Each crate that logs, with the module of `rc_node` in which its modules appear. The first match counts. A feature has
/// one name for its crate and its directory in the engine.
const CRATES: [(&str, &str); 26] = [
    ("rc_node_engine::membership::invitations", "rc_node::node::invitations"),
    ("rc_node_engine::membership", "rc_node::node::membership"),
    ("rc_node_engine::permissions", "rc_node::node"),
    ("rc_node_engine::devices::checkup", "rc_node::health::checkup"),
    ("rc_node_driver::network::own_membership", "rc_node::node::membership::driver"),
    ("rc_node_base", "rc_node"),
    ("rc_node_checkpoint", "rc_node::checkpoints"),
    ("rc_node_cli", "rc_node::cli"),
    ("rc_node_config", "rc_node::config"),
    ("rc_node_device", "rc_node"),
    ("rc_node_driver", "rc_node::driver"),
    ("rc_node_engine", "rc_node"),
    ("rc_node_model", "rc_node"),
    ("rc_node_notify", "rc_node::notifications"),
    ("rc_node_runner", "rc_node"),
    ("rc_node_sandbox", "rc_node::sandbox"),
    ("rc_node_secrets", "rc_node::secrets"),
    ("rc_node_server", "rc_node::api"),
    ("rc_node_serve", "rc_node::services"),
    ("rc_node_software", "rc_node::software"),
    ("rc_node_store", "rc_node"),
    ("rc_node_streams", "rc_node"),
    ("rc_node_telemetry", "rc_node::telemetry"),
    ("rc_node_terminal", "rc_node::terminal"),
    ("rc_node_volumes", "rc_node::volumes"),
    ("rc_node_workdirs", "rc_node::workdirs"),
];

/// The name of a module in logs.
pub(super) fn shown(target: &str) -> Cow<'_, str> {
    let renamed = CRATES.iter().find_map(|(name, module)| Some(format!("{module}{}", target.strip_prefix(name)?)));
    renamed.map_or(target.into(), Cow::from)
}

/// The same filter with each of our modules added in every crate where it may stand.
pub(super) fn in_crates(filter: &str) -> String {
    let mut all = filter.to_owned();
    // `rc_node` alone is a prefix of every crate's name.
    for directive in filter.split(',').map(str::trim).filter(|directive| directive.starts_with("rc_node::")) {
        for (name, module) in CRATES {
            let Some(rest) = directive.strip_prefix(module) else { continue };
            // A directive matches by prefix, and this name is a prefix of `rc_node_server`.
            let end = if name == "rc_node_serve" && !rest.starts_with("::") { "::" } else { "" };
            all += &format!(",{name}{end}{rest}");
        }
    }
    all
}

#[cfg(test)]
mod tests {
    use super::{in_crates, shown};

    #[test]
    fn modules_are_named_as_in_the_library() {
        for (target, name) in [
            ("rc_node_store::storage::store", "rc_node::storage::store"),
            ("rc_node_driver::disk", "rc_node::driver::disk"),
            ("rc_node_telemetry::otlp::send", "rc_node::telemetry::otlp::send"),
            ("rc_node_engine::node::boot", "rc_node::node::boot"),
            ("rc_node_engine::membership::sync", "rc_node::node::membership::sync"),
            ("rc_node_serve::forward", "rc_node::services::forward"),
            ("rc_node_server", "rc_node::api"),
            ("rc_p2p::link", "rc_p2p::link"),
        ] {
            assert_eq!(shown(target), name);
        }
    }

    #[test]
    fn a_filter_finds_a_module_in_its_crate() {
        let filter = in_crates("info,rc_node::storage=debug,rc_node::api=trace,rc_node::services=off");
        assert!(filter.starts_with("info,rc_node::storage=debug,"), "{filter}");
        for directive in ["rc_node_store::storage=debug", "rc_node_server=trace", "rc_node_serve::=off"] {
            assert!(filter.split(',').any(|part| part == directive), "{filter}");
        }
        assert!(filter.parse::<tracing_subscriber::EnvFilter>().is_ok());
        assert_eq!(in_crates("rc_node=debug,libp2p=info"), "rc_node=debug,libp2p=info");
    }
}
