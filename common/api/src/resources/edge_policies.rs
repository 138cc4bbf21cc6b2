//! The admission of edge policies that depends on their author or on other resources (decision 041).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde_json::Value;
use torii_auth::{AccessVerb, Permissions, Target};
use torii_protection::RESTRICTION_KINDS;
use torii_resource::edge::{
    self, ACME_OPTION, ClientTrafficPolicy, DataReference, EdgeTarget, GlobalTrafficPolicy,
    ZoneList,
};
use torii_resource::gateway_api::label::{GENERATION, TENANT};
use torii_resource::gateway_api::{self, ConfigMapData, EDGE_KINDS, OpaqueSecret, TLSSecret};
use torii_resource::kinds::{Secret, Zone};
use torii_resource::labels::Labels;
use torii_resource::meta::label::CLUSTER;
use torii_resource::{JsonKind as _, Mode, Resource, ResourceKey, Stamp, Violations, namespace};
use torii_store::View;

use crate::authn::request::AuthenticatedRequest;
use crate::resources::plan::{WriteIntent, WriteOp};
use crate::resources::projected_state::ProjectedState;
use crate::server::problem::{Problem, title};

const DATA_KINDS: [&str; 2] = [
    OpaqueSecret::DESCRIPTOR.name,
    ConfigMapData::DESCRIPTOR.name,
];

/// Who requests a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Author {
    /// They may update all MeshGateways.
    Administrator,
    /// They may make the write, but not update all MeshGateways.
    Tenant,
    /// They only preview a write that somebody else would make.
    Reader,
}

/// Classifies a caller who may make a write on this control plane.
pub(crate) fn author(permissions: &Permissions, mode: &Mode) -> Author {
    let mut all = Target::all("MeshGateway").with_hostnames(["*".to_owned()].into());
    if let Mode::Zone(zone) = mode {
        all.zone = Some(zone);
    }
    if permissions.allows(AccessVerb::Update, &all) {
        Author::Administrator
    } else {
        Author::Tenant
    }
}

/// Returns whether the admission of this kind reads other resources.
pub(crate) fn is_cross_checked(kind: &str) -> bool {
    EDGE_KINDS.contains(&kind) || DATA_KINDS.contains(&kind)
}

/// Sets the label `torii.io/tenant` where it is due, and checks a policy against its data, and a tenant's
/// resource for log files and operators that read the proxy.
///
/// # Errors
/// Returns 400 with the field of each reference whose data is unusable. It quotes no credential.
pub(crate) fn admit(
    resource: &mut Resource,
    stored: Option<&Resource>,
    author: Author,
    after: &ProjectedState<'_>,
) -> Result<(), Problem> {
    let is_tenant = match author {
        Author::Administrator => false,
        Author::Tenant => true,
        Author::Reader => stored.is_some_and(edge::is_tenant),
    };
    let is_limited = || {
        EDGE_KINDS.contains(&resource.key.kind.as_str())
            || resource.key.kind.as_str() == "ListenerSet"
            || !ordered_secrets(&resource.key, &resource.spec).is_empty()
    };
    // An administrator who applies the output of `torii get` must not thereby allow its URLs and targets.
    let was_tenant = stored.is_some_and(edge::is_tenant) && !is_from_cluster(&resource.labels);
    if (is_tenant || was_tenant) && is_limited() || has_host_of_tenant(resource, stored, is_tenant)
    {
        resource.labels.insert(TENANT, "true");
    }
    // A reader must learn nothing about a Secret. The rejection of a cluster's object would reach
    // no user, and would leave the previous credentials in use.
    if author == Author::Reader || is_from_cluster(&resource.labels) {
        return Ok(());
    }
    let mut violations = data_violations(resource, after);
    if is_tenant && violations.is_empty() && stored.is_none_or(|old| old.spec != resource.spec) {
        violations = namespace::proxy_operators(resource);
        violations.extend(namespace::log_files(resource));
    }
    // What only a tenant may not order depends on the label.
    if resource.key.kind.as_str() == "ACMECertificate"
        && let Err(cause) = edge::ACMECertificate::parse(resource)
    {
        let (field, reason) = cause.split_once(": ").unwrap_or(("spec", &cause));
        violations.add(field, reason);
    }
    if violations.is_empty() {
        Ok(())
    } else {
        Err(Problem::invalid(title::PROCESS, violations))
    }
}

