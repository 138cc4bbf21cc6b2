//! Removes from status, counters and explanations what the caller may not read.
//!
//! Control planes and builtin gateways stay visible to every reader, because all teams share them
//! and `--wait` needs their state.

use std::collections::BTreeSet;
use std::sync::Arc;

use torii_api_types::explain::{Explanation, RequestOutcome, host_and_port};
use torii_api_types::plan::PlanEffects;
use torii_api_types::rollout::{RolloutStatus, ScopePart};
use torii_api_types::status::{
    ProblemCategory, ProblemCode, PropagationStatus, ReportedProblem, ReportedProxy,
    ReportedProxyType, ReportedZone, ResourceStatus, Status,
};
use torii_auth::{AccessVerb, Identity, Permissions, Target};
use torii_resource::gateway_api::{self, NamespacedName};
use torii_resource::kinds::{Dataplane, Zone};
use torii_resource::labels::ORIGIN_ZONE;
use torii_resource::meta::label;
use torii_resource::served_hostnames::{Hostnames, declared};
use torii_resource::targetref::PolicyRole;
use torii_resource::{Kind as _, ResourceKey, hostname, registry};
use torii_store::View;

use crate::api::Api;

/// Replaces text that can quote the configuration of any team.
const HIDDEN: &str = "the details require a rule that allows access READ without limits";

/// Decides which parts of a report a caller gets.
#[derive(Debug)]
pub struct ReportFilter {
    permissions: Permissions,
    view: View,
}

impl Api {
    /// Returns the filter for a caller's reports, or `None` if they may see all of them.
    pub fn report_filter(&self, identity: &Identity) -> Option<ReportFilter> {
        ReportFilter::new(self.permissions(identity), self.store.view())
    }
}

impl ReportFilter {
    pub(crate) fn new(permissions: Permissions, view: View) -> Option<Self> {
        (!permissions.can_read_everything()).then_some(Self { permissions, view })
    }

    /// Returns whether the caller may read a resource that `zone` reports under `key`.
    pub(crate) fn shows(&self, key: &ResourceKey, zone: &str) -> bool {
        self.shows_serving(key, zone, None)
    }

