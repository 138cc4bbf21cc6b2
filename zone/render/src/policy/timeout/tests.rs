//! The table of policies §4.12, and what a time that is left out means.

use torii_mesh::Protocol;
use torii_proto::envoy::google::protobuf::Duration;
use torii_proto::kuma::mesh::v1alpha1::Timeout;
use torii_resource::kinds;

use super::Timeouts;
use crate::policy::duration::ZERO;
use crate::policy::tests;

const PROTOCOLS: [Protocol; 5] = [
    Protocol::Http,
    Protocol::Http2,
    Protocol::Grpc,
    Protocol::Kafka,
    Protocol::Tcp,
];

fn seconds(seconds: i64) -> Duration {
    Duration { seconds, nanos: 0 }
}

/// At a gateway, under policies with these contents, the most specific first.
fn at_gateway(confs: &[&str], protocol: Protocol) -> Timeouts {
    let specs: Vec<Timeout> = confs
        .iter()
        .map(|conf| tests::spec::<kinds::Timeout>(conf))
        .collect();
    Timeouts::at_gateway(&specs.iter().collect::<Vec<_>>(), protocol)
}

#[test]
fn without_a_policy_a_gateway_has_the_defaults_and_a_sidecar_no_limits() {
    for protocol in PROTOCOLS {
        let defaults = Timeouts {
            connect: seconds(2),
            tcp_idle: seconds(3_600),
            request: seconds(15),
            idle: seconds(3_600),
            stream_idle: seconds(1_800),
            max_stream: ZERO,
        };
        assert_eq!(at_gateway(&[], protocol), defaults);
        assert_eq!(at_gateway(&["{}"], protocol), defaults);
        let sidecar = Timeouts {
            connect: seconds(2),
            tcp_idle: ZERO,
            request: ZERO,
            idle: ZERO,
            stream_idle: ZERO,
            max_stream: ZERO,
        };
        assert_eq!(Timeouts::beside_application(&[], protocol), sidecar);
    }
}

/// A page that takes 50 s was cut after 5 s by a constant that nobody had written.
#[test]
fn what_a_policy_leaves_out_is_said_by_the_next_more_general_one() {
    let times = at_gateway(
        &[
            "{http: {requestTimeout: 60s}}",
            "{connectTimeout: 1s, http: {requestTimeout: 7s, streamIdleTimeout: 8s}}",
            "{connectTimeout: 9s, tcp: {idleTimeout: 10s}}",
        ],
        Protocol::Http,
    );
    let expected = Timeouts {
        connect: seconds(1),
        tcp_idle: seconds(10),
        request: seconds(60),
        idle: seconds(3_600),
        stream_idle: seconds(8),
        max_stream: ZERO,
    };
    assert_eq!(times, expected);
}

#[test]
fn zero_is_no_limit_and_nothing_more_general_sets_one() {
    let general = "{tcp: {idleTimeout: 1s}, http: {requestTimeout: 1s, idleTimeout: 1s, streamIdleTimeout: 1s, maxStreamDuration: 1s}}";
    let none = "{connectTimeout: 0s, tcp: {idleTimeout: 0s}, http: {requestTimeout: 0s, idleTimeout: 0s, \
                streamIdleTimeout: 0s, maxStreamDuration: 0s}}";
    let expected = Timeouts {
        connect: seconds(2),
        tcp_idle: ZERO,
        request: ZERO,
        idle: ZERO,
        stream_idle: ZERO,
        max_stream: ZERO,
    };
    assert_eq!(at_gateway(&[none, general], Protocol::Http), expected);
}

#[test]
fn the_grpc_section_is_for_grpc_alone_and_more_specific_than_another_policy() {
    let confs = [
        "{grpc: {streamIdleTimeout: 40s, maxStreamDuration: 50s}}",
        "{http: {streamIdleTimeout: 30s, maxStreamDuration: 60s}}",
    ];
    for protocol in PROTOCOLS {
        let times = at_gateway(&confs, protocol);
        let expected = if protocol == Protocol::Grpc {
            (seconds(40), seconds(50))
        } else {
            (seconds(30), seconds(60))
        };
        assert_eq!((times.stream_idle, times.max_stream), expected);
    }
    let both = "{http: {streamIdleTimeout: 30s, maxStreamDuration: 0s}, grpc: {streamIdleTimeout: 40s, maxStreamDuration: 50s}}";
    let times = at_gateway(&[both], Protocol::Grpc);
    assert_eq!(
        (times.stream_idle, times.max_stream),
        (seconds(30), seconds(50))
    );
}

#[test]
fn a_time_that_envoy_refuses_is_one_that_is_left_out() {
    let refused = "{connectTimeout: -1s, tcp: {idleTimeout: -1s}, http: {requestTimeout: -1s, idleTimeout: -1s, \
                   streamIdleTimeout: -1s, maxStreamDuration: -1s}, grpc: {maxStreamDuration: -1s}}";
    assert_eq!(
        at_gateway(&[refused], Protocol::Grpc),
        at_gateway(&[], Protocol::Grpc)
    );
}
