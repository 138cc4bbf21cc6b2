//! Evaluates the action of a matched route. Gets the action from the renderer and applies it as
//! Envoy would (gateway-xds §3.5-§3.7).

use std::collections::BTreeMap;
use std::sync::Arc;

use torii_proto::envoy::config::core::v3::HeaderValueOption;
use torii_proto::envoy::config::route::v3::RouteAction;
use torii_proto::envoy::config::route::v3::redirect_action::RedirectResponseCode;
use torii_proto::envoy::config::route::v3::route_action::HostRewriteSpecifier;
use torii_proto::envoy::r#type::v3::fractional_percent::DenominatorType;
use torii_resource::tags::{SERVICE, Tags};

use crate::explain::header_mutation::{self, MutationLevel};
use crate::explain::headers::Headers;
use crate::explain::limits;
use crate::explain::model::{Model, TcpCluster};
use crate::gateway::action::{ClusterRef, ForwardAction};
use crate::gateway::entry::{Forward, PathMatch, PathRewrite, Redirect, RouteEntry, RuleAction};
use crate::gateway::redirect::{RedirectPort, RedirectTarget};
use crate::gateway::tags;
use crate::gateway::virtual_hosts::Host;
use torii_api_types::explain::host_and_port;
use torii_api_types::explain::{
    BackendProblem, BackendTrace, EditKind, EditTrace, Forwarded, HeaderLine, LocalReply,
    MirrorTrace, RequestOutcome, ResponseSource,
};

/// A matched route entry and its virtual host.
pub(super) struct MatchedRoute<'m, 'a> {
    pub(super) model: &'m Model<'a>,
    pub(super) host: &'m Host<'a>,
    pub(super) entry: &'m RouteEntry<'a>,
    /// Whether the listener terminates TLS.
    pub(super) secure: bool,
    /// Headers that the virtual host adds to every response.
    pub(super) host_headers: &'m [HeaderValueOption],
}

/// Returns the response of a virtual host without routes.
pub(super) fn no_routes_reply(host_headers: &[HeaderValueOption], headers: &Headers) -> LocalReply {
    LocalReply {
        by: ResponseSource::Gateway,
        response_edits: MutationLevel::from_envoy(&[], host_headers).evaluate_response(headers),
        ..LocalReply::by_envoy(404, "the virtual host has no routes")
    }
}

/// Returns the backends of a connection to a TCP or TLS listener.
pub(super) fn tcp_outcome(model: &Model<'_>, clusters: &[TcpCluster<'_>]) -> RequestOutcome {
    let total: f64 = clusters
        .iter()
        .map(|tcp_cluster| f64::from(tcp_cluster.weight))
        .sum();
    let backends = clusters.iter().map(|tcp_cluster| {
        let weight = (tcp_cluster.weight, total);
        let backend = backend_trace(&tcp_cluster.cluster, weight);
        let problem = |reason: &str| BackendProblem {
            status: None,
            reason: reason.to_owned(),
            response_edits: Vec::new(),
        };
        match tcp_cluster.destination {
            Some(destination) => with_destination(model, destination, backend, problem),
            None => backend,
        }
    });
    RequestOutcome::Connected {
        backends: backends.collect(),
    }
}

/// Creates a backend trace with only the cluster and its share of the total weight.
pub(super) fn backend_trace(cluster: &str, (weight, total): (u32, f64)) -> BackendTrace {
    BackendTrace {
        cluster: cluster.to_owned(),
        weight,
        percentage: 100.0 * f64::from(weight) / total,
        ..BackendTrace::default()
    }
}

/// Adds the destination's service, tags and endpoints to a backend trace.
fn with_destination(
    model: &Model<'_>,
    destination: &Tags,
    backend: BackendTrace,
    problem: impl Fn(&str) -> BackendProblem,
) -> BackendTrace {
    let tags = destination.iter().filter(|(key, _)| *key != SERVICE);
    let (addresses, empty_reason) = model.endpoints(&backend.cluster, destination);
    BackendTrace {
        service: destination.get(SERVICE).cloned().unwrap_or_default(),
        tags: tags.map(|(key, value)| format!("{key}={value}")).collect(),
        endpoints: addresses.len(),
        addresses,
        problem: empty_reason.map(problem),
        ..backend
    }
}

