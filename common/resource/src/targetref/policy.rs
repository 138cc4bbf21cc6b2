//! A stored targetRef policy of any kind, decoded once.

use std::any::Any;
use std::cmp::Ordering;
use std::fmt;

use bytes::Bytes;
use serde::Deserialize;
use serde_json::Value;
use torii_core::{PolicyRank, ResourceRef};

use super::{BackendRef, InboundMatch, ResourceIdentity, TargetKind, TargetRef, TargetRefKind};
use crate::meta::{Resource, ResourceKey, label};
use crate::namespace::rules;
use crate::violation::Violations;
use crate::{json_kind, registry};

/// Where a policy was written. A zone's own policy overrides a global one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum PolicyOrigin {
    /// At the global control plane, or in another zone.
    Global,
    /// The policy has no origin label.
    Unknown,
    /// In this zone.
    Zone,
}

/// The `kuma.io/policy-role` label, from weakest to strongest (targetref §1.3).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum PolicyRole {
    /// Applies to the whole mesh. The role of every policy outside Kubernetes.
    System,
    /// Written by the owner of a service, for its clients in all zones.
    Producer,
    /// Applies to the outbound traffic of its namespace.
    Consumer,
    /// Applies to the proxies of its namespace.
    WorkloadOwner,
}

impl PolicyRole {
    /// Parses the label's value. An unknown role is confined to its namespace.
    pub fn from_label(value: Option<&str>) -> Self {
        match value {
            None | Some("" | "system") => Self::System,
            Some("producer") => Self::Producer,
            Some("consumer") => Self::Consumer,
            Some(_) => Self::WorkloadOwner,
        }
    }

    /// Returns the label's value.
    pub(crate) fn as_label(self) -> &'static str {
        match self {
            Self::System => "system",
            Self::Producer => "producer",
            Self::Consumer => "consumer",
            Self::WorkloadOwner => "workload-owner",
        }
    }

    /// Returns the role of a stored policy, whose spec has these fields.
    ///
    /// The label may come from a zone that did not validate the policy. One that claims to be a
    /// producer and is not is confined to its namespace.
    pub(crate) fn of(resource: &Resource, fields: &Value) -> Self {
        match Self::from_label(resource.label(label::POLICY_ROLE)) {
            Self::Producer => resource
                .label(label::NAMESPACE)
                .zip(registry::by_name(resource.key.kind.as_str()))
                .and_then(|(namespace, kind)| rules::policy_role(kind, namespace, fields).ok())
                .unwrap_or(Self::WorkloadOwner),
            role => role,
        }
    }

    /// Returns the role of a policy in an application namespace. A producer has nothing but `to`
    /// items, because the rest would configure the proxies of other namespaces.
    ///
    /// # Errors
    /// Returns the field and the reason if the policy can have no role.
    pub(crate) fn in_namespace(
        namespace: &str,
        schema: &Value,
        fields: &Value,
    ) -> Result<Self, (&'static str, &'static str)> {
        let to = elements(&fields["to"]);
        if to.is_empty() {
            return Ok(Self::WorkloadOwner);
        }
        if schema["properties"].get("to").is_none() {
            let reason = "this kind has no 'to', and applies only to the proxies of its namespace: remove the field";
            return Err(("spec.to", reason));
        }
        if !elements(&fields["from"]).is_empty() {
            let reason = "it's not allowed to mix 'to' and 'from' arrays in the same policy";
            return Err(("spec", reason));
        }
        if !elements(&fields["rules"]).is_empty() || fields.get("default").is_some() {
            let reason = "'to' cannot be combined with 'rules' or 'default' outside the control plane's namespace: split the policy";
            return Err(("spec", reason));
        }
        let targets = to
            .iter()
            .map(|item| TargetRef::deserialize(&item["targetRef"]));
        let owned = targets.flatten().filter(|target| target.is_in(namespace));
        match owned.count() {
            0 => Ok(Self::Consumer),
            count if count == to.len() => Ok(Self::Producer),
            _ => Err((
                "spec",
                "it's not allowed to mix producer and consumer items in the same policy",
            )),
        }
    }
}

/// An entry of `to`, `from` or `rules`, or the single `default` of a policy.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PolicyItem {
    /// The path of the entry, such as `spec.to[0]`. `spec` for a single `default`.
    #[serde(skip)]
    pub field: String,
    /// The position in its list, which is also that in the typed spec.
    #[serde(skip)]
    pub index: usize,
    /// The target in `to` and `from`. Mesh elsewhere.
    #[serde(default)]
    pub target_ref: TargetRef,
    /// The conditions in `rules`, any of which may match. Empty if the entry always applies.
    #[serde(default)]
    pub matches: Vec<InboundMatch>,
    /// The configuration, without `null` fields. `Null` for a route.
    #[serde(default)]
    pub default: Value,
}

