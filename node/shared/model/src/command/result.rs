//! The result of `command`: one JSON object with its output and the files that it left. Readers take the part that they
//! need, and ignore fields that they do not know.

use super::inline_files::InlineFiles;
use super::payload::CommandFile;
use rc_node_base::file_details::{FileLink, OutputDetails};
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The field that is `true` in the result of a command whose work directory was kept.
pub const KEPT_FIELD: &str = "workdir_kept";
/// The field in the result of a failed command that names a likely cause which its own output does not.
pub const HINT_FIELD: &str = "hint";

/// Ends the entry of a symbolic link in `files_skipped`. Stored results without `files_skipped_kinds` are read by it.
pub const SKIPPED_LINK: &str = "is a symbolic link";
/// Ends the entry of a pipe or a socket there.
pub const SKIPPED_SPECIAL: &str = "is not a regular file";

/// The reason for which an entry of `files_skipped` has stayed on its device.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum SkipKind {
    /// It is a symbolic link, which `files_details` may list, too.
    Link,
    /// It has no content to lose, like a pipe or a socket.
    Special,
    /// Its content is missing from the results.
    #[serde(other)]
    Lost,
}

/// The result of a `command` task.
#[derive(Debug, Serialize)]
pub struct CommandResult {
    /// Its exit code and output.
    #[serde(flatten)]
    pub output: ResultOutput,
    /// The files that it left.
    #[serde(flatten)]
    pub files: ResultFiles,
}

/// The exit code and the output in a command's result.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ResultOutput {
    /// The exit code as a shell reports it; `None` in the results of other task types.
    pub return_code: Option<i64>,
    /// The beginning of the standard output.
    pub stdout: String,
    /// The beginning of the standard error.
    pub stderr: String,
    /// The blob with all of the standard output, if that is longer.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stdout_blob: Option<String>,
    /// The blob with all of the standard error, if that is longer.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stderr_blob: Option<String>,
    /// The length of the standard output in bytes, if it is longer and has no blob.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stdout_length: Option<u64>,
    /// The length of the standard error in bytes, if it is longer and has no blob.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stderr_length: Option<u64>,
    /// The software for lack of which the command has failed, or has written only empty files.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub missing: Option<MissingSoftware>,
}

/// Software that a command did not find, with its name.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum MissingSoftware {
    /// A module of Python.
    Module(String),
    /// A program that the shell has looked for.
    Program(String),
}

impl MissingSoftware {
    /// The software that a device's error message names.
    pub fn in_message(message: &str) -> Option<Self> {
        let named = |start: &str| Some(message.strip_prefix(start)?.split_once('`')?.0.to_owned());
        let module = named("Python cannot find the module `").map(Self::Module);
        module.or_else(|| named("the shell cannot find `").map(Self::Program))
    }
}

/// The files that a command left, as its result lists them.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ResultFiles {
    /// The first files; `None` if the device did not look for files.
    #[serde(rename = "files", skip_serializing_if = "Option::is_none")]
    pub listed: Option<Vec<CommandFile>>,
    /// The content of small ones among them, which have no blobs.
    #[serde(rename = "files_inline", skip_serializing_if = "InlineFiles::is_empty")]
    pub inline: InlineFiles,
    /// Whether there are more.
    #[serde(rename = "files_omitted", skip_serializing_if = "Option::is_none")]
    pub omitted: Option<bool>,
    /// All files besides the first ones, and those whose names are not UTF-8.
    #[serde(rename = "files_archive", skip_serializing_if = "Option::is_none")]
    pub archive: Option<ResultArchive>,
    /// Files that stayed on the device, with the reason.
    #[serde(rename = "files_skipped", skip_serializing_if = "Vec::is_empty")]
    pub skipped: Vec<String>,
    /// The kind of each of those. A stored result may lack them.
    #[serde(rename = "files_skipped_kinds", skip_serializing_if = "Vec::is_empty")]
    pub skipped_kinds: Vec<SkipKind>,
    /// The limit because of which files are missing.
    #[serde(rename = "files_limit", skip_serializing_if = "Option::is_none")]
    pub limit: Option<String>,
    /// Modes, dates, directories and removals. A stored result may lack them.
    #[serde(rename = "files_details", skip_serializing_if = "Option::is_none")]
    pub details: Option<OutputDetails>,
    /// For a command with `here`: the first directories whose changes are no results, such as `.git`.
    #[serde(rename = "files_withheld", skip_serializing_if = "Option::is_none")]
    pub withheld: Option<Vec<String>>,
    /// See [`KEPT_FIELD`], which is set after the result is complete.
    #[serde(rename = "workdir_kept", skip_serializing)]
    pub is_kept: bool,
}

