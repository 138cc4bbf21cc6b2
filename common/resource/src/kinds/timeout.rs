//! Timeout: connect, request, stream and idle timeouts.

use prost_types::Duration;
use torii_proto::kuma::mesh::v1alpha1::Timeout as Spec;
use torii_proto::kuma::mesh::v1alpha1::timeout::Conf;
use torii_proto::kuma::mesh::v1alpha1::timeout::conf::{Grpc, Http, Tcp};

use crate::kind::{AdmissionContext, Descriptor, Kind};
use crate::policy::connection_policy;
use crate::validation::{CANNOT_BE_EMPTY, check_connection, check_envoy_duration, is_zero};
use crate::violation::Violations;

/// The `Timeout` kind.
#[derive(Clone, Copy, Debug)]
pub struct Timeout;

impl Kind for Timeout {
    type Spec = Spec;

    const DESCRIPTOR: Descriptor =
        Descriptor::policy("Timeout", "timeouts", &[], "kuma.mesh.v1alpha1.Timeout");

    fn validate(spec: &Self::Spec, _context: &AdmissionContext<'_>) -> Violations {
        let mut violations = Violations::new();
        check_connection(&spec.sources, &spec.destinations, &mut violations);
        match &spec.conf {
            None => violations.add("conf", CANNOT_BE_EMPTY),
            Some(conf) => check_conf(conf, &mut violations),
        }
        violations
    }

    /// Envoy rejects a zero connect timeout and any negative duration.
    fn validate_strict(spec: &Self::Spec, _context: &AdmissionContext<'_>) -> Violations {
        let mut violations = Violations::new();
        let Some(conf) = &spec.conf else {
            return violations;
        };
        check_envoy_duration(
            "conf.connectTimeout",
            conf.connect_timeout.as_ref(),
            1,
            &mut violations,
        );
        for (field, duration) in other_timeouts(conf) {
            // Zero disables the timeout.
            check_envoy_duration(
                field,
                duration.filter(|duration| !is_zero(duration)),
                1,
                &mut violations,
            );
        }
        violations
    }
}

/// More lenient than policies §4.12. Any timeout may be set alone, because the others are inherited
/// from a more general policy. Zero is allowed, because it is the only way to disable a timeout.
fn check_conf(conf: &Conf, violations: &mut Violations) {
    const NO_TIMEOUT: &str = "at least one timeout in section has to be defined";
    if conf.tcp.is_some_and(|tcp| tcp == Tcp::default()) {
        violations.add("conf.tcp.idleTimeout", CANNOT_BE_EMPTY);
    }
    if conf.http.is_some_and(|http| http == Http::default()) {
        let fields = "requestTimeout, idleTimeout, streamIdleTimeout or maxStreamDuration";
        violations.add("conf.http", format!("{NO_TIMEOUT}: {fields}"));
    }
    if conf.grpc.is_some_and(|grpc| grpc == Grpc::default()) {
        let fields = "streamIdleTimeout or maxStreamDuration";
        violations.add("conf.grpc", format!("{NO_TIMEOUT}: {fields}"));
    }
}

/// Returns every duration except the connect timeout, with its field path.
fn other_timeouts(conf: &Conf) -> [(&'static str, Option<&Duration>); 7] {
    let (tcp, http, grpc) = (conf.tcp.as_ref(), conf.http.as_ref(), conf.grpc.as_ref());
    [
        (
            "conf.tcp.idleTimeout",
            tcp.and_then(|tcp| tcp.idle_timeout.as_ref()),
        ),
        (
            "conf.http.requestTimeout",
            http.and_then(|http| http.request_timeout.as_ref()),
        ),
        (
            "conf.http.idleTimeout",
            http.and_then(|http| http.idle_timeout.as_ref()),
        ),
        (
            "conf.http.streamIdleTimeout",
            http.and_then(|http| http.stream_idle_timeout.as_ref()),
        ),
        (
            "conf.http.maxStreamDuration",
            http.and_then(|http| http.max_stream_duration.as_ref()),
        ),
        (
            "conf.grpc.streamIdleTimeout",
            grpc.and_then(|grpc| grpc.stream_idle_timeout.as_ref()),
        ),
        (
            "conf.grpc.maxStreamDuration",
            grpc.and_then(|grpc| grpc.max_stream_duration.as_ref()),
        ),
    ]
}

connection_policy!(Timeout applies_to Listener, Client);

#[cfg(test)]
mod tests {
    use crate::kinds::test_util::{kuma_fields, kuma_violations, strict_fields, strict_violations};

    fn conf(conf: &str) -> String {
        format!(
            "type: Timeout\nname: t\nsources: [{{match: {{kuma.io/service: '*'}}}}]
destinations: [{{match: {{kuma.io/service: '*'}}}}]\n{conf}"
        )
    }

    #[test]
    fn empty_partial_and_complete_confs_are_valid() {
        for valid in [
            "conf: {}",
            "conf: {connectTimeout: 3s}",
            "conf: {http: {streamIdleTimeout: 30m}}",
            "conf: {http: {maxStreamDuration: 1h}}",
            "conf: {tcp: {idleTimeout: 0s}, http: {requestTimeout: 0s, idleTimeout: 0s}, \
             grpc: {streamIdleTimeout: 0s, maxStreamDuration: 0s}}",
            "conf: {connectTimeout: 1ms, tcp: {idleTimeout: 1h}, http: {requestTimeout: 15s, idleTimeout: 1h, \
             streamIdleTimeout: 0s, maxStreamDuration: 0s}, grpc: {streamIdleTimeout: 1m, maxStreamDuration: 1m}}",
        ] {
            assert!(kuma_violations(&conf(valid)).is_empty(), "{valid}");
            assert!(strict_violations(&conf(valid)).is_empty(), "{valid}");
        }
    }

    #[test]
    fn section_requires_at_least_one_timeout() {
        assert_eq!(kuma_violations(&conf("")), ["conf: cannot be empty"]);
        assert_eq!(
            kuma_fields(&conf("conf: {tcp: {}, http: {}, grpc: {}}")),
            ["conf.tcp.idleTimeout", "conf.http", "conf.grpc"]
        );
    }

    #[test]
    fn values_invalid_for_envoy_fail_only_strict_validation() {
        let yaml = conf(
            "conf: {connectTimeout: 0s, tcp: {idleTimeout: -1s}, http: {requestTimeout: 500us, idleTimeout: -1ns}}",
        );
        assert!(kuma_violations(&yaml).is_empty());
        assert_eq!(
            strict_fields(&yaml),
            [
                "conf.connectTimeout",
                "conf.tcp.idleTimeout",
                "conf.http.requestTimeout",
                "conf.http.idleTimeout"
            ]
        );
    }
}
