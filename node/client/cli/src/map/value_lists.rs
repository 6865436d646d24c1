//! Reads GNU parallel's lists of values: `::: VALUE…` and `:::: FILE…`. A `+` after either pairs a list with the one before.

use super::name_list::NameList;
use super::names::{lines, open_input};
use crate::args::MapArgs;
use crate::error::CliError;
use crate::system::file_name;
use rc_node_client::describe::values::joined;
use std::ffi::{OsStr, OsString};
use std::path::Path;

enum ListSource<'a> {
    Typed(&'a [OsString]),
    File(&'a OsStr),
}

fn is_separator(word: &OsString) -> bool {
    [":::", ":::+", "::::", "::::+"].iter().any(|separator| word == separator) && !Path::new(word).exists()
}

/// The lists in words that begin with a separator, each with whether it is paired with the list before.
fn sources(words: &[OsString]) -> Vec<(ListSource<'_>, bool)> {
    let mut all = Vec::new();
    for list in words.chunk_by(|_, next| !is_separator(next)) {
        let separator = list[0].as_encoded_bytes();
        let is_paired = separator.ends_with(b"+");
        if separator.starts_with(b"::::") && list.len() > 1 {
            all.extend(list[1..].iter().map(|file| (ListSource::File(file), is_paired)));
        } else {
            all.push((ListSource::Typed(&list[1..]), is_paired));
        }
    }
    all
}

/// Counts the lists, and adds the words before the first one to the command.
pub(crate) fn separate(args: &mut MapArgs) -> Result<(), CliError> {
    let Some(first) = args.names.iter().position(is_separator) else { return Ok(()) };
    if args.pipe || !args.recursive.is_empty() {
        return Err(CliError::usage("::: does not go with --pipe or -r", "use only one of them"));
    }

    // In `map gzip -d ::: a.gz`, the option is meant for gzip.
    let typed = Vec::from_iter(std::env::args_os().filter(|word| word != "--").take_while(|word| !is_separator(word)));
    let words = Vec::from_iter([args.command.clone().into()].into_iter().chain(args.names.drain(..first)));
    let is_whole = typed.ends_with(&words) || (first == 0 && args.command.contains(' '));
    args.command = words.join(OsStr::new(" ")).into_string().ok().filter(|_| is_whole).ok_or_else(|| {
        let hint = "put the options of map first, and the command in quotes: rc-node map -k 'gzip -d {}' ::: *.gz";
        CliError::usage("an option stands between the command and :::", hint)
    })?;

    let after = Vec::from_iter(std::env::args_os().skip_while(|word| !is_separator(word)).filter(|word| word != "--"));
    let taken = after.iter().enumerate().find(|(at, word)| args.names.get(*at) != Some(word));
    // A long option after the last value is hardly meant as one.
    if let Some((_, word)) =
        taken.filter(|(at, word)| *at < args.names.len() || !word.as_encoded_bytes().starts_with(b"--"))
    {
        let text = format!(
            "rc-node: {} counts as an option of map; if it is a value, write -- before the command",
            word.display()
        );
        crate::progress::ProgressReporter::stderr().notice(&text);
    }

    args.lists = sources(&args.names).len();
    Ok(())
}

/// Each line of a word is a value, as in `::: "$(seq 3)"`.
fn values_in(word: &OsString) -> Vec<OsString> {
    if Path::new(word).exists() {
        return vec![word.clone()];
    }
    word.as_encoded_bytes().split(|byte| *byte == b'\n').map(|line| file_name(line.to_vec())).collect()
}

fn read_file(path: &OsStr, null: bool) -> Result<Vec<OsString>, CliError> {
    let list = NameList::new(open_input(path)?, null, Default::default());
    let value = |line: Vec<u8>| {
        let line = line.strip_prefix(b"\xef\xbb\xbf").unwrap_or(&line);
        file_name(line.strip_suffix(b"\r").filter(|_| !null).unwrap_or(line).to_vec())
    };
    let values: std::io::Result<_> = lines(list, null).map(|line| line.map(value)).collect();
    values.map_err(|error| CliError::file("read", path.display(), &error))
}

/// The values of each list. Paired lists become one, which is as long as the shorter of them.
pub(super) fn read(args: &MapArgs) -> Result<Vec<Vec<OsString>>, CliError> {
    let mut lists: Vec<Vec<OsString>> = Vec::new();
    for (source, is_paired) in sources(&args.names) {
        let values = match source {
            ListSource::Typed(words) if args.null => words.to_vec(),
            ListSource::Typed(words) => words.iter().flat_map(values_in).collect(),
            ListSource::File(path) => read_file(path, args.null)?,
        };
        if values.is_empty() && args.lists > 1 {
            return Err(CliError::usage("one of the lists has no values", "fill it, or leave it out"));
        }

        match lists.last_mut().filter(|_| is_paired) {
            Some(last) => *last = last.iter().zip(&values).map(|(first, second)| joined(first, second)).collect(),
            None => lists.push(values),
        }
    }
    Ok(lists)
}
