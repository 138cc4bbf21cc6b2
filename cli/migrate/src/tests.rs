//! Tests of import plans, derived requests and comparisons.

mod recorded;
mod requests;
mod zones;

use http::{HeaderMap, StatusCode};
use serde_json::{Value, json};
use torii_client::{BatchResponse, DocumentOutcome};
use torii_resource::{Mode, Outcome, ResourceKey};

use super::compare::{GatewayAnswer, compare};
use super::imported::{secret, secret_data};
use super::options::{ImportOptions, StoredResources};
use super::plan::ImportPlan;
use super::source::parse_export;
use super::{access_log, items, losses, text};

const MESH: &str = "{type: Mesh, name: default}";
const ZONES: &str = "{type: Zone, name: east}\n---\n{type: Zone, name: west}";
const GATEWAY: &str = "{type: MeshGateway, mesh: default, name: edge, selectors: [{match: {kuma.io/service: edge}}], \
    conf: {listeners: [{port: 8080, protocol: HTTP, hostname: '*.example.com'}]}}";
const TIMEOUT_SPEC: &str =
    "spec: {targetRef: {kind: Mesh}, to: [{targetRef: {kind: Mesh}, default: {idleTimeout: 1s}}]}";

struct Imported {
    batch: Vec<Value>,
    /// `Status Kind name: detail`
    rows: Vec<String>,
    table: String,
}

impl Imported {
    fn names(&self) -> Vec<&str> {
        self.batch.iter().map(|item| text(&item["name"])).collect()
    }

    fn find(&self, name: &str) -> &Value {
        self.batch.iter().find(|item| item["name"] == name).unwrap()
    }

    fn has(&self, start: &str, detail: &str) -> bool {
        self.rows
            .iter()
            .any(|row| row.starts_with(start) && row.contains(detail))
    }

    #[track_caller]
    fn assert_row(&self, start: &str, detail: &str) {
        assert!(self.has(start, detail), "{start}: {:#?}", self.rows);
    }
}

fn import_into(mode: Mode, documents: &[&str], stored: &StoredResources) -> Imported {
    import_with_current(mode, documents, stored, None)
}

/// `current` is what Torii's global control plane has.
fn import_with_current(
    mode: Mode,
    documents: &[&str],
    stored: &StoredResources,
    current: Option<&[&str]>,
) -> Imported {
    let parse = |documents: &[&str]| {
        parse_export("e.yaml", &documents.join("\n---\n"), "kuma-system").unwrap()
    };
    let documents = parse(documents);
    let current = current.map(parse);
    let options = ImportOptions {
        mode,
        kuma_zone: Some("east".to_owned()),
        meshes: Vec::new(),
        system_namespace: "kuma-system".to_owned(),
        include_dataplanes: false,
        is_takeover: false,
        is_export: true,
    };
    let plan = ImportPlan::new(&documents, stored, &options);
    let batch: Value = serde_json::from_str(plan.batch().as_deref().unwrap_or("{}")).unwrap();
    let batch = items(&batch["items"]).to_vec();
    let created = DocumentOutcome {
        kind: String::new(),
        mesh: String::new(),
        name: String::new(),
        outcome: Outcome::Created,
        before: None,
        after: None,
    };
    let preview = BatchResponse {
        outcomes: vec![created; batch.len()],
        ..BatchResponse::default()
    };
    let report = plan.into_report(&preview, current.as_deref());
    let table = report.render(false);
    let rows = report
        .rows()
        .flat_map(|row| {
            row.names
                .iter()
                .map(move |name| format!("{:?} {} {name}: {}", row.status, row.kind, row.detail))
        })
        .collect();
    Imported { batch, rows, table }
}

fn import(documents: &[&str]) -> Imported {
    import_into(Mode::Global, documents, &StoredResources::new())
}

fn timeout(name: &str, labels: &str) -> String {
    format!(
        "{{type: MeshTimeout, mesh: default, name: {name}, labels: {{{labels}}}, {TIMEOUT_SPEC}}}"
    )
}

