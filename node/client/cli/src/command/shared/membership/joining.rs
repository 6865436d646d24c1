//! Reads words and tickets, and brings this device into their cluster.

mod running;

use crate::args::JoinArgs;
use crate::error::{CliError, ExitKind};
use crate::output::address;
use crate::progress::ProgressReporter;
use crate::session::{NodePaths, NodeSession};
use ::rc_node_config as config;
use rc_node_base::names::spaced;
use rc_node_base::text::{decode, strip_os_error_code};
use rc_node_device::identity::{self, JoinError};
use rc_node_doctor::{FailedSearch, InviterGiven};
use rc_node_store::storage::StorageOpenError;
use rc_p2p::statements::{CertifiedRights, DeviceStanding, StatementSet};
use rc_p2p::{
    AskedDevices, InviterSearch, JoinCredentials, JoinTicket, Multiaddr, PeerId, SearchError, TicketError, WordsTicket,
    is_word, key_of, read_words, search_and_list,
};
pub(crate) use running::meet_members;
use std::io::IsTerminal;
use std::io::{self, BufRead, Read};
use std::path::Path;
use std::time::Duration;

/// Longest search for the device that shows the words.
const SEARCH_TIME_MAX: Duration = Duration::from_secs(30);
/// The error of a search that an address could help.
pub(crate) const NOT_FOUND: &str = "found no device that gives this invitation";

/// Gets the membership and saves it. An invitation may be for one device, so everything else is checked first.
pub(crate) async fn enter(paths: &NodePaths, args: &JoinArgs, method: JoinMethod) -> Result<JoinOutcome, CliError> {
    let node = match (NodeSession::if_running(paths).await?, &method) {
        (Some(_), JoinMethod::Ticket(ticket)) if is_own(paths, ticket) => return Ok(JoinOutcome::Before),
        (Some(node), _) => Some(running::ready_to_join(node, args.force).await?),
        (None, _) => None,
    };
    if node.is_none() && matches!(method, JoinMethod::Words(_)) {
        identity::may_join(&paths.data_dir).map_err(refused)?;
    }

    let credentials = credentials(paths, args, method).await?;
    let certified = identity::pending::read_statements(&credentials.statements).map_err(|why| {
        CliError::new(
            ExitKind::Failed,
            "cannot understand the other device",
            why,
            "install the same rc-node on both devices",
        )
    })?;

    if let Some(node) = node {
        identity::pending::save(&paths.data_dir, &credentials).map_err(|error| refused(error.into()))?;
        if crate::command::shared::local_node::node_control::restart_in_place(paths, node).await? {
            return Ok(JoinOutcome::Restarted);
        }
    } else {
        identity::join_certified(&paths.data_dir, &credentials.ticket, certified.as_ref()).map_err(refused)?;
    }
    Ok(JoinOutcome::Saved { runs_tasks: certified.map_or(Ok(true), |all| may_run(&paths.data_dir, &all))? })
}

/// Whether a ticket is for the cluster that this device is in.
pub(crate) fn is_own(paths: &NodePaths, ticket: &JoinTicket) -> bool {
    identity::cluster(&paths.data_dir).is_ok_and(|secret| secret.as_ref() == Some(ticket.secret()))
}

/// Whether the certificate of this device lets it run tasks.
fn may_run(data_dir: &Path, certified: &StatementSet) -> Result<bool, CliError> {
    let keypair = identity::load_or_create(data_dir).map_err(|error| refused(error.into()))?;
    let standing = key_of(&keypair.public().to_peer_id()).map(|key| certified.view().standing(key));
    Ok(!matches!(standing, Some(DeviceStanding::In(rights)) if !rights.has(CertifiedRights::RUN)))
}

