//! The verbs of `peers` that decide who belongs to a certified cluster.

use crate::args::ChangeArgs;
use crate::catalog::breakage;
use crate::error::{CliError, ExitKind};
use crate::output::{FormatPrinter, OutputFormat};
use crate::progress::ProgressReporter;
use crate::session::NodeSession;
use rc_node_model::api::PeerView;
use rc_node_model::endpoint::ApiEndpoint;
use rc_node_model::member_role::MembershipRole;
use rc_node_model::routes::{
    APPROVE, CERTIFY, CertifyRequest, MemberChangeRequest, MembershipUpdate, NOTIFY_TARGETS, PEERS, REVOKE, SCHEDULES,
    SET_ROLE,
};
use std::io::{BufRead, IsTerminal, Write};

pub(crate) async fn certify(session: &mut NodeSession, certify: &CertifyRequest) -> Result<u8, CliError> {
    if std::io::stdin().is_terminal() {
        let except = if certify.workers.is_empty() { "" } else { " and the workers that you name" };
        let what = format!(
            "All devices but phones{except} become full members, which may invite and revoke others. This cannot be undone."
        );
        if !is_yes(&format!("{what} Certify the cluster?"))? {
            return Err(CliError::new(ExitKind::Failed, "nothing was changed", "", ""));
        }
    }

    let body = serde_json::to_vec(certify).unwrap_or_default();
    let phrase = session.client.call(CERTIFY.call().body(body)).await?.phrase;
    let mut notices = ProgressReporter::stderr();
    notices
        .notice("The cluster is certified. Old tickets no longer work; `rc-node invite` gives new ones, which expire.");
    notices.notice("Write these twelve words down and keep them safe. They are shown only now. Whoever has them can do everything. You need them to make another device a full member, which may invite and revoke others:");
    FormatPrinter::stdout(OutputFormat::Table).text(&format!("{phrase}\n"))?;
    warn_of_one_member(session).await;
    Ok(ExitKind::Ok.code())
}

/// Says so while the loss of one device would leave nobody who invites and revokes others.
pub(crate) async fn warn_of_one_member(session: &mut NodeSession) {
    // The command has already done its work, so an error here must not change its exit code.
    let peers = session.client.call(PEERS.call()).await.unwrap_or_default();
    let members: Vec<_> = peers.iter().filter(|peer| peer.membership_role() == Some(MembershipRole::Member)).collect();
    if let [only] = members[..] {
        let name = only.shown_name();
        ProgressReporter::stderr().notice(&format!("{name} is the only full member: if it is lost, nobody can invite or revoke devices without the recovery phrase. To make another device a full member, run `rc-node peers role DEVICE member --phrase`."));
    }
}

pub(crate) async fn revoke(session: &mut NodeSession, args: &ChangeArgs, keep: Vec<String>) -> Result<u8, CliError> {
    let peers = session.client.call(PEERS.call()).await?;
    let name = &args.device.device;
    let target = peers.iter().find(|peer| peer.shown_name() == name || peer.id.starts_with(name.as_str()));
    if target.is_some_and(|target| target.me) {
        let hint = "to take it out of the cluster, run `rc-node leave`; if it was stolen, revoke it on another device";
        return Err(CliError::new(ExitKind::Usage, "this is the device that you are typing on", "", hint));
    }

    breakage::confirm(&mut session.client, &breakage::of_device(name)).await?;
    let let_in: Vec<&PeerView> = target
        .map_or(Vec::new(), |target| peers.iter().filter(|peer| peer.let_in_by.as_ref() == Some(&target.id)).collect());
    let keep = match &keep[..] {
        [none] if none == "none" => Vec::new(),
        [] if !let_in.is_empty() => ask_whom_to_keep(name, &let_in)?,
        _ => keep,
    };

    let code =
        change(session, &REVOKE, args, MemberChangeRequest { keep, ..MemberChangeRequest::default() }, "was revoked")
            .await?;
    // The device is revoked already, so an error here must not change the exit code.
    if !session.client.call(SCHEDULES.call()).await.unwrap_or_default().is_empty() {
        let notice =
            "schedules go on, also those that were added on that device until now; to see them: rc-node schedule ls";
        ProgressReporter::stderr().notice(notice);
    }

    let was_guest =
        target.is_some_and(|target| target.membership.as_deref().is_some_and(|role| role.ends_with("-only")));
    let mut targets = session.client.call(NOTIFY_TARGETS.call()).await.unwrap_or_default();
    targets.retain(|target| !was_guest && !target.name.starts_with('-'));
    if !targets.is_empty() {
        let names = targets.iter().map(|target| &target.name[..]).collect::<Vec<_>>().join(", ");
        let advice = "replace their tokens, then: rc-node notify add --name NAME";
        ProgressReporter::stderr().notice(&format!("it had the addresses for notifications ({names}); {advice}"));
    }
    Ok(code)
}

