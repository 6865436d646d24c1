//! Runs the pages of the cookbook and the tutorial: types their commands into a terminal on the first of three hosts, kills
//! a device while it runs a part of the job, and compares the screen with the page.
//!
//! `cookbook/PAGE.sh` has two functions, which run on the machine, in the user's directory: `inputs` makes the files that
//! the page starts from, and `check` does the same job without a cluster and compares the results. `DEVICES` is
//! the directory with the files of all hosts. With `RC_TEST_PHONES`, both workers are phones.

pub mod page;

use crate::testbed::host::USER_ID;
use crate::testbed::lan::{Lan, NAMES, note};
use crate::testbed::net::{Family, Link};
use crate::testbed::proxy::connect_first_host;
use page::{PageSession, PageStep};
use rc_rig::device::finish;
use rc_rig::screen::Screen;
use rc_rig::wait::until;
use rustix::process::{Pid, Signal, kill_process};
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

/// The longest wait for one command, which may download and install several hundred megabytes on a busy machine.
const PATIENCE: Duration = Duration::from_mins(15);
/// The downloads of the first node stay here between runs. The hosts do not see the home directories of the machine.
const SOFTWARE_CACHE: &str = "/var/cache/rc-node-cookbook";
/// The programs that only the first host has.
const HIDDEN: &str = "micromamba uv python* pytest* ff[mp]* convert* magick* make cc gcc* restic curl jq";
/// The shell of the terminal writes the exit code of each command to this file.
const EXIT_CODE: &str = "/tmp/exit-code";

/// The facts about a page that its reader does not need.
#[derive(Default)]
struct RecipeSetup {
    page: &'static str,
    /// The fault happens during the first command of the page that contains this text.
    during: Option<&'static str>,
    /// The fault happens after the first command of the page that contains this text.
    after: Option<&'static str>,
    /// The device on which a command line with this beginning runs first is killed.
    part: &'static str,
    /// A line for the user's shell that must succeed before the kill. Its input is the text on the screen.
    before_kill: Option<&'static str>,
    /// Instead of a kill, the first host is suspended until the others have done the job with this name.
    asleep_for: &'static str,
    /// Further flags for the first node, which otherwise only downloads, and for the others.
    flags: [&'static str; 2],
    /// A line that runs in the background of the terminal.
    background: Option<&'static str>,
    /// A regular expression for output that differs between runs, besides ids, durations, sizes and devices.
    varies: Option<&'static str>,
}

pub fn repository() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("a crate lies in the repository")
}

/// The text of a file of the repository. Unlike `include_str!`, this needs no build after an edit.
pub fn read(path: &str) -> String {
    fs::read_to_string(repository().join(path)).expect(path)
}

/// The host whose node has started this process, which may have a network namespace of its own.
fn host_of(lan: &Lan, mut process: Pid) -> Option<usize> {
    let inode = |path: String| fs::metadata(path).ok().map(|meta| meta.ino());
    loop {
        let own = inode(format!("/proc/{}/ns/net", process.as_raw_nonzero()))?;
        let host = (0..lan.hosts.len()).find(|host| inode(format!("/run/netns/{}", lan.net.host(*host))) == Some(own));
        if host.is_some() {
            return host;
        }
        let status = fs::read_to_string(format!("/proc/{}/status", process.as_raw_nonzero())).ok()?;
        process = Pid::from_raw(status.lines().find_map(|line| line.strip_prefix("PPid:"))?.trim().parse().ok()?)?;
    }
}

