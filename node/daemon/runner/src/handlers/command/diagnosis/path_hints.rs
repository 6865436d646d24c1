//! Recognises that a command has failed because one of its files is not what it expects, or was named or saved on Windows.

use std::path::Path;

use rc_node_guess::errors::paths::PathError;
use rc_node_guess::words::paths::with_backslashes;
use rc_node_guess::words::programs::ShellNeeds;
use rc_node_handler::{OutputStream, TaskContext};
use rc_node_model::task_types::checkpoint::CheckpointOptions;

use crate::handlers::command::inputs::files::WorkDirSnapshot;

/// Names the scripts of a command that were saved on Windows. A shell takes the CR for a part of each line's last word, and
/// may even succeed.
pub(crate) fn warn_of_line_ends(ctx: &TaskContext, argv: &[String], inputs: &WorkDirSnapshot) {
    if cfg!(windows) || inputs.files.is_empty() {
        return;
    }
    for name in ShellNeeds::of(argv).scripts {
        let has_cr = |text: &String| text.split('\n').next().is_some_and(|line| line.ends_with('\r'));
        if super::missing::input_texts(inputs, &[name.clone()].into()).iter().any(has_cr) {
            let text = format!(
                "rc-node: {name} has the line ends of Windows (CRLF), which this device misreads; convert it with `dos2unix`\n"
            );
            ctx.output(OutputStream::Stderr, text.as_bytes());
        }
    }
}

/// The hint for a failed command that names an input with the backslashes of Windows.
pub(crate) fn backslash_hint(argv: &[String], inputs: &WorkDirSnapshot) -> Option<String> {
    with_backslashes(argv).filter(|_| cfg!(unix)).find_map(|path| {
        let below = Some(path.trim_start_matches("./")).filter(|below| !below.is_empty())?;
        inputs
            .files
            .keys()
            .any(|file| file.ends_with(below))
            .then(|| format!("paths on this device have slashes: write {path}"))
    })
}

/// The hint for a failed command whose standard error names one of its paths.
pub(crate) fn hint(inputs: &WorkDirSnapshot, checkpoint: Option<&CheckpointOptions>, stderr: &str) -> Option<String> {
    let reports = |error: PathError, path: &Path| error.is_reported_in(stderr, path);

    if let Some(path) =
        checkpoint.filter(|it| it.is_file && reports(PathError::Missing, &it.dir)).map(|it| it.dir.display())
    {
        return Some(format!("--checkpoint {path} is a single file; for a directory, write --checkpoint {path}/"));
    }
    let mut data = inputs.data_paths.iter().filter(|_| inputs.volume.is_none());
    let path = data.find(|path| reports(PathError::ReadOnly, path))?;
    Some(format!("{} of --data cannot be changed, moved or removed; --in gives a copy", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::handlers::command::confinement::home::TaskDirs;
    use rc_node_model::task_types::command::CheckedCommand;

    #[test]
    fn a_hint_needs_an_error_about_the_checkpoint_or_the_data() {
        let dir = tempfile::tempdir().unwrap();
        let mut inputs = WorkDirSnapshot::new(TaskDirs::single(dir.path()), None, 0o022).unwrap();
        inputs.data_paths.extend([std::path::PathBuf::from("films")]);
        let command = CheckedCommand::read(&serde_json::json!({ "argv": ["a"], "checkpoint": "model.ckpt" })).unwrap();
        let hint_for = |stderr| hint(&inputs, command.checkpoint.as_ref(), stderr).unwrap_or_default();

        assert!(hint_for("sh: model.ckpt/step: No such file or directory").ends_with("--checkpoint model.ckpt/"));
        assert!(hint_for("rm: cannot remove 'films/a': Read-only file system").starts_with("films of --data"));
        assert_eq!(hint_for("rm: cannot remove 'other': Read-only file system"), "");
    }
}
