//! Runs Kuma's golden test cases (`shared/golden`). After the documented differences are applied,
//! the expected configuration must equal Torii's.

mod differences;
mod fixture;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use serde_json::{Value, json};

use torii_render::{TypeUrl, slot};
use torii_resource::defaults::default_policies;
use torii_resource::{Resource, Stamp};

use crate::kuma_form::to_kuma_form;
use crate::support::{parse_resources, render_gateway_proxy, resources_as_json};
use differences::DIFFERENCES;
use differences::failover::{FAILOVER, eject_on_unsent_requests, retry_safe_methods};

/// Renames route configurations as in Kuma 2.6 and later, where `*` stands for all hosts of an HTTP
/// listener (gateway-xds §1.6).
fn rename_routes(expected: &mut Value) {
    let renamed = |name: &Value| format!("{}:*", name.as_str().unwrap());
    let routes = expected["routes"].as_object_mut().unwrap();
    for (_, mut route_config) in std::mem::take(routes) {
        let name = renamed(&route_config["name"]);
        route_config["name"] = json!(name);
        routes.insert(name, route_config);
    }
    for chain in expected["listeners"]
        .as_object_mut()
        .unwrap()
        .values_mut()
        .flat_map(|item| item["filterChains"].as_array_mut().unwrap())
    {
        for filter in chain["filters"].as_array_mut().unwrap() {
            if let Some(rds) = filter["typedConfig"].get_mut("rds") {
                rds["routeConfigName"] = json!(renamed(&rds["routeConfigName"]));
            }
        }
    }
}

/// Removes what Torii adds for the edge policies (decision 041): the slot, the check of the authority,
/// and the removal of forwarded headers.
fn without_edge_policies(actual: &mut Value) {
    let listeners = actual["listeners"].as_object_mut().unwrap().values_mut();
    for chain in listeners.flat_map(|item| item["filterChains"].as_array_mut().unwrap()) {
        for filter in chain["filters"].as_array_mut().unwrap() {
            let config = filter["typedConfig"].as_object_mut().unwrap();
            config.remove("earlyHeaderMutationExtensions");
            if let Some(Value::Array(filters)) = config.get_mut("httpFilters") {
                filters.retain(|filter| {
                    let name = filter["name"].as_str().unwrap();
                    !slot::is_slot(name) && name != torii_render::filters::authority::FILTER
                });
            }
        }
    }
}

/// Masks secret contents. The mesh's secrets are not available here, and the placeholders are
/// specific to Torii.
fn mask_secrets(all: &mut Value) {
    for secret in all["secrets"].as_object_mut().unwrap().values_mut() {
        for (parent, field) in [
            ("tlsCertificate", "certificateChain"),
            ("tlsCertificate", "privateKey"),
            ("validationContext", "trustedCa"),
        ] {
            let source = secret
                .get_mut(parent)
                .and_then(|parent| parent.get_mut(field));
            if let Some(bytes) = source.and_then(|source| source.get_mut("inlineBytes")) {
                *bytes = json!("…");
            }
        }
    }
}

fn expected(case: &Path) -> Value {
    let text = std::fs::read_to_string(case.join("expected.yaml")).unwrap();
    let all: Value = serde_saphyr::from_str(&text).unwrap();
    json!({
        "clusters": all["Clusters"]["Resources"],
        "endpoints": all["Endpoints"]["Resources"],
        "listeners": all["Listeners"]["Resources"],
        "routes": all["Routes"]["Resources"],
        "runtimes": all["Runtimes"]["Resources"],
        "secrets": all["Secrets"]["Resources"],
    })
}

/// Returns the directories of all cases.
fn cases(shared: &Path) -> Vec<PathBuf> {
    let mut cases = Vec::new();
    for context in std::fs::read_dir(shared.join("golden/gateway")).unwrap() {
        for case in std::fs::read_dir(context.unwrap().path()).unwrap() {
            cases.push(case.unwrap().path());
        }
    }
    cases.sort();
    cases
}

