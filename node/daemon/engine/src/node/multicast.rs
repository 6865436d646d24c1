//! Says where devices will not find each other by multicast although the system lets the node try.

/// The warning for the log, if there is a reason.
pub(crate) fn warning(is_wanted: bool, platform: &str) -> Option<&'static str> {
    // Android passes multicast on only while an app holds a lock for it, which Termux does not. Sending works, so
    // nothing fails.
    (is_wanted && platform == "android").then_some(
        "Android hides the announcements of other devices: if `rc-node peers` does not show them, pass the address of \
         one with --peer",
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_phone_is_told_to_name_an_address() {
        assert!(warning(true, "android").is_some_and(|warning| warning.contains("--peer")));
        assert_eq!((warning(false, "android"), warning(true, "linux")), (None, None));
    }
}
