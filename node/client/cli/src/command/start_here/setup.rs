//! `setup`: takes a device from the installed program to a member that works. Puts `join`, `name`, `allow`,
//! `service install`, `submit` and `invite` together, and decides nothing that they do not.

#[cfg(unix)]
mod apparmor;
#[cfg(unix)]
mod finish;
#[cfg(unix)]
mod packages;
mod proof;
mod questions;
mod start;
mod surroundings;
mod undo;

use crate::args::JoinArgs;
use crate::command::shared::local_node::permissions::{self, PermissionChange};
use crate::command::shared::local_node::renaming;
use crate::command::shared::local_node::stored_settings::StoredSettings;
use crate::command::shared::membership::{invitation, joining};
use crate::dialog::is_interactive;
use crate::error::{CliError, ExitKind};
use crate::output::{FormatPrinter, OutputFormat};
use crate::progress::ProgressReporter;
use crate::session::{NodePaths, NodeSession};
use clap::Args;
use questions::{SetupAnswer, SetupQuestions};
use rc_node_autostart::host::AutostartHost;
use rc_node_device::identity::{self, JoinError};
use rc_node_model::routes::{CLUSTER, INVITATION};
use rc_node_packages::package_manager::SYSTEM_PACKAGES_PERMISSION;
use std::time::{Duration, Instant};
use undo::SetupRecord;

pub(crate) const EXAMPLES: &str = "\
Examples:
  rc-node setup                        on the first device; it shows three words
  rc-node setup canal ozone lizard     on every other device
  rc-node setup --yes --name attic --allow command,software,serve
  rc-node setup --finish
  rc-node setup --undo
It joins the cluster, lets you confirm or change the name and what tasks may do here, starts the node now and at every boot, and runs a \
task. It offers to download micromamba and to add an AppArmor profile if they are missing; with --yes, it only names these \
steps. Run it again to change your answers.";

#[derive(Args, Debug)]
#[command(mut_arg("ticket", |arg| arg.help("The three words or the ticket of the cluster to join; - reads them from standard input")))]
#[command(mut_arg("force", |arg| arg.help("The --force of `join`, or with --undo that of `leave`")))]
pub(crate) struct SetupArgs {
    /// Ask nothing: keep earlier answers, or else allow command and software (on a phone or below sandbox level 2 also system_packages), and start at boot
    #[arg(short, long)]
    yes: bool,
    /// The device's name in the cluster [default: its host name]
    #[arg(long)]
    name: Option<String>,
    /// The permissions of tasks, as for `rc-node allow`, in place of the questions; '' allows nothing
    #[arg(long, value_name = "NAMES", value_delimiter = ',')]
    allow: Option<Vec<String>>,
    /// Start the node in the background, but not at boot
    #[arg(long)]
    no_boot: bool,
    /// Only finish the installation: download micromamba, add the AppArmor profile with sudo, and allow system_packages, as far as
    /// this device needs them; it asks first on a terminal, unless you add --yes
    #[arg(long, conflicts_with_all = ["ticket", "name", "allow", "no_boot", "undo"])]
    finish: bool,
    /// Take back what setup has done: leave the cluster, remove the service, and restore name and permissions
    #[arg(long, conflicts_with_all = ["ticket", "name", "allow", "no_boot"])]
    undo: bool,
    #[command(flatten)]
    join: JoinArgs,
}

fn say(text: &str) {
    ProgressReporter::stderr().notice(text);
}

pub(crate) async fn setup(paths: &NodePaths, mut args: SetupArgs) -> Result<u8, CliError> {
    let host = AutostartHost::new().ok_or_else(|| CliError::usage("there is no home directory", "set HOME"))?;
    let questions = SetupQuestions { asks: is_interactive() && !args.yes };
    if args.undo {
        return undo::undo(paths, &host, questions, args.join.force).await;
    }
    if args.finish {
        #[cfg(unix)]
        return finish::finish(paths, &host, questions).await;
        #[cfg(not(unix))]
        return Err(CliError::usage("rc-node installs no software on Windows", "rc-node setup"));
    }
    if !questions.asks && !args.yes && args.allow.is_none() {
        let hint = "add --yes to allow commands and software, or name the permissions with --allow";
        return Err(CliError::usage("there is no terminal to ask what this device may run", hint));
    }

    let allowed = args.allow.as_deref().map(|names| permissions::checked_words(paths, names)).transpose()?;
    let mut record = SetupRecord::load_or_record(paths).await?;
    let words = if args.join.ticket == ["-"] { joining::from_stdin()? } else { args.join.ticket.join(" ") };
    let has_words = !args.join.ticket.is_empty() && joining::read(&words).map(|_| true)?;
    let is_alone = !has_members(paths).await?;
    let level = if questions.asks { surroundings::look(paths, is_alone && !has_words).await? } else { None };
    let mut has_joined = has_words && join_cluster(paths, &mut args.join, words, questions).await?;
    surroundings::warn_of_sandbox(level);

    let saved = permissions::saved(paths, &StoredSettings::find(paths)?)?.allow;
    let is_first = record.starts_at_boot.is_none();
    let wanted =
        |questions: SetupQuestions| allowed.clone().map_or_else(|| questions.permissions(&saved, is_first), Ok);
    let at_boot = !args.no_boot && record.starts_at_boot != Some(false);
    let offers_system_packages = match &allowed {
        Some(named) => named.contains(SYSTEM_PACKAGES_PERMISSION),
        None => is_first || saved.contains(SYSTEM_PACKAGES_PERMISSION),
    };
    if questions.asks {
        let system_packages = (cfg!(unix) && level.is_some_and(|level| level < 2)).then_some(offers_system_packages);
        let name = args.name.clone().unwrap_or(renaming::rename(paths, None).await?.name);
        questions::show_defaults(&name, &wanted(SetupQuestions { asks: false })?, system_packages, at_boot);
    }
    let details = loop {
        match questions.review(is_alone && !has_joined)? {
            SetupAnswer::Words(words) => has_joined = join_cluster(paths, &mut args.join, words, questions).await?,
            answer => break SetupQuestions { asks: matches!(answer, SetupAnswer::Change) },
        }
    };

    choose_name(paths, args.name, details).await?;
    let mut change = PermissionChange::default();
    change.added.allow = wanted(details)?;
    change.removed.allow = &(&saved | &questions::asked_words()) - &change.added.allow;
    let at_boot = !args.no_boot && details.confirm("Start the node at every boot?", at_boot)?;
    let permissions = change.apply(paths).await?;
    say(&format!("allowed here: {}; `rc-node allow` changes that", permissions::in_words(&permissions)));
    record.starts_at_boot = Some(at_boot);
    record.save(paths)?;
    start::start(paths, &host, &mut record).await?;
    if has_joined {
        say(&format!("this device is in a cluster with {}", joining::meet_members(paths).await?));
    }

    #[cfg(unix)]
    {
        finish::offer(paths, &host, questions, &permissions.allow).await?;
        if permissions.allow.contains("command") && permissions.allow.contains("software") {
            let questions = [details, questions].map(|it| SetupQuestions { asks: it.asks && allowed.is_none() });
            packages::offer(paths, &host, questions, offers_system_packages).await?;
        }
    }

    let mut session = NodeSession::daemon(paths).await?;
    if has_joined {
        surroundings::offer_replacement(&mut session, questions).await?;
    }
    if permissions.allow.contains("command") && level.is_none() {
        surroundings::warn_of_sandbox(session.client.call(CLUSTER.call()).await?.sandbox_level);
    }
    proof::run_task(&mut session, permissions.allow.contains("command")).await?;
    if !has_joined {
        invite_others(&mut session).await?;
    }
    Ok(ExitKind::Ok.code())
}