/// Stops a process of the LAN whose command line has this beginning, so that it cannot end before its device is killed.
/// Returns its host.
fn stop_part(lan: &Lan, beginning: &str) -> Option<usize> {
    let is_part = |process: &Pid| {
        let words = fs::read_to_string(format!("/proc/{}/cmdline", process.as_raw_nonzero())).unwrap_or_default();
        let (program, arguments) = words.split_once('\0').unwrap_or_default();
        let name = program.rsplit('/').next().unwrap_or_default();
        format!("{name} {}", arguments.replace('\0', " ")).starts_with(beginning)
    };
    let entries = fs::read_dir("/proc").expect("Linux").flatten();
    let processes = entries.filter_map(|entry| Pid::from_raw(entry.file_name().to_str()?.parse().ok()?));
    processes.filter(is_part).find_map(|process| {
        let host = host_of(lan, process)?;
        (kill_process(process, Signal::STOP).is_ok() && is_part(&process)).then_some(host)
    })
}

fn contents(screen: &Screen) -> String {
    screen.tmux(&["capture-pane", "-p", "-J", "-S", "-"])
}

impl RecipeSetup {
    /// Three devices that differ. Only the first has programs and reaches the package sources; it runs no commands.
    fn start(&self, lan: &mut Lan) {
        let has_phones = std::env::var_os("RC_TEST_PHONES").is_some();
        for host in 1..3 {
            if has_phones {
                lan.make_phone(host);
                lan.hosts[host].run("pkg install python ffmpeg imagemagick");
            } else {
                HIDDEN.split(' ').for_each(|program| lan.hosts[host].hide(program));
            }
        }
        lan.net.shape(2, Link { mbit: Some(200), ..Link::default() });
        lan.hosts[0].run_as_root(&format!("install -d -o {USER_ID} {SOFTWARE_CACHE}"));
        // Phones have no mDNS.
        let peers = [0, 1, 2].map(|host| format!("--peer {}:4001", lan.net.address(host))).join(" ");
        let meeting = if has_phones { format!("--listen 4001 {peers}") } else { String::new() };
        lan.start_cluster(|name| {
            let flags = match name {
                "attic" => format!("--allow software {}", self.flags[0]),
                "barn" => {
                    format!("--allow command,software,system_packages --max-concurrent-tasks 2 {}", self.flags[1])
                }
                _ => format!("--allow command,software,system_packages --max-concurrent-tasks 1 {}", self.flags[1]),
            };
            flags.split_whitespace().chain(meeting.split_whitespace()).map(str::to_owned).collect()
        });
        lan.hosts[0].run(&format!("ln -sT {SOFTWARE_CACHE} .local/share/rc-node/software-cache"));
    }

    /// Runs a function of the page's script.
    fn call(&self, function: &str, dir: &Path) {
        let script = repository().join(format!("tests/lan/cookbook/{}.sh", self.page));
        let mut bash = Command::new("bash");
        bash.args(["-euxo", "pipefail", "-c", &format!(". \"$0\"; {function}")]).arg(script).current_dir(dir);
        bash.env("REPOSITORY", repository()).env("DEVICES", dir.join("../../../.."));
        let said = finish(bash, b"");
        assert_eq!(said.code, 0, "{function} of {}.sh\n{}{}", self.page, said.out, said.err);
    }

    /// Waits until a device runs a part of the job, and kills its node.
    fn kill(&self, lan: &mut Lan, screen: &Screen, exit_code: impl Fn() -> Result<String, String>) {
        let has_not_failed = || assert!(exit_code().ok().is_none_or(|code| code == "0"), "{}", contents(screen));
        if let Some(line) = self.before_kill {
            until(line, PATIENCE, || {
                has_not_failed();
                let said = finish(lan.hosts[0].shell(&format!("sleep 0.3; {line}")), contents(screen).as_bytes());
                if said.code == 0 { Ok(()) } else { Err(format!("{said:?}")) }
            });
        }
        let (host, _) = until(self.part, PATIENCE, || {
            has_not_failed();
            stop_part(lan, self.part).ok_or("no device runs it".to_owned())
        });
        note(&format!("killing {}", NAMES[host]));
        if host == 0 {
            // The user's commands need this node: the present one ends first, and the node starts again for the next.
            until("the command ends", PATIENCE, &exit_code);
            lan.devices[0].kill();
            lan.start(&[0]);
        } else {
            lan.devices[host].kill();
        }
    }

