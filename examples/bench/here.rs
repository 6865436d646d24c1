//! Measures the time that an unchanged folder adds to `exec --here`, and to each command of `map --here`.
//!
//! `here [--quick] [--dir DIR]`: 10,000 files of 50 kB; 300 with `--quick`.

use super::nodes::{BenchCluster, rc_node};
use super::shell::median_ms;
use super::{BenchArgs, BenchResult, figure};
use std::fs;
use std::path::Path;

const FILE_BYTES: usize = 50_000;
const FILES_PER_DIRECTORY: usize = 50;

pub(crate) fn run(mut args: BenchArgs) -> BenchResult<()> {
    let mut files = 10_000;
    let mut dir = std::env::temp_dir();
    while let Some(arg) = args.next() {
        match arg.as_str() {
            "--quick" => files = 300,
            "--dir" => dir = args.next().ok_or("--dir DIR")?.into(),
            other => return Err(format!("{other}: unknown; --quick, --dir DIR").into()),
        }
    }

    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(bench(files, &dir))
}

async fn bench(files: usize, dir: &Path) -> BenchResult<()> {
    let mut cluster = BenchCluster::new(dir, "here")?;
    cluster.flags = ["--allow", "command", "--max-concurrent-tasks", "2"].map(str::to_owned).into();
    cluster.start_first().await?;

    let folder = cluster.dir.join("folder");
    for number in 0..files {
        let dir = folder.join((number / FILES_PER_DIRECTORY).to_string());
        fs::create_dir_all(&dir)?;
        fs::write(dir.join(number.to_string()), format!("{number:9}\n").repeat(FILE_BYTES / 10))?;
    }
    figure("files", files as f64);
    figure("folder_mb", (files * FILE_BYTES) as f64 / 1e6);

    let time =
        |line: &str, runs| median_ms(rc_node(&cluster.data_dir(0))?.current_dir(&folder).args(line.split(' ')), runs);
    figure("first_exec_ms", time("exec --here -- true", 1)?);
    figure("exec_more_ms", time("exec --here -- true", 9)? - time("exec -- true", 9)?);

    let commands = files / 50;
    let values = " x".repeat(commands);
    let more = time(&format!("map --here true :::{values}"), 3)? - time(&format!("map true :::{values}"), 3)?;
    figure("map_more_ms_per_command", more / commands as f64);
    Ok(())
}
