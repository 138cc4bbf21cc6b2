//! Translates MeshAccessLogs into the access logs of a filter chain (targetref §4.7). A backend that
//! cannot be used is reported and omitted.

mod template;

use torii_ir::format::escape_literal;
use torii_ir::name::LOG_COLLECTOR_PREFIX;
use torii_ir::{self as ir, Diagnostics, LogCondition, LogSink, LogValue, ResourceRef, Source};
use torii_resource::json_kind::JsonKind as _;
use torii_resource::kinds::MeshAccessLog;
use torii_resource::kinds::collector_address::CollectorEndpoint;
use torii_resource::kinds::mesh_access_log::{
    AccessLogBackend, AccessLogBackendType, AccessLogConf, AccessLogOtlp, AccessLogTcp,
};
use torii_resource::targetref::{
    Destination, InboundMatch, MatchedPolicies, Merged, SpiffeIdMatchType,
};

use crate::outbound::TargetRule;
use crate::policy::access_log::legacy::LogOrigin;
use crate::policy::telemetry::{OtlpCollector, TelemetryProxy, report_error};

use template::LogTemplates;

/// Returns the logs of the traffic to `destination`, which appears in them as `name`. `http_rules`
/// is `None` for TCP traffic. The logs of an item for a MeshHTTPRoute replace the others on its rules.
pub fn outbound(
    proxy: &TelemetryProxy<'_>,
    matched: &MatchedPolicies,
    destination: Destination<'_>,
    name: &str,
    http_rules: Option<&[TargetRule]>,
    report: &mut Diagnostics,
) -> Vec<ir::AccessLog> {
    let name = match destination {
        Destination::Resource { identity, .. } => &identity.name,
        Destination::Any | Destination::Tagged { .. } => name,
    };
    let templates = templates(proxy, proxy.service, name, "OUTBOUND", http_rules.is_some());
    let mut logs_of = |routes: &[_]| {
        let merged = matched.to::<MeshAccessLog>(destination, routes);
        merged
            .map(|merged| logs(&merged, &templates, report))
            .unwrap_or_default()
    };
    let common = logs_of(&[]);
    let mut all = common.clone();
    for (index, rule) in http_rules.into_iter().flatten().enumerate() {
        let rule_logs = logs_of(&rule.routes);
        if rule_logs != common {
            for log in all.iter_mut().take(common.len()) {
                log.conditions.push(LogCondition::NotRule(index));
            }
            let conditions = || vec![LogCondition::Rule(index)];
            all.extend(rule_logs.into_iter().map(|log| ir::AccessLog {
                conditions: conditions(),
                ..log
            }));
        }
    }
    all
}

/// Returns the logs of inbound traffic. As in Kuma 2.14, rules are not merged: each one that
/// matches a connection logs it.
pub fn inbound(
    proxy: &TelemetryProxy<'_>,
    matched: &MatchedPolicies,
    is_http: bool,
    report: &mut Diagnostics,
) -> Vec<ir::AccessLog> {
    let templates = templates(proxy, "unknown", proxy.service, "INBOUND", is_http);
    let mut all = Vec::new();
    for layer in matched.inbound_layers(MeshAccessLog::DESCRIPTOR.name) {
        let logs = Merged::new(vec![layer]).map(|rule| logs(&rule, &templates, report));
        let unconditional = layer.item.matches.is_empty().then(Vec::new);
        for conditions in layer
            .item
            .matches
            .iter()
            .map(conditions)
            .chain(unconditional)
        {
            all.extend(logs.iter().flatten().map(|log| ir::AccessLog {
                conditions: conditions.clone(),
                ..log.clone()
            }));
        }
    }
    all
}

/// Returns whether any outbound traffic is logged.
pub fn logs_outbounds(matched: &MatchedPolicies) -> bool {
    matched
        .of_kind::<MeshAccessLog>()
        .iter()
        .any(|policy| !policy.to.is_empty())
}

/// Returns the usable collectors of all backends, including those that other items override.
pub fn collectors(proxy: &TelemetryProxy<'_>, matched: &MatchedPolicies) -> Vec<ir::Collector> {
    let mut collectors = Vec::new();
    for policy in matched.of_kind::<MeshAccessLog>() {
        for (path, backend) in policy
            .spec::<MeshAccessLog>()
            .into_iter()
            .flat_map(|spec| spec.backends())
        {
            let source = ResourceRef::from(&**policy).field(path);
            let otlp = backend.open_telemetry.as_ref();
            let resolved = otlp.and_then(|otlp| collector(proxy, &source, otlp).ok());
            collectors.extend(resolved.map(|(collector, _)| collector));
        }
    }
    collectors
}

