//! Tells from the header of a program, library or object file for which platform it is built. `make` compares only dates, so
//! such a file from another platform breaks the next build here.

use super::FetchedFile;
use crate::client::ApiClient;
use rc_node_model::api::{PeerView, ResultView};
use rc_node_model::routes::{NOT_LIVE, PEERS, TASK};
use std::fs::File;
use std::io::{Read, Seek, SeekFrom};
use std::path::Path;

/// The part of a file that has its header, and on Android the name of the linker or the system's note.
const HEAD_BYTES: u64 = 2_048;

/// The platform of machine code, in the words of `rc-node peers`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct NativePlatform {
    pub(crate) system: &'static str,
    /// The beginning of the architecture's name; empty for code that suits several.
    pub(crate) arch: &'static str,
}

impl NativePlatform {
    /// Recognises the platform from the first bytes of a file.
    ///
    /// The numbers are `e_machine` of ELF, `cputype` of Mach-O, and `Machine` of PE and COFF.
    pub(crate) fn of_head(head: &[u8]) -> Option<Self> {
        let number = |at: usize| head.get(at..)?.first_chunk().map(|bytes| u16::from_le_bytes(*bytes));
        let has = |text: &[u8]| head.windows(text.len()).any(|part| part == text);
        let (system, machine) = match head {
            [0x7f, b'E', b'L', b'F', ..] if has(b"Android\0") || has(b"/system/bin/linker") => ("android", number(18)?),
            [0x7f, b'E', b'L', b'F', ..] => ("linux", number(18)?),
            // Mach-O with 64 bits.
            [0xcf, 0xfa, 0xed, 0xfe, ..] => ("macos", number(4)?),
            // A universal binary. A Java class file has the same magic, but a higher number follows it.
            [0xca, 0xfe, 0xba, 0xbe, 0, 0, 0, 1..16, ..] => return Some(Self { system: "macos", arch: "" }),
            // A PE file has the offset of its signature at byte 60, and the machine follows the signature.
            [b'M', b'Z', ..] if head.get(number(60)?.into()..)?.starts_with(b"PE\0\0") => {
                ("windows", number(usize::from(number(60)?) + 4)?)
            }
            // A COFF object has no magic, and begins with the machine.
            [0x64, 0x86 | 0xaa, ..] if has(b".text") => ("windows", number(0)?),
            _ => return None,
        };

        let arch = match machine {
            62 | 7 | 0x8664 => "x86_64",
            183 | 12 | 0xaa64 => "aarch64",
            3 | 0x14c => "x86",
            40 => "arm",
            243 => "riscv",
            _ => "other",
        };
        Some(Self { system, arch })
    }

    fn read(mut file: impl Read + Seek) -> Option<Self> {
        let head = read_head(&mut file, 0)?;
        if !head.starts_with(b"!<arch>\n") {
            return Self::of_head(&head);
        }

        // A static library has up to three tables before its first object. Each member has a header of 60 bytes, with its
        // length as text in bytes 48 to 57. On a Mac, a header `#1/N` is followed by the member's name of N bytes.
        let mut offset = 8;
        (0..4).find_map(|_| {
            let member = read_head(&mut file, offset)?;
            let field = |range| str::from_utf8(member.get(range)?).ok()?.trim().parse::<u32>().ok();
            offset += 60 + u64::from(field(48..58)?).next_multiple_of(2);
            let name_bytes = if member.starts_with(b"#1/") { field(3..16)? } else { 0 };
            Self::of_head(member.get(60..)?.get(name_bytes as usize..)?)
        })
    }

    pub(crate) fn of(path: &Path) -> Option<Self> {
        if !path.is_file() {
            return None;
        }
        Self::read(File::open(path).ok()?)
    }

    pub(crate) fn suits(self, device: &PeerView) -> bool {
        let (system, arch) = platform_of(device);
        // The objects and static programs of Android look like those of Linux.
        (system == self.system || (system, self.system) == ("android", "linux")) && arch.starts_with(self.arch)
    }
}

/// Reads up to [`HEAD_BYTES`] from this offset.
fn read_head(file: &mut (impl Read + Seek), offset: u64) -> Option<Vec<u8>> {
    let mut head = Vec::new();
    file.seek(SeekFrom::Start(offset)).ok()?;
    file.take(HEAD_BYTES).read_to_end(&mut head).ok()?;
    Some(head)
}

/// The fuzz target: reads bytes as machine code.
pub fn fuzz_native_header(bytes: &[u8]) {
    NativePlatform::read(std::io::Cursor::new(bytes));
}

pub(crate) fn platform_of(device: &PeerView) -> (&str, &str) {
    (device.platform.as_deref().unwrap_or_default(), device.arch.as_deref().unwrap_or_default())
}

/// A device of another platform that has returned machine code.
#[derive(Debug)]
pub struct ForeignBuilder {
    /// The local device.
    pub(crate) own: PeerView,
    /// The name and the platform of the device that has built the code, for messages.
    pub(crate) shown: String,
    /// The user has asked for this device, platform or architecture.
    pub(crate) is_named: bool,
}

impl ForeignBuilder {
    /// Finds out whether the results were built on another platform. Asks the node only if they contain machine code.
    pub async fn of(client: &mut ApiClient, view: &ResultView, results: &[FetchedFile]) -> Option<Self> {
        // Returns `None` if no result is machine code.
        results.iter().find_map(FetchedFile::native_platform)?;

        let mut peers = client.call(PEERS.call()).await.ok()?;
        let own = peers.swap_remove(peers.iter().position(|peer| peer.me)?);
        let builder = peers.iter().find(|peer| Some(&peer.id) == view.device_id.as_ref())?;
        let (system, arch) = platform_of(builder);
        if (system, arch) == platform_of(&own) {
            return None;
        }

        let task = client.call(TASK.of(&view.task_id).query(&NOT_LIVE)).await;
        let asked = task.map(|task| task.requirements).unwrap_or_default();
        let choices = [&asked["required_arch"], &asked["required_platform"], &asked["only_devices"][0]];
        let is_named = choices.iter().any(|choice| !choice.is_null());
        Some(Self { shown: format!("{} ({system}, {arch})", builder.name), own, is_named })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_program_and_a_library_of_it_have_the_platform_of_the_compiler() {
        let program = std::env::current_exe().unwrap();
        let own = NativePlatform::of(&program).unwrap();
        assert!(own.system == std::env::consts::OS && std::env::consts::ARCH.starts_with(own.arch), "{own:?}");

        let mut library =
            format!("!<arch>\n{:48}{:<10}`\nabc\n{:48}{:<10}`\na.o\0", "/", 3, "#1/4", 9_000).into_bytes();
        File::open(program).unwrap().take(HEAD_BYTES).read_to_end(&mut library).unwrap();
        assert_eq!(NativePlatform::read(std::io::Cursor::new(library)), Some(own));
        for other in [&b"#!/bin/sh\n"[..], b"MZ is a text", b"\xca\xfe\xba\xbe\0\0\0\x41"] {
            assert_eq!(NativePlatform::of_head(other), None);
        }
    }
}
