use std::collections::BTreeSet;

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use serde_json::{Value, json};

use super::to_yaml;

fn definitions() -> Vec<Value> {
    super::definitions().iter().map(|crd| json!(crd)).collect()
}

fn crd_for(kind: &str) -> Value {
    let has_kind = |definition: &Value| definition["spec"]["names"]["kind"] == kind;
    definitions().into_iter().find(has_kind).unwrap()
}

/// Any of these would change or invalidate the objects that are already stored.
#[test]
fn instance_schema_has_no_required_spec_nulls_or_empty_defaults() {
    let crd = crd_for("MeshGatewayInstance");
    let schema = &crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"];
    assert_eq!(schema["required"], Value::Null);
    let text = schema.to_string();
    assert!(!text.contains("nullable"), "{text}");
    assert_eq!(text.matches(r#""default":"#).count(), 1, "{text}");
    let service_type = &schema["properties"]["spec"]["properties"]["serviceType"];
    assert_eq!(service_type["default"], "LoadBalancer");
}

#[test]
fn crd_names_are_unique() {
    let mut seen = BTreeSet::new();
    for definition in definitions() {
        let names = &definition["spec"]["names"];
        let short = names["shortNames"].as_array().into_iter().flatten();
        // A kind can be its own plural.
        let singular = Some(&names["singular"]).filter(|name| **name != names["plural"]);
        for name in short.chain([&names["plural"]]).chain(singular) {
            assert!(
                seen.insert(name.to_string()),
                "duplicate name {name} in {}",
                names["kind"]
            );
        }
    }
    assert!(seen.len() > 100, "{}", seen.len());
}

#[test]
fn crd_scope_and_mesh_field_match_kind() {
    let mesh = |kind: &str| {
        let version = &crd_for(kind)["spec"]["versions"][0];
        let field = &version["schema"]["openAPIV3Schema"]["properties"]["mesh"];
        (
            !field.is_null(),
            version["additionalPrinterColumns"][0]["jsonPath"].clone(),
        )
    };
    assert_eq!(mesh("MeshGateway"), (true, ".mesh".into()));
    assert_eq!(
        mesh("MeshTimeout"),
        (false, r".metadata.labels.kuma\.io/mesh".into())
    );
    assert!(!mesh("Zone").0);
    assert_eq!(crd_for("MeshGateway")["spec"]["scope"], "Cluster");
    assert_eq!(crd_for("Dataplane")["spec"]["scope"], "Namespaced");
    assert_eq!(
        crd_for("CircuitBreaker")["metadata"]["name"],
        "circuitbreakers.kuma.io"
    );
}

#[test]
fn target_ref_policies_have_served_column() {
    let has_column = |kind: &str| {
        let columns = &crd_for(kind)["spec"]["versions"][0]["additionalPrinterColumns"];
        columns.to_string().contains(".status.served")
    };
    assert!(has_column("MeshHTTPRoute") && !has_column("HostnameGenerator"));
}

#[test]
fn yaml_output_parses_to_same_crds() {
    let parsed: Vec<CustomResourceDefinition> = serde_saphyr::from_multiple(&to_yaml()).unwrap();
    assert_eq!(parsed, super::definitions());
}

/// To regenerate the file, run `torii-kube crds > deploy/helm/torii/files/crds.yaml`.
#[test]
fn chart_crds_are_up_to_date() {
    let chart = include_str!("../../../../deploy/helm/torii/files/crds.yaml");
    assert!(
        chart == to_yaml(),
        "the chart's CRDs are out of date. Run `torii-kube crds > deploy/helm/torii/files/crds.yaml`"
    );
}

#[test]
fn tenant_role_has_exactly_kinds_that_are_safe() {
    use std::collections::BTreeMap;

    use torii_resource::{gateway_api, registry};

    let chart = include_str!("../../../../deploy/helm/torii/files/tenant-kinds.yaml");
    let listed: BTreeMap<String, Vec<String>> = serde_saphyr::from_str(chart).unwrap();
    let mut safe: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for kind in registry::KINDS
        .iter()
        // The time that a zone spends on a patch has no limit.
        .filter(|kind| kind.is_safe_for_tenants() && kind.descriptor.name != "MeshProxyPatch")
    {
        let name = kind.descriptor.name;
        let (group, plural) = if gateway_api::is_object_kind(name) {
            (gateway_api::group_of(name), kind.descriptor.plural.into())
        } else if super::kinds().any(|custom| custom.name == name) {
            (
                super::GROUP,
                crd_for(name)["spec"]["names"]["plural"].clone(),
            )
        } else {
            // Core objects stand for the kind.
            continue;
        };
        let plural = plural.as_str().unwrap().to_owned();
        safe.entry(group.to_owned()).or_default().push(plural);
    }
    safe.values_mut().for_each(|plurals| plurals.sort());
    assert_eq!(listed, safe);
}

#[test]
fn edge_schemas_have_types_and_descriptions_and_prune_nothing() {
    fn check(path: &str, schema: &Value) {
        // A list or a string. The API server accepts a field without a type only if it is not pruned.
        let of_zones = path.strip_prefix("GlobalTrafficPolicy.failover.zones.");
        if matches!(of_zones, Some("from" | "to")) || path.rsplit('.').next() == Some("claim") {
            assert_eq!(schema["x-kubernetes-preserve-unknown-fields"], true);
            return;
        }
        let has_type = schema["type"].is_string() || schema["x-kubernetes-int-or-string"] == true;
        assert!(has_type, "{path} has no type");
        let keeps_fields = schema["x-kubernetes-preserve-unknown-fields"] == true
            || schema["additionalProperties"].is_object();
        assert_eq!(keeps_fields, schema["type"] == "object", "{path}");
        for (name, field) in schema["properties"].as_object().into_iter().flatten() {
            assert!(field["description"].is_string(), "{path}.{name}");
            check(&format!("{path}.{name}"), field);
        }
        if let Some(items) = schema.get("items") {
            check(path, items);
        }
    }
    let spec = |crd: &Value| {
        crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"].clone()
    };
    for kind in torii_resource::gateway_api::EDGE_KINDS {
        let crd = crd_for(kind);
        check(kind, &spec(&crd));
        let label = &crd["metadata"]["labels"]["gateway.networking.k8s.io/policy"];
        assert_eq!(label.is_null(), kind == "ACMECertificate");
    }
    let mode = &spec(&crd_for("RateLimitPolicy"))["properties"]["mode"];
    assert_eq!(mode["enum"], json!(["Limit", "Shadow"]));
}

/// Calls `visit` with the path and schema of each field below `schema`.
fn visit_fields(path: &str, schema: &Value, visit: &mut impl FnMut(&str, &Value)) {
    let object = schema.get("items").unwrap_or(schema);
    for (name, field) in object["properties"].as_object().into_iter().flatten() {
        let path = format!("{path}.{name}");
        visit(&path, field);
        visit_fields(&path, field, visit);
    }
}

fn spec_of(crd: &Value) -> &Value {
    &crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"]
}

#[test]
fn every_field_has_description() {
    // Types of Kubernetes, whose own descriptions would be most of the CRD.
    const EMBEDDED: [&str; 5] = [
        ".spec.affinity.",
        ".spec.imagePullSecrets.",
        ".spec.tolerations.",
        ".spec.topologySpreadConstraints.",
        "spec.resources.",
    ];
    for crd in definitions() {
        let kind = &crd["spec"]["names"]["kind"];
        visit_fields("spec", spec_of(&crd), &mut |path, field| {
            let is_embedded = EMBEDDED.iter().any(|parent| path.contains(parent));
            assert!(
                is_embedded || field["description"].is_string(),
                "{kind} {path}"
            );
        });
    }
}

/// A stricter schema would make stored objects impossible to delete.
#[test]
fn kuma_specs_accept_and_preserve_any_value() {
    let mut count = 0;
    for crd in super::kinds().map(super::kuma_definition) {
        visit_fields("spec", spec_of(&json!(crd)), &mut |path, field| {
            let mut keywords = field.as_object().unwrap().clone();
            keywords.retain(|name, _| !["description", "properties", "items"].contains(&&**name));
            let any = json!({"nullable": true, "x-kubernetes-preserve-unknown-fields": true});
            assert_eq!(Value::Object(keywords), any, "{path}");
            count += 1;
        });
    }
    assert!(count > 1_000, "found only {count} fields");
}
