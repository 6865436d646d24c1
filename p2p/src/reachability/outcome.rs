//! Interprets a failed connection attempt from libp2p's nested errors.

use std::{
    error::Error,
    io::{self, ErrorKind},
};

use libp2p::{Multiaddr, PeerId, TransportError, core::upgrade::NegotiationError, swarm::DialError};

use super::bootstrap::without_peer;
use crate::membership::AdmissionError;
use crate::relay;
use crate::release::OutdatedPeer;

/// Limit on the length of an error chain; libp2p's own chains are shorter.
const DEPTH_MAX: usize = 16;

/// The meaning of a failed attempt.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum DialFailure {
    /// The host at every address refused the connection: nothing listens there.
    Refused,
    /// Some hosts accepted the connection and closed it at once, the others refused it. A process that is being
    /// killed briefly looks like this, because its connections close before its listener does.
    HungUp,
    /// At least one attempt failed in another way.
    Unreachable,
    /// The peer is not in this cluster, or has revoked this node.
    NotAMember,
    /// Another peer (perhaps this node itself) answers at this address.
    OtherPeer(Multiaddr),
}

impl From<&DialError> for DialFailure {
    fn from(error: &DialError) -> Self {
        match error {
            DialError::LocalPeerId { address } | DialError::WrongPeerId { address, .. } => {
                Self::OtherPeer(without_peer(address))
            }
            DialError::Transport(attempts) => classify_attempts(attempts),
            DialError::NoAddresses
            | DialError::DialPeerConditionFalse(_)
            | DialError::Aborted
            | DialError::Denied { .. } => Self::Unreachable,
        }
    }
}

/// Combines the errors of all addresses of one dial.
fn classify_attempts(attempts: &[(Multiaddr, TransportError<io::Error>)]) -> DialFailure {
    // A relay that is gone, or has lost the peer, says nothing about the peer's host.
    let direct = attempts.iter().filter(|(address, _)| !relay::is_relayed(address));
    let causes: Vec<_> = direct.map(|(_, error)| cause(error)).collect();
    if causes.iter().flatten().any(|error| outsider(error).is_some()) {
        return DialFailure::NotAMember;
    }

    let all_hosts_answered =
        causes.iter().all(|cause| cause.is_some_and(|error| is_refused(error) || is_hung_up(error)));
    if causes.is_empty() || !all_hosts_answered {
        DialFailure::Unreachable
    } else if causes.into_iter().flatten().all(is_refused) {
        DialFailure::Refused
    } else {
        DialFailure::HungUp
    }
}

fn cause(error: &TransportError<io::Error>) -> Option<&io::Error> {
    match error {
        TransportError::Other(error) => Some(error),
        TransportError::MultiaddrNotSupported(_) => None,
    }
}

/// The peer that a failed attempt reached and that is not in this cluster, and the address at which it answered.
pub(crate) fn dialled_outsider(error: &DialError) -> Option<(PeerId, Multiaddr)> {
    let DialError::Transport(attempts) = error else { return None };
    attempts.iter().find_map(|(address, error)| Some((outsider(cause(error)?)?, without_peer(address))))
}

/// The peer whose membership proof failed, if an error in the chain says so.
pub(crate) fn outsider(error: &io::Error) -> Option<PeerId> {
    find_cause(error, |cause| match cause.downcast_ref() {
        Some(AdmissionError::NotAMember(peer)) => Some(*peer),
        _ => None,
    })
}

/// The outdated member that a failed attempt reached, and the address at which it answered.
pub(crate) fn dialled_outdated(error: &DialError) -> Option<(OutdatedPeer, Multiaddr)> {
    let DialError::Transport(attempts) = error else { return None };
    attempts.iter().find_map(|(address, error)| Some((outdated(cause(error)?)?, without_peer(address))))
}

/// The member that was refused for its release, if an error in the chain says so.
pub(crate) fn outdated(error: &io::Error) -> Option<OutdatedPeer> {
    find_cause(error, |cause| cause.downcast_ref::<OutdatedPeer>().cloned())
}

/// Returns whether another program uses the port.
pub(crate) fn is_taken(error: &io::Error) -> bool {
    has_kind(error, |kind| kind == ErrorKind::AddrInUse)
}

fn is_refused(error: &io::Error) -> bool {
    has_kind(error, |kind| kind == ErrorKind::ConnectionRefused)
}

fn is_hung_up(error: &io::Error) -> bool {
    use ErrorKind::{BrokenPipe, ConnectionAborted, ConnectionReset, NotConnected, UnexpectedEof};
    has_kind(error, |kind| {
        matches!(kind, BrokenPipe | ConnectionAborted | ConnectionReset | NotConnected | UnexpectedEof)
    }) || is_negotiation_failure(error)
}

/// The first protocol negotiation on a connection fails in this way when the other side has closed the connection.
fn is_negotiation_failure(error: &io::Error) -> bool {
    has_cause(error, |cause| matches!(cause.downcast_ref(), Some(NegotiationError::Failed)))
}

fn has_kind(error: &io::Error, wanted: impl Fn(ErrorKind) -> bool) -> bool {
    has_cause(error, |cause| cause.downcast_ref::<io::Error>().is_some_and(|error| wanted(error.kind())))
}

fn has_cause(error: &io::Error, matches: impl Fn(&(dyn Error + 'static)) -> bool) -> bool {
    find_cause(error, |cause| matches(cause).then_some(())).is_some()
}

/// Walks the chain of errors, and returns the first value that `extract` finds.
fn find_cause<T>(error: &(dyn Error + 'static), extract: impl Fn(&(dyn Error + 'static)) -> Option<T>) -> Option<T> {
    let mut next = Some(error);
    for _ in 0..DEPTH_MAX {
        let error = next?;
        if let Some(found) = extract(error) {
            return Some(found);
        }
        // The source of an `io::Error` is the source of its content, so the content itself must be read separately.
        let content = error.downcast_ref::<io::Error>().and_then(io::Error::get_ref);
        next = match content {
            Some(content) => Some(content),
            None => error.source(),
        };
    }
    None
}
