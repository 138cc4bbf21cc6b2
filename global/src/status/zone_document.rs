//! Converts the state of a zone to its form in the REST API.

use std::collections::BTreeSet;

use jiff::Timestamp;
use torii_api_types::status::{self as document, ProblemCode, ReportedProblem};
use torii_auth::Validity;
use torii_resource::ResourceKey;
use torii_resource::kinds::Zone;
use torii_status_proto::status::v1::{ProxyReport, ZoneState};

/// Maximum size of a zone's report about rollouts.
const MAX_ROLLOUT_BYTES: usize = 1 << 20;

/// Maximum size of a zone's list of nodes.
const MAX_NODE_BYTES: usize = 4 << 10;

pub(super) fn unknown_zone(name: &str) -> document::ReportedZone {
    document::ReportedZone {
        name: name.to_owned(),
        ..document::ReportedZone::default()
    }
}

pub(super) fn zone_document(node: &str, state: ZoneState) -> document::ReportedZone {
    let report = state.report.unwrap_or_default();
    let mut problems: Vec<_> = report
        .problems
        .into_iter()
        .map(ReportedProblem::from)
        .collect();
    let is_current = state.connected && state.report_error.is_empty();
    if state.connected && !is_current {
        let reason = format!(
            "the state of its proxies is unknown: {}. Check the zone's version and log",
            state.report_error
        );
        let problem = ReportedProblem::error(ProblemCode::ZoneUnavailable, reason);
        problems.insert(0, problem.about(&ResourceKey::of::<Zone>("", &state.zone)));
    }
    let invalid: BTreeSet<String> = problems
        .iter()
        .filter(|problem| problem.code == ProblemCode::ReportInvalid)
        .map(|problem| problem.proxy.clone())
        .collect();
    // A report that is stale or unreadable has no verdict.
    let rollouts = (!report.rollouts.is_empty()).then(|| {
        let is_usable = is_current && report.rollouts.len() <= MAX_ROLLOUT_BYTES;
        let parsed = is_usable.then(|| serde_json::from_slice(&report.rollouts).ok());
        parsed.flatten().unwrap_or_default()
    });
    document::ReportedZone {
        name: state.zone,
        connected: Some(state.connected),
        authenticated: state.authenticated,
        kind: document::ZoneKind::from_name(&state.kind),
        version: report.version,
        node: node.to_owned(),
        cluster_id: report.cluster_id,
        epoch: report.epoch,
        revision: report.revision,
        fence_reason: report.fence_reason,
        error: report.error,
        nodes: if is_current && report.nodes.len() <= MAX_NODE_BYTES {
            serde_json::from_slice(&report.nodes).unwrap_or_default()
        } else {
            Vec::new()
        },
        proxies: report
            .proxies
            .into_iter()
            .map(|proxy| document::at_revision(proxy, report.revision))
            .map(|proxy| proxy_document(is_current, invalid.contains(&proxy.id), proxy))
            .collect(),
        kuma_proxies: state.kuma_proxies.into_iter().map(Into::into).collect(),
        kuma_support: state.kuma_support,
        policy_effects: document::policy_effects(&report.policy_effects.unwrap_or_default()),
        trust_bundle_digest: report.trust_bundle_digest,
        problems,
        token: (state.token_until_unix_s != 0).then(|| Validity {
            from: timestamp(state.token_from_unix_s),
            until: timestamp(state.token_until_unix_s),
        }),
        connected_at_unix_ms: state.connected_at_unix_ms,
        disconnected_at_unix_ms: if state.connected {
            0
        } else {
            state.disconnected_at_unix_ms
        },
        disconnect_reason: if state.connected || state.disconnect_reason.is_empty() {
            String::new()
        } else {
            let at = i64::try_from(state.disconnected_at_unix_ms / 1000).unwrap_or_default();
            format!("{}: {}", timestamp(at), state.disconnect_reason)
        },
        drain: None,
        hostnames: None,
        remote_backends: Vec::new(),
        rollouts: None,
    }
    .with_hostnames(report.hostnames.as_ref())
    .with_rollouts(rollouts)
}

/// Converts Unix seconds reported by another node. An out-of-range value becomes the Unix epoch.
fn timestamp(seconds: i64) -> Timestamp {
    Timestamp::from_second(seconds).unwrap_or_default()
}

fn proxy_document(
    is_current: bool,
    has_invalid_reports: bool,
    report: ProxyReport,
) -> document::ReportedProxy {
    let proxy = document::ReportedProxy::from(report);
    // An Envoy that hangs also stops its reports, and the hang is the more precise cause.
    let state = if is_current && (!has_invalid_reports || proxy.is_unresponsive()) {
        proxy.state
    } else {
        document::ProxyState::Unknown
    };
    document::ReportedProxy { state, ..proxy }
}