#[test]
#[ignore = "needs Kuma recordings"]
fn kuma_golden_cases_match_except_for_documented_differences() {
    let shared = torii_testing::shared();
    let mut case_count = 0;
    let mut failures = Vec::new();
    let mut applied = BTreeSet::new();
    for case in cases(&shared) {
        let text = std::fs::read_to_string(case.join("inputs.yaml")).unwrap();
        let metadata: Value =
            serde_json::from_str(&std::fs::read_to_string(case.join("case.json")).unwrap())
                .unwrap();
        let rendered = render_gateway_proxy(&with_defaults(&text, &metadata["removed"]), "default");
        let name = case.strip_prefix(&shared).unwrap().display().to_string();
        assert!(rendered.errors.is_empty(), "{name}: {:?}", rendered.errors);
        let mut actual = json!({
            "clusters": resources_as_json(&rendered.resources, TypeUrl::Cluster),
            "endpoints": resources_as_json(&rendered.resources, TypeUrl::Endpoint),
            "listeners": resources_as_json(&rendered.resources, TypeUrl::Listener),
            "routes": resources_as_json(&rendered.resources, TypeUrl::Route),
            "runtimes": resources_as_json(&rendered.resources, TypeUrl::Runtime),
            "secrets": resources_as_json(&rendered.resources, TypeUrl::Secret),
        });
        let mut kuma = expected(&case);
        let applicable = DIFFERENCES
            .iter()
            .chain(FAILOVER)
            .filter(|item| item.apply(&name, &mut kuma));
        applied.extend(applicable.map(|item| item.reason));
        eject_on_unsent_requests(&mut kuma);
        retry_safe_methods(&mut kuma);
        rename_routes(&mut kuma);
        mask_secrets(&mut kuma);
        mask_secrets(&mut actual);
        without_edge_policies(&mut actual);
        let route_configs = actual["routes"].as_object_mut().unwrap();
        route_configs.values_mut().for_each(to_kuma_form);
        failures.extend(difference(&name, kuma, actual));
        case_count += 1;
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
    assert!(case_count >= 20, "found only {case_count} cases");
    for item in DIFFERENCES.iter().chain(FAILOVER) {
        assert!(
            applied.contains(item.reason),
            "difference matches no case: {}",
            item.reason
        );
    }
}

/// Returns the resources of a case, preceded by the older default policies of their meshes.
fn with_defaults(text: &str, removed: &Value) -> Vec<Arc<Resource>> {
    let (inputs, unknown) = parse_resources(text);
    assert!(unknown.is_empty(), "{unknown:?}");
    let removed = serde_json::to_string(removed).unwrap();
    let meshes: BTreeSet<String> = inputs.iter().map(|item| item.key.mesh.clone()).collect();
    let defaults = meshes
        .iter()
        .filter(|mesh| !mesh.is_empty())
        .flat_map(|mesh| default_policies(mesh, &[]))
        .filter(|(key, _)| !removed.contains(&key.name))
        .map(|(key, spec)| {
            Arc::new(Resource {
                key,
                labels: [].into(),
                spec,
                created: Stamp::default(),
                modified: Stamp::default(),
            })
        });
    defaults.chain(inputs).collect()
}

/// Returns `value` with the keys of all objects sorted.
fn sorted(value: Value) -> Value {
    match value {
        Value::Object(fields) => {
            let fields: BTreeMap<String, Value> = fields
                .into_iter()
                .map(|(key, item)| (key, sorted(item)))
                .collect();
            Value::Object(fields.into_iter().collect())
        }
        Value::Array(elements) => Value::Array(elements.into_iter().map(sorted).collect()),
        other => other,
    }
}

/// Returns an excerpt around the first differing line, or `None` if the values are equal.
fn difference(name: &str, kuma: Value, actual: Value) -> Option<String> {
    let [kuma, actual] =
        [kuma, actual].map(|item| serde_json::to_string_pretty(&sorted(item)).unwrap());
    if kuma == actual {
        return None;
    }
    let line = kuma
        .lines()
        .zip(actual.lines())
        .position(|(item, other)| item != other)
        .unwrap_or_default();
    let excerpt = |text: &str| {
        text.lines()
            .skip(line.saturating_sub(12))
            .take(30)
            .collect::<Vec<_>>()
            .join("\n")
    };
    Some(format!(
        "{name}: line {line} differs\n--- Kuma\n{}\n--- Torii\n{}",
        excerpt(&kuma),
        excerpt(&actual)
    ))
}