/// Looks for the device that gives an invitation, and asks it to let this one in.
pub(crate) async fn credentials(
    paths: &NodePaths,
    args: &JoinArgs,
    method: JoinMethod,
) -> Result<JoinCredentials, CliError> {
    let peers = config::multiaddrs("peer", &args.peers)
        .map_err(|error| CliError::usage(error.to_string(), "write e.g. --peer 192.168.1.7:4001"));
    let DiscoveredInvitation { words, inviter, addresses } = match method {
        JoinMethod::Words(invitation) => invitation,
        JoinMethod::Ticket(ticket) => {
            // The ticket alone makes this device a member, so a mistyped address is no reason to fail.
            let peers = peers.inspect_err(|error| ProgressReporter::stderr().notice(&error.what)).unwrap_or_default();
            return Ok(JoinCredentials { ticket: ticket.with_first_addresses(peers), statements: Vec::new() });
        }
    };
    let peers = peers?;
    let keypair = identity::load_or_create(&paths.data_dir).map_err(|error| refused(error.into()))?;
    let mut progress = ProgressReporter::stderr();
    progress.tell("looking for the device that gives this invitation", "");

    let shown = |all: &mut dyn Iterator<Item = &Multiaddr>| all.map(|at| address(&at.to_string())).collect();
    let given =
        if inviter.is_some() { InviterGiven::ByTicket } else { InviterGiven::Addresses(shown(&mut peers.iter())) };
    let peers = peers.into_iter().chain(addresses).collect();
    let mut asked = AskedDevices::default();
    let search = InviterSearch { keypair, words, inviter, peers, mdns: true, time_max: SEARCH_TIME_MAX };
    let found = search_and_list(search, &mut asked).await;
    progress.clear();

    found.map_err(|error| {
        let refused = shown(&mut asked.refused.iter());
        let unreached = shown(&mut asked.unreached.iter());
        let (why, hint) = match error {
            SearchError::Identity(_) => (error.to_string(), String::new()),
            _ if rc_node_base::system::android::is_android() && refused.is_empty() && unreached.is_empty() => (
                "Android may not let Termux search the network".to_owned(),
                "join with the ticket that `rc-node invite` shows, or add --peer with that device's address".to_owned(),
            ),
            _ => FailedSearch { given, refused, unreached, is_mdns_port_taken: rc_p2p::is_mdns_port_taken() }.explain(),
        };
        CliError::new(ExitKind::Failed, NOT_FOUND, why, hint)
    })
}

/// Reads words or a ticket from standard input: up to the end, or on a terminal until they are complete.
pub(crate) fn from_stdin() -> Result<String, CliError> {
    /// Far more than a ticket has, with its line breaks.
    const BYTES_MAX: u64 = 64 * 1024;
    let stdin = std::io::stdin();
    let terminal = stdin.is_terminal();
    if terminal {
        ProgressReporter::stderr().notice("type the three words or paste the ticket, then press Enter:");
    }

    let unread = |error: io::Error| CliError::file("read", "standard input", &error);
    let mut input = stdin.lock().take(BYTES_MAX);
    if !terminal {
        let mut bytes = Vec::new();
        input.read_to_end(&mut bytes).map_err(unread)?;
        return decode(bytes).map_err(|error| CliError::usage(format!("standard input: {error}"), error.hint()));
    }

    let mut text = String::new();
    while input.read_line(&mut text).map_err(unread)? > 0 {
        if parse(&text).is_ok() {
            break;
        }
    }
    Ok(text)
}

/// An open invitation of another device.
#[derive(Debug, PartialEq)]
pub(crate) struct DiscoveredInvitation {
    words: String,
    /// The device and its addresses, if a ticket names them.
    inviter: Option<PeerId>,
    addresses: Vec<Multiaddr>,
}

/// How to get into the cluster.
#[derive(Debug, PartialEq)]
pub(crate) enum JoinMethod {
    Words(DiscoveredInvitation),
    Ticket(JoinTicket),
}

/// Finds words or a ticket in what was typed or pasted, also after `rc-node join`. A ticket may have line breaks.
fn parse(text: &str) -> Result<JoinMethod, TicketError> {
    let command = text.trim_start().strip_prefix("rc-node ").and_then(|rest| rest.split_once(' '));
    if let Some(words) = read_words(&spaced(command.map_or(text, |(_, words)| words))) {
        return Ok(JoinMethod::Words(DiscoveredInvitation { words, inviter: None, addresses: Vec::new() }));
    }

    let text: String = text.split_whitespace().collect();
    let lower = text.to_ascii_lowercase();
    // The letters of a ticket include `2` but not `1`.
    let start = lower.find("rc1").or_else(|| lower.find("rc2")).unwrap_or(0);
    let text = text.get(start..).unwrap_or_default();
    match text.parse() {
        Err(TicketError::OtherVersion('2')) => {
            let ticket: WordsTicket = text.parse()?;
            let inviter = Some(ticket.inviter());
            let addresses = ticket.addresses().to_vec();
            Ok(JoinMethod::Words(DiscoveredInvitation { words: ticket.words().to_owned(), inviter, addresses }))
        }
        ticket => Ok(JoinMethod::Ticket(ticket?)),
    }
}

/// Reads words or a ticket.
pub(crate) fn read(text: &str) -> Result<JoinMethod, CliError> {
    parse(text).map_err(|error| unreadable(text, error))
}

