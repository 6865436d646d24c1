//! Measures what an interruption costs a long command, and how long a small job waits behind long ones. Needs root.
//!
//! `long [--quick] [ROW…]`: the long command, the *film*, takes a minute and stands for encoding a film for an hour. Each
//! row of [`INTERRUPTIONS`] and [`WAITS`] is one run on a new cluster. `--quick` runs only the row `urgent`.
//!
//! - For an interruption, a laptop gives one command to one of two phones. After 45 s, something happens for 15 s. In `heat`,
//!   each phone is too hot after 20 s of work, and cool again after 15 s of rest. The ideal loses only these breaks.
//! - For a wait, a `map` of such commands has all slots of three devices, and a line is typed on another device.

use super::lan::{Lan, NAMES};
use super::net::Family;
use super::{BenchArgs, BenchResult, figure};
use rc_rig::phone_sensors::PhoneSensors;
use rc_rig::wait::{PATIENCE, until};
use std::io::Read;
use std::process::Stdio;
use std::thread::{self, sleep};
use std::time::{Duration, Instant};

const LAPTOP: usize = 0;
const PHONES: [usize; 2] = [1, 2];
const WORK: Duration = Duration::from_secs(60);
const BREAK_AFTER: Duration = Duration::from_secs(45);
const BREAK: Duration = Duration::from_secs(15);
const HOT_AFTER: Duration = Duration::from_secs(20);
const POLL_INTERVAL: Duration = Duration::from_millis(300);

#[derive(Clone, Copy)]
enum Interruption {
    None,
    Wifi,
    Router,
    PhoneSleeps,
    LaptopSleeps,
    Charger,
    Heat,
}

struct InterruptionRow {
    name: &'static str,
    interruption: Interruption,
    /// The number of breaks in which the command cannot work.
    breaks: u32,
}

const INTERRUPTIONS: [InterruptionRow; 7] = [
    InterruptionRow { name: "calm", interruption: Interruption::None, breaks: 0 },
    InterruptionRow { name: "wifi", interruption: Interruption::Wifi, breaks: 0 },
    InterruptionRow { name: "router", interruption: Interruption::Router, breaks: 0 },
    InterruptionRow { name: "asleep", interruption: Interruption::PhoneSleeps, breaks: 0 },
    InterruptionRow { name: "laptop_asleep", interruption: Interruption::LaptopSleeps, breaks: 0 },
    InterruptionRow { name: "charger", interruption: Interruption::Charger, breaks: 1 },
    InterruptionRow { name: "heat", interruption: Interruption::Heat, breaks: 2 },
];

struct WaitRow {
    name: &'static str,
    /// The priority of the long job.
    priority: &'static str,
    /// The shell line that waits behind the long job.
    line: &'static str,
}

const WAITS: [WaitRow; 5] = [
    WaitRow { name: "exec", priority: "normal", line: "rc-node exec -- echo hi" },
    WaitRow { name: "urgent", priority: "background", line: "rc-node exec --priority urgent -- echo hi" },
    WaitRow { name: "echo", priority: "normal", line: "rc-node submit echo hi --wait" },
    WaitRow { name: "all", priority: "normal", line: "rc-node exec --all -- echo hi" },
    WaitRow { name: "short_map", priority: "normal", line: "rc-node map 'sleep 1; echo hi {}' ::: 1 2 3 4 5 6" },
];

pub(crate) fn run(args: BenchArgs) -> BenchResult<()> {
    let chosen = Vec::from_iter(args.map(|arg| if arg == "--quick" { "urgent".to_owned() } else { arg }));
    let rows = [&INTERRUPTIONS.map(|row| row.name)[..], &WAITS.map(|row| row.name)].concat();
    if let Some(other) = chosen.iter().find(|word| !rows.contains(&word.as_str())) {
        return Err(format!("{other}: unknown; --quick; {}", rows.join(", ")).into());
    }
    let is_chosen = |name: &str| chosen.is_empty() || chosen.iter().any(|word| word == name);

    for InterruptionRow { name, interruption, breaks } in INTERRUPTIONS.into_iter().filter(|row| is_chosen(row.name)) {
        let took = Phones::start().time_film(interruption)?;
        figure(&format!("{name}_s"), took.as_secs_f64());
        figure(&format!("{name}_times_ideal"), took.div_duration_f64(WORK + BREAK * breaks));
    }

    for WaitRow { name, priority, line } in WAITS.into_iter().filter(|row| is_chosen(row.name)) {
        let lan = Lan::cluster(3, &["--allow=command", "--max-concurrent-tasks=2"]);
        figure(&format!("{name}_idle_s"), time_to_output(&lan, line)?.as_secs_f64());
        fill_all_slots(&lan, priority);
        figure(&format!("{name}_busy_s"), time_to_output(&lan, line)?.as_secs_f64());
    }
    Ok(())
}

