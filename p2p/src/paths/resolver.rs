//! The system's resolver of host names, on Android too. A program that was built for Linux finds no `/etc/resolv.conf`
//! there, so it asks Android's resolver as Android's C library does (`android_getaddrinfo_proxy` in bionic). The answers
//! then follow the network's name servers, a VPN and "Private DNS".

use std::{
    io::{self, Read},
    net::{Ipv4Addr, SocketAddr, SocketAddrV6, ToSocketAddrs},
};

/// The longest answer that is read; an address takes about 50 bytes.
const ANSWER_BYTES_MAX: u64 = 64 * 1024;
/// The status with which an answer that lists addresses begins.
const STATUS_OK: [u8; 4] = *b"222\0";

/// The addresses of a host name, or of an IP address as text. Blocks.
///
/// # Errors
/// The name has no address, or no name server answers.
pub fn look_up_host(name: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
    #[cfg(target_os = "linux")]
    if name.parse::<std::net::IpAddr>().is_err()
        && let Ok(socket) = std::os::unix::net::UnixStream::connect("/dev/socket/dnsproxyd")
    {
        // The request is a line of words with a shell's quoting, and `^` stands for a missing word.
        if name.is_empty() || !name.bytes().all(|byte| byte.is_ascii_graphic() && !b"^'\"\\".contains(&byte)) {
            return Err(io::Error::new(io::ErrorKind::InvalidInput, "this is not a host name"));
        }

        socket.set_read_timeout(Some(std::time::Duration::from_mins(1)))?;
        // No service, no flags, any family, a stream, any protocol, the default network.
        io::Write::write_all(&mut &socket, format!("getaddrinfo {name} ^ 0 0 1 0 0\0").as_bytes())?;
        return read_answer(io::BufReader::new(socket), port);
    }
    (name, port).to_socket_addrs().map(Iterator::collect)
}

/// Reads a status, and then the fields of one `addrinfo` after the other.
fn read_answer(answer: impl Read, port: u16) -> io::Result<Vec<SocketAddr>> {
    let answer = &mut answer.take(ANSWER_BYTES_MAX);
    let mut found = Vec::new();
    if read_word(answer)? == STATUS_OK {
        // A word that is not zero precedes each `addrinfo`, and a zero ends the list.
        while read_word(answer)? != [0; 4] {
            // Flags, family, type and protocol.
            answer.read_exact(&mut [0; 16])?;
            found.extend(socket_address(&read_length_prefixed(answer)?, port));
            // The canonical name.
            read_length_prefixed(answer)?;
        }
    }

    if found.is_empty() {
        return Err(io::Error::other("failed to lookup address information: Android's resolver has no address"));
    }
    Ok(found)
}

fn read_word(answer: &mut impl Read) -> io::Result<[u8; 4]> {
    let mut word = [0; 4];
    answer.read_exact(&mut word).map(|()| word)
}

fn read_length_prefixed(answer: &mut impl Read) -> io::Result<Vec<u8>> {
    let count = u32::from_be_bytes(read_word(answer)?);
    let mut bytes = Vec::new();
    answer.take(count.into()).read_to_end(&mut bytes).map(|_| bytes)
}

/// Reads a `sockaddr_in` or a `sockaddr_in6` of Linux.
fn socket_address(bytes: &[u8], port: u16) -> Option<SocketAddr> {
    match u16::from_ne_bytes(*bytes.first_chunk()?) {
        // `AF_INET`: the address follows the family and the port, of two bytes each.
        2 => Some((Ipv4Addr::from(*bytes.get(4..)?.first_chunk::<4>()?), port).into()),
        // `AF_INET6`: the address follows the family, the port and four bytes of flow information. Then comes the zone.
        10 => {
            let (ip, zone) = bytes.get(8..)?.split_first_chunk::<16>()?;
            Some(SocketAddrV6::new((*ip).into(), port, 0, u32::from_ne_bytes(*zone.first_chunk()?)).into())
        }
        _ => None,
    }
}

/// Fuzz target: reads an answer.
pub(crate) fn fuzz(answer: &[u8]) {
    drop(read_answer(answer, 0));
}
