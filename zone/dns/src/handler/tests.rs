//! Tests the query handler with packets that an independent DNS library encodes and decodes.

use proptest::prelude::*;
use simple_dns::rdata::{A, OPT, RData};
use simple_dns::{CLASS, Name, Packet, PacketFlag, QTYPE, Question, RCODE, ResourceRecord, TYPE};

use super::*;
use crate::wire::servfail;

/// Treats every address as reachable.
const ALWAYS_REACHABLE: fn(Ipv6Addr) -> bool = |_| true;

fn table() -> DnsTable {
    DnsTable::parse(
        br#"{"records":[{"name":"backend.mesh","ips":["240.0.0.2"]},{"name":"six.mesh","ips":["fd00::6"]}],"ttl":30}"#,
    )
    .unwrap()
}

fn query_packet(name: &str, kind: TYPE) -> Packet<'_> {
    let mut packet = Packet::new_query(4711);
    packet.set_flags(PacketFlag::RECURSION_DESIRED);
    let name = Name::new(name).unwrap();
    packet.questions.push(Question::new(
        name,
        QTYPE::TYPE(kind),
        CLASS::IN.into(),
        false,
    ));
    packet
}

/// Returns the response, or `None` if the query is forwarded.
fn answer(query: &Packet<'_>, table: Option<&DnsTable>, suffix: &Suffix) -> Option<Vec<u8>> {
    match handle_query(
        &query.build_bytes_vec().unwrap(),
        table,
        suffix,
        ALWAYS_REACHABLE,
        DnsTransport::Udp,
    ) {
        QueryAction::Answer(bytes) => Some(bytes),
        QueryAction::Forward => None,
        QueryAction::Ignore => panic!("ignored"),
    }
}

fn addresses(packet: &Packet<'_>) -> Vec<String> {
    let addresses = packet.answers.iter().map(|record| match &record.rdata {
        RData::A(record_data) => IpAddr::V4(record_data.address.into()).to_string(),
        RData::AAAA(record_data) => IpAddr::V6(record_data.address.into()).to_string(),
        other => panic!("{other:?}"),
    });
    addresses.collect()
}

/// Returns the zone and the TTL (in seconds) of a negative answer.
fn negative_answer(packet: &Packet<'_>) -> (String, u32) {
    match packet.name_servers.as_slice() {
        [record] => match &record.rdata {
            RData::SOA(soa) => (record.name.to_string(), soa.minimum.min(record.ttl)),
            other => panic!("{other:?}"),
        },
        other => panic!("{other:?}"),
    }
}

