//! The words of Slurm, Docker, kubectl, pueue and GNU parallel, and what does the same here. The table only words
//! errors: a line that works never gets here.

/// The place of a word that stands instead of a verb.
const TOP: &[&str] = &[""];
/// The verbs that have the flags of a command.
const COMMANDS: &[&str] = &["submit", "plan", "exec", "map", "watch", "batch submit", "schedule add", "serve add"];
const ONE_COMMAND: &[&str] = &["submit", "plan", "exec"];
const LISTS: &[&str] = &["ps", "jobs"];
const PEERS: &[&str] = &["peers"];

/// Stands for any word that is no flag.
pub(super) const OPERAND: &str = "OPERAND";

/// The verbs after which the words are typed, the words, and the advice. The first row that matches counts.
#[rustfmt::skip]
const HABITS: &[(&[&str], &str, &str)] = &[
    (TOP, "sbatch qsub add enqueue create", "`rc-node submit PROGRAM ARGS` queues a command"),
    (TOP, "srun salloc ssh shell", "`rc-node exec --only-devices DEVICE -- CMD` runs a command there; -t gives it a terminal"),
    (TOP, "parallel xargs", "`rc-node map 'gzip -k {}' *.txt` runs a command for each file"),
    (TOP, "apply compose", "`rc-node flow run FILE` runs several steps, `rc-node serve add NAME -- CMD` keeps a program running"),
    (TOP, "list ls get", "`rc-node ps` lists tasks, `rc-node peers` lists devices, `rc-node show ID` shows a task"),
    (TOP, "tasks queue squeue qstat sacct pods container", "`rc-node ps` lists tasks"),
    (TOP, "top", "`rc-node ps --watch` and `rc-node peers --watch` show changes"),
    (TOP, "node nodes device devices members hosts workers sinfo", "`rc-node peers` lists devices"),
    (TOP, "cluster cluster-info", "`rc-node peers` lists devices, `rc-node status` shows this one"),
    (TOP, "info describe inspect scontrol", "`rc-node show ID` shows a task, `rc-node peers DEVICE` a device"),
    (TOP, "up daemon", "`rc-node start` starts a node on this device"),
    (TOP, "down shutdown", "`rc-node stop` stops the node on this device"),
    (TOP, "kill scancel qdel", "`rc-node cancel ID` cancels a task"),
    (TOP, "clean prune", "ended tasks leave `ps` by themselves after seven days; `rc-node rm ID` removes their files sooner"),
    (TOP, "delete remove", "`rc-node cancel ID` cancels a task, `rc-node rm ID` removes the files of an ended one"),
    (TOP, "log", "`rc-node logs ID` prints a task's output, and `rc-node logs --node` the node's log"),
    (TOP, "tail follow", "`rc-node logs -f ID` follows a task's output"),
    (TOP, "output", "`rc-node result ID` or `rc-node logs ID`"),
    (TOP, "cp", "a command's files go when it ends: --in and --here send them, `rc-node result ID --out DIR` fetches them, --volume keeps them"),
    (TOP, "rerun requeue", "`rc-node retry ID` retries a task"),
    (TOP, "pause", "`rc-node policy pause` pauses this device, `rc-node peers pause DEVICE` another one"),
    (TOP, "resume unpause", "`rc-node policy resume` resumes this device, `rc-node peers resume DEVICE` another one"),
    (TOP, "drain cordon", "`rc-node peers drain DEVICE`"),
    (TOP, "uncordon", "`rc-node peers undrain DEVICE`"),
    (TOP, "port-forward", "`rc-node forward NAME` opens a port that leads to a service"),
    (TOP, "cron", "`rc-node schedule` runs tasks at certain times"),
    (TOP, "version", "`rc-node --version`"),
    (TOP, "update upgrade", "`rc-node help upgrading` says how to update a device"),
    (TOP, "install pull", "a command names its software: `rc-node exec --with PACKAGE -- CMD`, or --with image:NAME"),
    (TOP, "images", "`rc-node software ls` lists packages and images"),

    (PEERS, "add join invite new create", "`rc-node invite` shows the words with which another device joins"),
    (PEERS, "rm remove delete del kick", "`rc-node peers forget DEVICE` removes a device that is gone; `rc-node leave` takes this one out"),
    (PEERS, "show info describe inspect get status", "`rc-node peers DEVICE` shows a device, `rc-node peers` lists all"),
    (PEERS, "cordon disable", "`rc-node peers drain DEVICE` lets its tasks end, and gives it no new ones"),
    (PEERS, "uncordon enable", "`rc-node peers undrain DEVICE` ends a drain, `rc-node peers resume DEVICE` a pause"),
    (PEERS, "rename", "run `rc-node name NAME` on that device"),
    (PEERS, "label tag", "run `rc-node config set tags TAG` on that device"),
    (PEERS, "ping", "`rc-node peers -o wide` shows latencies, `rc-node doctor` why a device is not seen"),
    (PEERS, "top", "`rc-node peers --watch` shows the load as it changes"),
    (PEERS, "-a -A --all -l --long -v --verbose -N --wide --show-labels", "`rc-node peers` lists all devices, `rc-node peers -o wide` with all columns"),
    (&["peers pause"], "--suspend", "run `rc-node policy pause --suspend` on that device"),
    (&["peers pause"], "--for --duration", "`rc-node peers pause DEVICE 2h`"),

    (COMMANDS, "--on --host --node --nodelist -w -S --sshlogin", "--only-devices DEVICE chooses the devices"),
    (COMMANDS, "-x --exclude", "--exclude-devices DEVICE leaves devices out"),
    (COMMANDS, "-p --partition --constraint -C --selector --queue -q -g", "--tag TAG chooses the devices with that tag"),
    (COMMANDS, "-J --job-name", "--name NAME"),
    (COMMANDS, "-c --cpus --cpus-per-task --cpu", "--cores N reserves CPU cores"),
    (COMMANDS, "-m --mem --mem-per-cpu --memfree", "--memory SIZE reserves memory, --memory-limit SIZE limits it"),
    (COMMANDS, "-G --gpus --gres", "--gpu requires a GPU"),
    (COMMANDS, "-t --time --time-limit", "--timeout DURATION limits the time, e.g. --timeout 10m"),
    (COMMANDS, "--export", "--env NAME=VALUE sets a variable"),
    (COMMANDS, "-D --chdir --workdir --wd --working-directory", "--here runs the command in a copy of this directory, --cwd DIR in a part of it"),
    (COMMANDS, "-v --mount --transfer --transferfile --basefile --return --trc", "--here sends this directory and brings back its changes; --in PATH and --out GLOB move less"),
    (COMMANDS, "--image --container-image", "--with image:NAME runs the command in a container image"),
    (COMMANDS, "--network --net", "--allow-network lets the command use the network"),
    (COMMANDS, "--retries --requeue --restart", "--max-retries N"),
    (COMMANDS, "--nice --qos", "--priority WORD, e.g. low or high"),
    (COMMANDS, "--rm --cleanup --parsable --print-task-id", "leave it out: rc-node does that by itself"),
    (COMMANDS, "--mail-type --mail-user", "`rc-node notify add` sends a message when a job fails"),
    (ONE_COMMAND, "-a --array -n --ntasks", "`rc-node batch submit --array 1-10 --in job.sh -- ./job.sh {}` runs a script for each number, which it gets as $1"),
    (ONE_COMMAND, "-N --nodes", "`rc-node exec --all -- CMD` runs a command once on each device"),
    (ONE_COMMAND, "--dependency --depends-on", "`rc-node submit --after ID -- CMD` runs a command after another one"),
    (ONE_COMMAND, "--wrap", "quote the line: `rc-node submit 'du -sh . | cut -f1'`"),
    (ONE_COMMAND, "-o --output --error", "the cluster keeps a command's output, and `rc-node logs ID` prints it"),
    (ONE_COMMAND, "-W -f --follow --attach", "`rc-node submit --wait -- CMD` shows the output; --file FILE reads a task as JSON"),
    (ONE_COMMAND, "--begin --delay --at", "`rc-node schedule add` runs a command at certain times"),
    (ONE_COMMAND, "--pty", "-t gives the command a terminal"),
    (ONE_COMMAND, "--publish --port", "`rc-node serve add NAME --port 8000 -- CMD` keeps a server running"),
    (&["run"], "--rm -i -t -d -e -v -p --image", "`run` starts a node; `rc-node exec --with image:NAME -- CMD` runs a command in an image"),

    (&["map"], "-n --max-args -X", "-N COUNT gives several files to one command"),
    (&["map"], "-P --max-procs", "--jobs N"),
    (&["map"], "-a --arg-file", "`rc-node map 'gzip -k {}' :::: FILE` reads the values from a file"),
    (&["map"], "--bar --eta --progress", "leave it out: a terminal shows the progress"),
    (&["map"], "--joblog --results --resume-failed", "--resume skips the files that are done; `rc-node show NAME` shows a job"),
    (&["map"], "--colsep --header", "`rc-node batch submit --csv FILE -- CMD {COLUMN}` runs a command for each row"),

    (LISTS, "-q --quiet", "-o id prints only ids"),
    (PEERS, "-q --quiet --format", "-o id prints only ids, -o json everything"),
    (LISTS, "-l --long --format --no-trunc", "-o wide prints all columns, -o json everything"),
    (LISTS, "-f --filter -t --state --states", "`rc-node ps --status running`; --type and --device also select tasks"),
    (LISTS, "-u --user --me", "`rc-node ps -o wide` shows who has submitted each task"),
    (&["ps"], "-n --last", "--limit N"),
    (&["ps", "jobs", "status"], "OPERAND -j --job", "`rc-node show ID` shows a task or a job, `rc-node peers DEVICE` a device"),
    (&["logs"], "--tail -n --lines -l", "`rc-node logs ID | tail -n 20` prints the last lines"),
    (&["cancel"], "--all -a -A -u --user --me", "`for status in pending retrying queued assigned running; do rc-node ps --status $status -o id; done | xargs -r rc-node cancel`"),
    (&["stop"], OPERAND, "`stop` stops the node; `rc-node cancel ID` cancels a task"),
    (&["start", "restart"], OPERAND, "this command is for the node; `rc-node retry ID` retries a task"),

    (&["software"], "install", "a command names its software: `rc-node exec --all --with PACKAGE -- true`"),
    (&["software"], "list", "`rc-node software ls`"),
    (&["software"], "show", "`rc-node software ls ID`"),
    (&["blob"], "rm", "a blob that no task uses is deleted by itself: `rc-node help storage`"),
    (&["flow"], "cancel", "a flow is also a batch: `rc-node cancel ID`"),
    (&["flow"], "retry retry-failed", "a flow is also a batch: `rc-node retry ID`"),
    (&["flow"], "submit", "`rc-node flow run FILE`"),
    (&["batch"], "run", "`rc-node batch submit FILE`"),
    (&["batch"], "retry", "`rc-node retry ID`"),
    (&["batch"], "wait", "`rc-node wait ID`"),
    (&["serve"], "rollback", "`rc-node volume restore` returns to a snapshot and its revision"),
    (&["serve"], "status", "`rc-node serve show NAME` shows a service, `rc-node service status` this device's node"),
    (&["task"], "list ls", "`rc-node task types` lists task types, `rc-node ps` lists tasks"),
];

