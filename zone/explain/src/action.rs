//! Applies the action of a matched route as Envoy would (gateway-xds §3.5-§3.7).

use std::net::IpAddr;

use torii_api_types::explain::{
    BackendProblem, EditKind, EditTrace, Forwarded, HeaderLine, LocalReply, MirrorTrace,
    RequestOutcome, ResponseSource, host_and_port,
};
use torii_ir::header::TAGS;
use torii_ir::name::{service_of_cluster, trim_trailing_dot};
use torii_ir::{self as ir, Action, HostRewrite, PathMatch, PathRewrite, RedirectPort, Upstream};
use torii_resource::edge::RegexRewrite;

use crate::backend::{self, BackendFailure};
use crate::headers::Headers;
use crate::{cors, header_mutation, limits};

/// A matched route and the nodes that contain it.
pub(crate) struct MatchedRoute<'a> {
    pub(crate) gateway: &'a ir::Gateway,
    pub(crate) table: &'a ir::RouteTable,
    pub(crate) host: &'a ir::VirtualHost,
    pub(crate) route: &'a ir::Route,
}

/// Returns the response of a virtual host without routes.
pub(crate) fn no_routes_reply(host: &ir::VirtualHost, headers: &Headers) -> LocalReply {
    LocalReply {
        by: ResponseSource::Gateway,
        response_edits: header_mutation::evaluate_response(&host.response, headers),
        ..LocalReply::by_envoy(404, "the virtual host has no routes")
    }
}

impl MatchedRoute<'_> {
    /// Applies the route's action to a request. Afterward, `headers` holds the headers sent
    /// upstream.
    pub(crate) fn evaluate(
        &self,
        headers: &mut Headers,
        notes: &mut Vec<String>,
    ) -> RequestOutcome {
        match &self.route.rule.action {
            Action::Redirect(redirect) => {
                RequestOutcome::Answered(self.redirect(redirect, headers))
            }
            Action::Forward(forward) => {
                RequestOutcome::Forwarded(self.forward(forward, headers, notes))
            }
            // No filter asked for it, so it refuses another reading of the route's match.
            Action::Respond(response) if response.source == self.route.source => {
                let reason = response.body.trim_end();
                RequestOutcome::Answered(LocalReply::by_envoy(response.status, reason))
            }
            Action::Respond(response) => RequestOutcome::Answered(LocalReply {
                by: ResponseSource::Route,
                response_edits: self.response_edits(headers),
                ..LocalReply::by_envoy(
                    response.status,
                    format!("{} answers", response.source.resource),
                )
            }),
            Action::Fail(failed) => RequestOutcome::Answered(LocalReply {
                by: ResponseSource::Route,
                response_edits: self.response_edits(headers),
                ..LocalReply::by_envoy(failed.status, &failed.reason)
            }),
        }
    }

    fn redirect(&self, redirect: &ir::Redirect, headers: &mut Headers) -> LocalReply {
        let own_scheme = if self.host.require_tls {
            "https"
        } else {
            "http"
        };
        let location = location(self.route, redirect, own_scheme, headers);
        LocalReply {
            status: redirect.status as u16,
            by: ResponseSource::Route,
            reason: "the rule redirects".to_owned(),
            location: Some(location),
            response_edits: self.response_edits(headers),
        }
    }

    /// Returns the response header mutations. `headers` are the request headers at the time of the
    /// response.
    fn response_edits(&self, headers: &Headers) -> Vec<EditTrace> {
        let of_backend = self.first_backend_edits().map(|edits| &edits.response);
        let cors = self.route.cors().into_iter();
        [&self.host.response, &self.route.rule.response]
            .into_iter()
            .chain(of_backend)
            .flat_map(|edits| header_mutation::evaluate_response(edits, headers))
            .chain(cors.flat_map(|rules| cors::response_edits(rules, headers)))
            .collect()
    }

    fn first_backend_edits(&self) -> Option<&ir::BackendEdits> {
        match &self.route.rule.action {
            Action::Forward(forward) => forward.backends.first()?.edits.as_deref(),
            Action::Redirect(_) | Action::Respond(_) | Action::Fail(_) => None,
        }
    }

    /// With several backends, the explanation shows the request that the first one receives.
    fn forward(
        &self,
        forward: &ir::Forward,
        headers: &mut Headers,
        notes: &mut Vec<String>,
    ) -> Forwarded {
        let limits = limits::for_request(self.gateway, forward, &headers.method);
        let original = headers.clone();
        let first = forward.backends.first().map(|backend| &backend.target);
        // The tags header is handled before the rule's mutations.
        let fault = forward
            .traffic
            .fault
            .as_ref()
            .map(ir::FaultInjection::applied_tag);
        let tags = format!("{}{}", self.table.tags_header, fault.unwrap_or_default());
        let tags = if first.is_some_and(ir::Target::is_external) {
            None
        } else {
            Some(&tags)
        };
        let mut request_edits = vec![EditTrace {
            kind: tags.map_or(EditKind::Remove, |_| EditKind::Set),
            name: TAGS.to_owned(),
            value: tags.map(ToString::to_string),
        }];
        header_mutation::apply(&request_edits, headers);
        self.remove_aliases(headers, notes);
        let backend_edits = self.first_backend_edits();
        let route_edits = backend_edits.map_or(&self.route.rule.request, |edits| &edits.request);
        for edits in [&self.host.request, route_edits] {
            let edits = header_mutation::evaluate_request(edits, headers);
            header_mutation::apply(&edits, headers);
            notes.extend(edits.iter().filter_map(skipped_edit_note));
            request_edits.extend(edits);
        }
        // Envoy rewrites the host and path after the header mutations.
        let cluster = first.and_then(|target| self.gateway.clusters.get(target.cluster()));
        if let Some(host) = rewritten_host(forward, cluster.map(|cluster| &cluster.upstream)) {
            host.clone_into(&mut headers.authority);
        }
        headers.path = rewrite_path(self.route, &headers.path);
        notes.extend(forward.mirrors.iter().skip(1).map(|mirror| {
            let MirrorTrace {
                service,
                percentage,
                ..
            } = self.mirror_trace(mirror);
            format!("{percentage}% of the requests are also mirrored to {service}")
        }));
        let problem = |failure| {
            let (status, reason, headers) = match failure {
                // Envoy sends this response before it mutates the request.
                BackendFailure::NoCluster(reason) if forward.answers_500_without_cluster() => {
                    (500, reason, &original)
                }
                BackendFailure::NoCluster(reason) => (503, reason, &original),
                BackendFailure::NoEndpoints(reason) => (503, reason, &*headers),
            };
            BackendProblem {
                status: Some(status),
                reason: reason.to_owned(),
                response_edits: self.response_edits(headers),
            }
        };
        Forwarded {
            limits: Box::new(limits),
            backends: backend::traces(self.gateway, &forward.backends, problem),
            mirror: forward
                .mirrors
                .first()
                .map(|mirror| self.mirror_trace(mirror)),
            host: headers.authority.clone(),
            path: headers.path.clone(),
            response_edits: self.response_edits(headers),
            headers: headers.lines().map(header_line).collect(),
            request_edits,
        }
    }

    fn remove_aliases(&self, headers: &mut Headers, notes: &mut Vec<String>) {
        if !self.host.guards.removes_aliases {
            return;
        }
        let of_rule = ir::edge::header_alias::of_rule(&self.route.rule);
        for name in of_rule.union(&self.host.guards.removed_headers) {
            if !headers.values(name).is_empty() {
                headers.remove(name);
                notes.push(format!("header {name} is removed, because a backend could read it as one that a route or policy relies on"));
            }
        }
    }

    fn mirror_trace(&self, mirror: &ir::Mirror) -> MirrorTrace {
        let name = mirror.target.cluster();
        let cluster = self.gateway.clusters.get(name);
        MirrorTrace {
            cluster: name.to_owned(),
            service: cluster
                .map_or_else(|| service_of_cluster(name), |cluster| &cluster.service)
                .to_owned(),
            percentage: mirror.percentage.get(),
        }
    }
}

