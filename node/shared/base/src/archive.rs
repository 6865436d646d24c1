//! Packs many files into one stream and unpacks them: tar, as GNU tar writes it. A name is bytes, because the name of a
//! file need not be text. Does not know where the files are.

use std::io;
use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::io::{AsyncWrite, AsyncWriteExt};

const BLOCK_BYTES: usize = 512;
/// Longest name in a block; a longer one gets blocks of its own.
const NAME_BYTES: usize = 100;
/// Longest name that is read.
const NAME_BYTES_MAX: u64 = 64 * 1024;
/// The end of a header, which tar leaves unused, holds the fraction of a date.
const NANOSECONDS: std::ops::Range<usize> = 500..512;
const SECOND_NS: u64 = 1_000_000_000;
/// The first size in bytes that does not fit into eleven octal digits.
const OCTAL_END: u64 = 1 << 33;

/// A file in the archive.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ArchiveEntry {
    /// The path, relative to the packed directory.
    pub path: Vec<u8>,
    /// Length of the content.
    pub bytes: u64,
    /// Its permissions.
    pub mode: u32,
    /// Last change, nanoseconds since 1970. An earlier date is stored as 0.
    pub modified_ns: i64,
}

impl ArchiveEntry {
    /// Writes the entry with its content, which must have the announced length.
    pub async fn write(&self, content: impl AsyncRead + Unpin, out: &mut (impl AsyncWrite + Unpin)) -> io::Result<()> {
        if self.path.len() > NAME_BYTES {
            let name = [&self.path, &b"\0"[..]].concat();
            out.write_all(&block(b"././@LongLink", b'L', 0o644, name.len() as u64, 0)).await?;
            out.write_all(&name).await?;
            out.write_all(padding(name.len() as u64)).await?;
        }
        let name = &self.path[..self.path.len().min(NAME_BYTES)];
        out.write_all(&block(name, b'0', self.mode, self.bytes, self.modified_ns)).await?;
        if tokio::io::copy(&mut content.take(self.bytes), out).await? != self.bytes {
            return Err(io::Error::new(io::ErrorKind::UnexpectedEof, "a file became shorter while it was read"));
        }
        out.write_all(padding(self.bytes)).await
    }

    /// Reads the next entry; `None` at the end. Its content follows, and after it [`skip_padding`].
    pub async fn read(source: &mut (impl AsyncRead + Unpin)) -> io::Result<Option<Self>> {
        let mut long = None;
        loop {
            let mut block = [0; BLOCK_BYTES];
            source.read_exact(&mut block).await?;
            if block == [0; BLOCK_BYTES] {
                return Ok(None);
            }
            if number(&block[148..156]) != Some(sum(&block)) {
                return Err(damaged());
            }

            let bytes = number(&block[124..136]).ok_or_else(damaged)?;
            match block[156] {
                b'L' if bytes <= NAME_BYTES_MAX => {
                    let mut name = Vec::new();
                    (&mut *source).take(bytes).read_to_end(&mut name).await?;
                    skip_padding(source, bytes).await?;
                    long = Some(name);
                }
                b'0' => {
                    let mut path = long.take().unwrap_or_else(|| block[..NAME_BYTES].to_vec());
                    path.truncate(path.iter().position(|byte| *byte == 0).unwrap_or(path.len()));
                    let mode = number(&block[100..108]).and_then(|mode| mode.try_into().ok()).ok_or_else(damaged)?;
                    let [seconds, rest] = [136..148, NANOSECONDS].map(|field| number(&block[field]).unwrap_or(0));
                    let modified_ns = seconds.saturating_mul(SECOND_NS).saturating_add(rest).try_into();
                    return Ok(Some(Self { path, bytes, mode, modified_ns: modified_ns.unwrap_or(i64::MAX) }));
                }
                _ => return Err(damaged()),
            }
        }
    }
}

/// Ends an archive.
pub async fn finish(out: &mut (impl AsyncWrite + Unpin)) -> io::Result<()> {
    out.write_all(&[0; 2 * BLOCK_BYTES]).await?;
    out.shutdown().await
}

/// Reads what fills the last block of a content of this length.
pub async fn skip_padding(source: &mut (impl AsyncRead + Unpin), bytes: u64) -> io::Result<()> {
    let mut rest = [0; BLOCK_BYTES];
    source.read_exact(&mut rest[..padding(bytes).len()]).await.map(drop)
}

fn damaged() -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, "the archive with the files is damaged")
}