/// Whether this device has met other members. Waits for a node that is starting or stopping.
async fn has_members(paths: &NodePaths) -> Result<bool, CliError> {
    let began = Instant::now();
    loop {
        if let Some(mut node) = NodeSession::if_running(paths).await? {
            return Ok(node.client.call(CLUSTER.call()).await?.members > 1);
        }
        match identity::may_join(&paths.data_dir) {
            Err(JoinError::InUse { .. }) if began.elapsed() < Duration::from_mins(1) => {
                tokio::time::sleep(Duration::from_millis(100)).await
            }
            answer => return Ok(matches!(answer, Err(JoinError::AlreadyMember { .. }))),
        }
    }
}

/// Returns whether the device has joined now.
async fn join_cluster(
    paths: &NodePaths,
    args: &mut JoinArgs,
    mut text: String,
    questions: SetupQuestions,
) -> Result<bool, CliError> {
    if has_members(paths).await? {
        // When the same line is repeated, its words may have expired.
        if let Ok(given) = joining::credentials(paths, args, joining::read(&text)?).await
            && !joining::is_own(paths, &given.ticket)
        {
            return Err(joining::refused(JoinError::AlreadyMember { members: 2 }));
        }
        say("this device stays in the cluster that it is in");
        return Ok(false);
    }

    // Many phones drop multicast packets.
    let mut needs_help =
        rc_node_base::system::android::is_android() && args.peers.is_empty() && rc_p2p::read_words(&text).is_some();
    loop {
        if needs_help {
            match questions.line("Type the address that the other device shows, its ticket, or its words:")? {
                answer if answer.contains(':') => args.peers = vec![answer],
                answer if answer.is_empty() => {}
                answer => text = answer,
            }
        }

        match async { joining::enter(paths, args, joining::read(&text)?).await }.await {
            Err(error) if questions.asks && (error.exit == ExitKind::Usage || error.what == joining::NOT_FOUND) => {
                error.print()
            }
            joined => return joined.map(|_| true),
        }
        needs_help = true;
    }
}

async fn choose_name(paths: &NodePaths, given: Option<String>, questions: SetupQuestions) -> Result<(), CliError> {
    let present = renaming::rename(paths, None).await?.name;
    let wanted = given.map_or_else(|| questions.line(&format!("Name of this device [{present}]:")), Ok)?;
    if !wanted.is_empty()
        && let Some(setting) = renaming::rename(paths, Some(wanted)).await?.decided_by
    {
        say(&format!("{setting} names this device, too; remove the name there to keep the new one"));
    }
    Ok(())
}

/// Shows the words. A repeated setup opens no invitation to a cluster that has its devices.
async fn invite_others(session: &mut NodeSession) -> Result<(), CliError> {
    let is_open = session.client.call(INVITATION.call()).await?.is_some_and(|open| open.joined < open.devices);
    if !is_open && session.client.call(CLUSTER.call()).await?.members > 1 {
        say("to add a device, run: rc-node invite");
        return Ok(());
    }

    let invitation = invitation::for_household(session).await?;
    FormatPrinter::stdout(OutputFormat::Table).text(&invitation::describe(&invitation, "setup"))?;
    if rc_node_autostart::host::is_wsl() {
        say("other devices reach WSL only with mirrored networking; see `rc-node help windows`");
    } else if let Some(address) = invitation::own_address(session).await?.filter(|address| !address.ip().is_loopback())
    {
        say(&format!("if it asks for an address: {address}"));
    }
    say(match cfg!(target_os = "linux") {
        true => "if it lacks rc-node, here run: rc-node invite --serve",
        false => "if it lacks rc-node, see: rc-node help install",
    });
    Ok(())
}
