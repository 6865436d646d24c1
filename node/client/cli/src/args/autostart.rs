//! The flags of `service`. Does not know the options of a node: it repeats those that were typed.

use super::verbs::OutputArgs;
use clap::parser::ValueSource;
use clap::{ArgMatches, Args, Command, Error, FromArgMatches, Subcommand};
use rc_node_config::SettingsLayer;

#[derive(Args, Debug)]
#[command(after_help = "\
Examples:
  rc-node service install --name attic --allow command
  rc-node service status
  rc-node service logs -f
  rc-node service restart
  rc-node service remove")]
pub(crate) struct AutostartArgs {
    #[command(subcommand)]
    pub(crate) verb: AutostartVerb,
}

#[derive(Subcommand, Debug)]
pub(crate) enum AutostartVerb {
    /// Start a node now and at every boot or login, with the given options of `rc-node run`
    #[command(after_help = "\
Examples:
  rc-node service install --name attic --tag nas --allow command
  sudo rc-node service install --allow command   starts without a login, runs as your own user
It succeeds when the node answers. `rc-node config set` changes one setting later; installing again replaces all options. If you have edited the service's file, add --force to replace it.")]
    Install(Box<InstallArgs>),
    /// Restart the service's node, after an update or a change of its settings
    #[command(after_help = "Example:\n  rc-node service restart")]
    Restart {
        #[command(flatten)]
        whose: UnitScope,
    },
    /// Show whether the service runs, and how it starts the node; exits with 1 if it does not run
    #[command(after_help = "Examples:\n  rc-node service status\n  rc-node service status -o json")]
    Status {
        #[command(flatten)]
        whose: UnitScope,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Print the log of the service's node
    #[command(after_help = "Examples:\n  rc-node service logs\n  rc-node service logs -f")]
    Logs {
        #[command(flatten)]
        whose: UnitScope,
        /// Print new lines as they come, until Ctrl-C
        #[arg(short, long)]
        follow: bool,
        /// Begin with this many earlier lines
        #[arg(short = 'n', long, default_value_t = 100, value_name = "N")]
        lines: u32,
    },
    /// Stop the service's node and remove what `install` made; the node's data stays
    #[command(after_help = "Example:\n  rc-node service remove")]
    Remove {
        #[command(flatten)]
        whose: UnitScope,
        /// Remove the service's file even if it was edited
        #[arg(long)]
        force: bool,
    },
}

/// Selects the system's services or this user's.
#[derive(Args, Clone, Copy, Debug, Default)]
pub(crate) struct UnitScope {
    /// Use the system's service, which runs without a login [default for root]
    #[arg(long, conflicts_with = "user")]
    pub(crate) system: bool,
    /// Use your own service, which may start only when you log in [default for other users]
    #[arg(long)]
    pub(crate) user: bool,
}

#[derive(Args, Debug, Default)]
pub(crate) struct InstallArgs {
    #[command(flatten)]
    pub(crate) whose: UnitScope,
    /// Replace the service's file even if it was edited
    #[arg(long)]
    pub(crate) force: bool,
    #[command(flatten)]
    pub(crate) run: RunArgs,
}

/// The options of `rc-node run`, and the words that repeat them.
#[derive(Clone, Debug, Default)]
pub(crate) struct RunArgs {
    pub(crate) layer: SettingsLayer,
    pub(crate) words: Vec<String>,
}

impl RunArgs {
    /// Adds the `lower` options that these lack.
    pub(crate) fn over(self, mut lower: Self) -> Self {
        let is_same = |a: &str, b: &str| a.split('=').next() == b.split('=').next() && !a.starts_with("--policy=");
        lower.words.retain(|word| !self.words.iter().any(|own| is_same(own, word)));
        Self { layer: self.layer.over(lower.layer), words: [lower.words, self.words].concat() }
    }
}

impl Args for RunArgs {
    fn augment_args(command: Command) -> Command {
        SettingsLayer::augment_args(command)
    }

    fn augment_args_for_update(command: Command) -> Command {
        SettingsLayer::augment_args_for_update(command)
    }
}

impl FromArgMatches for RunArgs {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, Error> {
        Ok(Self { layer: SettingsLayer::from_arg_matches(matches)?, words: typed(matches) })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}

/// The options that were typed, each as one word.
fn typed(matches: &ArgMatches) -> Vec<String> {
    let mut words = Vec::new();
    for option in SettingsLayer::augment_args(Command::new("run")).get_arguments() {
        let (id, Some(name)) = (option.get_id().as_str(), option.get_long()) else { continue };
        if matches.value_source(id) != Some(ValueSource::CommandLine) {
            continue;
        }
        let is_switch = option.get_num_args().is_some_and(|values| values.max_values() == 0);
        // All values are text, so none is changed here.
        let word = |value: &std::ffi::OsStr| {
            if is_switch { format!("--{name}") } else { format!("--{name}={}", value.to_string_lossy()) }
        };
        words.extend(matches.get_raw(id).into_iter().flatten().map(word));
    }
    words
}

#[cfg(test)]
mod tests {
    use crate::command::{CliArgs, CliVerb};
    use clap::{CommandFactory, Parser};

    use super::*;

    fn install(words: &[&str]) -> RunArgs {
        let words = ["rc-node", "service", "install"].iter().chain(words);
        match CliArgs::try_parse_from(words).expect("it is accepted").verb {
            Some(CliVerb::Service(AutostartArgs { verb: AutostartVerb::Install(args) })) => args.run,
            other => panic!("{other:?}"),
        }
    }

    fn run(words: &[String]) -> SettingsLayer {
        let words = ["rc-node", "run"].into_iter().chain(words.iter().map(String::as_str));
        match CliArgs::try_parse_from(words).expect("it is accepted").verb {
            Some(CliVerb::Run(args)) => args.layer,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn the_node_gets_what_was_typed() {
        let typed = install(&[
            "--tag",
            "nas,ssd",
            "--force",
            "--name",
            "my attic",
            "--no-mdns",
            "--tag=usb",
            "--policy",
            "cpu.max=50",
        ]);
        let expected = ["--name=my attic", "--tag=nas", "--tag=ssd", "--tag=usb", "--no-mdns", "--policy=cpu.max=50"];
        assert_eq!(typed.words, expected);
        assert_eq!(run(&typed.words), typed.layer);
        assert_eq!(install(&[]).words, Vec::<String>::new());
    }

    #[test]
    fn every_option_of_a_node_is_repeated() {
        let command = CliArgs::command();
        let options = command.find_subcommand("run").expect("a verb").get_arguments();
        let mut seen = 0;
        for option in options.filter(|option| !option.is_global_set()) {
            let name = format!("--{}", option.get_long().expect("an option"));
            if name == "--help" {
                continue;
            }
            let is_switch = option.get_num_args().is_some_and(|values| values.max_values() == 0);
            let words = if is_switch { vec![&*name] } else { vec![&*name, "7"] };
            let typed = install(&words);
            assert_eq!(typed.words, [words.join("=")]);
            assert_eq!(run(&typed.words), typed.layer, "{name}");
            seen += 1;
        }
        assert!(seen > 20, "only {seen}");
    }
}