/// The long command. It sleeps in steps of a second, so that it makes no progress while it is suspended.
fn film() -> String {
    format!("for tick in $(seq {}); do sleep 1; done; echo done {{}}", WORK.as_secs())
}

fn fill_all_slots(lan: &Lan, priority: &str) {
    let laptop = &lan.hosts[LAPTOP];
    laptop.run(&format!("rc-node map -d --priority {priority} '{}' ::: $(seq 24)", film()));
    until("all slots are taken", PATIENCE, || {
        let peers = laptop.run("rc-node peers");
        // `2/2` is a device on which both slots are in use.
        if peers.matches("2/2").count() == 3 { Ok(()) } else { Err(peers) }
    });
}

/// The time until a line prints its first result.
fn time_to_output(lan: &Lan, line: &str) -> BenchResult<Duration> {
    let began = Instant::now();
    let mut shell = lan.hosts[1].shell(line).stdout(Stdio::piped()).stderr(Stdio::null()).spawn()?;
    shell.stdout.as_mut().ok_or("no pipe")?.read_exact(&mut [0])?;
    let took = began.elapsed();

    if shell.wait()?.success() { Ok(took) } else { Err(format!("{line}: failed").into()) }
}

/// A laptop that runs no commands, and two phones with the default policy.
struct Phones {
    lan: Lan,
    /// The sensors of each host.
    sensors: [PhoneSensors; 3],
}

impl Phones {
    fn start() -> Self {
        let mut lan = Lan::new(3, Family::Both);
        let sensors = std::array::from_fn(|host| PhoneSensors::new(lan.shared().join(NAMES[host])));
        for phone in PHONES {
            lan.devices[phone].prefix.extend(sensors[phone].prefix());
        }

        let phone_flags = ["--allow=command", "--role=mobile"].map(String::from);
        lan.start_cluster(|name| if name == NAMES[LAPTOP] { Vec::new() } else { phone_flags.to_vec() });
        Self { lan, sensors }
    }

    fn is_working(&self, phone: usize) -> bool {
        let peers = self.lan.devices[phone].json(&["peers"]);
        peers.as_array().into_iter().flatten().any(|peer| peer["name"] == NAMES[phone] && peer["state"] == "working")
    }

    fn time_film(&self, interruption: Interruption) -> BenchResult<Duration> {
        let began = Instant::now();
        let line = format!("timeout 300 rc-node map '{}' ::: film", film());
        let ended = std::sync::OnceLock::new();

        thread::scope(|scope| {
            scope.spawn(|| ended.set((self.lan.hosts[LAPTOP].say(&line), began.elapsed())));
            if matches!(interruption, Interruption::Heat) {
                for phone in PHONES {
                    let ended = &ended;
                    scope.spawn(move || self.warm_up_from_work(phone, || ended.get().is_some()));
                }
            } else {
                sleep(BREAK_AFTER);
                let phone = PHONES.into_iter().find(|phone| self.is_working(*phone)).expect("a phone has the command");
                self.interrupt(interruption, phone);
            }
        });

        match ended.into_inner() {
            Some((output, took)) if output.out == "done film\n" => Ok(took),
            other => Err(format!("the command has not ended: {other:?}").into()),
        }
    }

    fn interrupt(&self, interruption: Interruption, phone: usize) {
        let Self { lan, sensors } = self;
        let link_down = |host| lan.net.link_down(host);
        let link_up = |host| lan.net.link_up(host);
        match interruption {
            // `time_film` has `warm_up_from_work` produce the heat, and never calls this function for it.
            Interruption::None | Interruption::Heat => {}
            Interruption::Wifi => take_break(&[phone], link_down, link_up),
            Interruption::Router => take_break(&[0, 1, 2], link_down, link_up),
            Interruption::PhoneSleeps => take_break(&[phone], |host| lan.freeze(host), |host| lan.thaw(host)),
            Interruption::LaptopSleeps => take_break(&[LAPTOP], |host| lan.freeze(host), |host| lan.thaw(host)),
            Interruption::Charger => {
                take_break(&[phone], |host| sensors[host].set_plugged(false), |host| sensors[host].set_plugged(true));
            }
        }
    }

    /// Makes a phone too hot whenever it has worked for [`HOT_AFTER`], and cool again a [`BREAK`] after it has stopped.
    fn warm_up_from_work(&self, phone: usize, has_ended: impl Fn() -> bool) {
        while !has_ended() {
            sleep(POLL_INTERVAL);
            if !self.is_working(phone) {
                continue;
            }

            sleep(HOT_AFTER);
            self.sensors[phone].set_celsius(42);
            while self.is_working(phone) {
                sleep(POLL_INTERVAL);
            }
            sleep(BREAK);
            self.sensors[phone].set_celsius(30);
        }
    }
}

fn take_break(hosts: &[usize], begin: impl Fn(usize), end: impl Fn(usize)) {
    hosts.iter().copied().for_each(begin);
    sleep(BREAK);
    hosts.iter().copied().for_each(end);
}