fn permission(name: &str, client: &str, action: &str) -> String {
    format!(
        "{{type: MeshTrafficPermission, mesh: default, name: {name}, \
         spec: {{from: [{{targetRef: {client}, default: {{action: {action}}}}}]}}}}"
    )
}

#[test]
fn single_zone_resources_move_to_global_without_zone_labels() {
    let labels = "kuma.io/origin: zone, kuma.io/zone: default, kuma.io/env: universal, team: a";
    let imported = import(&[MESH, &timeout("slow", labels)]);
    assert_eq!(imported.find("slow")["labels"], json!({"team": "a"}));
    let skipped = &imported.find("default")["skipCreatingInitialPolicies"];
    assert_eq!(*skipped, json!(["*"]));
}

#[test]
fn zone_policy_goes_only_to_its_zone_under_its_own_name() {
    // As the federation profiles print them: without the origin label.
    let copy = |zone| {
        let labels = format!("kuma.io/display-name: {zone}-own, kuma.io/zone: {zone}");
        timeout(&format!("{zone}-own-2b4c5d6f7v8w9x2z"), &labels)
    };
    let documents = [copy("east"), copy("west"), timeout("shared", "")];
    let documents = documents.each_ref().map(String::as_str);
    let global = import(&documents);
    assert_eq!(global.names(), ["shared"]);
    global.assert_row("Skipped MeshTimeout default/west-own", "--zone west");
    let zone = Mode::Zone("east-2".to_owned());
    let zone = import_into(zone, &documents, &StoredResources::new());
    assert_eq!(zone.names(), ["east-own"]);
    assert_eq!(zone.batch[0]["labels"], json!({"kuma.io/origin": "zone"}));
}

#[test]
fn kubectl_list_is_read_unedited() {
    let list = format!(
        "apiVersion: v1\nkind: List\nitems:
- {{apiVersion: kuma.io/v1alpha1, kind: Mesh, metadata: {{name: shop, uid: a, resourceVersion: '7'}}}}
- {{apiVersion: kuma.io/v1alpha1, kind: MeshTimeout, {TIMEOUT_SPEC}, metadata: {{name: all, namespace: kuma-system,
    labels: {{kuma.io/mesh: shop, kuma.io/origin: zone}}}}}}
- {{apiVersion: kuma.io/v1alpha1, kind: MeshTimeout, {TIMEOUT_SPEC}, metadata: {{name: own, namespace: sales}}}}
- {{apiVersion: v1, kind: Secret, type: system.kuma.io/secret, data: {{value: YQ==}},
    metadata: {{name: cert, namespace: kuma-system, labels: {{kuma.io/mesh: shop}}}}}}
- {{apiVersion: v1, kind: Secret, type: Opaque, metadata: {{name: other, namespace: kuma-system}}}}
- {{apiVersion: kuma.io/v1alpha1, kind: DataplaneInsight, mesh: shop, metadata: {{name: a, namespace: sales}}}}
- {{apiVersion: gateway.networking.k8s.io/v1, kind: HTTPRoute, metadata: {{name: r, namespace: sales}}}}"
    );
    let imported = import(&[&list]);
    assert_eq!(imported.names(), ["shop", "cert", "all"]);
    assert_eq!(imported.find("cert")["mesh"], "shop");
    imported.assert_row("Skipped MeshTimeout default/own", "apply its manifest");
    imported.assert_row("Skipped HTTPRoute r", "Gateway API");
}

#[test]
fn copy_without_labels_is_not_made_global() {
    let object = |name| {
        let metadata = format!("{{name: {name}, creationTimestamp: '2026-01-01T00:00:00Z'}}");
        format!(
            "{{apiVersion: kuma.io/v1alpha1, kind: MeshTimeout, metadata: {metadata}, {TIMEOUT_SPEC}}}"
        )
    };
    let imported = import(&[&object("own-fc945x4f4v6728xw"), &object("shared")]);
    assert_eq!(imported.names(), ["shared"]);
    imported.assert_row("Skipped MeshTimeout default/own", "--format universal");
}