/// Rewrites the path in `headers`, and returns the location to which the route redirects the request.
pub(crate) fn location(
    route: &ir::Route,
    redirect: &ir::Redirect,
    own_scheme: &str,
    headers: &mut Headers,
) -> String {
    headers.path = rewrite_path(route, &headers.path);
    let scheme = redirect.scheme.as_deref().unwrap_or(own_scheme);
    let (request_host, request_port) = host_and_port(&headers.authority);
    let host = redirect.host.as_deref().unwrap_or(request_host);
    // Envoy drops the default port of a scheme that changes.
    let own_port = if own_scheme == "https" { ":443" } else { ":80" };
    let is_dropped =
        redirect.host.is_none() && scheme != own_scheme && headers.authority.ends_with(own_port);
    let port = match (redirect.port, request_port) {
        (RedirectPort::Number(port), _) => format!(":{port}"),
        (RedirectPort::FromRequest, Some(port)) if !is_dropped => format!(":{port}"),
        (RedirectPort::FromRequest | RedirectPort::SchemeDefault, _) => String::new(),
    };
    format!("{scheme}://{host}{port}{}", headers.path)
}

/// Returns the Host header that the backend receives, if the route or the zone egress rewrites it.
fn rewritten_host<'a>(forward: &'a ir::Forward, upstream: Option<&'a Upstream>) -> Option<&'a str> {
    match (upstream, &forward.host) {
        (
            Some(Upstream::Mesh {
                egress_host: Some(host),
                ..
            }),
            _,
        )
        | (_, Some(HostRewrite::Literal(host))) => Some(host),
        (Some(Upstream::External { endpoints, .. }), Some(HostRewrite::Backend)) => {
            let host = &endpoints.first()?.endpoint.host;
            host.parse::<IpAddr>()
                .is_err()
                .then(|| trim_trailing_dot(host))
        }
        _ => None,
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

/// Returns the path after the route's rewrite. The query string is preserved.
fn rewrite_path(route: &ir::Route, path: &str) -> String {
    let (without_query, query) = path.split_at(path.find('?').unwrap_or(path.len()));
    let rewritten = match (&route.rewrite, &route.matcher.path) {
        (None, _) => return path.to_owned(),
        (
            Some(PathRewrite::Regex {
                pattern,
                substitution,
            }),
            _,
        ) => RegexRewrite {
            pattern: pattern.clone(),
            substitution: substitution.clone(),
        }
        .apply(without_query),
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
