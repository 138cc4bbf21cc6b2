//! Timeout: of connections, of requests, of silent streams (policies §4.12).

use torii_mesh::Protocol;
use torii_proto::envoy::google::protobuf::Duration;
use torii_proto::kuma::mesh::v1alpha1::Timeout;
use torii_proto::kuma::mesh::v1alpha1::timeout::Conf;
use torii_resource::defaults;

use crate::policy::duration::{self, ZERO};

/// Longest times for what goes to a service. Zero: as long as it likes. All of it is always written, for what is absent
/// is Envoy's own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Timeouts {
    /// Until a connection is made; never zero.
    pub(crate) connect: Duration,
    /// A connection of bytes without any.
    pub(crate) tcp_idle: Duration,
    /// From the end of a request to the end of its answer.
    pub(crate) request: Duration,
    /// A connection without any request.
    pub(crate) idle: Duration,
    /// A request or stream without any byte.
    pub(crate) stream_idle: Duration,
    /// A stream as a whole.
    pub(crate) max_stream: Duration,
}

impl Timeouts {
    /// For a gateway. Each time comes from the first of the policies, the most specific first, that has it; what none of them
    /// has, from the defaults.
    pub(crate) fn at_gateway(policies: &[&Timeout], protocol: Protocol) -> Self {
        Self::of(policies, defaults::TIMES, protocol)
    }

    /// For a proxy beside an application, which sets no limits of its own but for connecting.
    pub(crate) fn beside_application(policies: &[&Timeout], protocol: Protocol) -> Self {
        let connecting = Conf {
            connect_timeout: defaults::TIMES.connect_timeout,
            ..Conf::default()
        };
        Self::of(policies, connecting, protocol)
    }

    fn of(policies: &[&Timeout], last: Conf, protocol: Protocol) -> Self {
        let layers = policies.iter().filter_map(|spec| spec.conf).chain([last]);
        // What the section for gRPC says counts for gRPC alone.
        let layers = layers.map(|mut conf| {
            conf.grpc = conf.grpc.filter(|_| protocol == Protocol::Grpc);
            conf
        });
        let time = |of: fn(&Conf) -> Option<prost_types::Duration>| {
            let mut times = layers.clone().filter_map(|conf| of(&conf));
            times.find_map(duration::envoy).unwrap_or(ZERO)
        };
        Self {
            connect: time(|conf| conf.connect_timeout.filter(|time| !is_zero(time))),
            tcp_idle: time(|conf| conf.tcp?.idle_timeout),
            request: time(|conf| conf.http?.request_timeout),
            idle: time(|conf| conf.http?.idle_timeout),
            stream_idle: time(|conf| {
                let http = conf.http.and_then(|http| http.stream_idle_timeout);
                http.or_else(|| conf.grpc?.stream_idle_timeout)
            }),
            max_stream: time(|conf| {
                let http = conf.http.and_then(|http| http.max_stream_duration);
                let grpc = conf.grpc.and_then(|grpc| grpc.max_stream_duration);
                http.filter(|time| !is_zero(time)).or(grpc).or(http)
            }),
        }
    }
}

fn is_zero(time: &prost_types::Duration) -> bool {
    time.seconds == 0 && time.nanos == 0
}

#[cfg(test)]
mod tests;
