//! The names of files that Windows would refuse or, worse, take for something else: a device, a hidden stream of another
//! file, or a shorter name. Follows Microsoft's "Naming Files, Paths, and Namespaces".

use std::io;
use std::path::Path;

/// Whether a name stands for a device in every directory, before Windows 11 with any extension, too.
fn is_device(name: &str) -> bool {
    let stem = name.split('.').next().unwrap_or_default().trim_end_matches(' ').to_ascii_uppercase();
    let number = stem.strip_prefix("COM").or_else(|| stem.strip_prefix("LPT"));
    ["CON", "PRN", "AUX", "NUL", "CONIN$", "CONOUT$"].contains(&stem.as_str())
        || number.is_some_and(|number| number.chars().count() == 1 && "123456789¹²³".contains(number))
}

/// Why Windows cannot have a file at a relative path with slashes; `None` if it can.
fn objection(path: &[u8]) -> Option<&'static str> {
    let Ok(path) = str::from_utf8(path) else { return Some("that is not text") };
    path.split('/').filter(|name| ![".", ".."].contains(name)).find_map(|name| {
        if name.contains(|c: char| c < ' ' || r#"<>:"\|?*"#.contains(c)) {
            Some(r#"with a control character or one of < > : " \ | ? *"#)
        } else if name.ends_with(['.', ' ']) {
            Some("that ends with a dot or a space")
        } else {
            is_device(name).then_some("of a device, such as NUL or AUX")
        }
    })
}

/// Checks a relative path that may come from another device.
///
/// # Errors
/// This system is Windows, and cannot have a file there.
pub fn check_name(path: &[u8]) -> io::Result<()> {
    let why = if cfg!(windows) { objection(path) } else { None };
    why.map_or(Ok(()), |why| Err(io::Error::other(format!("Windows does not allow a name {why}"))))
}

/// A path as devices send it: with slashes between its parts.
#[must_use]
pub fn path_bytes(path: &Path) -> Vec<u8> {
    if cfg!(windows) {
        path.to_string_lossy().replace('\\', "/").into_bytes()
    } else {
        path.as_os_str().as_encoded_bytes().to_vec()
    }
}

#[cfg(test)]
mod tests {
    use super::objection;

    #[test]
    fn names_with_another_meaning_are_refused() {
        for name in ["12:30.log", r"a\b", "what?", "a\n", "d./a", "a ", "nul", "src/Aux.c", "com1.tar.gz", "con .txt"] {
            assert!(objection(name.as_bytes()).is_some(), "{name}");
        }
        assert!(objection(b"caf\xe9").is_some());
        for name in ["", "./a b/.c", "null", "com10", "com", "a.nul", "größe & 100%.txt"] {
            assert_eq!(objection(name.as_bytes()), None, "{name}");
        }
    }
}