impl MatchedRoute<'_, '_> {
    /// Applies the entry's action to a request. Afterward, `headers` holds the headers sent
    /// upstream.
    pub(super) fn evaluate(
        &self,
        headers: &mut Headers,
        notes: &mut Vec<String>,
    ) -> RequestOutcome {
        match &self.entry.rule.action {
            RuleAction::Redirect(redirect) => {
                RequestOutcome::Answered(self.redirect(redirect, headers))
            }
            RuleAction::Forward(forward) => {
                RequestOutcome::Forwarded(self.forward(forward, headers, notes))
            }
        }
    }

    fn redirect(&self, redirect: &Redirect<'_>, headers: &mut Headers) -> LocalReply {
        headers.path = rewrite_path(self.entry, &headers.path);
        LocalReply {
            status: redirect_status(redirect.code),
            by: ResponseSource::Route,
            reason: "the rule redirects".to_owned(),
            location: Some(redirect_location(
                RedirectTarget::new(redirect.spec, self.secure),
                headers,
            )),
            response_edits: self.response_edits(headers),
        }
    }

    /// Returns the response header mutations. `headers` are the request headers at the time of the
    /// response.
    fn response_edits(&self, headers: &Headers) -> Vec<EditTrace> {
        let mut edits =
            MutationLevel::from_envoy(&[], self.host_headers).evaluate_response(headers);
        edits
            .extend(MutationLevel::from_rule(&self.entry.rule.response).evaluate_response(headers));
        edits
    }

    fn forward(
        &self,
        forward: &Forward<'_>,
        headers: &mut Headers,
        notes: &mut Vec<String>,
    ) -> Forwarded {
        let mut forwarding = self.model.route_context();
        let route_host = self.model.route_host(self.host, self.secure);
        let ForwardAction { action, weights } = forwarding.forward(self.entry, forward, route_host);
        let targets = forwarding.policy_targets(forward);
        let route_policies = forwarding.route_policies(self.entry, forward, route_host);
        let limits = limits::for_request(
            route_policies,
            &headers.method,
            route_host.policies,
            &targets,
        );
        let original = headers.clone();
        // The tags header is handled before the rule's mutations and is removed for external
        // services. With several backends, the explanation uses the first.
        let is_external = weights
            .values()
            .next()
            .is_some_and(|(_, is_external)| *is_external);
        let (remove, set) = if is_external {
            (vec![tags::HEADER.to_owned()], Vec::new())
        } else {
            (Vec::new(), vec![self.model.tags_header()])
        };
        let mut request_edits = MutationLevel::from_envoy(&remove, &set).evaluate_request(headers);
        header_mutation::apply(&request_edits, headers);
        let rule_edits =
            MutationLevel::from_rule(&self.entry.rule.request).evaluate_request(headers);
        header_mutation::apply(&rule_edits, headers);
        notes.extend(rule_edits.iter().filter_map(skipped_edit_note));
        request_edits.extend(rule_edits);
        let first = weights.keys().next();
        let mut cluster_refs = forwarding.cluster_refs.iter();
        let first =
            first.and_then(|first| cluster_refs.find(|cluster_ref| cluster_ref.cluster == *first));
        self.rewrite(
            &action,
            first.map(|cluster_ref| cluster_ref.destination),
            headers,
        );
        Forwarded {
            limits: Box::new(limits),
            backends: self.backends(&weights, &forwarding.cluster_refs, &original, headers),
            mirror: mirror_trace(&action, &forwarding.cluster_refs),
            host: headers.authority.clone(),
            path: headers.path.clone(),
            response_edits: self.response_edits(headers),
            headers: headers.lines().map(header_line).collect(),
            request_edits,
        }
    }

    /// Rewrites the host and path, which happens after header mutation. With several backends, uses
    /// the first.
    fn rewrite(
        &self,
        action: &RouteAction,
        first_destination: Option<&Tags>,
        headers: &mut Headers,
    ) {
        let specifier = action.host_rewrite_specifier.as_ref();
        if let Some(HostRewriteSpecifier::HostRewriteLiteral(host)) = specifier {
            headers.authority.clone_from(host);
        }
        let by_backend = matches!(specifier, Some(HostRewriteSpecifier::AutoHostRewrite(_)));
        let backend_host = first_destination
            .and_then(|destination| self.model.external_host(destination, by_backend));
        if let Some(host) = backend_host {
            host.clone_into(&mut headers.authority);
        }
        headers.path = rewrite_path(self.entry, &headers.path);
    }

