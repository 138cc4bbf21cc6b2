//! Questions and answers as another implementation writes and reads them.

use proptest::prelude::*;
use simple_dns::rdata::{A, OPT, RData};
use simple_dns::{
    CLASS, Name, Packet, PacketFlag, QTYPE, Question as Asked, RCODE, ResourceRecord, TYPE,
};

use super::*;
use crate::wire::failure;

/// Applications get to every address.
const EVERYWHERE: fn(Ipv6Addr) -> bool = |_| true;

fn names() -> DnsTable {
    DnsTable::parse(
        br#"{"records":[{"name":"backend.mesh","ips":["240.0.0.2"]},{"name":"six.mesh","ips":["fd00::6"]}],"ttl":30}"#,
    )
    .unwrap()
}

fn question(name: &str, kind: TYPE) -> Packet<'_> {
    let mut packet = Packet::new_query(4711);
    packet.set_flags(PacketFlag::RECURSION_DESIRED);
    let name = Name::new(name).unwrap();
    packet
        .questions
        .push(Asked::new(name, QTYPE::TYPE(kind), CLASS::IN.into(), false));
    packet
}

/// The packet that comes back; `None`: others are asked.
fn answer(asked: &Packet<'_>, names: Option<&DnsTable>, suffix: &Suffix) -> Option<Vec<u8>> {
    match decide(
        &asked.build_bytes_vec().unwrap(),
        names,
        suffix,
        EVERYWHERE,
        DnsTransport::Udp,
    ) {
        QueryAction::Answer(bytes) => Some(bytes),
        QueryAction::Forward => None,
        QueryAction::Ignore => panic!("ignored"),
    }
}

fn addresses(packet: &Packet<'_>) -> Vec<String> {
    let addresses = packet.answers.iter().map(|record| match &record.rdata {
        RData::A(found) => IpAddr::V4(found.address.into()).to_string(),
        RData::AAAA(found) => IpAddr::V6(found.address.into()).to_string(),
        other => panic!("{other:?}"),
    });
    addresses.collect()
}

