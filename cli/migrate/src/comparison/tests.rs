use std::collections::BTreeMap;
use std::fs;

use serde_json::json;
use torii_index::ProxyId;
use torii_pipeline::{ConfigDocument, RedactionMode};
use torii_render::{DEFAULT_SYSTEM_CA, DataplaneFeatures};
use torii_resource::format::universal;

use super::*;
use crate::installation::{Installation, renamed};
use crate::source::{KumaDocument, parse_export};

/// A single zone, which does not label its egress.
const PROXIES: &str = "\
{type: Dataplane, mesh: default, name: api, labels: {kuma.io/zone: east}, networking: {address: 10.0.0.1,
  transparentProxying: {redirectPortInbound: 15006, redirectPortOutbound: 15001},
  inbound: [{port: 80, servicePort: 81, tags: {kuma.io/service: api, kuma.io/protocol: http}}]}}
---
{type: Dataplane, mesh: default, name: edge, labels: {kuma.io/zone: east},
  networking: {address: 10.0.0.2, gateway: {type: BUILTIN, tags: {kuma.io/service: edge}}}}
---
{type: ZoneEgress, name: egress, networking: {address: 10.0.0.3, port: 10002}}";
const RESOURCES: &str = include_str!("tests.yaml");

fn parse(text: &str) -> Vec<KumaDocument> {
    parse_export("", text, "kuma-system").unwrap()
}

fn features() -> DataplaneFeatures {
    let metadata = json!({"dataplane.dns.port": "15053", "systemCaPath": DEFAULT_SYSTEM_CA});
    let node = json!({"id": "default.api", "metadata": metadata, "field_of_newer_envoy": 1});
    agent_features(&json!({"configs": [{"bootstrap": {"node": node}}]})).unwrap()
}

/// What Torii renders for one proxy.
struct Rendering {
    id: ProxyId,
    peers: Peers,
    document: Value,
    config: EnvoyConfig,
}

impl Rendering {
    fn new(name: &str, resources: &[KumaDocument]) -> Self {
        let installation = Installation::new(&parse(PROXIES), resources, &BTreeMap::new()).unwrap();
        let index = torii_offline::index_resources(installation.resources_in("east"), "east");
        let proxies = &installation.proxies["east"];
        let id = proxies
            .iter()
            .find(|proxy| proxy.id.name == name)
            .unwrap()
            .id
            .clone();
        let rendered = torii_offline::render_proxy(&index, &id, Some(&features())).unwrap();
        let mut document =
            ConfigDocument::from_snapshot(&rendered.snapshot, RedactionMode::Shown).unwrap();
        document.inline_slots();
        Self {
            config: EnvoyConfig::render(&index, &id, "east", Some(&features())).unwrap(),
            document: json!(document),
            peers: installation.peers,
            id,
        }
    }

    /// Lists how this differs from an Envoy that has the resources in `document`.
    fn blocking(&self, document: &Value) -> Vec<String> {
        let kuma = EnvoyConfig::from_dump(&dump(document), &self.id, "east").unwrap();
        lines(
            &compare(&kuma, &self.config, &self.peers, None)
                .unwrap()
                .blocking,
        )
    }
}

fn lines(found: &[Difference]) -> Vec<String> {
    assert!(!format!("{found:?}").contains("hunter2"), "{found:?}");
    found
        .iter()
        .map(|row| format!("{}: {} {}", row.place, row.field, row.change))
        .collect()
}

fn dump(document: &Value) -> Value {
    let list = |section: &str, wrap: fn(&str, Value) -> Value| -> Value {
        json::entries(&document[section])
            .map(|(name, resource)| wrap(name, resource.clone()))
            .collect()
    };
    let endpoints = list("endpoints", |name, mut assignment| {
        assignment["cluster_name"] = json!(name);
        json!({"endpoint_config": assignment})
    });
    let listeners = list(
        "listeners",
        |name, listener| json!({"name": name, "active_state": {"listener": listener}}),
    );
    json!({"configs": [{
        "dynamic_listeners": listeners,
        "dynamic_endpoint_configs": endpoints,
        "dynamic_route_configs": list("routes", |_, table| json!({"route_config": table})),
        "dynamic_active_clusters": list("clusters", |_, cluster| json!({"cluster": cluster})),
        "dynamic_active_secrets": list("secrets", |_, secret| json!({"secret": secret})),
    }]})
}

#[track_caller]
fn assert_has(found: &[String], expected: &str) {
    assert!(
        found.iter().any(|row| row.contains(expected)),
        "{expected}: {found:#?}"
    );
}

/// The gateway has an RBAC filter on addresses, which cannot be evaluated.
#[test]
fn equal_configurations_have_no_difference() {
    for name in ["api", "edge", "egress"] {
        let torii = Rendering::new(name, &parse(RESOURCES));
        assert_eq!(torii.blocking(&torii.document), [""; 0], "{name}");
    }
}