#[test]
fn shadow_permission_does_not_take_effect() {
    let shadow = permission("trial", "{kind: Mesh}", "Allow");
    let labeled = shadow.replace("spec:", "labels: {kuma.io/effect: shadow}, spec:");
    let labels = json!({"kuma.io/effect": "shadow"});
    assert_eq!(import(&[MESH, &labeled]).find("trial")["labels"], labels);

    // As a Universal Kuma exports it with --format kubernetes, beside documents of other forms.
    let unlabeled = shadow.replace(
        "type: MeshTrafficPermission, mesh: default, name: trial",
        "apiVersion: kuma.io/v1alpha1, kind: MeshTrafficPermission, metadata: {name: trial, \
         namespace: kuma-system, creationTimestamp: '2026-01-01T00:00:00Z', labels: {kuma.io/mesh: default}}",
    );
    let row = "Missing MeshTrafficPermission default/trial";
    import(&[MESH, &unlabeled]).assert_row(row, "--format universal");
}

#[test]
fn denial_by_labels_is_invalid() {
    let client = "{kind: MeshService, labels: {app: batch}}";
    let imported = import(&[
        &permission("deny", client, "Deny"),
        &permission("allow", client, "Allow"),
    ]);
    assert_eq!(imported.names(), ["allow"]);
    let row = "Invalid MeshTrafficPermission default/deny";
    imported.assert_row(row, "spec.from[0].targetRef.labels: would deny no client");
    imported.assert_row("Warning MeshTrafficPermission", "matches no client");
}

#[test]
fn computed_server_names_are_not_unknown_fields() {
    let imported = import(&[
        "{type: MeshMultiZoneService, mesh: default, name: shop, snis: [{port: 80, sni: sni.mzsvc.default.shop.80}], \
         spec: {selector: {meshService: {matchLabels: {a: b}}}, ports: [{port: 80}]}}",
    ]);
    assert_eq!(imported.names(), ["shop"]);
    assert!(!imported.has("Unknown", ""), "{:?}", imported.rows);
}

#[test]
fn misspelled_kind_is_invalid_and_similar_new_kind_is_kept() {
    let import_as = |kind: &str| {
        let deny = permission("p", "{kind: Mesh}", "Deny");
        import(&[&deny.replace("MeshTrafficPermission", kind)])
    };
    for kind in [
        "MeshTrafficPermision",
        "MeshTrafficPermissoin",
        "MeshTrafficPermissian",
        "meshtrafficpermission",
    ] {
        let row = format!("Invalid {kind}");
        import_as(kind).assert_row(&row, "did you mean MeshTrafficPermission?");
    }
    for kind in ["MeshUDPRoute", "MeshGRPCRoute"] {
        import_as(kind).assert_row(&format!("Unknown {kind}"), "unknown kind");
    }
}

#[test]
fn exact_spiffe_id_is_reported_because_it_can_widen_access() {
    let mesh = "{type: Mesh, name: default, mtls: {enabledBackend: ca, backends: [{name: ca, type: builtin}]}}";
    let exact = "{type: MeshTrafficPermission, mesh: default, name: p, spec: {rules: \
        [{default: {allow: [{spiffeID: {type: Exact, value: 'spiffe://default/web'}}]}}]}}";
    let differs = |policy: &str| import(&[mesh, policy]).has("Differs", "Exact spiffeID");
    assert!(differs(exact) && !differs(&exact.replace("Exact", "Prefix")));
}

#[test]
fn policies_of_single_zone_that_lists_itself_go_to_global() {
    let policy = timeout(
        "slow",
        "kuma.io/origin: zone, kuma.io/zone: default, kuma.io/env: universal",
    );
    let zone = "{type: Zone, name: default}";
    let documents = [zone, zone, MESH, &policy];
    assert!(import(&documents).find("slow")["labels"]["kuma.io/zone"].is_null());
    let mode = Mode::Zone("east".to_owned());
    assert!(
        import_into(mode, &documents, &StoredResources::new())
            .batch
            .is_empty()
    );
    assert!(!import(&[ZONES, MESH, &policy]).names().contains(&"slow"));
}

