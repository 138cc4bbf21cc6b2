//! Effect of a chosen entry: the actions are asked of the generator, and carried out here as Envoy would
//! (gateway-xds §3.5-§3.7).

use std::collections::BTreeMap;
use std::sync::Arc;

use torii_proto::envoy::config::core::v3::HeaderValueOption;
use torii_proto::envoy::config::route::v3::RouteAction;
use torii_proto::envoy::config::route::v3::redirect_action::RedirectResponseCode;
use torii_proto::envoy::config::route::v3::route_action::HostRewriteSpecifier;
use torii_proto::envoy::r#type::v3::fractional_percent::DenominatorType;
use torii_resource::tags::{SERVICE, Tags};

use crate::explain::header_mutation::{self, Level};
use crate::explain::headers::Headers;
use crate::explain::limits;
use crate::explain::model::{Model, TcpCluster};
use crate::explain::request::host_and_port;
use crate::explain::trace::{
    BackendProblem, BackendTrace, EditKind, EditTrace, Forwarded, HeaderLine, LocalReply,
    MirrorTrace, RequestOutcome, ResponseSource,
};
use crate::gateway::action::{ClusterRef, EncodedRouteAction as Routed};
use crate::gateway::entry::{Forward, PathMatch, PathRewrite, Redirect, RouteEntry, RuleAction};
use crate::gateway::redirect::{RedirectPort, RedirectTarget};
use crate::gateway::tags;
use crate::gateway::virtual_hosts::Host;

/// A chosen entry, and where it was found.
pub(super) struct MatchedRoute<'m, 'a> {
    pub(super) model: &'m Model<'a>,
    pub(super) host: &'m Host<'a>,
    pub(super) entry: &'m RouteEntry<'a>,
    /// Whether clients speak TLS with the listener.
    pub(super) secure: bool,
    /// Headers of the virtual host for every answer.
    pub(super) of_host: &'m [HeaderValueOption],
}

/// The answer of a virtual host without any route.
pub(super) fn no_routes(of_host: &[HeaderValueOption], headers: &Headers) -> LocalReply {
    LocalReply {
        by: ResponseSource::Gateway,
        response_edits: Level::of_message(&[], of_host).of_response(headers),
        ..LocalReply::by_envoy(404, "the virtual host has no routes at all")
    }
}

/// Finds where the connection of a TCP or TLS listener goes.
pub(super) fn connected(model: &Model<'_>, clusters: &[TcpCluster<'_>]) -> RequestOutcome {
    let total: f64 = clusters.iter().map(|one| f64::from(one.weight)).sum();
    let backends = clusters.iter().map(|one| {
        let weight = (one.weight, total);
        let backend = backend(&one.cluster, weight);
        let problem = |reason: &str| BackendProblem {
            status: None,
            reason: reason.to_owned(),
            response_edits: Vec::new(),
        };
        match one.destination {
            Some(destination) => of_service(model, destination, backend, problem),
            None => backend,
        }
    });
    RequestOutcome::Connected {
        backends: backends.collect(),
    }
}

/// A backend of which only the cluster is known: its weight, of all weights.
pub(super) fn backend(cluster: &str, (weight, total): (u32, f64)) -> BackendTrace {
    BackendTrace {
        cluster: cluster.to_owned(),
        weight,
        percentage: 100.0 * f64::from(weight) / total,
        ..BackendTrace::default()
    }
}

/// The same with what is known of its destination.
fn of_service(
    model: &Model<'_>,
    destination: &Tags,
    backend: BackendTrace,
    problem: impl Fn(&str) -> BackendProblem,
) -> BackendTrace {
    let tags = destination.iter().filter(|(key, _)| *key != SERVICE);
    let (addresses, nobody) = model.reach(&backend.cluster, destination);
    BackendTrace {
        service: destination.get(SERVICE).cloned().unwrap_or_default(),
        tags: tags.map(|(key, value)| format!("{key}={value}")).collect(),
        endpoints: addresses.len(),
        addresses,
        problem: nobody.map(problem),
        ..backend
    }
}

