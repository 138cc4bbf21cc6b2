//! MeshAccessLog: access logs in files, over TCP or to an OpenTelemetry collector (targetref §4.7).

use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::Value;

use super::collector_address::{CollectorEndpoint, OtlpTarget};
use crate::json_kind::JsonKind;
use crate::kind::{AdmissionContext, Descriptor, SyncFlags};
use crate::targetref::validate::{TargetRules, route_targets};
use crate::targetref::{RuleItem, TargetItem, TargetKind, TargetRef, TargetRefKind};
use crate::validation::{FieldChecker, MUST_BE_DEFINED, MUST_NOT_BE_EMPTY, check_spec};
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

    fn check_confs(
        &self,
        checker: &mut FieldChecker<'_>,
        check: impl Fn(&AccessLogConf, &mut FieldChecker<'_>),
    ) {
        checker.defaults("to", &self.to, &check);
        checker.defaults("from", &self.from, &check);
        checker.defaults("rules", &self.rules, check);
    }

    fn check_backends(
        &self,
        checker: &mut FieldChecker<'_>,
        check: impl Fn(&AccessLogBackend, &mut FieldChecker<'_>),
    ) {
        self.check_confs(checker, |conf, checker| {
            checker.each("backends", conf.backends.iter().flatten(), &check)
        });
    }
}

impl TargetRefKind for MeshAccessLog {
    type Conf = AccessLogConf;

    const GATEWAY_TARGET_SYSTEM_ONLY: bool = false;
    const LISTENER_FIELDS: &'static [&'static str] = &["backends"];

    fn check_producer(spec: &Self::Spec, _: &str) -> Violations {
        check_spec(|checker| {
            spec.check_backends(checker, |backend, checker| {
                let reason = "would make the proxies of other namespaces connect to it: use a File backend with /dev/stdout, or select the destination by labels to log only in this namespace";
                checker.reject_if(backend.backend_type != AccessLogBackendType::File, "type", reason);
                let path = backend.file.as_ref().map(|file| file.path.as_str());
                checker.producer_log_path("file.path", path);
            });
        })
    }
}

impl JsonKind for MeshAccessLog {
    type Spec = AccessLogSpec;

    const SYSTEM_NAMESPACE_ONLY: bool = false;
    const DESCRIPTOR: Descriptor =
        Descriptor::json("MeshAccessLog", "meshaccesslogs", &["mal"], SyncFlags::BOTH);

    fn validate(spec: &AccessLogSpec, _: &AdmissionContext<'_>) -> Violations {
        check_spec(|checker| {
            check_targets(spec, checker);
            spec.check_confs(checker, |conf, checker| {
                checker.reject_if(conf.backends.is_none(), "backends", MUST_BE_DEFINED)
            });
            spec.check_backends(checker, check_backend);
        })
    }

    fn warnings(spec: &AccessLogSpec) -> Violations {
        check_spec(|checker| {
            checker.deprecated_from(!spec.from.is_empty());
            spec.check_backends(checker, |backend, checker| {
                if let Some(backend) = &backend.open_telemetry {
                    backend.target.warn(&mut checker.at("openTelemetry"));
                }
            });
            checker.deprecated_target(spec.target_ref.as_ref());
        })
    }
}

fn check_targets(spec: &AccessLogSpec, checker: &mut FieldChecker<'_>) {
    let has_from = !spec.from.is_empty();
    let has_rules = !spec.rules.is_empty();
    let rules = TargetRules::LISTENERS.inbound(has_from || has_rules);
    let top = checker.top_level(spec.target_ref.as_ref(), rules);
    checker.directions(has_rules, has_from || !spec.to.is_empty());
    let destinations = match top {
        TargetKind::MeshGateway => &[TargetKind::Mesh],
        _ => route_targets(TargetKind::Mesh),
    };
    checker.items("to", &spec.to, destinations, |_, _| {});
    checker.items("from", &spec.from, &[TargetKind::Mesh], |_, _| {});
    // Unlike in the other policies, a match may be empty.
    checker.each("rules", &spec.rules, |rule, checker| {
        checker.each("matches", &rule.matches, |conditions, checker| {
            checker.inbound_match(conditions)
        });
    });
}

fn check_backend(backend: &AccessLogBackend, checker: &mut FieldChecker<'_>) {
    match backend.backend_type {
        AccessLogBackendType::File => {
            checker.required("file", backend.file.as_ref(), MUST_BE_DEFINED, check_file)
        }
        AccessLogBackendType::Tcp => {
            checker.required("tcp", backend.tcp.as_ref(), MUST_BE_DEFINED, check_tcp)
        }
        AccessLogBackendType::OpenTelemetry => {
            let otlp = backend.open_telemetry.as_ref();
            checker.required("openTelemetry", otlp, MUST_BE_DEFINED, check_otlp);
        }
    }
}

fn check_file(file: &AccessLogFile, checker: &mut FieldChecker<'_>) {
    checker.optional("format", file.format.as_ref(), check_format);
    let is_invalid = !file.path.starts_with('/') || file.path.contains(char::is_control);
    checker.reject_if(is_invalid, "path", "file backend requires a valid path");
}

fn check_tcp(tcp: &AccessLogTcp, checker: &mut FieldChecker<'_>) {
    checker.optional("format", tcp.format.as_ref(), check_format);
    let is_invalid = CollectorEndpoint::parse(&tcp.address, None).is_none();
    checker.reject_if(is_invalid, "address", "tcp backend requires valid address");
}

fn check_otlp(otlp: &AccessLogOtlp, checker: &mut FieldChecker<'_>) {
    otlp.target.check(checker);
    checker.each("attributes", &otlp.attributes, |attribute, checker| {
        checker.reject_if_some("key", check_attribute_name(&attribute.key).err());
    });
}

fn check_format(format: &AccessLogEntryFormat, checker: &mut FieldChecker<'_>) {
    match format.format_type {
        AccessLogFormatType::Plain => {
            checker.reject_if(format.plain.is_none(), "plain", MUST_BE_DEFINED);
            let is_empty = format.plain.as_deref() == Some("");
            checker.reject_if(is_empty, "plain", MUST_NOT_BE_EMPTY);
        }
        AccessLogFormatType::Json => {
            checker.required("json", format.json.as_deref(), MUST_BE_DEFINED, check_json)
        }
    }
}

fn check_json(fields: &[AccessLogField], checker: &mut FieldChecker<'_>) {
    checker.reject_if(fields.is_empty(), "", MUST_NOT_BE_EMPTY);
    checker.each("", fields, |AccessLogField { key, value }, checker| {
        checker.reject_if(key.is_empty(), "key", "key cannot be empty");
        checker.reject_if(value.is_empty(), "value", "value cannot be empty");
        // Torii does not need this rule, but a Kuma zone would reject the policy.
        let object = serde_json::from_str::<Value>(&format!(r#"{{"{key}": "{value}"}}"#));
        checker.reject_if(object.is_err(), "", "is not a valid JSON object");
    });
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
