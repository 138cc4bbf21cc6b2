//! Writes: both versions of a resource, hostnames and secrets.

use super::{TEAMS, User, detail, http_route, role_for, route, with_teams};
use crate::fixture::Fixture;

fn mesh_gateway(name: &str, listener: &str) -> String {
    format!(
        "{{type: MeshGateway, mesh: default, name: {name}, selectors: [{{match: {{kuma.io/service: {name}}}}}], conf: {{listeners: [{{port: 8080, {listener}}}]}}}}"
    )
}

fn gateway_route(name: &str, gateway: &str, hostnames: &str) -> String {
    format!(
        "{{type: MeshGatewayRoute, mesh: default, name: {name}, selectors: [{{match: {{kuma.io/service: {gateway}}}}}], conf: {{http: {{hostnames: [{hostnames}], \
         rules: [{{matches: [{{path: {{match: PREFIX, value: /}}}}], backends: [{{destination: {{kuma.io/service: app}}}}]}}]}}}}}}"
    )
}

fn mesh_http_route(gateway: &str, hostnames: &str) -> String {
    format!(
        "{{type: MeshHTTPRoute, mesh: default, name: shop, spec: {{targetRef: {{kind: MeshGateway, name: {gateway}}}, to: [{{targetRef: {{kind: Mesh}}, hostnames: [{hostnames}], \
         rules: [{{matches: [{{path: {{type: PathPrefix, value: /}}}}], default: {{backendRefs: [{{kind: MeshService, name: app}}]}}}}]}}]}}}}"
    )
}

#[tokio::test]
async fn route_editor_cannot_take_other_hostname_in_any_kind_of_route() {
    let fixture = with_teams().await;
    let shop = User::new(&fixture, "sam", &["team-shop"]);
    let kinds: [&dyn Fn(&str) -> String; 5] = [
        &|hostnames| route("HTTPRoute", "a.shop", hostnames),
        &|hostnames| route("GRPCRoute", "a.shop", hostnames),
        &|hostnames| route("TLSRoute", "a.shop", hostnames),
        &|hostnames| gateway_route("a", "edge", hostnames),
        &|hostnames| mesh_http_route("edge", hostnames),
    ];
    let others = [
        "",
        "blog.example.com",
        "'*.example.com'",
        "'*'",
        "''",
        "shop.example.com, blog.example.com",
        "a.shop.example.com",
    ];
    for document in kinds {
        for hostnames in others {
            shop.is_denied(&document(hostnames)).await;
        }
        shop.applies(&document("shop.example.com")).await;
        shop.is_denied(&document("")).await;
    }
    // These take every hostname of a port, whatever else they say.
    for kind in ["TCPRoute", "UDPRoute"] {
        shop.is_denied(&route(kind, "a.shop", "shop.example.com"))
            .await;
    }
    let tcp = "{type: MeshGatewayRoute, mesh: default, name: t, selectors: [{match: {kuma.io/service: edge}}], conf: {tcp: {rules: [{backends: [{destination: {kuma.io/service: app}}]}]}}}";
    shop.is_denied(tcp).await;
    let for_sidecars = mesh_http_route("edge", "shop.example.com")
        .replace("kind: MeshGateway", "kind: MeshService");
    shop.is_denied(&for_sidecars).await;
}