/// Returns the zone of a negative answer and its TTL, in seconds.
fn nothing(packet: &Packet<'_>) -> (String, u32) {
    match packet.name_servers.as_slice() {
        [record] => match &record.rdata {
            RData::SOA(soa) => (record.name.to_string(), soa.minimum.min(record.ttl)),
            other => panic!("{other:?}"),
        },
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_known_name_has_its_address_however_it_is_written() {
    for name in ["backend.mesh", "BackEnd.Mesh"] {
        let asked = question(name, TYPE::A);
        let sent = asked.build_bytes_vec().unwrap();
        let bytes = answer(&asked, Some(&names()), &Suffix::default()).unwrap();
        // Some resolvers look whether their own spelling comes back.
        assert_eq!(bytes[12..sent.len()], sent[12..]);
        let answer = Packet::parse(&bytes).unwrap();
        assert_eq!((answer.id(), answer.rcode()), (4711, RCODE::NoError));
        assert!(answer.has_flags(
            PacketFlag::RESPONSE
                | PacketFlag::AUTHORITATIVE_ANSWER
                | PacketFlag::RECURSION_DESIRED
                | PacketFlag::RECURSION_AVAILABLE
        ));
        assert_eq!(addresses(&answer), ["240.0.0.2"]);
        assert_eq!((answer.answers[0].ttl, answer.name_servers.len()), (30, 0));
        assert_eq!(answer.answers[0].name.to_string(), name);
    }
}

#[test]
fn other_questions_about_a_known_name_get_nothing_and_never_that_it_does_not_exist() {
    let names = names();
    for (name, kind) in [
        ("backend.mesh", 28),
        ("backend.mesh", 65),
        ("backend.mesh", 16),
        ("backend.mesh", 65_280),
        ("six.mesh", 1),
    ] {
        let mut packet = question(name, TYPE::A).build_bytes_vec().unwrap();
        let at = packet.len() - 4;
        packet[at..at + 2].copy_from_slice(&u16::to_be_bytes(kind));
        let QueryAction::Answer(mut bytes) = decide(
            &packet,
            Some(&names),
            &Suffix::default(),
            EVERYWHERE,
            DnsTransport::Udp,
        ) else {
            panic!("{name} {kind}");
        };
        // The judge does not know every type.
        bytes[at + 1] = 1;
        bytes[at] = 0;
        let answer = Packet::parse(&bytes).unwrap();
        assert_eq!((answer.rcode(), answer.answers.len()), (RCODE::NoError, 0));
        // Without it the answer is not remembered at all.
        assert_eq!(nothing(&answer), (name.to_owned(), 5));
    }
    let six = answer(
        &question("six.mesh", TYPE::AAAA),
        Some(&names),
        &Suffix::default(),
    )
    .unwrap();
    assert_eq!(addresses(&Packet::parse(&six).unwrap()), ["fd00::6"]);
}

#[test]
fn what_the_table_does_not_know_is_for_others() {
    let names = names();
    let own = Suffix::own(".mesh").unwrap();
    let shared = Suffix::default();
    for (name, suffix) in [
        ("example.com", &own),
        ("x.backend.mesh", &shared),
        (".", &own),
        ("notmesh", &own),
        ("a.xmesh", &own),
    ] {
        assert!(
            answer(&question(name, TYPE::A), Some(&names), suffix).is_none(),
            "{name}"
        );
    }
    let none = answer(&question("no.ne.mesh", TYPE::A), Some(&names), &own).unwrap();
    let none = Packet::parse(&none).unwrap();
    assert_eq!(none.rcode(), RCODE::NameError);
    assert_eq!(nothing(&none), ("mesh".to_owned(), 5));
}

#[test]
fn until_there_are_names_those_of_the_mesh_fail_and_others_do_not() {
    let early = answer(&question("backend.mesh", TYPE::A), None, &Suffix::default()).unwrap();
    assert_eq!(Packet::parse(&early).unwrap().rcode(), RCODE::ServerFailure);
    assert!(answer(&question("example.com", TYPE::A), None, &Suffix::default()).is_none());
}

/// Builds another server's answer about a name: the ones that it stands for (CNAME), and the last one's address.
fn aliases(asked: &Packet<'_>, chain: &[&str], address: Option<u32>) -> Vec<u8> {
    let mut packet = Packet::new_reply(asked.id());
    packet.questions = asked.questions.clone();
    let mut name = asked.questions[0].qname.clone();
    for next in chain {
        let next = Name::new(next).unwrap().into_owned();
        let data = RData::CNAME(next.clone().into());
        (packet.answers).push(ResourceRecord::new(name, CLASS::IN, 5, data));
        name = next;
    }
    if let Some(address) = address {
        let data = RData::A(A { address });
        (packet.answers).push(ResourceRecord::new(name, CLASS::IN, 5, data));
    }
    packet.build_bytes_vec_compressed().unwrap()
}

#[test]
fn a_name_that_stands_for_one_of_the_mesh_has_its_address() {
    let names = names();
    let led = |kind, chain: &[&str], address| {
        let asked = question("shop.default.svc", kind);
        let answer = aliases(&asked, chain, address);
        let packet = asked.build_bytes_vec().unwrap();
        led_into_mesh(&packet, &answer, &names, EVERYWHERE, DnsTransport::Udp)
    };
    for chain in [
        &["Backend.mesh"][..],
        &["other.default.svc", "backend.mesh"],
    ] {
        let bytes = led(TYPE::A, chain, None).unwrap();
        let answer = Packet::parse(&bytes).unwrap();
        assert_eq!(answer.answers[0].name.to_string(), "shop.default.svc");
        assert_eq!(addresses(&answer), ["240.0.0.2"]);
    }
    // It exists, so nobody may be told otherwise.
    let six = led(TYPE::AAAA, &["backend.mesh"], None).unwrap();
    let six = Packet::parse(&six).unwrap();
    assert_eq!((six.rcode(), six.answers.len()), (RCODE::NoError, 0));
    for (kind, chain, address) in [
        (TYPE::A, &["example.com"][..], None),
        (TYPE::A, &["backend.mesh"], Some(1)),
        (TYPE::A, &[], Some(1)),
        (TYPE::A, &[], None),
        (TYPE::CNAME, &["backend.mesh"], None),
    ] {
        assert_eq!(led(kind, chain, address), None, "{chain:?}");
    }
}

#[test]
fn nobody_is_told_an_ipv6_address_that_leads_nowhere() {
    let both = DnsTable::parse(
        br#"{"records":[{"name":"backend.mesh","ips":["240.0.0.2","fd00:240::f000:2"]}]}"#,
    );
    let both = both.unwrap();
    let nowhere: fn(Ipv6Addr) -> bool = |address| address.segments()[0] != 0xfd00;
    for (kind, leads, expected) in [
        (TYPE::A, EVERYWHERE, "240.0.0.2"),
        (TYPE::A, nowhere, "240.0.0.2"),
        (TYPE::AAAA, EVERYWHERE, "fd00:240::f000:2"),
        (TYPE::AAAA, nowhere, ""),
    ] {
        let packet = question("backend.mesh", kind).build_bytes_vec().unwrap();
        let suffix = Suffix::default();
        let decision = decide(&packet, Some(&both), &suffix, leads, DnsTransport::Udp);
        let QueryAction::Answer(bytes) = decision else {
            panic!("{decision:?}");
        };
        let answer = Packet::parse(&bytes).unwrap();
        assert_eq!(answer.rcode(), RCODE::NoError);
        assert_eq!(addresses(&answer).join(" "), expected);
    }
}

#[test]
fn edns_is_answered_in_kind_and_long_answers_are_for_tcp() {
    let many: Vec<String> = (0..100).map(|one| format!("\"240.0.1.{one}\"")).collect();
    let json = format!(
        "{{\"records\":[{{\"name\":\"big.mesh\",\"ips\":[{}]}}]}}",
        many.join(",")
    );
    let names = DnsTable::parse(json.as_bytes()).unwrap();
    let plain = question("big.mesh", TYPE::A);
    let mut extended = plain.clone();
    *extended.opt_mut() = Some(OPT {
        opt_codes: Vec::new(),
        udp_packet_size: 4096,
        version: 0,
    });

    let short = answer(&plain, Some(&names), &Suffix::default()).unwrap();
    let short = Packet::parse(&short).unwrap();
    assert!(
        short.has_flags(PacketFlag::TRUNCATION)
            && short.answers.is_empty()
            && short.opt().is_none()
    );
    let long = answer(&extended, Some(&names), &Suffix::default()).unwrap();
    let long = Packet::parse(&long).unwrap();
    assert_eq!(
        (long.answers.len(), long.opt().unwrap().udp_packet_size),
        (100, 1232)
    );
    let over_tcp = decide(
        &plain.build_bytes_vec().unwrap(),
        Some(&names),
        &Suffix::default(),
        EVERYWHERE,
        DnsTransport::Tcp,
    );
    let QueryAction::Answer(bytes) = over_tcp else {
        panic!()
    };
    assert_eq!(Packet::parse(&bytes).unwrap().answers.len(), 100);
}

#[test]
fn only_questions_are_dealt_with() {
    let packet = question("backend.mesh", TYPE::A).build_bytes_vec().unwrap();
    let decide = |packet: &[u8]| {
        decide(
            packet,
            Some(&names()),
            &Suffix::default(),
            EVERYWHERE,
            DnsTransport::Udp,
        )
    };
    let mut answer = packet.clone();
    answer[2] |= 0x80;
    for packet in [answer.as_slice(), b"", b"?", &[0; 11]] {
        assert_eq!(decide(packet), QueryAction::Ignore, "{packet:?}");
    }
    // The machine's server may know what these are: an update, two questions, another class, a name that never ends.
    for (at, byte) in [(2, 0x28), (5, 2), (packet.len() - 1, 3), (12, 0xc0)] {
        let mut odd = packet.clone();
        odd[at] = byte;
        assert_eq!(decide(&odd), QueryAction::Forward, "{at}");
        let failed = failure(&odd);
        assert_eq!((&failed[..2], failed[3] & 0x0f), (&packet[..2], 2));
    }
}

proptest! {
    #[test]
    fn no_packet_is_too_strange(packet in proptest::collection::vec(any::<u8>(), 0..600)) {
        decide(&packet, Some(&names()), &Suffix::default(), EVERYWHERE, DnsTransport::Udp);
        failure(&packet);
    }

    #[test]
    fn whatever_is_broken_in_a_question_the_answer_is_none_or_whole(at in 0_usize..60, byte: u8, cut in 0_usize..60) {
        let mut asked = question("backend.mesh", TYPE::A);
        *asked.opt_mut() = Some(OPT { opt_codes: Vec::new(), udp_packet_size: 1232, version: 0 });
        let mut packet = asked.build_bytes_vec().unwrap();
        let at = at.min(packet.len() - 1);
        packet[at] = byte;
        packet.truncate(packet.len().saturating_sub(cut).max(1));
        if let QueryAction::Answer(bytes) = decide(&packet, Some(&names()), &Suffix::default(), EVERYWHERE, DnsTransport::Udp) {
            prop_assert!(bytes.len() <= 512);
            // The judge refuses types that it does not know.
            if packet.get(26..28) == Some(&[0, 1]) {
                prop_assert!(Packet::parse(&bytes).is_ok());
            }
        }
    }
}
