//! Kuma's validation rules for a Mesh (resources §3.4, first stage, as of 2.13, which does not
//! check access log formats). The field paths, including `dpcert` and `config`, match Kuma's.

use std::collections::BTreeSet;

use prost_types::Struct;
use torii_proto::kuma::mesh::v1alpha1::mesh::{Constraints, Mtls};
use torii_proto::kuma::mesh::v1alpha1::{
    Logging, LoggingBackend, Mesh as Spec, Metrics, MetricsBackend, Tracing, TracingBackend,
};

use super::prometheus;
use crate::format::proto_struct;
use crate::validation::{
    CANNOT_BE_EMPTY, FieldChecker, TagRules, is_host_port, is_simple_duration, url_with_port_error,
};

const DUPLICATE: &str = "must be unique: another backend has the same name";

pub(super) fn check(spec: &Spec, checker: &mut FieldChecker<'_>) {
    let mtls = spec.mtls.as_ref();
    checker.optional("mtls", mtls, check_mtls);
    checker.optional("logging", spec.logging.as_ref(), check_logging);
    checker.optional("tracing", spec.tracing.as_ref(), check_tracing);
    checker.optional("metrics", spec.metrics.as_ref(), check_metrics);
    checker.optional("constraints", spec.constraints.as_ref(), check_constraints);
    let egress = spec
        .routing
        .as_ref()
        .is_some_and(|routing| routing.zone_egress);
    if egress && mtls.is_none_or(|mtls| mtls.enabled_backend.is_empty()) {
        checker.reject("mtls", "has to be enabled when zoneEgress is enabled");
    }
}

fn check_mtls(mtls: &Mtls, checker: &mut FieldChecker<'_>) {
    if mtls.backends.len() > 1 {
        checker.reject("backends", "cannot have more than 1 backends");
    }
    let names = mtls.backends.iter().map(|backend| backend.name.as_str());
    check_unique(names.clone(), checker);
    check_reference(
        &mtls.enabled_backend,
        names,
        &mut checker.at("enabledBackend"),
    );
    for cert in mtls
        .backends
        .iter()
        .filter_map(|backend| backend.dp_cert.as_ref())
    {
        let expiration = cert
            .rotation
            .as_ref()
            .map_or("", |rotation| rotation.expiration.as_str());
        if !is_simple_duration(expiration) {
            let reason = "has to be a valid format: a number followed by y, w, d, h, m, s or ms";
            checker.reject("dpcert.rotation.expiration", reason);
        }
    }
}

fn check_logging(logging: &Logging, checker: &mut FieldChecker<'_>) {
    let names = logging.backends.iter().map(|backend| backend.name.as_str());
    check_named(names.clone(), checker);
    checker.each("backends", &logging.backends, check_logging_backend);
    check_reference(
        &logging.default_backend,
        names,
        &mut checker.at("defaultBackend"),
    );
}

fn check_logging_backend(backend: &LoggingBackend, checker: &mut FieldChecker<'_>) {
    let (key, is_file) = match backend.r#type.as_str() {
        "file" => ("path", true),
        "tcp" => ("address", false),
        _ => {
            let reason = "unknown backend type. Available backends: \"tcp\", \"file\"";
            return checker.reject("type", reason);
        }
    };
    let mut checker = checker.at("config");
    match proto_struct::get_str(backend.conf.as_ref(), key) {
        Err(reason) => checker.reject("", reason),
        Ok("") => checker.reject(key, CANNOT_BE_EMPTY),
        Ok(value) if is_file || is_host_port(value) => {}
        Ok(_) => checker.reject(key, "has to be in format of HOST:PORT"),
    }
}

fn check_tracing(tracing: &Tracing, checker: &mut FieldChecker<'_>) {
    let names = tracing.backends.iter().map(|backend| backend.name.as_str());
    check_named(names.clone(), checker);
    checker.each("backends", &tracing.backends, check_tracing_backend);
    check_reference(
        &tracing.default_backend,
        names,
        &mut checker.at("defaultBackend"),
    );
}