#[tokio::test]
async fn route_cannot_affect_other_hosts_through_its_listener() {
    let fixture = with_teams().await;
    let admin = User::admin(&fixture);
    let shop = User::new(&fixture, "sam", &["team-shop"]);
    admin
        .applies(&mesh_gateway(
            "wild",
            "protocol: HTTP, hostname: '*.example.com'",
        ))
        .await;
    admin
        .applies(&mesh_gateway("plain", "protocol: HTTP"))
        .await;
    let reason = shop
        .is_denied(&gateway_route("a", "wild", "shop.example.com"))
        .await;
    assert!(reason.contains("wildcard listener"), "{reason}");
    shop.is_denied(&gateway_route("a", "'*'", "shop.example.com"))
        .await;
    shop.applies(&gateway_route("a", "plain", "shop.example.com"))
        .await;

    // A MeshHTTPRoute turns off the MeshGatewayRoutes of its listener.
    shop.applies(&mesh_http_route("plain", "shop.example.com"))
        .await;
    admin
        .applies(&gateway_route("blog", "plain", "blog.example.com"))
        .await;
    let reason = shop
        .is_denied(&mesh_http_route("plain", "shop.example.com"))
        .await;
    assert!(!reason.contains("blog"), "{reason}");
    shop.applies(&mesh_http_route("wild", "shop.example.com"))
        .await;

    // In the other order, the MeshGatewayRoute would be stored and never served.
    let theirs = mesh_http_route("plain", "blog.example.com").replace("name: shop", "name: blog");
    admin.applies(&theirs).await;
    let reason = shop
        .is_denied(&gateway_route("b", "plain", "shop.example.com"))
        .await;
    assert!(
        reason.contains("kind of route") && !reason.contains("blog"),
        "{reason}"
    );
    admin.applies(&theirs.replace("plain", "wild")).await;
    shop.applies(&gateway_route("b", "plain", "shop.example.com"))
        .await;
}

#[tokio::test]
async fn mesh_gateway_cannot_replace_that_of_other_hosts() {
    let fixture = with_teams().await;
    let rules = "[{access: [CREATE, UPDATE], types: [MeshGateway], hostnames: [shop.example.com]}]";
    let admin = User::admin(&fixture);
    let pat = User::new(&fixture, "pat", &[]);
    admin.applies(&role_for("pat", rules)).await;
    admin
        .applies(&mesh_gateway(
            "edge",
            "protocol: HTTP, hostname: blog.example.com",
        ))
        .await;
    let shop_gateway = mesh_gateway("shop", "protocol: HTTP, hostname: shop.example.com");
    pat.applies(&shop_gateway).await;
    pat.applies(&shop_gateway.replace("8080", "8081")).await;
    for selector in ["service: edge, kuma.io/zone: east", "service: '*'"] {
        let reason = pat
            .is_denied(&shop_gateway.replace("service: shop", selector))
            .await;
        assert!(!reason.contains("blog"), "{reason}");
    }
}

#[tokio::test]
async fn write_is_authorized_by_stored_and_new_version() {
    let fixture = with_teams().await;
    let blog = User::new(&fixture, "bo", &["team-blog"]);
    let shop = User::new(&fixture, "sam", &["team-shop"]);
    blog.applies(&http_route("www.blog", "www.blog.example.com"))
        .await;
    blog.is_denied(&http_route("www.shop", "blog.example.com"))
        .await;

    let reason = shop
        .is_denied(&http_route("www.blog", "shop.example.com"))
        .await;
    for part in [
        "user sam",
        "write HTTPRoute www.blog",
        "UPDATE",
        "hostname shop.example.com",
    ] {
        assert!(reason.contains(part), "{part}: {reason}");
    }
    assert!(!reason.contains("blog.example.com"), "{reason}");
    let [existing, missing] = ["www.blog", "nope.blog"].map(|name| format!("/httproutes/{name}"));
    let denied = shop.call("DELETE", &existing, None).await;
    assert_eq!(denied.status, 403);
    assert_eq!(
        detail(&denied).replace("www", "nope"),
        detail(&shop.call("DELETE", &missing, None).await)
    );

    // Each hostname may come from another binding.
    let both = User::new(&fixture, "max", &["team-blog", "team-shop"]);
    both.applies(&http_route(
        "both.blog",
        "blog.example.com, shop.example.com",
    ))
    .await;
    assert_eq!(blog.call("DELETE", &missing, None).await.status, 404);
    assert_eq!(blog.call("DELETE", &existing, None).await.status, 200);
}

