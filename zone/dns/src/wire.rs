//! Messages of DNS, as much as a server needs that knows addresses: `hickory` reads the questions and writes the answers. PURE.
//!
//! What is for another server is passed on as it came, and never written anew.

use std::net::IpAddr;

use hickory_proto::op::{Edns, Header, Message, MessageType, OpCode, Query, ResponseCode};
use hickory_proto::rr::rdata::SOA;
use hickory_proto::rr::{DNSClass, Name, RData, Record, RecordType};
use hickory_proto::serialize::binary::{BinDecodable as _, BinDecoder};

/// UDP payload size that we announce, in bytes: a datagram of this length is not cut on its way.
const DATAGRAM: u16 = 1232;
/// Most records that a question has beside itself: EDNS and a signature.
const ADDITIONALS: u16 = 2;

/// The name of a text, with or without the last dot; `None`: DNS cannot carry it. Its bytes are taken as they are: nothing is an
/// escape, and nothing becomes Punycode.
pub(crate) fn name(text: &str) -> Option<Name> {
    let text = text.strip_suffix('.').unwrap_or(text);
    Name::from_labels(text.split('.').map(str::as_bytes)).ok()
}

/// Whether a packet is a question, of whatever sort.
pub(crate) fn is_question(packet: &[u8]) -> bool {
    Header::from_bytes(packet).is_ok_and(|header| header.message_type == MessageType::Query)
}

/// The one question of a packet.
#[derive(Debug)]
pub(crate) struct DnsQuestion(Message);

impl DnsQuestion {
    /// Reads it; `None`: it is something else, or broken, and the machine's server may make more of it.
    pub(crate) fn read(packet: &[u8]) -> Option<Self> {
        let Header { metadata, counts } = Header::from_bytes(packet).ok()?;
        let usual = (metadata.message_type, metadata.op_code)
            == (MessageType::Query, OpCode::Query)
            && (counts.queries, counts.answers, counts.authorities) == (1, 0, 0)
            && counts.additionals <= ADDITIONALS;
        let question = Self(usual.then(|| Message::from_vec(packet).ok())??);
        let class = question.0.queries.first()?.query_class;
        matches!(class, DNSClass::IN | DNSClass::ANY).then_some(question)
    }

    /// The name, as the client spells it.
    pub(crate) fn name(&self) -> &Name {
        &self.0.queries[0].name
    }

    /// Type of the records that are asked for.
    pub(crate) fn kind(&self) -> RecordType {
        self.0.queries[0].query_type
    }

    /// Returns the length that an answer over UDP may have, in bytes.
    pub(crate) fn room(&self) -> usize {
        usize::from(self.0.max_payload())
    }
}

/// The name that the question's one stands for, in an answer that says nothing more of it.
pub(crate) fn alias(answer: &[u8]) -> Option<Name> {
    let mut decoder = BinDecoder::new(answer);
    let counts = Header::read(&mut decoder).ok()?.counts;
    for _ in 0..counts.queries {
        Query::read(&mut decoder).ok()?;
    }
    let mut alias = None;
    for _ in 0..counts.answers {
        match Record::read(&mut decoder).ok()?.data {
            RData::A(_) | RData::AAAA(_) => return None,
            RData::CNAME(name) => alias = Some(name.0),
            _ => {}
        }
    }
    alias
}

/// Whether a packet has the question's id, and the question in it, if any is there.
pub(crate) fn is_answer(answer: &[u8], question: &[u8]) -> bool {
    let read = |packet| {
        let mut decoder = BinDecoder::new(packet);
        let header = Header::read(&mut decoder).ok()?;
        Some((header, Query::read(&mut decoder).ok()))
    };
    let Some(((answer, repeated), (question, asked))) = read(answer).zip(read(question)) else {
        return false;
    };
    answer.message_type == MessageType::Response
        && answer.id == question.id
        && (answer.counts.queries == 0 || repeated == asked)
}