/// A tar archive of files that a command left.
#[derive(Debug, Serialize, Deserialize)]
pub struct ResultArchive {
    /// Its hash.
    pub blob: String,
    /// Its length.
    #[serde(default)]
    pub bytes: u64,
    /// The number of files in it.
    #[serde(default)]
    pub files: usize,
}

impl CommandResult {
    /// A result without files.
    pub fn new(return_code: i32, stdout: String, stderr: String) -> Self {
        let output = ResultOutput { return_code: Some(return_code.into()), stdout, stderr, ..ResultOutput::default() };
        Self { output, files: ResultFiles::default() }
    }

    /// The result as a handler returns it.
    pub fn to_value(&self) -> Value {
        serde_json::to_value(self).expect("all keys are strings")
    }
}

impl ResultFiles {
    /// Reads the files from a result; none if that is not a command's.
    pub fn decode(result: &str) -> Self {
        serde_json::from_str(result).unwrap_or_default()
    }

    /// The files that are listed one by one.
    pub fn single(&self) -> &[CommandFile] {
        self.listed.as_deref().unwrap_or_default()
    }

    /// The links among the results.
    pub fn links(&self) -> &[FileLink] {
        self.details.as_ref().map_or(&[], |details| &details.links)
    }

    /// The first results that stayed on the device, each with the reason.
    pub fn stayed(&self) -> impl Iterator<Item = &String> {
        self.stayed_with_kinds().map(|(entry, _)| entry)
    }

    /// The same without those that have no content.
    pub fn lost(&self) -> impl Iterator<Item = &String> {
        self.stayed_with_kinds().filter(|(_, kind)| *kind != SkipKind::Special).map(|(entry, _)| entry)
    }

    fn stayed_with_kinds(&self) -> impl Iterator<Item = (&String, SkipKind)> {
        let entries = self.skipped.iter().enumerate().map(|(at, entry)| {
            (entry, self.skipped_kinds.get(at).copied().unwrap_or_else(|| crate::stored_forms::skip_kind(entry)))
        });
        entries.filter(|(_, kind)| *kind != SkipKind::Link || self.links().is_empty())
    }

    /// The hashes of the files and of their archive.
    pub fn blobs(&self) -> impl Iterator<Item = &str> {
        let single = self.single().iter().map(|file| file.blob.as_str());
        single.chain(self.archive.iter().map(|archive| archive.blob.as_str()))
    }

    /// The same without those whose content is in the result.
    pub fn stored_blobs(&self) -> impl Iterator<Item = &str> {
        self.blobs().filter(|hash| !self.inline.contains(hash))
    }

    /// Whether files are missing without an archive that holds them.
    pub fn lacks_archive(&self) -> bool {
        self.omitted == Some(true) && self.archive.is_none()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn the_kind_of_a_skipped_file_decides_whether_it_is_lost() {
        let lost = |result: Value| Vec::from_iter(ResultFiles::decode(&result.to_string()).lost().cloned());
        let entries = ["a is not a regular file", "b has other words"];
        let kinds = ["of_a_later_version", "special"];
        assert_eq!(lost(json!({ "files_skipped": entries, "files_skipped_kinds": kinds })), entries[..1]);
        assert_eq!(lost(json!({ "files_skipped": entries })), entries[1..], "a stored result has only words");
    }

    #[test]
    fn a_result_has_only_the_fields_that_are_set() {
        let mut result = CommandResult::new(3, "out".to_owned(), String::new());
        assert_eq!(result.to_value(), json!({ "return_code": 3, "stdout": "out", "stderr": "" }));
        result.files.listed = Some(Vec::new());
        result.files.omitted = Some(true);
        result.files.archive = Some(ResultArchive { blob: "b".to_owned(), bytes: 1024, files: 2 });
        let written = result.to_value();
        assert_eq!((&written["files"], &written["files_omitted"]), (&json!([]), &json!(true)));
        assert_eq!(written["files_archive"], json!({ "blob": "b", "bytes": 1024, "files": 2 }));
        let read = ResultFiles::decode(&written.to_string());
        assert_eq!((read.blobs().collect::<Vec<_>>(), read.lacks_archive()), (vec!["b"], false));
    }
}