fn unreadable(text: &str, error: TicketError) -> CliError {
    let is_address = |word: &&str| word.contains(':') || word.trim_end_matches('.').contains('.');
    if let (addresses, words) = text.split_whitespace().partition::<Vec<_>, _>(is_address)
        && let [address] = addresses[..]
    {
        let words = read_words(&words.join(" ")).unwrap_or_else(|| "WORDS".to_owned());
        let has_port = config::multiaddrs("peer", &[address.to_owned()]).is_ok();
        let peer = if has_port { format!(" --peer {}", rc_scheduler::shell_word(address)) } else { String::new() };
        let why = format!("it takes the three words that `rc-node invite` shows on {address}");
        return CliError::new(
            ExitKind::Usage,
            "an address lets no device in",
            why,
            format!("rc-node join {words}{peer}"),
        );
    }

    let text = &spaced(text);
    let is_one_word = |text: &str| text.split_whitespace().count() == 1 && !is_word(text.trim());
    if error != TicketError::NotATicket || is_one_word(text) {
        return invalid(error);
    }
    let why = match text.split_whitespace().count() {
        0 => "nothing was typed".to_owned(),
        3 => {
            let wrong = text.split_whitespace().find(|word| !is_word(word)).unwrap_or_default();
            format!("no invitation has the word {wrong:?}")
        }
        count => format!("an invitation has three words, not {count}"),
    };
    let hint = "type the words that `rc-node invite` shows; the first four letters of each are enough";
    CliError::new(ExitKind::Usage, "these are not the words of an invitation", why, hint)
}

pub(crate) fn invalid(error: TicketError) -> CliError {
    let hint = "copy the whole line that `rc-node invite` prints on the other device";
    CliError::new(ExitKind::Usage, "the ticket is not valid", error.to_string(), hint)
}

/// How a device became a member.
pub(crate) enum JoinOutcome {
    /// The membership was saved for the next start.
    Saved { runs_tasks: bool },
    /// Its node has started again in the new cluster.
    Restarted,
    /// It was one, and its node is running.
    Before,
}

pub(crate) fn refused(error: JoinError) -> CliError {
    match error {
        JoinError::InUse { data_dir, holder } => CliError::new(
            ExitKind::Failed,
            "a node is running on this device, so it cannot join now",
            format!("{} is in use by {holder}", data_dir.display()),
            "run `rc-node stop`, join, and run `rc-node start`\n\
             to be in both clusters, join with another --data-dir",
        ),
        JoinError::AlreadyMember { .. } => CliError::new(
            ExitKind::Failed,
            "this device already belongs to another cluster",
            "it has met other devices there",
            "leave that cluster with `rc-node leave`, or join with another --data-dir\n\
             if it has revoked this device: rc-node leave --force",
        ),
        error => {
            let hint = "check the directory, or choose another with --data-dir";
            let why = match &error {
                JoinError::Open(StorageOpenError::Io { source, .. }) => format!("{error}: {source}"),
                _ => error.to_string(),
            };
            CliError::new(ExitKind::Failed, "cannot save the membership", strip_os_error_code(&why), hint)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{DiscoveredInvitation, JoinMethod, parse};
    use rc_p2p::{ClusterSecret, JoinTicket, WordsTicket, peer_of, statements::VerificationKey};

    #[test]
    fn a_ticket_is_found_however_it_was_pasted() {
        let ticket = JoinTicket::new(ClusterSecret::from([7; 32]), []);
        let words = "canal ozone lizard";
        let inviter = peer_of(&VerificationKey([5; 32])).expect("a peer id");
        let short = WordsTicket::new(words, inviter, []).expect("words of the list");
        let invitation =
            DiscoveredInvitation { words: words.to_owned(), inviter: Some(inviter), addresses: Vec::new() };
        for (text, way) in
            [(ticket.to_string(), JoinMethod::Ticket(ticket)), (short.to_string(), JoinMethod::Words(invitation))]
        {
            let (head, tail) = text.split_at(20);
            for pasted in [
                format!("  {text}\n"),
                format!("{head}\r\n  {tail}\n"),
                format!("{head} {tail}"),
                format!("rc-node join {text}"),
                text.to_ascii_uppercase(),
            ] {
                assert_eq!(parse(&pasted).as_ref(), Ok(&way), "{pasted}");
            }
        }
        for typed in
            [" Canal ozon\tlizard\n", "canal-ozone-lizard", " rc-node join canal ozone lizard", "canal, ozone, lizard."]
        {
            assert!(matches!(parse(typed), Ok(JoinMethod::Words(found)) if found.words == words), "{typed}");
        }
        assert!(parse("").is_err() && parse("rc1typo").is_err() && parse("hello").is_err());
    }
}
