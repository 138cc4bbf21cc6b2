//! GlobalTrafficPolicy (decision 046).

use std::borrow::Cow;
use std::collections::BTreeSet;

use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::TargetReference;
use crate::gateway_api::PROBE_PORT;
use crate::hostname;
use crate::validation::FieldChecker;

/// Gives each hostname of a gateway a health endpoint for a global load balancer, and lets its Services
/// fail over to other zones.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct GlobalTrafficPolicy {
    /// Whole Gateways or MeshGateways. Or HTTPRoutes, whose policy can only narrow the gateway's
    /// `failover.zones`. Required.
    pub target_refs: Vec<TargetReference>,
    /// The settings of the health endpoint, which every policy of a gateway turns on.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub health: Option<HealthEndpoint>,
    /// Where requests go while a Service has no working endpoint in their zone. By default they fail.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failover: Option<Failover>,
}

/// The endpoint that answers 200 while the zone can serve a hostname, and 503 otherwise.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct HealthEndpoint {
    /// Its path on every HTTP and HTTPS listener. Defaults to `/.well-known/torii/health`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub path: Option<String>,
    /// What each hostname needs. One that is not listed requires the path `/`.
    pub hosts: Vec<HealthHost>,
    /// The share of a required rule's endpoints in this zone that must be healthy, from 1 (the default)
    /// to 100.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub min_healthy_percent: Option<u32>,
}

/// What a hostname needs to be healthy.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct HealthHost {
    /// A hostname, or a wildcard such as `*.example.com`. The most specific entry applies. Required.
    pub hostname: String,
    /// Request paths. The rule that serves a `GET` of each must be healthy. Required.
    pub requires: Vec<String>,
}

/// The failover of Services to other zones.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct Failover {
    /// A zone that no entry has in `from` does not fail over.
    pub zones: Vec<FailoverZones>,
    /// The port on which the gateway's proxies accept each other. Defaults to 15443. Only for a gateway.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub port: Option<u32>,
}

/// Where the requests of some zones may go.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct FailoverZones {
    /// The list of zones that accept the requests, or `Any` in the only entry. Required.
    pub from: ZoneList,
    /// A list of zones, the preferred one first, or `Any`. Required.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub to: Option<ZoneList>,
}

/// A list of zones, or `Any`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "Value", into = "Value")]
pub enum ZoneList {
    /// Every zone, without a preference.
    Any,
    /// These zones, the preferred one first.
    Named(Vec<String>),
}

impl ZoneList {
    /// No zone.
    pub const NONE: Self = Self::Named(Vec::new());

    /// Returns whether the list has a zone.
    pub fn contains(&self, zone: &str) -> bool {
        match self {
            Self::Any => true,
            Self::Named(zones) => zones.iter().any(|name| name == zone),
        }
    }

    /// Returns those of its zones that `allowed` has too. `Any` takes the order of `allowed`.
    #[must_use]
    pub fn within(&self, allowed: &Self) -> Self {
        match self {
            Self::Any => allowed.clone(),
            Self::Named(zones) => {
                let both = zones.iter().filter(|zone| allowed.contains(zone));
                Self::Named(both.cloned().collect())
            }
        }
    }
}

impl Default for ZoneList {
    fn default() -> Self {
        Self::NONE
    }
}

impl TryFrom<Value> for ZoneList {
    type Error = &'static str;

    fn try_from(value: Value) -> Result<Self, Self::Error> {
        if value == "Any" {
            return Ok(Self::Any);
        }
        let zones = serde_json::from_value(value).map(Self::Named);
        zones.map_err(|_| "must be a list of zones, or Any")
    }
}

impl From<ZoneList> for Value {
    fn from(list: ZoneList) -> Self {
        match list {
            ZoneList::Any => "Any".into(),
            ZoneList::Named(zones) => zones.into(),
        }
    }
}

/// The schema of a CRD cannot have a field with two types.
impl JsonSchema for ZoneList {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> Cow<'static, str> {
        "ZoneList".into()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        Value::json_schema(generator)
    }
}

impl HealthEndpoint {
    /// The default of `path`.
    pub const DEFAULT_PATH: &str = "/.well-known/torii/health";
}

