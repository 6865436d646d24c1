//! Measures what the snapshots of a volume cost, on three hosts. Needs root and rsync.
//!
//! `volumes [--quick]`: a service has a SQLite database of 100 MiB, of which five single rows change; rsync then brings one
//! copy up to date with one such change. With `--quick`: 10 MiB.

use super::lan::Lan;
use super::testbed::movement::{ServedDatabase, at_rest};
use super::{BenchArgs, BenchResult, figure, ms};
use rc_rig::served::SERVING;
use std::time::Instant;

const MIB: f64 = (1 << 20) as f64;

pub(crate) fn run(mut args: BenchArgs) -> BenchResult<()> {
    let (mib, seconds) = match args.next().as_deref() {
        // A store writes down the uses of its blobs up to a minute late, so the idle cluster is watched for longer.
        None => (100, 65),
        Some("--quick") => (10, 2),
        Some(other) => return Err(format!("{other}: unknown; --quick").into()),
    };

    let lan = Lan::cluster(3, &SERVING);
    let written_without = measure_at_rest(&lan, "without_volume", seconds);

    let database = ServedDatabase::start(&lan, mib);
    // The table has 1,024 rows for each MiB, so the five rows are spread over all of it.
    let (sent, mut pauses): (Vec<_>, Vec<_>) = (1..=5).map(|part| database.change_row(part * mib * 200)).unzip();
    pauses.sort_by(f64::total_cmp);
    figure("volume_mib", mib as f64);
    figure("row_sent_to_two_devices_mib", sent.into_iter().fold(0.0, f64::max) / MIB);
    figure("pause_ms", pauses[pauses.len() / 2]);
    let written_with = measure_at_rest(&lan, "unchanged", seconds);
    // The time of `--quick` is too short to tell such late writes from others.
    let is_long_enough = seconds > 60;
    if written_with > written_without && is_long_enough {
        return Err("an unchanged volume writes to the disk".into());
    }

    let host = &lan.hosts[0];
    host.run("rc-node volume get rows before");
    database.change_row(mib * 500);
    host.run("rc-node volume get rows after");

    let began = Instant::now();
    let stats =
        host.run("rsync -r --no-whole-file --inplace --ignore-times --stats --no-human-readable after/ before/");
    figure("rsync_ms", ms(began.elapsed()));
    let bytes =
        stats.lines().filter_map(|line| line.strip_prefix("Total bytes ")?.rsplit(' ').next()?.parse::<f64>().ok());
    figure("rsync_sent_to_one_device_mib", bytes.sum::<f64>() / MIB);
    Ok(())
}

/// Prints the bytes that an idle cluster sends and writes in so many seconds. Returns the written bytes.
fn measure_at_rest(lan: &Lan, name: &str, seconds: u64) -> f64 {
    let [sent, written] = at_rest(lan, seconds);
    figure(&format!("{name}_sent_kib"), sent / 1024.0);
    figure(&format!("{name}_written_kib"), written / 1024.0);
    written
}
