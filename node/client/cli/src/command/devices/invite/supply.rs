//! `invite --serve`: supplies other devices with rc-node for as long as the invitation is open.

use crate::error::{CliError, ExitKind};
use crate::output::{FormatPrinter, OutputFormat};
use crate::progress::ProgressReporter;
use crate::session::NodeSession;
use rc_node_model::routes::{INVITATION, InvitationReport};
use rc_node_supply::{PackageFiles, PackageServer, archives_in, own_program};
use rc_scheduler::shell_word;
use std::path::Path;
use std::time::Duration;

/// The files to serve.
pub(super) fn files(dir: Option<&Path>) -> Result<PackageFiles, CliError> {
    let hint = "name a directory with archives such as rc-node-VERSION-aarch64-musl.tar.gz; see `rc-node help joining`";
    let own = rc_node_base::system::own_program::running_version().ok().and_then(own_program);
    let Some(dir) = dir else {
        let own = own.ok_or_else(|| CliError::usage("only programs for Linux can be served", hint))?;
        return Ok([own].into());
    };

    let archives = archives_in(dir).map_err(|error| CliError::file("read", dir.display(), &error))?;
    if archives.is_empty() {
        return Err(CliError::usage(format!("{} has no archive of rc-node", dir.display()), hint));
    }
    Ok(archives.into_iter().chain(own).collect())
}

pub(super) async fn serve(
    session: &mut NodeSession,
    invited: &InvitationReport,
    files: PackageFiles,
) -> Result<u8, CliError> {
    let no_address = || CliError::new(ExitKind::Failed, "this device has no address", "", "rc-node doctor");
    let address = crate::command::shared::membership::invitation::own_address(session).await?.ok_or_else(no_address)?;
    let failed = |error| CliError::file("serve", "the packages", &error).with_exit(ExitKind::Failed);
    let server = PackageServer::bind(address.ip(), files).await.map_err(failed)?;

    let mut progress = ProgressReporter::stderr();
    progress.notice("Run this line on the other device. It installs rc-node and sets it up:");
    let line = format!("{} setup {} --peer {}\n", server.install_line, invited.words, shell_word(&address.to_string()));
    FormatPrinter::stdout(OutputFormat::Table).text(&line)?;
    let left = invited.devices - invited.joined;
    let minutes = invited.expires_s.div_ceil(60);
    progress.notice(&format!("serving for {minutes} minutes, or until Ctrl-C; number of devices invited: {left}"));

    tokio::select! {
        Err(error) = server.serve() => return Err(failed(error)),
        _ = tokio::time::timeout(Duration::from_secs(invited.expires_s), until_ended(session, &invited.words)) => {}
    }
    progress.notice("the invitation has ended, so nothing is served any more");
    Ok(ExitKind::Ok.code())
}

/// A node that does not answer may be restarting, which its invitation survives.
async fn until_ended(session: &mut NodeSession, words: &str) {
    let has_ended =
        |open: Option<InvitationReport>| open.is_none_or(|open| open.words != words || open.joined >= open.devices);
    while !session.client.call(INVITATION.call()).await.is_ok_and(has_ended) {
        tokio::time::sleep(Duration::from_millis(500)).await;
    }
}