fn padding(bytes: u64) -> &'static [u8] {
    const ZEROS: [u8; BLOCK_BYTES] = [0; BLOCK_BYTES];
    let over = usize::try_from(bytes % BLOCK_BYTES as u64).unwrap_or(0);
    if over == 0 { &[] } else { &ZEROS[over..] }
}

fn block(name: &[u8], kind: u8, mode: u32, bytes: u64, modified_ns: i64) -> [u8; BLOCK_BYTES] {
    let mut block = [0; BLOCK_BYTES];
    block[..name.len()].copy_from_slice(name);
    octal(&mut block[100..108], mode.into());
    // The owner and the group.
    octal(&mut block[108..116], 0);
    octal(&mut block[116..124], 0);

    if bytes < OCTAL_END {
        octal(&mut block[124..136], bytes);
    } else {
        block[124] = 0x80;
        block[128..136].copy_from_slice(&bytes.to_be_bytes());
    }

    let modified_ns = u64::try_from(modified_ns).unwrap_or(0);
    octal(&mut block[136..148], (modified_ns / SECOND_NS).min(OCTAL_END - 1));
    octal(&mut block[NANOSECONDS], modified_ns % SECOND_NS);
    block[156] = kind;
    block[257..265].copy_from_slice(b"ustar  \0");

    let sum = sum(&block);
    octal(&mut block[148..155], sum);
    block[155] = b' ';
    block
}

/// The sum of all bytes, with the place of the sum itself counted as spaces.
pub fn sum(block: &[u8; BLOCK_BYTES]) -> u64 {
    let counted = |(at, byte): (usize, &u8)| u64::from(if (148..156).contains(&at) { b' ' } else { *byte });
    block.iter().enumerate().map(counted).sum()
}

/// Writes a number in octal digits with a NUL behind.
fn octal(field: &mut [u8], number: u64) {
    let digits = format!("{number:0width$o}\0", width = field.len() - 1);
    field.copy_from_slice(digits.as_bytes());
}

/// Reads a field with a number, in octal digits or in binary.
pub fn number(field: &[u8]) -> Option<u64> {
    if let [0x80, .., a, b, c, d, e, f, g, h] = field {
        return Some(u64::from_be_bytes([*a, *b, *c, *d, *e, *f, *g, *h]));
    }
    let text = std::str::from_utf8(field).ok()?;
    u64::from_str_radix(text.trim_matches(['\0', ' ']), 8).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(path: &[u8], bytes: u64, mode: u32) -> ArchiveEntry {
        ArchiveEntry { path: path.to_vec(), bytes, mode, modified_ns: 1_700_000_000_999_999_999 }
    }

    #[tokio::test]
    async fn files_come_out_as_they_went_in() {
        let files = [
            (entry(b"one.txt", 5, 0o644), vec![b'a'; 5]),
            (entry(b"sub/caf\xe9", 0, 0o750), Vec::new()),
            (entry(&[b'x'; 300], 1024, 0o644), vec![b'b'; 1024]),
        ];
        let mut archive = Vec::new();
        for (entry, content) in &files {
            entry.write(&content[..], &mut archive).await.unwrap();
        }
        finish(&mut archive).await.unwrap();
        let mut source = &archive[..];
        for (entry, content) in files {
            assert_eq!(ArchiveEntry::read(&mut source).await.unwrap(), Some(entry.clone()));
            let mut read = vec![0; content.len()];
            source.read_exact(&mut read).await.unwrap();
            skip_padding(&mut source, entry.bytes).await.unwrap();
            assert_eq!(read, content);
        }
        assert_eq!(ArchiveEntry::read(&mut source).await.unwrap(), None);
    }

    #[tokio::test]
    async fn sizes_of_films_fit() {
        for bytes in [OCTAL_END - 1, OCTAL_END, 50_000_000_000] {
            let film = entry(b"film.mkv", bytes, 0o644);
            let written = block(&film.path, b'0', 0o644, bytes, film.modified_ns);
            assert_eq!(ArchiveEntry::read(&mut &written[..]).await.unwrap(), Some(film));
        }
    }

    #[tokio::test]
    async fn damaged_archives_are_refused() {
        let mut archive = Vec::new();
        entry(b"one.txt", 5, 0o644).write(&b"aaaaa"[..], &mut archive).await.unwrap();
        assert!(entry(b"short", 5, 0o644).write(&b"aaaa"[..], &mut Vec::new()).await.is_err());
        let cut = &archive[..100];
        assert!(ArchiveEntry::read(&mut &cut[..]).await.is_err());
        archive[3] ^= 1;
        assert!(ArchiveEntry::read(&mut &archive[..]).await.is_err());
    }
}
