//! Resolves Timeout policies into connection, request and stream timeouts (policies §4.12).

use torii_index::Protocol;
use torii_ir::{self as ir, DiagnosticLocation, Diagnostics, Duration, ResourceRef, Sourced};
use torii_proto::kuma::mesh::v1alpha1::timeout::Conf;
use torii_resource::defaults;
use torii_resource::kinds::Timeout;
use torii_resource::policy::Policy;
use torii_resource::tags::{ANY, SERVICE};

use crate::policy::duration;

/// Timeouts for traffic to a service. Zero disables a timeout. Every timeout has a value,
/// because Envoy would otherwise apply its own defaults.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Timeouts {
    /// Timeouts of the cluster.
    pub upstream: ir::Timeouts,
    /// Idle timeout of a TCP connection.
    pub tcp_idle: Sourced<Duration>,
    /// Timeout from the end of a request to the end of its response.
    pub request: Sourced<Duration>,
    /// Idle timeout of a request or stream.
    pub stream_idle: Sourced<Duration>,
}

/// The path and value of a field, if it is set.
type Field = Option<(&'static str, prost_types::Duration)>;

impl Timeouts {
    /// Resolves the timeouts of a gateway. `policies` must be ordered from most to least specific.
    /// Each value comes from the first policy that sets it, or else from the defaults.
    pub fn for_gateway(policies: &[&Policy<Timeout>], protocol: Protocol) -> Self {
        Self::resolve(policies, defaults::DEFAULT_TIMEOUTS, protocol)
    }

    /// Resolves the timeouts of a sidecar, where only the connect timeout has a default.
    pub fn for_sidecar(policies: &[&Policy<Timeout>], protocol: Protocol) -> Self {
        let connect_only = Conf {
            connect_timeout: defaults::DEFAULT_TIMEOUTS.connect_timeout,
            ..Conf::default()
        };
        Self::resolve(policies, connect_only, protocol)
    }

    fn resolve(policies: &[&Policy<Timeout>], fallback: Conf, protocol: Protocol) -> Self {
        let mut layers: Vec<_> = policies
            .iter()
            .filter_map(|policy| {
                let conf = policy.spec.conf?;
                Some((conf, Some(ResourceRef::from_key::<Timeout>(&policy.key))))
            })
            .chain([(fallback, None)])
            .collect();
        // The `grpc` section applies only to gRPC.
        if protocol != Protocol::Grpc {
            for (conf, _) in &mut layers {
                conf.grpc = None;
            }
        }
        let lookup = |field: fn(&Conf) -> Field| {
            let found = layers.iter().find_map(|(conf, policy)| {
                let (path, value) = field(conf)?;
                Some(Sourced {
                    value: duration(value)?,
                    source: policy.as_ref().map(|policy| policy.field(path)),
                })
            });
            found.unwrap_or(Sourced {
                value: Duration::ZERO,
                source: None,
            })
        };
        Self {
            upstream: ir::Timeouts {
                connect: lookup(|conf| {
                    Some(("conf.connectTimeout", conf.connect_timeout?)).filter(is_nonzero)
                }),
                idle: lookup(|conf| Some(("conf.http.idleTimeout", conf.http?.idle_timeout?))),
                max_stream: lookup(max_stream_duration),
                max_connection: None,
            },
            tcp_idle: lookup(|conf| Some(("conf.tcp.idleTimeout", conf.tcp?.idle_timeout?))),
            request: lookup(request_timeout),
            stream_idle: lookup(stream_idle_timeout),
        }
    }
}

/// Reports a Timeout that has only a `grpc` section, for named services that do not use gRPC.
pub(super) fn report_unused_grpc_section(
    timeouts: &[&Policy<Timeout>],
    table: &str,
    report: &mut Diagnostics,
) {
    let unused = timeouts.iter().filter(|policy| {
        let mut destinations = policy.spec.destinations.iter();
        let conf = policy.spec.conf.unwrap_or_default();
        conf.grpc.is_some()
            && conf.http.is_none()
            && destinations.all(|selector| {
                selector
                    .r#match
                    .get(SERVICE)
                    .is_some_and(|name| name != ANY)
            })
    });
    for policy in unused {
        let location = DiagnosticLocation {
            xds_name: table,
            resource: &policy.key,
        };
        let reason = "has no effect on a destination whose protocol is not grpc: tag the service with kuma.io/protocol: grpc, or use conf.http";
        report.note(location, "conf.grpc", reason);
    }
}

/// A gRPC stream is one request, so a request timeout from the `http` section or from a less specific
/// policy would end it before the limits of the `grpc` section do.
fn request_timeout(conf: &Conf) -> Field {
    let grpc_duration = || {
        Some((
            "conf.grpc.maxStreamDuration",
            conf.grpc?.max_stream_duration?,
        ))
    };
    let http = || Some(("conf.http.requestTimeout", conf.http?.request_timeout?));
    let unlimited = || {
        let grpc = conf.grpc?;
        let is_set = grpc.stream_idle_timeout.is_some() || grpc.max_stream_duration.is_some();
        is_set.then(|| ("conf.grpc", prost_types::Duration::default()))
    };
    let grpc_duration = grpc_duration().filter(is_nonzero);
    grpc_duration.or_else(http).or_else(unlimited)
}

fn stream_idle_timeout(conf: &Conf) -> Field {
    let http = || {
        Some((
            "conf.http.streamIdleTimeout",
            conf.http?.stream_idle_timeout?,
        ))
    };
    let grpc = || {
        Some((
            "conf.grpc.streamIdleTimeout",
            conf.grpc?.stream_idle_timeout?,
        ))
    };
    http().or_else(grpc)
}

fn max_stream_duration(conf: &Conf) -> Field {
    let http = || {
        Some((
            "conf.http.maxStreamDuration",
            conf.http?.max_stream_duration?,
        ))
    };
    let grpc = || {
        Some((
            "conf.grpc.maxStreamDuration",
            conf.grpc?.max_stream_duration?,
        ))
    };
    http().filter(is_nonzero).or_else(grpc).or_else(http)
}

fn is_nonzero((_, time): &(&str, prost_types::Duration)) -> bool {
    time.seconds != 0 || time.nanos != 0
}

#[cfg(test)]
mod tests;
