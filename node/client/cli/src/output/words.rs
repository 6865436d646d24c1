//! Short forms for tables: steps of a history, errors and addresses.

use rc_node_model::api::ErrorView;

/// Steps in a task's history. JSON calls them by the names of the recorded facts.
const STEPS: [(&str, &str); 9] = [
    ("leased", "assigned"),
    ("closed", "attempt ended"),
    ("lost", "device lost"),
    ("cancel_asked", "cancel requested"),
    ("reopened", "retry requested"),
    ("dep_done", "dependency completed"),
    ("settled", "outcome decided"),
    ("stable", "outcome stored"),
    ("files_removed", "files removed"),
];

/// A step of a task's history in plain words; unknown facts keep their names.
pub(super) fn step(fact: &str) -> &str {
    STEPS.iter().find(|(name, _)| *name == fact).map_or(fact, |&(_, words)| words)
}

/// An error in a table: of a Python traceback only the exception, which its other lines would hide.
pub(crate) fn error_line(error: &ErrorView) -> String {
    let exception = rc_node_guess::errors::python::exception(&error.message);
    let advised = crate::software::with_shell_advice(&error.message);
    format!("{}: {}", error.class, exception.or(advised.as_deref()).unwrap_or(&error.message))
}

/// The address of a device as people write it and `--peer` takes it, `192.168.1.7:4001`; others stay as they are.
pub(crate) fn address(multiaddr: &str) -> String {
    match multiaddr.split('/').collect::<Vec<_>>()[..] {
        ["", "ip4" | "dns" | "dns4" | "dns6", ip, "tcp", port] => format!("{ip}:{port}"),
        ["", "ip6", ip, "tcp", port] => format!("[{ip}]:{port}"),
        _ => multiaddr.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::{address, error_line, step};
    use rc_node_model::api::ErrorView;

    #[test]
    fn a_table_has_the_exception_of_a_traceback() {
        let line =
            |message: &str| error_line(&ErrorView { class: "task_error".to_owned(), message: message.to_owned() });
        let trace =
            "Traceback (most recent call last):\n  File \"x\", line 1\n    1/0\nZeroDivisionError: division by zero";
        assert_eq!(line(trace), "task_error: ZeroDivisionError: division by zero");
        assert_eq!(line("exit code 1"), "task_error: exit code 1");
    }

    #[test]
    fn an_address_is_shown_as_it_is_typed() {
        for (multiaddr, expected) in [
            ("/ip4/192.168.1.7/tcp/4001", "192.168.1.7:4001"),
            ("/ip6/fd00::7/tcp/4001", "[fd00::7]:4001"),
            ("/ip4/192.168.1.7/udp/4001/quic-v1", "/ip4/192.168.1.7/udp/4001/quic-v1"),
        ] {
            assert_eq!(address(multiaddr), expected);
        }
    }

    #[test]
    fn unknown_facts_keep_their_names() {
        assert_eq!((step("leased"), step("submitted")), ("assigned", "submitted"));
    }
}
