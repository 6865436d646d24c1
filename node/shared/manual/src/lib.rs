//! The table of contents of the manual, and the layout of a page in a terminal. The text is in `rc-node-pages`, so that
//! an edit of a page compiles neither the command line nor the server.

#![forbid(unsafe_code)]

mod layout;
mod search;
mod terminal;

pub use search::{ManualHit, search, section_text};
pub use terminal::to_terminal;

/// A page of the manual.
pub struct ManualPage {
    /// The name of its file, without the ending.
    pub topic: &'static str,
    /// The part of the manual that lists it; empty for the index.
    pub section: &'static str,
    /// The folder of its file, below `node/docs`.
    pub folder: &'static str,
    /// Its contents in a few words; empty if the title says enough.
    pub summary: &'static str,
}

impl ManualPage {
    /// The page with this topic.
    pub fn find(topic: &str) -> Option<&'static Self> {
        PAGES.iter().find(|page| page.topic == topic)
    }

    /// The page of the reference that continues this guide.
    pub fn details(&self) -> Option<&'static Self> {
        PAGES.iter().find(|page| page.topic.strip_suffix("-details") == Some(self.topic))
    }

    /// The path of its file, below `node/docs`.
    pub fn path(&self) -> String {
        format!("{}/{}.md", self.folder, self.topic)
    }
}

/// The anchor that a heading has on GitHub.
pub fn anchor(heading: &str) -> String {
    heading.to_lowercase().replace(|c: char| !c.is_alphanumeric() && !" _-".contains(c), "").replace(' ', "-")
}

/// Supplies the text of the pages.
pub trait ManualText: Sync {
    /// The source of a page.
    fn markdown(&self, page: &ManualPage) -> &'static str;

    /// A page as a fragment of HTML, with anchors, and with links to `/docs`.
    fn html(&self, page: &ManualPage) -> String;

    /// The first heading of a page.
    fn title(&self, page: &ManualPage) -> &'static str {
        self.markdown(page).lines().next().unwrap_or_default().trim_start_matches(['#', ' '])
    }
}

/// For tests: reads the pages from the checkout at run time, and has no HTML.
pub struct CheckoutManual;

impl ManualText for CheckoutManual {
    fn markdown(&self, page: &ManualPage) -> &'static str {
        let path = format!("{}/../../docs/{}", env!("CARGO_MANIFEST_DIR"), page.path());
        std::fs::read_to_string(&path).expect(&path).leak()
    }

    fn html(&self, _: &ManualPage) -> String {
        String::new()
    }
}

macro_rules! pages {
    ($($section:literal in $folder:literal { $($topic:literal $(: $summary:literal)?)* })+) => {
        &[
            ManualPage { topic: "README", section: "", folder: ".", summary: "" },
            $($(ManualPage { topic: $topic, section: $section, folder: $folder, summary: concat!($($summary)?) },)*)+
        ]
    };
}

/// The page that lists all others. A test of the command line generates it from [`PAGES`].
pub static INDEX: &ManualPage = &PAGES[0];

/// The parts of the manual, each with its pages.
pub fn sections() -> impl Iterator<Item = (&'static str, &'static [ManualPage])> {
    PAGES[1..].chunk_by(|one, next| one.section == next.section).map(|pages| (pages[0].section, pages))
}

