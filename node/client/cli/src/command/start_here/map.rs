//! `map`: runs a shell command for each of many files, on all devices, as if it ran here.

use crate::args::MapArgs;
use crate::error::CliError;
use crate::map::{as_internal_error, map_here, remote, typed_line, value_lists};
use crate::session::NodePaths;
use std::collections::HashSet;
use std::path::Path;

pub(crate) async fn map(paths: &NodePaths, mut args: MapArgs) -> Result<u8, CliError> {
    value_lists::separate(&mut args)?;
    let typed = typed_line(std::env::args_os().map(|word| word.to_string_lossy().into_owned()));
    if let Some(remote) = remote::RemoteMap::of(&args, &typed)? {
        return remote.run(paths).await.map_err(as_internal_error);
    }

    let done = map_here(paths, &args, typed).await;
    if done.as_ref().is_ok_and(|failed| *failed > 0)
        && let Some(line) = with_recursion(&args)
    {
        paths.user.notice(&format!("rc-node: for the files in a directory, run: {line}"));
    }
    done
}

/// The typed line with `-r` before each directory; `None` unless it names only directories, and does not send them whole.
fn with_recursion(args: &MapArgs) -> Option<String> {
    let files = &args.each.files;
    let sends_own = files.ins.iter().chain(&files.data).any(|text| text.as_encoded_bytes().contains(&b'{'));
    let dirs: HashSet<_> = args.names.iter().filter(|name| Path::new(name).is_dir()).collect();
    if dirs.len() < args.names.len().max(1) || sends_own || args.lists > 0 {
        return None;
    }

    let words = std::env::args_os().skip(1).filter(|word| word != ":::").map(|word| {
        format!(
            " {}{}",
            if dirs.contains(&word) { "-r " } else { "" },
            rc_scheduler::shell_word(&word.to_string_lossy())
        )
    });
    Some(format!("rc-node{}", words.collect::<String>()))
}
