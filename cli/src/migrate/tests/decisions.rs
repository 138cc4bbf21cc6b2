//! Compares handwritten config dumps in Kuma's style with what Torii renders.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use crate::migrate::decisions::{Effect, EnvoyConfig, compare, compare_renamed};
use crate::migrate::installation::{Installation, renamed};
use crate::migrate::options::ZoneRename;
use crate::migrate::source::{KumaDocument, parse_export};

const KUMA: &str = "\
{type: Zone, name: east}
---
{type: Dataplane, mesh: default, name: api-4w8c2xd5b7fz9v64, labels: {kuma.io/display-name: api, kuma.io/zone: east},
 networking: {address: 10.0.0.1, inbound: [{port: 80, servicePort: 81, tags: {kuma.io/service: api, kuma.io/protocol: http}}]}}";

const TORII: &str = "\
{type: Mesh, name: default, mtls: {enabledBackend: ca, backends: [{name: ca, type: builtin}]}}
---
{type: MeshTrafficPermission, mesh: default, name: api, labels: {kuma.io/origin: zone, kuma.io/zone: east},
 spec: {targetRef: {kind: Mesh}, from: [
  {targetRef: {kind: Mesh}, default: {action: Allow}},
  {targetRef: {kind: MeshSubset, tags: {kuma.io/service: web, kuma.io/zone: west}}, default: {action: Deny}}]}}";

const MANAGER: &str =
    "/configs/0/dynamic_listeners/0/active_state/listener/filter_chains/0/filters/0/typed_config";

fn http_filter(package: &str, mut config: Value) -> Value {
    config["@type"] = json!(format!(
        "type.googleapis.com/envoy.extensions.filters.http.{package}.v3.Config"
    ));
    json!({"name": package, "typed_config": config})
}

/// The configuration of `api`. Its rule has the same meaning as Torii's, in another form.
fn dump() -> Value {
    let not = |uri: &str| json!({"not_id": {"authenticated": {"principal_name": {"exact": uri}}}});
    let principals = [not("spiffe://default/web"), not("kuma://kuma.io/zone/west")];
    let policy = json!({"permissions": [{"any": true}], "principals": principals});
    let socket = |port: u16| json!({"socket_address": {"address": "10.0.0.1", "port_value": port}});
    let route = json!({"match": {"prefix": "/"}, "route": {"cluster": "app", "timeout": "0s"}});
    let manager = json!({
        "@type": "type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager",
        "route_config": {"virtual_hosts": [{"domains": ["*"], "routes": [route]}]},
        "http_filters": [http_filter("rbac", json!({"rules": {"policies": {"p": policy}}})), http_filter("router", json!({}))],
    });
    let names =
        json!({"match_typed_subject_alt_names": [{"matcher": {"prefix": "spiffe://default/"}}]});
    let tls = json!({"require_client_certificate": true, "common_tls_context": {"validation_context": names}});
    let chain =
        json!({"filters": [{"typed_config": manager}], "transport_socket": {"typed_config": tls}});
    let listener = json!({"address": socket(80), "filter_chains": [chain]});
    let endpoints =
        json!({"endpoints": [{"lb_endpoints": [{"endpoint": {"address": socket(81)}}]}]});
    json!({"configs": [
        {"dynamic_listeners": [{"name": "inbound:10.0.0.1:80", "active_state": {"listener": listener}}]},
        {"dynamic_active_clusters": [{"cluster": {"name": "app", "load_assignment": endpoints}}]},
    ]})
}

/// Returns the dump with another value at `pointer` in its HTTP connection manager.
fn dump_with(pointer: &str, value: Value) -> Value {
    let mut dump = dump();
    *dump.pointer_mut(&format!("{MANAGER}{pointer}")).unwrap() = value;
    dump
}

fn parse(text: &str) -> Vec<KumaDocument> {
    parse_export("", text, "kuma-system").unwrap()
}

/// Returns what Torii would send to `api`.
fn render(torii: &[KumaDocument]) -> (Installation, EnvoyConfig) {
    let zones = BTreeMap::from([("east".to_owned(), "east".to_owned())]);
    let installation = Installation::new(&parse(KUMA), torii, &zones).unwrap();
    let index = torii_offline::index_resources(installation.resources_in("east"), "east");
    let config = EnvoyConfig::render(&index, &installation.proxies["east"][0].id, "east");
    (installation, config.unwrap())
}

fn blocking(dump: &Value, torii: &str) -> Result<Vec<String>, String> {
    let (installation, torii) = render(&parse(torii));
    let kuma = EnvoyConfig::from_dump(dump, "east")?;
    let found = compare(&kuma, &torii, &installation.clients, None, false)?;
    assert!(!format!("{found:?}").contains("hunter2"), "{found:?}");
    let found = found
        .into_iter()
        .filter(|found| found.effect != Effect::Harmless);
    Ok(found.map(|found| found.difference).collect())
}

