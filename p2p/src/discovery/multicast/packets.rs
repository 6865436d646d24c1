//! The messages of libp2p's multicast DNS (`discovery/mdns.md` in libp2p's specifications). No I/O.
//!
//! A query asks for the PTR records of `_p2p._udp.local`. A peer answers with one, and adds a TXT record for each address:
//! `dnsaddr=/ip4/192.168.1.7/tcp/4001/p2p/ID`.

use std::{net::SocketAddr, time::Duration};

use hickory_proto::{
    ProtoError,
    op::{Message, MessageType, OpCode, Query},
    rr::{
        Name, RData, Record, RecordType,
        rdata::{PTR, TXT},
    },
};
use libp2p::{Multiaddr, PeerId, multiaddr::Protocol};

use super::MulticastAnnouncement;
use crate::discovery::addresses;

const SERVICE: &str = "_p2p._udp.local.";
const ADDRESS_KEY: &str = "dnsaddr=";
/// This many addresses fit into one Ethernet frame.
const ADDRESSES_MAX: usize = 8;

/// A packet that concerns libp2p.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum MdnsPacket {
    Query,
    /// The peers in an answer, each with the time for which its addresses are valid. A reflector merges answers.
    Answer(Vec<(MulticastAnnouncement, Duration)>),
}

pub(super) fn query() -> Result<Vec<u8>, ProtoError> {
    let mut message = Message::new(0, MessageType::Query, OpCode::Query);
    message.add_query(Query::query(Name::from_ascii(SERVICE)?, RecordType::PTR));
    message.to_vec()
}

pub(super) fn answer(me: PeerId, announced: &[SocketAddr], ttl: Duration) -> Result<Vec<u8>, ProtoError> {
    let ttl = u32::try_from(ttl.as_secs()).unwrap_or(u32::MAX);
    let instance = Name::from_ascii(format!("{me}.{SERVICE}"))?;
    let mut message = Message::response(0, OpCode::Query);
    message.metadata.authoritative = true;
    message.add_answer(Record::from_rdata(Name::from_ascii(SERVICE)?, ttl, RData::PTR(PTR(instance.clone()))));

    for socket in announced.iter().take(ADDRESSES_MAX) {
        let text = format!("{ADDRESS_KEY}{}/p2p/{me}", addresses::from_socket(*socket));
        let entry = TXT::try_from(text).map_err(|error| ProtoError::from(error.to_string()))?;
        message.add_additional(Record::from_rdata(instance.clone(), ttl, RData::TXT(entry)));
    }
    message.to_vec()
}

pub(super) fn read(packet: &[u8]) -> Option<MdnsPacket> {
    let message = Message::from_vec(packet).ok()?;
    if message.metadata.message_type == MessageType::Query {
        let service = Name::from_ascii(SERVICE).ok()?;
        return message.queries.iter().any(|query| *query.name() == service).then_some(MdnsPacket::Query);
    }

    // Avahi's reflector moves additional records into the section of the answers.
    let mut peers = Vec::<(MulticastAnnouncement, Duration)>::new();
    for record in message.all_sections().filter(|record| record.ttl > 0) {
        let RData::TXT(texts) = &record.data else { continue };
        for (peer, address) in texts.txt_data.iter().filter_map(|text| read_address(text)) {
            if let Some((known, _)) = peers.iter_mut().find(|(known, _)| known.peer == peer) {
                known.addresses.push(address);
            } else {
                peers.push((
                    MulticastAnnouncement { peer, addresses: vec![address] },
                    Duration::from_secs(record.ttl.into()),
                ));
            }
        }
    }
    (!peers.is_empty()).then_some(MdnsPacket::Answer(peers))
}

fn read_address(text: &[u8]) -> Option<(PeerId, Multiaddr)> {
    let mut address: Multiaddr = str::from_utf8(text).ok()?.strip_prefix(ADDRESS_KEY)?.parse().ok()?;
    let Protocol::P2p(peer) = address.pop()? else { return None };
    Some((peer, address))
}

/// Fuzz target: reads a packet.
pub(crate) fn fuzz(packet: &[u8]) {
    read(packet);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_answer_keeps_its_addresses_also_as_a_reflector_rewrites_it() {
        let peer = libp2p::identity::Keypair::generate_ed25519().public().to_peer_id();
        let sockets = ["[fd00::1]:4001", "[fd00::2]:4001"].map(|text| text.parse().unwrap());
        let ttl = Duration::from_secs(90);
        let announcement = MulticastAnnouncement { peer, addresses: sockets.map(addresses::from_socket).into() };
        let expected = Some(MdnsPacket::Answer(vec![(announcement, ttl)]));

        let packet = answer(peer, &sockets, ttl).unwrap();
        assert_eq!(read(&packet), expected);

        let mut reflected = Message::from_vec(&packet).unwrap();
        reflected.answers = std::mem::take(&mut reflected.additionals);
        assert_eq!(read(&reflected.to_vec().unwrap()), expected);

        assert_eq!(read(&answer(peer, &sockets, Duration::ZERO).unwrap()), None, "a goodbye announces nothing");
        assert_eq!(read(&packet[..packet.len() - 1]), None);
    }

    #[test]
    fn only_queries_for_libp2p_count() {
        assert_eq!(read(&query().unwrap()), Some(MdnsPacket::Query));

        let mut printers = Message::new(0, MessageType::Query, OpCode::Query);
        printers.add_query(Query::query(Name::from_ascii("_ipp._tcp.local.").unwrap(), RecordType::PTR));
        assert_eq!(read(&printers.to_vec().unwrap()), None);
    }
}
