//! Selects the gateway to explain and translates it. The gateway is a proxy by name, or any proxy
//! of a MeshGateway, because they all route alike.

use std::collections::BTreeMap;

use torii_api_types::explain::{
    Explanation, GatewayRequest, GatewaySelector, RequestOutcome, default_port,
};
use torii_index::{GatewayView, Index, ProxyId};
use torii_ir::{self as ir, Diagnostics, Traffic};
use torii_translate::policy::telemetry::ProxyHost;
use torii_translate::{Translation, Translator};

use crate::gateway::evaluate;
use crate::observations::Observations;
use crate::select;
use crate::telemetry::{describe_log, describe_tracing};

/// Error returned when a selector does not identify exactly one gateway.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum GatewaySelectorError {
    /// No gateway matches.
    #[error(
        "builtin gateway not found{0}; a MeshGateway must select a Dataplane with networking.gateway.type BUILTIN, or its tag torii.io/gateway must name a Gateway"
    )]
    NotFound(GatewaySelector),
    /// Several MeshGateways match.
    #[error("multiple gateways match; select one of {} with --gateway and --mesh", .0.join(", "))]
    Ambiguous(Vec<String>),
    /// Several gateways match the selector, and none of them accepts the connection.
    #[error("no gateway has a listener for the scheme, port and hostname of the URL; to see why, select one of {} with --gateway and --mesh", .0.join(", "))]
    NoListener(Vec<String>),
}

/// Returns one proxy of each gateway that `selector` matches, by `MESH/NAME` of the gateway. It is
/// the first by name that `is_working`, or else the first.
pub fn matching_gateways(
    index: &Index,
    selector: &GatewaySelector,
    is_working: impl Fn(&ProxyId) -> bool,
) -> BTreeMap<String, GatewayView> {
    let mut found: BTreeMap<String, GatewayView> = BTreeMap::new();
    for id in index.proxies().filter(|id| matches_id(selector, id)) {
        let Some(view) = index.view(id) else { continue };
        let gateway = index.served_gateway(id).map(|served| served.name);
        if selector.gateway.is_some() && selector.gateway != gateway {
            continue;
        }
        let name = gateway.map(|name| format!("{}/{name}", id.mesh));
        // A proxy without a MeshGateway matches only if it is selected by name.
        let Some(name) = name.or_else(|| selector.proxy.clone()) else {
            continue;
        };
        let is_better = |best: &GatewayView| !is_working(&best.proxy.id) && is_working(id);
        if found.get(&name).is_none_or(is_better) {
            found.insert(name, view);
        }
    }
    found
}

/// Returns the one of the [`matching_gateways`] that best fits the scheme, port and hostname of
/// `request`. If there are several, all of them are translated, which can be slow.
///
/// # Errors
/// Returns an error if there is no gateway, or if the request does not single one out.
pub fn select_gateway(
    found: BTreeMap<String, GatewayView>,
    selector: &GatewaySelector,
    request: &GatewayRequest,
) -> Result<GatewayView, GatewaySelectorError> {
    let translate = |view: &GatewayView| Translator::default().translate(&view.group).gateway;
    select_translated(found, translate, selector, request)
}

/// Like [`select_gateway`], for gateways in any form whose IR `translate` returns.
///
/// # Errors
/// Returns an error if there is no gateway, or if the request does not single one out.
pub fn select_translated<T>(
    mut found: BTreeMap<String, T>,
    translate: impl Fn(&T) -> ir::Gateway,
    selector: &GatewaySelector,
    request: &GatewayRequest,
) -> Result<T, GatewaySelectorError> {
    if found.len() > 1 {
        let ranks: BTreeMap<_, _> = found
            .iter()
            .filter_map(|(name, view)| Some((name.clone(), rank(&translate(view), request)?)))
            .collect();
        let Some(best) = ranks.values().max() else {
            return Err(GatewaySelectorError::NoListener(
                found.into_keys().collect(),
            ));
        };
        found.retain(|name, _| ranks.get(name) == Some(best));
    }
    if found.len() > 1 {
        return Err(GatewaySelectorError::Ambiguous(found.into_keys().collect()));
    }
    let view = found.into_values().next();
    view.ok_or_else(|| GatewaySelectorError::NotFound(selector.clone()))
}

