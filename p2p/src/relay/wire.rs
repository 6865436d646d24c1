//! The wire format of relay streams: a request of a few bytes, then an answer, then the bytes of the connection.

use std::{io, time::Duration};

use futures::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use libp2p::{Multiaddr, PeerId, kad::PeerInfo};

/// Time for a request and its answer, through both streams.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(5);
/// Longest peer id in bytes.
const ID_BYTES_MAX: usize = 64;
/// Most peers in a list.
const PEERS_MAX: u16 = 1024;
/// Most addresses of one peer in a list.
const ADDRESSES_MAX: u8 = 16;

const NEIGHBOURS: u8 = 1;
const TO: u8 = 2;
const FROM: u8 = 3;
const LIST: u8 = 4;

/// The first message on a relay stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RelayRequest {
    /// Send the list of members with a direct connection, and close the stream.
    Neighbours,
    /// Like `Neighbours`, with each member's addresses.
    List,
    /// Connect this stream with that member.
    To(PeerId),
    /// A connection from that member begins.
    From(PeerId),
}

/// The answer to a request for a connection. The discriminant is the byte on the wire.
#[derive(Clone, Copy)]
pub(crate) enum Readiness {
    Refused = 0,
    Ready = 1,
}

impl RelayRequest {
    pub(crate) async fn write<W: AsyncWrite + Unpin>(self, stream: &mut W) -> io::Result<()> {
        let mut bytes = Vec::new();
        match self {
            Self::Neighbours => bytes.push(NEIGHBOURS),
            Self::List => bytes.push(LIST),
            Self::To(peer) => put_peer(&mut bytes, TO, peer),
            Self::From(peer) => put_peer(&mut bytes, FROM, peer),
        }
        stream.write_all(&bytes).await?;
        stream.flush().await
    }

    pub(crate) async fn read<R: AsyncRead + Unpin>(stream: &mut R) -> io::Result<Self> {
        match read_byte(stream).await? {
            NEIGHBOURS => Ok(Self::Neighbours),
            LIST => Ok(Self::List),
            TO => Ok(Self::To(read_peer(stream).await?)),
            FROM => Ok(Self::From(read_peer(stream).await?)),
            _ => Err(invalid("unknown request")),
        }
    }
}

/// Limits the time of a request.
pub(crate) async fn in_time<T>(request: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    tokio::time::timeout(ANSWER_TIME_MAX, request).await.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()))
}

/// Answers a request for a connection.
pub(crate) async fn write_ready<W: AsyncWrite + Unpin>(stream: &mut W, readiness: Readiness) -> io::Result<()> {
    stream.write_all(&[readiness as u8]).await?;
    stream.flush().await
}

/// Waits until the connection is ready.
pub(crate) async fn read_ready<R: AsyncRead + Unpin>(stream: &mut R) -> io::Result<()> {
    match read_byte(stream).await? {
        1 => Ok(()),
        _ => Err(io::Error::new(io::ErrorKind::NotFound, "the relay has no room, or no link to this member")),
    }
}

pub(crate) async fn write_peers<W: AsyncWrite + Unpin>(stream: &mut W, peers: &[PeerId]) -> io::Result<()> {
    let count = u16::try_from(peers.len()).unwrap_or(PEERS_MAX).min(PEERS_MAX);
    let mut bytes = count.to_be_bytes().to_vec();
    for peer in peers.iter().take(count.into()) {
        put_id(&mut bytes, *peer);
    }
    stream.write_all(&bytes).await?;
    stream.close().await
}

pub(crate) async fn read_peers<R: AsyncRead + Unpin>(stream: &mut R) -> io::Result<Vec<PeerId>> {
    let mut peers = Vec::new();
    for _ in 0..read_count(stream).await? {
        peers.push(read_peer(stream).await?);
    }
    Ok(peers)
}

pub(crate) async fn write_list<W: AsyncWrite + Unpin>(stream: &mut W, list: &[PeerInfo]) -> io::Result<()> {
    let count = u16::try_from(list.len()).unwrap_or(PEERS_MAX).min(PEERS_MAX);
    let mut bytes = count.to_be_bytes().to_vec();
    for info in list.iter().take(count.into()) {
        put_id(&mut bytes, info.peer_id);
        let sized = info.addrs.iter().filter_map(|address| Some((u8::try_from(address.len()).ok()?, address)));
        let addresses: Vec<_> = sized.take(ADDRESSES_MAX.into()).collect();
        bytes.push(addresses.len() as u8);
        for (length, address) in addresses {
            bytes.push(length);
            bytes.extend_from_slice(address.as_ref());
        }
    }
    stream.write_all(&bytes).await?;
    stream.close().await
}

