//! MeshAccessLog: access logs in files, over TCP or to an OpenTelemetry collector (targetref §4.7).

use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::Value;

use super::collector_address::{CollectorEndpoint, OtlpTarget};
use crate::json_kind::JsonKind;
use crate::kind::{AdmissionContext, Descriptor, SyncFlags};
use crate::targetref::validate::{self, TargetRules};
use crate::targetref::{RuleItem, TargetItem, TargetKind, TargetRef, TargetRefKind};
use crate::violation::Violations;

/// The MeshAccessLog kind.
#[derive(Debug)]
pub struct MeshAccessLog;

/// Access logs of proxies.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct AccessLogSpec {
    /// The proxies that log. Defaults to all.
    pub target_ref: Option<TargetRef>,
    /// The logs of outbound traffic, by destination.
    pub to: Vec<TargetItem<AccessLogConf>>,
    /// The logs of inbound traffic. Deprecated in favor of `rules`.
    pub from: Vec<TargetItem<AccessLogConf>>,
    /// The logs of inbound traffic. Every rule that matches a connection logs it.
    pub rules: Vec<RuleItem<AccessLogConf>>,
}

/// The logs of some traffic.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, JsonSchema)]
pub struct AccessLogConf {
    /// Each backend gets every entry. An empty list in `to` turns off the logs of a
    /// broader item.
    pub backends: Option<Vec<AccessLogBackend>>,
}

/// A destination of access logs.
#[derive(Clone, Debug, PartialEq, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct AccessLogBackend {
    /// Which of the other fields applies.
    #[serde(rename = "type")]
    pub backend_type: AccessLogBackendType,
    /// A file.
    pub file: Option<AccessLogFile>,
    /// A TCP server.
    pub tcp: Option<AccessLogTcp>,
    /// An OpenTelemetry collector.
    pub open_telemetry: Option<AccessLogOtlp>,
}

/// The types of destination.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
pub enum AccessLogBackendType {
    /// A TCP server.
    Tcp,
    /// A file.
    File,
    /// An OpenTelemetry collector.
    OpenTelemetry,
}

/// A file on the proxy's host.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
pub struct AccessLogFile {
    /// The path, such as `/dev/stdout`.
    pub path: String,
    /// Defaults to Kuma's text format for the protocol.
    pub format: Option<AccessLogEntryFormat>,
}

/// A TCP server that receives one line for each entry.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
pub struct AccessLogTcp {
    /// `HOST:PORT`.
    pub address: String,
    /// Defaults to Kuma's text format for the protocol.
    pub format: Option<AccessLogEntryFormat>,
}

/// An OpenTelemetry collector.
#[derive(Clone, Debug, PartialEq, Deserialize, JsonSchema)]
pub struct AccessLogOtlp {
    /// The address.
    #[serde(flatten)]
    pub target: OtlpTarget,
    /// The attributes of a log record.
    #[serde(default)]
    pub attributes: Vec<AccessLogField>,
    /// The body of a log record: a format string or an OTLP `AnyValue`. Defaults to Kuma's text
    /// format for the protocol.
    pub body: Option<Value>,
}

/// The format of an entry.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct AccessLogEntryFormat {
    /// Which of `plain` and `json` applies.
    #[serde(rename = "type")]
    pub format_type: AccessLogFormatType,
    /// Text with Envoy's operators and Kuma's placeholders.
    pub plain: Option<String>,
    /// The fields of a JSON object.
    pub json: Option<Vec<AccessLogField>>,
    /// Whether a value that is not available is left out.
    #[serde(default)]
    pub omit_empty_values: bool,
}

/// The types of format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
pub enum AccessLogFormatType {
    /// A line of text.
    Plain,
    /// A JSON object.
    Json,
}

/// A field of an entry.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
pub struct AccessLogField {
    /// The name.
    pub key: String,
    /// Text with Envoy's operators and Kuma's placeholders.
    pub value: String,
}

