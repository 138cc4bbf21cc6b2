//! What is different for the hosts of `torii run`: their files, and the ports that their gateways share.

use std::sync::Arc;

use serde_json::{Value, json};
use torii_api::{AdmissionHooks, PlannedWrite, Problem};
use torii_store::{Change, View};

use crate::batch::{PATH, apply_with};
use crate::fixture::{Fixture, request};

struct OneHost;

impl AdmissionHooks for OneHost {
    fn dependent_changes(&self, _write: &PlannedWrite<'_>) -> Result<Vec<Change>, Problem> {
        Ok(Vec::new())
    }

    fn host_zones(&self, _view: &View) -> Vec<String> {
        vec!["edge-1".to_owned()]
    }
}

fn object(kind: &str, name: &str, zones: &str, spec: &Value) -> String {
    let mut metadata = json!({"name": name, "namespace": "default"});
    if !zones.is_empty() {
        metadata["annotations"] = json!({"torii.io/zones": zones});
    }
    let version = "gateway.networking.k8s.io/v1";
    json!({"apiVersion": version, "kind": kind, "metadata": metadata, "spec": spec}).to_string()
}

fn listeners(port: u16) -> Value {
    json!([{"name": "http", "protocol": "HTTP", "port": port}])
}

#[tokio::test]
async fn two_gateways_cannot_get_one_port_of_a_host() {
    let fixture = Fixture::with_admission_hooks(Arc::new(OneHost)).await;
    let gateway = |name, port, zones| {
        let allowed = json!({"namespaces": {"from": "Same"}});
        let spec = json!({"gatewayClassName": "torii-global", "listeners": listeners(port), "allowedListeners": allowed});
        object("Gateway", name, zones, &spec)
    };
    let set = |parent, port| {
        let spec = json!({"parentRef": {"name": parent}, "listeners": listeners(port)});
        object("ListenerSet", "more", "", &spec)
    };
    for (document, status) in [
        ("{type: Mesh, name: default}".to_owned(), 200),
        (gateway("a", 80, ""), 200),
        (gateway("b", 80, ""), 409),
        (gateway("b", 80, "cluster"), 200),
        (gateway("b", 80, "cluster,edge-1"), 409),
        (gateway("b", 81, ""), 200),
        (set("b", 80), 409),
        (set("b", 82), 200),
        (gateway("a", 82, ""), 409),
        // It has no Gateway yet, and so takes no port.
        (set("c", 80), 200),
        (gateway("c", 83, ""), 409),
        (
            [gateway("a", 81, ""), gateway("b", 80, "")].join("\n---\n"),
            200,
        ),
    ] {
        let response = apply_with(&fixture, "", &document).await;
        assert_eq!(response.status, status, "{document}: {}", response.text());
    }
}

