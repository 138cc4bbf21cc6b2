//! Parameters and response of `POST /torii/plan`: what a change would do to the gateways.

mod sections;
mod verdict;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;
use torii_resource::kinds::FailoverPort;
use utoipa::{IntoParams, ToSchema};

use crate::batch::AppliedBatch;
use crate::explain::GatewayRequest;
use crate::is_default;
use crate::status::ReportedProblem;

pub use sections::PlanSection;
pub use verdict::{ClientEffect, PlanObjection};

/// Selects the optional parts of a plan.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct PlanParameters {
    /// Evaluates samples of the requests of the last ten minutes. Only for admins.
    #[param(required = false)]
    pub replay: bool,
    /// Returns a sampled request for each route. Only for admins.
    #[param(required = false)]
    pub tests: bool,
    /// Returns the Envoy resources that change. Requires the access `VIEW_CONFIG_DUMP`.
    #[param(required = false)]
    pub xds: bool,
}

/// What a change would do. Nothing has been written.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Plan {
    /// The result of a dry run.
    pub resources: AppliedBatch,
    /// What the zones would do with the change.
    pub effects: PlanEffects,
}

/// The answer of a zone to the plan of the global control plane.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ZonePlan {
    /// The effects in the zone.
    #[serde(flatten)]
    pub effects: PlanEffects,
    /// The zone's failover ports that change, by `NAMESPACE/NAME` of the Gateway and without their
    /// addresses. `None` is a port that closes.
    #[serde(default)]
    pub failover_ports: BTreeMap<String, Option<FailoverPort>>,
}

/// The effects of a change in one or more zones.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct PlanEffects {
    /// The zones that evaluated the change.
    pub zones: Vec<String>,
    /// The gateways whose Envoy configuration changes.
    pub gateways: Vec<GatewayEffect>,
    /// The restrictions that requests lose.
    #[serde(skip_serializing_if = "is_default")]
    pub unprotected: RemovedRestrictions,
    /// The errors and warnings that the change adds.
    pub problems: Vec<ReportedProblem>,
    /// What follows for clients and load balancers from the configuration alone, without samples.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub clients: Vec<ClientEffect>,
    /// How the requests to those gateways change. Absent unless requested.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub replay: Option<Replay>,
    /// The zones and proxies for which the effect is not known.
    pub unknown: Vec<UnknownEffect>,
    /// What else the plan does not cover.
    pub notes: Vec<String>,
    /// A sampled request for each route, with its outcome after the change.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub tests: Vec<SampledRoute>,
}

impl PlanEffects {
    /// Adds the effects of other zones or gateways, and combines those that are alike.
    pub fn merge(&mut self, other: Self) {
        add_new(&mut self.zones, other.zones);
        for effect in other.gateways {
            match self
                .gateways
                .iter_mut()
                .find(|existing| existing.is_like(&effect))
            {
                Some(existing) => add_new(&mut existing.zones, effect.zones),
                None => self.gateways.push(effect),
            }
        }
        self.problems.extend(other.problems);
        self.clients.extend(other.clients);
        self.clients.sort_by_key(|effect| !effect.breaking);
        self.clients.truncate(ClientEffect::MAX_LISTED);
        if let Some(replay) = other.replay {
            self.replay.get_or_insert_default().merge(replay);
        }
        self.unknown.extend(other.unknown);
        add_new(&mut self.notes, other.notes);
        self.tests.extend(other.tests);
    }
}

/// What a change removes from requests. Each line completes the words "the change".
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct RemovedRestrictions {
    /// What it removes by changing or deleting a policy.
    pub deliberate: Vec<String>,
    /// The rest. A write is refused for these, unless its header `Torii-Confirm` names them.
    pub side_effects: Vec<String>,
    /// The value that this header needs. Empty if the request has confirmed all of them.
    pub confirmation: String,
}

/// How the Envoy configuration of a gateway changes.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct GatewayEffect {
    /// The gateway, as `KIND NAME`.
    pub gateway: String,
    /// The zones in which it changes in this way.
    pub zones: Vec<String>,
    /// Number of Envoy resources that are added, changed or removed, by type, such as `cluster`.
    pub changed: BTreeMap<String, usize>,
    /// The Envoy listeners that are replaced or removed, which drains their connections.
    pub drains: Vec<String>,
    /// The Envoy resources that change. Empty unless requested.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub xds: Vec<XdsChange>,
}

impl GatewayEffect {
    fn is_like(&self, other: &Self) -> bool {
        (&self.gateway, &self.changed, &self.drains, &self.xds)
            == (&other.gateway, &other.changed, &other.drains, &other.xds)
    }
}

/// An Envoy resource of one proxy before and after the change, with its secrets masked.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct XdsChange {
    /// The type, such as `cluster`.
    pub r#type: String,
    /// The name in Envoy.
    pub name: String,
    /// Absent if the change adds the resource.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub before: Option<Value>,
    /// Absent if the change removes the resource.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after: Option<Value>,
}

/// A zone or a proxy for which the effect of a change is not known.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct UnknownEffect {
    /// Name of the zone.
    pub zone: String,
    /// The proxy whose requests were not replayed, as `MESH/NAME`. Empty if the whole zone is unknown.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub proxy: String,
    /// The cause and the fix.
    pub reason: String,
}

/// How the recent requests to the affected gateways would change. Each sample stands for a known
/// number of requests, so the numbers of changed requests are estimates.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct Replay {
    /// Number of HTTP requests in the last ten minutes.
    pub requests: u64,
    /// Number of samples of them.
    pub samples: u64,
    /// Number of requests that would or may get a different answer.
    pub changed: u64,
    /// Number of requests that were served and would fail.
    pub breaking: u64,
    /// The fewest samples of a route on a changed host that had more requests than samples. With k
    /// samples, a change to less than 3/k of the route's requests can be missed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fewest_samples: Option<u64>,
    /// The changed requests: the breaking ones first, then by number. The list has at most 100 entries.
    pub groups: Vec<ReplayGroup>,
}

