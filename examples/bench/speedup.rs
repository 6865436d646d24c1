//! Measures whether a job is done sooner on the cluster than with `xargs` on the laptop alone. Also prints the time of an
//! ideal schedule, which knows all durations in advance. Needs root.
//!
//! `speedup [--quick] [JOB…] [WAY…]`: three devices with two slots each take 1, 2 and 6 times as long. The first has the files
//! and a link of 40 Mbit/s each way. `--quick` takes a tenth of the files.
//!
//! A [way](ways::WAYS) is a client that submits the job, such as `map` or joblib. If the arguments name none, the job called
//! `ways` runs through all clients that the machine has, and the other jobs run through `map`.

use super::emulation::{CpuQuota, TimedJob, install_work, limit_link, output_of, share_link, time_job};
use super::host::Host;
use super::lan::{Lan, NAMES};
use super::net::Family;
use super::ways::{self, SubmitWay, WAYS};
use super::{BenchArgs, BenchResult, figure};

/// The time that each device takes for a command, as a multiple of the first device's time.
const SLOWNESS: [f64; 3] = [1.0, 2.0, 6.0];
const SLOTS: usize = 2;
/// The payload of a link for each Mbit/s, in kB a second.
const KB_PER_S_PER_MBIT: f64 = 118.75;
/// The share of a core that the first device gets under [`JobSetting::CpuQuotas`].
const QUOTA: f64 = 0.9;

#[derive(Clone, Copy, PartialEq)]
enum JobSetting {
    /// The commands sleep.
    Plain,
    /// They compute, and each device, with its node, has a quota of CPU time.
    CpuQuotas,
    /// They sleep, and all traffic in any direction shares the 40 Mbit/s, as on Wi-Fi.
    SharedLink,
    /// They sleep, and the link has 2 Mbit/s.
    SlowLink,
    /// They sleep, and the link has 25 Mbit/s. Sending a file then never pays, so the work should stay on the first device.
    Home,
    /// They sleep, and the files are logs, which compress.
    Logs,
    /// They sleep in proportion to their files, and the last file is ten times as large as the others.
    LargestLast,
    /// ImageMagick shrinks real pictures under the quotas, and the nodes have their default settings.
    ImageMagick,
}

impl JobSetting {
    fn has_quotas(self) -> bool {
        matches!(self, Self::CpuQuotas | Self::ImageMagick)
    }

    fn mbit(self) -> f64 {
        match self {
            Self::SlowLink => 2.0,
            Self::Home => 25.0,
            _ => 40.0,
        }
    }
}

#[derive(Clone, Copy)]
struct SpeedupJob {
    name: &'static str,
    files: u32,
    input_kb: u32,
    /// The time of one command on the first device.
    seconds: f64,
    result_kb: u32,
    setting: JobSetting,
}

const fn job(
    name: &'static str,
    files: u32,
    input_kb: u32,
    seconds: f64,
    result_kb: u32,
    setting: JobSetting,
) -> SpeedupJob {
    SpeedupJob { name, files, input_kb, seconds, result_kb, setting }
}

/// The columns are: name, files, kB of an input, seconds of a command, kB of a result, setting.
const JOBS: [SpeedupJob; 14] = [
    job("imagemagick", 40, 1_500, 1.0, 200, JobSetting::ImageMagick),
    job("ways", 50, 3_000, 0.3, 1, JobSetting::Plain),
    job("logs", 40, 6_000, 0.48, 1, JobSetting::Logs),
    job("largest_last", 37, 100, 0.6, 1, JobSetting::LargestLast),
    job("notes", 300, 20, 0.1, 1, JobSetting::Plain),
    job("photos", 80, 3_000, 0.3, 200, JobSetting::Plain),
    job("checksums", 24, 40_000, 0.4, 1, JobSetting::Plain),
    job("home", 40, 20_000, 0.2, 1, JobSetting::Home),
    job("clips", 18, 8_000, 4.0, 2_000, JobSetting::Plain),
    job("unpack", 20, 100, 1.0, 20_000, JobSetting::Plain),
    job("cpu", 60, 200, 0.6, 20, JobSetting::CpuQuotas),
    job("wifi", 60, 2_000, 0.5, 1_000, JobSetting::SharedLink),
    job("far_notes", 120, 20, 0.1, 1, JobSetting::SlowLink),
    job("far_scans", 40, 300, 0.3, 20, JobSetting::SlowLink),
];