#[tokio::test]
async fn batch_or_undo_with_one_forbidden_document_stores_nothing() {
    let fixture = with_teams().await;
    let blog = User::new(&fixture, "bo", &["team-blog"]);
    let blog_route = http_route("www.blog", "blog.example.com");
    let mixed = format!(
        "{blog_route}\n---\n{}",
        http_route("www.shop", "shop.example.com")
    );
    blog.is_denied(&mixed).await;
    blog.is_denied(&format!("{mixed}\n---\n{{type: Nope, name: a}}"))
        .await;

    let revision = User::admin(&fixture).applies(&mixed).await;
    let undo = async |revision: u64| {
        blog.call("POST", &format!("/torii/undo/{revision}"), None)
            .await
    };
    let denied = undo(revision).await;
    assert_eq!(denied.status, 403);
    assert!(!denied.text().contains("shop"), "{}", denied.text());
    let revision = blog
        .applies(&http_route("www.blog", "a.blog.example.com"))
        .await;
    assert_eq!(undo(revision).await.status, 200);

    let viewer = "{type: AccessRoleBinding, name: v, subjects: [{type: Group, name: team-blog}], roles: [viewer]}";
    User::admin(&fixture).applies(viewer).await;
    let revision = User::admin(&fixture)
        .applies(&http_route("new.shop", "shop.example.com"))
        .await;
    assert_eq!(undo(revision).await.status, 403);
    assert_eq!(fixture.revision(), revision);
}

#[tokio::test]
async fn reference_to_secret_requires_its_use() {
    let fixture = with_teams().await;
    let rules = "[{access: [CREATE, UPDATE], types: [MeshGateway, ExternalService, MeshExternalService, Gateway, ListenerSet, ReferenceGrant]}, \
                 {access: [USE], names: ['own-*']}]";
    User::admin(&fixture).applies(&role_for("pat", rules)).await;
    let pat = User::new(&fixture, "pat", &[]);
    let listener = "{name: a, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: SECRET, namespace: shop}]}}";
    let documents = [
        mesh_gateway("edge", "protocol: HTTPS, tls: {mode: TERMINATE, certificates: [{secret: SECRET}]}"),
        "{type: ExternalService, mesh: default, name: e, tags: {kuma.io/service: e}, networking: {address: 'a.com:443', tls: {enabled: true, caCert: {secret: own-ca}, clientCert: {secret: own-a}, clientKey: {secret: SECRET}}}}".to_owned(),
        "{type: MeshExternalService, mesh: default, name: e, spec: {match: {port: 80}, endpoints: [{address: a.com, port: 443}], tls: {enabled: true, verification: {clientCert: {secret: own-a}, clientKey: {secret: SECRET}}}}}".to_owned(),
        format!("{{type: Gateway, name: g.blog, spec: {{gatewayClassName: torii-global, listeners: [{listener}]}}}}"),
        format!("{{type: ListenerSet, name: g.blog, spec: {{parentRef: {{name: g}}, listeners: [{listener}]}}}}"),
        "{type: Gateway, name: h.blog, spec: {gatewayClassName: torii-global, listeners: [{name: a, port: 80, protocol: HTTP}], tls: {backend: {clientCertificateRef: {name: SECRET}}}}}".to_owned(),
        "{type: ReferenceGrant, name: g.shop, spec: {from: [{group: gateway.networking.k8s.io, kind: Gateway, namespace: blog}], to: [{group: '', kind: Secret, name: SECRET}]}}".to_owned(),
    ];
    for document in &documents {
        let reason = pat.is_denied(&document.replace("SECRET", "theirs")).await;
        assert!(
            reason.contains("access USE") && reason.contains("name theirs"),
            "{reason}"
        );
        pat.applies(&document.replace("SECRET", "own-key")).await;
    }
    pat.is_denied(&documents[6].replace(", name: SECRET", ""))
        .await;
    // A decoder can take a list for the fields of an object, in their order.
    let positional = documents[2].replace("{secret: SECRET}", "[theirs]");
    let rejected = pat.apply(&positional).await;
    assert_eq!(rejected.status, 400, "{}", rejected.text());
    let field = &rejected.json()["invalid_parameters"][0]["field"];
    assert_eq!(field, "spec.tls.verification.clientKey");
    assert_eq!(pat.get("/meshes/default/secrets/own-key").await.status, 403);
}