/// Whether another server may know better than the one whose answer this is.
pub(crate) fn is_refusal(answer: &[u8]) -> bool {
    use ResponseCode::{NotImp, Refused, ServFail};
    let header = Header::from_bytes(answer);
    header.is_ok_and(|header| matches!(header.response_code, ServFail | NotImp | Refused))
}

/// An answer that is being written.
#[derive(Debug)]
pub(crate) struct DnsAnswer(Message);

impl DnsAnswer {
    /// Answer that says only this of the question; `own`: it is ours to say.
    pub(crate) fn new(DnsQuestion(question): DnsQuestion, code: ResponseCode, own: bool) -> Self {
        let mut answer = Message::error_msg(question.id, question.op_code, code);
        answer.metadata.authoritative = own;
        answer.metadata.recursion_available = true;
        answer.metadata.recursion_desired = question.recursion_desired;
        answer.metadata.checking_disabled = question.checking_disabled;
        answer.edns = question.edns.map(|_| {
            let mut edns = Edns::new();
            edns.set_max_payload(DATAGRAM);
            edns
        });
        answer.queries = question.queries;
        Self(answer)
    }

    fn name(&self) -> Name {
        self.0.queries[0].name.clone()
    }

    /// Adds an address of the name.
    pub(crate) fn address(&mut self, address: IpAddr, ttl: u32) {
        let record = Record::from_rdata(self.name(), ttl, address.into());
        self.0.add_answer(record);
    }

    /// Says how long it is good that there is nothing, in seconds (RFC 2308): in this zone, else of this very name.
    pub(crate) fn nothing(&mut self, zone: Option<&Name>, seconds: u16) {
        let zone = zone.map_or_else(|| self.name(), Name::clone);
        let (time, ttl) = (i32::from(seconds), u32::from(seconds));
        // Its server and who is responsible for it: nobody writes to them.
        let start = SOA::new(zone.clone(), zone.clone(), 1, time, time, time, ttl);
        let record = Record::from_rdata(zone, ttl, RData::SOA(start));
        self.0.add_authority(record);
    }

    /// The packet; without what it has to say if that is longer than `room`: the client asks again over TCP.
    pub(crate) fn finish(self, room: usize) -> Vec<u8> {
        let whole = self.0.to_vec().ok().filter(|bytes| bytes.len() <= room);
        // A question that was read can be written.
        whole.unwrap_or_else(|| self.0.truncate().to_vec().unwrap_or_default())
    }
}

/// "It did not work", to any question.
pub(crate) fn failure(packet: &[u8]) -> Vec<u8> {
    if let Some(question) = DnsQuestion::read(packet) {
        return DnsAnswer::new(question, ResponseCode::ServFail, false).finish(usize::MAX);
    }
    let mut answer = Message::error_msg(0, OpCode::Query, ResponseCode::ServFail);
    if let Ok(question) = Header::from_bytes(packet) {
        answer.metadata.id = question.id;
        answer.metadata.op_code = question.op_code;
        answer.metadata.recursion_desired = question.recursion_desired;
    }
    answer.metadata.recursion_available = true;
    // A header alone can be written.
    answer.to_vec().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_answer_is_to_the_question_that_was_asked() {
        let question =
            b"\x12\x34\x01\x00\x00\x01\x00\x00\x00\x00\x00\x00\x01a\x04mesh\x00\x00\x01\x00\x01";
        let mut answer = question.to_vec();
        assert!(!is_answer(&answer, question));
        answer[2] |= 0x80;
        assert!(is_answer(&answer, question));
        answer.extend(b"and more");
        answer[13] = b'A';
        assert!(is_answer(&answer, question));
        answer[13] = b'b';
        assert!(!is_answer(&answer, question));
        answer[13] = b'a';
        answer[0] = 0;
        assert!(!is_answer(&answer, question));
        for odd in [
            &b""[..],
            b"\x12\x34\x81",
            &[0x12, 0x34, 0x80, 0, 0, 1, 0, 0, 0, 0, 0, 0, 60],
        ] {
            assert!(!is_answer(odd, question));
        }
    }
}