    /// The number of the step at which the fault happens.
    fn faulty_step(&self, steps: &[PageStep]) -> Option<usize> {
        let text = self.during.or(self.after)?;
        steps.iter().position(|step| step.command.contains(text))
    }

    /// Types a command, and returns its output.
    fn enter(&self, lan: &mut Lan, screen: &Screen, step: &PageStep, has_fault: bool) -> String {
        let path = lan.hosts[0].path(EXIT_CODE);
        let exit_code = || {
            let text = fs::read_to_string(&path).unwrap_or_default();
            text.strip_suffix('\n').map(str::to_owned).ok_or("it has not ended".to_owned())
        };
        until("the shell is ready", PATIENCE, exit_code);
        fs::remove_file(&path).expect("it was read");
        screen.enter(&format!(r"printf '\e[H\e[2J\e[3J'; {}", step.command.replace("\\\n", "")));
        if has_fault && self.during.is_some() {
            self.kill(lan, screen, exit_code);
        }
        let (code, took) = until(&step.command, PATIENCE, exit_code);
        screen.until("the prompt", |lines| lines.last().is_some_and(|line| line.ends_with("here>")));
        let output = contents(screen).replace("here>", "");
        note(&format!("after {took:.0?}\n$ {}\n{output}", step.command));
        assert_eq!(code, "0", "the exit code of {}", step.command);
        if has_fault && !self.asleep_for.is_empty() {
            lan.freeze(0);
            until("the others end the job", PATIENCE, || {
                let job = lan.devices[1].get(&format!("/v1/batches/{}", self.asleep_for))?;
                assert_eq!(job["failed"], 0, "{job:#}");
                if job["completed"] == job["total"] { Ok(()) } else { Err(format!("{job:#}")) }
            });
            lan.thaw(0);
            lan.all_see_all();
        } else if has_fault && self.after.is_some() {
            self.kill(lan, screen, exit_code);
        }
        output
    }

    fn run(&self) {
        let session = PageSession::read(self.page);
        let mut lan = Lan::new(3, Family::Both);
        let screen = Screen::open(&lan.hosts[0].login());
        let mut proxy = connect_first_host(&mut lan);
        lan.hosts[0].run("mkdir job");
        // The path through `/proc` would confuse programs that resolve links.
        let dir = lan.dir.path().join("attic.files/home/user/job");
        session.files.iter().for_each(|(name, text)| fs::write(dir.join(name), text).expect("room"));
        self.call(&format!("inputs; chown -R {USER_ID}:{USER_ID} .."), &dir);
        self.start(&mut lan);

        screen.tmux(&["resize-window", "-x", "120"]);
        let background = self.background.map(|line| format!("{line} & ")).unwrap_or_default();
        // `inputs` may install programs for the user.
        screen.enter(&format!("cd job; PATH=~/.local/bin:$PATH; {background}PROMPT_COMMAND='echo $? >{EXIT_CODE}'"));
        let mut differing = Vec::new();
        for (number, step) in session.steps.iter().enumerate() {
            let output = self.enter(&mut lan, &screen, step, self.faulty_step(&session.steps) == Some(number));
            if std::env::var_os("UPDATE_PAGES").is_some() {
                step.record(self.page, &output);
            } else if !step.matches(&output, self.varies) {
                differing.push(&step.command);
            }
        }
        self.call("check", &dir);
        drop(proxy.stdin.take());
        proxy.wait().expect("it was a child");
        assert!(differing.is_empty(), "{}.md shows other output than the above for {differing:#?}", self.page);
    }
}