    /// Like [`Self::shows`], for a resource that is known to serve `hosts`. A zone's own resource can
    /// have the name of a stored one that belongs to another team.
    fn shows_serving(&self, key: &ResourceKey, zone: &str, hosts: Option<&Hostnames>) -> bool {
        let can_read = |target: Target<'_>| {
            let allows = |target: &Target<'_>| self.permissions.allows(AccessVerb::Read, target);
            allows(&target)
                && hosts.is_none_or(|hosts| allows(&target.with_hostnames(hosts.clone())))
        };
        let kind = key.kind.as_str();
        let original = gateway_api::original_name(kind, &key.name);
        let copy = gateway_api::is_kind(kind).then(|| gateway_api::copy_name(original));
        let names = [Some(original), copy.as_deref()].into_iter().flatten();
        let mut stored = names
            .filter_map(|name| self.view.get(&ResourceKey::new(kind, &key.mesh, name)))
            .map(Arc::as_ref)
            .peekable();
        if stored.peek().is_some() {
            return stored.all(|resource| can_read(Target::read(resource)));
        }
        // Only the zone has the resource, or has it under this name.
        can_read(in_zone(key, zone))
    }

    /// Like [`Self::shows`], for the key under which `zone` stores a resource. Unlike a title, it
    /// tells the zone's own Gateway API object from a global one of the same name.
    pub(crate) fn shows_stored(&self, key: &ResourceKey, zone: &str) -> bool {
        let kind = key.kind.as_str();
        if !gateway_api::is_kind(kind) || gateway_api::original_name(kind, &key.name) != key.name {
            return self.shows(key, zone);
        }
        match self.view.get(key) {
            Some(resource) if resource.label(label::ORIGIN) == Some(ORIGIN_ZONE) => {
                self.permissions.can_read(resource)
            }
            _ => self
                .permissions
                .allows(AccessVerb::Read, &in_zone(key, zone)),
        }
    }

    /// Like [`Self::shows`], but every reader may know about zones.
    fn shows_subject(&self, key: &ResourceKey, zone: &str) -> bool {
        key.kind.as_str() == Zone::DESCRIPTOR.name || self.shows(key, zone)
    }

    /// Filters a status.
    pub fn status(&self, status: &mut Status) {
        self.zones(&mut status.zones);
        let zones = &status.zones;
        status.problems.retain_mut(|problem| {
            if problem.category() != ProblemCategory::Proxy {
                self.hide_suggestion(problem);
                return self.shows_problem(problem, &problem.zone);
            }
            HIDDEN.clone_into(&mut problem.reason);
            let mut proxies = zones.iter().flat_map(|zone| &zone.proxies);
            proxies.any(|proxy| proxy.id == problem.proxy)
        });
        status.expirations.retain(|expiry| {
            expiry
                .resource
                .as_ref()
                .is_none_or(|key| self.shows_subject(key, ""))
        });
        status.hostnames.retain(|entry| {
            let mut resources = entry.resources.iter();
            resources.all(|key| self.shows_stored(key, &entry.zone))
        });
        status.gateways.retain(|gateway| {
            NamespacedName::parse(&gateway.gateway).is_some_and(|name| {
                self.shows(
                    &ResourceKey::new("Gateway", "", &name.resource_name()),
                    &gateway.zone,
                )
            })
        });
    }

    /// Filters the proxies and problems of zones.
    pub fn zones(&self, zones: &mut [ReportedZone]) {
        for zone in zones {
            zone.problems
                .retain(|problem| self.shows_problem(problem, &zone.name));
            for problem in &mut zone.problems {
                self.hide_suggestion(problem);
            }
            for proxies in [&mut zone.proxies, &mut zone.kuma_proxies] {
                proxies.retain_mut(|proxy| self.proxy(proxy, &zone.name));
            }
        }
    }

    /// Filters the state of a resource, and returns whether to show it.
    pub(crate) fn resource_status(&self, status: &mut ResourceStatus) -> bool {
        self.redact(&mut status.problems);
        self.view
            .get(&status.resource)
            .is_some_and(|resource| self.permissions.can_read(resource))
    }

    /// Filters the state of a change.
    pub(crate) fn propagation(&self, status: &mut PropagationStatus) {
        self.redact(&mut status.problems);
        self.zones(&mut status.zones);
        let shown: BTreeSet<String> = status
            .zones
            .iter()
            .flat_map(|zone| {
                zone.proxies
                    .iter()
                    .map(|proxy| format!("{} {}", zone.name, proxy.id))
            })
            .collect();
        status.served_by.retain(|proxy| shown.contains(proxy));
    }

    /// Removes the details of hidden problems. They stay in the list, because they are why a resource
    /// of the caller is not served.
    fn redact(&self, problems: &mut Vec<ReportedProblem>) {
        for problem in problems.iter_mut() {
            self.hide_suggestion(problem);
            let is_hidden = problem.category() == ProblemCategory::Proxy
                && problem.code != ProblemCode::TrafficNotCounted
                || problem.resource.is_some() && !self.shows_problem(problem, &problem.zone);
            if is_hidden {
                *problem = ReportedProblem {
                    severity: problem.severity,
                    ..ReportedProblem::warning(
                        problem.code.clone(),
                        format!("{}: {HIDDEN}", problem.code),
                    )
                    .in_zone(&problem.zone)
                };
            }
        }
        problems.dedup();
    }

    /// Removes the nearest name from a reference that matches nothing. A zone takes it from the whole
    /// mesh, unless the policy belongs to a namespace.
    fn hide_suggestion(&self, problem: &mut ReportedProblem) {
        let is_of_namespace = || {
            let stored = problem.resource.as_ref().and_then(|key| self.view.get(key));
            let role = stored.and_then(|policy| policy.label(label::POLICY_ROLE));
            PolicyRole::from_label(role) != PolicyRole::System
        };
        if problem.code == ProblemCode::TargetNotFound && !is_of_namespace() {
            problem.reason = format!("matches nothing; {HIDDEN}");
        }
    }

    pub(crate) fn shows_problem(&self, problem: &ReportedProblem, zone: &str) -> bool {
        let shown = problem.resource.as_ref().map(|key| {
            if problem.local {
                self.shows_stored(key, zone)
            } else {
                self.shows_subject(key, zone)
            }
        });
        shown.unwrap_or_else(|| problem.category() == ProblemCategory::ControlPlane)
    }

    /// Filters a proxy, and returns whether to show it.
    fn proxy(&self, proxy: &mut ReportedProxy, zone: &str) -> bool {
        for rejection in &mut proxy.rejections {
            rejection.resources.clear();
            HIDDEN.clone_into(&mut rejection.message);
        }
        for reason in [&mut proxy.pending_reason, &mut proxy.reason] {
            if !reason.is_empty() {
                HIDDEN.clone_into(reason);
            }
        }
        let (mesh, name) = proxy.id.split_once('/').unwrap_or_default();
        for listener in proxy
            .gateway
            .iter_mut()
            .flat_map(|gateway| &mut gateway.listeners)
        {
            listener
                .secrets
                .retain(|secret| self.shows(&ResourceKey::new("Secret", mesh, secret), zone));
        }
        match proxy.r#type {
            ReportedProxyType::BuiltinGateway
            | ReportedProxyType::Ingress
            | ReportedProxyType::Egress => true,
            _ => self.shows(&ResourceKey::of::<Dataplane>(mesh, name), zone),
        }
    }

    /// Filters a rollout whose resources the caller may read. The figures of its alarms stay, because they explain it.
    pub(crate) fn rollout(&self, status: &mut RolloutStatus) {
        for zone in &mut status.zones {
            zone.canary_gateways.clear();
            zone.failover_errors.clear();
            if !zone.detail.is_empty() {
                HIDDEN.clone_into(&mut zone.detail);
            }
            zone.signals.retain(|evidence| {
                evidence.scope.port.is_none() || self.shows(&evidence.scope.gateway, &zone.zone)
            });
        }
        // A change to a wildcard or to a shared backend also reaches the hostnames of other teams.
        let mut hostnames = Hostnames::from(["*".to_owned()]);
        for changed in &status.resources {
            if let Some(stored) = self.view.get(&changed.resource)
                && self.permissions.can_read(stored)
            {
                hostnames.extend(declared(stored.key.kind.as_str(), &stored.spec));
            }
        }
        let staged: BTreeSet<_> = status
            .resources
            .iter()
            .map(|changed| changed.resource.clone())
            .collect();
        status.hide_parts(|part, zone| match part {
            ScopePart::Rule { route, .. } => staged.contains(route) || self.shows(route, zone),
            ScopePart::Hostname(name)
            | ScopePart::Handshakes(name)
            | ScopePart::HealthEndpoint(name) => hostnames.contains(name),
            ScopePart::Replica(_) => true,
            ScopePart::Hidden => false,
        });
    }

    /// Filters a plan. Only admins get its samples, and they have no filter.
    pub(crate) fn plan(&self, effects: &mut PlanEffects) {
        effects.problems.retain_mut(|problem| {
            self.hide_suggestion(problem);
            self.shows_problem(problem, &problem.zone)
        });
        effects.clients.retain_mut(|effect| {
            if effect
                .resources
                .iter()
                .all(|key| self.shows_stored(key, &effect.zone))
            {
                return true;
            }
            effect.resources.clear();
            "clients would fail; only an admin's plan shows the cause"
                .clone_into(&mut effect.message);
            effect.breaking
        });
        // A zone's refusal may name one of its own resources.
        for unknown in &mut effects.unknown {
            "only an admin's plan shows the cause".clone_into(&mut unknown.reason);
        }
        for effect in &mut effects.gateways {
            let key = parse_title(&effect.gateway);
            if !key.is_some_and(|key| effect.zones.iter().all(|zone| self.shows(&key, zone))) {
                "a gateway that you may not read".clone_into(&mut effect.gateway);
                effect.drains.fill("(hidden)".to_owned());
            }
        }
    }

    /// Filters an explanation. Returns `false` unless it is about a route that the caller may read:
    /// the chosen one or, if none matches, a candidate.
    pub fn explanation(&self, explanation: &mut Explanation, zone: &str) -> bool {
        let request = &explanation.request;
        let (host, _) = host_and_port(&request.host);
        let names = request.server_name.as_deref().into_iter().chain([host]);
        let hosts: Hostnames = names
            .map(|name| hostname::normalize(name).unwrap_or_else(|| "*".to_owned()))
            .collect();
        let shows = |title: &str| {
            parse_title(title).is_some_and(|key| self.shows_serving(&key, zone, Some(&hosts)))
        };
        explanation.route.others.retain(|other| shows(&other.route));
        if let RequestOutcome::NotServed { reason } = &mut explanation.outcome {
            *reason = format!("`torii describe` shows the problems of the route; {HIDDEN}");
        }
        for trace in &mut explanation.policies {
            if parse_title(&trace.policy).is_some_and(|key| !self.shows(&key, zone)) {
                "you may not read this policy".clone_into(&mut trace.effect);
            }
        }
        explanation.listener.others.clear();
        explanation.filter_chain.others.clear();
        explanation.virtual_host.others.clear();
        explanation.notes =
            vec!["Other hosts, and routes that you may not read, are not shown.".to_owned()];
        if !explanation.zone.is_empty() {
            let note = format!(
                "This is the answer of zone {}. Other zones are not shown.",
                explanation.zone
            );
            explanation.notes.push(note);
        }
        match &explanation.route.chosen {
            Some(chosen) => shows(&chosen.route),
            None => !explanation.route.others.is_empty(),
        }
    }
}

/// Returns the target that stands for any resource that `zone` has under `key`.
fn in_zone<'a>(key: &'a ResourceKey, zone: &'a str) -> Target<'a> {
    let mut target = Target::key(key);
    target.zone = Some(zone);
    if let (None, Some((_, namespace))) = (target.namespace, key.name.rsplit_once('.')) {
        target.namespace = Some(namespace);
    }
    target
}

/// Parses `KIND NAME` or `KIND MESH/NAME`.
fn parse_title(title: &str) -> Option<ResourceKey> {
    let (kind, name) = title.split_once(' ')?;
    let (mesh, name) = name.split_once('/').unwrap_or(("", name));
    registry::by_name(kind)?;
    Some(ResourceKey::new(kind, mesh, name))
}
