//! What a namespace is charged on the Gateway of another, against what is rendered for it.

use serde_json::{Value, json};
use torii_gateway_api::rendered_cost;
use torii_index::{Index, ProxyId};
use torii_pipeline::{Renderer, render_gateway};
use torii_render::{Rendered, TypeUrl};
use torii_resource::ResourceKey;

use crate::support::{changes, parse_resources, problem_lines, resources_as_json};

const GATEWAY: &str = "type: Gateway
name: edge.infra
spec: {gatewayClassName: torii, listeners: [{name: web, port: 80, protocol: HTTP, allowedRoutes: {namespaces: {from: All}}}]}";
const PROXY: &str = "type: Dataplane
name: gw
networking: {address: 127.0.0.1, gateway: {type: BUILTIN, tags: {kuma.io/service: edge_infra_gateway, torii.io/gateway: infra/edge}}}
---
type: GatewayClass
name: torii
spec: {controllerName: torii.io/gateway-controller}";

struct Zone {
    index: Index,
    renderer: Renderer,
}

impl Zone {
    fn new() -> Self {
        let mut zone = Self {
            index: Index::new("").with_placeholders(),
            renderer: Renderer::default(),
        };
        zone.put(&format!("{PROXY}\n---\n{GATEWAY}"));
        zone
    }

    fn put(&mut self, documents: &str) {
        self.index.apply(changes(&parse_resources(documents).0));
    }

    fn put_route(&mut self, name: &str, hostname: &str, rules: &Value) {
        let spec = json!({"parentRefs": [{"name": "edge", "namespace": "infra"}], "hostnames": [hostname], "rules": rules});
        self.put(&format!("type: HTTPRoute\nname: {name}\nspec: {spec}"));
    }

    fn put_policy(&mut self, kind: &str, namespace: &str, mut spec: Value) {
        spec["targetRefs"] = json!([{"kind": "HTTPRoute", "name": "app"}]);
        self.put(&format!(
            "type: {kind}\nname: case.{namespace}\nspec: {spec}"
        ));
    }

    fn render(&mut self) -> Rendered {
        let id = ProxyId {
            mesh: "default".to_owned(),
            name: "gw".to_owned(),
        };
        let view = self.index.view(&id).unwrap();
        let rendered = self.renderer.render(&view);
        assert!(rendered == render_gateway(&view));
        rendered
    }

    /// Returns the bytes that all route tables take.
    fn rendered_bytes(&mut self) -> u64 {
        let tables = resources_as_json(&self.render().resources, TypeUrl::Route);
        let cost = rendered_cost(&tables.into());
        cost.config_bytes + cost.regex_bytes
    }

    fn charged_bytes(&self) -> u64 {
        let status =
            &self.index.gateway_api_statuses()[&ResourceKey::new("Gateway", "", "edge.infra")];
        let cost = status.budget.as_ref().unwrap().used["shop"];
        cost.config_bytes + cost.regex_bytes
    }
}

/// Returns a rule with 64 matches below `path`.
fn rule(path: &str, backends: usize) -> Value {
    let matches: Vec<_> = (0..64)
        .map(|index| json!({"path": {"value": format!("{path}/{index}")}}))
        .collect();
    let backends: Vec<_> = (0..backends)
        .map(|index| json!({"name": format!("app{index}"), "port": 80}))
        .collect();
    json!({"matches": matches, "backendRefs": backends})
}

/// Sets a field by its path, such as `jwt.providers.0.issuer`.
fn set(spec: &mut Value, path: &str, value: &Value) {
    let mut place = spec;
    for name in path.split('.') {
        place = match name.parse::<usize>() {
            Ok(index) => {
                if place.is_null() {
                    *place = json!([{}]);
                }
                &mut place[index]
            }
            Err(_) => &mut place[name],
        };
    }
    *place = value.clone();
}

/// `make test-policies` fails for a field that has no case in that file, so a new feature is never free.
#[test]
fn each_policy_field_is_charged_what_it_renders() {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../chaos/edge/fields.yaml");
    let all: Value = serde_saphyr::from_str(&std::fs::read_to_string(path).unwrap()).unwrap();
    let mut cases = Vec::new();
    for (kind, groups) in all["kinds"].as_object().unwrap() {
        for group in groups.as_array().unwrap() {
            let mut combined = group["base"].clone();
            for (path, value) in group["set"].as_object().into_iter().flatten() {
                set(&mut combined, path, value);
            }
            cases.extend([(kind, group["base"].clone()), (kind, combined)]);
            for (path, value) in group["alone"].as_object().into_iter().flatten() {
                let mut spec = group["base"].clone();
                set(&mut spec, path, value);
                cases.push((kind, spec));
            }
        }
    }
    // Those apply to no route.
    cases.retain(|(kind, spec)| *kind != "BackendTLSPolicy" && !spec.to_string().contains('$'));
    let empty = Zone::new().rendered_bytes();
    let mut larger = 0;
    let mut undercharged = Vec::new();
    for (kind, spec) in cases {
        let mut zone = Zone::new();
        zone.put_route("app.shop", "a.com", &json!([rule("", 3)]));
        let plain = zone.rendered_bytes() - empty;
        zone.put_policy(kind, "shop", spec.clone());
        let (rendered, charged) = (zone.rendered_bytes() - empty, zone.charged_bytes());
        larger += usize::from(rendered > plain);
        if rendered > charged {
            undercharged.push(format!("{kind} {spec}: {rendered} > {charged}"));
        }
    }
    assert!(undercharged.is_empty(), "{undercharged:#?}");
    assert!(larger >= 30, "only {larger} cases had an effect");
}

