//! Explains why `join` has found no invitation. Only the device that shows the words can call them wrong.

use crate::finding::names;
use crate::obstacles::FREE_MDNS_PORT;

const WRONG_WORDS: &str = "the words are wrong, too old, or used up: they let in one device, unless `rc-node invite` was \
    given --devices; run `rc-node invite` again on the other device";
const NAME_IT: &str = "name the address that `rc-node status` shows there, with --peer";

/// The user's word on which device invites.
#[derive(Debug)]
pub enum InviterGiven {
    /// A ticket names the device, and no other one was asked.
    ByTicket,
    /// The addresses after `--peer`, if any.
    Addresses(Vec<String>),
}

/// A search for an invitation that found none.
#[derive(Debug)]
pub struct FailedSearch {
    /// The device that was meant.
    pub given: InviterGiven,
    /// The addresses of the devices that have no such invitation.
    pub refused: Vec<String>,
    /// The addresses at which no device answered.
    pub unreached: Vec<String>,
    /// Another program does not share the port of multicast DNS.
    pub is_mdns_port_taken: bool,
}

impl FailedSearch {
    /// The cause and the advice.
    pub fn explain(&self) -> (String, String) {
        let Self { given, refused, unreached, is_mdns_port_taken } = self;
        let [refusing, silent] = [refused, unreached].map(|all| names(all.iter().map(String::as_str)));
        let has_answered = match given {
            InviterGiven::ByTicket => !refused.is_empty(),
            InviterGiven::Addresses(named) => !named.is_empty() && named.iter().all(|at| refused.contains(at)),
        };
        if has_answered {
            return ("the device answered, and has no open invitation with these words".into(), WRONG_WORDS.into());
        }

        let blocked = "check that its node runs, and that no firewall, VPN, guest network or \"client isolation\" of \
                       the Wi-Fi is in the way";
        match (refused.is_empty(), unreached.is_empty()) {
            (true, true) if *is_mdns_port_taken => (
                "another program has taken UDP port 5353, so no device was found, and the words were not checked"
                    .to_owned(),
                FREE_MDNS_PORT.to_owned(),
            ),
            (true, true) => (
                "no device was found, so the words were not checked".to_owned(),
                format!("check that the device that invites is in the same network, or {NAME_IT}"),
            ),
            (true, false) => (
                format!("cannot reach {silent}, so the words were not checked"),
                format!("if that is the device that invites, {blocked}; otherwise {NAME_IT}"),
            ),
            (false, false) => (
                format!("cannot reach {silent}; only {refusing} answered, without such an invitation"),
                format!(
                    "the words may be right: if the device that invites is not among those that answered, {blocked}"
                ),
            ),
            (false, true) => (
                format!("only {refusing} answered, without such an invitation"),
                format!(
                    "if the device that invites is another one, it was not found: {NAME_IT}. Otherwise compare the \
                     words, or run `rc-node invite` there again"
                ),
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_that_no_device_has_seen_are_not_called_wrong() {
        let at = || vec!["192.0.2.1:4001".to_owned()];
        for (given, unreached) in [
            (InviterGiven::ByTicket, at()),
            (InviterGiven::Addresses(at()), at()),
            (InviterGiven::Addresses(vec![]), vec![]),
        ] {
            let (why, hint) =
                FailedSearch { given, refused: Vec::new(), unreached, is_mdns_port_taken: false }.explain();
            assert!(why.ends_with("the words were not checked") && !hint.contains("wrong"), "{why}: {hint}");
        }
    }

    #[test]
    fn a_taken_port_explains_why_no_device_was_found() {
        let given = InviterGiven::Addresses(Vec::new());
        let search = FailedSearch { given, refused: Vec::new(), unreached: Vec::new(), is_mdns_port_taken: true };
        let (why, hint) = search.explain();
        assert!(why.contains("UDP port 5353") && hint.contains("--peer"), "{why}: {hint}");
    }
}
