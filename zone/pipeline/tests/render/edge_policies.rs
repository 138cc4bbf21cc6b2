//! What must hold for the golden case with every edge policy: no output has a credential, and no patch
//! drops a policy.

use serde_json::{Value, json};

use torii_pipeline::{ConfigDocument, RedactionMode};
use torii_render::{Rendered, TypeUrl};
use torii_resource::redact::mask_envoy_message;

use crate::ir::translate_to_json;
use crate::support::{
    gateway_view, golden_resources, problem_lines, render_gateway_proxy, resources_as_json,
};

const INPUT: &str = include_str!("../golden/edge_policies_fill_slot_and_routes.yaml");
/// The client secret, the API key, the symmetric key and the password hash.
const CREDENTIALS: [&str; 4] = [
    "hidden-client-secret",
    "hidden-api-key",
    "c3ltbWV0cmljLWtleS1vZi1hdC1sZWFzdC0zMi1ieXRlcw",
    "$2y$05$",
];

fn patched(modifications: &str) -> Rendered {
    let patch = format!(
        "type: MeshProxyPatch\nname: patch\nspec: {{default: {{appendModifications: [{modifications}]}}}}"
    );
    render_gateway_proxy(&golden_resources(&format!("{INPUT}---\n{patch}")), "gw")
}

/// Converts the names of fields as Envoy's config dump has them.
fn snake_case(json: &Value) -> Value {
    let name = |name: &str| {
        let parts = name.chars().map(|c| {
            if c.is_ascii_uppercase() {
                format!("_{}", c.to_ascii_lowercase())
            } else {
                c.into()
            }
        });
        parts.collect::<String>()
    };
    match json {
        Value::Object(fields) => fields
            .iter()
            .map(|(key, value)| (name(key), snake_case(value)))
            .collect(),
        Value::Array(items) => items.iter().map(snake_case).collect(),
        other => other.clone(),
    }
}

#[test]
fn credentials_are_masked_in_every_output() {
    let resources = golden_resources(INPUT);
    let rendered = render_gateway_proxy(&resources, "gw");
    let document = |mode| json!(ConfigDocument::from_snapshot(&rendered.resources, mode).unwrap());
    let typed = [TypeUrl::Route, TypeUrl::Secret]
        .into_iter()
        .flat_map(|type_url| {
            resources_as_json(&rendered.resources, type_url)
                .into_iter()
                .map(move |(_, mut resource)| {
                    resource["@type"] = type_url.as_str().into();
                    resource
                })
        });
    let mut dump = json!({"configs": snake_case(&typed.collect())});
    mask_envoy_message("envoy.admin.v3.ConfigDump", &mut dump);
    let view = gateway_view(&resources, "gw");
    let translation = torii_translate::Translator::default().translate(&view.group);
    let outputs = [
        ("configuration", document(RedactionMode::Masked).to_string()),
        ("config dump", dump.to_string()),
        ("IR", translate_to_json(&view).to_string()),
        ("debug output", format!("{:?}", translation.gateway)),
    ];
    for credential in CREDENTIALS {
        assert!(
            document(RedactionMode::Shown)
                .to_string()
                .contains(credential),
            "{credential}"
        );
        for (name, text) in &outputs {
            assert!(!text.contains(credential), "the {name} has {credential}");
        }
    }
}

#[test]
fn patch_cannot_remove_or_disable_slot() {
    let manager = |patch: &str| {
        format!(
            "{{networkFilter: {{operation: Patch, match: {{name: envoy.filters.network.http_connection_manager}}, jsonPatches: [{patch}]}}}}"
        )
    };
    let router = "'{name: envoy.filters.http.router, typedConfig: {\"@type\": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router}}'";
    for modifications in [
        format!(
            "{{httpFilter: {{operation: Remove}}}}, {{httpFilter: {{operation: AddLast, value: {router}}}}}"
        ),
        manager("{op: remove, path: /httpFilters/1}"),
        manager("{op: add, path: /httpFilters/1/disabled, value: true}"),
    ] {
        let rendered = patched(&modifications);
        let listeners = resources_as_json(&rendered.resources, TypeUrl::Listener);
        let chains = listeners
            .values()
            .flat_map(|listener| listener["filterChains"].as_array().unwrap());
        let first: Vec<_> = chains
            .filter_map(|chain| {
                chain
                    .pointer("/filters/0/typedConfig/httpFilters")?
                    .as_array()
            })
            .filter_map(|all| {
                all.iter()
                    .find(|filter| filter["name"] != "malformed-authority")
            })
            .collect();
        let is_slot = |filter: &&Value| {
            filter["name"].as_str().unwrap().starts_with("policies:")
                && filter["disabled"].is_null()
        };
        assert!(
            !first.is_empty() && first.iter().all(is_slot),
            "{modifications}: {first:?}"
        );
        let notes = problem_lines(&rendered.notes).concat();
        assert!(
            notes.contains("enforces the edge policies"),
            "{modifications}: {notes}"
        );
    }
}

#[test]
fn routes_answer_500_if_patch_removes_their_policies() {
    let rendered = patched(
        "{virtualHost: {operation: Patch, jsonPatches: [{op: add, path: /typedPerFilterConfig, value: {}}]}}",
    );
    let errors = problem_lines(&rendered.errors).concat();
    assert!(
        errors.contains("removes edge policies from route table"),
        "{errors}"
    );
    let routes = json!(resources_as_json(&rendered.resources, TypeUrl::Route)).to_string();
    assert!(
        routes.contains("not-enforced") && !routes.contains("/api"),
        "{routes}"
    );
    assert_eq!(
        patched("{virtualHost: {operation: Patch, value: 'includeRequestAttemptCount: true'}}")
            .errors,
        []
    );
}

/// Returns the JSON pointer of the first string that contains `text`.
fn pointer_to(json: &Value, text: &str) -> Option<String> {
    match json {
        Value::String(value) => value.contains(text).then(String::new),
        Value::Array(items) => items
            .iter()
            .enumerate()
            .find_map(|(index, item)| Some(format!("/{index}{}", pointer_to(item, text)?))),
        Value::Object(fields) => fields
            .iter()
            .find_map(|(name, field)| Some(format!("/{name}{}", pointer_to(field, text)?))),
        _ => None,
    }
}

#[test]
fn stored_patch_shows_no_credential_in_problems_or_configuration() {
    let unchanged =
        patched("{virtualHost: {operation: Patch, jsonPatches: [{op: remove, path: /absent}]}}");
    let tables = resources_as_json(&unchanged.resources, TypeUrl::Route);
    // The client secret is delivered over SDS, which no patch can read.
    for &credential in &CREDENTIALS[1..] {
        let (table, host, from) = tables
            .values()
            .find_map(|table| {
                let mut hosts = table["virtualHosts"].as_array()?.iter();
                hosts.find_map(|host| {
                    Some((&table["name"], &host["name"], pointer_to(host, credential)?))
                })
            })
            .unwrap();
        for path in ["/requireTls", "/name", "/domains/0"] {
            let modification = json!({"virtualHost": {
                "operation": "Patch",
                "match": {"name": host, "routeConfigurationName": table},
                "jsonPatches": [{"op": "copy", "from": from, "path": path}],
            }});
            let rendered = patched(&modification.to_string());
            let problems = problem_lines(&rendered.errors).join("\n");
            assert!(problems.contains("must not put a secret"), "{problems}");
            let masked = ConfigDocument::from_snapshot(&rendered.resources, RedactionMode::Masked);
            let shown = json!([problems, masked.unwrap()]).to_string();
            assert!(!shown.contains(credential), "{path} has {credential}");
        }
    }
}