/// How well a gateway fits a request. Earlier fields decide first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    has_routes: bool,
    has_port: bool,
    has_exact_hostname: bool,
    hostname_length: usize,
}

/// Returns `None` if the gateway does not accept the connection.
fn rank(gateway: &ir::Gateway, request: &GatewayRequest) -> Option<Rank> {
    let listener = select::listener(request, &gateway.listeners).value?;
    if select::tls_mismatch(request, listener).is_some() {
        return None;
    }
    let chain = select::chain(request, &listener.chains).value?;
    let (has_routes, hostname) = match &chain.traffic {
        Traffic::Http { route_table } => {
            let host =
                select::find_host(&request.authority, gateway.route_tables.get(route_table)?);
            host.map_or((false, ""), |host| {
                (!host.routes.is_empty(), host.domain.as_str())
            })
        }
        traffic => (
            matches!(traffic, Traffic::Tcp(_)),
            chain.server_name.as_str(),
        ),
    };
    Some(Rank {
        has_routes,
        has_port: request.port.is_some() || listener.port == u32::from(default_port(request.tls)),
        has_exact_hostname: !hostname.is_empty() && !hostname.starts_with('*'),
        hostname_length: hostname.len(),
    })
}

fn matches_id(selector: &GatewaySelector, id: &ProxyId) -> bool {
    let field_matches = |expected: &Option<String>, actual: &str| {
        expected.as_ref().is_none_or(|item| item == actual)
    };
    field_matches(&selector.mesh, &id.mesh) && field_matches(&selector.proxy, &id.name)
}

/// Explains how the gateway in `view` handles `request` if all of its configuration is in effect.
pub fn explain(view: &GatewayView, request: &GatewayRequest) -> Explanation {
    explain_observed(view, request, &Observations::default())
}

/// Explains how the gateway in `view` handles `request`, given what was `observed`.
///
/// The notes include the gateway's errors, except those of route tables and clusters that the
/// request does not reach, and the warnings about its listeners.
pub fn explain_observed(
    view: &GatewayView,
    request: &GatewayRequest,
    observed: &Observations<'_>,
) -> Explanation {
    let translation = Translator::default().translate(&view.group);
    let gateway = &translation.gateway;
    let (mut explanation, reached) = evaluate(gateway, request);
    explanation.proxy = view.proxy.id.to_string();
    observed.apply(gateway, &reached, request, &mut explanation.outcome);
    if let Some(chain) = reached.chain {
        explanation
            .notes
            .extend(telemetry_notes(view, &translation, chain));
    }
    // A proxy without a usable address has no listeners.
    let mut diagnostics = observed.diagnostics.iter();
    let dataplane = view.proxy.id.key();
    if let Some(error) =
        diagnostics.find(|item| item.resource == dataplane && item.field == "networking.address")
    {
        let reason = format!("{dataplane}: {}: {}", error.field, error.reason);
        explanation.outcome = RequestOutcome::NotServed { reason };
    }
    let errors = translation.errors.iter().filter(|error| {
        let name = error.xds_name.as_str();
        let exists = gateway.route_tables.contains_key(name) || gateway.clusters.contains_key(name);
        !exists || reached.includes(name)
    });
    let notes = translation.notes.iter().filter(|note| {
        gateway
            .listeners
            .iter()
            .any(|listener| listener.name == note.xds_name)
    });
    explanation
        .notes
        .extend(errors.chain(notes).map(ToString::to_string));
    explanation
}

/// Returns notes about the logs and the tracing of a gateway's filter chain.
fn telemetry_notes(
    view: &GatewayView,
    translation: &Translation,
    chain: &ir::Chain,
) -> Vec<String> {
    let mut report = Diagnostics::default();
    let proxy = translation
        .proxies
        .translate(&view.proxy, &[], ProxyHost::ASSUMED, &mut report);
    let logs = proxy.chain_logs.get(&chain.log_key()).into_iter().flatten();
    let mut notes: Vec<String> = logs
        .map(|log| describe_log(log, ProxyHost::ASSUMED.log_pipe))
        .collect();
    if matches!(chain.traffic, Traffic::Http { .. }) {
        // A TrafficTrace has no collector of its own.
        notes.extend(proxy.tracing_of(chain).and_then(|tracing| {
            let collector = proxy
                .collectors
                .iter()
                .find(|collector| collector.cluster == tracing.cluster)?;
            Some(describe_tracing(tracing, collector))
        }));
    }
    notes
}