#[tokio::test]
async fn namespace_label_does_not_put_policy_into_namespace() {
    let fixture = with_teams().await;
    let rules = "[{access: [CREATE, UPDATE], types: [MeshTimeout, MeshMultiZoneService], namespaces: [blog]}]";
    User::admin(&fixture).applies(&role_for("pat", rules)).await;
    let pat = User::new(&fixture, "pat", &[]);
    let spec = "spec: {to: [{targetRef: {kind: Mesh}, default: {idleTimeout: 1s}}]}";
    for labels in [
        "",
        ", kuma.io/policy-role: system, kuma.io/display-name: t, kuma.io/env: kubernetes",
    ] {
        let labeled = format!(
            "{{type: MeshTimeout, mesh: default, name: t.blog, labels: {{k8s.kuma.io/namespace: blog{labels}}}, {spec}}}"
        );
        pat.is_denied(&labeled).await;
    }
    let object = |namespace: &str| {
        format!(
            "{{apiVersion: kuma.io/v1alpha1, kind: MeshTimeout, metadata: {{name: t, namespace: {namespace}}}, {spec}}}"
        )
    };
    pat.is_denied(&object("kuma-system")).await;
    pat.is_denied(&object("shop")).await;
    pat.applies(&object("blog")).await;
    // This kind claims a hostname that all namespaces share.
    let service = "{apiVersion: kuma.io/v1alpha1, kind: MeshMultiZoneService, metadata: {name: s, namespace: blog}, spec: {selector: {meshService: {matchLabels: {app: a}}}, ports: [{port: 80}]}}";
    pat.is_denied(service).await;
    pat.applies(&object("blog").replace("1s", "2s")).await;
}

/// These labels skip validation, and make a route older than the one that it competes with.
#[tokio::test]
async fn only_admin_sets_labels_of_kubernetes_metadata() {
    let fixture = with_teams().await;
    let admin = User::admin(&fixture);
    let blog = User::new(&fixture, "bo", &["team-blog"]);
    let labeled = |label: &str| {
        let labels = format!("{{labels: {{torii.io/{label}: '1'}}, ");
        http_route("www.blog", "blog.example.com").replacen('{', &labels, 1)
    };
    for label in ["generation", "created", "cluster", "registered"] {
        let reason = blog.is_denied(&labeled(label)).await;
        assert!(reason.contains(label), "{reason}");
    }
    admin.applies(&labeled("created")).await;
    blog.applies(&labeled("created").replace("app", "web"))
        .await;
    blog.is_denied(&labeled("created").replace("'1'", "'0'"))
        .await;
    admin.applies(&labeled("generation")).await;
    blog.is_denied(&labeled("generation")).await;
}

#[tokio::test]
async fn zone_decides_by_synced_bindings_and_cannot_write_them() {
    let global = with_teams().await;
    let zone = Fixture::zone().await;
    let rules = "[{access: [CREATE], types: [HTTPRoute], zones: [east]}]";
    User::admin(&global).applies(&role_for("eve", rules)).await;
    for kind in ["AccessRole", "AccessRoleBinding"] {
        for resource in global.api.store.view().list(kind) {
            zone.store((**resource).clone(), &[("kuma.io/origin", "global")])
                .await;
        }
    }
    let blog = User::new(&zone, "bo", &["team-blog"]);
    blog.applies(&http_route("www.blog", "blog.example.com"))
        .await;
    blog.is_denied(&http_route("www.blog", "shop.example.com"))
        .await;
    assert_eq!(blog.get("/meshes").await.status, 403);
    assert_eq!(User::admin(&zone).apply(TEAMS).await.status, 405);

    User::new(&zone, "eve", &[])
        .applies(&http_route("a.b", ""))
        .await;
    let labeled = http_route("a.b", "").replacen('{', "{labels: {kuma.io/zone: east}, ", 1);
    User::new(&global, "eve", &[]).is_denied(&labeled).await;
}

#[tokio::test]
async fn dry_run_is_rejected_where_it_is_not_supported() {
    let fixture = Fixture::global().await;
    let admin = User::admin(&fixture);
    let revision = fixture.revision();
    for (method, path, body) in [
        (
            "PUT",
            "/meshes/new?dryRun=true",
            Some(r#"{"type": "Mesh", "name": "new"}"#),
        ),
        ("DELETE", "/meshes/default?dryRun=All", None),
    ] {
        let response = admin.call(method, path, body).await;
        assert_eq!(response.status, 400, "{}", response.text());
        assert!(response.text().contains("PUT /torii/resources"));
    }
    assert_eq!(fixture.revision(), revision);
}
