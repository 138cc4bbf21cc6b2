//! Decision about a packet. PURE, but for what it asks its caller.

use std::net::{IpAddr, Ipv6Addr};

use hickory_proto::op::ResponseCode;
use hickory_proto::rr::RecordType;

use crate::wire::{self, DnsAnswer, DnsQuestion, is_question};
use crate::{DnsTable, Suffix};

/// TTL of negative answers, in seconds: a service may come at any time.
const NONE_IS_GOOD: u16 = 5;

/// Transport of a question and its answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DnsTransport {
    Udp,
    Tcp,
}

/// Action for a packet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum QueryAction {
    /// Send this back.
    Answer(Vec<u8>),
    /// Ask the machine's own servers.
    Forward,
    /// Drop it: it is no question, and two servers that answer each other's answers would never end.
    Ignore,
}

/// Decides what to do with a packet; `names`: `None` until the zone has sent some; `leads`: whether applications get to an
/// address.
pub(crate) fn decide(
    packet: &[u8],
    names: Option<&DnsTable>,
    suffix: &Suffix,
    leads: fn(Ipv6Addr) -> bool,
    over: DnsTransport,
) -> QueryAction {
    if !is_question(packet) {
        return QueryAction::Ignore;
    }
    let Some(question) = DnsQuestion::read(packet) else {
        return QueryAction::Forward;
    };
    let known = names.and_then(|names| Some((names.addresses(question.name())?, names.ttl())));
    let zone = suffix
        .name
        .as_ref()
        .filter(|zone| zone.zone_of(question.name()));
    let room = room(&question, over);
    let answer = match known {
        Some((addresses, ttl)) => known_name(question, (addresses, ttl), leads, true),
        // "Does not exist" would be remembered.
        None if names.is_none() && zone.is_some() => {
            DnsAnswer::new(question, ResponseCode::ServFail, false)
        }
        None if suffix.own && zone.is_some() => {
            let mut answer = DnsAnswer::new(question, ResponseCode::NXDomain, true);
            answer.nothing(zone, NONE_IS_GOOD);
            answer
        }
        None => return QueryAction::Forward,
    };
    QueryAction::Answer(answer.finish(room))
}

/// Replaces another server's `answer` where that says only that the name stands for one of the mesh (CNAME): Kubernetes has
/// such names, of ExternalName Services. `None`: the answer is good as it is.
pub(crate) fn led_into_mesh(
    packet: &[u8],
    answer: &[u8],
    names: &DnsTable,
    leads: fn(Ipv6Addr) -> bool,
    over: DnsTransport,
) -> Option<Vec<u8>> {
    let question = DnsQuestion::read(packet)?;
    if !question.kind().is_ip_addr() {
        return None;
    }
    let addresses = names.addresses(&wire::alias(answer)?)?;
    let room = room(&question, over);
    let answer = known_name(question, (addresses, names.ttl()), leads, false);
    Some(answer.finish(room))
}

/// The addresses that are asked for and lead to it, of those that a name has; `own`: the name is one of the mesh.
fn known_name(
    question: DnsQuestion,
    (addresses, ttl): (&[IpAddr], u32),
    leads: fn(Ipv6Addr) -> bool,
    own: bool,
) -> DnsAnswer {
    let kind = question.kind();
    let mut answer = DnsAnswer::new(question, ResponseCode::NoError, own);
    let mut wanted = addresses
        .iter()
        .filter(|address| is_wanted(address, kind))
        .filter(|address| match address {
            IpAddr::V4(_) => true,
            IpAddr::V6(address) => leads(*address),
        })
        .peekable();
    if wanted.peek().is_none() {
        answer.nothing(None, NONE_IS_GOOD);
    }
    wanted.for_each(|address| answer.address(*address, ttl));
    answer
}

/// Returns the length that an answer may have, in bytes.
fn room(question: &DnsQuestion, over: DnsTransport) -> usize {
    match over {
        DnsTransport::Udp => question.room(),
        DnsTransport::Tcp => usize::from(u16::MAX),
    }
}

fn is_wanted(address: &IpAddr, kind: RecordType) -> bool {
    let own = if address.is_ipv4() {
        RecordType::A
    } else {
        RecordType::AAAA
    };
    [own, RecordType::ANY].contains(&kind)
}

#[cfg(test)]
mod tests;
