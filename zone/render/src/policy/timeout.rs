//! Resolves Timeout policies into connection, request and stream timeouts (policies §4.12).

use torii_mesh::Protocol;
use torii_proto::envoy::google::protobuf::Duration;
use torii_proto::kuma::mesh::v1alpha1::Timeout;
use torii_proto::kuma::mesh::v1alpha1::timeout::Conf;
use torii_resource::defaults;

use crate::policy::duration::{self, ZERO};

/// Timeouts for traffic to a service. Zero disables a timeout. All values are always rendered,
/// because Envoy would otherwise apply its own defaults.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Timeouts {
    /// Timeout for establishing a connection. Never zero.
    pub(crate) connect: Duration,
    /// Idle timeout of a TCP connection.
    pub(crate) tcp_idle: Duration,
    /// Timeout from the end of a request to the end of its response.
    pub(crate) request: Duration,
    /// Idle timeout of an HTTP connection without active requests.
    pub(crate) idle: Duration,
    /// Idle timeout of a request or stream.
    pub(crate) stream_idle: Duration,
    /// Maximum duration of a stream.
    pub(crate) max_stream: Duration,
}

impl Timeouts {
    /// Resolves the timeouts of a gateway. `policies` must be ordered from most to least specific.
    /// Each value comes from the first policy that sets it, or else from the defaults.
    pub(crate) fn for_gateway(policies: &[&Timeout], protocol: Protocol) -> Self {
        Self::resolve(policies, defaults::DEFAULT_TIMEOUTS, protocol)
    }

    /// Resolves the timeouts of a sidecar, where only the connect timeout has a default.
    pub(crate) fn for_sidecar(policies: &[&Timeout], protocol: Protocol) -> Self {
        let connect_only = Conf {
            connect_timeout: defaults::DEFAULT_TIMEOUTS.connect_timeout,
            ..Conf::default()
        };
        Self::resolve(policies, connect_only, protocol)
    }

    fn resolve(policies: &[&Timeout], fallback: Conf, protocol: Protocol) -> Self {
        let layers = policies
            .iter()
            .filter_map(|spec| spec.conf)
            .chain([fallback]);
        // The `grpc` section applies only to gRPC.
        let layers = layers.map(|mut conf| {
            conf.grpc = conf.grpc.filter(|_| protocol == Protocol::Grpc);
            conf
        });
        let lookup = |field: fn(&Conf) -> Option<prost_types::Duration>| {
            let mut values = layers.clone().filter_map(|conf| field(&conf));
            values.find_map(duration::to_envoy).unwrap_or(ZERO)
        };
        Self {
            connect: lookup(|conf| conf.connect_timeout.filter(|time| !is_zero(time))),
            tcp_idle: lookup(|conf| conf.tcp?.idle_timeout),
            request: lookup(|conf| conf.http?.request_timeout),
            idle: lookup(|conf| conf.http?.idle_timeout),
            stream_idle: lookup(|conf| {
                let http = conf.http.and_then(|http| http.stream_idle_timeout);
                http.or_else(|| conf.grpc?.stream_idle_timeout)
            }),
            max_stream: lookup(|conf| {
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
