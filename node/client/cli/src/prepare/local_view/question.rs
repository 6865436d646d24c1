//! Asks the user whether a job may read a private path.

use std::path::Path;
use std::time::{Duration, Instant};

use rc_node_base::units::show_size;
use rc_node_model::command::local_view::WantedPath;

use crate::dialog::typed_line;
use crate::progress::{OpenQuestion, ProgressReporter};

/// The size of a directory is counted for at most this time.
const COUNTING_TIME_MAX: Duration = Duration::from_secs(1);
/// The pause between two looks for another question.
const LOOK_PERIOD: Duration = Duration::from_millis(20);

/// The user's answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum GrantAnswer {
    ThisTime,
    Always,
    No,
}

impl GrantAnswer {
    fn of(line: &str) -> Self {
        match line.trim().to_ascii_lowercase().as_str() {
            "y" | "yes" => Self::ThisTime,
            "a" | "always" => Self::Always,
            _ => Self::No,
        }
    }
}

/// Asks for `grant`. Another question, such as that after Ctrl-C, goes first, and this one is repeated after it.
pub(super) async fn ask(wanted: &WantedPath, grant: &Path) -> GrantAnswer {
    let WantedPath { shown, grant_word, .. } = wanted;
    let question = format!(
        "rc-node: the command wants {shown}. Let it read {grant_word} ({})? [y]es, this time; [a]lways; [N]o",
        size_of(grant)
    );

    loop {
        until_open_questions(|count| count == 0).await;
        let _open = OpenQuestion::begin();
        ProgressReporter::stderr().notice(&question);

        tokio::select! {
            biased;
            () = until_open_questions(|count| count > 1) => {}
            line = typed_line() => return GrantAnswer::of(&line.unwrap_or_default()),
        }
    }
}

async fn until_open_questions(is_reached: impl Fn(usize) -> bool) {
    while !is_reached(OpenQuestion::count()) {
        tokio::time::sleep(LOOK_PERIOD).await;
    }
}

/// The size of a file or a directory, for people.
fn size_of(path: &Path) -> String {
    let began = Instant::now();
    let mut bytes = 0;
    let mut open = vec![path.to_owned()];
    while let Some(path) = open.pop() {
        if began.elapsed() > COUNTING_TIME_MAX {
            return format!("more than {}", show_size(bytes));
        }
        match path.symlink_metadata() {
            Ok(about) if about.is_dir() => {
                open.extend(path.read_dir().into_iter().flatten().flatten().map(|entry| entry.path()))
            }
            Ok(about) => bytes += about.len(),
            Err(_) => {}
        }
    }
    show_size(bytes)
}
