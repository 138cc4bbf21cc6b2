//! Kuma's validation rules for a HealthCheck (policies §4.4).

use torii_proto::kuma::mesh::v1alpha1::HealthCheck as Spec;
use torii_proto::kuma::mesh::v1alpha1::health_check::Conf;
use torii_proto::kuma::mesh::v1alpha1::health_check::conf::Http;

use crate::validation::{CANNOT_BE_EMPTY, FieldChecker};

pub(super) fn check(spec: &Spec, checker: &mut FieldChecker<'_>) {
    checker.connection(&spec.sources, &spec.destinations);
    checker.required("conf", spec.conf.as_ref(), CANNOT_BE_EMPTY, check_conf);
}

fn check_conf(conf: &Conf, checker: &mut FieldChecker<'_>) {
    checker.required_duration("interval", conf.interval);
    checker.required_duration("timeout", conf.timeout);
    let reason = "must have a positive value";
    checker.reject_if(conf.unhealthy_threshold == 0, "unhealthyThreshold", reason);
    checker.reject_if(conf.healthy_threshold == 0, "healthyThreshold", reason);
    checker.nonzero_duration("initialJitter", conf.initial_jitter);
    checker.nonzero_duration("intervalJitter", conf.interval_jitter);
    checker.nonzero_duration("noTrafficInterval", conf.no_traffic_interval);
    if let Some(percent) = conf.healthy_panic_threshold
        && !(0.0..=100.0).contains(&percent)
    {
        checker.reject("healthyPanicThreshold", "must be in range [0.0 - 100.0]");
    }
    checker.optional("http", conf.http.as_ref(), check_http);
    if conf.tcp.is_some() && conf.http.is_some() {
        checker.reject("", "http and tcp cannot be defined at the same time");
    }
}

fn check_http(http: &Http, checker: &mut FieldChecker<'_>) {
    checker.non_empty("path", &http.path);
    let statuses = &http.expected_statuses;
    checker.each("expectedStatuses", statuses, |status, checker| {
        let reason = "must be in range [100, 600)";
        checker.reject_if(!(100..600).contains(status), "", reason);
    });
    let headers = &http.request_headers_to_add;
    checker.each(
        "requestHeadersToAdd",
        headers,
        |entry, checker| match &entry.header {
            None => checker.reject("header", CANNOT_BE_EMPTY),
            Some(header) => checker.non_empty("header.key", &header.key),
        },
    );
}
