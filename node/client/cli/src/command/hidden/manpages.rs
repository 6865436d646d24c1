//! `manpages`: writes a manual page for each command. Packages are made with it.

use crate::error::{CliError, ExitKind};
use crate::{grammar, manual};
use clap::Command;
use clap_mangen::Man;
use clap_mangen::roff::{Roff, roman};
use rc_node_manual::ManualText;
use std::fs;
use std::io;
use std::path::Path;

pub(crate) fn manpages(dir: &Path, pages: &dyn ManualText) -> Result<u8, CliError> {
    let mut command = manual::with_overview(grammar(), pages).disable_help_subcommand(true);
    command.build();
    let written = fs::create_dir_all(dir).and_then(|()| write(&command, dir));
    written.map_err(|error| CliError::file("write manual pages to", dir.display(), &error))?;
    Ok(ExitKind::Ok.code())
}

/// Writes the page of a command and those of its subcommands.
fn write(command: &Command, dir: &Path) -> io::Result<()> {
    let mut subcommands = command.get_subcommands().filter(|subcommand| !subcommand.is_hide_set()).peekable();
    let has_subcommands = subcommands.peek().is_some();
    for subcommand in subcommands {
        write(subcommand, dir)?;
    }

    let man = Man::new(command.clone()).source(concat!("rc-node ", env!("CARGO_PKG_VERSION")));
    let mut page = Vec::new();
    man.render_title(&mut page)?;
    man.render_name_section(&mut page)?;
    man.render_synopsis_section(&mut page)?;
    man.render_description_section(&mut page)?;
    man.render_options_section(&mut page)?;
    if has_subcommands {
        man.render_subcommands_section(&mut page)?;
    }

    if let Some(notes) = command.get_after_long_help().or_else(|| command.get_after_help()) {
        // `Man` would join all lines. Examples are indented and keep theirs; sentences fill the page.
        let mut section = Roff::default();
        section.control("SH", ["NOTES"]);
        for line in notes.to_string().lines() {
            section.control(if line.starts_with(' ') { "nf" } else { "fi" }, []).text([roman(line)]);
            section.control("br", []);
        }
        section.control("fi", []).to_writer(&mut page)?;
    }

    fs::write(dir.join(man.get_filename()), page)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_command_has_a_page_with_its_examples() {
        let dir = tempfile::tempdir().expect("room");
        manpages(dir.path(), &rc_node_manual::CheckoutManual).expect("it is written");
        let page = |name: &str| fs::read_to_string(dir.path().join(name)).expect("a page");
        assert!(page("rc-node.1").contains("joining"), "{}", page("rc-node.1"));
        let exec = page("rc-node-exec.1");
        assert!(exec.contains("\\-\\-arch"), "{exec}");
        assert!(exec.contains("\n  rc\\-node exec \\-\\- uname \\-a\n"), "{exec}");
        assert!(dir.path().join("rc-node-batch-submit.1").is_file());
        assert!(!dir.path().join("rc-node-embedded.1").exists());
    }
}
