//! The flags of `schedule`.

use super::flow::SetFlags;
use super::task::{CommandFlags, TaskFlags};
use super::verbs::{OutputArgs, duration};
use clap::{Args, Subcommand};
use std::path::PathBuf;
use std::time::Duration;

#[derive(Args, Debug)]
#[command(after_help = "\
Examples:
  rc-node schedule add log @hourly --here -- sh -c 'date >> log.csv'
  rc-node schedule add backup '0 2 * * *' --in backup.sh -- sh backup.sh
  rc-node schedule add check 'every 15m' --type http_request -p url=http://nas.local/
  rc-node schedule ls
  rc-node schedule history backup
`rc-node help schedules` says what happens when devices are off, or a run takes too long.")]
pub(crate) struct ScheduleArgs {
    #[command(subcommand)]
    pub(crate) verb: ScheduleVerb,
}

#[derive(Subcommand, Debug)]
pub(crate) enum ScheduleVerb {
    /// Store a schedule, replacing one of the same name; prints the next five runs first
    #[command(after_help = "\
Examples:
  rc-node schedule add nightly '0 2 * * *' --in report.sh -- sh report.sh
  rc-node schedule add weekly @weekly --zone Europe/Berlin --template count --set size=9
  rc-node schedule add small @daily -- rc-node map -r nas:/srv/photos --to nas:/srv/small 'cwebp {} -o {.}.webp'
  rc-node schedule add update '30 3 * * sun' --all --in update.sh --dry-run -- sh update.sh
WHEN is a cron expression (minute, hour, day, month, weekday), @hourly, @daily, @weekly, @monthly, \
@yearly, 'every 15m' or 'at 2030-12-24 18:00'.")]
    Add(Box<ScheduleAddArgs>),
    /// List the schedules, with the next and the last run of each, and any trouble
    #[command(after_help = "Example:\n  rc-node schedule ls")]
    #[command(visible_alias = "list")]
    Ls {
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Show a schedule and its next five runs
    #[command(after_help = "Examples:\n  rc-node schedule show nightly\n  rc-node schedule show nightly -o json")]
    Show(ScheduleNamed),
    /// Submit nothing for this schedule until it is resumed
    #[command(after_help = "Example:\n  rc-node schedule pause nightly")]
    Pause {
        /// The schedule's name
        schedule: String,
    },
    /// Resume a paused schedule; runs that were due during the pause are not made up for
    #[command(after_help = "Example:\n  rc-node schedule resume nightly")]
    Resume {
        /// The schedule's name
        schedule: String,
    },
    /// Start an extra run now, and print the id of its task or batch; --overlap applies to it, too
    #[command(after_help = "Example:\n  rc-node schedule run nightly")]
    Run {
        /// The schedule's name
        schedule: String,
        /// Start it beside a run that is still going
        #[arg(long)]
        force: bool,
    },
    /// Delete a schedule; runs that were submitted keep going
    #[command(after_help = "Example:\n  rc-node schedule rm nightly")]
    Rm {
        /// The schedule's name
        schedule: String,
    },
    /// List the last 30 runs of a schedule, newest first
    #[command(
        after_help = "Examples:\n  rc-node schedule history nightly\n  rc-node logs $(rc-node schedule history nightly -o id | head -n 1)"
    )]
    History(ScheduleNamed),
}

#[derive(Args, Debug)]
pub(crate) struct ScheduleNamed {
    /// The schedule's name
    pub(crate) schedule: String,
    #[command(flatten)]
    pub(crate) output: OutputArgs,
}

#[derive(Args, Debug)]
pub(crate) struct ScheduleAddArgs {
    /// The schedule's name
    #[arg(value_name = "SCHEDULE")]
    pub(crate) schedule: String,
    /// When it runs, as one quoted argument: '0 2 * * *', @hourly, 'every 15m', 'every sat,sun at 8:00' or 'at 2030-12-24 18:00'
    #[arg(value_name = "WHEN")]
    pub(crate) when: String,
    /// The command, if it is `rc-node map`.
    #[arg(skip)]
    pub(crate) map: Option<Box<super::MapArgs>>,
    /// The time zone, e.g. Europe/Berlin [default: that of this device]
    #[arg(long, value_name = "ZONE", help_heading = "Schedule")]
    pub(crate) zone: Option<String>,
    /// If no device was online when a run was due: run once as soon as one is, or skip it
    #[arg(long, value_name = "WORD", value_parser = ["once", "skip"], ignore_case = true, default_value = "once", help_heading = "Schedule")]
    pub(crate) missed: String,
    /// If the previous run is still going: skip this one, queue it, or replace the previous one
    #[arg(long, value_name = "WORD", value_parser = ["skip", "queue", "replace"], ignore_case = true, default_value = "skip", help_heading = "Schedule")]
    pub(crate) overlap: String,
    /// A run is late if it has not ended this long after its due time, e.g. 2h [default: if it waits for 1h]
    #[arg(long, value_name = "DURATION", value_parser = duration, help_heading = "Schedule")]
    pub(crate) late: Option<Duration>,

    /// Run a task of this type instead of a command
    #[arg(long = "type", value_name = "TYPE", conflicts_with_all = ["argv", "flow", "template"], help_heading = "Work")]
    pub(crate) task_type: Option<String>,
    /// The task's input: JSON, @FILE, or - for standard input
    #[arg(
        long,
        value_name = "JSON|@FILE|-",
        allow_hyphen_values = true,
        requires = "task_type",
        help_heading = "Work"
    )]
    pub(crate) payload: Option<String>,
    /// Set a field of the task's input; may be repeated
    #[arg(short, long = "param", value_name = "KEY=VALUE", requires = "task_type", help_heading = "Work")]
    pub(crate) param: Vec<String>,
    /// Run the task in this JSON file; flags override its fields
    #[arg(long, value_name = "FILE", conflicts_with_all = ["argv", "flow", "template"], help_heading = "Work")]
    pub(crate) file: Option<PathBuf>,
    /// Run the flow in this file; - is standard input
    #[arg(long, value_name = "FILE", conflicts_with_all = ["argv", "template"], help_heading = "Work")]
    pub(crate) flow: Option<String>,
    /// Run this template; later changes to it do not count
    #[arg(long, value_name = "NAME", conflicts_with = "argv", help_heading = "Work")]
    pub(crate) template: Option<String>,
    #[command(flatten)]
    pub(crate) set: SetFlags,
    /// Run the command in a replica of this service, as `serve exec` does
    #[arg(long, value_name = "NAME", requires = "argv", conflicts_with = "here", help_heading = "Work")]
    pub(crate) service: Option<String>,
    /// Run it once on each suitable device, not only on the best one
    #[arg(long, conflicts_with_all = ["flow", "template", "here"], help_heading = "Work")]
    pub(crate) all: bool,

    #[command(flatten)]
    pub(crate) task: TaskFlags,
    #[command(flatten)]
    pub(crate) files: CommandFlags,
    /// The command and its arguments; options of rc-node stand before it
    #[arg(value_name = "CMD", last = true)]
    pub(crate) argv: Vec<String>,
}