/// An administrator who edits a tenant's route does not thereby allow its hosts, and a tenant who applies
/// an unchanged route does not withdraw them.
fn has_host_of_tenant(resource: &Resource, stored: Option<&Resource>, is_tenant: bool) -> bool {
    let hosts = |resource: &Resource| {
        let spec = serde_json::from_slice(&resource.spec).unwrap_or_default();
        let references = gateway_api::host_references(&spec);
        references
            .iter()
            .map(|reference| reference["name"].clone())
            .collect::<Vec<_>>()
    };
    match stored {
        _ if !gateway_api::is_kind(resource.key.kind.as_str()) => false,
        Some(stored) if edge::is_tenant(stored) && !is_tenant => {
            let refused = hosts(stored);
            hosts(resource).iter().any(|host| refused.contains(host))
        }
        Some(stored) if !edge::is_tenant(stored) && stored.spec == resource.spec => false,
        _ => is_tenant && !hosts(resource).is_empty(),
    }
}

fn is_from_cluster(labels: &Labels) -> bool {
    labels.contains_key(GENERATION) || labels.contains_key(CLUSTER)
}

/// Data that does not exist is no violation. The policy then fails closed until it does.
fn data_violations(resource: &Resource, after: &ProjectedState<'_>) -> Violations {
    let key = &resource.key;
    let mut violations = Violations::new();
    let check = |reference: &DataReference, data: &ResourceKey| {
        if !DATA_KINDS.contains(&reference.kind) {
            return None;
        }
        let mut spec: Value = serde_json::from_slice(after.get(data)?).ok()?;
        let entries: BTreeMap<String, String> = spec
            .get_mut("data")
            .and_then(|data| serde_json::from_value(data.take()).ok())
            .unwrap_or_default();
        edge::check_data(reference, &entries).err()
    };
    for (reference, data) in references(key, &resource.spec) {
        if let Some(cause) = check(&reference, &data) {
            violations.add(
                format!("spec.{}", reference.field),
                format!("invalid {data}: {cause}"),
            );
        }
    }
    if DATA_KINDS.contains(&key.kind.as_str()) {
        let policies = EDGE_KINDS.iter().flat_map(|kind| after.list_in(kind, ""));
        for (policy, spec) in policies.filter(|(policy, _)| namespace(policy) == namespace(key)) {
            for (reference, data) in references(policy, spec) {
                if data == *key
                    && let Some(cause) = check(&reference, key)
                {
                    let field = &reference.field;
                    violations.add(
                        "spec.data",
                        format!("cannot be used for spec.{field} of {policy}: {cause}"),
                    );
                }
            }
        }
    }
    violations
}

/// For a zone's copy of a global object, this includes the suffix, so that it leads to other copies.
fn namespace(key: &ResourceKey) -> &str {
    key.name
        .rsplit_once('.')
        .map_or("", |(_, namespace)| namespace)
}

/// Returns the references of an edge policy or ACMECertificate, each with the key of its data.
fn references(key: &ResourceKey, spec: &[u8]) -> Vec<(DataReference, ResourceKey)> {
    if !EDGE_KINDS.contains(&key.kind.as_str()) {
        return Vec::new();
    }
    let all = edge::references(&serde_json::from_slice(spec).unwrap_or_default());
    let with_key = |reference: DataReference| {
        let data = reference.resource(namespace(key));
        (reference, data)
    };
    all.into_iter().map(with_key).collect()
}

/// Returns the policies that read `data`.
pub(crate) fn readers<'a>(view: &'a View, data: &ResourceKey) -> Vec<&'a Arc<Resource>> {
    let kind = data.kind.as_str();
    if !DATA_KINDS.contains(&kind) && kind != "CABundle" {
        return Vec::new();
    }
    let policies = EDGE_KINDS.iter().flat_map(|kind| view.list(kind));
    let reads = |policy: &&Arc<Resource>| {
        namespace(&policy.key) == namespace(data)
            && references(&policy.key, &policy.spec)
                .iter()
                .any(|(_, referenced)| referenced == data)
    };
    policies.filter(reads).collect()
}

/// Returns the Secrets that an ACMECertificate, or the listeners with the ACME option, have Torii write.
pub(crate) fn ordered_secrets(key: &ResourceKey, spec: &[u8]) -> Vec<ResourceKey> {
    fn items(value: &Value) -> impl Iterator<Item = &Value> {
        value.as_array().into_iter().flatten()
    }

    if !["ACMECertificate", "Gateway", "ListenerSet"].contains(&key.kind.as_str()) {
        return Vec::new();
    }
    let spec: Value = serde_json::from_slice(spec).unwrap_or_default();
    let of_listeners = items(&spec["listeners"])
        .map(|listener| &listener["tls"])
        .filter(|tls| tls["options"].get(ACME_OPTION).is_some())
        .flat_map(|tls| items(&tls["certificateRefs"]))
        .map(|reference| &reference["name"]);
    let names = of_listeners
        .chain([&spec["secretName"]])
        .filter_map(Value::as_str);
    let mesh = if key.kind.as_str() == "ACMECertificate" {
        spec["mesh"].as_str()
    } else {
        None
    };
    let secret = |name: &str| match mesh {
        Some(mesh) => ResourceKey::of::<Secret>(mesh, name),
        None => ResourceKey::new(
            TLSSecret::DESCRIPTOR.name,
            "",
            &format!("{name}.{}", namespace(key)),
        ),
    };
    names.map(secret).collect()
}

