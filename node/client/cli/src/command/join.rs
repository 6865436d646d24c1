//! `join`: makes this device a member of another cluster; its node must be stopped.

use crate::args::JoinArgs;
use crate::error::{CliError, ExitKind};
use crate::output::address;
use crate::progress::ProgressReporter;
use crate::session::NodePaths;
use rc_node_base::names::spaced;
use rc_node_base::text::{decode, strip_os_error_code};
use rc_node_config as config;
use rc_node_device::identity::{self, JoinError};
use rc_node_doctor::{FailedSearch, InviterGiven};
use rc_p2p::statements::{CertifiedRights, DeviceStanding, StatementSet, VerificationKey};
use rc_p2p::{
    AskedDevices, InviterSearch, JoinCredentials, JoinTicket, Multiaddr, PeerId, SearchError, TicketError, WordsTicket,
    is_word, key_of, read_words, search_and_list,
};
use std::io::{self, BufRead, IsTerminal, Read};
use std::path::Path;
use std::time::Duration;

/// Longest search for the device that shows the words.
const SEARCH_TIME_MAX: Duration = Duration::from_secs(30);

pub(super) async fn join(place: &NodePaths, args: &JoinArgs) -> Result<u8, CliError> {
    let text = match &args.ticket[..] {
        [] => from_stdin()?,
        [dash] if dash == "-" => from_stdin()?,
        words => words.join(" "),
    };
    let way = parse(&text).map_err(|error| unreadable(&text, error))?;
    let is_ticket = matches!(way, JoinMethod::Ticket(_));
    let mut runs_tasks = true;
    let joined = match way {
        JoinMethod::Words(invitation) => {
            let JoinCredentials { ticket, statements } = by_words(place, args, invitation).await?;
            let certified = match statements.split_first_chunk::<32>() {
                Some((root, all)) => Some(read_statements(VerificationKey(*root), all)?),
                None => None,
            };
            identity::join_certified(&place.data_dir, &ticket, certified.as_ref()).map_err(refused)?;
            if let Some(certified) = certified {
                runs_tasks = may_run(&place.data_dir, &certified)?;
            }
            JoinOutcome::Now
        }
        JoinMethod::Ticket(ticket) => store(&place.data_dir, &ticket)?,
    };
    let notice = match joined {
        JoinOutcome::Now => {
            let what = if is_ticket {
                "the ticket is saved; the device joins when you start its node"
            } else {
                "joined; now start the node"
            };
            if runs_tasks {
                format!(
                    "{what}: {} --allow command,software\n\
                     `command` lets the device run commands, and `software` lets it install what they ask for with --with",
                    place.start()
                )
            } else {
                format!("{what}: {}\nit may submit tasks, but runs none", place.start())
            }
        }
        JoinOutcome::Before => "this device is a member of that cluster already, and its node is running".to_owned(),
    };
    ProgressReporter::stderr().notice(&notice);
    Ok(ExitKind::Ok.code())
}

/// Whether the certificate of this device lets it run tasks.
fn may_run(data_dir: &Path, certified: &StatementSet) -> Result<bool, CliError> {
    let keypair = identity::load_or_create(data_dir).map_err(|error| refused(error.into()))?;
    let standing = key_of(&keypair.public().to_peer_id()).map(|key| certified.view().standing(key));
    Ok(!matches!(standing, Some(DeviceStanding::In(rights)) if !rights.has(CertifiedRights::RUN)))
}

/// Reads the statements of a certified cluster.
fn read_statements(root: VerificationKey, bytes: &[u8]) -> Result<StatementSet, CliError> {
    let read = StatementSet::decode(root, bytes).map_err(|error| {
        let hint = "install the same rc-node on both devices";
        CliError::new(ExitKind::Failed, "cannot understand the other device", error.to_string(), hint)
    })?;
    let mut all = StatementSet::new(root);
    all.merge(read);
    Ok(all)
}

