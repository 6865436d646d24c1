//! Determines the task types that a node offers, from its handlers and the owner's settings, and the permissions that
//! go with them.

use super::handler_factory::{HandlerHubs, HandlerParts};
use crate::start_error::NodeError;
use crate::start_error::allowed;
use rc_node_base::locks::unpoisoned;
use rc_node_config::NodeConfig;
use rc_node_handler::{TaskHandler, TaskPermission};
use rc_node_model::task_types::{BUILT_IN, built_in};
use rc_node_runner::download::UrlOpener;
use rc_node_runner::handlers::command::CommandHandler;
use rc_node_runner::handlers::{HandlerRegistry, HandlerSetup, SetupError, built_in_handlers, url_opener};
use rc_node_sandbox::own_paths::trace;
use rc_scheduler::{TEXT_BYTES_MAX, WhyNot};
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;

/// The offered task types.
pub(crate) struct OfferedTypes {
    pub(crate) registry: HandlerRegistry,
    pub(crate) permissions: BTreeSet<String>,
    /// The client for URLs in the `data` of commands, whether or not the owner permits them.
    pub(crate) url_opener: Option<Arc<dyn UrlOpener>>,
}

/// Collects all handlers, including `command`, if available, and the owner's scripts.
pub(crate) fn registry(
    config: &NodeConfig,
    parts: &HandlerParts,
    own_paths: Arc<rc_node_sandbox::own_paths::OwnPaths>,
    command: Option<CommandHandler>,
    scripts: Vec<Arc<dyn TaskHandler>>,
) -> Result<OfferedTypes, NodeError> {
    let HandlerParts { name, latest, hubs: HandlerHubs { published, hosts, .. }, .. } = parts.clone();
    let source = move || {
        let now = unpoisoned(latest.read());
        // Uses the configured name of the device, not the host name.
        let mut value = serde_json::to_value(&*now).unwrap_or_default();
        value["name"] = name.to_string().into();
        published.settings().into_iter().for_each(|(field, setting)| value[field] = setting);
        value
    };
    let setup = HandlerSetup {
        allow: &config.allow,
        data_dir: &config.data_dir,
        allowed_paths: &config.allowed_paths,
        own_paths,
        http_allow: &config.http_allow,
        worker_program: config.worker_program.as_deref(),
        describe_device: Arc::new(source),
        is_member: Arc::new(move |host| hosts.contains(host)),
        command: command.map(|command| Arc::new(command) as Arc<dyn TaskHandler>),
    };
    let mut handlers = built_in_handlers(&setup)?;
    handlers.extend(scripts);
    handlers.extend(config.handlers.iter().cloned());
    for word in &config.allow {
        let permission = allowed::permissions().any(|permission| permission == word);
        let offered = handlers.iter().any(|handler| handler.task_type() == word);
        if !permission && !offered && !built_in(word).is_some_and(|known| known.by_default) {
            return Err(NodeError::UnknownType { word: word.clone() });
        }
    }

    let mut registry = HandlerRegistry::new();
    let granted = allowed::permissions().filter(|word| config.allow.contains(*word));
    let mut permissions: BTreeSet<_> = granted.map(str::to_owned).collect();
    for handler in handlers {
        permissions.extend(handler.permissions().iter().map(|permission| permission.as_str().to_owned()));
        registry.register(handler)?;
    }
    Ok(OfferedTypes { registry, permissions, url_opener: url_opener(&setup)? })
}

/// Tries the task types that need workers, and no longer allows those that fail. Returns them.
pub(crate) async fn withdraw_failing(config: &mut NodeConfig) -> BTreeMap<String, WhyNot> {
    let mut failing = BTreeMap::new();
    // A program that embeds a node and names no worker may not expect to be started a second time.
    let Some(program) = &config.worker_program else { return failing };
    let failed = rc_node_runner::handlers::failing_types(program, &config.allow).await;
    for (task_type, why) in failed {
        tracing::warn!("this device does not offer {task_type}, because a trial has failed: {why}");
        config.allow.remove(&task_type);
        failing.insert(task_type, WhyNot::NotHere);
    }
    failing
}

impl From<SetupError> for NodeError {
    fn from(error: SetupError) -> Self {
        match error {
            SetupError::DataDir { path, source } => Self::DataDir { path, source },
            #[cfg(all(unix, feature = "files"))]
            SetupError::Files(error) => Self::Files(error),
            #[cfg(feature = "http")]
            SetupError::HttpAllow(error) => Self::HttpAllow(error),
            SetupError::Workers(error) => Self::Workers(error),
        }
    }
}

/// The known task types that this device does not offer, with the reason.
pub(crate) fn lacks(registry: &HandlerRegistry) -> BTreeMap<String, WhyNot> {
    let lacks = BUILT_IN.iter().filter(|known| registry.get(known.name).is_none());
    lacks.map(|known| (known.name.to_owned(), known.missing.unwrap_or(WhyNot::NotAllowed))).collect()
}

/// The paths that tasks may use, as they are published: as the owner wrote them, and without links. `None` if tasks may
/// use none, or if the list would be too long or incomplete. Then other devices cannot tell. A path that does not exist
/// is listed, because its disk may be plugged in at any time.
pub(crate) fn granted_paths(allowed: &[PathBuf], permissions: &BTreeSet<String>) -> Option<BTreeSet<String>> {
    const PATHS_MAX: usize = 32;
    const BYTES_MAX: usize = 2_048;
    if !permissions.contains(TaskPermission::ReadFiles.as_str())
        && !permissions.contains(TaskPermission::WriteFiles.as_str())
    {
        return None;
    }
    let real = allowed.iter().map(|path| [path.clone(), trace(path).0]);
    let text = |path: PathBuf| path.into_os_string().into_string().ok().filter(|text| text.len() <= TEXT_BYTES_MAX);
    let paths: BTreeSet<String> = real.flatten().map(text).collect::<Option<_>>()?;
    (paths.len() <= PATHS_MAX && paths.iter().map(String::len).sum::<usize>() <= BYTES_MAX).then_some(paths)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::start_error::allowed::like;

    #[test]
    fn an_unknown_word_after_allow_is_answered_with_the_known_ones() {
        assert_eq!(like("comand"), "did you mean command?");
        assert_eq!(like("read_file"), "did you mean read_files?");
        assert!(like("everything").starts_with("it has command, file_operation, http_request, read_files"));
    }

    #[test]
    fn granted_paths_are_published_with_and_without_links() {
        let dir = tempfile::tempdir().unwrap();
        let real = dir.path().canonicalize().unwrap().join("films");
        let link = dir.path().join("link");
        std::fs::create_dir(&real).unwrap();
        #[cfg(unix)]
        std::os::unix::fs::symlink(&real, &link).unwrap();
        let may: BTreeSet<_> = ["read_files".to_owned()].into();
        let text = |path: &PathBuf| path.to_str().unwrap().to_owned();
        let missing = real.with_file_name("missing");
        if cfg!(unix) {
            let published = granted_paths(&[link.clone(), missing.clone()], &may);
            assert_eq!(published, Some([text(&real), text(&link), text(&missing)].into()));
        }
        assert_eq!(granted_paths(&[], &may), Some(BTreeSet::new()));
        assert_eq!(granted_paths(std::slice::from_ref(&real), &BTreeSet::new()), None);
        let many: Vec<_> = (0..33).map(|n| real.join(n.to_string())).collect();
        many.iter().for_each(|path| std::fs::create_dir(path).unwrap());
        assert_eq!(granted_paths(&many, &may), None, "an incomplete list would mislead");
    }
}
