//! Finds the resources that behave differently in a Torii zone than in a Kuma zone. `torii migrate`
//! reports all differences. While a mesh has a Kuma zone, writes and the status report those in which
//! Kuma does not do what the spec says.
//!
//! The rules follow `docs/reference/differences-from-kuma.md` and the DO lines of targetref. They
//! look at specs only, so a rule can match a resource whose traffic never shows the difference.

mod rules;
mod unsupported;

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;
use torii_api_types::status::{ProblemCode, ReportedProblem};
use torii_resource::format::universal;
use torii_resource::labels::ORIGIN_ZONE;
use torii_resource::meta::label;
use torii_resource::{Resource, ResourceKey, registry};

const HTTP_ROUTE: &[&str] = &["MeshHTTPRoute"];
const ANY_KIND: &[&str] = &[];

/// The kinds whose resources [`problems`] needs as context.
pub const CONTEXT_KINDS: [&str; 3] = ["Mesh", "MeshGateway", "MeshIdentity"];

/// The kinds that a difference concerns, when it applies, and its description.
type DifferenceRule = (
    &'static [&'static str],
    fn(&Subject<'_>) -> bool,
    &'static str,
);

/// What the rules need to know about the other resources of a mesh, including those of its zones.
#[derive(Debug, Default)]
pub struct MeshFacts {
    kinds: BTreeSet<String>,
    /// The names of the MeshGateways.
    gateways: BTreeSet<String>,
    listener_protocols: BTreeSet<String>,
    has_mtls: bool,
    uses_egress: bool,
    /// Whether `meshServices.mode` is `Exclusive`.
    has_only_mesh_services: bool,
    /// Number of MeshHTTPRoutes with rules for gateways.
    gateway_routes: usize,
    /// Number of those routes that have each list of matches.
    matches: BTreeMap<String, usize>,
}

impl MeshFacts {
    /// Adds the Mesh or one of its resources. `spec` has the fields of the spec.
    pub fn add(&mut self, key: &ResourceKey, spec: &Value) {
        let kind = key.kind.as_str();
        self.kinds.insert(kind.to_owned());
        if kind == "MeshGateway" {
            self.gateways.insert(key.name.clone());
        }
        self.has_mtls |= !text(&spec["mtls"]["enabledBackend"]).is_empty();
        self.uses_egress |= spec["routing"]["zoneEgress"] == true;
        self.has_only_mesh_services |= spec["meshServices"]["mode"] == "Exclusive";
        let listeners = items(&spec["conf"]["listeners"]).iter();
        self.listener_protocols
            .extend(listeners.map(|listener| text(&listener["protocol"]).to_owned()));
        let matches: BTreeSet<_> = gateway_matches(spec).collect();
        self.gateway_routes += usize::from(!matches.is_empty());
        for matches in matches {
            *self.matches.entry(matches).or_default() += 1;
        }
    }

    fn has(&self, kind: &str) -> bool {
        self.kinds.contains(kind)
    }

    fn has_listener(&self, protocol: &str) -> bool {
        self.listener_protocols.contains(protocol)
    }
}

/// The resource that a rule examines.
#[derive(Debug)]
pub struct Subject<'a> {
    /// Its kind.
    pub kind: &'a str,
    /// The fields of its spec.
    pub spec: &'a Value,
    /// Its mesh.
    pub mesh: &'a MeshFacts,
    /// Whether Kuma's zones get the resource from a global control plane.
    pub is_synced: bool,
}

impl Subject<'_> {
    /// Describes each difference that can affect the resource: what Torii does, then what Kuma does.
    /// A takeover keeps the zone's name, so it lacks the differences of a new zone.
    pub fn differences(&self, is_takeover: bool) -> impl Iterator<Item = &'static str> {
        let of_new_zone: &[DifferenceRule] = if is_takeover {
            &[]
        } else {
            rules::NEW_ZONE_RULES
        };
        self.matching(unsupported::RULES)
            .chain(self.matching(rules::RULES))
            .chain(self.matching(of_new_zone))
    }

    fn matching(&self, rules: &'static [DifferenceRule]) -> impl Iterator<Item = &'static str> {
        rules
            .iter()
            .filter_map(move |(kinds, applies, description)| {
                ((kinds.is_empty() || kinds.contains(&self.kind)) && applies(self))
                    .then_some(*description)
            })
    }

    fn to(&self) -> impl Iterator<Item = &Value> {
        items(&self.spec["to"]).iter()
    }

    fn rules(&self) -> impl Iterator<Item = &Value> {
        self.to().flat_map(|to| items(&to["rules"]))
    }

    /// Returns whether the top-level target can select a gateway of the mesh (targetref §2.3).
    fn selects_gateways(&self) -> bool {
        let target = &self.spec["targetRef"];
        let types = items(&target["proxyTypes"]);
        let kinds = ["", "Mesh", "MeshSubset", "MeshGateway", "MeshHTTPRoute"];
        self.mesh.has("MeshGateway")
            && kinds.contains(&text(&target["kind"]))
            && (types.is_empty() || types.contains(&"Gateway".into()))
    }
}

