use std::collections::BTreeSet;

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use serde_json::Value;

use super::{definitions, to_yaml};

fn crd_for(kind: &str) -> Value {
    let has_kind = |definition: &Value| definition["spec"]["names"]["kind"] == kind;
    definitions().into_iter().find(has_kind).unwrap()
}

#[test]
fn crds_round_trip_through_kubernetes_type() {
    for definition in definitions() {
        let parsed: CustomResourceDefinition = serde_json::from_value(definition.clone()).unwrap();
        let written = serde_json::to_value(parsed).unwrap();
        assert_eq!(floats_to_integers(written), definition);
    }
}

/// Converts whole floats back to integers. The Kubernetes CRD type stores all schema numbers as
/// floats.
fn floats_to_integers(value: Value) -> Value {
    match value {
        Value::Number(number) => number
            .as_f64()
            .filter(|float| float.fract() == 0.0)
            .map_or(Value::Null, |float| Value::from(float as i64)),
        Value::Array(items) => items.into_iter().map(floats_to_integers).collect(),
        Value::Object(fields) => fields
            .into_iter()
            .map(|(key, value)| (key, floats_to_integers(value)))
            .collect(),
        other => other,
    }
}

#[test]
fn crd_names_are_unique() {
    let mut seen = BTreeSet::new();
    for definition in definitions() {
        let names = &definition["spec"]["names"];
        let short = names["shortNames"].as_array().into_iter().flatten();
        for name in [&names["plural"], &names["singular"]]
            .into_iter()
            .chain(short)
        {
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
fn yaml_output_parses_to_same_crds() {
    let parsed: Vec<Value> = serde_saphyr::from_multiple(&to_yaml()).unwrap();
    assert_eq!(parsed, definitions());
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
