//! Describes a `map` for the lists of jobs and for notifications.

use crate::args::MapArgs;
use rc_node_model::map_job::MapJobRequest;
use rc_scheduler::shell_word;

/// The length of the command line that describes a job.
const TYPED_CHARS_MAX: usize = 400;

/// The command line for people. It may reach a chat, so it has neither the values of variables nor passwords.
pub(crate) fn typed_line(words: impl Iterator<Item = String>) -> String {
    let mut line = "rc-node".to_owned();
    let mut is_variable = false;
    for word in words.skip(1).skip_while(|word| word != "map") {
        let variable = if is_variable { Some(&word[..]) } else { word.strip_prefix("--env=") };
        let login = word.split_once("://").and_then(|(_, rest)| rest.split('/').next()?.rsplit_once('@'));
        let hidden = variable.and_then(|text| Some(text.split_once('=')?.1)).or(login.map(|(login, _)| login));
        let shown =
            hidden.and_then(|hidden| word.rsplit_once(hidden)).map(|(before, after)| format!("{before}...{after}"));

        line = format!("{line} {}", shell_word(shown.as_ref().unwrap_or(&word)));
        is_variable = word == "--env";
        if let Some((end, _)) = line.char_indices().nth(TYPED_CHARS_MAX) {
            return format!("{}…", &line[..end]);
        }
    }
    line
}

pub(super) fn request(args: &MapArgs, typed: String) -> MapJobRequest {
    MapJobRequest { name: args.each.task.name.clone(), description: Some(typed), agent: None, mends: None }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_typed_line_has_no_values_of_variables_and_no_passwords() {
        let line = |words: &str| typed_line(words.split('|').map(str::to_owned));
        assert_eq!(
            line("/bin/map|--data-dir|d|map|--env|A=x|--env=B=y|--env|C|--data|https://me:pw@host/a@b|x=1 {}|a b"),
            "rc-node map --env A=... --env=B=... --env C --data https://...@host/a@b 'x=1 {}' 'a b'"
        );
        assert_eq!(line(&format!("rc-node|map{}", "|ü".repeat(900))).chars().count(), TYPED_CHARS_MAX + 1);
    }
}