/// The devices that a revoked one had let in may be the thief's.
fn ask_whom_to_keep(name: &str, let_in: &[&PeerView]) -> Result<Vec<String>, CliError> {
    let names: Vec<_> = let_in.iter().map(|peer| peer.shown_name()).collect();
    if !std::io::stdin().is_terminal() {
        let why = format!("it had let in: {}", names.join(", "));
        let hint = "name the ones that are yours and should stay: --keep DEVICE,DEVICE, or --keep none";
        return Err(CliError::new(ExitKind::Usage, format!("{name} had let other devices in"), why, hint));
    }
    let mut keep = Vec::new();
    for peer in let_in {
        let what = "Should that device stay? Otherwise it waits until you approve it.";
        if is_yes(&format!("{name} had let in {}. {what}", peer.shown_name()))? {
            keep.push(peer.id.clone());
        }
    }
    Ok(keep)
}

/// Asks a question on the terminal.
fn is_yes(question: &str) -> Result<bool, CliError> {
    // If stderr is closed, nobody sees the question, and the answer is no.
    let _ = write!(std::io::stderr(), "{question} [y/N] ");
    let line = read_line()?;
    if line.is_empty() {
        return Err(CliError::new(ExitKind::Failed, "nothing was changed", "the question was not answered", ""));
    }
    Ok(matches!(line.trim().to_ascii_lowercase().as_str(), "y" | "yes"))
}

pub(crate) async fn approve(session: &mut NodeSession, args: &ChangeArgs) -> Result<u8, CliError> {
    change(session, &APPROVE, args, MemberChangeRequest::default(), "belongs to the cluster").await
}

pub(crate) async fn role(session: &mut NodeSession, args: &ChangeArgs, role: String) -> Result<u8, CliError> {
    if MembershipRole::from_word(&role) == Some(MembershipRole::SubmitOnly) {
        breakage::confirm(&mut session.client, &breakage::of_device(&args.device.device)).await?;
    }
    warn_of_open_devices(session, Some(&role)).await?;
    let done = format!("is a {role}");
    change(session, &SET_ROLE, args, MemberChangeRequest { role: Some(role), ..MemberChangeRequest::default() }, &done)
        .await
}

/// Warns before a device gets a role whose limits a command without a sandbox could get around.
pub(crate) async fn warn_of_open_devices(session: &mut NodeSession, role: Option<&str>) -> Result<(), CliError> {
    if role.and_then(MembershipRole::from_word) != Some(MembershipRole::SubmitOnly) {
        return Ok(());
    }

    let peers = session.client.call(PEERS.call()).await?;
    let is_open = |peer: &&PeerView| {
        peer.sandbox_level == Some(0) && !peer.only_submits() && peer.task_types.iter().any(|name| name == "command")
    };
    let names: Vec<_> = peers.iter().filter(is_open).map(PeerView::shown_name).collect();
    if !names.is_empty() {
        ProgressReporter::stderr().notice(&format!(
            "warning: commands run without a sandbox on {}, so a guest can read the node's keys and the user's files there; \
             take `command` out of `--allow` there first",
            names.join(", ")
        ));
    }
    Ok(())
}

async fn change(
    session: &mut NodeSession,
    to: &ApiEndpoint<MembershipUpdate>,
    args: &ChangeArgs,
    change: MemberChangeRequest,
    done: &str,
) -> Result<u8, CliError> {
    let phrase = if args.phrase { Some(read_phrase()?) } else { None };
    let body = serde_json::to_vec(&MemberChangeRequest { phrase, ..change }).unwrap_or_default();
    let told = session.client.call(to.of(&args.device.device).body(body)).await?;
    match args.device.output.output {
        OutputFormat::Table | OutputFormat::Wide => {
            let mut text = format!("{} {done}", told.name);
            if !told.heard.is_empty() {
                text.push_str(&format!("; informed: {}", told.heard.join(", ")));
            }

            if !told.not_yet.is_empty() {
                text.push_str(&format!("; not informed yet, because offline: {}", told.not_yet.join(", ")));
            }

            ProgressReporter::stderr().notice(&text);
            if !told.secrets.is_empty() {
                let names = told.secrets.join(", ");
                let advice = "change each at its source, then `rc-node secret set NAME`";
                ProgressReporter::stderr().notice(&format!("{} had the secrets {names}: {advice}", told.name));
            }
        }
        OutputFormat::Id => FormatPrinter::stdout(OutputFormat::Id).text(&format!("{}\n", told.id))?,
        format => FormatPrinter::stdout(format).json(&told)?,
    }
    Ok(ExitKind::Ok.code())
}

pub(crate) fn read_phrase() -> Result<String, CliError> {
    if std::io::stdin().is_terminal() {
        ProgressReporter::stderr().notice("type the twelve words of the recovery phrase, then press Enter:");
    }
    read_line()
}

fn read_line() -> Result<String, CliError> {
    let mut line = String::new();
    std::io::stdin().lock().read_line(&mut line).map_err(|error| CliError::file("read", "standard input", &error))?;
    Ok(line)
}
