//! Reads the values of flags that take `KEY=VALUE`.

use crate::error::CliError;
use std::collections::BTreeMap;

/// Splits one value of `flag`.
pub(crate) fn pair<'a>(flag: &str, text: &'a str) -> Result<(&'a str, &'a str), CliError> {
    let wrong =
        |what: &str| CliError::usage(format!("{flag} {text:?} has no {what}"), format!("write {flag} key=value"));
    match text.split_once('=') {
        Some(("", _)) => Err(wrong("name before the `=`")),
        Some(pair) => Ok(pair),
        None => Err(wrong("`=`")),
    }
}

/// Parses `KEY=VALUE` pairs into a map of strings.
pub(crate) fn texts(flag: &str, pairs: &[String]) -> Result<BTreeMap<String, String>, CliError> {
    let split = |text: &String| pair(flag, text).map(|(k, v)| (k.to_owned(), v.to_owned()));
    pairs.iter().map(split).collect()
}