impl AccessLogSpec {
    /// Returns the configuration of each item, with its path.
    pub fn confs(&self) -> impl Iterator<Item = (String, &AccessLogConf)> {
        let to = self.to.iter().map(|item| &item.default).enumerate();
        let from = self.from.iter().map(|item| &item.default).enumerate();
        let rules = self.rules.iter().map(|item| &item.default).enumerate();
        let located = |part| move |(index, conf)| (format!("spec.{part}[{index}].default"), conf);
        to.map(located("to"))
            .chain(from.map(located("from")))
            .chain(rules.map(located("rules")))
    }

    /// Returns the backends of all items, each with its path.
    pub fn backends(&self) -> impl Iterator<Item = (String, &AccessLogBackend)> {
        self.confs().flat_map(|(path, conf)| {
            let backends = conf.backends.iter().flatten().enumerate();
            backends.map(move |(index, backend)| (format!("{path}.backends[{index}]"), backend))
        })
    }
}

impl TargetRefKind for MeshAccessLog {
    type Conf = AccessLogConf;

    const GATEWAY_TARGET_SYSTEM_ONLY: bool = false;
}

impl JsonKind for MeshAccessLog {
    type Spec = AccessLogSpec;

    const SYSTEM_NAMESPACE_ONLY: bool = false;
    const DESCRIPTOR: Descriptor =
        Descriptor::json("MeshAccessLog", "meshaccesslogs", &["mal"], SyncFlags::BOTH);

    fn validate(spec: &AccessLogSpec, _: &AdmissionContext<'_>) -> Violations {
        let mut violations = Violations::new();
        validate_targets(spec, &mut violations);
        for (path, conf) in spec.confs() {
            if conf.backends.is_none() {
                violations.add(format!("{path}.backends"), "must be defined");
            }
        }
        for (path, backend) in spec.backends() {
            validate_backend(&path, backend, &mut violations);
        }
        violations
    }

    fn warnings(spec: &AccessLogSpec) -> Violations {
        let mut warnings = Violations::new();
        if !spec.from.is_empty() {
            let reason = "'from' field is deprecated, use 'rules' instead";
            warnings.add("spec.from", reason);
        }
        for (path, backend) in spec.backends() {
            if let Some(backend) = &backend.open_telemetry {
                let path = format!("{path}.openTelemetry");
                backend.target.warn(&path, &mut warnings);
            }
        }
        validate::warn_deprecated_target(spec.target_ref.as_ref(), &mut warnings);
        warnings
    }
}

fn validate_targets(spec: &AccessLogSpec, violations: &mut Violations) {
    use TargetKind::{
        Dataplane, Mesh, MeshExternalService, MeshGateway, MeshHTTPRoute, MeshMultiZoneService,
        MeshService, MeshServiceSubset, MeshSubset,
    };
    let top = spec.target_ref.clone().unwrap_or_default();
    let rules = TargetRules {
        kinds: &[
            Mesh,
            MeshSubset,
            MeshGateway,
            MeshService,
            MeshServiceSubset,
            Dataplane,
        ],
        listener_tags: true,
        inbound: !spec.from.is_empty() || !spec.rules.is_empty(),
    };
    validate::target("spec.targetRef", &top, rules, violations);
    match (
        spec.rules.is_empty(),
        spec.to.is_empty() && spec.from.is_empty(),
    ) {
        (false, false) => violations.add(
            "spec",
            "fields 'to' and 'from' must be empty when 'rules' is defined",
        ),
        (true, true) => violations.add(
            "spec",
            "at least one of 'from', 'to' or 'rules' has to be defined",
        ),
        _ => {}
    }
    let destinations: &[TargetKind] = match top.kind {
        MeshGateway => &[Mesh],
        _ => &[
            Mesh,
            MeshService,
            MeshExternalService,
            MeshMultiZoneService,
            MeshHTTPRoute,
        ],
    };
    for (part, items, kinds) in [
        ("to", &spec.to, destinations),
        ("from", &spec.from, &[Mesh]),
    ] {
        for (index, item) in items.iter().enumerate() {
            let path = format!("spec.{part}[{index}].targetRef");
            validate::target(
                &path,
                &item.target_ref,
                TargetRules::kinds(kinds),
                violations,
            );
        }
    }
    for (index, rule) in spec.rules.iter().enumerate() {
        for (position, conditions) in rule.matches.iter().enumerate() {
            let path = format!("spec.rules[{index}].matches[{position}]");
            validate::inbound_match(&path, conditions, violations);
        }
    }
}