#[test]
fn guards_of_deep_paths_are_charged() {
    let mut zone = Zone::new();
    let open = json!({"backendRefs": [{"name": "app0", "port": 80}]});
    zone.put_route("open.shop", "a.com", &json!([open]));
    zone.put_route("app.shop", "a.com", &json!([rule(&"/a!".repeat(15), 1)]));
    let unguarded = zone.rendered_bytes();
    zone.put_policy(
        "AuthorizationPolicy",
        "shop",
        json!({"sourceIPs": {"allow": ["192.0.2.0/24"]}}),
    );
    let (rendered, charged) = (zone.rendered_bytes(), zone.charged_bytes());
    assert!(
        rendered > 4 * unguarded && rendered <= charged,
        "{unguarded} {rendered} {charged}"
    );
}

#[test]
fn guards_of_queries_stay_within_the_budget() {
    let mut zone = Zone::new();
    let open = json!({"backendRefs": [{"name": "app0", "port": 80}]});
    zone.put_route("open.shop", "a.com", &json!([open]));
    let mut protected = rule("", 1);
    for spec in protected["matches"].as_array_mut().unwrap() {
        spec["queryParams"] = json!([{"name": "a", "value": "b".repeat(1_000)}]);
    }
    zone.put_route("app.shop", "a.com", &json!([protected]));
    zone.put_policy(
        "AuthorizationPolicy",
        "shop",
        json!({"sourceIPs": {"allow": ["192.0.2.0/24"]}}),
    );
    let errors = problem_lines(&zone.render().errors);
    assert!(
        errors.iter().any(|line| line.contains("budget-regex")),
        "{errors:#?}"
    );
    assert!(zone.rendered_bytes() <= zone.charged_bytes());
    // A closed match must not take the ordinary requests of other namespaces.
    let tables = resources_as_json(&zone.render().resources, TypeUrl::Route);
    let routes = &tables.values().next().unwrap()["virtualHosts"][0]["routes"];
    let mut routes = routes.as_array().unwrap().iter();
    let closed = routes.find(|route| route["match"]["pathSeparatedPrefix"] == "/0");
    assert_eq!(closed.unwrap()["match"]["queryParameters"][0]["name"], "a");
}

#[test]
fn namespace_whose_copies_exceed_their_budget_is_closed_on_that_host() {
    let mut zone = Zone::new();
    // Each of the 64 protected matches needs a copy of the large match, which takes 500 KiB.
    let small = json!({"path": {"type": "RegularExpression", "value": r".*\.php"}});
    let mut large = small.clone();
    large["headers"] =
        json!([{"type": "RegularExpression", "name": "id", "value": "[a-z]{1000}[0-9]{1000}"}]);
    let rival =
        |path: &Value| json!([{"matches": [path], "backendRefs": [{"name": "app0", "port": 80}]}]);
    for (namespace, hostname, path) in [
        ("shop", "a.com", &large),
        ("bank", "b.com", &small),
        ("infra", "c.com", &large),
    ] {
        zone.put_route(&format!("app.{namespace}"), hostname, &json!([rule("", 1)]));
        zone.put_policy(
            "AuthorizationPolicy",
            namespace,
            json!({"sourceIPs": {"allow": ["192.0.2.0/24"]}}),
        );
        zone.put_route(&format!("rival.{namespace}"), hostname, &rival(path));
    }
    let rendered = zone.render();
    let errors = problem_lines(&rendered.errors);
    assert_eq!(errors.len(), 2, "{errors:#?}");
    assert!(
        errors
            .iter()
            .all(|line| line.contains("on host a.com") && line.contains("budget-regex")),
        "{errors:#?}"
    );
    let tables = resources_as_json(&rendered.resources, TypeUrl::Route);
    let hosts = tables.values().next().unwrap()["virtualHosts"]
        .as_array()
        .unwrap();
    for (domain, forwarded) in [("a.com", 0), ("b.com", 129), ("c.com", 129)] {
        let host = hosts
            .iter()
            .find(|host| host["domains"][0] == domain)
            .unwrap();
        let routes = host["routes"].as_array().unwrap().iter();
        assert_eq!(
            routes.filter(|route| !route["route"].is_null()).count(),
            forwarded,
            "{domain}"
        );
    }

    zone.put(&GATEWAY.replace("spec:", "labels: {torii.io/budget-regex: 256Mi}\nspec:"));
    assert_eq!(problem_lines(&zone.render().errors), [""; 0]);
    zone.put(GATEWAY);
    zone.put_route("rival.shop", "a.com", &rival(&small));
    assert_eq!(problem_lines(&zone.render().errors), [""; 0]);
}