macro_rules! recipes {
    ($($name:ident: $page:literal { $($field:ident: $value:expr),* })*) => {
        $(
            #[test]
            #[ignore = "downloads software from conda-forge and PyPI"]
            fn $name() {
                RecipeSetup { page: $page, $($field: $value,)* ..RecipeSetup::default() }.run();
            }
        )*

        #[test]
        fn each_recipe_of_the_cookbook_is_short_and_is_run() {
            let pages = [$($page),*];
            let index = read("node/docs/guides/cookbook/cookbook.md");
            let linked = index.split("](").filter_map(|rest| Some(rest.split_once(".md)")?.0));
            let linked: Vec<_> = linked.filter(|page| page.starts_with("recipe-")).collect();
            assert_eq!(linked, pages.into_iter().filter(|page| *page != "tutorial").collect::<Vec<_>>());
            for setup in [$(RecipeSetup { page: $page, $($field: $value,)* ..RecipeSetup::default() }),*] {
                let steps = PageSession::read(setup.page).steps;
                assert!(steps.len() <= 10, "{} has {} commands", setup.page, steps.len());
                assert!(setup.faulty_step(&steps).is_some(), "{}: a device is killed or suspended", setup.page);
            }
        }
    };
}

recipes! {
    tutorial: "tutorial" {
        during: Some("sleep 20"),
        part: "sleep 20",
        before_kill: Some("grep '^begun on'"),
        varies: Some(r"SPEED .*|\w+ +worker +linux .*")
    }
    photos: "recipe-photos" { during: Some("rc-node map"), part: "magick photos/" }
    music: "recipe-music" { during: Some("rc-node map"), part: "ffmpeg -v error -i Music/", varies: Some(r"(barn, cellar|cellar, barn)") }
    overnight: "recipe-overnight" {
        after: Some("rc-node map"),
        asleep_for: "films",
        varies: Some(r"films: .*|\w+ \d+(, \w+ \d+)?$")
    }
    nas: "recipe-nas" {
        after: Some("rc-node map"),
        asleep_for: "small",
        flags: ["", "--allow read_files,write_files --allowed-path /home/user/share"],
        varies: Some(r"^done by .*|^limited by .*|^submitted .*")
    }
    video: "recipe-video" { during: Some("rc-node map"), part: "ffmpeg -v error -i piece" }
    speech: "recipe-speech" { during: Some("rc-node map"), part: "python transcribe.py" }
    project: "recipe-project" { during: Some("rc-node map"), part: "python -m pytest" }
    sweep: "recipe-sweep" { during: Some("batch results"), part: "python queue_sim.py" }
    training: "recipe-training" {
        during: Some("rc-node exec"),
        part: "python3 train.py",
        before_kill: Some("grep '^on .* after epoch' && rc-node show last | grep '^checkpoint .* on .*attic'"),
        varies: Some(r"epoch [1-9]\d*|0\.\d+")
    }
    backup: "recipe-backup" {
        during: Some("schedule run"),
        part: "restic -r",
        flags: ["--allow command,read_files,write_files --allowed-path /home/user/job", ""],
        background: Some("python3 ../receiver.py"),
        varies: Some(r"^\w{3} \d{4}-.*|; .* so far|snapshot \w{8} | in \d+:\d\d")
    }
    model: "recipe-model" {
        after: Some("curl "),
        part: "llama-server ",
        before_kill: Some("rc-node serve ls -o json | jq -e '.[0].ready_replicas == 2'"),
        flags: ["--forward llm", "--allow serve"],
        varies: Some("ready on .*")
    }
    notes: "recipe-notes" {
        after: Some("sleep 10"),
        part: "python3 notes.py",
        before_kill: Some("rc-node volume ls notes -o json | jq -e '.[0].devices | length == 3'"),
        flags: ["--forward notes", "--allow serve"]
    }
    dask: "recipe-dask" {
        during: Some("rc-node exec"),
        part: "python -m dask worker --contact-address tcp://worker2:",
        before_kill: Some("grep '^devices with a part'"),
        flags: ["--allow command,serve", "--allow serve"]
    }
    snakemake: "recipe-snakemake" { during: Some("snakemake --executor"), part: "magick photos/" }
}
