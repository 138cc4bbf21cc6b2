//! Timeout: connect, request, stream and idle timeouts.

use torii_proto::kuma::mesh::v1alpha1::Timeout as Spec;
use torii_proto::kuma::mesh::v1alpha1::timeout::Conf;
use torii_proto::kuma::mesh::v1alpha1::timeout::conf::{Grpc, Http, Tcp};

use crate::kind::{AdmissionContext, Descriptor, Kind};
use crate::policy::connection_policy;
use crate::validation::{CANNOT_BE_EMPTY, FieldChecker, check_root};
use crate::violation::Violations;

/// The `Timeout` kind.
#[derive(Clone, Copy, Debug)]
pub struct Timeout;

impl Kind for Timeout {
    type Spec = Spec;

    const DESCRIPTOR: Descriptor =
        Descriptor::policy("Timeout", "timeouts", &[], "kuma.mesh.v1alpha1.Timeout");

    fn validate(spec: &Self::Spec, _context: &AdmissionContext<'_>) -> Violations {
        check_root(|checker| {
            checker.connection(&spec.sources, &spec.destinations);
            checker.required("conf", spec.conf.as_ref(), CANNOT_BE_EMPTY, check_conf);
        })
    }

    /// Envoy rejects a zero connect timeout and any negative duration.
    fn validate_strict(spec: &Self::Spec, _context: &AdmissionContext<'_>) -> Violations {
        check_root(|checker| checker.optional("conf", spec.conf.as_ref(), check_strict))
    }
}

/// More lenient than policies §4.12. Any timeout may be set alone, because the others are inherited
/// from a more general policy. Zero is allowed, because it is the only way to disable a timeout.
fn check_conf(conf: &Conf, checker: &mut FieldChecker<'_>) {
    const NO_TIMEOUT: &str = "at least one timeout in section has to be defined";
    if conf.tcp == Some(Tcp::default()) {
        checker.reject("tcp.idleTimeout", CANNOT_BE_EMPTY);
    }
    if conf.http == Some(Http::default()) {
        let fields = "requestTimeout, idleTimeout, streamIdleTimeout or maxStreamDuration";
        checker.reject("http", format_args!("{NO_TIMEOUT}: {fields}"));
    }
    if conf.grpc == Some(Grpc::default()) {
        let fields = "streamIdleTimeout or maxStreamDuration";
        checker.reject("grpc", format_args!("{NO_TIMEOUT}: {fields}"));
    }
}

fn check_strict(conf: &Conf, checker: &mut FieldChecker<'_>) {
    checker.envoy_duration("connectTimeout", conf.connect_timeout, 1);
    // Zero disables the other timeouts.
    checker.optional("tcp", conf.tcp, |tcp, checker| {
        checker.envoy_duration_or_zero("idleTimeout", tcp.idle_timeout)
    });
    checker.optional("http", conf.http, |http, checker| {
        checker.envoy_duration_or_zero("requestTimeout", http.request_timeout);
        checker.envoy_duration_or_zero("idleTimeout", http.idle_timeout);
        checker.envoy_duration_or_zero("streamIdleTimeout", http.stream_idle_timeout);
        checker.envoy_duration_or_zero("maxStreamDuration", http.max_stream_duration);
    });
    checker.optional("grpc", conf.grpc, |grpc, checker| {
        checker.envoy_duration_or_zero("streamIdleTimeout", grpc.stream_idle_timeout);
        checker.envoy_duration_or_zero("maxStreamDuration", grpc.max_stream_duration);
    });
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