#[test]
fn added_listener_of_egress_blocks_only_if_it_serves_something() {
    let resources = parse(&RESOURCES.replace("mtls:", "routing: {zoneEgress: true}\nmtls:"));
    let without_listeners = |resources: &[KumaDocument]| {
        let torii = Rendering::new("egress", resources);
        let mut kuma = torii.document.clone();
        kuma["listeners"] = json!({"kuma:envoy:admin": {"name": "kuma:envoy:admin"}});
        torii.blocking(&kuma)
    };
    assert_eq!(without_listeners(&resources[..1]), [""; 0]);
    assert_has(&without_listeners(&resources), "listener is added");
}

#[test]
fn changes_to_imported_copy_block() {
    for (proxy, from, to, expected) in [
        (
            "api",
            "Deny",
            "Allow",
            "now allows default/web (kuma.io/zone/west)",
        ),
        ("api", ", kuma.io/zone: west", "", "now denies default/web"),
        (
            "api",
            "type: builtin",
            "type: builtin, mode: PERMISSIVE",
            "chain is added",
        ),
        (
            "api",
            "enabledBackend: ca, ",
            "",
            "chain.transportSocket disappears",
        ),
        (
            "api",
            "skipHostnameVerification: false",
            "skipHostnameVerification: true",
            "matchTypedSubjectAltNames disappears",
        ),
        (
            "edge",
            "10.9.0.7",
            "10.9.0.8",
            "cluster.endpoints.10.9.0.8:9000 is added",
        ),
        (
            "edge",
            "prefixLen: 24",
            "prefixLen: 8",
            "prefixLen changes from 24 to 8",
        ),
        ("edge", "AddFirst", "AddLast", "order changes"),
        (
            "edge",
            "hunter2",
            "other",
            "route /a +key: route disappears",
        ),
        (
            "edge",
            "connectionTimeout: 7s, ",
            "",
            "connectTimeout changes from 7s to 2s",
        ),
    ] {
        let kuma = Rendering::new(proxy, &parse(RESOURCES));
        let torii = Rendering::new(proxy, &parse(&RESOURCES.replacen(from, to, 1)));
        assert_has(&torii.blocking(&kuma.document), expected);
    }
}

#[test]
fn what_only_kuma_has_blocks() {
    let torii = Rendering::new("api", &parse(RESOURCES));
    for (from, to, expected) in [
        (
            r#""forwardClientCertDetails""#,
            r#""path_with_escaped_slashes_action":"REJECT_REQUEST","forwardClientCertDetails""#,
            "http.pathWithEscapedSlashesAction changes from REJECT_REQUEST to unset",
        ),
        (
            r#""domains""#,
            r#""future":"hunter2","domains""#,
            "route.host disappears",
        ),
        (
            r#""connectTimeout""#,
            r#""future":{},"connectTimeout""#,
            "cluster.future disappears",
        ),
        ("api.mesh", "api.corp", "hostname api.corp"),
    ] {
        let kuma = serde_json::from_str(&torii.document.to_string().replace(from, to)).unwrap();
        assert_has(&torii.blocking(&kuma), expected);
    }
    let mut kuma = torii.document.clone();
    kuma["secrets"]["mesh_ca:secret:default"]["validationContext"]["trustedCa"] =
        json!({"inline_string": "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----"});
    assert_has(&torii.blocking(&kuma), "trustedCa changes");
}

/// Torii applies the patch, but removes the header before Envoy reads it.
#[test]
fn removal_of_forwarded_headers_blocks_only_if_gateway_reads_them() {
    for (hops, count) in [("value: 0}", 0), ("value: 1}", 1)] {
        let torii = Rendering::new("edge", &parse(&RESOURCES.replace("value: 0}", hops)));
        let mut kuma = torii.document.clone();
        let listeners = kuma["listeners"].as_object_mut().unwrap();
        let filter = &mut listeners.values_mut().next().unwrap()["filterChains"][0]["filters"][0];
        json::take(&mut filter["typedConfig"], "earlyHeaderMutationExtensions");
        assert_eq!(torii.blocking(&kuma).len(), count);
    }
}

