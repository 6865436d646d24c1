//! The questions of `setup`. Without a user, each has its default answer.

use crate::error::{CliError, ExitKind};
use crate::output::prose_for_stderr;
use std::collections::BTreeSet;
use std::io::{self, Write};

/// Each permission with its question and its first default. The last two matter only if commands run.
const PERMISSIONS: [(&str, &str, bool); 4] = [
    ("command", "May the cluster run commands here?", true),
    ("software", "May it download and install the software that commands ask for?", true),
    ("network_access", "May commands use the network if they ask for it?", false),
    ("serve", "May services run here, which keep running until you remove them?", false),
];

pub(super) fn asked_words() -> BTreeSet<String> {
    PERMISSIONS.iter().map(|(word, ..)| (*word).to_owned()).collect()
}

/// `system_packages` is `None` on a device that does not need them.
pub(super) fn show_defaults(name: &str, allowed: &BTreeSet<String>, system_packages: Option<bool>, at_boot: bool) {
    let word = |is_so| if is_so { "yes" } else { "no " };
    let mut asked =
        PERMISSIONS.map(|(name, question, _)| format!("  {}  {question}\n", word(allowed.contains(name)))).concat();
    if let Some(is_allowed) = system_packages {
        let answer = word(is_allowed && allowed.contains("software"));
        asked.push_str(&format!(
            "  {answer}  May commands use installed packages, while the sandbox is below level 2?\n"
        ));
    }
    super::say(&format!("settings for the device {name}:\n{asked}  {}  Start the node at every boot?", word(at_boot)));
}

/// The answer to the defaults.
pub(super) enum SetupAnswer {
    Accept,
    Change,
    /// The words or the ticket of a cluster.
    Words(String),
}

/// Asks on the terminal.
#[derive(Clone, Copy)]
pub(super) struct SetupQuestions {
    pub(super) asks: bool,
}

impl SetupQuestions {
    /// The default answer is empty. The end of the input is no answer.
    pub(super) fn line(self, question: &str) -> Result<String, CliError> {
        if !self.asks {
            return Ok(String::new());
        }
        drop(write!(io::stderr(), "{} ", prose_for_stderr(question, 0)));
        match io::stdin().lines().next() {
            Some(Ok(answer)) => Ok(answer.trim().to_owned()),
            _ => Err(CliError::new(ExitKind::Interrupted, "setup has not finished", "", "run it again")),
        }
    }

    pub(super) fn review(self, may_join: bool) -> Result<SetupAnswer, CliError> {
        let before = if may_join { "To join a cluster, type its three words. " } else { "" };
        loop {
            let answer = self.line(&format!("{before}Use these settings? [Y/n]"))?;
            match answer.to_lowercase().as_str() {
                "" | "y" | "yes" => return Ok(SetupAnswer::Accept),
                "n" | "no" => return Ok(SetupAnswer::Change),
                _ if may_join
                    && crate::command::shared::membership::joining::read(&answer)
                        .inspect_err(CliError::print)
                        .is_ok() =>
                {
                    return Ok(SetupAnswer::Words(answer));
                }
                _ => {}
            }
        }
    }

    pub(super) fn confirm(self, question: &str, default: bool) -> Result<bool, CliError> {
        loop {
            match self.line(&format!("{question} [{}]", if default { "Y/n" } else { "y/N" }))?.to_lowercase().as_str() {
                "" => return Ok(default),
                "y" | "yes" => return Ok(true),
                "n" | "no" => return Ok(false),
                _ => {}
            }
        }
    }

    /// The permissions that the owner wants. Permissions without a question stay.
    pub(super) fn permissions(self, saved: &BTreeSet<String>, is_first: bool) -> Result<BTreeSet<String>, CliError> {
        let mut wanted = saved - &asked_words();
        for (word, question, first_default) in PERMISSIONS {
            let default = if is_first && saved.is_empty() { first_default } else { saved.contains(word) };
            let is_relevant = first_default || default || wanted.contains("command");
            if is_relevant && self.confirm(question, default)? {
                wanted.insert(word.to_owned());
            }
        }
        Ok(wanted)
    }
}