#[test]
fn losses_are_what_only_one_product_has_and_what_differs() {
    let parse = |documents: &[&str]| parse_export("", &documents.join("\n---\n"), "").unwrap();
    let [allow, deny, more] = [("allow", "Allow"), ("deny", "Deny"), ("more", "Allow")]
        .map(|(name, action)| permission(name, "{kind: Mesh}", action));
    let of_zone = timeout("own", "kuma.io/origin: zone, kuma.io/zone: east");
    let kuma = parse(&[ZONES, MESH, GATEWAY, &allow, &deny, &of_zone]);
    let losses = |torii: &[&str]| {
        let stored = parse(torii)
            .into_iter()
            .map(|document| (document.key, document.value));
        let changes = losses::find(&kuma, &stored.collect(), "").into_iter();
        changes
            .map(|change| format!("{:?} {}", change.effect, change.resource))
            .collect::<Vec<_>>()
    };
    let slow = timeout("slow", "");
    assert!(losses(&[MESH, GATEWAY, &allow, &deny, &slow]).is_empty());
    let shadow = deny.replace("spec:", "labels: {kuma.io/effect: shadow}, spec:");
    for replacement in [&slow, &shadow, &deny.replace("Deny", "Allow")] {
        assert_eq!(
            losses(&[MESH, GATEWAY, &allow, replacement]),
            ["Weakened MeshTrafficPermission default/deny"]
        );
    }
    let expected = [
        "Removed MeshGateway default/edge",
        "Weakened MeshTrafficPermission default/more",
    ];
    assert_eq!(losses(&[MESH, &allow, &deny, &more]), expected);
}

#[test]
fn policies_keep_their_order_of_creation() {
    let policy = |name, year| {
        format!(
            "{{type: TrafficLog, mesh: default, name: {name}, creationTime: '{year}-01-01T00:00:00Z', \
             sources: [{{match: {{kuma.io/service: '*'}}}}], destinations: [{{match: {{kuma.io/service: '*'}}}}]}}"
        )
    };
    let imported = import(&[&policy("a", 2025), &policy("b", 2023), &policy("c", 2024)]);
    assert_eq!(imported.names(), ["b", "c", "a"]);
}

#[test]
fn keys_and_revocations_of_both_products_are_kept() {
    let key = |name| ResourceKey::new("GlobalSecret", "", name);
    let names = ["user-token-signing-key-1", "user-token-revocations"];
    let stored = names.map(|name| (key(name), secret(&key(name), b"torii")));
    let documents = names.map(|name| secret(&key(name), b"kuma").to_string());
    let documents = documents.each_ref().map(String::as_str);
    let imported = import_into(Mode::Global, &documents, &stored.into());
    let data = |name| secret_data(imported.find(name));
    assert_eq!(data("user-token-signing-key-1"), b"kuma");
    assert_eq!(data("user-token-signing-key-1-replaced"), b"torii");
    assert_eq!(data("user-token-revocations"), b"kuma,torii");
}

#[test]
fn incomplete_export_is_reported() {
    let imported = import(&[
        "{type: Mesh, name: default, mtls: {enabledBackend: ca, backends: [{name: ca, type: builtin}]}}",
        "{type: MeshGatewayRoute, mesh: default, name: r, selectors: [{match: {kuma.io/service: edge}}], conf: {http: {rules: \
         [{matches: [{path: {match: PREFIX, value: /}}], backends: [{destination: {kuma.io/service: a}}]}]}}}",
    ]);
    for missing in [
        "Secret default/default.ca-builtin-key-ca",
        "Secret default/dataplane-token-signing-key-default-1",
        "GlobalSecret zone-token-signing-key-1",
        "MeshGateway default/*",
        "Mesh* default/*",
    ] {
        imported.assert_row(&format!("Missing {missing}"), "federation-with-policies");
    }
}

#[test]
fn invalid_mesh_is_named_and_takes_its_resources_along() {
    let mesh = "type: Mesh\nname: default\nmtls: {enabledBackend: none}";
    let imported = import(&[GATEWAY, mesh]);
    assert!(imported.batch.is_empty());
    imported.assert_row(
        "Invalid Mesh default",
        "e.yaml, line 3: mtls.enabledBackend",
    );
    imported.assert_row("Skipped MeshGateway", "its Mesh is invalid");
}