#[test]
fn automatic_host_rewrite_counts_only_for_endpoints_with_hostnames() {
    let torii = Rendering::new("edge", &parse(RESOURCES));
    let rewriting = torii
        .document
        .to_string()
        .replace(r#""route":{"#, r#""route":{"autoHostRewrite":true,"#);
    assert_eq!(
        torii.blocking(&serde_json::from_str(&rewriting).unwrap()),
        [""; 0]
    );
    let named = rewriting.replace(r#""endpoint":{"#, r#""endpoint":{"hostname":"api.test","#);
    assert_has(
        &torii.blocking(&serde_json::from_str(&named).unwrap()),
        "autoHostRewrite changes",
    );
}

#[test]
fn same_permission_in_another_form_is_equal() {
    let torii = Rendering::new("api", &parse(RESOURCES));
    let not = |uri: &str| json!({"notId": {"authenticated": {"principalName": {"exact": uri}}}});
    let principals = [not("spiffe://default/web"), not("kuma://kuma.io/zone/west")];
    let mut kuma = torii.document.clone();
    let filter = &mut kuma["listeners"]["inbound:10.0.0.1:80"]["filterChains"][0]["filters"][0];
    let manager = &mut filter["typedConfig"];
    assert!(json::take(&mut manager["routeConfig"], "typedPerFilterConfig").is_object());
    manager["httpFilters"][0]["typedConfig"]["rules"] =
        json!({"policies": {"p": {"permissions": [{"any": true}], "principals": principals}}});
    assert_eq!(torii.blocking(&kuma), [""; 0]);
}

#[test]
fn server_name_with_zone_tag_is_optional_only_for_gateway() {
    let egress = Rendering::new("egress", &parse(RESOURCES));
    let config = |names: &[String]| {
        let chain =
            json!({"filterChainMatch": {"serverNames": names}, "filters": [{"name": "proxy"}]});
        let document = json!({"listeners": {"inbound": {"filterChains": [chain]}}});
        let mut config = EnvoyConfig::from_dump(&dump(&document), &egress.id, "east").unwrap();
        config.root.scopes.push(part::Scope::ZoneProxy);
        config
    };
    for (service, count) in [("edge", 0), ("api", 1)] {
        let names = ["", "kuma.io/zone=east,"].map(|tag| format!("{service}{{{tag}mesh=default}}"));
        let found = compare(&config(&names), &config(&names[..1]), &egress.peers, None).unwrap();
        assert_eq!(found.blocking.len(), count, "{service}");
    }
}

#[test]
fn new_name_weakens_deny_in_another_zone_until_that_is_extended() {
    let rename = ZoneRename {
        old: "west",
        new: "west-2",
    };
    let changes = |resources: &str| {
        let documents = parse(resources);
        let before = Rendering::new("api", &documents);
        let after = Rendering::new("api", &renamed(&documents, rename));
        lines(&compare_renamed(&before.config, &after.config, &before.peers, rename).unwrap())
    };
    assert_has(
        &changes(RESOURCES),
        "with west as west-2, now allows default/web (kuma.io/zone/west)",
    );
    let deny = "Deny}}, {targetRef: {kind: MeshSubset, tags: {kuma.io/service: web, kuma.io/zone: west-2}}, default: {action: Deny}}";
    assert_eq!(changes(&RESOURCES.replace("Deny}}", deny)), [""; 0]);
}

#[test]
fn incomplete_dump_is_never_equal() {
    let torii = Rendering::new("edge", &parse(RESOURCES));
    for section in ["listeners", "routes", "endpoints", "secrets"] {
        let mut kuma = torii.document.clone();
        json::take(&mut kuma, section);
        assert!(
            EnvoyConfig::from_dump(&dump(&kuma), &torii.id, "east").is_err(),
            "{section}"
        );
    }
}

#[test]
#[ignore = "needs Kuma recordings"]
fn golden_gateways_of_kuma_block_only_for_unverified_external_service() {
    let id = ProxyId {
        mesh: "default".to_owned(),
        name: "default".to_owned(),
    };
    let read_config = |document: &Value| EnvoyConfig::from_dump(&dump(document), &id, "").unwrap();
    let mut blocked = BTreeMap::new();
    for case in fs::read_dir(torii_testing::shared().join("golden/gateway/http")).unwrap() {
        let path = case.unwrap().path();
        let read = |file: &str| fs::read_to_string(path.join(file)).unwrap();
        let expected: Value = serde_saphyr::from_str(&read("expected.yaml")).unwrap();
        let kuma: Value = json::entries(&expected)
            .map(|(section, content)| (section.to_lowercase(), content["Resources"].clone()))
            .collect();
        let inputs = universal::parse(&read("inputs.yaml"), "inputs.yaml").unwrap();
        let snapshot = torii_offline::translate(&inputs, &id, None)
            .unwrap()
            .snapshot;
        let mut document = ConfigDocument::from_snapshot(&snapshot, RedactionMode::Shown).unwrap();
        document.inline_slots();
        let mut torii = read_config(&json!(document));
        torii.root.scopes.push(part::Scope::Gateway);
        let found = compare(&read_config(&kuma), &torii, &Peers::default(), None).unwrap();
        if !found.blocking.is_empty() {
            blocked.insert(path, lines(&found.blocking));
        }
    }
    assert_eq!(blocked.len(), 1, "{blocked:#?}");
    assert_has(&blocked.pop_first().unwrap().1, "commonTlsContext is added");
}

/// A pattern for any value would also hide the loss of what a policy has set.
#[test]
fn harmless_list_hides_no_other_value_of_kuma() {
    let mut unlimited = BTreeSet::new();
    for rule in harmless::rules().unwrap() {
        for (field, pairs) in &rule.fields {
            assert!(pairs.iter().all(|pair| pair.len() == 2), "{field}");
            assert!(
                field.contains('.') || pairs.iter().flatten().all(|value| value != "*"),
                "{field}"
            );
            if rule.scopes.is_empty() && pairs.iter().any(|pair| pair[0] == "*") {
                unlimited.insert(field.as_str());
            }
        }
    }
    let labels = [
        "*.requestHeaders.x-kuma-tags",
        "*.statPrefix",
        "cluster.altStatName",
        "listener.enableReusePort",
        "listener.metadata.filterMetadata.io.kuma.tags",
    ];
    assert_eq!(unlimited, labels.into());
}