/// Each step is a writer, its documents with a version `+` or `-`, and the store and the differing names afterward.
#[tokio::test]
async fn files_write_only_what_has_changed_in_them() {
    let fixture = Fixture::global().await;
    apply_with(&fixture, "", "{type: Mesh, name: default}").await;
    for (writer, files, stored, differing) in [
        ("one", "a+ b+", "a+ b+", ""),
        ("api", "a-", "a- b+", ""),
        // A restart, and an edit of another document.
        ("one", "a+ b+", "a- b+", "a"),
        ("one", "a+ b-", "a- b-", "a"),
        // A new host has an old copy.
        ("two", "a+ b+", "a- b-", "a b"),
        ("two", "a- b-", "a- b-", ""),
        ("two", "a- b- c+", "a- b- c+", ""),
        // The files of one host do not prune those of another.
        ("one", "a- b+", "a- b+ c+", ""),
        ("two&overwrite=true", "a- b- c+", "a- b- c+", ""),
        // No document at all may be a failed checkout.
        ("two", "", "a- b- c+", "c"),
        ("two", "a- b-", "a- b-", ""),
        // Files that were gone for a moment overwrite no newer write, although another host describes them.
        ("two", "a+ b- c+", "a+ b- c+", ""),
        ("api", "a- c-", "a- b- c-", ""),
        ("two", "", "a- b- c-", "c"),
        ("two", "a+ b- c+", "a- b- c-", "a c"),
        ("two", "b-", "a- b- c-", "c"),
        ("two", "a+ b- c+", "a- b- c-", "a c"),
        ("two&overwrite=true", "a- b-", "a- b-", ""),
        // Files that have moved to another host are not pruned.
        ("two", "", "a- b-", ""),
        ("two", "d+", "a- b- d+", ""),
        // A resource returns with its file, although another host has the same hash.
        ("one", "a- b+ d+", "a- b- d+", "b"),
        ("two", "e+", "a- b- e+", ""),
        ("two", "d+ e+", "a- b- d+ e+", ""),
        // But not over a write from the meantime.
        ("two", "d+", "a- b- d+", ""),
        ("api", "e-", "a- b- d+ e-", ""),
        ("two", "d+ e+", "a- b- d+ e-", "e"),
        // Nor after a deletion through the API.
        ("delete", "e", "a- b- d+", ""),
        ("two", "d+", "a- b- d+", ""),
        ("two", "d+ e+", "a- b- d+", "e"),
        ("two&overwrite=true", "d+ e+", "a- b- d+ e+", ""),
        // Nor after one by the files of another host.
        ("one", "a- b+ e+", "a- b- d+ e+", "b"),
        ("one", "a- b+", "a- b- d+", "b"),
        ("two", "d+", "a- b- d+", ""),
        ("two", "d+ e+", "a- b- d+", "e"),
        ("three", "e+", "a- b- d+", "e"),
        // Nor after one that followed their own.
        ("api", "e-", "a- b- d+ e-", ""),
        ("delete", "e", "a- b- d+", ""),
        ("one", "a- b+ e+", "a- b- d+", "b e"),
        // A host's first version of another's document may be an old one.
        ("one", "a- b+ f-", "a- b- d+ f-", "b"),
        ("two", "d+ f+", "a- b- d+ f-", "f"),
        // A second overwrite with the same files is their write too.
        ("two&overwrite=true", "d+ f+", "a- b- d+ f+", ""),
        ("api", "f-", "a- b- d+ f-", ""),
        ("two&overwrite=true", "d+ f+", "a- b- d+ f+", ""),
        ("two", "d+", "a- b- d+", ""),
    ] {
        let documents = files.split_whitespace().map(|word| {
            let (name, version) = word.split_at(1);
            let timeout = if version == "+" { "1s" } else { "2s" };
            let all = json!([{"match": {"kuma.io/service": "*"}}]);
            json!({"type": "Timeout", "mesh": "default", "name": name, "sources": all, "destinations": all, "conf": {"connectTimeout": timeout}}).to_string()
        });
        let body = Vec::from_iter(documents).join("\n---\n");
        let query = match writer {
            "api" => String::new(),
            host => format!("?owner=files&prune=true&host={host}"),
        };
        let response = match writer {
            "delete" => {
                let path = format!("/meshes/default/timeouts/{files}");
                fixture.delete(&path).await
            }
            _ => apply_with(&fixture, &query, &body).await,
        };
        assert_eq!(
            response.status,
            200,
            "{writer} {files}: {}",
            response.text()
        );
        let describe = |list: &Value, with_state: bool| {
            let mut words = Vec::new();
            for item in list.as_array().into_iter().flatten() {
                let state = if item["conf"]["connectTimeout"] == "1s" {
                    "+"
                } else {
                    "-"
                };
                let state = if with_state { state } else { "" };
                words.push(format!("{}{state}", item["name"].as_str().unwrap()));
            }
            words.join(" ")
        };
        let found = (
            describe(
                &fixture.get("/meshes/default/timeouts").await.json()["items"],
                true,
            ),
            describe(&response.json()["differing"], false),
        );
        assert_eq!(
            (&*found.0, &*found.1),
            (stored, differing),
            "{writer} {files}"
        );
    }
}

/// Another host has taken a target from a policy that both have in their files.
#[tokio::test]
async fn route_is_not_written_without_a_policy_that_its_files_give_it() {
    let route = |name, port: u16| {
        let rule = json!({"name": "pay", "backendRefs": [{"name": name, "port": port}]});
        let spec = json!({"parentRefs": [{"name": "edge"}], "rules": [rule]});
        object("HTTPRoute", name, "", &spec)
    };
    let policy = |targets: Value| {
        let spec = json!({"targetRefs": targets, "sourceIPs": {"allow": ["192.0.2.1"]}});
        json!({"apiVersion": "torii.io/v1alpha1", "kind": "AuthorizationPolicy", "metadata": {"name": "office"}, "spec": spec}).to_string()
    };
    let cart = json!({"kind": "HTTPRoute", "name": "cart"});
    for (target, status_of_cart) in [
        (json!({"kind": "HTTPRoute", "name": "shop"}), 200),
        (
            json!({"kind": "HTTPRoute", "name": "shop", "sectionName": "pay"}),
            200,
        ),
        (json!({"kind": "Gateway", "name": "edge"}), 409),
    ] {
        let fixture = Fixture::global().await;
        apply_with(&fixture, "", "{type: Mesh, name: default}").await;
        let spec = json!({"gatewayClassName": "torii-global", "listeners": listeners(80)});
        let gateway = object("Gateway", "edge", "", &spec);
        let office = policy(json!([cart, target]));
        let send = async |host, shop: Option<u16>, cart, office: &str| {
            let mut documents = vec![gateway.clone(), route("cart", cart), office.to_owned()];
            documents.extend(shop.map(|port| route("shop", port)));
            let path = format!("{PATH}?owner=files&prune=true&host={host}");
            let headers = [
                ("content-type", "application/yaml"),
                ("torii-confirm", "office.default"),
            ];
            let body = documents.join("\n---\n");
            fixture
                .send(request("PUT", &path, Some(&body), &headers))
                .await
        };
        let narrow = policy(json!([cart]));
        for (host, shop, cart, office, status) in [
            ("one", Some(80), 80, &office, 200),
            ("two", Some(80), 80, &office, 200),
            ("one&overwrite=true", None, 80, &narrow, 200),
            ("two", Some(81), 80, &office, 409),
            ("two", Some(80), 81, &office, status_of_cart),
            ("two&overwrite=true", Some(81), 81, &office, 200),
        ] {
            let response = send(host, shop, cart, office).await;
            let text = response.text();
            assert_eq!(response.status, status, "{target} {host} {shop:?}: {text}");
            assert!(status == 200 || text.contains("AuthorizationPolicy office"));
        }
    }
}