#[test]
fn new_name_weakens_a_deny_in_another_zone_until_that_is_extended() {
    let rename = ZoneRename {
        old: "west",
        new: "west-2",
    };
    let effects = |torii: &str| -> Vec<_> {
        let torii = parse(torii);
        let ((installation, before), (_, after)) =
            (render(&torii), render(&renamed(&torii, rename)));
        let found = compare_renamed(&before, &after, &installation.clients, rename, false);
        let found = found.unwrap().into_iter();
        found
            .map(|found| (found.effect, found.difference))
            .collect()
    };
    let expected = "with west as west-2, now allows default/web (kuma.io/zone/west)";
    assert_eq!(effects(TORII), [(Effect::Weakens, expected.to_owned())]);
    let deny = "Deny}}, {targetRef: {kind: MeshSubset, tags: {kuma.io/service: web, kuma.io/zone: west-2}}, default: {action: Deny}}";
    assert_eq!(effects(&TORII.replace("Deny}}", deny)), []);
}

#[test]
fn same_rule_in_another_form_is_equal() {
    assert_eq!(blocking(&dump(), TORII), Ok(Vec::new()));
}

#[test]
fn changed_permissions_and_mtls_are_blocking() {
    for (from, to, expected) in [
        // No such client is running.
        (
            "Deny",
            "Allow",
            "now allows default/web (kuma.io/zone/west)",
        ),
        (", kuma.io/zone: west", "", "now denies default/web"),
        // The policy belongs to another zone.
        ("zone: east", "zone: north", "now denies default/api"),
        (
            "type: builtin",
            "type: builtin, mode: PERMISSIVE",
            "from none (needs TLS) to 10.0.0.1:81",
        ),
        ("enabledBackend: ca, ", "", "TLS disappears"),
    ] {
        let found = blocking(&dump(), &TORII.replace(from, to)).unwrap();
        assert!(
            found.iter().any(|row| row.contains(expected)),
            "{expected}: {found:?}"
        );
    }
}

#[test]
fn lost_filter_is_named_without_its_settings() {
    let lua = http_filter("lua", json!({"inline_code": "hunter2"}));
    let found = blocking(&dump_with("/http_filters/1", lua), TORII);
    assert_eq!(found.unwrap(), ["filter lua disappears"]);
}

#[test]
fn lost_route_is_named_without_its_header_values() {
    let header = json!({"name": "key", "string_match": {"exact": "hunter2"}});
    let routes = json!([
        {"match": {"safe_regex": {"regex": "/a/[0-9]+"}, "headers": [header]}, "direct_response": {"status": 403}},
        {"match": {"prefix": "/"}, "route": {"cluster": "app"}},
    ]);
    let found = blocking(
        &dump_with("/route_config/virtual_hosts/0/routes", routes),
        TORII,
    );
    assert_eq!(
        found.unwrap(),
        ["backend changes from none (status 403) to 10.0.0.1:81"]
    );
}

#[test]
fn first_match_of_an_rbac_matcher_decides() {
    let entry = |prefix: &str, action: &str| {
        let input = json!({"typed_config": {"@type": "ssl.v3.UriSanInput"}});
        json!({
            "predicate": {"single_predicate": {"input": input, "value_match": {"prefix": prefix}}},
            "on_match": {"action": {"typed_config": {"action": action}}},
        })
    };
    let matchers = [
        entry("spiffe://default/api", "DENY"),
        entry("spiffe://default/", "ALLOW"),
    ];
    let filter = http_filter(
        "rbac",
        json!({"matcher": {"matcher_list": {"matchers": matchers}}}),
    );
    let found = blocking(
        &dump_with("/http_filters/0", filter),
        &TORII.replace("Deny", "Allow"),
    );
    assert_eq!(
        found.unwrap(),
        ["now allows default/api, default/api (kuma.io/zone/west)"]
    );
}

#[test]
fn what_cannot_be_evaluated_is_never_equal() {
    let principal = "/http_filters/0/typed_config/rules/policies/p/principals/1";
    let matcher = "/route_config/virtual_hosts/0/routes/0/match";
    for (dump, reason) in [
        (
            dump_with(principal, json!({"remote_ip": {}})),
            "RBAC: cannot evaluate the condition remoteIp",
        ),
        (
            dump_with(matcher, json!({"prefix": "/", "runtime_fraction": {}})),
            "runtimeFraction",
        ),
        (
            json!({"configs": [{"dynamic_listeners": [{"name": "a"}]}]}),
            "not activated",
        ),
        (json!({}), "no listeners"),
    ] {
        let error = blocking(&dump, TORII).unwrap_err();
        assert!(error.contains(reason), "{error}");
    }
}
