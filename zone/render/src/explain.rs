//! The route engine: what a gateway does with one request, and why (the model that its configuration is written from).
//!
//! It walks what the generator walks (ports, hosts, entries and their order) and asks it for the actions, so that there
//! is one model. What it adds is Envoy 1.40's own part: paths made canonical, how hosts, headers and query parameters
//! are compared, how headers are edited and redirects are put together. That part was learned from the real Envoy and is
//! held against it by the conformance tests. It speaks of HTTP/1.1 and knows no client address: headers that Envoy
//! derives from it (`x-forwarded-for`, `x-request-id`, …) are none of its business.
//!
//! Nothing here writes configuration.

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
mod request;
mod select;
mod select_gateway;
#[cfg(test)]
pub(crate) mod tests;
mod trace;

use torii_mesh::GatewayView;

pub use outbound::{
    OutboundContext, OutboundExplanation, OutboundOutcome, OutboundQuery, OutboundQueryError,
    explain_client,
};
pub use request::{GatewayRequest, UrlError};
pub use select_gateway::{ExplainRequest, GatewaySelector, GatewaySelectorError};
pub use trace::{
    BackendProblem, BackendTrace, Choice, EditKind, EditTrace, EndpointTrace, Explanation,
    Forwarded, HeaderLine, LocalReply, MirrorTrace, NormalizedRequest, RequestLimits,
    RequestOutcome, ResponseSource, RouteChoice, RouteStep, TraceStep,
};

use crate::gateway::entry::RouteEntry;
use crate::gateway::precedence::{self, SortKey};
use crate::gateway::{policies, shadowed};
use crate::policy::proxy_template;

use action::MatchedRoute;
use model::{ChainDestination, Model};
use select::Selected;

/// Explains what the gateway of this view does with the request.
pub fn explain(view: &GatewayView, request: &GatewayRequest) -> Explanation {
    let mut explanation = Explanation {
        proxy: view.proxy.id.to_string(),
        gateway: view
            .shape
            .gateway
            .as_ref()
            .map(|gateway| gateway.key.to_string()),
        request: NormalizedRequest::of(request),
        ..Explanation::default()
    };
    let model = Model::of(view);
    explanation.outcome = outcome(&model, request, &mut explanation);
    explanation.notes.extend(model.faults());
    explanation.notes.extend(not_explained(view));
    explanation
}

/// A ProxyTemplate changes in Envoy's own terms what was explained: it is beyond this model.
fn not_explained(view: &GatewayView) -> Option<String> {
    let template = policies::template(&view.shape)?;
    let changes = proxy_template::changes(&template.spec);
    (!changes.is_empty()).then(|| {
        format!(
            "{} changes this gateway ({}): Envoy may answer otherwise than is explained here",
            template.key,
            changes.join(", ")
        )
    })
}

/// Goes through the steps until one has an answer.
fn outcome(
    model: &Model<'_>,
    request: &GatewayRequest,
    explanation: &mut Explanation,
) -> RequestOutcome {
    let listeners = model.listeners();
    let Selected { step, found } = select::listener(request, &listeners);
    explanation.listener = step;
    let Some(listener) = found else {
        return select::no_listener(request, &explanation.listener);
    };
    if let Some(closed) = select::speaks_otherwise(request, listener) {
        return closed;
    }
    let Selected { step, found } = select::chain(request, &listener.chains);
    explanation.filter_chain = step;
    let Some(chain) = found else {
        return RequestOutcome::Closed {
            reason: "no filter chain has this server name".to_owned(),
        };
    };
    let hosts = match &chain.way {
        ChainDestination::Hosts(hosts) => hosts,
        ChainDestination::Clusters(clusters) => return action::connected(model, clusters),
    };
    let mut headers = match normalize::arrive(request) {
        Ok(headers) => headers,
        Err(answer) => return RequestOutcome::Answered(answer),
    };
    explanation.request.path.clone_from(&headers.path);
    let Selected { step, found } = select::host(&headers.authority, hosts);
    explanation.virtual_host = step;
    let Some(host) = found else {
        return RequestOutcome::Answered(LocalReply::by_envoy(
            404,
            "no virtual host has this host name",
        ));
    };
    if host.misdirected {
        let reason = "another listener of the port serves this host: the client is told to connect again for it";
        return RequestOutcome::Answered(LocalReply::by_envoy(421, reason));
    }
    let of_host = Model::host_headers(listener, host);
    let entries = model.entries(chain, host);
    if entries.is_empty() {
        return RequestOutcome::Answered(action::no_routes(&of_host, &headers));
    }
    explanation.notes.extend(hidden(&host.hostname, &entries));
    let (step, found) = select::route(&entries, &headers, &mut explanation.notes);
    explanation.route = step;
    let Some(entry) = found else {
        let reason = "no route of the virtual host matches";
        return RequestOutcome::Answered(LocalReply::by_envoy(404, reason));
    };
    MatchedRoute {
        model,
        host,
        entry,
        secure: listener.is_secure(),
        of_host: &of_host,
    }
    .of(&mut headers, &mut explanation.notes)
}

/// The matches of a host that no request comes to: whoever asks may have one of them in mind.
fn hidden(hostname: &str, entries: &[RouteEntry<'_>]) -> Vec<String> {
    let keys: Vec<SortKey> = entries.iter().map(precedence::key).collect();
    let keys: Vec<&SortKey> = keys.iter().collect();
    let found = shadowed::find(hostname, &keys, |place| Some(entries[place].criteria));
    let told = found.into_iter();
    told.map(|(key, reason)| format!("{} of {} {reason}", key.field(), key.name))
        .collect()
}
