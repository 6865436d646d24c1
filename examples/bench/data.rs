//! Measures how often the files of everyday jobs cross the network or are written, on hosts with their own files and
//! links. Needs root.
//!
//! `data [--quick]`: files of 100 MB and a model of 300 MB; a twentieth of that with `--quick`. A figure that ends in
//! `_times` is a multiple of the files' size.

use super::lan::Lan;
use super::net::Link;
use super::testbed::movement::{self, ELSEWHERE, HERE};
use super::{BenchArgs, BenchResult, figure, ms};
use std::time::Instant;

const MB: u64 = 1_000_000;
const TASKS: usize = 30;

pub(crate) fn run(mut args: BenchArgs) -> BenchResult<()> {
    let bytes = match args.next().as_deref() {
        None => 100 * MB,
        Some("--quick") => 5 * MB,
        Some(other) => return Err(format!("{other}: unknown; --quick").into()),
    };

    let lan = movement::cluster(8, &[]);
    let directory_bytes = bytes / 10;
    figure("directory_mb", directory_bytes as f64 / 1e6);
    let [first, edited] = movement::directory_and_edit(&lan, directory_bytes);
    figure("directory_times", first);
    figure("directory_after_an_edit_times", edited);

    figure("file_mb", bytes as f64 / 1e6);
    figure("exec_here_times", movement::one_file(&lan, bytes, &format!("exec {HERE}")));
    figure("exec_elsewhere_times", movement::one_file(&lan, bytes, &format!("exec {ELSEWHERE}")));
    figure("exec_detach_times", movement::one_file(&lan, bytes, &format!("exec --detach {ELSEWHERE}")));
    figure("submit_times", movement::one_file(&lan, bytes, &format!("submit {ELSEWHERE}")));
    figure("flow_on_one_device_times", movement::flow_on_one_device(&lan, bytes));
    figure("seven_devices_most_sent_times", movement::most_sent_for_all(&lan, bytes));

    figure("model_mb", 3.0 * bytes as f64 / 1e6);
    figure("model_for_30_tasks_most_written_times", movement::most_written_for_data(&lan, 3 * bytes, TASKS));
    let without = median_task_ms(&lan, "");
    // `most_written_for_data` has left the file `model` on the first host.
    let with = median_task_ms(&lan, "--data model");
    figure("task_without_model_ms", without);
    figure("task_with_model_more_ms", with - without);
    drop(lan);

    let mut lan = movement::cluster(3, &[]);
    lan.net.shape(0, Link { mbit: Some(20), ..Link::default() });
    figure("slow_link_exec_all_times", movement::most_sent_for_all(&lan, bytes / 4));
    figure("slow_link_submit_times", movement::sent_by_first(&lan, bytes / 4));
    drop(lan);

    // Each store has room for two and a half of the large files (the films).
    let limit = (bytes * 5 / 2).to_string();
    let lan = movement::cluster(3, &["--blobs-max-bytes", &limit]);
    figure("films_left_after_prune_times", movement::left_of_films(&lan, bytes));
    Ok(())
}

/// The time of one `exec` with these flags on another device, as the median of five rounds.
fn median_task_ms(lan: &Lan, flags: &str) -> f64 {
    let line = format!("for n in $(seq {TASKS}); do rc-node exec {ELSEWHERE} {flags} -- true || exit; done");
    let mut rounds = Vec::new();
    for _ in 0..5 {
        let begun = Instant::now();
        lan.hosts[0].run(&line);
        rounds.push(ms(begun.elapsed()) / TASKS as f64);
    }

    rounds.sort_by(f64::total_cmp);
    rounds[2]
}
