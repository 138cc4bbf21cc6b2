//! Lists the parts that can have caused the rejection of a route table.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use torii_ir as ir;
use torii_proto::descriptor;
use torii_render::{TypeUrl, XdsResource};
use torii_resource::gateway_api::original_name;

use super::part::{self, Part};
use super::search::{MAX_PARTS, Suspect};

/// A part to try.
#[derive(Clone, Debug)]
pub(super) struct Candidate {
    pub(super) part: Part,
    pub(super) role: Role,
    /// The route that the part is, or stands in for.
    route: Option<Arc<ir::Route>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Role {
    Route,
    /// The entry of [`part::stand_ins`] with this index.
    StandIn(usize),
    Policy,
    Other,
}

impl From<Part> for Candidate {
    fn from(part: Part) -> Self {
        Self {
            part,
            role: Role::Other,
            route: None,
        }
    }
}

impl Candidate {
    /// Names the namespace of the part, or its resource if that is one of Kuma's.
    pub(super) fn owner(&self) -> String {
        let resource = &self.part.source().resource;
        match original_name(resource.kind, &resource.name).rsplit_once('.') {
            Some((_, namespace)) if resource.mesh.is_empty() => format!("namespace {namespace}"),
            _ => resource.to_string(),
        }
    }

    /// Returns what to try if Envoy rejects a route or one of its stand-ins.
    pub(super) fn stand_in(&self) -> Option<Self> {
        let index = match self.role {
            Role::StandIn(index) => index + 1,
            _ => 0,
        };
        Some(Self {
            part: Part::route(part::stand_ins(self.route.as_ref()?).get(index)?),
            role: Role::StandIn(index),
            route: self.route.clone(),
        })
    }
}

/// The different parts from each source.
#[derive(Default)]
pub(super) struct Candidates(pub(super) BTreeMap<ir::Source, Vec<Candidate>>);

impl Candidates {
    /// Adds the parts that `table` has, in whichever form it is.
    pub(super) fn add_table(&mut self, gateway: &ir::Gateway, table: &XdsResource) {
        let mut domains = BTreeSet::new();
        let mut routes = BTreeSet::new();
        let decoded =
            descriptor::visit_strings(TypeUrl::Route.as_str(), &table.body, |at, text| {
                if at.is("envoy.config.route.v3.VirtualHost", "name") {
                    domains.insert(text.to_owned());
                } else if at.is("envoy.config.route.v3.Route", "name") {
                    routes.insert(text.to_owned());
                }
            });
        let suspect = (TypeUrl::Route, table.shared_name());
        for (name, whole) in &gateway.route_tables {
            if !is_from(&suspect, TypeUrl::Route, name) {
                continue;
            }
            for host in whole.all_hosts() {
                if decoded.is_err() || domains.contains(&host.domain) {
                    // Only a table for a path prefix lacks routes of its host.
                    let has_all = decoded.is_err() || !table.name.contains('#');
                    self.add_host(host, |route| {
                        has_all || routes.contains(&route.id.to_string())
                    });
                }
            }
        }
    }

    fn add_host(&mut self, host: &ir::VirtualHost, is_in_table: impl Fn(&ir::Route) -> bool) {
        let mut parts = vec![Part::host_settings(host)];
        parts.extend(host.common_retry.as_deref().and_then(Part::retry));
        let mut policies = BTreeMap::from([(Arc::as_ptr(&host.policies), &host.policies)]);
        for route in &host.routes {
            // A route's policy can also be in the host's settings, or in the route of a login.
            policies.insert(Arc::as_ptr(&route.rule.policies), &route.rule.policies);
            if is_in_table(route) {
                parts.extend(
                    route
                        .traffic()
                        .and_then(|traffic| Part::retry(traffic.retry.as_ref()?)),
                );
                self.add(Candidate {
                    part: Part::route(route),
                    route: Some(route.clone()),
                    role: Role::Route,
                });
            }
        }
        for all in policies.values() {
            for part in Part::policies(all, |_| true) {
                self.add(Candidate {
                    role: Role::Policy,
                    ..part.into()
                });
            }
        }
        for part in parts {
            self.add(part.into());
        }
    }

    fn add(&mut self, candidate: Candidate) {
        let known = self.0.entry(candidate.part.source().clone()).or_default();
        // All hosts of a listener have one source, so comparing with each would be quadratic.
        if !known
            .iter()
            .take(MAX_PARTS)
            .any(|other| other.part == candidate.part)
        {
            known.push(candidate);
        }
    }
}

/// Returns whether `suspect` is the rendered resource `name`, or one that was split from it.
pub(super) fn is_from(suspect: &Suspect, type_url: TypeUrl, name: &str) -> bool {
    match (suspect.0, suspect.1.strip_prefix(name)) {
        (_, Some("")) => suspect.0 == type_url,
        (TypeUrl::Route, Some(rest)) => type_url == TypeUrl::Route && rest.starts_with(':'),
        (TypeUrl::ExtensionConfig, Some(rest)) => {
            type_url == TypeUrl::Listener && rest.starts_with(':')
        }
        _ => false,
    }
}
