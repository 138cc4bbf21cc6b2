//! Decides how to handle a DNS packet. Does no I/O, apart from what the caller's reachability
//! callback does.

use std::net::{IpAddr, Ipv6Addr};

use hickory_proto::op::ResponseCode;
use hickory_proto::rr::RecordType;

use crate::wire::{self, DnsAnswer, DnsQuestion, is_query};
use crate::{DnsTable, Suffix};

/// TTL of negative answers, in seconds. Kept short because a service can be created at any time.
const NEGATIVE_TTL_SECS: u16 = 5;

/// Transport of a query and its response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DnsTransport {
    Udp,
    Tcp,
}

/// Action to take for a received packet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum QueryAction {
    /// Send this response to the client.
    Answer(Vec<u8>),
    /// Forward the query to the upstream resolvers.
    Forward,
    /// Drop the packet because it is not a query. Two servers that replied to each other's
    /// responses would loop forever.
    Ignore,
}

/// Decides how to handle a packet.
///
/// `table` is `None` until the zone has sent the first table. `is_reachable` returns whether
/// applications can reach an IPv6 VIP.
pub(crate) fn handle_query(
    packet: &[u8],
    table: Option<&DnsTable>,
    suffix: &Suffix,
    is_reachable: fn(Ipv6Addr) -> bool,
    transport: DnsTransport,
) -> QueryAction {
    if !is_query(packet) {
        return QueryAction::Ignore;
    }
    let Some(question) = DnsQuestion::parse(packet) else {
        return QueryAction::Forward;
    };
    let entry = table.and_then(|table| Some((table.addresses(question.name())?, table.ttl())));
    let zone = suffix
        .name
        .as_ref()
        .filter(|zone| zone.zone_of(question.name()));
    let max_size = max_response_size(&question, transport);
    let answer = match entry {
        Some((addresses, ttl)) => address_answer(question, addresses, ttl, is_reachable, true),
        // Return SERVFAIL, because clients would cache NXDOMAIN.
        None if table.is_none() && zone.is_some() => {
            DnsAnswer::new(question, ResponseCode::ServFail, false)
        }
        None if suffix.authoritative && zone.is_some() => {
            let mut answer = DnsAnswer::new(question, ResponseCode::NXDomain, true);
            answer.add_negative_soa(zone, NEGATIVE_TTL_SECS);
            answer
        }
        None => return QueryAction::Forward,
    };
    QueryAction::Answer(answer.finish(max_size))
}

/// Returns whether `packet` is a query for a hostname under `suffix` that is not in `table`.
pub(crate) fn is_table_miss(packet: &[u8], table: &DnsTable, suffix: &Suffix) -> bool {
    is_query(packet)
        && DnsQuestion::parse(packet).is_some_and(|question| {
            let name = question.name();
            suffix.name.as_ref().is_some_and(|zone| zone.zone_of(name))
                && table.addresses(name).is_none()
        })
}

/// Returns a replacement for an upstream `answer` that contains only a CNAME to a mesh hostname, as
/// Kubernetes returns for ExternalName Services. Returns `None` if the answer should be relayed
/// unchanged.
pub(crate) fn resolve_mesh_cname(
    packet: &[u8],
    answer: &[u8],
    table: &DnsTable,
    is_reachable: fn(Ipv6Addr) -> bool,
    transport: DnsTransport,
) -> Option<Vec<u8>> {
    let question = DnsQuestion::parse(packet)?;
    if !question.record_type().is_ip_addr() {
        return None;
    }
    let addresses = table.addresses(&wire::cname_target(answer)?)?;
    let max_size = max_response_size(&question, transport);
    let answer = address_answer(question, addresses, table.ttl(), is_reachable, false);
    Some(answer.finish(max_size))
}

/// Builds an answer from those addresses of a hostname that match the query type and are reachable.
/// `authoritative` is true if the queried name is itself a mesh hostname.
fn address_answer(
    question: DnsQuestion,
    addresses: &[IpAddr],
    ttl: u32,
    is_reachable: fn(Ipv6Addr) -> bool,
    authoritative: bool,
) -> DnsAnswer {
    let record_type = question.record_type();
    let mut answer = DnsAnswer::new(question, ResponseCode::NoError, authoritative);
    let mut matching = addresses
        .iter()
        .filter(|address| matches_type(address, record_type))
        .filter(|address| match address {
            IpAddr::V4(_) => true,
            IpAddr::V6(address) => is_reachable(*address),
        })
        .peekable();
    if matching.peek().is_none() {
        answer.add_negative_soa(None, NEGATIVE_TTL_SECS);
    }
    matching.for_each(|address| answer.add_address(*address, ttl));
    answer
}

/// Returns the maximum response size in bytes.
fn max_response_size(question: &DnsQuestion, transport: DnsTransport) -> usize {
    match transport {
        DnsTransport::Udp => question.max_udp_size(),
        DnsTransport::Tcp => usize::from(u16::MAX),
    }
}

fn matches_type(address: &IpAddr, record_type: RecordType) -> bool {
    let address_type = if address.is_ipv4() {
        RecordType::A
    } else {
        RecordType::AAAA
    };
    [address_type, RecordType::ANY].contains(&record_type)
}

#[cfg(test)]
mod tests;
