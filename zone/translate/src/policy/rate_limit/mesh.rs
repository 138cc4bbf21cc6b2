//! Translates MeshRateLimit into token buckets for requests and connections (targetref §4.5).

use torii_ir::{self as ir, DiagnosticLocation, Diagnostics, Duration, Source, SpiffeIdPattern};
use torii_resource::json_kind::JsonKind as _;
use torii_resource::kinds::MeshRateLimit;
use torii_resource::kinds::mesh_rate_limit::{AllowedRate, RateLimitConf};
use torii_resource::targetref::{
    Destination, Layer, MatchedPolicies, Merged, PolicyRole, TargetKind,
};

use super::legacy::MIN_INTERVAL;
use crate::policy::context::PolicyContext;
use crate::policy::enforcement::{go_duration, report_invalid, required_spiffe_id};
use crate::policy::header_edit;

type Limits<'a> = Merged<'a, RateLimitConf>;

/// The path of the limit on requests.
const RATE: &str = "local.http.requestRate";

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

/// Returns the limit of a gateway's route.
///
/// As in Kuma, a policy for a route cannot turn off the limit of the listener. Only the namespace that
/// set that limit and the control plane's can raise it.
pub(super) fn route(
    context: &PolicyContext<'_>,
    report: &mut Diagnostics,
) -> Option<ir::RateLimit> {
    let matched = context.matched();
    let xds_name = context.xds_name;
    let merged = context.merged::<MeshRateLimit>(report)?;
    let limit = requests(&merged, xds_name, report);
    if context.routes.is_empty() && context.own_layers::<MeshRateLimit>().next().is_none() {
        return limit;
    }
    let Some(common) = matched.to::<MeshRateLimit>(Destination::Any, &[]) else {
        return limit;
    };
    let (Some(limit), Some(ceiling)) = (&limit, requests(&common, xds_name, report)) else {
        return limit.or_else(|| requests(&common, xds_name, report));
    };
    let author = merged.origin(RATE).policy;
    let owner = common.origin(RATE).policy;
    let may_raise = author.role == PolicyRole::System
        || author.identity.namespace() == owner.identity.namespace();
    if may_raise || !is_faster(&merged, &common) {
        return Some(limit.clone());
    }
    let location = DiagnosticLocation {
        xds_name,
        resource: &author.key,
    };
    let reason = "is not applied, because it exceeds the limit that the Gateway has for each route: lower it, or ask the Gateway's owner";
    report.note(location, &*limit.source.field, reason);
    Some(ceiling)
}

/// Returns whether `left` allows more requests per second than `right`.
fn is_faster(left: &Limits<'_>, right: &Limits<'_>) -> bool {
    let rate = |limits: &Limits<'_>| limits.conf.local.as_ref()?.http.as_ref()?.request_rate;
    rate(left).zip(rate(right)).is_some_and(|(left, right)| {
        i128::from(left.num) * i128::from(right.interval.nanos)
            > i128::from(right.num) * i128::from(left.interval.nanos)
    })
}

/// Returns the limits that the routes of a gateway listener may have: that of the listener, and one
/// for each route that a policy targets.
pub(crate) fn candidates(matched: &MatchedPolicies) -> Vec<ir::RateLimit> {
    let common = matched.to_layers(MeshRateLimit::DESCRIPTOR.name, Destination::Any, &[]);
    let for_routes = matched
        .of_kind::<MeshRateLimit>()
        .iter()
        .filter(|policy| policy.target.kind == TargetKind::MeshHTTPRoute)
        .map(|policy| {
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
    if http.disabled == Some(true) {
        return None;
    }
    let rate = http.request_rate?;
    let source = Source::from(merged.origin(RATE));
    let response = http.on_rate_limit.clone().unwrap_or_default();
    let added = response.headers.add.iter().map(|header| (header, true));
    let set = response.headers.set.iter().map(|header| (header, false));
    let headers = added.chain(set).filter_map(|(header, append)| {
        let list = if append { "add" } else { "set" };
        let author = merged
            .origin(&format!("local.http.onRateLimit.headers.{list}"))
            .policy;
        // As in the route itself, an operator could read the environment of another team's Gateway.
        if author.target.kind.is_api_route() && author.role != PolicyRole::System {
            header_edit(
                &header.name,
                &ir::format::escape_literal(&header.value),
                append,
            )
        } else {
            header_edit(&header.name, &header.value, append)
        }
    });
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
    if tcp.disabled == Some(true) {
        return None;
    }
    let rate = tcp.connection_rate?;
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
