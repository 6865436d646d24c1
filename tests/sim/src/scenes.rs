//! Defines scenes: runs built around one situation that the classes draw too rarely. The details are drawn from a seed.

mod away;
mod crashes;
mod data;
mod faults;
mod flows;
mod jobs;
mod large;
mod long;
mod losses;
mod order;
mod owners;
mod room;
mod rough;
mod schedules;
mod services;
mod slow;
mod speed;
mod staging;
mod stragglers;
mod year;

pub(crate) use away::LAPTOP;
pub(crate) use services::{FOR_EVER, VOLUME, replica};
pub(crate) use year::{DUE, EVENING, NAS};

use crate::class::FaultClass;
use crate::scenario::Scenario;
use long::lengthen;
use staging::{brief, crowd, put, stage, stage_with};

/// A named situation and the function that draws its runs.
pub struct Scene {
    /// Its name.
    pub name: &'static str,
    /// A description for `--help`.
    pub about: &'static str,
    draw: fn(u64) -> Scenario,
}

/// Every scene.
pub const ALL: &[Scene] = &[
    Scene { name: "unwritten-leases", about: "a device with a slow disk stalls", draw: slow::unwritten_leases },
    Scene {
        name: "slow-disks-and-a-kill",
        about: "flushes take seconds, and one process is killed while it works",
        draw: slow::disks_and_a_kill,
    },
    Scene {
        name: "slow-links-and-a-kill",
        about: "links delay messages by up to half a second, and one process is killed while it works",
        draw: slow::links_and_a_kill,
    },
    Scene {
        name: "a-disk-stops-answering",
        about: "a disk stops answering; the other devices must run the tasks that its device accepted",
        draw: slow::a_disk_stops_answering,
    },
    Scene {
        name: "a-holder-that-keeps-crashing",
        about: "the only device that may run a task crashes again and again",
        draw: crashes::a_holder_that_keeps_crashing,
    },
    Scene {
        name: "several-take-over-at-once",
        about: "a stopped disk answers again, and several devices learn of its device's tasks at the same moment",
        draw: slow::several_take_over_at_once,
    },
    Scene {
        name: "failing-link",
        about: "disks are slow, one device's messages stop reaching some of the others, and then it loses power",
        draw: losses::failing_link,
    },
    Scene {
        name: "crash-around-the-end",
        about: "a device dies when its attempts end, others run the tasks again, and the device returns",
        draw: losses::crash_around_the_end,
    },
    Scene {
        name: "a-holder-is-back-soon",
        about: "a holder loses power while it writes the ends of its attempts, and restarts before it is missed",
        draw: losses::a_holder_is_back_soon,
    },
    Scene {
        name: "asleep-while-others-work",
        about: "a device is suspended while others complete its tasks, and gets old messages when it resumes",
        draw: losses::asleep_while_others_work,
    },
    Scene {
        name: "two-lose-power-at-once",
        about: "two of four working devices lose power together; records left on one device must reach the other",
        draw: losses::two_lose_power_at_once,
    },
    Scene {
        name: "an-old-disk-image",
        about: "a disk is restored from an image older than its device's last incarnations",
        draw: losses::an_old_disk_image,
    },
    Scene {
        name: "a-restored-backup",
        about: "a disk is restored, twice, after its later tasks were purged, and accepts tasks before it meets a peer",
        draw: losses::a_restored_backup,
    },
    Scene {
        name: "a-cloned-disk-starts",
        about: "a copy of a disk starts as a second device while the original, which has worked on since, is running",
        draw: losses::a_cloned_disk_starts,
    },
    Scene {
        name: "records-follow-their-blobs",
        about: "an acceptor gives records to devices outside their replica sets, and may then be lost",
        draw: faults::records_follow_their_blobs,
    },
    Scene {
        name: "files-are-removed-while-a-device-is-off",
        about: "ended records are annotated while a device that stores some of them is off",
        draw: faults::files_are_removed_while_a_device_is_off,
    },
    Scene {
        name: "the-last-replica",
        about: "two devices are cut off; one dies with its disk, and the other must bring its tasks to the replica set",
        draw: losses::the_last_replica,
    },
    Scene {
        name: "long-work-behind-short",
        about: "devices that have completed many short tasks get long ones, so that some wait while others are free",
        draw: order::long_work_behind_short,
    },
    Scene {
        name: "tasks-that-no-device-can-run",
        about: "tasks that only a lost device could run wait at a device that other tasks need",
        draw: room::tasks_that_no_device_can_run,
    },
    Scene {
        name: "the-only-device-leaves",
        about: "a device that alone can run some tasks leaves or is removed, while another one is merely offline",
        draw: room::the_only_device_leaves,
    },
    Scene {
        name: "exclusive-tasks",
        about: "exclusive tasks wait on a device that runs a long task, while another device is idle",
        draw: room::exclusive_tasks,
    },
    Scene { name: "few-gpus", about: "more tasks want a GPU than the devices have", draw: room::few_gpus },
    Scene { name: "mixed-sizes", about: "tasks reserve cores and memory of unequal devices", draw: jobs::mixed_sizes },
    Scene { name: "one-large-task", about: "a task needs all memory, among small ones", draw: jobs::one_large_task },
    Scene { name: "a-large-service", about: "tasks have no room beside a service", draw: services::large },
    Scene { name: "older-devices", about: "most devices would run a job differently", draw: jobs::older_devices },
    Scene { name: "unequal-inputs", about: "a job has a few large files", draw: jobs::unequal_inputs },
    Scene { name: "a-spoiling-device", about: "all commands of a job fail on one device", draw: jobs::spoiling_device },
    Scene { name: "effects-before-a-failure", about: "commands act, fail and blame their device", draw: jobs::effects },
    Scene { name: "a-hungry-job", about: "tasks use much memory without asking for it", draw: jobs::hungry },
    Scene { name: "large-files", about: "sending a file takes longer than the whole job", draw: jobs::large_files },
    Scene { name: "a-very-slow-link", about: "transfers take far longer than expected", draw: jobs::slow_link },
    Scene { name: "fetching-ahead", about: "a device fetches the file of each command", draw: jobs::fetch_ahead },
    Scene {
        name: "late-files",
        about: "short commands wait for slow transfers",
        draw: jobs::short_commands_on_a_slow_link,
    },
    Scene { name: "a-throttled-device", about: "one device of a job becomes very slow", draw: rough::throttled },
    Scene { name: "late-inputs", about: "the inputs of a job no longer reach one device", draw: rough::late_inputs },
    Scene { name: "late-results", about: "the results of one device do not get home", draw: rough::late_results },
    Scene { name: "a-silent-worker", about: "one device of a job vanishes, or comes and goes", draw: rough::silent },
    Scene { name: "late-effects", about: "late commands may not be repeated", draw: rough::with_effects },
    Scene { name: "unequal-lengths", about: "long commands look like trouble", draw: rough::unequal_lengths },
    Scene { name: "an-early-recall", about: "recalled commands stay with their files", draw: jobs::early_recall },
    Scene {
        name: "a-recall-and-a-card",
        about: "recalled commands end beside a slow disk",
        draw: jobs::recall_before_a_busy_card,
    },
    Scene { name: "a-map-and-a-card", about: "a map runs beside a slow disk", draw: jobs::map_beside_a_busy_card },
    Scene { name: "a-busy-card", about: "the only other device has a slow disk", draw: jobs::busy_card },
    Scene {
        name: "two-submitters",
        about: "one submitter has many tasks waiting when another one submits a few; one device may fail",
        draw: order::two_submitters,
    },
    Scene {
        name: "a-batch-of-long-and-short",
        about: "a batch of long and short tasks, and single tasks of the same types",
        draw: order::a_batch_of_long_and_short,
    },
    Scene {
        name: "a-batch-beside-a-slow-device",
        about: "a batch of tasks that take long on one device only",
        draw: order::a_batch_beside_a_slow_device,
    },
    Scene {
        name: "urgent-among-others",
        about: "two devices hold credits that the other one needs for its urgent tasks",
        draw: order::urgent_among_others,
    },
    Scene {
        name: "urgent-behind-work-taken-ahead",
        about: "devices that have completed many short tasks take long ones ahead, and then urgent ones arrive",
        draw: order::urgent_behind_work_taken_ahead,
    },
    Scene {
        name: "a-device-without-the-program",
        about: "one device cannot run half of the tasks, and fails them at once",
        draw: faults::a_device_without_the_program,
    },
    Scene {
        name: "cut-off-without-the-program",
        about: "a device accepts tasks that it cannot run, and loses its link for a while",
        draw: faults::cut_off_without_the_program,
    },
    Scene {
        name: "data-that-is-away",
        about: "the only device with the data of some tasks is off for minutes, and then sends it slowly",
        draw: faults::data_that_is_away,
    },
    Scene { name: "large-data", about: "the devices with a task's large data are the busiest", draw: data::large_data },
    Scene { name: "a-warm-process", about: "the device with a warm process is busy", draw: data::a_warm_process },
    Scene {
        name: "a-full-disk-under-running-tasks",
        about: "one device's disk is full while it runs tasks of others, which must end elsewhere",
        draw: faults::a_full_disk_under_running_tasks,
    },
    Scene {
        name: "a-full-disk-and-an-absent-device",
        about: "one device's disk is full and another device is off, so that tasks must be stored on the others",
        draw: faults::a_full_disk_and_an_absent_device,
    },
    Scene {
        name: "a-disk-fills-up-under-submits",
        about: "a disk fills up while tasks are submitted at its device, which restarts while it is full",
        draw: faults::a_disk_fills_up_under_submits,
    },
    Scene {
        name: "overload",
        about: "one device is overloaded by its tasks, another one by other programs, and one may fail",
        draw: order::overload,
    },
    Scene {
        name: "frames-vanish",
        about: "a fifth of all messages is lost on links that stay up",
        draw: losses::frames_vanish,
    },
    Scene {
        name: "long-work-kill",
        about: "as crash-one, with long attempts",
        draw: |seed| long::in_class(seed, FaultClass::CrashOne),
    },
    Scene {
        name: "long-work-power",
        about: "as power-one, with long attempts",
        draw: |seed| long::in_class(seed, FaultClass::PowerOne),
    },
    Scene {
        name: "long-work-suspend",
        about: "as suspend, with long attempts",
        draw: |seed| long::in_class(seed, FaultClass::Suspend),
    },
    Scene {
        name: "long-work-cut",
        about: "as pair-cut, with long attempts",
        draw: |seed| long::in_class(seed, FaultClass::PairCut),
    },
    Scene {
        name: "long-work-slow-disk",
        about: "as slow-disk, with long attempts",
        draw: |seed| long::in_class(seed, FaultClass::SlowDisk),
    },
    Scene {
        name: "cut-off",
        about: "one device is cut off for about as long as the others take to declare it offline",
        draw: long::cut_off,
    },
    Scene {
        name: "both-sides-run-it",
        about: "both sides of a split run the same tasks, and meet while the newer attempts run or after their end",
        draw: losses::both_sides_run_it,
    },
    Scene {
        name: "a-short-silence",
        about: "the holder of a long task is cut off for seconds, and its work must not be lost",
        draw: losses::a_short_silence,
    },
    Scene {
        name: "a-silence-among-others",
        about: "as a-short-silence, but other devices may run the task, and take it over if the silence is long",
        draw: losses::a_silence_among_others,
    },
    Scene {
        name: "reconnected-through-one",
        about: "one device loses all others in turn, and then reaches one of them, which can reach the rest",
        draw: losses::reconnected_through_one,
    },
    Scene {
        name: "a-split-ends-link-by-link",
        about: "tasks with keys are submitted while two devices still take each other for dead",
        draw: losses::a_split_ends_link_by_link,
    },
    Scene {
        name: "a-silent-loss-among-many",
        about: "in a large cluster, the holder of a task loses power, and no link shows it",
        draw: large::a_silent_loss,
    },
    Scene {
        name: "a-cut-pair-among-many",
        about: "in a large cluster, the acceptor and the holder of a task lose each other",
        draw: large::a_cut_pair,
    },
    Scene { name: "news-among-many", about: "in a large cluster, a load and a member change", draw: large::news },
    Scene { name: "readings-among-many", about: "in a large cluster, another device is idle", draw: large::readings },
    Scene { name: "all-look-idle", about: "in a large cluster, all devices become busy", draw: large::all_look_idle },
    Scene { name: "slow-crowd", about: "all messages of a large cluster become slow", draw: large::overload },
    Scene { name: "power-returns", about: "a large cluster starts after a power cut", draw: large::power_returns },
    Scene {
        name: "a-device-is-reclaimed",
        about: "an owner reclaims, for good, a device that runs tasks and has accepted some",
        draw: owners::a_device_is_reclaimed,
    },
    Scene {
        name: "a-busy-device-is-reclaimed",
        about: "a device is reclaimed while it works on many very short tasks, so that some wait there",
        draw: owners::a_busy_device_is_reclaimed,
    },
    Scene {
        name: "a-device-is-shut-down",
        about: "a device gives back its tasks, stops at any moment after that, and restarts later",
        draw: owners::a_device_is_shut_down,
    },
    Scene {
        name: "reclaimed-again-and-again",
        about: "the only device that may run a task is reclaimed and released again and again",
        draw: owners::reclaimed_again_and_again,
    },
    Scene {
        name: "a-task-that-crashes-devices",
        about: "a task crashes every device that runs it, and the devices restart",
        draw: crashes::a_task_that_crashes_devices,
    },
    Scene {
        name: "tasks-that-fail-on-one-device",
        about: "each task fails on one device or crashes it, while the other devices are busy",
        draw: crashes::tasks_that_fail_on_one_device,
    },
    Scene {
        name: "holders-out-of-reach",
        about: "the devices that may run a task are cut off one after the other, and continue to run it",
        draw: crashes::holders_out_of_reach,
    },
    Scene {
        name: "a-flow",
        about: "tasks with dependencies, many submitted with one command; one device fails at a time",
        draw: flows::a_flow,
    },
    Scene {
        name: "a-chain",
        about: "each task depends on the one before, whose record is on other devices",
        draw: flows::a_chain,
    },
    Scene {
        name: "stragglers",
        about: "attempts take a hundred times as long on one device, but all tasks must end soon",
        draw: stragglers::stragglers,
    },
    Scene {
        name: "stragglers-of-all-kinds",
        about: "stragglers with and without copies, failures, cancels, and a device that loses power",
        draw: stragglers::of_all_kinds,
    },
    Scene {
        name: "stragglers-kill",
        about: "the holder of a straggler, the holder of its copy or their coordinator is killed and restarts",
        draw: stragglers::kill,
    },
    Scene {
        name: "stragglers-power",
        about: "as stragglers-kill, but the device loses power",
        draw: stragglers::power,
    },
    Scene {
        name: "stragglers-cut",
        about: "as stragglers-kill, but the device is cut off for a while",
        draw: stragglers::cut,
    },
    Scene {
        name: "stragglers-clocks",
        about: "clocks jump, drift or stop, or a device is suspended, while stragglers and copies run",
        draw: stragglers::clocks,
    },
    Scene {
        name: "the-fastest-is-busier",
        about: "single commands, and idle slow devices",
        draw: speed::single_commands,
    },
    Scene { name: "five-encodes", about: "a few long commands, and idle slow devices", draw: speed::five_encodes },
    Scene {
        name: "end-of-a-batch",
        about: "slow devices run the longest commands of many",
        draw: speed::end_of_a_batch,
    },
    Scene {
        name: "end-of-a-batch-of-all-kinds",
        about: "as end-of-a-batch, with tasks and devices that allow no copy, failures, and one fault",
        draw: speed::of_all_kinds,
    },
    Scene {
        name: "batch-queries",
        about: "two batches, whose acceptor dies or is cut off, while every device is asked for their reports",
        draw: flows::batch_queries,
    },
    Scene { name: "a-large-batch", about: "a batch has more tasks than a device keeps", draw: flows::a_large_batch },
    Scene { name: "a-long-batch", about: "a batch takes longer than the retention", draw: flows::a_long_batch },
    Scene { name: "a-held-batch", about: "results are fetched long after the retention", draw: flows::a_held_batch },
    Scene { name: "lanes", about: "tasks take turns, and some fail", draw: flows::lanes },
    Scene {
        name: "a-schedule",
        about: "a schedule's tasks are due while one device at a time is away for longer than ended tasks are kept",
        draw: schedules::a_schedule,
    },
    Scene {
        name: "a-schedule-and-no-device",
        about: "a schedule's tasks are due while all devices are off, or while the disk of one is full",
        draw: schedules::a_schedule_and_no_device,
    },
    Scene {
        name: "a-schedule-among-older",
        about: "a schedule's tasks are due every 10 to 30 s, and all devices but one submit nothing",
        draw: schedules::a_schedule_among_older,
    },
    Scene { name: "stranded-runs", about: "runs wait for a device that is gone", draw: schedules::stranded_runs },
    Scene { name: "runs-by-hand", about: "a user starts runs beside long ones", draw: schedules::runs_by_hand },
    Scene { name: "a-paused-schedule", about: "a paused schedule is added again", draw: schedules::a_paused_schedule },
    Scene { name: "other-zone-data", about: "devices disagree about a time zone", draw: schedules::other_zone_data },
    Scene { name: "commands-with-a-volume", about: "commands share a volume that moves", draw: services::with_volume },
    Scene { name: "service-updates", about: "a service is updated, well and badly", draw: services::updates },
    Scene {
        name: "service-half-updated",
        about: "one device cannot run an update",
        draw: services::one_device_cannot_update,
    },
    Scene { name: "service-dying-update", about: "a new revision dies on trial", draw: services::dying_update },
    Scene { name: "service-asleep", about: "a task takes the room of a sleeping replica", draw: services::sleeping },
    Scene { name: "an-old-service", about: "a service only requires its memory", draw: services::of_an_old_release },
    Scene { name: "service-scaling", about: "a service grows, shrinks and is removed", draw: services::scaling },
    Scene { name: "service-losses", about: "replicas are lost again and again", draw: services::losses },
    Scene { name: "service-on-the-last-device", about: "all others lose power", draw: services::the_last_device },
    Scene { name: "service-in-a-split", about: "a service is changed on both sides", draw: services::a_split },
    Scene { name: "away-with-tasks", about: "a laptop leaves, and fails the others' tasks", draw: away::with_tasks },
    Scene { name: "away-for-seconds", about: "a laptop is cut off while the others work", draw: away::for_seconds },
    Scene { name: "away-with-a-schedule", about: "a laptop leaves during a run", draw: away::with_a_schedule },
    Scene { name: "away-with-a-service", about: "a laptop leaves, and runs the replicas", draw: away::with_a_service },
    Scene {
        name: "away-during-an-update",
        about: "a laptop leaves, and fails an update",
        draw: away::during_an_update,
    },
    Scene {
        name: "a-month",
        about: "a laptop commutes, and users edit the catalog",
        draw: |seed| year::days(seed, 30),
    },
    Scene { name: "a-year", about: "as a-month, and devices are replaced", draw: |seed| year::days(seed, 365) },
];

/// The run that a scene draws from a seed.
#[must_use]
pub fn draw(name: &str, seed: u64) -> Option<Scenario> {
    ALL.iter().find(|scene| scene.name == name).map(|scene| (scene.draw)(seed))
}