/// Nothing is served while a route or its Gateway is missing, so admission sees no loss of protection.
#[tokio::test]
async fn files_delete_nothing_that_protects_requests() {
    let route = |name, filters: Value| {
        let rule = json!({
            "matches": [{"path": {"value": format!("/{name}")}}],
            "filters": filters,
            "backendRefs": [{"name": name, "port": 80}],
        });
        let spec = json!({"parentRefs": [{"name": "edge"}], "rules": [rule]});
        (name, object("HTTPRoute", name, "", &spec))
    };
    let policy = |kind, name, target: Option<(&str, &str)>, mut spec: Value| {
        if let Some((kind, name)) = target {
            spec["targetRefs"] = json!([{"kind": kind, "name": name}]);
        }
        let document = json!({"apiVersion": "torii.io/v1alpha1", "kind": kind, "metadata": {"name": name}, "spec": spec});
        (name, document.to_string())
    };
    let gateway = |name, port| {
        let spec = json!({"gatewayClassName": "torii-global", "listeners": listeners(port)});
        (name, object("Gateway", name, "", &spec))
    };
    let office = |name, target| {
        let spec = json!({"sourceIPs": {"allow": ["192.0.2.1"]}});
        policy("AuthorizationPolicy", name, target, spec)
    };
    let reference = json!({"group": "torii.io", "kind": "AuthorizationPolicy", "name": "filter"});
    let check = json!({"protocol": "HTTP", "backendRef": {"name": "auth", "port": 80}, "http": {}});
    let (edge, closed) = (("Gateway", "edge"), ("HTTPRoute", "closed"));
    let log = json!({"accessLog": {}});
    let response = json!({"directResponse": {"statusCode": 403}});
    let set = json!({"parentRef": {"name": "edge"}, "listeners": listeners(82)});
    let namespace = json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "team"}});
    let files = [
        ("more", object("ListenerSet", "more", "", &set)),
        ("team", namespace.to_string()),
        gateway("edge", 80),
        policy("ClientTrafficPolicy", "log", Some(edge), log),
        route("open", json!([])),
        route("shop", json!([])),
        office("of-shop", Some(("HTTPRoute", "shop"))),
        gateway("inner", 81),
        office("of-inner", Some(("Gateway", "inner"))),
        route(
            "cart",
            json!([{"type": "ExtensionRef", "extensionRef": reference}]),
        ),
        office("filter", None),
        route(
            "checked",
            json!([{"type": "ExternalAuth", "externalAuth": check}]),
        ),
        route("closed", json!([])),
        policy("HTTPRouteFilter", "denial", Some(closed), response),
    ];
    let fixture = Fixture::global().await;
    apply_with(&fixture, "", "{type: Mesh, name: default}").await;
    let send = async |query: &str, missing: &[&str]| {
        let mut documents = Vec::new();
        for (name, document) in &files {
            if !missing.contains(name) {
                documents.push(document.as_str());
            }
        }
        let query = format!("?owner=files&prune=true&host=one{query}");
        apply_with(&fixture, &query, &documents.join("\n---\n")).await
    };
    for (name, _) in &files {
        let response = send("", &[]).await;
        assert_eq!(response.status, 200, "{name}: {}", response.text());
        let response = send("", &["edge", name]).await;
        let text = response.text();
        let is_refused = text.contains(name) && text.contains("is no longer in the files, and");
        let protects = !["edge", "log", "open"].contains(name);
        assert_eq!(is_refused, protects, "{name}: {text}");
    }
    for (query, status) in [("", 409), ("&overwrite=true", 200), ("", 200)] {
        let response = send(query, &["shop", "of-shop"]).await;
        assert_eq!(response.status, status, "{}", response.text());
    }
}