/// The advice for a word that `verb` does not take.
pub(crate) fn advice(verb: &str, word: &str) -> Option<&'static str> {
    let mut rows = HABITS.iter().filter(|(verbs, ..)| verbs.contains(&verb));
    rows.find(|(_, words, _)| words.split(' ').any(|known| known == word)).map(|(.., advice)| *advice)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::typed_line::TypedLine;
    use clap::Command;

    fn has_flag(verb: &Command, flag: &str) -> bool {
        verb.get_arguments().any(|arg| {
            arg.get_long().is_some_and(|long| flag == format!("--{long}"))
                || arg.get_short().is_some_and(|short| flag == format!("-{short}"))
        })
    }

    fn words_of(text: &str) -> Vec<String> {
        text.split_whitespace().map(|word| word.trim_end_matches([',', ';']).to_owned()).collect()
    }

    #[test]
    fn a_row_is_about_words_that_its_verbs_lack() {
        let grammar = crate::grammar();
        for (names, words, _) in HABITS {
            let lines = Vec::from_iter(names.iter().map(|name| TypedLine::read(&grammar, &words_of(name))));
            assert!(lines.iter().all(|line| line.operand.is_none()), "{names:?}");

            for word in words.split(' ') {
                let lacks =
                    |line: &TypedLine<'_>| !has_flag(line.verb, word) && line.verb.find_subcommand(word).is_none();
                assert!(lines.iter().any(lacks), "{names:?} {word}");
            }
        }
    }

    #[test]
    fn the_advice_names_verbs_and_flags_that_exist() {
        let grammar = crate::grammar();
        for (names, _, advice) in HABITS {
            for command in advice.split('`').filter_map(|part| part.strip_prefix("rc-node ")) {
                let words = words_of(command.split(['|', '\'', '$']).next().unwrap());
                let TypedLine { verb_name, verb, .. } = TypedLine::read(&grammar, &words);
                assert!(!verb_name.is_empty() || ["help", "--version"].contains(&words[0].as_str()), "{command}");

                let mut flags = words.iter().skip(1).filter(|word| word.starts_with('-') && *word != "--");
                assert!(flags.all(|flag| has_flag(verb, flag)), "{command}");
            }

            if advice.starts_with('-') {
                let verb = TypedLine::read(&grammar, &words_of(names[0])).verb;
                let prose = words_of(advice.split('`').next().unwrap());
                assert!(prose.iter().all(|word| !word.starts_with('-') || has_flag(verb, word)), "{advice}");
            }
        }
    }
}