#[cfg(test)]
mod tests {
    use torii_index::Index;

    use super::{GatewayRequest, GatewaySelector, GatewaySelectorError};
    use crate::tests::resource;

    fn index() -> Index {
        let documents = [
            ("proxy-b", "one"),
            ("proxy-a", "one"),
            ("other", "two"),
            ("alone", "nothing"),
        ];
        let proxies = documents.map(|(name, service)| {
            resource(&format!(
                "{{type: Dataplane, name: {name}, networking: {{address: 127.0.0.1, gateway: {{type: BUILTIN, tags: \
                 {{kuma.io/service: {service}}}}}}}}}"
            ))
        });
        let gateways = [("one", 81), ("two", 82)].map(|(name, port)| {
            resource(&format!(
                "{{type: MeshGateway, name: {name}, selectors: [{{match: {{kuma.io/service: {name}}}}}], conf: \
                 {{listeners: [{{port: 80, protocol: HTTP, hostname: {name}.com}}, {{port: {port}, protocol: HTTP}}]}}}}"
            ))
        });
        let mut index = Index::new("");
        let resources = proxies.into_iter().chain(gateways);
        index.apply(resources.map(|item| (item.key.clone(), Some(item))));
        index
    }

    fn select(
        mesh: Option<&str>,
        gateway: Option<&str>,
        proxy: Option<&str>,
    ) -> Result<String, GatewaySelectorError> {
        let selector = GatewaySelector {
            mesh: mesh.map(str::to_owned),
            gateway: gateway.map(str::to_owned),
            proxy: proxy.map(str::to_owned),
        };
        select_for(&selector, false, "example.com", 80)
    }

    fn select_for(
        selector: &GatewaySelector,
        tls: bool,
        host: &str,
        port: u16,
    ) -> Result<String, GatewaySelectorError> {
        let request = GatewayRequest {
            tls,
            port: Some(port),
            server_name: None,
            authority: host.to_owned(),
            method: "GET".to_owned(),
            target: "/".to_owned(),
            headers: Vec::new(),
            client_ip: None,
        };
        let found = super::matching_gateways(&index(), selector, |_| false);
        super::select_gateway(found, selector, &request).map(|view| view.proxy.id.name.clone())
    }

    #[test]
    fn url_selects_gateway() {
        let select = |tls, host, port| select_for(&GatewaySelector::default(), tls, host, port);
        assert_eq!(select(false, "two.com", 81).as_deref(), Ok("proxy-a"));
        assert_eq!(select(false, "two.com", 80).as_deref(), Ok("other"));
        for result in [select(true, "two.com", 80), select(false, "two.com", 83)] {
            assert!(matches!(result, Err(GatewaySelectorError::NoListener(_))));
        }
    }

    #[test]
    fn selects_by_gateway_or_proxy_name() {
        assert_eq!(select(None, Some("one"), None).as_deref(), Ok("proxy-a"));
        assert_eq!(select(None, None, Some("other")).as_deref(), Ok("other"));
        assert_eq!(select(None, None, Some("alone")).as_deref(), Ok("alone"));
    }

    #[test]
    fn working_proxy_is_preferred() {
        let selector = GatewaySelector {
            gateway: Some("one".to_owned()),
            ..GatewaySelector::default()
        };
        let found = super::matching_gateways(&index(), &selector, |id| id.name == "proxy-b");
        assert_eq!(found["default/one"].proxy.id.name, "proxy-b");
    }

    #[test]
    fn no_match_and_ambiguous_match_are_errors() {
        let ambiguous = select(None, None, None).unwrap_err().to_string();
        assert!(
            ambiguous.contains("default/one, default/two"),
            "{ambiguous}"
        );
        for error in [
            select(Some("other"), None, None),
            select(None, Some("three"), None),
            select(None, Some("two"), Some("proxy-a")),
        ] {
            assert!(
                matches!(error, Err(GatewaySelectorError::NotFound(_))),
                "{error:?}"
            );
        }
    }
}
