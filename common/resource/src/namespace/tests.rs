use super::*;
use crate::format::universal;
use crate::{Mode, Stamp, admit};

/// Parses and admits a Kubernetes object whose author claims the role `system`.
fn admitted(kind: &str, namespace: &str, spec: &str) -> Result<Resource, String> {
    let text = format!(
        "{{apiVersion: kuma.io/v1alpha1, kind: {kind}, spec: {spec}, metadata: {{name: a, namespace: {namespace}, \
         labels: {{kuma.io/policy-role: system, k8s.kuma.io/namespace: other}}}}}}"
    );
    let mut documents = universal::parse(&text, "test").map_err(|error| error.to_string())?;
    let parsed = documents.remove(0).resource;
    let admitted = admit(&parsed, None, &Mode::Zone("east".to_owned())).unwrap();
    Ok(Resource {
        key: parsed.key,
        labels: admitted.labels,
        spec: admitted.spec,
        created: Stamp::default(),
        modified: Stamp::default(),
    })
}

fn item(target: &str) -> String {
    format!("{{targetRef: {{{target}}}, default: {{idleTimeout: 1s}}}}")
}

#[test]
fn role_follows_namespace_and_spec() {
    let (own, mesh) = (item("kind: MeshService, name: b"), item("kind: Mesh"));
    let foreign = item("kind: MeshService, name: b, namespace: c");
    for (spec, role) in [
        (format!("{{to: [{own}]}}"), PRODUCER),
        (format!("{{to: [{mesh}, {foreign}]}}"), CONSUMER),
        (format!("{{from: [{mesh}]}}"), WORKLOAD_OWNER),
    ] {
        let mut policy = admitted("MeshTimeout", "shop", &spec).unwrap();
        let labels = [label::POLICY_ROLE, label::NAMESPACE, label::ENV];
        assert_eq!(
            labels.map(|key| policy.label(key).unwrap()),
            [role, "shop", "kubernetes"]
        );
        assert_eq!(
            (policy.display_name(), &*policy.name_in_zone()),
            ("a", "a.shop")
        );
        let object = crate::format::kubernetes::to_object(&policy, "kuma-system").unwrap();
        assert_eq!(object["metadata"]["namespace"], "shop");
        policy.labels.insert(label::POLICY_ROLE, PRODUCER);
        assert_eq!(is_producer_policy(&policy), role == PRODUCER, "{spec}");
    }
    let system = admitted("MeshTimeout", "kuma-system", &format!("{{to: [{own}]}}")).unwrap();
    assert_eq!(system.label(label::POLICY_ROLE), Some(SYSTEM));
    assert_eq!(system.name_in_zone(), "a");
}

#[test]
fn object_without_role_is_rejected_in_application_namespace() {
    let (own, mesh) = (item("kind: MeshService, name: b"), item("kind: Mesh"));
    for (kind, spec, reason) in [
        (
            "MeshTimeout",
            format!("{{to: [{own}, {mesh}]}}"),
            "mix producer and consumer",
        ),
        (
            "MeshTimeout",
            format!("{{to: [{own}], from: [{mesh}]}}"),
            "mix 'to' and 'from'",
        ),
        (
            "MeshTimeout",
            "{targetRef: {kind: MeshGateway, name: g}}".to_owned(),
            "spec.targetRef.kind",
        ),
        (
            "HostnameGenerator",
            "{template: a}".to_owned(),
            "control plane's namespace",
        ),
    ] {
        let error = admitted(kind, "shop", &spec).unwrap_err();
        assert!(error.contains(reason), "{error}");
    }
}
