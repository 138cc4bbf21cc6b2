//! Validation and defaults for the `conf` of a Prometheus backend (resources §3.4, §3.14).

use std::collections::{BTreeMap, BTreeSet};

use prost_types::value::Kind;
use prost_types::{Struct, Value};
use torii_proto::kuma::mesh::v1alpha1::MetricsBackend;

use crate::format::proto_struct;
use crate::re2;
use crate::tags::SERVICE;
use crate::validation::FieldChecker;

/// The only type of metrics backend.
pub(super) const TYPE: &str = "prometheus";

const DEFAULT_PORT: u32 = 5670;
const DEFAULT_PATH: &str = "/metrics";
const DEFAULT_SERVICE: &str = "dataplane-metrics";

/// Known configuration keys. As in Kuma, other keys are dropped when defaults are applied.
const KEYS: [&str; 7] = [
    "port",
    "path",
    "tags",
    "skipMTLS",
    "aggregate",
    "envoy",
    "tls",
];
const TLS_MODES: [&str; 3] = [MODE_MTLS, "providedTLS", MODE_DISABLED];
const MODE_MTLS: &str = "activeMTLSBackend";
const MODE_DISABLED: &str = "disabled";

/// The settings that validation and defaulting use.
struct Conf<'a> {
    port: u32,
    path: &'a str,
    skip_mtls: Option<bool>,
    /// `tls.mode`, if `tls` is set.
    tls_mode: Option<&'a str>,
    has_tags: bool,
}

fn parse_conf(conf: Option<&Struct>) -> Result<Conf<'_>, String> {
    let tls = proto_struct::get_object(conf, "tls")?;
    let mode = match proto_struct::get_str(tls, "mode")? {
        "" => MODE_MTLS,
        mode if TLS_MODES.contains(&mode) => mode,
        _ => return Err(format!("tls.mode: must be one of {}", TLS_MODES.join(", "))),
    };
    let tags = proto_struct::get_object(conf, "tags")?;
    for key in tags.iter().flat_map(|tags| tags.fields.keys()) {
        proto_struct::get_str(tags, key)?;
    }
    Ok(Conf {
        port: proto_struct::get_u32(conf, "port")?,
        path: proto_struct::get_str(conf, "path")?,
        skip_mtls: proto_struct::get_bool(conf, "skipMTLS")?,
        tls_mode: tls.map(|_| mode),
        has_tags: tags.is_some_and(|tags| !tags.fields.is_empty()),
    })
}

pub(super) fn check(backend: &MetricsBackend, checker: &mut FieldChecker<'_>) {
    let conf = backend.conf.as_ref();
    let (parsed, aggregate, envoy) = match (
        parse_conf(conf),
        proto_struct::get_objects(conf, "aggregate"),
        proto_struct::get_object(conf, "envoy"),
    ) {
        (Ok(parsed), Ok(aggregate), Ok(envoy)) => (parsed, aggregate, envoy),
        (Err(reason), ..) | (_, Err(reason), _) | (.., Err(reason)) => {
            return checker.reject("", reason);
        }
    };
    let consistent = match (parsed.skip_mtls, parsed.tls_mode) {
        (Some(skip), Some(mode)) => mode == if skip { MODE_DISABLED } else { MODE_MTLS },
        _ => true,
    };
    if !consistent {
        let reason = "skipMTLS and tls configuration cannot be defined together";
        return checker.reject("", reason);
    }
    let pattern = match proto_struct::get_str(envoy, "filterRegex") {
        Ok(pattern) => pattern,
        Err(reason) => return checker.reject("", format_args!("envoy.{reason}")),
    };
    if let Err(cause) = re2::check(pattern) {
        return checker.reject("envoy.filterRegex", format_args!("invalid regex: {cause}"));
    }
    let mut seen = BTreeSet::new();
    for (index, entry) in aggregate.iter().enumerate() {
        match proto_struct::get_str(Some(entry), "name") {
            Err(reason) => checker.reject("", format_args!("aggregate[{index}].{reason}")),
            Ok(name) if !seen.insert(name) => {
                let reason = "must be unique: another entry has the same name";
                checker.at_index("aggregate", index).reject("name", reason);
            }
            Ok(_) => {}
        }
    }
}

/// Applies rules (a) to (g) of resources §3.14. Leaves a malformed configuration unchanged, because
/// validation reports it.
pub(super) fn set_defaults(backend: &mut MetricsBackend) {
    let Ok(conf) = parse_conf(backend.conf.as_ref()) else {
        return;
    };
    let mut fields: BTreeMap<String, Value> = backend
        .conf
        .iter()
        .flat_map(|conf| conf.fields.clone())
        .filter(|(key, _)| KEYS.contains(&key.as_str()))
        .collect();
    match (conf.tls_mode, conf.skip_mtls) {
        (None, Some(true)) => {
            let mode = struct_value([("mode", string_value(MODE_DISABLED))]);
            fields.insert("tls".to_owned(), mode);
        }
        (None, _) => {
            fields.insert("tls".to_owned(), struct_value([]));
        }
        (Some("providedTLS"), Some(_)) => {
            fields.remove("skipMTLS");
        }
        (Some(_), _) => {}
    }
    if conf.port == 0 {
        let port = Kind::NumberValue(f64::from(DEFAULT_PORT));
        fields.insert("port".to_owned(), Value { kind: Some(port) });
    }
    if conf.path.is_empty() {
        fields.insert("path".to_owned(), string_value(DEFAULT_PATH));
    }
    if !conf.has_tags {
        fields.insert(
            "tags".to_owned(),
            struct_value([(SERVICE, string_value(DEFAULT_SERVICE))]),
        );
    }
    backend.conf = Some(Struct { fields });
}

fn string_value(value: &str) -> Value {
    Value {
        kind: Some(Kind::StringValue(value.to_owned())),
    }
}

fn struct_value<const N: usize>(fields: [(&str, Value); N]) -> Value {
    let fields = fields
        .into_iter()
        .map(|(key, value)| (key.to_owned(), value))
        .collect();
    Value {
        kind: Some(Kind::StructValue(Struct { fields })),
    }
}
