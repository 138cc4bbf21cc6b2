//! Explains how a gateway handles a request, using the model from which its configuration is
//! rendered.
//!
//! The explainer walks the same ports, hosts and ordered route entries as the renderer and gets the
//! route actions from it, so the two cannot diverge. It adds the behavior of Envoy 1.40: path
//! normalization, matching of hosts, headers and query parameters, header mutation and redirects.
//! The conformance tests check that behavior against a real Envoy.
//!
//! The model assumes HTTP/1.1 and has no client address, so it does not cover headers that Envoy
//! generates per connection or request (`x-forwarded-for`, `x-request-id`, …). This module renders
//! no configuration.

mod action;
mod header_mutation;
mod header_value;
mod headers;
mod limits;
mod matching;
mod model;
mod normalize;
mod outbound;
mod pattern;
mod query;
mod select;
mod select_gateway;
#[cfg(test)]
pub(crate) mod tests;
mod truncate;

use torii_mesh::GatewayView;

use torii_api_types::explain::{
    Explanation, GatewayRequest, LocalReply, NormalizedRequest, RequestOutcome,
};

pub use outbound::{OutboundContext, OutboundQueryError, explain_outbound};
pub use select_gateway::{GatewaySelectorError, select_gateway};

use crate::gateway::entry::RouteEntry;
use crate::gateway::precedence::{self, SortKey};
use crate::gateway::{policies, shadowed};
use crate::policy::proxy_template;

use action::MatchedRoute;
use model::{ChainDestination, Model};
use select::Selected;

/// Explains how the gateway in `view` handles `request`.
pub fn explain(view: &GatewayView, request: &GatewayRequest) -> Explanation {
    let mut explanation = Explanation {
        proxy: view.proxy.id.to_string(),
        gateway: view
            .group
            .gateway
            .as_ref()
            .map(|gateway| gateway.key.to_string()),
        request: NormalizedRequest::from_request(request),
        ..Explanation::default()
    };
    let model = Model::new(view);
    explanation.outcome = evaluate_request(&model, request, &mut explanation);
    explanation.notes.extend(model.into_errors());
    explanation.notes.extend(proxy_template_note(view));
    explanation
}

/// Returns a note if a ProxyTemplate modifies the gateway, because the model does not cover raw
/// Envoy modifications.
fn proxy_template_note(view: &GatewayView) -> Option<String> {
    let template = policies::template(&view.group)?;
    let changes = proxy_template::changed_kinds(&template.spec);
    (!changes.is_empty()).then(|| {
        format!(
            "{} modifies this gateway ({}), so Envoy's behavior may differ from this explanation",
            template.key,
            changes.join(", ")
        )
    })
}

/// Runs the matching steps in order until one determines the outcome.
fn evaluate_request(
    model: &Model<'_>,
    request: &GatewayRequest,
    explanation: &mut Explanation,
) -> RequestOutcome {
    let listeners = model.listeners();
    let Selected { step, value: found } = select::listener(request, &listeners);
    explanation.listener = step;
    let Some(listener) = found else {
        return select::no_listener(request, &explanation.listener);
    };
    if let Some(closed) = select::tls_mismatch(request, listener) {
        return closed;
    }
    let Selected { step, value: found } = select::chain(request, &listener.chains);
    explanation.filter_chain = step;
    let Some(chain) = found else {
        return RequestOutcome::Closed {
            reason: "no filter chain matches the server name".to_owned(),
        };
    };
    let hosts = match &chain.destination {
        ChainDestination::Hosts(hosts) => hosts,
        ChainDestination::Clusters(clusters) => return action::tcp_outcome(model, clusters),
    };
    let mut headers = match normalize::normalize_request(request) {
        Ok(headers) => headers,
        Err(reply) => return RequestOutcome::Answered(reply),
    };
    explanation.request.path.clone_from(&headers.path);
    let Selected { step, value: found } = select::host(&headers.authority, hosts);
    explanation.virtual_host = step;
    let Some(host) = found else {
        return RequestOutcome::Answered(LocalReply::by_envoy(
            404,
            "no virtual host matches the hostname",
        ));
    };
    if host.misdirected {
        let reason = "misdirected request: another listener on this port serves this host, so the client must open a new connection";
        return RequestOutcome::Answered(LocalReply::by_envoy(421, reason));
    }
    let host_headers = Model::host_headers(listener, host);
    let entries = model.entries(chain, host);
    if entries.is_empty() {
        return RequestOutcome::Answered(action::no_routes_reply(&host_headers, &headers));
    }
    explanation
        .notes
        .extend(shadowed_match_notes(&host.hostname, &entries));
    let (step, found) = select::route(&entries, &headers, &mut explanation.notes);
    explanation.route = step;
    let Some(entry) = found else {
        let reason = "no route in the virtual host matches";
        return RequestOutcome::Answered(LocalReply::by_envoy(404, reason));
    };
    MatchedRoute {
        model,
        host,
        entry,
        secure: listener.is_secure(),
        host_headers: &host_headers,
    }
    .evaluate(&mut headers, &mut explanation.notes)
}

/// Returns a note for each shadowed match of a virtual host, because the user may have expected it
/// to apply.
fn shadowed_match_notes(hostname: &str, entries: &[RouteEntry<'_>]) -> Vec<String> {
    let keys: Vec<SortKey> = entries.iter().map(precedence::sort_key).collect();
    let keys: Vec<&SortKey> = keys.iter().collect();
    let found = shadowed::find(hostname, &keys, |index| Some(entries[index].criteria));
    let matches = found.into_iter();
    matches
        .map(|(key, reason)| format!("{} of {} {reason}", key.field(), key.name))
        .collect()
}
