//! Finds the known word that a mistyped one was probably meant to be, for suggestions in messages.

/// The known word closest to `typed`, if it is close enough to be meant. Words that differ in a digit are different
/// names, not typing errors.
pub fn nearest<'a>(typed: &str, known: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let digits = |word: &str| word.chars().filter(char::is_ascii_digit).collect::<String>();
    let close = |word: &&str| digits(word) == digits(typed);
    let measured = known.into_iter().filter(close).map(|word| (distance(typed, word), word));
    let (errors, word) = measured.min()?;
    let one = word.chars().count();
    let other = typed.chars().count();
    // One error in a short word, two in a long one. `now` and `low` are different words, not one with an error.
    let most = match one.min(other) {
        _ if one.max(other) < 4 => 0,
        ..8 => 1,
        _ => 2,
    };
    (errors <= most && word != typed).then_some(word)
}

/// Advice in place of an unknown word: the known one that was probably meant, or else all that are allowed.
pub fn did_you_mean(typed: &str, known: &[&str]) -> String {
    match nearest(typed, known.iter().copied()) {
        Some(meant) => format!("did you mean {meant:?}?"),
        None => match known.split_last() {
            Some((last, [])) => format!("use {last}"),
            Some((last, others)) => format!("use {} or {last}", others.join(", ")),
            None => String::new(),
        },
    }
}

/// The end of a message about an unknown name: the one that was probably meant, if any is similar.
pub fn suggestion<'a>(typed: &str, known: impl IntoIterator<Item = &'a str>) -> String {
    nearest(typed, known).map_or_else(String::new, |meant| format!("; did you mean `{meant}`?"))
}

/// A message of a `serde` parser about an unknown field or word, which lists all known ones: if one of them was probably
/// meant, with this one only.
pub(crate) fn with_nearest(message: &str) -> String {
    let begin = ["unknown field `", "unknown variant `"].iter().find_map(|begin| message.find(begin));
    let (before, what) = message.split_at(begin.unwrap_or(message.len()));
    // Every second part is a word in backticks.
    let mut words = what.split('`').skip(1).step_by(2);
    let typed = words.next().unwrap_or_default();
    match (nearest(typed, words), what.split_once(", expected ")) {
        (Some(meant), Some((what, _))) => format!("{before}{what}; did you mean `{meant}`?"),
        _ => message.to_owned(),
    }
}

/// The number of characters to insert, remove, replace or swap with their neighbour (Damerau and Levenshtein, each
/// place changed at most once).
fn distance(a: &str, b: &str) -> usize {
    strsim::osa_distance(&a.to_lowercase(), &b.to_lowercase())
}

#[cfg(test)]
mod tests {
    use super::{nearest, with_nearest};

    #[test]
    fn typing_errors_are_recognised_and_other_names_are_not() {
        let known = ["echo", "sleep", "command", "python_eval", "encode", "gpu1"];
        for (typed, meant) in [
            ("ehco", Some("echo")),
            ("ecko", Some("echo")),
            ("slep", Some("sleep")),
            ("Command", Some("command")),
            ("commnad", Some("command")),
            ("pythn_evla", Some("python_eval")),
            ("echo", None),
            ("echo2", None),
            ("gpu2", None),
            ("resize", None),
            ("code", None),
            ("", None),
        ] {
            assert_eq!(nearest(typed, known), meant, "{typed}");
        }
        assert_eq!((nearest("a", ["b"]), nearest("now", ["low"]), nearest("lwo", ["slow"])), (None, None, None));
    }

    #[test]
    fn the_messages_of_parsers_name_the_nearest_field() {
        for (message, expected) in [
            ("unknown field `nmae`, expected one of `name`, `tags`", "unknown field `nmae`; did you mean `name`?"),
            (
                "line 2\nunknown field `tag`, expected `tags` or `name`",
                "line 2\nunknown field `tag`; did you mean `tags`?",
            ),
            ("unknown field `x`, expected `name`", "unknown field `x`, expected `name`"),
            ("missing field `name`", "missing field `name`"),
        ] {
            assert_eq!(with_nearest(message), expected);
        }
    }
}