/// All pages of `node/docs`, in the order in which they are listed. A page may have a summary for the index.
pub static PAGES: &[ManualPage] = pages! {
    "Guides" in "guides" {
        "install": "on a PC, a Pi or a NAS, and uninstalling"
        "tutorial": "from three devices to the first jobs"
        "devices": "add and remove devices, and decide what they run"
        "phones-and-laptops": "keep them awake, and spare their batteries"
        "one-command": "run it on another device, with its files"
        "many-files": "a command for each of them, with map"
        "software": "programs and Python packages that go where the task goes"
        "jobs-and-undo": "follow a job, retry it, and take back its results"
        "schedules": "something every night, whichever devices are online"
        "services": "a web site, a bot or a language model that stays up"
        "python-and-rust": "use the cluster from a program"
        "troubleshooting": "from symptom to cause"
        "architecture": "discovery, gossip, scoring and leases"
        "promises": "what survives a failure, and whom a cluster trusts"
    }
    "Cookbook" in "guides/cookbook" {
        "cookbook": "the cluster of the recipes, and how they are tested"
        "recipe-photos"
        "recipe-music"
        "recipe-overnight"
        "recipe-nas"
        "recipe-video"
        "recipe-speech"
        "recipe-project"
        "recipe-sweep"
        "recipe-training"
        "recipe-backup"
        "recipe-model"
        "recipe-notes"
        "recipe-dask"
        "recipe-snakemake"
    }
    "Reference" in "reference" {
        "which-command"
        "commands": "every command with its arguments and examples"
        "configuration": "all settings, the configuration file, running as a service"
        "conventions"
        "limits": "sizes, counts and times that rc-node accepts"
        "systems": "what was run on each system"
        "requirements": "what a task can ask of a device"
        "task-json": "the fields of a request"
        "built-in-types": "payloads and results"
        "http-api": "routes, errors, the token"
        "figures": "measurements with their methods"
        "glossary": "what the words mean"
        "getting-help"
    }
    "Reference: devices" in "reference/devices" {
        "install-details": "packages for each architecture, and what setup adds to a device"
        "joining": "words and tickets, setup from a script, addresses, removed devices"
        "phone": "Termux, starting at boot, battery, what Android withholds"
        "laptop": "the lid, sleep, the battery, Macs"
        "windows": "installing, commands without a shell, file names, what is missing"
        "away-from-home": "one forwarded port, dynamic DNS, WireGuard, Tailscale"
        "owner-policy": "battery, hours, pause, drain"
        "web-page": "the cluster in a browser and on a phone"
        "watching"
        "notifications": "a message when a job fails or a device is in trouble"
        "upgrading": "what to know when you install a new version"
    }
    "Reference: jobs" in "reference/jobs" {
        "running-commands": "output, exit codes, terminals"
        "files": "inputs and results of commands, directories, data, caches"
        "undoing": "restore the files that a run has changed"
        "with-local": "the software of your shell on other Linux devices"
        "software-details": "sources of packages, versions, mirrors, disk space"
        "images": "commands and services in a container image, without Docker"
        "many-files-details": "replacement strings, lists of values, differences from GNU parallel"
        "map-jobs": "a map that goes on without you, and the files of a NAS"
        "new-files": "a command for each new file of a directory, with watch"
        "batches-and-flows": "many tasks, every device, tasks that use each other's results"
        "sweeps": "a command for each row of a table, and a table of results"
        "schedules-details": "times, missed and overlapping runs"
        "services-details": "ports, health checks, updates, autoscaling"
        "volumes": "databases and other files that follow a service or a schedule"
        "checkpoints": "long jobs that resume on another device"
        "secrets": "tokens and keys that only named devices can read"
    }
    "Reference: programs" in "reference/programs" {
        "python": "a client for the cluster"
        "rust-workers": "offer Rust functions to a stock node"
        "rust": "a typed client, and a node with your own task types"
        "executor": "a pool of processes that spans the cluster"
        "celery": "the tasks of an existing application"
        "temporal": "the activities of a workflow"
        "assistants": "let an assistant run commands on the devices"
        "task-types": "in Python, in any language, as a WebAssembly module"
        "worker-protocol": "write a worker library for another language"
        "retire-cluster": "old calls, commands and fields, and what replaces them"
    }
    "Reference: concepts" in "reference/concepts" {
        "tasks": "states, results, how long they are kept"
        "placement": "scores, turns, fast and slow devices"
        "retries": "when a task runs again"
        "storage": "what devices keep and drop, freeing space, slow links"
        "sandbox": "what a command can reach"
        "security": "whom a cluster trusts, and with what"
    }
    "Contributing" in "contributing" {
        "code-map": "the crates, and the path of a task through them"
        "testing": "the kinds of tests, and how to run them"
        "simulator": "how to run it, and its measurements"
        "packaging"
    }
};
