//! Rewords the errors of `serde`, its JSON, TOML and query parsers, and Rust's number parsers. They speak of Rust types
//! and of the parser's state; users need to know what to write.

use super::suggest::with_nearest;
use super::text::place_of;

/// Errors of the standard library's parsers, and what they mean.
const OF_STANDARD_LIBRARY: [(&str, &str); 7] = [
    ("invalid digit found in string", "must be a whole number, 0 or more"),
    ("cannot parse integer from empty string", "must be a whole number, 0 or more"),
    ("number too large to fit in target type", "is too large"),
    ("number too small to fit in target type", "is too small"),
    ("invalid float literal", "must be a number"),
    ("cannot parse float from empty string", "must be a number"),
    ("Failed to deserialize query string", "in the query"),
];

/// A parser's message in the user's words. `object` is the format's word for named fields: `an object` or `a table`.
pub fn reworded(message: &str, object: &str) -> String {
    let reword = || {
        let starts = ["invalid type: ", "invalid value: ", "invalid length "];
        let (before, rest) = starts.iter().find_map(|start| message.split_once(start))?;
        let (given, expected) = rest.rsplit_once(", expected ")?;
        let expected = expected_words(expected, object);
        let given = given_words(given, object);
        let is_word = given.starts_with(|c: char| c.is_ascii_digit() || c == '-') || ["true", "false"].contains(&given);
        let advice = if expected == "text" && is_word { format!("; write \"{given}\"") } else { String::new() };
        let kind = if given.starts_with('"') { "the text " } else { "" };
        Some(format!("{before}must be {expected}, not {kind}{given}{advice}"))
    };
    let plain = |message: String, (from, to): &(&str, &str)| message.replace(from, to);
    reword().unwrap_or_else(|| {
        OF_STANDARD_LIBRARY.iter().fold(with_nearest(message), plain).replace("unknown variant `", "unknown word `")
    })
}

fn expected_words<'a>(expected: &'a str, object: &'a str) -> &'a str {
    match expected {
        "f32" | "f64" => "a number",
        "u8" => "a whole number from 0 to 255",
        "u16" => "a whole number from 0 to 65535",
        "u32" => "a whole number from 0 to 4294967295",
        "u64" | "u128" | "usize" => "a whole number, 0 or more",
        "i8" | "i16" | "i32" | "i64" | "i128" | "isize" => "a whole number",
        "a boolean" => "true or false",
        "a string" | "a borrowed string" | "path string" | "string or map" | "variant identifier" => "text",
        "a sequence" => "a list",
        "a map" => object,
        _ if expected.starts_with("struct ") => object,
        _ if expected.starts_with("enum ") => "text",
        _ => expected,
    }
}

fn given_words<'a>(given: &'a str, object: &'a str) -> &'a str {
    /// Longest text that a message repeats, in bytes.
    const SHOWN_MAX: usize = 200;
    match given {
        "map" => object,
        "unit value" => "null",
        // A number alone is the length of a list.
        _ if given == "sequence" || given.parse::<usize>().is_ok() => "a list",
        _ if given.len() > SHOWN_MAX => "a long text",
        _ => given.strip_prefix("string ").or_else(|| given.split('`').nth(1)).unwrap_or(given),
    }
}

/// A likely cause of a syntax error that came with pasting the text from a web page or a chat, as the end of a message.
pub fn pasted(text: &str) -> String {
    let cause = |(number, line): (usize, &str)| match line {
        _ if number == 1 && line.starts_with("```") => Some("; remove the lines with ```".to_owned()),
        _ if has_false_space(line) => Some(format!("; line {number} has a no-break space in place of a space")),
        _ => None,
    };
    (1..).zip(text.lines()).find_map(cause).unwrap_or_default()
}

/// Whether a line has a no-break space where the syntax needs a space: at its start, or after a field's name.
pub fn has_false_space(line: &str) -> bool {
    line.trim_start_matches(' ').starts_with('\u{a0}') || line.contains(":\u{a0}") || line.contains("=\u{a0}")
}

/// Removes line and column from a JSON error, for strings that the user did not write.
#[must_use]
pub fn without_place(said: &str) -> &str {
    said.rsplit_once(" at line ").map_or(said, |(what, _)| what)
}

/// The cause of an error in this JSON text, without its position.
pub fn json_cause(error: &serde_json::Error, text: &str) -> String {
    let said = error.to_string();
    let said = without_place(&said);
    if error.is_data() {
        return reworded(said, "an object");
    }

    let line: usize = text.split_inclusive('\n').take(error.line().saturating_sub(1)).map(str::len).sum();
    let (before, rest) = text.split_at(text.floor_char_boundary(line + error.column().saturating_sub(1)));
    let cause = match said {
        _ if text.trim().is_empty() => "it is empty",
        _ if error.is_eof() => "it ends too early: a bracket or a quote is not closed",
        "invalid escape" => r"a backslash in a text must be doubled: \\",
        _ if said.starts_with("control character") => r"a line break or tab in a text must be written \n or \t",
        _ if rest.starts_with(['}', ']']) && before.trim_end().ends_with(',') => {
            "a trailing comma before the closing bracket is not allowed"
        }
        _ if rest.starts_with(['\'', '“', '”', '„', '‘']) => "texts and names need straight double quotes (\")",
        _ if ["//", "/*", "#"].iter().any(|start| rest.starts_with(start)) => "comments are not allowed",
        "key must be a string" => "a field's name in double quotes is missing",
        _ if ["True", "False", "None"].iter().any(|word| rest.starts_with(word)) => "write true, false or null",
        _ if ["NaN", "Infinity"].iter().any(|word| rest.starts_with(word)) => "it has no NaN and no Infinity",
        "expected value" | "expected ident" => "a value is missing, or a text has no double quotes",
        "trailing characters" => "more text follows after its end",
        other => other,
    };
    format!("{cause}{}", pasted(text))
}

/// A sentence about this JSON text without its subject: `is not JSON: …` with line and column, or `must be …`.
pub fn json_fault(error: &serde_json::Error, text: &str) -> String {
    let cause = json_cause(error, text);
    let (line, column) = place_of(error, text);
    if error.is_data() { cause } else { format!("is not JSON: {cause} at line {line} column {column}") }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::value::RawValue;

    #[test]
    fn mistakes_in_json_are_named() {
        for (text, cause) in [
            ("{\"ü\": 1,\n}", "trailing comma"),
            ("[[1, 2 , ]]", "trailing comma"),
            ("{'a': 1}", "double quotes (\")"),
            ("{\"a\": “b”}", "double quotes (\")"),
            ("{a: 1}", "name in double quotes"),
            ("{\"a\": 1 // one\n}", "comments"),
            ("[True]", "write true"),
            ("[text]", "no double quotes"),
            (r#""C:\Users""#, "backslash"),
            ("\"a\nb\"", "line break"),
            ("{\"a\": [1", "ends too early"),
            (" ", "empty"),
            ("[NaN]", "no NaN"),
            ("```json\n{}\n```", "remove the lines with ```"),
            ("{\n\"a\":\u{a0}1}", "line 2 has a no-break space"),
        ] {
            // The parser has other messages for values that it only skips.
            let skipped = serde_json::from_str::<&RawValue>(text).unwrap_err();
            for error in [skipped, serde_json::from_str::<serde_json::Value>(text).unwrap_err()] {
                assert!(json_cause(&error, text).contains(cause), "{text}: {}", json_cause(&error, text));
            }
        }
    }
}
