//! `invite`: shows three words, a ticket and its QR code. On a terminal all of them, elsewhere only the ticket.

mod supply;

use crate::args::InviteArgs;
use crate::command::shared::membership::invitation::describe;
use crate::command::shared::membership::{members, qr};
use crate::error::{CliError, ExitKind};
use crate::output::{FormatPrinter, OutputFormat, prose_for_stderr};
use crate::progress::ProgressReporter;
use crate::session::{NodePaths, NodeSession};
use rc_node_model::routes::{END_INVITATION, INVITATION, INVITE, InvitationReport, InviteRequest, OPEN_INVITATION};
use serde_json::Value;
use std::io::{IsTerminal, Write};

pub(crate) async fn invite(paths: &NodePaths, args: InviteArgs) -> Result<u8, CliError> {
    let mut session = NodeSession::daemon(paths).await?;
    if args.end {
        let ended = session.client.call(END_INVITATION.call()).await?;
        let notice = if ended.is_some() { "the invitation has ended" } else { "no invitation was open" };
        ProgressReporter::stderr().notice(notice);
        return Ok(ExitKind::Ok.code());
    }
    let files = args.serve.as_ref().map(|dir| supply::files(dir.as_deref())).transpose()?;
    let invited = open(&mut session, &args).await?;
    members::warn_of_open_devices(&mut session, invited.as_ref().and_then(|invited| invited.role.as_deref())).await?;
    if let (Some(files), Some(invited)) = (files, &invited) {
        return supply::serve(&mut session, invited, files).await;
    }

    // The ticket of a cluster that is not certified is valid for ever and for any number of devices.
    let is_limited = args.devices.is_some() || args.time.is_some();
    let only_words = args.words || is_limited && !std::io::stderr().is_terminal();
    if let (true, Some(invited)) = (only_words, &invited) {
        FormatPrinter::stdout(OutputFormat::Table).text(&format!("{}\n", invited.words))?;
        return Ok(ExitKind::Ok.code());
    }
    let ticket = match &invited {
        Some(invited) => invited.ticket.clone(),
        None => session.client.call(INVITE.call()).await?.ticket,
    };
    if std::io::stderr().is_terminal() {
        let mut text = invited.as_ref().map(|invited| describe(invited, "join")).unwrap_or_default();
        text.push_str(&prose_for_stderr("With `setup` in place of `join`, it also starts its node at boot. If it lacks rc-node, here run: rc-node invite --serve\n", 0));
        let is_certified = invited.is_some_and(|invited| invited.role.is_some());
        let what = if is_certified {
            "If the words do not work there, use this ticket, within the same time:\n"
        } else {
            "Anyone who has this ticket and can reach a device of the cluster can join, at any time:\n"
        };

        text.push_str(&prose_for_stderr(what, 0));
        if !args.no_qr
            // Upper case has a denser encoding, and reading ignores case.
            && let Some(picture) = qr::picture(&ticket.to_ascii_uppercase())
        {
            text.push_str(&picture);
        }

        // The ticket follows on stdout; on a terminal it completes the command.
        let command = if std::io::stdout().is_terminal() { "  rc-node join " } else { "  rc-node join TICKET\n" };
        text.push_str(command);
        // The ticket itself follows on stdout, so a failure here does not matter.
        let _ = std::io::stderr().lock().write_all(text.as_bytes());
    }
    FormatPrinter::stdout(OutputFormat::Table).text(&format!("{ticket}\n"))?;
    members::warn_of_one_member(&mut session).await;
    Ok(ExitKind::Ok.code())
}

/// Opens an invitation, or finds the one that is open. `None` if a script needs only the ticket.
async fn open(session: &mut NodeSession, args: &InviteArgs) -> Result<Option<InvitationReport>, CliError> {
    let is_plain = args.devices.is_none() && args.time.is_none() && args.role.is_none() && !args.phrase;
    let needs_new = args.words || args.serve.is_some() || !is_plain;
    let before = session.client.call(INVITATION.call()).await?.filter(|before| before.joined < before.devices);

    if is_plain && before.is_some() {
        return Ok(before);
    }
    if !needs_new && !std::io::stderr().is_terminal() {
        // A script takes the ticket, and nobody would see the words.
        return Ok(None);
    }

    let phrase = if args.phrase { Some(members::read_phrase()?) } else { None };
    let time = args.time.map(|time| Value::from(time.as_secs_f64()));
    let invite = InviteRequest { devices: args.devices, time, role: args.role.clone(), phrase };
    let body = serde_json::to_vec(&invite).unwrap_or_default();
    let invited = session.client.call(OPEN_INVITATION.call().body(body)).await?;
    if let Some(InvitationReport { words, .. }) = before {
        ProgressReporter::stderr().notice(&format!("the earlier words \"{words}\" are no longer valid"));
    }
    Ok(Some(invited))
}
