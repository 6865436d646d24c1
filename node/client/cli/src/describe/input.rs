//! Reads the files that requests are made of. A wrong file is refused by its length or by its beginning, before it fills
//! the memory.

use crate::args::SubmitArgs;
use crate::error::{CliError, ExitKind};
use crate::session::{NodePaths, NodeSession};
use rc_node_base::text::{self, NotText};
use rc_node_base::units::{show_limit, show_size};
use rc_node_config::SettingsLayer;
use rc_node_model::routes::BLOBS;
use rc_node_store::blobs::StoreLimits;
use serde::de::IgnoredAny;
use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

/// Longest file with a flow, bytes.
pub(crate) const FLOW_BYTES_MAX: u64 = 64 << 20;
/// Longest part of a file with a task besides the payload, bytes.
const REST_BYTES_MAX: u64 = 1 << 20;
/// The beginning of a longer file is checked before the rest is read.
const BEGINNING_BYTES: u64 = 1 << 20;
/// Longest line of a list or a table, bytes. This is far more than an argument can have, because a command may take
/// only the line's number, `{#}`, and read the line itself.
const LINE_BYTES_MAX: usize = 16 << 20;

/// A file or standard input, as far as it has been read.
pub(crate) struct InputText {
    pub(crate) name: String,
    source: Box<dyn Read + Send>,
    /// The length of a regular file, else 0.
    known_bytes: u64,
    bytes: Vec<u8>,
}

impl InputText {
    /// Opens a file, or standard input for `-`, and checks its beginning.
    pub(crate) fn open(path: &Path, is_json: bool) -> Result<Self, CliError> {
        let mut input = if path.as_os_str() == "-" {
            Self { name: "standard input".to_owned(), source: Box::new(io::stdin()), known_bytes: 0, bytes: Vec::new() }
        } else {
            let file = File::open(path).map_err(|error| CliError::file("read", path.display(), &error))?;
            let known_bytes = file.metadata().map_or(0, |about| about.len());
            Self { name: path.display().to_string(), source: Box::new(file), known_bytes, bytes: Vec::new() }
        };
        input.read_up_to(BEGINNING_BYTES)?;
        if input.bytes.len() as u64 > BEGINNING_BYTES {
            input.check_beginning(is_json)?;
        }
        Ok(input)
    }

    fn check_beginning(&self, is_json: bool) -> Result<(), CliError> {
        // No character and no number ends there.
        let end = self.bytes.iter().rposition(|byte| matches!(byte, b'\n' | b',')).unwrap_or(self.bytes.len());
        let text = match text::decode(self.bytes[..end].to_vec()) {
            Ok(text) => text,
            Err(NotText::Half { .. } | NotText::Byte { .. }) => return Ok(()),
            Err(error) => return Err(self.not_text(error)),
        };
        let mut values = serde_json::Deserializer::from_str(&text).into_iter::<IgnoredAny>();
        match values.find_map(|value| value.err().filter(|error| is_json && error.is_syntax())) {
            Some(error) => {
                let why = format!("it is not JSON from line {}, column {}", error.line(), error.column());
                Err(CliError::new(ExitKind::Usage, format!("cannot read {}", self.name), why, BLOB_HINT))
            }
            None => Ok(()),
        }
    }

    /// Reads on until there is more than `max`.
    fn read_up_to(&mut self, max: u64) -> Result<(), CliError> {
        let left = (max + 1).saturating_sub(self.bytes.len() as u64);
        let expected = usize::try_from(left.min(self.known_bytes)).unwrap_or(usize::MAX);
        let reserved = self.bytes.try_reserve_exact(expected).map_err(io::Error::from);
        let read = reserved.and_then(|()| self.source.by_ref().take(left).read_to_end(&mut self.bytes));
        read.map(drop).map_err(|error| CliError::file("read", &self.name, &error))
    }

    fn fits(&mut self, max: u64) -> Result<bool, CliError> {
        Ok(self.known_bytes <= max && self.read_up_to(max).map(|()| self.bytes.len() as u64 <= max)?)
    }

    /// All bytes of a list or a table, if there are at most `max`. Stops reading at a line that is too long.
    pub(crate) fn bytes_of_lines(&mut self, max: u64) -> Result<Vec<u8>, CliError> {
        let mut line_start = 0;
        loop {
            if self.known_bytes.max(self.bytes.len() as u64) > max {
                return Err(self.too_large(max));
            }

            while let Some(window) = self.bytes.get(line_start..=line_start + LINE_BYTES_MAX) {
                match window.iter().rposition(|byte| matches!(byte, b'\n' | b'\r')) {
                    Some(end) => line_start += end + 1,
                    None => return Err(self.line_too_long(line_start)),
                }
            }

            let read = self.source.by_ref().take(LINE_BYTES_MAX as u64).read_to_end(&mut self.bytes);
            if read.map_err(|error| CliError::file("read", &self.name, &error))? == 0 {
                return Ok(std::mem::take(&mut self.bytes));
            }
        }
    }

    /// The same as text.
    pub(crate) fn read_lines(mut self, max: u64) -> Result<String, CliError> {
        text::decode(self.bytes_of_lines(max)?).map_err(|error| self.not_text(error))
    }

    /// The whole text, if it has at most `max` bytes.
    pub(crate) fn read(mut self, max: u64) -> Result<String, CliError> {
        if !self.fits(max)? {
            return Err(self.too_large(max));
        }
        text::decode(std::mem::take(&mut self.bytes)).map_err(|error| self.not_text(error))
    }

