//! The subset of the DNS wire format that an address-only server needs. Uses `hickory` to decode
//! queries and encode responses.
//!
//! Forwarded messages are relayed as received and never re-encoded.

use std::net::IpAddr;

use hickory_proto::op::{Edns, Header, Message, MessageType, OpCode, Query, ResponseCode};
use hickory_proto::rr::rdata::SOA;
use hickory_proto::rr::{DNSClass, Name, RData, Record, RecordType};
use hickory_proto::serialize::binary::{BinDecodable as _, BinDecoder};

/// Advertised EDNS UDP payload size in bytes. Datagrams of this size are not fragmented.
const EDNS_PAYLOAD_BYTES: u16 = 1232;
/// Maximum number of additional records in a query: EDNS and a signature.
const MAX_ADDITIONAL_RECORDS: u16 = 2;

/// Parses a DNS name with or without the trailing dot, or returns `None` if it is invalid. Bytes
/// are taken literally, without escapes or Punycode conversion.
pub(crate) fn parse_name(text: &str) -> Option<Name> {
    let text = text.strip_suffix('.').unwrap_or(text);
    Name::from_labels(text.split('.').map(str::as_bytes)).ok()
}

/// Returns `true` if the packet is a query with any opcode.
pub(crate) fn is_query(packet: &[u8]) -> bool {
    Header::from_bytes(packet).is_ok_and(|header| header.message_type == MessageType::Query)
}

/// A standard query with exactly one question.
#[derive(Debug)]
pub(crate) struct DnsQuestion(Message);

impl DnsQuestion {
    /// Parses a query. Returns `None` if it is malformed or not a standard query, which an upstream
    /// resolver may still be able to handle.
    pub(crate) fn parse(packet: &[u8]) -> Option<Self> {
        let Header { metadata, counts } = Header::from_bytes(packet).ok()?;
        let is_standard = (metadata.message_type, metadata.op_code)
            == (MessageType::Query, OpCode::Query)
            && (counts.queries, counts.answers, counts.authorities) == (1, 0, 0)
            && counts.additionals <= MAX_ADDITIONAL_RECORDS;
        let question = Self(is_standard.then(|| Message::from_vec(packet).ok())??);
        let class = question.0.queries.first()?.query_class;
        matches!(class, DNSClass::IN | DNSClass::ANY).then_some(question)
    }

    /// Returns the query name in the client's original case.
    pub(crate) fn name(&self) -> &Name {
        &self.0.queries[0].name
    }

    /// Returns the requested record type.
    pub(crate) fn record_type(&self) -> RecordType {
        self.0.queries[0].query_type
    }

    /// Returns the maximum size of a UDP response in bytes.
    pub(crate) fn max_udp_size(&self) -> usize {
        usize::from(self.0.max_payload())
    }
}

/// Returns the last CNAME target of a response that contains no addresses.
pub(crate) fn cname_target(answer: &[u8]) -> Option<Name> {
    let mut decoder = BinDecoder::new(answer);
    let counts = Header::read(&mut decoder).ok()?.counts;
    for _ in 0..counts.queries {
        Query::read(&mut decoder).ok()?;
    }
    let mut target = None;
    for _ in 0..counts.answers {
        match Record::read(&mut decoder).ok()?.data {
            RData::A(_) | RData::AAAA(_) => return None,
            RData::CNAME(name) => target = Some(name.0),
            _ => {}
        }
    }
    target
}

/// Returns `true` if the packet is a response with the query's ID and either the same question or
/// none.
pub(crate) fn is_response_to(answer: &[u8], query: &[u8]) -> bool {
    let read = |packet| {
        let mut decoder = BinDecoder::new(packet);
        let header = Header::read(&mut decoder).ok()?;
        Some((header, Query::read(&mut decoder).ok()))
    };
    let Some(((answer, repeated), (query, original))) = read(answer).zip(read(query)) else {
        return false;
    };
    answer.message_type == MessageType::Response
        && answer.id == query.id
        && (answer.counts.queries == 0 || repeated == original)
}

/// Returns `true` if the response is an error for which the next resolver should be tried.
pub(crate) fn is_retryable_error(answer: &[u8]) -> bool {
    use ResponseCode::{NotImp, Refused, ServFail};
    let header = Header::from_bytes(answer);
    header.is_ok_and(|header| matches!(header.response_code, ServFail | NotImp | Refused))
}