impl MatchedRoute<'_, '_> {
    /// Does what the entry says with a request with these headers; they become those of the backend.
    pub(super) fn of(&self, headers: &mut Headers, notes: &mut Vec<String>) -> RequestOutcome {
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
        headers.path = rewritten(self.entry, &headers.path);
        LocalReply {
            status: status(redirect.code),
            by: ResponseSource::Route,
            reason: "the rule redirects".to_owned(),
            location: Some(location(
                RedirectTarget::of(redirect.spec, self.secure),
                headers,
            )),
            response_edits: self.response_edits(headers),
        }
    }

    /// Edits of the response; `headers` are the request's, as they are when it is answered.
    fn response_edits(&self, headers: &Headers) -> Vec<EditTrace> {
        let mut edits = Level::of_message(&[], self.of_host).of_response(headers);
        edits.extend(Level::of_rule(&self.entry.rule.response).of_response(headers));
        edits
    }

    fn forward(
        &self,
        forward: &Forward<'_>,
        headers: &mut Headers,
        notes: &mut Vec<String>,
    ) -> Forwarded {
        let mut forwarding = self.model.forwarding();
        let scene = self.model.scene(self.host, self.secure);
        let Routed { action, shares } = forwarding.forward(self.entry, forward, scene);
        let governed = forwarding.governed(forward);
        let effects = forwarding.effects(self.entry, forward, scene);
        let limits = limits::of(effects, &headers.method, scene.policies, &governed);
        let given = headers.clone();
        // Before those of the rule. What goes outside of the mesh has it no more; of several backends the first is told.
        let outside = shares.values().next().is_some_and(|(_, outside)| *outside);
        let (remove, set) = if outside {
            (vec![tags::HEADER.to_owned()], Vec::new())
        } else {
            (Vec::new(), vec![self.model.tags()])
        };
        let mut request_edits = Level::of_message(&remove, &set).of_request(headers);
        header_mutation::apply(&request_edits, headers);
        let of_rule = Level::of_rule(&self.entry.rule.request).of_request(headers);
        header_mutation::apply(&of_rule, headers);
        notes.extend(of_rule.iter().filter_map(skipped));
        request_edits.extend(of_rule);
        let first = shares.keys().next();
        let mut uses = forwarding.uses.iter();
        let first = first.and_then(|first| uses.find(|one| one.cluster == *first));
        self.rewrite(&action, first.map(|one| one.destination), headers);
        Forwarded {
            limits: Box::new(limits),
            backends: self.backends(&shares, &forwarding.uses, &given, headers),
            mirror: mirror(&action, &forwarding.uses),
            host: headers.authority.clone(),
            path: headers.path.clone(),
            response_edits: self.response_edits(headers),
            headers: headers.lines().map(line).collect(),
            request_edits,
        }
    }

    /// Host and path, after the headers. Of several backends the first is told.
    fn rewrite(&self, action: &RouteAction, first: Option<&Tags>, headers: &mut Headers) {
        let specifier = action.host_rewrite_specifier.as_ref();
        if let Some(HostRewriteSpecifier::HostRewriteLiteral(host)) = specifier {
            headers.authority.clone_from(host);
        }
        let by_backend = matches!(specifier, Some(HostRewriteSpecifier::AutoHostRewrite(_)));
        let own = first.and_then(|destination| self.model.own_host(destination, by_backend));
        if let Some(host) = own {
            host.clone_into(&mut headers.authority);
        }
        headers.path = rewritten(self.entry, &headers.path);
    }

