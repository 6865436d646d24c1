//! Recognises that a command has failed because one of its files is not where, or what, it expects. Each hint names the
//! spelling that gives the command the layout that it had in 0.2.0.

use std::path::Path;

use rc_node_guess::errors::paths::PathError;
use rc_node_guess::words::paths::with_backslashes;
use rc_node_guess::words::programs::ShellNeeds;
use rc_node_handler::{OutputStream, TaskContext};
use rc_node_model::task_types::checkpoint::CheckpointOptions;

use crate::handlers::command::inputs::files::WorkDirSnapshot;

/// Most inputs that are searched for in the errors.
const INPUTS_MAX: usize = 256;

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
    if let Some(path) = data.find(|path| reports(PathError::ReadOnly, path)) {
        return Some(format!("{} of --data cannot be changed, moved or removed; --in gives a copy", path.display()));
    }

    // In a folder, every file is where the user has it.
    let mut paths =
        inputs.data_paths.iter().chain(inputs.files.keys()).take(INPUTS_MAX).filter(|_| inputs.folder.is_none());
    paths.find_map(|path| {
        let name = Path::new(path.file_name()?);
        let shown = path.display();
        let tmp_dirs = [Path::new("/tmp"), Path::new("/rc-node/tmp"), &inputs.dirs.tmp];
        if tmp_dirs.iter().any(|dir| reports(PathError::Missing, &dir.join(path)))
            || reports(PathError::SymbolicLink, path)
        {
            let spelling = "use its relative path, or begin with `export HOME=$PWD TMPDIR=$PWD`";
            Some(format!("{shown} is in the work directory, which is neither ~ nor /tmp; {spelling}"))
        } else if name != path
            && reports(PathError::Missing, name)
            && inputs.files.get(path).is_none_or(|it| it.in_tree.is_none())
        {
            Some(format!("the input is at {shown}; for its short name, send it as {shown}:{}", name.display()))
        } else {
            None
        }
    })
}