pub(crate) fn run(args: BenchArgs) -> BenchResult<()> {
    let (quick, names): (Vec<_>, Vec<_>) = args.partition(|arg| arg == "--quick");
    let (ways, names): (Vec<_>, Vec<_>) = names.into_iter().partition(|arg| WAYS.iter().any(|way| way.name == arg));
    if let Some(other) = names.iter().find(|name| JOBS.iter().all(|job| job.name != **name)) {
        let known = [JOBS.map(|job| job.name).join(", "), WAYS.map(|way| way.name).join(", ")].join("; ");
        return Err(format!("{other}: unknown; --quick; {known}").into());
    }

    for job in JOBS.into_iter().filter(|job| names.is_empty() || names.iter().any(|name| name == job.name)) {
        let files = if quick.is_empty() { job.files } else { job.files / 10 };
        measure(SpeedupJob { files, ..job }, WAYS.iter().filter(|way| is_way_chosen(way, job, &ways)))?;
    }
    Ok(())
}

/// Whether a job runs through this client. `named` has the clients that the arguments name.
fn is_way_chosen(way: &SubmitWay, job: SpeedupJob, named: &[String]) -> bool {
    if named.is_empty() {
        return way.name == "map" || job.name == "ways";
    }
    named.iter().any(|name| name == way.name)
}

/// A line that makes new files in `w`, so that no device has them yet. They are numbered from 1001, so that their names
/// sort like their numbers.
fn new_files(SpeedupJob { files, input_kb, setting, .. }: SpeedupJob) -> String {
    let content = match setting {
        JobSetting::Logs => format!(
            r#"perl -e 'printf "2026-03-%02d 10.1.%d.%d GET /shop/item/%d HTTP/1.1 200 %d Mozilla/5.0 (X11; Linux x86_64)\n",
                $k++ % 28 + 1, rand 4, rand 250, rand 900, rand 9000 while 1' | head -c {input_kb}000"#
        ),
        JobSetting::LargestLast => {
            format!("head -c $((n == 1000 + {files} ? {input_kb}0 : {input_kb}))000 /dev/urandom")
        }
        JobSetting::ImageMagick => "test -e photo || convert -size 750x500 plasma: -resize 400% -quality 92 jpg:photo
            cat photo; head -c 9 /dev/urandom"
            .to_owned(),
        _ => format!("head -c {input_kb}000 /dev/urandom"),
    };
    format!("rm -rf w; mkdir w; for n in $(seq 1001 $((1000 + {files}))); do ({content}) > w/$n.in; done; sync -f w")
}

fn measure<'a>(job: SpeedupJob, ways: impl Iterator<Item = &'a SubmitWay>) -> BenchResult<()> {
    if job.setting == JobSetting::ImageMagick && output_of("convert -version").is_err() {
        eprintln!("bench: left out: {} needs ImageMagick", job.name);
        return Ok(());
    }

    // The quotas are declared first, because their control groups can be removed only after the hosts.
    let mut quotas = Vec::new();
    let lan = cluster(job, &mut quotas)?;

    let laptop = &lan.hosts[0];
    ways::install(laptop, job.files)?;
    let figure = |name: String, value| figure(&format!("{}_{name}", job.name), value);
    let time = |line: &str| time_with_new_files(laptop, quotas.first(), job, line);

    let alone = time(&format!("ls *.in | xargs -P{SLOTS} -n1 work"))?.seconds;
    figure("alone_s".to_owned(), alone);
    if !matches!(job.setting, JobSetting::Logs | JobSetting::LargestLast | JobSetting::ImageMagick) {
        figure("ideal_s".to_owned(), ideal(job));
    }

    for SubmitWay { name, line, own_line, .. } in ways.filter(|way| way.is_possible(laptop)) {
        let alone = match own_line {
            Some(own_line) => time(own_line)?.seconds,
            None => alone,
        };
        let TimedJob { seconds: together, devices } = time(line)?;

        figure(format!("{name}_s"), together);
        figure(format!("{name}_times_alone"), together / alone);
        for (host, device) in NAMES.iter().enumerate().take(SLOWNESS.len()) {
            figure(format!("{name}_files_on_{host}"), devices.matches(device).count() as f64);
        }
    }
    Ok(())
}

fn time_with_new_files(laptop: &Host, quota: Option<&CpuQuota>, job: SpeedupJob, line: &str) -> BenchResult<TimedJob> {
    laptop.run(&new_files(job));
    time_job(laptop, quota, line, job.files)
}