/// A targetRef policy.
pub struct TargetRefPolicy {
    /// Kind, mesh and stored name.
    pub key: ResourceKey,
    /// Name of the kind.
    pub kind: &'static str,
    /// Display name and labels.
    pub identity: ResourceIdentity,
    /// Where the policy was written.
    pub origin: PolicyOrigin,
    /// Which namespaces and zones it applies to.
    pub role: PolicyRole,
    /// The top-level reference. Mesh if it is missing or cannot be decoded.
    pub target: TargetRef,
    /// The entries of `to`.
    pub to: Vec<PolicyItem>,
    /// The entries of `from`.
    pub from: Vec<PolicyItem>,
    /// The entries of `rules`.
    pub rules: Vec<PolicyItem>,
    /// The configuration of a kind that has one for the whole proxy.
    pub default: Option<PolicyItem>,
    /// The backends and mirrors of a route, with duplicates.
    pub backends: Vec<BackendRef>,
    /// Why the spec cannot be decoded or used. The policy then has no entries.
    pub invalid: Option<Violations>,
    /// The paths of the fields that this version does not know.
    pub unknown_fields: Vec<String>,
    /// Whether it is from a cluster, where nobody has refused the files and collectors that it names.
    pub(super) is_only_for_pods: bool,
    rank: PolicyRank,
    encoded: Bytes,
    spec: Option<Box<dyn Any + Send + Sync>>,
}

impl TargetRefPolicy {
    /// Decodes a resource of kind `K`, whose spec has this shape.
    pub(crate) fn decode<K: TargetRefKind>(resource: &Resource, shape: &json_kind::Shape) -> Self {
        let fields = json_kind::parse(&resource.spec);
        let typed = fields
            .as_ref()
            .map_err(Clone::clone)
            .and_then(json_kind::from_value::<K>)
            .and_then(|spec| match K::unusable_values(&spec) {
                violations if violations.is_empty() => Ok(spec),
                violations => Err(violations),
            });
        let fields = fields.unwrap_or_default();
        let valid = if typed.is_ok() { &fields } else { &Value::Null };
        let unknown_fields = json_kind::unknown_fields(shape, &fields, "spec");
        // Kuma ignores the parts that the kind does not have.
        let part = |name: &str| shape.field(name).and_then(|_| valid.get(name));
        let origin = match resource.label(label::ORIGIN) {
            Some("global") => PolicyOrigin::Global,
            Some("zone") => PolicyOrigin::Zone,
            _ => PolicyOrigin::Unknown,
        };
        let role = PolicyRole::of(resource, &fields);
        let identity = ResourceIdentity::of(resource);
        let mut target = TargetRef::deserialize(&fields["targetRef"]).unwrap_or_default();
        let mut to = items("to", part("to"));
        target.set_default_namespace(&identity);
        for item in &mut to {
            item.target_ref.set_default_namespace(&identity);
        }
        Self {
            key: resource.key.clone(),
            kind: K::DESCRIPTOR.name,
            identity,
            rank: rank(resource, &target, origin, role),
            is_only_for_pods: resource.label(label::CLUSTER).is_some()
                && matches!(role, PolicyRole::Consumer | PolicyRole::WorkloadOwner)
                && !crate::namespace::log_files(resource).is_empty(),
            origin,
            role,
            target,
            to,
            from: items("from", part("from")),
            rules: items("rules", part("rules")),
            default: part("default").map(|default| PolicyItem {
                field: "spec".to_owned(),
                index: 0,
                target_ref: TargetRef::default(),
                matches: Vec::new(),
                default: default.clone(),
            }),
            backends: backends(valid),
            invalid: typed.as_ref().err().cloned(),
            unknown_fields: unknown_fields.into_iter().map(|(path, _)| path).collect(),
            encoded: resource.spec.clone(),
            spec: typed.ok().map(|spec| Box::new(spec) as _),
        }
    }

    /// Returns the typed spec, or `None` if the policy is invalid or of another kind.
    pub fn spec<K: TargetRefKind>(&self) -> Option<&K::Spec> {
        self.spec.as_ref()?.downcast_ref()
    }