/// Builder for a DNS response.
#[derive(Debug)]
pub(crate) struct DnsAnswer(Message);

impl DnsAnswer {
    /// Creates a response with the given code and no records.
    pub(crate) fn new(
        DnsQuestion(question): DnsQuestion,
        code: ResponseCode,
        authoritative: bool,
    ) -> Self {
        let mut answer = Message::error_msg(question.id, question.op_code, code);
        answer.metadata.authoritative = authoritative;
        answer.metadata.recursion_available = true;
        answer.metadata.recursion_desired = question.recursion_desired;
        answer.metadata.checking_disabled = question.checking_disabled;
        answer.edns = question.edns.map(|_| {
            let mut edns = Edns::new();
            edns.set_max_payload(EDNS_PAYLOAD_BYTES);
            edns
        });
        answer.queries = question.queries;
        Self(answer)
    }

    fn name(&self) -> Name {
        self.0.queries[0].name.clone()
    }

    /// Adds an A or AAAA record for the query name.
    pub(crate) fn add_address(&mut self, address: IpAddr, ttl: u32) {
        let record = Record::from_rdata(self.name(), ttl, address.into());
        self.0.add_answer(record);
    }

    /// Adds an SOA record that lets clients cache a negative answer for `seconds` (RFC 2308). Its
    /// owner is `zone`, or the query name if `zone` is `None`.
    pub(crate) fn add_negative_soa(&mut self, zone: Option<&Name>, seconds: u16) {
        let zone = zone.map_or_else(|| self.name(), Name::clone);
        let time = i32::from(seconds);
        let ttl = u32::from(seconds);
        // MNAME and RNAME are placeholders, because clients never use them.
        let soa = SOA::new(zone.clone(), zone.clone(), 1, time, time, time, ttl);
        let record = Record::from_rdata(zone, ttl, RData::SOA(soa));
        self.0.add_authority(record);
    }

    /// Encodes the response. If it exceeds `max_size` bytes, omits the records and sets the TC flag
    /// so that the client retries over TCP.
    pub(crate) fn finish(self, max_size: usize) -> Vec<u8> {
        let encoded = self.0.to_vec().ok().filter(|bytes| bytes.len() <= max_size);
        // Encoding cannot fail for a question that was decoded successfully.
        encoded.unwrap_or_else(|| self.0.truncate().to_vec().unwrap_or_default())
    }
}

/// Returns a SERVFAIL response to any query, even a malformed one.
pub(crate) fn servfail(packet: &[u8]) -> Vec<u8> {
    if let Some(question) = DnsQuestion::parse(packet) {
        return DnsAnswer::new(question, ResponseCode::ServFail, false).finish(usize::MAX);
    }
    let mut answer = Message::error_msg(0, OpCode::Query, ResponseCode::ServFail);
    if let Ok(question) = Header::from_bytes(packet) {
        answer.metadata.id = question.id;
        answer.metadata.op_code = question.op_code;
        answer.metadata.recursion_desired = question.recursion_desired;
    }
    answer.metadata.recursion_available = true;
    // Encoding a bare header cannot fail.
    answer.to_vec().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn response_must_match_query_id_and_question() {
        let question =
            b"\x12\x34\x01\x00\x00\x01\x00\x00\x00\x00\x00\x00\x01a\x04mesh\x00\x00\x01\x00\x01";
        let mut answer = question.to_vec();
        assert!(!is_response_to(&answer, question));
        answer[2] |= 0x80;
        assert!(is_response_to(&answer, question));
        answer.extend(b"and more");
        answer[13] = b'A';
        assert!(is_response_to(&answer, question));
        answer[13] = b'b';
        assert!(!is_response_to(&answer, question));
        answer[13] = b'a';
        answer[0] = 0;
        assert!(!is_response_to(&answer, question));
        for malformed in [
            &b""[..],
            b"\x12\x34\x81",
            &[0x12, 0x34, 0x80, 0, 0, 1, 0, 0, 0, 0, 0, 0, 60],
        ] {
            assert!(!is_response_to(malformed, question));
        }
    }
}