/// Looks for the device that gives the invitation, and asks it to let this one in.
async fn by_words(
    place: &NodePaths,
    args: &JoinArgs,
    invitation: DiscoveredInvitation,
) -> Result<JoinCredentials, CliError> {
    let DiscoveredInvitation { words, inviter, addresses } = invitation;
    let peers = config::multiaddrs("peer", &args.peers)
        .map_err(|error| CliError::usage(error.to_string(), "write e.g. --peer 192.168.1.7:4001"))?;
    // The invitation is for one device, so everything else is checked first.
    identity::may_join(&place.data_dir).map_err(refused)?;
    let keypair = identity::load_or_create(&place.data_dir).map_err(|error| refused(error.into()))?;
    let mut progress = ProgressReporter::stderr();
    progress.tell("looking for the device that gives this invitation", "");
    let shown = |all: &mut dyn Iterator<Item = &Multiaddr>| all.map(|at| address(&at.to_string())).collect();
    let given =
        if inviter.is_some() { InviterGiven::ByTicket } else { InviterGiven::Addresses(shown(&mut peers.iter())) };
    let (peers, mut asked) = (peers.into_iter().chain(addresses).collect(), AskedDevices::default());
    let search = InviterSearch { keypair, words, inviter, peers, mdns: true, time_max: SEARCH_TIME_MAX };
    let found = search_and_list(search, &mut asked).await;
    progress.clear();
    found.map_err(|error| {
        let (refused, unreached) = (shown(&mut asked.refused.iter()), shown(&mut asked.unreached.iter()));
        let (why, hint) = match error {
            SearchError::Identity(_) => (error.to_string(), String::new()),
            _ => FailedSearch { given, refused, unreached }.explain(),
        };
        CliError::new(ExitKind::Failed, "found no device that gives this invitation", why, hint)
    })
}

/// Reads words or a ticket from standard input: up to the end, or on a terminal until they are complete.
fn from_stdin() -> Result<String, CliError> {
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
struct DiscoveredInvitation {
    words: String,
    /// The device and its addresses, if a ticket names them.
    inviter: Option<PeerId>,
    addresses: Vec<Multiaddr>,
}

/// How to get into the cluster.
#[derive(Debug, PartialEq)]
enum JoinMethod {
    Words(DiscoveredInvitation),
    Ticket(JoinTicket),
}

/// Finds words or a ticket in what was typed or pasted; a ticket may have line breaks and spaces, or `rc-node join` before
/// it.
fn parse(text: &str) -> Result<JoinMethod, TicketError> {
    if let Some(words) = read_words(&spaced(text)) {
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
            let (inviter, addresses) = (Some(ticket.inviter()), ticket.addresses().to_vec());
            Ok(JoinMethod::Words(DiscoveredInvitation { words: ticket.words().to_owned(), inviter, addresses }))
        }
        ticket => Ok(JoinMethod::Ticket(ticket?)),
    }
}

fn unreadable(text: &str, error: TicketError) -> CliError {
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

pub(super) fn invalid(error: TicketError) -> CliError {
    let hint = "copy the whole line that `rc-node invite` prints on the other device";
    CliError::new(ExitKind::Usage, "the ticket is not valid", error.to_string(), hint)
}

/// How a device became a member.
pub(super) enum JoinOutcome {
    /// The membership was saved for the next start.
    Now,
    /// It was one, and its node is running.
    Before,
}

/// Saves the membership.
pub(super) fn store(data_dir: &Path, ticket: &JoinTicket) -> Result<JoinOutcome, CliError> {
    let joined = identity::join(data_dir, ticket).map(|()| JoinOutcome::Now);
    let is_own = || identity::cluster(data_dir).is_ok_and(|secret| secret.as_ref() == Some(ticket.secret()));
    joined
        .or_else(|error| match error {
            JoinError::InUse { .. } if is_own() => Ok(JoinOutcome::Before),
            error => Err(error),
        })
        .map_err(refused)
}

fn refused(error: JoinError) -> CliError {
    match error {
        JoinError::InUse { data_dir, holder } => CliError::new(
            ExitKind::Failed,
            "a node is running on this device, so it cannot join now",
            format!("{} is in use by {holder}", data_dir.display()),
            "stop the node (Ctrl-C where it runs; if it is a service, `rc-node service remove`), join, and start it again\n\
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
            CliError::new(ExitKind::Failed, "cannot save the membership", strip_os_error_code(&error), hint)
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
        for typed in [" Canal ozon\tlizard\n", "canal-ozone-lizard", "canal, ozone, lizard."] {
            assert!(matches!(parse(typed), Ok(JoinMethod::Words(found)) if found.words == words), "{typed}");
        }
        assert!(parse("").is_err() && parse("rc1typo").is_err() && parse("hello").is_err());
    }
}
