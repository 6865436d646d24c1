//! The names of modules in logs and in `RC_NODE_LOG`, such as `rc_node::storage`. They are the paths of the library
//! `rc_node`, so that filters and searches do not depend on the crate in which a module stands.

use std::borrow::Cow;

/// Each crate, with the module of `rc_node` in which its modules appear.
const CRATES: [(&str, &str); 10] = [
    ("rc_node_base", "rc_node"),
    ("rc_node_cli", "rc_node::cli"),
    ("rc_node_config", "rc_node::config"),
    ("rc_node_device", "rc_node"),
    ("rc_node_engine", "rc_node"),
    ("rc_node_model", "rc_node"),
    ("rc_node_runner", "rc_node"),
    ("rc_node_sandbox", "rc_node::sandbox"),
    ("rc_node_server", "rc_node::api"),
    ("rc_node_store", "rc_node"),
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
            all.extend(directive.strip_prefix(module).map(|rest| format!(",{name}{rest}")));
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
            ("rc_node_engine::driver::run", "rc_node::driver::run"),
            ("rc_node_engine::node::boot", "rc_node::node::boot"),
            ("rc_node_server", "rc_node::api"),
            ("rc_p2p::link", "rc_p2p::link"),
        ] {
            assert_eq!(shown(target), name);
        }
    }

    #[test]
    fn a_filter_finds_a_module_in_its_crate() {
        let filter = in_crates("info,rc_node::storage=debug,rc_node::api=trace");
        assert!(filter.starts_with("info,rc_node::storage=debug,"), "{filter}");
        for directive in ["rc_node_store::storage=debug", "rc_node_server=trace"] {
            assert!(filter.split(',').any(|part| part == directive), "{filter}");
        }
        assert!(filter.parse::<tracing_subscriber::EnvFilter>().is_ok());
        assert_eq!(in_crates("rc_node=debug,libp2p=info"), "rc_node=debug,libp2p=info");
    }
}