impl Failover {
    /// The default of `port`.
    pub const DEFAULT_PORT: u32 = 15_443;

    /// Returns where the requests of the zone `from` may go. The list may have that zone itself.
    pub fn zones_from(&self, from: &str) -> &ZoneList {
        static NONE: ZoneList = ZoneList::NONE;
        let mut entries = self.zones.iter();
        let entry = entries.find(|entry| entry.from.contains(from));
        entry.and_then(|entry| entry.to.as_ref()).unwrap_or(&NONE)
    }

    fn check(&self, checker: &mut FieldChecker<'_>) {
        checker.json_port("port", self.port);
        let reason = "is reserved for the probes of the proxies: use another port";
        checker.reject_if(self.port == Some(PROBE_PORT), "port", reason);
        let mut sources = BTreeSet::new();
        checker.entries("zones", &self.zones, 0, |entry, checker| {
            match &entry.from {
                ZoneList::Any => {
                    let reason = "can be Any only in the only entry: list the zones";
                    checker.reject_if(self.zones.len() > 1, "from", reason);
                }
                ZoneList::Named(from) => check_zones("from", from, &mut sources, checker),
            }
            match &entry.to {
                Some(ZoneList::Any) => {}
                Some(ZoneList::Named(to)) => check_zones("to", to, &mut BTreeSet::new(), checker),
                None => checker.reject("to", "must be a list of zones, or Any"),
            }
        });
    }
}

fn check_zones(
    field: &str,
    zones: &[String],
    seen: &mut BTreeSet<String>,
    checker: &mut FieldChecker<'_>,
) {
    checker.entries(field, zones, 1, |zone, checker| {
        let is_name = hostname::normalize(zone).as_ref() == Some(zone) && !zone.contains('*');
        checker.reject_if(
            !is_name,
            "",
            "must be the name of a zone. For all zones, write `Any` without brackets",
        );
        let is_repeated = !seen.insert(zone.clone());
        checker.reject_if(is_repeated, "", "is listed twice: remove one");
    });
}

impl GlobalTrafficPolicy {
    pub(super) fn check(&self, checker: &mut FieldChecker<'_>) {
        let is_route = |target: &TargetReference| target.kind == "HTTPRoute";
        checker.each("targetRefs", &self.target_refs, |target, checker| {
            let reason = "must not be set: the policy applies to all listeners of a gateway";
            let has_section = target.section_name.is_some() && !is_route(target);
            checker.reject_if(has_section, "sectionName", reason);
            checker.reject_if(!target.tags.is_empty(), "tags", reason);
        });
        if self.target_refs.iter().any(is_route) {
            let reason = "is only for a gateway: move it to a policy that targets no HTTPRoute";
            checker.reject_if(self.health.is_some(), "health", reason);
            checker.required(
                "failover",
                self.failover.as_ref(),
                "must be set for an HTTPRoute. To turn failover off, write `failover: {zones: []}`",
                |failover, checker| checker.reject_if(failover.port.is_some(), "port", reason),
            );
        }
        checker.optional("failover", self.failover.as_ref(), Failover::check);
        checker.optional("health", self.health.as_ref(), |health, checker| {
            checker.literal_path("path", health.path.as_deref());
            checker.range("minHealthyPercent", health.min_healthy_percent, 1, 100);
            let mut seen = BTreeSet::new();
            checker.entries("hosts", &health.hosts, 0, |host, checker| {
                match hostname::normalize(&host.hostname) {
                    Some(name) if !host.hostname.is_empty() => checker.reject_if(
                        !seen.insert(name),
                        "hostname",
                        "is listed twice: merge the entries",
                    ),
                    _ => checker.reject(
                        "hostname",
                        "must be a hostname, or a wildcard such as *.example.com",
                    ),
                }
                checker.entries("requires", &host.requires, 1, |path, checker| {
                    checker.literal_path("", Some(path));
                });
            });
        });
    }
}

/// Returns whether the regular expression of a route matches a whole required path.
pub fn matches_required_path(pattern: &str, path: &str) -> bool {
    regex::Regex::new(&format!("^(?:{pattern})$")).is_ok_and(|regex| regex.is_match(path))
}