fn templates<'a>(
    proxy: &'a TelemetryProxy<'a>,
    service: &'a str,
    destination: &'a str,
    direction: &'a str,
    is_http: bool,
) -> LogTemplates<'a> {
    let origin = LogOrigin {
        mesh: proxy.mesh,
        service,
        address: proxy.address,
        destination,
        direction,
        pipe: proxy.host.log_pipe,
    };
    LogTemplates {
        proxy,
        origin,
        is_http,
    }
}

fn conditions(conditions: &InboundMatch) -> Vec<LogCondition> {
    let client = conditions.spiffe_id.iter().map(|id| match id.match_type {
        SpiffeIdMatchType::Exact => LogCondition::Client(id.value.clone()),
        SpiffeIdMatchType::Prefix => LogCondition::ClientPrefix(id.value.clone()),
    });
    let names = conditions.sni.iter().map(|sni| sni.value.clone());
    client.chain(names.map(LogCondition::ServerName)).collect()
}

fn logs(
    merged: &Merged<'_, AccessLogConf>,
    templates: &LogTemplates<'_>,
    report: &mut Diagnostics,
) -> Vec<ir::AccessLog> {
    let list = Source::from(merged.origin("backends"));
    let backends = merged.conf.backends.iter().flatten().enumerate();
    let logs = backends.filter_map(|(index, backend)| {
        let source = list.resource.field(format!("{}[{index}]", list.field));
        let sink = sink(&source, backend, templates);
        Some(ir::AccessLog {
            sink: sink
                .map_err(|reason| report_error(&source, reason, report))
                .ok()?,
            source,
            conditions: Vec::new(),
        })
    });
    logs.collect()
}

fn sink(
    source: &Source,
    backend: &AccessLogBackend,
    templates: &LogTemplates<'_>,
) -> Result<LogSink, String> {
    match (
        backend.backend_type,
        &backend.file,
        &backend.tcp,
        &backend.open_telemetry,
    ) {
        (AccessLogBackendType::File, Some(file), ..) => {
            if file.path.is_empty() || file.path.contains(char::is_control) {
                return Err("file.path must be a path without control characters".to_owned());
            }
            let format = file.format.as_ref();
            Ok(LogSink::File {
                path: file.path.clone(),
                format: templates.entry(format)?,
                omit_empty_values: format.is_some_and(|format| format.omit_empty_values),
            })
        }
        (AccessLogBackendType::Tcp, _, Some(tcp), _) => tcp_sink(tcp, templates),
        (AccessLogBackendType::OpenTelemetry, .., Some(otlp)) => {
            let (collector, url) = collector(templates.proxy, source, otlp)?;
            let resource = templates
                .proxy
                .attributes()
                .map(|(key, value)| (key.to_owned(), LogValue::Text(value)));
            Ok(LogSink::OpenTelemetry {
                cluster: collector.cluster,
                url,
                body: templates.body(otlp.body.as_ref())?,
                attributes: templates.fields(&otlp.attributes)?,
                resource: resource.collect(),
            })
        }
        _ => Err("the settings of the backend's type are missing".to_owned()),
    }
}

/// Writes each entry with its address to the pipe of the agent, which forwards it.
fn tcp_sink(tcp: &AccessLogTcp, templates: &LogTemplates<'_>) -> Result<LogSink, String> {
    let endpoint =
        CollectorEndpoint::parse(&tcp.address, None).ok_or("tcp.address must be HOST:PORT")?;
    templates.proxy.check_not_own(&endpoint)?;
    let pipe = templates.origin.pipe.ok_or(
        "a Tcp backend needs the access log pipe of a data plane agent: start the proxy with torii dp run or kuma-dp, or use another type",
    )?;
    let format = tcp.format.as_ref();
    let message = match templates.entry(format)? {
        LogValue::Text(text) => LogValue::Text(text + "\n"),
        fields => fields,
    };
    let address = LogValue::Text(escape_literal(&tcp.address));
    Ok(LogSink::File {
        path: pipe.to_owned(),
        format: LogValue::Map(vec![
            ("address".to_owned(), address),
            ("message".to_owned(), message),
        ]),
        omit_empty_values: format.is_some_and(|format| format.omit_empty_values),
    })
}

fn collector(
    proxy: &TelemetryProxy<'_>,
    source: &Source,
    otlp: &AccessLogOtlp,
) -> Result<OtlpCollector, String> {
    let cluster = |name: &str| format!("{LOG_COLLECTOR_PREFIX}{name}");
    proxy.otlp_collector(source, &otlp.target, "logs", cluster)
}