#[test]
fn known_hostname_resolves_case_insensitively() {
    for name in ["backend.mesh", "BackEnd.Mesh"] {
        let query = query_packet(name, TYPE::A);
        let sent = query.build_bytes_vec().unwrap();
        let bytes = answer(&query, Some(&table()), &Suffix::default()).unwrap();
        // Some resolvers check that the response preserves the case of the query name.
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
fn other_record_types_of_known_hostname_return_nodata() {
    let table = table();
    for (name, kind) in [
        ("backend.mesh", 28),
        ("backend.mesh", 65),
        ("backend.mesh", 16),
        ("backend.mesh", 65_280),
        ("six.mesh", 1),
    ] {
        let mut packet = query_packet(name, TYPE::A).build_bytes_vec().unwrap();
        let at = packet.len() - 4;
        packet[at..at + 2].copy_from_slice(&u16::to_be_bytes(kind));
        let QueryAction::Answer(mut bytes) = handle_query(
            &packet,
            Some(&table),
            &Suffix::default(),
            ALWAYS_REACHABLE,
            DnsTransport::Udp,
        ) else {
            panic!("{name} {kind}");
        };
        // The test's DNS library does not support every record type.
        bytes[at + 1] = 1;
        bytes[at] = 0;
        let answer = Packet::parse(&bytes).unwrap();
        assert_eq!((answer.rcode(), answer.answers.len()), (RCODE::NoError, 0));
        // Clients do not cache a negative answer without an SOA record.
        assert_eq!(negative_answer(&answer), (name.to_owned(), 5));
    }
    let ipv6 = answer(
        &query_packet("six.mesh", TYPE::AAAA),
        Some(&table),
        &Suffix::default(),
    )
    .unwrap();
    assert_eq!(addresses(&Packet::parse(&ipv6).unwrap()), ["fd00::6"]);
}

#[test]
fn unknown_name_is_forwarded_unless_suffix_is_authoritative() {
    let table = table();
    let authoritative = Suffix::authoritative(".mesh").unwrap();
    let shared = Suffix::default();
    for (name, suffix) in [
        ("example.com", &authoritative),
        ("x.backend.mesh", &shared),
        (".", &authoritative),
        ("notmesh", &authoritative),
        ("a.xmesh", &authoritative),
    ] {
        assert!(
            answer(&query_packet(name, TYPE::A), Some(&table), suffix).is_none(),
            "{name}"
        );
    }
    let response = answer(
        &query_packet("no.ne.mesh", TYPE::A),
        Some(&table),
        &authoritative,
    )
    .unwrap();
    let response = Packet::parse(&response).unwrap();
    assert_eq!(response.rcode(), RCODE::NameError);
    assert_eq!(negative_answer(&response), ("mesh".to_owned(), 5));
}

#[test]
fn only_mesh_hostnames_fail_before_first_table() {
    let early = answer(
        &query_packet("backend.mesh", TYPE::A),
        None,
        &Suffix::default(),
    )
    .unwrap();
    assert_eq!(Packet::parse(&early).unwrap().rcode(), RCODE::ServerFailure);
    assert!(
        answer(
            &query_packet("example.com", TYPE::A),
            None,
            &Suffix::default()
        )
        .is_none()
    );
}

/// Builds an upstream response with a CNAME chain and, optionally, the address of the last name.
fn cname_response(query: &Packet<'_>, chain: &[&str], address: Option<u32>) -> Vec<u8> {
    let mut packet = Packet::new_reply(query.id());
    packet.questions = query.questions.clone();
    let mut name = query.questions[0].qname.clone();
    for next in chain {
        let next = Name::new(next).unwrap().into_owned();
        let data = RData::CNAME(next.clone().into());
        packet
            .answers
            .push(ResourceRecord::new(name, CLASS::IN, 5, data));
        name = next;
    }
    if let Some(address) = address {
        let data = RData::A(A { address });
        packet
            .answers
            .push(ResourceRecord::new(name, CLASS::IN, 5, data));
    }
    packet.build_bytes_vec_compressed().unwrap()
}

#[test]
fn cname_to_mesh_hostname_resolves_to_vip() {
    let table = table();
    let resolve = |kind, chain: &[&str], address| {
        let query = query_packet("shop.default.svc", kind);
        let answer = cname_response(&query, chain, address);
        let packet = query.build_bytes_vec().unwrap();
        resolve_mesh_cname(
            &packet,
            &answer,
            &table,
            ALWAYS_REACHABLE,
            DnsTransport::Udp,
        )
    };
    for chain in [
        &["Backend.mesh"][..],
        &["other.default.svc", "backend.mesh"],
    ] {
        let bytes = resolve(TYPE::A, chain, None).unwrap();
        let answer = Packet::parse(&bytes).unwrap();
        assert_eq!(answer.answers[0].name.to_string(), "shop.default.svc");
        assert_eq!(addresses(&answer), ["240.0.0.2"]);
    }
    // The name exists, so the response must be NODATA, not NXDOMAIN.
    let ipv6 = resolve(TYPE::AAAA, &["backend.mesh"], None).unwrap();
    let ipv6 = Packet::parse(&ipv6).unwrap();
    assert_eq!((ipv6.rcode(), ipv6.answers.len()), (RCODE::NoError, 0));
    for (kind, chain, address) in [
        (TYPE::A, &["example.com"][..], None),
        (TYPE::A, &["backend.mesh"], Some(1)),
        (TYPE::A, &[], Some(1)),
        (TYPE::A, &[], None),
        (TYPE::CNAME, &["backend.mesh"], None),
    ] {
        assert_eq!(resolve(kind, chain, address), None, "{chain:?}");
    }
}

#[test]
fn unreachable_ipv6_address_is_omitted() {
    let dual_stack = DnsTable::parse(
        br#"{"records":[{"name":"backend.mesh","ips":["240.0.0.2","fd00:240::f000:2"]}]}"#,
    )
    .unwrap();
    let ula_unreachable: fn(Ipv6Addr) -> bool = |address| address.segments()[0] != 0xfd00;
    for (kind, is_reachable, expected) in [
        (TYPE::A, ALWAYS_REACHABLE, "240.0.0.2"),
        (TYPE::A, ula_unreachable, "240.0.0.2"),
        (TYPE::AAAA, ALWAYS_REACHABLE, "fd00:240::f000:2"),
        (TYPE::AAAA, ula_unreachable, ""),
    ] {
        let packet = query_packet("backend.mesh", kind)
            .build_bytes_vec()
            .unwrap();
        let suffix = Suffix::default();
        let decision = handle_query(
            &packet,
            Some(&dual_stack),
            &suffix,
            is_reachable,
            DnsTransport::Udp,
        );
        let QueryAction::Answer(bytes) = decision else {
            panic!("{decision:?}");
        };
        let answer = Packet::parse(&bytes).unwrap();
        assert_eq!(answer.rcode(), RCODE::NoError);
        assert_eq!(addresses(&answer).join(" "), expected);
    }
}

#[test]
fn response_size_follows_edns_and_transport() {
    let many: Vec<String> = (0..100)
        .map(|octet| format!("\"240.0.1.{octet}\""))
        .collect();
    let json = format!(
        "{{\"records\":[{{\"name\":\"big.mesh\",\"ips\":[{}]}}]}}",
        many.join(",")
    );
    let table = DnsTable::parse(json.as_bytes()).unwrap();
    let plain = query_packet("big.mesh", TYPE::A);
    let mut extended = plain.clone();
    *extended.opt_mut() = Some(OPT {
        flags: 0,
        opt_codes: Vec::new(),
        udp_packet_size: 4096,
        version: 0,
    });

    let short = answer(&plain, Some(&table), &Suffix::default()).unwrap();
    let short = Packet::parse(&short).unwrap();
    assert!(
        short.has_flags(PacketFlag::TRUNCATION)
            && short.answers.is_empty()
            && short.opt().is_none()
    );
    let long = answer(&extended, Some(&table), &Suffix::default()).unwrap();
    let long = Packet::parse(&long).unwrap();
    assert_eq!(
        (long.answers.len(), long.opt().unwrap().udp_packet_size),
        (100, 1232)
    );
    let over_tcp = handle_query(
        &plain.build_bytes_vec().unwrap(),
        Some(&table),
        &Suffix::default(),
        ALWAYS_REACHABLE,
        DnsTransport::Tcp,
    );
    let QueryAction::Answer(bytes) = over_tcp else {
        panic!()
    };
    assert_eq!(Packet::parse(&bytes).unwrap().answers.len(), 100);
}

#[test]
fn non_queries_are_ignored_and_unusual_queries_are_forwarded() {
    let packet = query_packet("backend.mesh", TYPE::A)
        .build_bytes_vec()
        .unwrap();
    let decide = |packet: &[u8]| {
        handle_query(
            packet,
            Some(&table()),
            &Suffix::default(),
            ALWAYS_REACHABLE,
            DnsTransport::Udp,
        )
    };
    let mut answer = packet.clone();
    answer[2] |= 0x80;
    for packet in [answer.as_slice(), b"", b"?", &[0; 11]] {
        assert_eq!(decide(packet), QueryAction::Ignore, "{packet:?}");
    }
    // Upstream resolvers may handle these: an update, two questions, another class, a name
    // compression loop.
    for (at, byte) in [(2, 0x28), (5, 2), (packet.len() - 1, 3), (12, 0xc0)] {
        let mut unusual = packet.clone();
        unusual[at] = byte;
        assert_eq!(decide(&unusual), QueryAction::Forward, "{at}");
        let failed = servfail(&unusual);
        assert_eq!((&failed[..2], failed[3] & 0x0f), (&packet[..2], 2));
    }
}

proptest! {
    #[test]
    fn arbitrary_packet_does_not_panic(packet in proptest::collection::vec(any::<u8>(), 0..600)) {
        handle_query(&packet, Some(&table()), &Suffix::default(), ALWAYS_REACHABLE, DnsTransport::Udp);
        servfail(&packet);
    }

    #[test]
    fn corrupted_query_never_yields_malformed_response(at in 0_usize..60, byte: u8, cut in 0_usize..60) {
        let mut query = query_packet("backend.mesh", TYPE::A);
        *query.opt_mut() = Some(OPT { opt_codes: Vec::new(), udp_packet_size: 1232, version: 0, flags: 0 });
        let mut packet = query.build_bytes_vec().unwrap();
        let at = at.min(packet.len() - 1);
        packet[at] = byte;
        packet.truncate(packet.len().saturating_sub(cut).max(1));
        if let QueryAction::Answer(bytes) = handle_query(&packet, Some(&table()), &Suffix::default(), ALWAYS_REACHABLE, DnsTransport::Udp) {
            prop_assert!(bytes.len() <= 512);
            // The test's DNS library rejects unknown record types.
            if packet.get(26..28) == Some(&[0, 1]) {
                prop_assert!(Packet::parse(&bytes).is_ok());
            }
        }
    }
}