    /// `given` are the headers before and `sent` those after all edits.
    fn backends(
        &self,
        shares: &BTreeMap<Arc<str>, (u32, bool)>,
        uses: &[ClusterRef<'_>],
        given: &Headers,
        sent: &Headers,
    ) -> Vec<BackendTrace> {
        let uses: BTreeMap<&str, &ClusterRef<'_>> =
            uses.iter().map(|one| (&*one.cluster, one)).collect();
        let total: f64 = shares.values().map(|(weight, _)| f64::from(*weight)).sum();
        let backends = shares.iter().map(|(cluster, (weight, _))| {
            let backend = backend(cluster, (*weight, total));
            let problem = |status: u16, reason: &str, headers: &Headers| BackendProblem {
                status: Some(status),
                reason: reason.to_owned(),
                response_edits: self.response_edits(headers),
            };
            match uses.get(&**cluster) {
                Some(one) => of_service(self.model, one.destination, backend, |reason| {
                    problem(503, reason, sent)
                }),
                // Envoy gives this answer before it edits the request.
                None => BackendTrace {
                    problem: Some(problem(
                        500,
                        "the backend cannot be resolved: it names no service",
                        given,
                    )),
                    ..backend
                },
            }
        });
        backends.collect()
    }
}

fn skipped(edit: &EditTrace) -> Option<String> {
    (edit.kind == EditKind::Skip).then(|| {
        format!(
            "header {} is left alone: its value would be empty for this request",
            edit.name
        )
    })
}

fn line((name, value): (&str, &str)) -> HeaderLine {
    HeaderLine {
        name: name.to_owned(),
        value: value.to_owned(),
    }
}

fn mirror(action: &RouteAction, uses: &[ClusterRef<'_>]) -> Option<MirrorTrace> {
    let policy = action.request_mirror_policies.first()?;
    let one = uses.iter().find(|one| *one.cluster == *policy.cluster);
    let service = one.and_then(|one| one.destination.get(SERVICE));
    let share = policy.runtime_fraction.as_ref()?.default_value?;
    let whole = match share.denominator() {
        DenominatorType::Hundred => 100.0,
        DenominatorType::TenThousand => 10_000.0,
        DenominatorType::Million => 1_000_000.0,
    };
    Some(MirrorTrace {
        cluster: policy.cluster.clone(),
        service: service.cloned().unwrap_or_default(),
        percentage: 100.0 * f64::from(share.numerator) / whole,
    })
}

/// The path after the entry's rewrite; the query stays.
fn rewritten(entry: &RouteEntry<'_>, path: &str) -> String {
    let (alone, query) = path.split_at(path.find('?').unwrap_or(path.len()));
    let new = match (&entry.rewrite, &entry.path) {
        (None, _) => return path.to_owned(),
        (Some(PathRewrite::Prefix(new)), PathMatch::Prefix(root)) => {
            let below = alone.get(root.len()..).unwrap_or_default();
            let below = if alone == "/" { "" } else { below };
            format!("{new}{below}")
        }
        // Nothing to write is nothing to do for Envoy.
        (Some(PathRewrite::Prefix(new)), _) if new.is_empty() => return path.to_owned(),
        (Some(PathRewrite::Prefix(new) | PathRewrite::Full(new)), _) => new.clone(),
    };
    let new = if new.is_empty() { "/" } else { &new };
    format!("{new}{query}")
}

/// The Location of a redirect: what it does not say comes from the request.
fn location(target: RedirectTarget<'_>, headers: &Headers) -> String {
    let (asked, port) = host_and_port(&headers.authority);
    let host = target.host.unwrap_or(asked);
    let port = match (target.port, port) {
        (RedirectPort::Number(port), _) => format!(":{port}"),
        (RedirectPort::Asked, Some(port)) => format!(":{port}"),
        (RedirectPort::Asked, None) | (RedirectPort::Usual, _) => String::new(),
    };
    format!("{}://{host}{port}{}", target.scheme, headers.path)
}

fn status(code: RedirectResponseCode) -> u16 {
    match code {
        RedirectResponseCode::MovedPermanently => 301,
        RedirectResponseCode::Found => 302,
        RedirectResponseCode::SeeOther => 303,
        RedirectResponseCode::TemporaryRedirect => 307,
        RedirectResponseCode::PermanentRedirect => 308,
    }
}