    /// Traces the backends. `original` and `sent` are the request headers before and after all
    /// mutations.
    fn backends(
        &self,
        weights: &BTreeMap<Arc<str>, (u32, bool)>,
        cluster_refs: &[ClusterRef<'_>],
        original: &Headers,
        sent: &Headers,
    ) -> Vec<BackendTrace> {
        let cluster_refs: BTreeMap<&str, &ClusterRef<'_>> = cluster_refs
            .iter()
            .map(|cluster_ref| (&*cluster_ref.cluster, cluster_ref))
            .collect();
        let total: f64 = weights.values().map(|(weight, _)| f64::from(*weight)).sum();
        let backends = weights.iter().map(|(cluster, (weight, _))| {
            let backend = backend_trace(cluster, (*weight, total));
            let problem = |status: u16, reason: &str, headers: &Headers| BackendProblem {
                status: Some(status),
                reason: reason.to_owned(),
                response_edits: self.response_edits(headers),
            };
            match cluster_refs.get(&**cluster) {
                Some(cluster_ref) => {
                    with_destination(self.model, cluster_ref.destination, backend, |reason| {
                        problem(503, reason, sent)
                    })
                }
                // Envoy sends this response before it mutates the request.
                None => BackendTrace {
                    problem: Some(problem(
                        500,
                        "the backend cannot be resolved because it has no service tag",
                        original,
                    )),
                    ..backend
                },
            }
        });
        backends.collect()
    }
}

fn skipped_edit_note(edit: &EditTrace) -> Option<String> {
    (edit.kind == EditKind::Skip).then(|| {
        format!(
            "header {} is not modified because its value would be empty for this request",
            edit.name
        )
    })
}

fn header_line((name, value): (&str, &str)) -> HeaderLine {
    HeaderLine {
        name: name.to_owned(),
        value: value.to_owned(),
    }
}

fn mirror_trace(action: &RouteAction, cluster_refs: &[ClusterRef<'_>]) -> Option<MirrorTrace> {
    let policy = action.request_mirror_policies.first()?;
    let cluster_ref = cluster_refs
        .iter()
        .find(|cluster_ref| *cluster_ref.cluster == *policy.cluster);
    let service = cluster_ref.and_then(|cluster_ref| cluster_ref.destination.get(SERVICE));
    let share = policy.runtime_fraction.as_ref()?.default_value?;
    let denominator = match share.denominator() {
        DenominatorType::Hundred => 100.0,
        DenominatorType::TenThousand => 10_000.0,
        DenominatorType::Million => 1_000_000.0,
    };
    Some(MirrorTrace {
        cluster: policy.cluster.clone(),
        service: service.cloned().unwrap_or_default(),
        percentage: 100.0 * f64::from(share.numerator) / denominator,
    })
}

/// Returns the path after the entry's rewrite. The query string is preserved.
fn rewrite_path(entry: &RouteEntry<'_>, path: &str) -> String {
    let (without_query, query) = path.split_at(path.find('?').unwrap_or(path.len()));
    let rewritten = match (&entry.rewrite, &entry.path) {
        (None, _) => return path.to_owned(),
        (Some(PathRewrite::Prefix(rewritten)), PathMatch::Prefix(root)) => {
            let suffix = without_query.get(root.len()..).unwrap_or_default();
            let suffix = if without_query == "/" { "" } else { suffix };
            format!("{rewritten}{suffix}")
        }
        // Envoy treats an empty rewrite as no rewrite.
        (Some(PathRewrite::Prefix(rewritten)), _) if rewritten.is_empty() => {
            return path.to_owned();
        }
        (Some(PathRewrite::Prefix(rewritten) | PathRewrite::Full(rewritten)), _) => {
            rewritten.clone()
        }
    };
    let rewritten = if rewritten.is_empty() {
        "/"
    } else {
        &rewritten
    };
    format!("{rewritten}{query}")
}

/// Builds the Location header of a redirect. Unspecified parts come from the request.
fn redirect_location(target: RedirectTarget<'_>, headers: &Headers) -> String {
    let (request_host, port) = host_and_port(&headers.authority);
    let host = target.host.unwrap_or(request_host);
    let port = match (target.port, port) {
        (RedirectPort::Number(port), _) => format!(":{port}"),
        (RedirectPort::FromRequest, Some(port)) => format!(":{port}"),
        (RedirectPort::FromRequest, None) | (RedirectPort::SchemeDefault, _) => String::new(),
    };
    format!("{}://{host}{port}{}", target.scheme, headers.path)
}

fn redirect_status(code: RedirectResponseCode) -> u16 {
    match code {
        RedirectResponseCode::MovedPermanently => 301,
        RedirectResponseCode::Found => 302,
        RedirectResponseCode::SeeOther => 303,
        RedirectResponseCode::TemporaryRedirect => 307,
        RedirectResponseCode::PermanentRedirect => 308,
    }
}
