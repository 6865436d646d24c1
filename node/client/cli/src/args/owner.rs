//! The flags of `policy` and of the `peers` verbs that are about one device.

use super::verbs::OutputArgs;
use clap::{Args, Subcommand};
use rc_node_model::member_role::MembershipRole;

/// Names a device of the cluster.
#[derive(Args, Debug)]
pub(crate) struct DeviceArgs {
    /// The device: its name, its id, or the first characters of its id
    #[arg(value_name = "DEVICE")]
    pub(crate) device: String,
    #[command(flatten)]
    pub(crate) output: OutputArgs,
}

/// A change to the membership of a device.
#[derive(Args, Debug)]
pub(crate) struct ChangeArgs {
    #[command(flatten)]
    pub(crate) device: DeviceArgs,
    /// Use the recovery phrase, the twelve words that `peers certify` printed; they are read from standard input
    #[arg(long)]
    pub(crate) phrase: bool,
}

#[derive(Subcommand, Debug)]
pub(crate) enum PeersVerb {
    /// Pause a device: it stops its tasks, which start again elsewhere, and accepts no new ones
    #[command(after_help = "Example:\n  rc-node peers pause attic 2h")]
    Pause {
        #[command(flatten)]
        device: DeviceArgs,
        /// How long, e.g. 30m [default: until resumed]
        #[arg(value_name = "DURATION")]
        duration: Option<String>,
    },
    /// End a device's pause
    #[command(after_help = "Example:\n  rc-node peers resume attic")]
    Resume(DeviceArgs),
    /// Drain a device: it finishes its tasks and accepts no new ones, so that it can be switched off
    #[command(after_help = "Example:\n  rc-node peers drain attic")]
    Drain(DeviceArgs),
    /// End a drain: the device accepts work again
    #[command(after_help = "Example:\n  rc-node peers undrain attic")]
    Undrain(DeviceArgs),
    /// Certify the cluster: from now on devices can be revoked, and old tickets no longer work
    #[command(after_help = "\
Examples:
  rc-node peers certify --worker tv-box --worker tablet
  rc-node peers certify --without stolen-phone
All other devices must be online and run this version. Prints a recovery phrase, once: write it down and \
keep it with your house keys. This cannot be undone. \
`rc-node help security` says who can do what afterwards.")]
    Certify {
        /// Do not let this device invite or revoke others; phones may not anyway; may be repeated
        #[arg(long = "worker", value_name = "DEVICE", value_delimiter = ',')]
        workers: Vec<String>,
        /// Shut this device out of the cluster, for example a stolen one; may be repeated
        #[arg(long, value_name = "DEVICE", value_delimiter = ',')]
        without: Vec<String>,
    },
    /// Revoke a device, for example a stolen one: devices that learn of this never deal with it again
    #[command(after_help = "\
Examples:
  rc-node peers revoke phone
  rc-node peers revoke laptop --keep tablet,pixel
  rc-node peers revoke laptop --phrase
If the device had let others in, only those that --keep names stay; the others wait for `peers approve`.")]
    Revoke {
        #[command(flatten)]
        change: ChangeArgs,
        /// A device that stays, although the revoked one had let it in; `none` for no device
        #[arg(long, value_name = "DEVICE", value_delimiter = ',')]
        keep: Vec<String>,
    },
    /// Approve a device that waits because the device that had let it in was revoked
    #[command(after_help = "Example:\n  rc-node peers approve tablet")]
    Approve(ChangeArgs),
    /// Give a device another role in the cluster, for example member: then it may invite and revoke others
    #[command(after_help = "\
Example:
  rc-node peers role tablet member --phrase
A new role can only add rights; to take some away, revoke the device and invite it again.
`rc-node invite --help` explains the roles.")]
    Role {
        #[command(flatten)]
        change: ChangeArgs,
        /// The new role
        #[arg(value_name = "ROLE", value_parser = MembershipRole::ALL.map(MembershipRole::word))]
        role: String,
    },
    /// Remove a device that is gone for good, so that nobody waits for it and its name is free
    #[command(after_help = "\
Example:
  rc-node peers forget attic
Tasks that only the removed device had are lost. To use that device again, run `rc-node leave --force` on it, and let it join again. \
If it was stolen, and the cluster is not certified, `rc-node help security` says what to do.")]
    Forget(DeviceArgs),
}

#[derive(Args, Debug)]
#[command(
    after_help = "Examples:\n  rc-node policy show\n  rc-node policy set battery.min=30\n  rc-node policy pause 30m\n  rc-node policy resume"
)]
pub(crate) struct PolicyArgs {
    #[command(subcommand)]
    pub(crate) verb: PolicyVerb,
}

#[derive(Subcommand, Debug)]
pub(crate) enum PolicyVerb {
    /// Show whether this device accepts work now, why not, and all limits
    #[command(after_help = "Example:\n  rc-node policy show")]
    Show {
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Set limits; they apply at once and survive a restart
    #[command(after_help = "\
Examples:
  rc-node policy set battery.min=30 charge_only=off
  rc-node policy set windows='22:00-07:00, sat-sun 00:00-24:00'
  rc-node policy set cpu.max=default    back to the config file or the default
Limits:
  battery.min 40      below this percentage the device suspends its commands ...
  battery.resume 60   ... until it is back at this percentage and not falling
  charge_only off     with `on`, accepts work only while charging; the default on phones is `on`
  temp.max 40         above this battery temperature in °C the device suspends its commands ...
  temp.resume 36      ... until it has cooled down to this many °C
  windows off         hours in which it accepts work, by its own clock
  cpu.max off         above this CPU usage in percent it accepts no new tasks
  mem.max off         above this memory usage in percent it accepts no new tasks
  max_tasks off       tasks that it runs at once; off: as --max-concurrent-tasks says
  upload.max off      rate at which it sends files to other devices, e.g. 2MB/s or 16Mbit/s
  stop.grace 20       seconds in which a command with --checkpoint may save when it is stopped")]
    Set {
        /// Limits to set, e.g. battery.min=30; NAME=default removes a setting
        #[arg(value_name = "NAME=VALUE", required = true)]
        limits: Vec<String>,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Stop the tasks on this device, which start again elsewhere, and accept no new ones
    #[command(after_help = "Examples:\n  rc-node policy pause --suspend\n  rc-node policy pause 30m")]
    Pause {
        /// Suspend running commands instead, so that they go on after the pause
        #[arg(long)]
        suspend: bool,
        /// How long, e.g. 30m [default: until resumed]
        #[arg(value_name = "DURATION")]
        duration: Option<String>,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// End a pause
    #[command(after_help = "Example:\n  rc-node policy resume")]
    Resume {
        #[command(flatten)]
        output: OutputArgs,
    },
}
