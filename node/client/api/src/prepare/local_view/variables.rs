//! Decides which of the shell's variables travel with `--with local`.

use std::ffi::OsString;

use rc_node_model::command::secrets::looks_secret;

/// The variables of the desktop, of agents and of the terminal, and those that the sandbox sets. `*` stands for any ending.
const OF_THIS_DEVICE: &str = "_ COLORTERM COLUMNS DBUS_* DESKTOP_* DISPLAY GDM* GNOME_* GPG_AGENT_INFO GPG_TTY ICEAUTHORITY \
    INVOCATION_ID JOURNAL_STREAM KDE_* KONSOLE_* KRB5CCNAME LINES OLDPWD PULSE_* PWD RC_* RCNODE_* SESSION_MANAGER SHLVL SSH_* \
    STY SUDO_* SYSTEMD_EXEC_PID TEMP TERM TMP TMPDIR TMUX* VSCODE_* VTE_VERSION WAYLAND_* WINDOWID XAUTHORITY XDG_CURRENT_DESKTOP \
    XDG_RUNTIME_DIR XDG_SEAT* XDG_SESSION_* XDG_VTNR";
/// A name with one of these words suggests a secret. Nobody has chosen these variables, so the test errs towards secrecy.
const SECRET_WORDS: &str =
    "AUTH COOKIE CREDENTIAL CREDENTIALS KEY PASS PASSPHRASE PASSWD PASSWORD PAT SECRET SESSION TOKEN";

/// Returns the variables that travel, and the names of the others. Both are sorted.
pub(super) fn divide(all: impl Iterator<Item = (OsString, OsString)>) -> (Vec<(String, String)>, Vec<String>) {
    let mut sent = Vec::new();
    let mut kept = Vec::new();
    for (name, value) in all {
        match (name.to_str(), value.to_str()) {
            (Some(name), Some(value)) if travels(name, value) => sent.push((name.to_owned(), value.to_owned())),
            _ => kept.push(name.to_string_lossy().into_owned()),
        }
    }

    sent.sort_unstable();
    kept.sort_unstable();
    (sent, kept)
}

fn travels(name: &str, value: &str) -> bool {
    let matches = |pattern: &str| pattern.strip_suffix('*').map_or(pattern == name, |start| name.starts_with(start));
    let is_secret_word = |word: &str| SECRET_WORDS.split(' ').any(|secret| word.eq_ignore_ascii_case(secret));
    let is_secret = looks_secret(name) || name.split('_').any(is_secret_word) || has_login(value);
    !is_secret && !OF_THIS_DEVICE.split(' ').any(matches)
}

/// Whether a value has a URL with a user or a password, as that of a proxy or a database may.
fn has_login(value: &str) -> bool {
    value.split("://").skip(1).any(|rest| rest.split('/').next().is_some_and(|host| host.contains('@')))
}

#[test]
fn secrets_and_the_desktop_stay_behind() {
    for name in ["PATH", "HOME", "CFLAGS", "VIRTUAL_ENV", "XDG_DATA_DIRS", "TOKENIZERS_PARALLELISM", "MONKEY"] {
        assert!(travels(name, "https://example.org/@a"), "{name}");
    }
    for name in
        ["DISPLAY", "SSH_AUTH_SOCK", "GH_TOKEN", "STRIPE_KEY", "my_secret_word", "PGPASSWORD", "RC_NODE_DATA_DIR"]
    {
        assert!(!travels(name, "a"), "{name}");
    }
    assert!(!travels("DATABASE_URL", "postgres://ada:word@nas/shop"));
}
