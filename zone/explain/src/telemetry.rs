//! Describes which MeshAccessLogs, MeshTraces and MeshProxyPatches apply to a request.

use torii_ir::{self as ir, Diagnostics, LogCondition, LogSink, Source, Traffic};
use torii_mesh::{GatewayView, SidecarView};
use torii_translate::Translation;
use torii_translate::outbound::TargetRule;
use torii_translate::policy::mesh_trace::ProxyTracing;
use torii_translate::policy::telemetry::{ProxyHost, TelemetryProxy};
use torii_translate::policy::{mesh_access_log, mesh_proxy_patch};

/// Returns notes about the logs and the tracing of a gateway's filter chain.
pub(crate) fn gateway_notes(
    view: &GatewayView,
    translation: &Translation,
    chain: &ir::Chain,
) -> Vec<String> {
    let mut report = Diagnostics::default();
    let proxy = (translation.proxies).translate(&view.proxy, &[], ProxyHost::ASSUMED, &mut report);
    let logs = proxy
        .chain_logs
        .get(&*chain.source.field)
        .into_iter()
        .flatten();
    let is_http = matches!(chain.traffic, Traffic::Http { .. });
    // Only a MeshTrace has a collector of its own.
    let tracing = proxy
        .tracing
        .iter()
        .filter(|_| is_http)
        .filter_map(|tracing| {
            let mut collectors = proxy.collectors.iter();
            let collector = collectors.find(|collector| collector.cluster == tracing.cluster)?;
            Some(describe_tracing(tracing, collector))
        });
    logs.map(describe_log).chain(tracing).collect()
}

/// Returns notes about the logs, the tracing and the patches of a sidecar's outbound for `service`.
/// `http` has the rule that the request matches, if any, and is `None` for TCP.
pub(crate) fn outbound_notes(
    view: &SidecarView,
    service: &str,
    http: Option<&[TargetRule]>,
    report: &mut Diagnostics,
) -> Vec<String> {
    let Some(client) = &view.outbound else {
        return Vec::new();
    };
    let proxy = TelemetryProxy::of_sidecar(view, ProxyHost::ASSUMED);
    let destination = (
        client.upstreams.catalog.destination(service, &view.zone),
        service,
    );
    let logs = mesh_access_log::outbound(&proxy, &view.matched, destination, http, report);
    let tracing = ProxyTracing::new(&proxy, &view.matched, report).filter(|_| http.is_some());
    let tracing =
        tracing.map(|found| describe_tracing(&found.for_sidecar("OUTBOUND"), &found.collector));
    let patches = mesh_proxy_patch::translate(&view.matched, report);
    let patches = patches.iter().map(|patches| {
        let policy = &patches.source.resource;
        format!(
            "{policy} modifies this sidecar, so Envoy's behavior may differ from this explanation"
        )
    });
    let logs = logs
        .iter()
        .filter(|log| !log.conditions.contains(&LogCondition::NotRule(0)));
    logs.map(describe_log)
        .chain(tracing)
        .chain(patches)
        .collect()
}

fn describe_log(log: &ir::AccessLog) -> String {
    let target = match &log.sink {
        LogSink::File { path, .. } if Some(&**path) == ProxyHost::ASSUMED.log_pipe => {
            "a TCP server"
        }
        LogSink::File { path, .. } => path,
        LogSink::OpenTelemetry { .. } => "an OpenTelemetry collector",
    };
    let condition = match log.conditions.first() {
        None | Some(LogCondition::Rule(_)) => "",
        Some(_) => " if the client matches",
    };
    format!(
        "logged to {target}{condition} ({})",
        describe_source(&log.source)
    )
}

fn describe_tracing(tracing: &ir::Tracing, collector: &ir::Collector) -> String {
    let share = [tracing.sampling, tracing.random_sampling]
        .into_iter()
        .flatten();
    let sources = [&tracing.source]
        .into_iter()
        .chain(&tracing.sampling_sources);
    let sources: Vec<_> = sources.map(describe_source).collect();
    format!(
        "up to {} % of requests are traced to {} port {} ({})",
        share.fold(100.0, f64::min),
        collector.host,
        collector.port,
        sources.join(", ")
    )
}

fn describe_source(source: &Source) -> String {
    format!("{} of {}", source.field, source.resource)
}
