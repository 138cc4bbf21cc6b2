//! Decides whether `constraints.dataplaneProxy` of a Mesh lets a Dataplane join it
//! (control-plane-api §5.8).
//!
//! A pod chooses its mesh with a label, so these constraints are the only way to keep a namespace
//! out of a mesh.

use std::collections::BTreeSet;

use prost::Message as _;
use torii_proto::kuma::mesh::v1alpha1::mesh::DataplaneProxyConstraints;
use torii_proto::kuma::mesh::v1alpha1::mesh::dataplane_proxy_constraints::Rules;
use torii_proto::kuma::mesh::v1alpha1::{Dataplane, Mesh};

use crate::kind::Kind as _;
use crate::kinds;
use crate::labels::Labels;
use crate::meta::{ResourceKey, label};
use crate::tags::{ANY, SERVICE, Tags, service_namespace};
use crate::violation::Violations;

/// Checks a resource, with its defaults applied, against the encoded spec of its Mesh. Kinds other
/// than Dataplane always pass.
///
/// The tags of each inbound and of the gateway must match one requirement, if there are any, and no
/// restriction. Unlike in Kuma, the Kubernetes namespace counts as a tag wherever it is known,
/// because generated gateways do not have that tag and authors can omit or forge it.
///
/// # Errors
/// Returns the first set of tags that is not allowed, with the field of the Mesh that excludes it.
/// Also fails if a spec cannot be decoded.
pub fn check(
    key: &ResourceKey,
    labels: &Labels,
    spec: &[u8],
    mesh: &[u8],
) -> Result<(), Violations> {
    if key.kind.as_str() != kinds::Dataplane::DESCRIPTOR.name {
        return Ok(());
    }
    let reject = |field: &str, cause: String| {
        let name = &key.name;
        let mesh = &key.mesh;
        let mut violations = Violations::new();
        violations.add(
            field,
            format!("Dataplane {name:?} cannot join mesh {mesh:?}: {cause}"),
        );
        violations
    };
    let mesh = Mesh::decode(mesh).map_err(|error| reject("mesh", error.to_string()))?;
    let Some(constraints) = mesh.constraints.and_then(|all| all.dataplane_proxy) else {
        return Ok(());
    };
    let dataplane = Dataplane::decode(spec).map_err(|error| reject("", error.to_string()))?;
    let networking = dataplane.networking.unwrap_or_default();

    // torii-kube names Dataplanes `NAME.NAMESPACE`, and labels only those of pods with a namespace.
    let in_name = match key.name.rsplit_once('.') {
        Some((_, namespace)) if labels.contains_key(label::CLUSTER) => Some(namespace),
        _ => None,
    };
    let gateway = networking.gateway.as_ref();
    let in_service = gateway.and_then(|gateway| service_namespace(gateway.tags.get(SERVICE)?));
    let namespaces = [labels.get(label::NAMESPACE), in_name, in_service];

    let inbounds = networking
        .inbound
        .iter()
        .enumerate()
        .map(|(n, inbound)| (format!("networking.inbound[{n}].tags"), &inbound.tags));
    let gateway = gateway.map(|gateway| ("networking.gateway.tags".to_owned(), &gateway.tags));
    let mut tag_sets = inbounds.chain(gateway).collect::<Vec<_>>();
    let no_tags = Tags::new();
    if tag_sets.is_empty() {
        tag_sets.push(("networking".to_owned(), &no_tags));
    }
    for (field, tags) in tag_sets {
        let in_tags = tags.get(label::NAMESPACE).map(String::as_str);
        let mut claimed: BTreeSet<_> = namespaces.into_iter().chain([in_tags]).flatten().collect();
        if claimed.is_empty() {
            claimed.insert("");
        }
        // If the sources disagree, each namespace must be allowed.
        let mut claimed = claimed.into_iter();
        if let Some(cause) = claimed.find_map(|namespace| exclusion(&constraints, tags, namespace))
        {
            let fix = "Change its tags, use another mesh, or change that field of the Mesh";
            return Err(reject(&field, format!("{cause}. {fix}")));
        }
    }
    Ok(())
}