pub(crate) async fn read_list<R: AsyncRead + Unpin>(stream: &mut R) -> io::Result<Vec<PeerInfo>> {
    let mut list = Vec::new();
    for _ in 0..read_count(stream).await? {
        let mut info = PeerInfo { peer_id: read_peer(stream).await?, addrs: Vec::new() };
        let count = read_byte(stream).await?;
        if count > ADDRESSES_MAX {
            return Err(invalid("too many addresses"));
        }

        for _ in 0..count {
            let mut address = vec![0; read_byte(stream).await?.into()];
            stream.read_exact(&mut address).await?;
            // A later version may know more kinds of addresses.
            info.addrs.extend(Multiaddr::try_from(address).ok());
        }
        list.push(info);
    }
    Ok(list)
}

async fn read_count<R: AsyncRead + Unpin>(stream: &mut R) -> io::Result<u16> {
    let count = u16::from_be_bytes([read_byte(stream).await?, read_byte(stream).await?]);
    if count > PEERS_MAX { Err(invalid("too many members")) } else { Ok(count) }
}

fn put_peer(bytes: &mut Vec<u8>, kind: u8, peer: PeerId) {
    bytes.push(kind);
    put_id(bytes, peer);
}

fn put_id(bytes: &mut Vec<u8>, peer: PeerId) {
    let id = peer.to_bytes();
    // An id is a hash of at most 42 bytes.
    bytes.push(id.len() as u8);
    bytes.extend(id);
}

async fn read_peer<R: AsyncRead + Unpin>(stream: &mut R) -> io::Result<PeerId> {
    let length = usize::from(read_byte(stream).await?);
    if length > ID_BYTES_MAX {
        return Err(invalid("the id of a member is too long"));
    }
    let mut id = vec![0; length];
    stream.read_exact(&mut id).await?;
    PeerId::from_bytes(&id).map_err(|_| invalid("not the id of a member"))
}

async fn read_byte<R: AsyncRead + Unpin>(stream: &mut R) -> io::Result<u8> {
    let mut byte = [0];
    stream.read_exact(&mut byte).await?;
    Ok(byte[0])
}

fn invalid(reason: &'static str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, reason)
}

/// Fuzz target: reads a request, and the same bytes as a list.
pub(crate) fn fuzz(bytes: &[u8]) {
    use crate::parsers::{FuzzStream, finish_now};
    let mut stream = FuzzStream(bytes);
    if finish_now(RelayRequest::read(&mut stream)).is_ok() {
        drop(finish_now(read_ready(&mut stream)));
    }
    drop(finish_now(read_peers(&mut FuzzStream(bytes))));
    drop(finish_now(read_list(&mut FuzzStream(bytes))));
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::parsers::finish_now;
    use futures::io::Cursor;

    #[test]
    fn requests_and_lists_arrive_as_sent_and_nonsense_is_refused() {
        let one = PeerId::random();
        let two = PeerId::random();
        for request in [RelayRequest::Neighbours, RelayRequest::List, RelayRequest::To(one), RelayRequest::From(two)] {
            let mut sent = Vec::new();
            finish_now(request.write(&mut sent)).unwrap();
            assert_eq!(finish_now(RelayRequest::read(&mut &sent[..])).unwrap(), request);
            assert!(finish_now(RelayRequest::read(&mut &sent[..sent.len() - 1])).is_err());
        }
        let mut sent = Cursor::new(Vec::new());
        finish_now(write_peers(&mut sent, &[one, two])).unwrap();
        assert_eq!(finish_now(read_peers(&mut &sent.into_inner()[..])).unwrap(), [one, two]);
        for nonsense in [&[9][..], &[TO, 255], &[FROM, 2, 9, 9], &[]] {
            assert!(finish_now(RelayRequest::read(&mut &nonsense[..])).is_err(), "{nonsense:?}");
        }
        assert!(finish_now(read_peers(&mut &[255, 255][..])).is_err());
    }

    #[test]
    fn a_list_keeps_the_addresses_that_fit_and_can_be_read() {
        let short: Multiaddr = "/ip4/192.0.2.1/tcp/1".parse().unwrap();
        let long = format!("/dns/{}/tcp/1", "a".repeat(255)).parse().unwrap();
        let list = |addrs| [addrs, Vec::new()].map(|addrs| PeerInfo { peer_id: PeerId::random(), addrs });
        let mut list = list([vec![long], vec![short.clone(); 20]].concat());
        let mut sent = Vec::new();
        finish_now(write_list(&mut sent, &list)).unwrap();
        list[0].addrs = vec![short.clone(); ADDRESSES_MAX.into()];
        assert_eq!(finish_now(read_list(&mut &sent[..])).unwrap(), list);
        assert!(finish_now(read_list(&mut &sent[..sent.len() - 1])).is_err());
        let at = sent.windows(short.len()).rposition(|bytes| bytes == short.as_ref()).unwrap();
        sent[at..at + short.len()].fill(0xff);
        list[0].addrs.pop();
        assert_eq!(finish_now(read_list(&mut &sent[..])).unwrap(), list, "an unknown kind is skipped");
    }
}
