//! Names that people choose, in any script: their one Unicode form, the characters that they may have, their width on a
//! terminal, and lists of them.

use unicode_normalization::UnicodeNormalization;
use unicode_width::UnicodeWidthStr;

/// Longest name of a schedule, a template, or a task, group or variable of a flow, in characters.
pub const NAME_CHARS_MAX: usize = 64;

/// The name in Unicode's composed form (NFC). macOS and some keyboards write `ü` as `u` and a mark.
pub fn composed(name: &str) -> String {
    if name.is_ascii() { name.to_owned() } else { name.nfc().collect() }
}

/// Whether two names are the same apart from their Unicode form.
pub fn is_same(one: &str, other: &str) -> bool {
    one == other || (!(one.is_ascii() && other.is_ascii()) && one.nfc().eq(other.nfc()))
}

/// Checks a name and returns it composed. It may have English letters, digits, the signs in `signs`, and all visible
/// characters outside ASCII. The error is a sentence about the name, without its subject.
pub fn checked(name: &str, signs: &str) -> Result<String, String> {
    let name = composed(name);
    let is_foreign = |c: char| !c.is_ascii() && !c.is_control() && !c.is_whitespace();
    if let Some(c) = name.chars().find(|c| !c.is_ascii_alphanumeric() && !signs.contains(*c) && !is_foreign(*c)) {
        let allowed: Vec<_> = signs.chars().map(|sign| format!("{sign:?}")).collect();
        return Err(format!("has the character {c:?}; use letters of any script, digits and {}", allowed.join(" ")));
    }
    match name.chars().count() {
        0 => Err("is empty".to_owned()),
        _ if name.trim() != name => Err("begins or ends with a space".to_owned()),
        1..=NAME_CHARS_MAX => Ok(name),
        count => Err(format!("has {count} characters; the limit is {NAME_CHARS_MAX}")),
    }
}

/// The text with spaces after it, so that it fills this many columns of a terminal.
pub fn padded(text: &str, columns: usize) -> String {
    format!("{text}{}", " ".repeat(columns.saturating_sub(text.width())))
}

/// Joins the parts of a list that was split at its commas wherever they form a known name. The longest name counts.
pub fn rejoined(mut parts: &[String], known: &[&str]) -> Vec<String> {
    let folded = |name: &str| composed(name.trim()).to_lowercase();
    let mut names = Vec::new();
    while !parts.is_empty() {
        let fits = |name: &&str| {
            let count = name.split(',').count();
            let typed = folded(&parts.get(..count)?.join(","));
            let name = folded(name);
            (typed == name).then_some(count)
        };
        let (name, rest) = parts.split_at(known.iter().filter_map(fits).max().unwrap_or(1));
        names.push(name.join(","));
        parts = rest;
    }
    names
}

/// The words of an invitation or a recovery phrase with spaces between them, in place of hyphens or commas.
pub fn spaced(words: &str) -> String {
    words.replace(['-', '–', '—', '_', ',', '.'], " ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refusal_names_its_cause() {
        for name in ["下载", "डाउनलोड", "a b, c", &"字".repeat(64)] {
            assert_eq!(checked(name, " ,").as_deref(), Ok(name));
        }
        assert_eq!(checked(&"u\u{308}".repeat(64), ""), Ok("ü".repeat(64)));
        for (name, why) in
            [("a/b", "'/'"), ("a\u{a0}b", "a0"), ("", "empty"), ("a ", "space"), (&"字".repeat(65), "65")]
        {
            assert!(checked(name, " ").is_err_and(|said| said.contains(why)), "{name}");
        }
    }

    #[test]
    fn commas_of_known_names_do_not_split_a_list() {
        let known = ["laptop", "old", "Laptop, old", "a,b", "a,b,c", "Küche, alt"];
        for (typed, names) in [
            ("laptop, old", &["laptop, old"][..]),
            ("laptop,old", &["laptop", "old"]),
            ("pi, laptop, old,nas", &["pi", " laptop, old", "nas"]),
            ("a,b,c,a,b", &["a,b,c", "a,b"]),
            ("Ku\u{308}che, alt", &["Ku\u{308}che, alt"]),
        ] {
            assert_eq!(rejoined(&typed.split(',').map(str::to_owned).collect::<Vec<_>>(), &known), names);
        }
    }
}
