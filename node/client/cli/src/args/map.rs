//! The flags of `map` and `watch`.

use super::stored::{file_name, file_names};
use super::verbs::duration;
use super::{BackupFlag, CommandFlags, TaskFlags};
use clap::Args;
use rc_node_base::units::parse_size;
use rc_node_map::blocks::BLOCK_BYTES_MAX;
use serde::{Deserialize, Serialize};
use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

/// The flags that both have.
#[derive(Args, Debug, Default, Clone, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct EachFileFlags {
    /// Remove a file here, too, if the command has removed or moved it
    #[arg(long)]
    pub(crate) delete: bool,
    #[command(flatten)]
    pub(crate) files: CommandFlags,
    #[command(flatten)]
    pub(crate) backup: BackupFlag,
    #[command(flatten)]
    pub(crate) task: TaskFlags,
}

#[derive(Args, Debug, Default, Clone, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[command(after_help = "\
Examples:
  rc-node map --here './solve --config run.conf {}' cases/*.dat
  rc-node map --with ffmpeg 'ffmpeg -i {} {.}.mp4' *.avi
  rc-node map --resume 'convert {} -resize 800x small-{/}' photos/*.jpg
  rc-node map -N 50 'python3 label.py {}' photos/*.jpg
  rc-node map -r Music --include '*.flac' --to Opus --with ffmpeg 'ffmpeg -i {} {.}.opus'
  rc-node map --detach --name films --with ffmpeg 'ffmpeg -i {} {.}.mp4' *.avi
  rc-node map --detach -r nas:/srv/photos --to nas:/srv/small 'cwebp {} -o {.}.webp'
  find . -name '*.wav' -print0 | rc-node map -0 'flac {}'
  rc-node map './simulate --seed {1} --rate {2} > run-{1}-{2}.txt' ::: 1 2 3 ::: 0.1 0.5
  rc-node map --pipe --block 10M --recstart '>' -k ./search < genes.fasta > hits.txt
In the command, {} stands for a file, {.} for the same without its extension, {/} for its name, {//} \
for its directory, {/.} for its name without extension, and {#} for its number.
Each file goes to the device that works on it, with this directory (--here) or with only the other files that the \
command names. What the command writes \
comes back to the place where it would be if the command had run here. With --out, only the files that match come back, \
also from a command that failed.
DEVICE:/path names files that the owner of that device has granted with `--allow command,read_files,write_files \
--allowed-path`; that device sends them and writes the results. `rc-node jobs` lists each map as one job. To run one \
every night: rc-node schedule add NAME @daily -- rc-node map -r nas:/srv/photos …
Exits with the number of commands that failed, 101 if more than 100 did, 125 if rc-node failed.")]
pub(crate) struct MapArgs {
    /// Skip the files that earlier runs of this command in this directory have done, unless they, --in, --env or --with have changed or a result is gone
    #[arg(long)]
    pub(crate) resume: bool,
    /// Take the files below this directory, except hidden ones and those in a NAS's own directories; may be repeated
    #[arg(short, long, value_name = "DIR|DEVICE:/DIR")]
    #[serde(with = "file_names")]
    pub(crate) recursive: Vec<OsString>,
    /// With -r, take only files that match, e.g. '*.jpg' or '*.{jpg,png}'; a pattern with / is a path from DIR; may be repeated
    #[arg(long, value_name = "GLOB", requires = "recursive")]
    pub(crate) include: Vec<String>,
    /// With -r, leave out files and subdirectories that match, e.g. '*.part'; may be repeated
    #[arg(long, value_name = "GLOB", requires = "recursive")]
    pub(crate) exclude: Vec<String>,
    /// With -r, also take hidden files and directories, and a NAS's own directories such as @eaDir
    #[arg(long, requires = "recursive")]
    pub(crate) hidden: bool,
    /// Write the results to this directory, with the paths that they have below that of -r, or below the current one
    #[arg(long, value_name = "DIR|DEVICE:/DIR")]
    #[serde(with = "file_name")]
    pub(crate) to: Option<OsString>,
    /// Leave the job to the other devices, and print its id; `rc-node attach` shows it and writes the results
    #[arg(short, long)]
    pub(crate) detach: bool,
    /// Give at most N files to one command, as GNU parallel does: a word with {} is repeated for each, and {1}, {2.} or {-1} stand for one of them; with --pipe, N records
    #[arg(short = 'N', long, value_name = "N")]
    pub(crate) max_replace_args: Option<u16>,
    /// Run at most N commands at once [default: two for each task slot of the devices, more if they are very short]
    #[arg(short, long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=1_000))]
    pub(crate) jobs: Option<u16>,
    /// Print output in the order of the files, not as it comes
    #[arg(short, long)]
    pub(crate) keep_order: bool,
    /// The names on standard input end with a NUL character, as `find -print0` writes them
    #[arg(short = '0', long)]
    pub(crate) null: bool,
    /// Cut standard input, or one FILE, into blocks of whole lines, and give each to a command as its standard input
    #[arg(long, conflicts_with_all = ["recursive", "null", "stdin"])]
    pub(crate) pipe: bool,
    /// With --pipe, the length of a block; as in GNU parallel, k is 1000 and K is 1024 [default: 1M]
    #[arg(long, alias = "block-size", alias = "blocksize", value_name = "SIZE", requires = "pipe", value_parser = block_bytes)]
    pub(crate) block: Option<usize>,
    /// With --pipe, cut only before this text, e.g. '>'
    #[arg(long, value_name = "TEXT", requires = "pipe", allow_hyphen_values = true)]
    pub(crate) recstart: Option<String>,
    /// With --pipe, cut only after this text [default: without --recstart, the end of a line]
    #[arg(long, value_name = "TEXT", requires = "pipe", allow_hyphen_values = true)]
    pub(crate) recend: Option<String>,
    /// The number of lists after `:::` and `::::`.
    #[arg(skip)]
    pub(crate) lists: usize,
    #[command(flatten)]
    pub(crate) each: EachFileFlags,
    /// The shell command, in which {} stands for the file; with --script, its arguments
    #[arg(value_name = "CMD")]
    pub(crate) command: String,
    /// The files, or directories that --in '{}' sends; or lists of values: ::: VALUE… or :::: FILE [default: without -r, the lines of standard input]
    // Without `:::`, -0 is a flag.
    #[arg(value_name = "FILE|DEVICE:/FILE", allow_negative_numbers = std::env::args_os().any(|word| word == ":::"))]
    #[serde(with = "file_names")]
    pub(crate) names: Vec<OsString>,
}

fn block_bytes(text: &str) -> Result<usize, String> {
    let text = if text.ends_with(['K', 'M', 'G']) { format!("{text}i") } else { text.to_owned() };
    let bytes = parse_size(&text).ok().and_then(|bytes| usize::try_from(bytes).ok());
    bytes.filter(|bytes| (1..=BLOCK_BYTES_MAX).contains(bytes)).ok_or_else(|| "expected a size from 1 to 1G".to_owned())
}

#[derive(Args, Debug)]
#[command(after_help = "\
Examples:
  rc-node watch scans -- ocrmypdf {} done/{/}
  rc-node watch photos --recursive --include '*.jpg' -- convert {} {.}.webp
  rc-node watch inbox --existing -- 'wc -l < {} > counts/{/.}.txt'
A single quoted argument after -- is run by the shell. Every command may have the replacement strings of `map`, \
except {#}, and its results come back in the same way.
Create the directories for the results first. The command runs once for each file, even if it fails; to run it again, change or `touch` \
the file. Ctrl-C ends `watch`; when it is started again, it \
continues with the files that arrived in the meantime.")]
pub(crate) struct WatchArgs {
    /// The directory
    #[arg(value_name = "DIR")]
    pub(crate) dir: PathBuf,
    /// Also process the files that were there when `watch` started for the first time, and those that were done with another --in, --env or --with
    #[arg(long)]
    pub(crate) existing: bool,
    /// Watch its subdirectories, too
    #[arg(short, long)]
    pub(crate) recursive: bool,
    /// Take only files that match, e.g. '*.jpg' or '*.{jpg,png}'; a pattern with / is a path from DIR; may be repeated
    #[arg(long, value_name = "GLOB")]
    pub(crate) include: Vec<String>,
    /// Leave out files and subdirectories that match, e.g. '*.part'; may be repeated
    #[arg(long, value_name = "GLOB")]
    pub(crate) exclude: Vec<String>,
    /// A file is complete when it has not changed for this long, and no program is known to have it open for writing
    #[arg(long, value_name = "DURATION", default_value = "2s", value_parser = duration)]
    pub(crate) quiet: Duration,
    /// Work on at most N files at once [default: two for each task slot of the devices, at least 16]
    #[arg(short, long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=1_000))]
    pub(crate) jobs: Option<u16>,
    #[command(flatten)]
    pub(crate) each: EachFileFlags,
    /// The command and its arguments, in which {} stands for the file
    #[arg(value_name = "CMD", required_unless_present = "script", last = true)]
    pub(crate) argv: Vec<String>,
}
