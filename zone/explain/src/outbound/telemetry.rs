//! Describes which MeshAccessLogs, MeshTraces and MeshProxyPatches apply to an outbound request.

use torii_index::SidecarView;
use torii_ir::{Diagnostics, LogCondition};
use torii_translate::outbound::TargetRule;
use torii_translate::policy::telemetry::{ProxyHost, TelemetryProxy};
use torii_translate::policy::tracing::mesh::ProxyTracing;
use torii_translate::policy::{access_log, proxy_patch};

use crate::telemetry::{describe_log, describe_tracing};

/// Returns notes about the logs, the tracing and the patches of a sidecar's outbound for `service`.
/// `http` has the rule that the request matches, if any, and is `None` for TCP.
pub(super) fn notes(
    view: &SidecarView,
    service: &str,
    http: Option<&[TargetRule]>,
    report: &mut Diagnostics,
) -> Vec<String> {
    let Some(client) = &view.outbound else {
        return Vec::new();
    };
    let proxy = TelemetryProxy::of_sidecar(view, ProxyHost::ASSUMED);
    let logs = access_log::mesh::outbound(
        &proxy,
        &view.matched,
        client.upstreams.catalog.destination(service, &view.zone),
        service,
        http,
        report,
    );
    let tracing = match ProxyTracing::new(&proxy, &view.matched, report) {
        Some(found) if http.is_some() => Some(describe_tracing(
            &found.for_sidecar("OUTBOUND"),
            &found.collector,
        )),
        _ => None,
    };
    let patches = proxy_patch::mesh::translate(&view.matched, report);
    let patches = patches.iter().map(|patches| {
        let policy = &patches.source.resource;
        format!(
            "{policy} modifies this sidecar, so Envoy's behavior may differ from this explanation"
        )
    });
    let logs = logs
        .iter()
        .filter(|log| !log.conditions.contains(&LogCondition::NotRule(0)));
    logs.map(|log| describe_log(log, ProxyHost::ASSUMED.log_pipe))
        .chain(tracing)
        .chain(patches)
        .collect()
}