impl Replay {
    /// Maximum number of groups.
    const MAX_GROUPS: usize = 100;

    /// Adds the requests of another gateway or zone.
    pub fn merge(&mut self, other: Self) {
        self.requests = self.requests.saturating_add(other.requests);
        self.samples = self.samples.saturating_add(other.samples);
        self.changed = self.changed.saturating_add(other.changed);
        self.breaking = self.breaking.saturating_add(other.breaking);
        let fewest = self.fewest_samples.into_iter().chain(other.fewest_samples);
        self.fewest_samples = fewest.min();
        let mut groups = BTreeMap::<_, ReplayGroup>::new();
        for group in self.groups.drain(..).chain(other.groups) {
            match groups.get_mut(&group.change) {
                Some(existing) => existing.merge(group),
                None => drop(groups.insert(group.change.clone(), group)),
            }
        }
        self.groups.extend(groups.into_values());
        self.groups
            .sort_by_key(|group| std::cmp::Reverse((group.change.breaking, group.requests)));
        self.groups.truncate(Self::MAX_GROUPS);
    }
}

/// Requests whose answer changes in the same way.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct ReplayGroup {
    /// Number of requests.
    pub requests: u64,
    /// Their method, or `*` if they differ.
    pub method: String,
    /// Their host, or `*` and the end that they share.
    pub host: String,
    /// Their path, or the segments that they share and `*`.
    pub path: String,
    /// The zones that received them.
    pub zones: Vec<String>,
    /// How their answer changes.
    pub change: AnswerChange,
}

impl ReplayGroup {
    fn merge(&mut self, other: Self) {
        self.requests = self.requests.saturating_add(other.requests);
        add_new(&mut self.zones, other.zones);
        if self.method != other.method {
            "*".clone_into(&mut self.method);
        }
        if self.host != other.host {
            let mut labels = shared_start(self.host.rsplit('.'), other.host.rsplit('.'));
            labels.reverse();
            self.host = labels.join(".");
        }
        if self.path != other.path {
            self.path = shared_start(self.path.split('/'), other.path.split('/')).join("/");
        }
    }
}

/// Returns the parts with which both start, followed by `*`.
fn shared_start<'a>(
    parts: impl Iterator<Item = &'a str>,
    other: impl Iterator<Item = &'a str>,
) -> Vec<&'a str> {
    let shared = parts.zip(other).take_while(|(part, other)| part == other);
    shared.map(|(part, _)| part).chain(["*"]).collect()
}

/// How the answer to a request changes.
#[derive(
    Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema,
)]
#[serde(default, rename_all = "camelCase")]
pub struct AnswerChange {
    /// The route resource that handles the request now, as `KIND NAME`. Empty if there is none.
    pub route: String,
    /// The backends or the response now.
    pub before: String,
    /// The backends or the response after the change.
    pub after: String,
    /// What else differs, such as `path` or `request headers`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub differences: Vec<String>,
    /// What a sample does not show, but decides whether the answer changes, such as `the header x-staff`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub depends_on: Vec<String>,
    /// Whether the request was served and would fail.
    #[serde(skip_serializing_if = "is_default")]
    pub breaking: bool,
}

/// A request that a route received, and what the gateway would do with it after the change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SampledRoute {
    /// Mesh of the gateway.
    pub mesh: String,
    /// Name of the MeshGateway, or `NAME.NAMESPACE` of the Gateway.
    pub gateway: String,
    /// The request. Its headers and query are made up from the conditions of the route.
    pub request: GatewayRequest,
    /// The route resource, as `KIND NAME`.
    pub route: String,
    /// Index of the rule in that resource.
    pub rule: usize,
    /// The service that receives the request, if it is forwarded to only one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backend: Option<String>,
    /// The status, if the gateway responds itself.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub status: Option<u16>,
}

fn add_new(list: &mut Vec<String>, items: Vec<String>) {
    for item in items {
        if !list.contains(&item) {
            list.push(item);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn replay(zone: &str, request: &str, after: &str, requests: u64) -> Replay {
        let [method, host, path] = request.split(' ').collect::<Vec<_>>()[..] else {
            panic!("{request}");
        };
        let group = ReplayGroup {
            requests,
            method: method.to_owned(),
            host: host.to_owned(),
            path: path.to_owned(),
            zones: vec![zone.to_owned()],
            change: AnswerChange {
                after: after.to_owned(),
                breaking: after == "404",
                ..AnswerChange::default()
            },
        };
        Replay {
            changed: requests,
            groups: vec![group],
            ..Replay::default()
        }
    }

    #[test]
    fn groups_with_same_change_are_merged_and_breaking_ones_come_first() {
        let mut all = replay("east", "GET a.shop.com /api/cart/1", "web", 10);
        all.merge(replay("west", "PUT b.shop.com /api/cart/12", "web", 5));
        all.merge(replay("west", "GET a.shop.com /api/carts", "web", 1));
        all.merge(replay("east", "GET a.shop.com /old", "404", 1));
        let lines = all.groups.iter().map(|group| {
            let method = &group.method;
            let host = &group.host;
            let path = &group.path;
            let zones = group.zones.join(",");
            format!("{} {method} {host}{path} {zones}", group.requests)
        });
        assert_eq!(
            Vec::from_iter(lines),
            [
                "1 GET a.shop.com/old east",
                "16 * *.shop.com/api/* east,west"
            ]
        );
        assert_eq!(all.changed, 17);
    }
}
