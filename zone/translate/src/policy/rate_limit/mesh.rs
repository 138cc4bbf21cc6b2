//! Translates MeshRateLimit into token buckets for requests and connections (targetref §4.5).

use std::sync::Arc;

use torii_ir::{self as ir, Diagnostics, Duration, Source, SpiffeIdPattern};
use torii_resource::json_kind::JsonKind as _;
use torii_resource::kinds::MeshRateLimit;
use torii_resource::kinds::mesh_rate_limit::{AllowedRate, RateLimitConf};
use torii_resource::targetref::{
    Destination, Layer, MatchedPolicies, Merged, TargetKind, TargetRefPolicy,
};

use super::legacy::MIN_INTERVAL;
use crate::policy::enforcement::{go_duration, report_invalid, required_spiffe_id};
use crate::policy::header_edit;

type Limits<'a> = Merged<'a, RateLimitConf>;

/// The limits of an inbound.
#[derive(Debug, Default)]
pub struct InboundRateLimits {
    /// The limits of particular clients, most specific first. `None` exempts them.
    pub by_client: Vec<(SpiffeIdPattern, Option<ir::RateLimit>)>,
    /// The limit that all other clients share.
    pub requests: Option<ir::RateLimit>,
    /// The limit on new connections.
    pub connections: Option<ir::ConnectionRate>,
}

/// Translates the policies that select an inbound of the listener `xds_name`.
pub(super) fn inbound(
    matched: &MatchedPolicies,
    xds_name: &str,
    report: &mut Diagnostics,
) -> InboundRateLimits {
    let layers = matched.inbound_layers(MeshRateLimit::DESCRIPTOR.name);
    let (common, conditional): (Vec<_>, Vec<_>) = layers
        .into_iter()
        .partition(|layer| layer.item.matches.is_empty());
    let mut by_client: Vec<(SpiffeIdPattern, Layer<'_>)> = Vec::new();
    for layer in conditional {
        let ids = layer.item.matches.iter().filter_map(|entry| {
            required_spiffe_id(layer.policy, &layer.item.field, entry, xds_name, report)
        });
        by_client.extend(ids.map(|id| (id, layer)));
    }
    // Weakest first: short prefixes, long prefixes, exact IDs.
    by_client.sort_by_key(|(id, _)| match id {
        SpiffeIdPattern::Prefix(prefix) => prefix.len(),
        SpiffeIdPattern::Exact(_) => usize::MAX,
    });
    let mut limits = InboundRateLimits::default();
    for (id, _) in by_client.iter().rev() {
        if limits.by_client.iter().any(|(known, _)| known == id) {
            continue;
        }
        let covering = by_client.iter().filter(|(other, _)| covers(other, id));
        let layers = common.iter().chain(covering.map(|(_, layer)| layer));
        let merged = Limits::new(layers.copied().collect());
        let limit = merged.and_then(|merged| requests(&merged, xds_name, report));
        limits.by_client.push((id.clone(), limit));
    }
    if let Some(merged) = Limits::new(common) {
        limits.requests = requests(&merged, xds_name, report);
        limits.connections = connections(&merged, xds_name, report);
    }
    limits
}

/// Returns whether `wide` matches every ID that `narrow` does.
fn covers(wide: &SpiffeIdPattern, narrow: &SpiffeIdPattern) -> bool {
    let (SpiffeIdPattern::Exact(id) | SpiffeIdPattern::Prefix(id)) = narrow;
    wide == narrow || matches!(wide, SpiffeIdPattern::Prefix(_)) && wide.matches(id)
}

/// Returns the limit of a gateway route that was merged from these MeshHTTPRoutes.
pub(crate) fn route(
    matched: &MatchedPolicies,
    routes: &[Arc<TargetRefPolicy>],
    xds_name: &str,
    report: &mut Diagnostics,
) -> Option<ir::RateLimit> {
    let mut limit = |routes| {
        let merged = matched.to::<MeshRateLimit>(Destination::Any, routes)?;
        requests(&merged, xds_name, report)
    };
    // As in Kuma, a policy for a route cannot turn off the limit of the listener.
    limit(routes).or_else(|| limit(&[]))
}

/// Returns the limits that the routes of a gateway listener may have: that of the listener, and one
/// for each route that a policy targets.
pub(crate) fn candidates(matched: &MatchedPolicies) -> Vec<ir::RateLimit> {
    let common = matched.to_layers(MeshRateLimit::DESCRIPTOR.name, Destination::Any, &[]);
    let for_routes = matched
        .of_kind::<MeshRateLimit>()
        .iter()
        .filter(|policy| policy.target.kind == TargetKind::MeshHTTPRoute);
    let for_routes = for_routes.map(|policy| {
        let layers = common.iter().copied();
        layers.chain(Layer::all(policy, &policy.to)).collect()
    });
    let all = [common.clone()].into_iter().chain(for_routes);
    // The routes report invalid limits.
    all.filter_map(|layers| requests(&Limits::new(layers)?, "", &mut Diagnostics::default()))
        .collect()
}

/// Returns the limit on new connections to a gateway listener.
pub(crate) fn listener(
    matched: &MatchedPolicies,
    xds_name: &str,
    report: &mut Diagnostics,
) -> Option<ir::ConnectionRate> {
    let merged = matched.to::<MeshRateLimit>(Destination::Any, &[])?;
    connections(&merged, xds_name, report)
}

fn requests(
    merged: &Limits<'_>,
    xds_name: &str,
    report: &mut Diagnostics,
) -> Option<ir::RateLimit> {
    let http = merged.conf.local.as_ref()?.http.as_ref()?;
    let rate = http.request_rate.filter(|_| http.disabled != Some(true))?;
    let source = Source::from(merged.origin("local.http.requestRate"));
    let response = http.on_rate_limit.clone().unwrap_or_default();
    let added = response.headers.add.iter().map(|header| (header, true));
    let set = response.headers.set.iter().map(|header| (header, false));
    let headers = added
        .chain(set)
        .filter_map(|(header, append)| header_edit(&header.name, &header.value, append));
    let status = response.status.and_then(|code| u16::try_from(code).ok());
    Some(ir::RateLimit {
        interval: interval(rate, &source, xds_name, report)?,
        source,
        requests: rate.num,
        status: status.filter(|code| *code >= 400 && MeshRateLimit::is_known_status(*code)),
        headers: headers.take(MeshRateLimit::MAX_HEADERS).collect(),
    })
}

fn connections(
    merged: &Limits<'_>,
    xds_name: &str,
    report: &mut Diagnostics,
) -> Option<ir::ConnectionRate> {
    let tcp = merged.conf.local.as_ref()?.tcp?;
    let rate = tcp.connection_rate.filter(|_| tcp.disabled != Some(true))?;
    let source = Source::from(merged.origin("local.tcp.connectionRate"));
    Some(ir::ConnectionRate {
        interval: interval(rate, &source, xds_name, report)?,
        source,
        connections: rate.num,
    })
}

/// Returns the interval of a rate, or reports that Envoy would reject the rate.
fn interval(
    rate: AllowedRate,
    source: &Source,
    xds_name: &str,
    report: &mut Diagnostics,
) -> Option<Duration> {
    let interval = go_duration(rate.interval).filter(|time| *time >= MIN_INTERVAL && rate.num > 0);
    if interval.is_none() {
        let reason = "is not applied: num must be at least 1, and interval at least 50ms";
        report_invalid(source.clone(), reason, xds_name, report);
    }
    interval
}
