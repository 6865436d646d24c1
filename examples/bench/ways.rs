//! The clients through which a benchmark runs `work` for each file `*.in`.
//!
//! joblib and Snakemake take part if the system's Python has them, or the directory in `RC_BENCH_PACKAGES`.

use crate::BenchResult;
use crate::emulation::output_of;
use crate::host::Host;
use serde_json::{Value, json};

/// One way to submit the job: a client, and how it is called.
pub(super) struct SubmitWay {
    pub(super) name: &'static str,
    /// The shell line that runs the job on the cluster.
    pub(super) line: &'static str,
    /// The line that runs the job with the same tool but without the cluster. `None` if `xargs` is a fair baseline.
    pub(super) own_line: Option<&'static str>,
    /// The Python module that the client needs.
    module: Option<&'static str>,
}

const fn way(name: &'static str, line: &'static str) -> SubmitWay {
    SubmitWay { name, line, own_line: None, module: None }
}

pub(super) const WAYS: [SubmitWay; 7] = [
    way("map", "rc-node map 'work {}' *.in"),
    way("batch", "ls *.in | rc-node batch submit - --each-line --in {} --out '*.out' --wait -- work {}"),
    way("flow", "cp ../flow.json . && rc-node flow run flow.json --wait && rc-node batch files last ."),
    way("exec", "ls *.in | xargs -P6 -I% rc-node exec --in % --out %.out -- work %"),
    SubmitWay { module: Some("rc_node"), ..way("executor", "python3 ../jobs/calls.py") },
    SubmitWay {
        module: Some("joblib"),
        own_line: Some("python3 ../jobs/calls.py loky 2"),
        ..way("joblib", "python3 ../jobs/calls.py rc_node -1")
    },
    SubmitWay {
        module: Some("snakemake"),
        own_line: Some("python3 -m snakemake -s ../Snakefile --scheduler greedy --cores 2"),
        ..way("snakemake", "python3 -m snakemake -s ../Snakefile --scheduler greedy --executor rc-node -j 12")
    },
];

const CALLS: &str = r#"
import glob, subprocess, sys

def work(name):
    subprocess.run(["work", name], check=True)

names = sorted(glob.glob("*.in"))
if sys.argv[1:]:
    import joblib, rc_node.joblib
    joblib.Parallel(int(sys.argv[2]), backend=sys.argv[1])(joblib.delayed(work)(name) for name in names)
else:
    import rc_node
    with rc_node.Executor() as pool:
        list(pool.map(work, names))
"#;

const SNAKEFILE: &str = r#"
rule all:
    input: expand("{name}.in.out", name=glob_wildcards("{name}.in").name)

rule work:
    input: "{name}.in"
    output: "{name}.in.out"
    shell: "work {input}"
"#;

impl SubmitWay {
    pub(super) fn is_possible(&self, laptop: &Host) -> bool {
        if let Some(module) = self.module
            && laptop.say(&format!("python3 -c 'import {module}'")).code != 0
        {
            eprintln!("bench: left out: {} needs Python with {module}", self.name);
            return false;
        }
        true
    }
}

/// The task of the flow that runs `work` for one file.
fn flow_task(number: u32) -> Value {
    let file = format!("{number}.in");
    let payload = json!({ "argv": ["work", file], "in": [file], "out": ["*.out"] });
    json!({ "name": format!("file{number}"), "task_type": "command", "payload": payload })
}

/// Gives the laptop the scripts of all ways, and the Python package.
pub(super) fn install(laptop: &Host, files: u32) -> BenchResult<()> {
    laptop.run("mkdir jobs");
    // `new_files` in `speedup.rs` makes the files, and numbers them from 1001.
    let tasks = Vec::from_iter((1001..=1000 + files).map(flow_task));
    laptop.write("flow.json", json!({ "tasks": tasks }).to_string());
    laptop.write("jobs/calls.py", CALLS);
    laptop.write("Snakefile", SNAKEFILE);

    let site = laptop.say("mkdir -p $(python3 -m site --user-site) && python3 -m site --user-site").out;
    let home = laptop.run("echo $HOME/");
    // Copies the packages into the user's `site-packages`. A host without Python prints no such path, and gets none.
    if let Some(site) = site.trim().strip_prefix(&home) {
        let sources = concat!(env!("CARGO_MANIFEST_DIR"), "/../../node/python");
        // The shell expands this to all entries of that directory, or to nothing if the variable is unset or empty.
        let extra_packages = r#"${RC_BENCH_PACKAGES:+"$RC_BENCH_PACKAGES"/*}"#;
        output_of(&format!("cp -a '{sources}'/*rc_node {extra_packages} '{}'", laptop.path(site).display()))?;
        laptop.run_as_root(&format!("python3 -m compileall -q {home}{site}/*rc_node"));
    }
    Ok(())
}
