//! Reads the headers of a tar archive as GNU tar, bsdtar, git and Python write them: ustar, with the extensions of GNU
//! and pax. Bounds every length before it reads.
//!
//! The `tar` crate cannot read an upload from a client in its place:
//!
//! - `tar::Archive` reads long names, pax records and sparse maps into memory without a limit. Its raw mode leaves them
//!   to the caller, but then ignores the size in a pax record, and so loses its position after a file of 8 GiB or more.
//! - It takes the end of the input at a block boundary for the end of the archive, so a truncated upload would be stored.
//! - It needs a blocking reader, and the archive arrives as an async stream.
//! - `tar::PaxExtensions` splits records at newlines, and so rejects a file name that contains one.

use crate::error::TreeError;
use rc_node_base::archive::{number, skip_padding, sum};
use rc_node_base::file_details::MODE_BITS;
use std::io;
use tokio::io::{AsyncRead, AsyncReadExt};

/// Longest extended header in bytes.
const EXTENSION_BYTES_MAX: u64 = 1 << 20;
/// Most extended headers before one entry.
const EXTENSIONS_MAX: usize = 8;
const SECOND_NS: i64 = 1_000_000_000;

/// The description of an entry. Its content follows, and after it the padding.
#[derive(Debug)]
pub(super) struct TarHeader {
    pub(super) kind: u8,
    pub(super) path: Vec<u8>,
    pub(super) target: Vec<u8>,
    pub(super) mode: u32,
    pub(super) bytes: u64,
    pub(super) modified_ns: Option<i64>,
}

/// The values of extended headers, which win over those of the next entry.
#[derive(Default)]
struct HeaderOverrides {
    path: Option<Vec<u8>>,
    target: Option<Vec<u8>>,
    bytes: Option<u64>,
    modified_ns: Option<i64>,
    is_sparse: bool,
}

pub(super) fn unread(error: io::Error) -> TreeError {
    match error.kind() {
        io::ErrorKind::UnexpectedEof => TreeError::Invalid("the tar archive ends early".to_owned()),
        _ => TreeError::read("the tar archive".as_ref())(error),
    }
}

fn not_tar() -> TreeError {
    TreeError::Invalid("the data is not a tar archive, or a damaged or compressed one".to_owned())
}

fn text(field: &[u8]) -> Vec<u8> {
    field.iter().copied().take_while(|byte| *byte != 0).collect()
}

/// Reads seconds with a fraction.
fn date_ns(text: &str) -> Option<i64> {
    let (seconds, fraction) = text.split_once('.').unwrap_or((text, ""));
    let fraction = i64::from(format!("{fraction:0<9.9}").parse::<u32>().ok()?);
    let fraction = if text.starts_with('-') { -fraction } else { fraction };
    seconds.parse::<i64>().ok()?.checked_mul(SECOND_NS)?.checked_add(fraction)
}

impl HeaderOverrides {
    /// Reads records of the form `LENGTH KEY=VALUE\n`.
    fn read_pax(&mut self, mut records: &[u8]) -> Option<()> {
        while !records.is_empty() {
            let space = records.iter().position(|byte| *byte == b' ')?;
            let length: usize = str::from_utf8(&records[..space]).ok()?.parse().ok()?;
            let record = records.split_off(..length)?.get(space + 1..)?.strip_suffix(b"\n")?;
            let equals = record.iter().position(|byte| *byte == b'=')?;
            let value = &record[equals + 1..];
            match &record[..equals] {
                b"path" => self.path = Some(value.to_vec()),
                b"linkpath" => self.target = Some(value.to_vec()),
                b"size" => self.bytes = Some(str::from_utf8(value).ok()?.parse().ok()?),
                b"mtime" => self.modified_ns = date_ns(str::from_utf8(value).ok()?),
                key => self.is_sparse |= key.starts_with(b"GNU.sparse."),
            }
        }
        Some(())
    }
}

impl TarHeader {
    /// Reads the next header; `None` at the end of the archive.
    pub(super) async fn read(source: &mut (impl AsyncRead + Unpin)) -> Result<Option<Self>, TreeError> {
        let mut overrides = HeaderOverrides::default();
        for _ in 0..=EXTENSIONS_MAX {
            let mut block = [0; 512];
            source.read_exact(&mut block).await.map_err(unread)?;
            if block == [0; 512] {
                return Ok(None);
            }

            let bytes = number(&block[124..136]).filter(|_| number(&block[148..156]) == Some(sum(&block)));
            let bytes = bytes.ok_or_else(not_tar)?;
            let kind = block[156];
            if !b"LKxg".contains(&kind) {
                return Self::of(&block, bytes, overrides).map(Some).ok_or_else(not_tar);
            }

            let length = usize::try_from(bytes).ok().filter(|_| bytes <= EXTENSION_BYTES_MAX);
            let mut content = vec![0; length.ok_or_else(not_tar)?];
            source.read_exact(&mut content).await.map_err(unread)?;
            skip_padding(source, bytes).await.map_err(unread)?;
            match kind {
                b'L' => overrides.path = Some(text(&content)),
                b'K' => overrides.target = Some(text(&content)),
                b'x' => overrides.read_pax(&content).ok_or_else(not_tar)?,
                // A comment on the whole archive, such as the commit of `git archive`.
                _ => {}
            }
        }
        Err(not_tar())
    }

    fn of(block: &[u8; 512], bytes: u64, overrides: HeaderOverrides) -> Option<Self> {
        let mut path = text(&block[..100]);
        if block[257..263] == *b"ustar\0" && block[345] != 0 {
            path = [text(&block[345..500]), path].join(&b'/');
        }
        let date = || i64::try_from(number(&block[136..148])?).ok()?.checked_mul(SECOND_NS);
        Some(Self {
            kind: if overrides.is_sparse { b'S' } else { block[156] },
            path: overrides.path.unwrap_or(path),
            target: overrides.target.unwrap_or_else(|| text(&block[157..257])),
            mode: u32::try_from(number(&block[100..108])?).ok()? & MODE_BITS,
            bytes: overrides.bytes.unwrap_or(bytes),
            modified_ns: overrides.modified_ns.or_else(date),
        })
    }
}