fn validate_backend(path: &str, backend: &AccessLogBackend, violations: &mut Violations) {
    match (
        backend.backend_type,
        &backend.file,
        &backend.tcp,
        &backend.open_telemetry,
    ) {
        (AccessLogBackendType::File, Some(file), ..) => {
            validate_format(
                &format!("{path}.file.format"),
                file.format.as_ref(),
                violations,
            );
            if !file.path.starts_with('/') || file.path.contains(char::is_control) {
                let reason = "file backend requires a valid path";
                violations.add(format!("{path}.file.path"), reason);
            }
        }
        (AccessLogBackendType::Tcp, _, Some(tcp), _) => {
            validate_format(
                &format!("{path}.tcp.format"),
                tcp.format.as_ref(),
                violations,
            );
            if CollectorEndpoint::parse(&tcp.address, None).is_none() {
                let reason = "tcp backend requires valid address";
                violations.add(format!("{path}.tcp.address"), reason);
            }
        }
        (AccessLogBackendType::OpenTelemetry, .., Some(backend)) => {
            let path = format!("{path}.openTelemetry");
            backend.target.validate(&path, violations);
            for (index, attribute) in backend.attributes.iter().enumerate() {
                if let Err(reason) = check_attribute_name(&attribute.key) {
                    violations.add(format!("{path}.attributes[{index}].key"), reason);
                }
            }
        }
        (AccessLogBackendType::File, ..) => {
            violations.add(format!("{path}.file"), "must be defined")
        }
        (AccessLogBackendType::Tcp, ..) => violations.add(format!("{path}.tcp"), "must be defined"),
        (AccessLogBackendType::OpenTelemetry, ..) => {
            violations.add(format!("{path}.openTelemetry"), "must be defined");
        }
    }
}

fn validate_format(path: &str, format: Option<&AccessLogEntryFormat>, violations: &mut Violations) {
    let Some(format) = format else {
        return;
    };
    let mut add = |field: &str, reason| violations.add(format!("{path}.{field}"), reason);
    match (
        format.format_type,
        format.plain.as_deref(),
        format.json.as_deref(),
    ) {
        (AccessLogFormatType::Plain, None, _) => add("plain", "must be defined"),
        (AccessLogFormatType::Plain, Some(""), _) => add("plain", "must not be empty"),
        (AccessLogFormatType::Plain, ..) => {}
        (AccessLogFormatType::Json, _, None) => add("json", "must be defined"),
        (AccessLogFormatType::Json, _, Some([])) => add("json", "must not be empty"),
        (AccessLogFormatType::Json, _, Some(fields)) => {
            for (index, AccessLogField { key, value }) in fields.iter().enumerate() {
                if key.is_empty() {
                    add(&format!("json[{index}].key"), "key cannot be empty");
                }
                if value.is_empty() {
                    add(&format!("json[{index}].value"), "value cannot be empty");
                }
                // Torii does not need this rule, but a Kuma zone would reject the policy.
                if serde_json::from_str::<Value>(&format!(r#"{{"{key}": "{value}"}}"#)).is_err() {
                    add(&format!("json[{index}]"), "is not a valid JSON object");
                }
            }
        }
    }
}

fn check_attribute_name(name: &str) -> Result<(), &'static str> {
    let is_word = |word: &str| {
        let is_allowed = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit();
        !word.is_empty() && word.chars().all(is_allowed)
    };
    if name.is_empty() {
        Err("must be defined")
    } else if name.contains('%') {
        Err(
            "must be a static OpenTelemetry attribute name; placeholders are only supported in values",
        )
    } else if name.starts_with("otel.") {
        Err("must not use the reserved OpenTelemetry prefix 'otel.'")
    } else if name.starts_with(|c: char| c.is_ascii_digit()) || !name.split(['.', '_']).all(is_word)
    {
        Err(
            "must start with a lowercase letter, use only lowercase letters, digits, '.' or '_', avoid consecutive delimiters, and end with a letter or digit",
        )
    } else {
        Ok(())
    }
}