/// Returns the targets that a written policy will have. The labels of a request are not trusted.
pub(crate) fn written_targets(
    key: &ResourceKey,
    spec: &bytes::Bytes,
    is_tenant: bool,
) -> Vec<EdgeTarget> {
    if edge::policy_kind(key.kind.as_str()).is_none() {
        return Vec::new();
    }
    edge::targets(&Resource {
        key: key.clone(),
        labels: is_tenant.then_some((TENANT, "true")).into_iter().collect(),
        spec: spec.clone(),
        created: Stamp::default(),
        modified: Stamp::default(),
    })
}

/// Returns the zones that a GlobalTrafficPolicy names.
fn failover_zones(key: &ResourceKey, spec: &[u8]) -> BTreeSet<String> {
    let is_policy = key.kind.as_str() == GlobalTrafficPolicy::DESCRIPTOR.name;
    let policy = is_policy.then(|| GlobalTrafficPolicy::decode(spec).ok());
    let failover = policy.flatten().and_then(|policy| policy.failover);
    let mut zones = BTreeSet::new();
    for entry in failover.into_iter().flat_map(|failover| failover.zones) {
        if let ZoneList::Named(from) = entry.from {
            zones.extend(from);
        }
        if let Some(ZoneList::Named(to)) = entry.to {
            zones.extend(to);
        }
    }
    zones
}

/// Warns about policies that are left without a target, and about connections that are drained. `view` is
/// the state before the write. A dry run gets the missing targets from its plan.
pub(crate) fn warnings(
    request: &AuthenticatedRequest,
    view: &View,
    intents: &[WriteIntent],
    is_dry_run: bool,
) -> Vec<String> {
    let permissions = request.permissions();
    let is_tenant = !is_dry_run && author(&permissions, &request.api.mode) == Author::Tenant;
    let after = ProjectedState::new(view, intents.iter().map(WriteIntent::key_and_spec));
    let is_missing = |target: &EdgeTarget| {
        !is_dry_run
            && after.get(&target.key).is_none()
            && permissions.can_see_absence(&Target::key(&target.key))
    };
    let mut warnings = Vec::new();
    for intent in intents {
        let (key, spec) = intent.key_and_spec();
        let settings = |spec: &[u8]| ClientTrafficPolicy::decode(spec).ok()?.of_listeners();
        if key.kind.as_str() == ClientTrafficPolicy::DESCRIPTOR.name
            && spec.and_then(settings) != view.get(key).and_then(|stored| settings(&stored.spec))
        {
            warnings.push(format!(
                "{key}: this change drains the connections of the listeners that it targets"
            ));
        }
        let WriteOp::Put(put) = &intent.op else {
            continue;
        };
        if is_from_cluster(&put.labels) {
            continue;
        }
        if *request.api.mode == Mode::Global {
            for zone in failover_zones(key, &put.spec) {
                let stored = ResourceKey::of::<Zone>("", &zone);
                if after.get(&stored).is_none()
                    && permissions.can_see_absence(&Target::key(&stored))
                {
                    warnings.push(format!("{key}: spec.failover.zones: zone {zone} is not found: correct the name (see `torii get zones`), or connect the zone"));
                }
            }
        }
        for target in written_targets(key, &put.spec, is_tenant) {
            let field = target.field();
            let name = &target.key;
            if target.is_forbidden {
                warnings.push(format!("{key}: {field}: has no effect, because only an administrator of all MeshGateways may target {name}"));
            } else if is_missing(&target)
                && RESTRICTION_KINDS.contains(&key.kind.as_str())
                && view.get(key).is_some()
            {
                warnings.push(format!("{key}: {field}: {name} is not found, so requests that the policy covered may answer 500: create it, or correct the reference"));
            } else if is_missing(&target) {
                warnings.push(format!("{key}: {field}: has no effect, because {name} is not found: create it, or correct the reference"));
            }
        }
    }
    warnings
}