    /// The whole text, if it has no more than the node's longest payload and `rest`. Asks the node only for a text that
    /// exceeds the default.
    async fn read_for(mut self, paths: &NodePaths, rest: u64) -> Result<String, CliError> {
        let usual = StoreLimits::default().payload_bytes_max;
        if self.fits(usual + rest)? {
            return self.read(usual + rest);
        }
        let limit = match NodeSession::daemon(paths).await {
            Ok(mut session) => session.client.call(BLOBS.call()).await?.payload_max_bytes.unwrap_or(usual),
            Err(_) => paths.settings(SettingsLayer::default())?.node.blobs.payload_bytes_max,
        };
        if !self.fits(limit + rest)? {
            let error = self.too_large(limit);
            return Err(CliError { why: format!("{} (--payload-max-bytes)", error.why), ..error });
        }
        self.read(limit + rest)
    }

    fn too_large(&self, max: u64) -> CliError {
        let is_known = self.known_bytes > max;
        let length = if is_known { format!("has {}", show_size(self.known_bytes)) } else { "is too long".to_owned() };
        let why = format!("{} {length}; the limit is {}", self.name, show_size(max));
        CliError::new(ExitKind::Usage, "the request is too large", why, BLOB_HINT)
    }

    fn line_too_long(&self, line_start: usize) -> CliError {
        let line = text::line_of(&self.bytes[..line_start]);
        let why = format!("{}:{line}: the line is longer than {}", self.name, show_limit(LINE_BYTES_MAX as u64));
        CliError::new(ExitKind::Usage, "the request is too large", why, BLOB_HINT)
    }

    fn not_text(&self, error: NotText) -> CliError {
        CliError::new(ExitKind::Usage, format!("cannot read {}", self.name), error.to_string(), error.hint())
    }
}

const BLOB_HINT: &str =
    "check the file's name; give large data to a command with --in, or store it: rc-node blob put FILE";

/// The strings that `--file` and `--payload` name.
pub(crate) struct SubmitInput {
    pub(crate) file: Option<String>,
    pub(crate) payload: Option<String>,
}

impl SubmitInput {
    pub(crate) async fn read(paths: &NodePaths, args: &SubmitArgs) -> Result<Self, CliError> {
        let read = async |path: &Path, rest| InputText::open(path, true)?.read_for(paths, rest).await;
        let file = match &args.file {
            Some(path) => Some(read(path, REST_BYTES_MAX).await?),
            None => None,
        };
        let payload = match args.payload.as_deref() {
            Some(text) if text == "-" || text.starts_with('@') => {
                Some(read(Path::new(text.strip_prefix('@').unwrap_or(text)), 0).await?)
            }
            text => text.map(str::to_owned),
        };
        Ok(Self { file, payload })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Reads a file with this beginning and this length.
    fn read(beginning: &[u8], bytes: u64, is_json: bool, max: u64) -> Result<usize, String> {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), beginning).unwrap();
        file.as_file().set_len(bytes.max(beginning.len() as u64)).unwrap();
        let text = InputText::open(file.path(), is_json).and_then(|input| input.read(max));
        text.map(|text| text.len()).map_err(|error| error.why.replace(file.path().to_str().unwrap(), "FILE"))
    }

    #[test]
    fn a_wrong_file_is_refused_before_it_is_read() {
        // Reading any of them would take more memory than a machine has.
        let huge = 1 << 40;
        let rows = "1,2.5,ü\n".repeat(200_000);
        let why = |beginning: &[u8], is_json, max| read(beginning, huge, is_json, max).unwrap_err();
        assert_eq!(why(&[0x1f, 0x8b, 8, b','], false, huge), "this is compressed with gzip, not text");
        assert_eq!(why(rows.as_bytes(), true, huge), "it is not JSON from line 1, column 2");
        let length = format!("FILE has {}; the limit is {}", show_size(huge), show_size(FLOW_BYTES_MAX));
        assert_eq!(why(rows.as_bytes(), false, FLOW_BYTES_MAX), length);
    }

    /// Reads lines from a source of unknown length, such as a pipe.
    fn read_lines(source: impl Read + Send + 'static, max: u64) -> Result<usize, String> {
        let input = InputText { name: "LIST".to_owned(), source: Box::new(source), known_bytes: 0, bytes: Vec::new() };
        input.read_lines(max).map(|text| text.len()).map_err(|error| error.why)
    }

    #[test]
    fn an_endless_line_is_refused_with_its_number() {
        for lines_before in [0, 1, 700_000] {
            let endless = io::Cursor::new("ab\n".repeat(lines_before)).chain(io::repeat(b'x'));
            let why = format!("LIST:{}: the line is longer than 16 MiB", lines_before + 1);
            assert_eq!(read_lines(endless, 64 << 20), Err(why));
        }
        assert_eq!(read_lines(io::repeat(b'\n'), 64 << 20).unwrap_err(), "LIST is too long; the limit is 64.0 MiB");
    }

    #[test]
    fn lines_up_to_the_limit_are_read_with_any_line_end() {
        for end in ["\n", "\r\n", "\r"] {
            let longest = "x".repeat(LINE_BYTES_MAX);
            let list = ["a", &longest, &longest].join(end);
            assert_eq!(read_lines(io::Cursor::new(list.clone()), 64 << 20), Ok(list.len()));
            assert!(read_lines(io::Cursor::new(list + "x"), 64 << 20).is_err());
        }
    }

    #[test]
    fn a_long_file_is_read_wherever_its_beginning_ends() {
        for shift in 0..24 {
            let json = format!("[{}{}0]", " ".repeat(shift), "-1.5e+3,\"ü,\\u00fc\",true,".repeat(50_000));
            assert_eq!(read(json.as_bytes(), 0, true, FLOW_BYTES_MAX), Ok(json.len()));
        }
    }
}