#[test]
fn unknown_kinds_and_fields_are_listed_and_kept() {
    let future = json!({"type": "MeshFuture", "mesh": "default", "name": "a", "spec": {"x": 1}});
    let imported = import(&[
        &future.to_string(),
        "{type: Mesh, name: default, quantum: true}",
        &timeout("slow", "").replace("idleTimeout", "quantum: 1, idleTimeout"),
    ]);
    imported.assert_row(
        "Unknown MeshFuture default/a",
        "GlobalSecret migrated.meshfuture-",
    );
    imported.assert_row("Unknown Mesh default", "quantum");
    imported.assert_row("Unknown MeshTimeout default/slow", "default.quantum");
    assert_eq!(
        imported.find("slow")["spec"]["to"][0]["default"]["quantum"],
        1
    );
    let mut archived = imported.batch.iter().map(secret_data);
    assert!(archived.any(|data| data == future.to_string().as_bytes()));
}

#[test]
fn differences_depend_on_the_rest_of_the_installation() {
    let route = "{type: MeshHTTPRoute, mesh: default, name: r, spec: {targetRef: {kind: Mesh}, to: [{targetRef: \
        {kind: MeshService, name: a}, rules: [{matches: [{path: {type: PathPrefix, value: /}}], default: {}}]}]}}";
    let differs = |documents: &[&str]| {
        let imported = import(documents);
        ["only to sidecars", "own zone"].map(|text| imported.has("Differs MeshHTTPRoute", text))
    };
    assert_eq!(differs(&[route]), [false, false]);
    assert_eq!(differs(&[route, GATEWAY]), [true, false]);
    assert_eq!(differs(&[route, ZONES]), [false, true]);
}

#[test]
fn access_log_gives_safe_requests_by_frequency() {
    let log = r#"[t] default "GET /kuma?a=1 HTTP/1.1" 200 - 0 5 1 1 "-" "curl" "-" "id" "k.test" "edge" "web" "10.0.0.1" "10.0.0.2:80"
[t] "HEAD /envoy HTTP/2" 200 - 0 5 1 1 "-" "curl" "id" "e.test" "10.0.0.2:80"
10.0.0.1 - - [t] "GET /nginx HTTP/1.1" 200 5 "-" "curl"
{"method": "OPTIONS", "path": "/json", "authority": "j.test"}
{"method": "OPTIONS", "path": "/json", "authority": "j.test"}
{"method": "POST", "path": "/pay"}
[t] "GET http://elsewhere.test/ HTTP/1.1" 400"#;
    let list = access_log::from_lines(log.lines().map(str::to_owned));
    let requests: Vec<_> = list.requests.iter().map(ToString::to_string).collect();
    let expected = [
        "OPTIONS j.test/json",
        "GET /nginx",
        "GET k.test/kuma?a=1",
        "HEAD e.test/envoy",
    ];
    assert_eq!(requests, expected);
    assert_eq!(list.not_covered.len(), 2);
}

#[test]
fn comparison_tells_differences_from_variation() {
    let answers = |bodies: &str| -> Vec<_> {
        let answer = |body: &str| match body {
            "closed" => GatewayAnswer::failed(body),
            _ => {
                let status = body.parse().unwrap_or(StatusCode::OK);
                GatewayAnswer::new(status, &HeaderMap::new(), body.as_bytes(), 80, &[])
            }
        };
        bodies.split(' ').map(answer).collect()
    };
    for (old, new, differing, varying) in [
        ("a b", "b a", "", ""),
        ("a a", "b b", "body", ""),
        ("a a", "a b", "body", ""),
        ("a b", "c c", "body", ""),
        ("a b", "c d", "", "body"),
        ("a b", "a 503", "status", ""),
        ("closed", "closed", "status", ""),
    ] {
        let found = compare(&answers(old), &answers(new));
        let parts: String = found
            .differences
            .into_iter()
            .map(|difference| difference.part)
            .collect();
        let found = (&*parts, &*found.varying.concat());
        assert_eq!(found, (differing, varying), "{old} / {new}");
    }
}
