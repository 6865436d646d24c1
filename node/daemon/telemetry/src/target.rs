//! The names of modules in logs and in `RC_NODE_LOG`, such as `rc_node::storage`. They are the paths of the library
//! `rc_node`, so that filters and searches do not depend on the crate in which a module stands.

use std::borrow::Cow;

/// The modules that have moved since a release, with the names that they keep. A path that ends with `::` is a folder that
/// only groups modules, and names leave it out.
const MOVED: [(&str, &str); 21] = [
    ("rc_node_cli::command::other::", "rc_node::cli::command::"),
    ("rc_node_cli::command::shared::local_node::", "rc_node::cli::command::"),
    ("rc_node_driver::network::own_membership", "rc_node::node::membership::driver"),
    ("rc_node_driver::attempts::", "rc_node::driver::"),
    ("rc_node_driver::capacity::", "rc_node::driver::"),
    ("rc_node_driver::disk::keys", "rc_node::driver::keys"),
    ("rc_node_driver::event_loop::", "rc_node::driver::"),
    ("rc_node_driver::handle::ended_tasks", "rc_node::driver::ended_tasks"),
    ("rc_node_driver::network::", "rc_node::driver::"),
    ("rc_node_engine::devices::checkup", "rc_node::health::checkup"),
    ("rc_node_engine::jobs::large::", "rc_node::batches::"),
    ("rc_node_engine::jobs", "rc_node::batches"),
    ("rc_node_engine::membership::invitations", "rc_node::node::invitations"),
    ("rc_node_engine::membership", "rc_node::node::membership"),
    ("rc_node_engine::operations::catalog", "rc_node::catalog"),
    ("rc_node_engine::permissions::", "rc_node::node::"),
    ("rc_node_engine::permissions", "rc_node::node::permissions"),
    ("rc_node_runner::handlers::command::confinement::", "rc_node::handlers::command::"),
    ("rc_node_runner::handlers::command::inputs::", "rc_node::handlers::command::"),
    ("rc_node_runner::handlers::command::supervision::", "rc_node::handlers::command::"),
    ("rc_node_streams::clock", "rc_node::clock::ask"),
];

/// Each crate that logs, with the module of `rc_node` in which its modules appear. A feature has one name for its crate and
/// its directory in the engine.
const CRATES: [(&str, &str); 21] = [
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

/// The starts of paths in the source, each with its name in logs. The first match counts.
fn names() -> impl Iterator<Item = (&'static str, &'static str)> {
    MOVED.into_iter().chain(CRATES)
}

/// The name of a module in logs.
pub(super) fn shown(target: &str) -> Cow<'_, str> {
    let renamed = names().find_map(|(path, name)| Some(format!("{name}{}", target.strip_prefix(path)?)));
    renamed.map_or(target.into(), Cow::from)
}

/// The same filter with each of our modules added in every crate where it may stand.
pub(super) fn in_crates(filter: &str) -> String {
    // `rc_node` alone is a prefix of every crate's name.
    let ours = filter.split(',').map(str::trim).filter(|directive| directive.starts_with("rc_node::"));
    let mut directives = Vec::from_iter(ours.map(|it| it.split_at(it.find(['=', '[']).unwrap_or(it.len()))));
    // A module must follow its parent, because the last directive for a path counts.
    directives.sort_by_key(|(module, _)| module.len());

    let mut all = filter.to_owned();
    for (module, level) in directives {
        for (path, name) in names() {
            let Some(rest) = module.strip_prefix(name).or(name.starts_with(module).then_some("")) else { continue };
            // A directive matches by prefix, and this path is a prefix of `rc_node_server`.
            let end = if path == "rc_node_serve" && !rest.starts_with("::") { "::" } else { "" };
            all += &format!(",{path}{end}{rest}{level}");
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
            ("rc_node_driver::event_loop::inputs", "rc_node::driver::inputs"),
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

    #[test]
    fn a_filter_finds_a_moved_module_by_its_name_and_by_that_of_its_parent() {
        let has = |filter: &str, directive: &str| in_crates(filter).split(',').any(|part| part == directive);
        assert!(has("rc_node::driver::inputs=debug", "rc_node_driver::event_loop::inputs=debug"));
        assert!(has("rc_node::node::membership=debug", "rc_node_driver::network::own_membership=debug"));

        let filter = in_crates("rc_node::node::permissions=off,rc_node::node=debug");
        let last = filter.split(',').rfind(|part| part.starts_with("rc_node_engine::permissions="));
        assert_eq!(last, Some("rc_node_engine::permissions=off"));
    }
}