fn check_tracing_backend(backend: &TracingBackend, checker: &mut FieldChecker<'_>) {
    checker.required_percentage("sampling", backend.sampling.or(Some(0.0)));
    let result = match backend.r#type.as_str() {
        "zipkin" => check_zipkin(backend.conf.as_ref(), &mut checker.at("config")),
        "datadog" => check_datadog(backend.conf.as_ref(), &mut checker.at("config")),
        _ => {
            let reason = "unknown backend type. Available backends: \"zipkin\", \"datadog\"";
            return checker.reject("type", reason);
        }
    };
    checker.reject_if_some("config", result.err());
}

/// Returns an error if a field has the wrong type.
fn check_zipkin(conf: Option<&Struct>, checker: &mut FieldChecker<'_>) -> Result<(), String> {
    let url = proto_struct::get_str(conf, "url")?;
    let version = proto_struct::get_str(conf, "apiVersion")?;
    proto_struct::get_bool(conf, "traceId128bit")?;
    proto_struct::get_bool(conf, "sharedSpanContext")?;
    if !["", "httpJsonV1", "httpJson", "httpProto"].contains(&version) {
        let reason = "has to be one of: httpJsonV1, httpJson, httpProto";
        checker.reject("apiVersion", reason);
    }
    checker.reject_if_some("url", url_with_port_error(url));
    Ok(())
}

/// Returns an error if a field has the wrong type.
fn check_datadog(conf: Option<&Struct>, checker: &mut FieldChecker<'_>) -> Result<(), String> {
    let address = proto_struct::get_str(conf, "address")?;
    let port = proto_struct::get_u32(conf, "port")?;
    proto_struct::get_bool(conf, "splitService")?;
    checker.non_empty("address", address);
    checker.port("port", port);
    Ok(())
}

fn check_metrics(metrics: &Metrics, checker: &mut FieldChecker<'_>) {
    let names = metrics.backends.iter().map(|backend| backend.name.as_str());
    check_unique(names.clone(), checker);
    checker.each("backends", &metrics.backends, check_metrics_backend);
    check_reference(
        &metrics.enabled_backend,
        names,
        &mut checker.at("enabledBackend"),
    );
}

/// Validates a metrics backend of a Mesh or a Dataplane.
pub(crate) fn check_metrics_backend(backend: &MetricsBackend, checker: &mut FieldChecker<'_>) {
    if backend.r#type == prometheus::TYPE {
        prometheus::check(backend, &mut checker.at("conf"));
    } else {
        let reason = "unknown backend type. Available backends: \"prometheus\"";
        checker.reject("type", reason);
    }
}

fn check_constraints(constraints: &Constraints, checker: &mut FieldChecker<'_>) {
    let Some(rules) = &constraints.dataplane_proxy else {
        return;
    };
    for (field, entries) in [
        ("dataplaneProxy.requirements", &rules.requirements),
        ("dataplaneProxy.restrictions", &rules.restrictions),
    ] {
        checker.each(field, entries, |entry, checker| {
            checker.tags("tags", &entry.tags, TagRules::SELECTOR)
        });
    }
}

/// Requires each of the `backends` to have a name of its own.
fn check_named<'a>(names: impl Iterator<Item = &'a str> + Clone, checker: &mut FieldChecker<'_>) {
    checker.each("backends", names.clone(), |name, checker| {
        checker.non_empty("name", name)
    });
    check_unique(names, checker);
}

fn check_unique<'a>(names: impl Iterator<Item = &'a str>, checker: &mut FieldChecker<'_>) {
    let mut seen = BTreeSet::new();
    checker.each("backends", names, |name, checker| {
        checker.reject_if(!seen.insert(name), "name", DUPLICATE)
    });
}

fn check_reference<'a>(
    name: &str,
    mut names: impl Iterator<Item = &'a str>,
    checker: &mut FieldChecker<'_>,
) {
    if !name.is_empty() && !names.any(|candidate| candidate == name) {
        checker.reject("", "has to be set to one of the backends in the mesh");
    }
}