/// Returns the mesh of a resource, or the name of a Mesh.
pub fn mesh_of(key: &ResourceKey) -> &str {
    if key.kind.as_str() == "Mesh" {
        &key.name
    } else {
        &key.mesh
    }
}

/// Returns the kinds for which [`problems`] can return something.
pub fn checked_kinds() -> impl Iterator<Item = &'static str> {
    let has_rule = |kind: &str| {
        unsupported::RULES
            .iter()
            .any(|(kinds, ..)| kinds.contains(&kind))
    };
    registry::kuma_kinds()
        .filter(move |kind| kind.is_target_ref_policy() || has_rule(kind.descriptor.name))
        .map(|kind| kind.descriptor.name)
}

/// Returns a warning for each way in which a Kuma zone does not do what one of `resources` says. They
/// belong to one mesh on a global control plane, and `context` has that mesh's [`CONTEXT_KINDS`].
pub fn problems<'a>(
    context: impl Iterator<Item = &'a Resource>,
    resources: impl Iterator<Item = &'a Resource>,
) -> Vec<ReportedProblem> {
    let mut mesh = MeshFacts::default();
    for resource in context {
        mesh.add(&resource.key, &spec_of(resource));
    }
    let mut problems = Vec::new();
    for resource in resources.filter(|resource| takes_effect_in_zones(resource)) {
        let spec = spec_of(resource);
        // Only Torii zones have such targets.
        if ["Gateway", "HTTPRoute", "GRPCRoute"].contains(&text(&spec["targetRef"]["kind"])) {
            continue;
        }
        let subject = Subject {
            kind: resource.key.kind.as_str(),
            spec: &spec,
            mesh: &mesh,
            is_synced: true,
        };
        problems.extend(subject.matching(unsupported::RULES).map(|description| {
            let reason = format!("means something else in the mesh's Kuma zones: {description}");
            ReportedProblem::warning(ProblemCode::DiffersInKumaZone, reason).about(&resource.key)
        }));
    }
    problems
}

fn takes_effect_in_zones(resource: &Resource) -> bool {
    resource.label(label::ORIGIN) != Some(ORIGIN_ZONE)
        && resource.label(label::KDS_SYNC) != Some("disabled")
        && resource.label(label::EFFECT) != Some("shadow")
}

/// Returns the fields of the spec, wherever the kind puts them. A spec that does not decode has none.
fn spec_of(resource: &Resource) -> Value {
    let mut document = universal::to_json(resource).unwrap_or_default();
    let spec = document.get_mut("spec").map(Value::take);
    spec.unwrap_or(document)
}

/// Returns the gateway, hostnames and matches of each rule that a MeshHTTPRoute has for gateways.
fn gateway_matches(spec: &Value) -> impl Iterator<Item = String> {
    let gateway = text(&spec["targetRef"]["name"]);
    let to = items(&spec["to"])
        .iter()
        .filter(|to| to["targetRef"]["kind"] == "Mesh");
    to.flat_map(move |to| {
        let matches = items(&to["rules"])
            .iter()
            .filter_map(|rule| rule.get("matches"));
        matches.map(move |matches| format!("{gateway} {} {matches}", to["hostnames"]))
    })
}

/// Returns whether a field of this name is set, at any depth.
fn has(value: &Value, field: &str) -> bool {
    find(value, field, &|value| !value.is_null())
}

/// Returns whether a field of this name passes the test, at any depth.
fn find(value: &Value, field: &str, test: &dyn Fn(&Value) -> bool) -> bool {
    match value {
        Value::Object(fields) => fields
            .iter()
            .any(|(name, value)| name == field && test(value) || find(value, field, test)),
        _ => items(value).iter().any(|item| find(item, field, test)),
    }
}

fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn takeover_lacks_differences_of_new_zone() {
        let backend = json!({"kind": "MeshService", "labels": {"app": "web"}});
        for (kind, spec) in [
            (
                "MeshTCPRoute",
                json!({"to": [{"rules": [{"default": {"backendRefs": [backend]}}]}]}),
            ),
            ("HostnameGenerator", json!({"template": "{{ .Zone }}.mesh"})),
        ] {
            let subject = Subject {
                kind,
                spec: &spec,
                mesh: &MeshFacts::default(),
                is_synced: false,
            };
            assert_eq!(
                subject.differences(false).count(),
                subject.differences(true).count() + 1,
                "{kind}"
            );
        }
    }
}