/// The shell line that does the work for the file `$1` on a device of this slowness.
fn work_line(job: SpeedupJob, slowness: f64) -> String {
    match job.setting {
        JobSetting::CpuQuotas => {
            // Perl computes until it has used that much CPU time. The host's quota supplies the slowness.
            let cpu_seconds = job.seconds * QUOTA / SLOTS as f64;
            format!("perl -e 'do {{ $x += sqrt for 1..9999 }} while (times)[0] < {cpu_seconds}'")
        }
        JobSetting::LargestLast => {
            let usual_ms = (job.seconds * slowness * 1e3).round();
            // Bytes / `input_kb` is 1,000 for a file of the usual size, so the product is in microseconds.
            format!("sleep $(($(stat -Lc%s $1) / {} * {usual_ms}))e-6", job.input_kb)
        }
        JobSetting::ImageMagick => "convert jpg:$1 -auto-orient -resize '1200x1200>' -quality 85 jpg:$1.out".to_owned(),
        _ => format!("sleep {}", job.seconds * slowness),
    }
}

/// The flags of the node on the device `name`.
fn node_flags(setting: JobSetting, name: &str) -> Vec<String> {
    if setting == JobSetting::ImageMagick {
        return vec!["--allow=command".to_owned()];
    }

    let device = NAMES.iter().zip(SLOWNESS).find(|(other, _)| **other == name);
    let speed = device.map_or(100.0, |(_, slowness)| 100.0 / slowness);
    let flags = format!("--allow command --max-concurrent-tasks {SLOTS} --speed {speed:.0}");
    flags.split(' ').map(str::to_owned).collect()
}

/// Starts three devices with the program `work`, whose result ends with the name of its device.
fn cluster(job: SpeedupJob, quotas: &mut Vec<CpuQuota>) -> BenchResult<Lan> {
    let mut lan = Lan::new(SLOWNESS.len(), Family::Both);
    for ((host, slowness), name) in lan.hosts.iter().zip(SLOWNESS).zip(NAMES) {
        let work = work_line(job, slowness);
        let result = format!("(test -e $1.out || head -c {}000 /dev/urandom > $1.out)", job.result_kb);
        install_work(host, &format!("test -s $1 && {work} && {result} && printf '\\n{name}\\n' >> $1.out"));
    }

    if job.setting.has_quotas() {
        for (host, slowness) in SLOWNESS.iter().enumerate() {
            quotas.push(CpuQuota::of_host(&mut lan, host, QUOTA / slowness)?);
        }
    }
    lan.start_cluster(|name| node_flags(job.setting, name));

    let limit = format!("rate {}mbit burst 64kb latency 50ms", job.setting.mbit());
    if job.setting == JobSetting::SharedLink {
        share_link(&lan, &limit)?;
    } else {
        limit_link(&lan, 0, &limit)?;
    }
    Ok(lan)
}

/// The seconds of a schedule that gives each file to the slot that brings its result back first.
fn ideal(job: SpeedupJob) -> f64 {
    let kb_per_s = KB_PER_S_PER_MBIT * job.setting.mbit();
    let upload_s = f64::from(job.input_kb) / kb_per_s;
    let download_s = f64::from(job.result_kb) / kb_per_s;
    // On a shared link, a result also delays the next input.
    let uplink_busy_s = if job.setting == JobSetting::SharedLink { upload_s + download_s } else { upload_s };

    // These times are seconds since the start of the job.
    let mut slot_free_at = [0.0_f64; SLOWNESS.len() * SLOTS];
    let mut uplink_free_at = 0.0;
    let mut downlink_free_at = 0.0;
    let mut last_result_at = 0.0_f64;

    for _ in 0..job.files {
        // The first device has the files, so its slots need no link.
        let if_remote = |slot: usize, seconds: f64| if slot < SLOTS { 0.0 } else { seconds };
        let start_at = |slot: usize| slot_free_at[slot].max(if_remote(slot, uplink_free_at + upload_s));
        let done_at = |slot: usize| start_at(slot) + job.seconds * SLOWNESS[slot / SLOTS];
        let result_at =
            |slot: usize| done_at(slot).max(if_remote(slot, downlink_free_at)) + if_remote(slot, download_s);
        let best = (0..slot_free_at.len()).min_by(|a, b| result_at(*a).total_cmp(&result_at(*b))).unwrap_or(0);

        last_result_at = last_result_at.max(result_at(best));
        slot_free_at[best] = done_at(best);
        downlink_free_at += if_remote(best, download_s);
        uplink_free_at += if_remote(best, uplink_busy_s);
    }
    last_result_at
}