/// Returns why these tags in `namespace`, which may be empty, are not allowed.
fn exclusion(
    constraints: &DataplaneProxyConstraints,
    tags: &Tags,
    namespace: &str,
) -> Option<String> {
    let is_match = |rule: &Rules| {
        rule.tags.iter().all(|(key, expected)| {
            let value = match key.as_str() {
                label::NAMESPACE => namespace,
                _ => tags.get(key).map_or("", String::as_str),
            };
            value == expected || expected == ANY && !value.is_empty()
        })
    };
    let requirements = &constraints.requirements;
    let restrictions = &constraints.restrictions;
    if !requirements.is_empty() && !requirements.iter().any(is_match) {
        return Some("it matches none of constraints.dataplaneProxy.requirements".to_owned());
    }
    let (index, rule) = restrictions
        .iter()
        .enumerate()
        .find(|(_, rule)| is_match(rule))?;
    let tags = &rule.tags;
    Some(format!(
        "it matches constraints.dataplaneProxy.restrictions[{index}], {tags:?}"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::format::universal;

    /// Checks the Dataplane `a.tenant`. Returns the error, or an empty string.
    fn error(constraints: &str, labels: &str, networking: &str) -> String {
        let parse = |text: String| universal::parse(&text, "test").unwrap().remove(0).resource;
        let mesh = parse(format!(
            "{{type: Mesh, name: default, constraints: {{dataplaneProxy: {{{constraints}}}}}}}"
        ));
        let dataplane = parse(format!(
            "{{type: Dataplane, name: a.tenant, labels: {{{labels}}}, networking: {{{networking}}}}}"
        ));
        let result = check(
            &dataplane.key,
            &dataplane.labels,
            &dataplane.spec,
            &mesh.spec,
        );
        result.err().unwrap_or_default().to_string()
    }

    fn inbounds(tag_sets: &[&str]) -> String {
        let inbounds = tag_sets
            .iter()
            .map(|tags| format!("{{port: 80, tags: {{{tags}}}}}"));
        format!("inbound: [{}]", inbounds.collect::<Vec<_>>().join(", "))
    }

    #[test]
    fn each_tag_set_needs_one_requirement_and_no_restriction() {
        let constraints = "requirements: [{tags: {team: '*', cloud: a}}, {tags: {team: ops}}], \
                           restrictions: [{tags: {old: '*'}}, {tags: {team: x, tier: db}}]";
        for (tag_sets, expected) in [
            (&["team: x, cloud: a", "team: ops"][..], None),
            (&["team: ops, old: ''"], None),
            (&["team: '', cloud: a"], Some("requirements")),
            (&["team: x", "cloud: a"], Some("requirements")),
            (&["team: ops", "team: x"], Some("inbound[1].tags")),
            (&[], Some("requirements")),
            (&["team: ops, old: 'yes'"], Some("restrictions[0]")),
            (&["team: x, cloud: a, tier: db"], Some("restrictions[1]")),
        ] {
            let error = error(constraints, "", &inbounds(tag_sets));
            let is_expected = expected.map_or(error.is_empty(), |text| error.contains(text));
            assert!(is_expected, "{tag_sets:?}: {error}");
        }
        assert_eq!(error("", "", &inbounds(&["old: 'yes'"])), "");
        assert_eq!(
            error(constraints, "", "gateway: {tags: {team: ops, old: v1}}"),
            "networking.gateway.tags: Dataplane \"a.tenant\" cannot join mesh \"default\": it matches \
             constraints.dataplaneProxy.restrictions[0], {\"old\": \"*\"}. Change its tags, use \
             another mesh, or change that field of the Mesh"
        );
    }

    #[test]
    fn namespace_counts_without_its_tag() {
        let tenant = "k8s.kuma.io/namespace: tenant";
        let shop = "k8s.kuma.io/namespace: shop";
        let gateway = |service| format!("gateway: {{tags: {{kuma.io/service: {service}}}}}");
        let constraints = [
            format!("restrictions: [{{tags: {{{tenant}}}}}]"),
            format!("requirements: [{{tags: {{{shop}}}}}]"),
        ];
        for (labels, networking, is_allowed) in [
            ("", inbounds(&[shop]), true),
            (shop, inbounds(&[""]), true),
            ("", gateway("edge_shop_gateway"), true),
            ("", inbounds(&[tenant]), false),
            (tenant, inbounds(&[""]), false),
            (tenant, inbounds(&[shop]), false),
            (shop, inbounds(&[tenant]), false),
            ("", gateway("edge_tenant_gateway"), false),
            ("torii.io/cluster: c", gateway("edge"), false),
            ("torii.io/cluster: c", inbounds(&[shop]), false),
        ] {
            for constraints in &constraints {
                let error = error(constraints, labels, &networking);
                assert_eq!(
                    error.is_empty(),
                    is_allowed,
                    "{labels}; {networking}: {error}"
                );
            }
        }
    }
}