    /// Returns whether the policy is a MeshHTTPRoute or a MeshTCPRoute.
    pub fn is_route(&self) -> bool {
        matches!(self.kind, "MeshHTTPRoute" | "MeshTCPRoute")
    }

    /// Returns whether the policy only tunes the traffic to the services that it names, so that it
    /// leaves the rest of a proxy unchanged.
    pub fn is_for_named_services(&self) -> bool {
        use TargetKind::{MeshExternalService, MeshMultiZoneService, MeshService};
        let kinds = [
            "MeshTimeout",
            "MeshRetry",
            "MeshCircuitBreaker",
            "MeshHealthCheck",
            "MeshLoadBalancingStrategy",
        ];
        let mut targets = self.to.iter().map(|item| item.target_ref.kind);
        kinds.contains(&self.kind)
            && (self.from.is_empty() && self.rules.is_empty() && !self.to.is_empty())
            && targets.all(|kind| {
                matches!(
                    kind,
                    MeshService | MeshExternalService | MeshMultiZoneService
                )
            })
    }

    /// Returns whether the policy is marked to have no effect (`kuma.io/effect: shadow`).
    pub fn is_shadow(&self) -> bool {
        self.identity.labels.get(label::EFFECT) == Some("shadow")
    }

    /// Compares how specifically two policies select proxies (targetref §2.4, without listener tags
    /// and names).
    pub(super) fn specificity(&self) -> impl Ord + use<> {
        (target_rank(&self.target), self.origin, self.role)
    }

    /// Returns the policy's position in the [order of precedence](Self::cmp_precedence).
    pub fn rank(&self) -> &PolicyRank {
        &self.rank
    }

    /// Orders policies so that later ones override earlier ones (targetref §2.4).
    pub fn cmp_precedence(&self, other: &Self) -> Ordering {
        self.rank.cmp(&other.rank)
    }
}

impl From<&TargetRefPolicy> for ResourceRef {
    fn from(policy: &TargetRefPolicy) -> Self {
        Self {
            kind: policy.kind,
            mesh: policy.key.mesh.as_str().into(),
            name: policy.key.name.as_str().into(),
        }
    }
}

impl PartialEq for TargetRefPolicy {
    fn eq(&self, other: &Self) -> bool {
        (&self.key, &self.identity, &self.encoded) == (&other.key, &other.identity, &other.encoded)
    }
}

impl Eq for TargetRefPolicy {}

impl fmt::Debug for TargetRefPolicy {
    /// Omits the spec, because a MeshProxyPatch may contain a private key.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("TargetRefPolicy").field(&self.key).finish()
    }
}

/// Defines the order of precedence (targetref §2.4).
fn rank(
    resource: &Resource,
    target: &TargetRef,
    origin: PolicyOrigin,
    role: PolicyRole,
) -> PolicyRank {
    let (kind, names_dataplane, names_section) = target_rank(target);
    let listener_tags = if kind == TargetKind::MeshGateway {
        target.tags.len()
    } else {
        0
    };
    let criteria = [
        kind as usize,
        usize::from(names_dataplane),
        usize::from(names_section),
        origin as usize,
        listener_tags,
        role as usize,
    ];
    PolicyRank::new(&criteria, resource.display_name(), &resource.key.name)
}

fn target_rank(target: &TargetRef) -> (TargetKind, bool, bool) {
    let is_dataplane = target.kind == TargetKind::Dataplane;
    (
        target.kind,
        is_dataplane && !target.name.is_empty(),
        (is_dataplane || target.kind.is_kubernetes()) && !target.section_name.is_empty(),
    )
}

fn elements(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

fn items(part: &str, list: Option<&Value>) -> Vec<PolicyItem> {
    let all = list.into_iter().flat_map(elements).enumerate();
    let decoded = all.filter_map(|(index, item)| {
        Some(PolicyItem {
            field: format!("spec.{part}[{index}]"),
            index,
            ..PolicyItem::deserialize(item).ok()?
        })
    });
    decoded.collect()
}

fn backends(spec: &Value) -> Vec<BackendRef> {
    let rules = elements(&spec["to"]).iter();
    let rules = rules.flat_map(|item| elements(&item["rules"]));
    let references = rules.flat_map(|rule| {
        let mirrors = elements(&rule["default"]["filters"])
            .iter()
            .filter_map(|filter| filter["requestMirror"].get("backendRef"));
        elements(&rule["default"]["backendRefs"])
            .iter()
            .chain(mirrors)
    });
    let decoded = references.filter_map(|backend| BackendRef::deserialize(backend).ok());
    decoded.collect()
}
