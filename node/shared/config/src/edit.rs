//! Changes one setting in the configuration file. It replaces only the bytes of that setting, so comments and layout stay.

mod key;
#[cfg(test)]
mod tests;

pub use key::SettingKey;

use super::file::{self, FileError};
use super::layer::SettingsLayer;
use rc_node_base::durable::{self, Survives};
use std::fs::{self, File};
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use toml::Spanned;
use toml::de::{DeTable, DeValue};

/// The text of a configuration file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConfigText(pub String);

impl ConfigText {
    /// The value of a key, as `set` takes it.
    #[must_use]
    pub fn get(&self, key: &SettingKey) -> Option<String> {
        let root = DeTable::parse(&self.0).ok()?;
        let value = find(root.get_ref(), &key.path)?;
        let plain = |value: &Spanned<DeValue<'_>>| value.get_ref().as_str().unwrap_or(&self.0[value.span()]).to_owned();
        Some(match value.get_ref() {
            DeValue::Array(items) => items.iter().map(plain).collect::<Vec<_>>().join(","),
            _ => plain(value),
        })
    }

    /// The text with this value in TOML for the key, or without the key. `None` if the text is no TOML, or needs more
    /// than the change of a line, as in an inline table.
    #[must_use]
    pub fn with(&self, key: &SettingKey, value: Option<&str>) -> Option<Self> {
        let text = self.0.as_str();
        let root = DeTable::parse(text).ok()?.into_inner();
        let newline = if text.contains("\r\n") { "\r\n" } else { "\n" };
        let candidates = match (find(&root, &key.path), value) {
            (None, None) => vec![text.to_owned()],
            (None, Some(value)) => insertions(text, &root, &key.path, value, newline),
            (Some(old), _) if old.get_ref().is_table() => return None,
            (Some(old), value) => {
                let Range { start, end } = old.span();
                let line = text[..start].rfind('\n').map_or(0, |at| at + 1);
                // Comments between the entries of a list move above its key.
                let comments: String = comments_in(text, old).iter().flat_map(|comment| [*comment, newline]).collect();
                let rest = match (value, text[end..].trim_start_matches([' ', '\t'])) {
                    (Some(value), _) => [&text[line..start], value, &text[end..]].concat(),
                    (None, rest) => {
                        rest.strip_prefix("\r\n").or_else(|| rest.strip_prefix('\n')).unwrap_or(rest).to_owned()
                    }
                };
                vec![[&text[..line], comments.as_str(), rest.as_str()].concat()]
            }
        };

        let is_right = |text: &String| {
            DeTable::parse(text).is_ok_and(|root| find(root.get_ref(), &key.path).is_some() == value.is_some())
        };
        candidates.into_iter().find(is_right).map(Self)
    }
}

/// The value at a path. Parts of the path may also be one quoted key: `"battery.min"`.
fn find<'a, 'i>(table: &'a DeTable<'i>, path: &[String]) -> Option<&'a Spanned<DeValue<'i>>> {
    (1..=path.len()).find_map(|parts| {
        let name = path[..parts].join(".");
        let (_, value) = table.iter().find(|(key, _)| *key.get_ref() == name)?;
        if parts == path.len() { Some(value) } else { find(value.get_ref().as_table()?, &path[parts..]) }
    })
}

/// The comments between the entries of a list.
fn comments_in<'a>(text: &'a str, value: &Spanned<DeValue<'_>>) -> Vec<&'a str> {
    let DeValue::Array(items) = value.get_ref() else { return Vec::new() };
    let starts = std::iter::once(value.span().start).chain(items.iter().map(|item| item.span().end));
    let ends = items.iter().map(|item| item.span().start).chain([value.span().end]);
    let lines = starts.zip(ends).filter_map(|(start, end)| text.get(start..end)).flat_map(str::lines);
    lines.filter_map(|line| Some(&line[line.find('#')?..])).collect()
}

/// The texts with a new line for the key: in the innermost table that has a header, in a new table, or at the top level.
fn insertions(text: &str, root: &DeTable<'_>, path: &[String], value: &str, newline: &str) -> Vec<String> {
    let insert = |at: usize, lines: String| {
        let open_line = if at == 0 || text[..at].ends_with('\n') { "" } else { newline };
        [&text[..at], open_line, lines.as_str(), &text[at..]].concat()
    };
    let line = |depth: usize| format!("{} = {value}{newline}", path[depth..].join("."));
    let next_line = |at: usize| text[at..].find('\n').map_or(text.len(), |end| at + end + 1);
    let last_value = |table: &DeTable<'_>| {
        table.iter().filter(|(_, value)| !value.get_ref().is_table()).map(|(_, value)| value.span().end).max()
    };
    let mut texts = Vec::new();

    for depth in (1..path.len()).rev() {
        let header = find(root, &path[..depth]).filter(|table| text[table.span()].starts_with('['));
        if let Some((header, table)) = header.and_then(|header| Some((header, header.get_ref().as_table()?))) {
            texts.push(insert(next_line(last_value(table).unwrap_or(header.span().end)), line(depth)));
        }
    }

    if path.len() > 1 {
        let gap = if text.is_empty() { "" } else { newline };
        texts.push(insert(text.len(), format!("{gap}[{}]{newline}{}", path[0], line(1))));
    }

    let without_values = if root.is_empty() { text.len() } else { 0 };
    texts.push(insert(last_value(root).map_or(without_values, next_line), line(0)));
    texts
}

/// A configuration file that is being changed. Other commands that change it wait meanwhile.
#[derive(Debug)]
pub struct ConfigFile {
    path: PathBuf,
    /// The text as it was read.
    pub text: ConfigText,
    _lock: Option<File>,
}

impl ConfigFile {
    /// Reads the file, or the one that it links to. A missing file is empty.
    ///
    /// # Errors
    /// It cannot be read.
    pub fn open(path: &Path, to_change: bool) -> Result<Self, FileError> {
        let io = |source| FileError::Io { path: path.to_owned(), source };
        let path = fs::canonicalize(path).or_else(|_| std::path::absolute(path)).map_err(io)?;
        let lock = path.parent().filter(|_| to_change).and_then(|dir| {
            fs::create_dir_all(dir).and_then(|()| File::open(dir)).ok().filter(|dir| dir.lock().is_ok())
        });
        Ok(Self { text: ConfigText(file::read_text(&path, false)?), path, _lock: lock })
    }

    /// The settings that the file would have with this text.
    ///
    /// # Errors
    /// The text is no TOML, or has an unknown key or a value of the wrong type.
    pub fn settings(&self, text: &ConfigText) -> Result<SettingsLayer, FileError> {
        file::parse(&self.path, &text.0)
    }

    /// Replaces the file as a whole or not at all. It keeps its owner and mode; a new one is private, because addresses
    /// of webhooks are secrets.
    ///
    /// # Errors
    /// It cannot be written, or is no regular file.
    pub fn save(&self, text: &ConfigText) -> io::Result<()> {
        let old = fs::metadata(&self.path).ok();
        if old.as_ref().is_some_and(|old| !old.is_file()) {
            return Err(io::Error::other("it is not a regular file"));
        }
        durable::replace_with(&self.path, text.0.as_bytes(), Survives::PowerCut, |file| {
            #[cfg(unix)]
            if let Some(like) = old.clone().or_else(|| fs::metadata(self.path.parent()?).ok()) {
                use std::os::unix::fs::{MetadataExt, fchown};
                // Only root can give a file away, and only root needs to.
                let _ = fchown(file, Some(like.uid()), Some(like.gid()));
            }
            old.iter().try_for_each(|old| file.set_permissions(old.permissions()))
        })
    }
}
