use std::sync::Arc;

use axum::body::Body;
use axum::http::{Request, StatusCode};
use http_body_util::BodyExt as _;
use serde_json::Value;
use tokio::sync::{Notify, watch};
use tower::ServiceExt as _;

use torii_api::admin::audit::AuditPage;
use torii_api::inspect::proxy_query::ProxyQueries;
use torii_api::resources::system_change::{create, create_secret};
use torii_api::status::StatusEvaluator;
use torii_api::{Api, ServerInfo, router_with};
use torii_auth::token::{UserClaims, issue};
use torii_auth::{SigningKey, TokenFamily};
use torii_resource::format::universal;
use torii_resource::{Mode, Resource, Stamp};

use super::{ZoneRouteState, zone_routes};
use crate::api::proxy_query::ProxyQueryHandler;
use crate::kds_client::KdsClientStatus;
use crate::proxies::inventory::ProxyInventory;
use crate::storage::replica;
use crate::testing::TestZone;

struct Fixture {
    zone: TestZone,
    state: Arc<ZoneRouteState>,
    key: SigningKey,
}

impl Fixture {
    async fn new() -> Self {
        let zone = TestZone::synced().await;
        let key = SigningKey::generate().unwrap();
        let secret = create_secret(TokenFamily::User.signing_key(1), &key.to_pem().unwrap());
        zone.commit(vec![secret], None).await;
        zone.wait_for_engine().await;
        let admission = &zone.admission;
        let state = ZoneRouteState {
            audit_log: torii_audit::AuditLog::default(),
            queries: ProxyQueryHandler {
                traffic: crate::traffic::TrafficCounters::new("east", 10),
                zone: "east".into(),
                status_table: admission.status_table.clone(),
                engine: admission.engine.clone(),
                snapshots: admission.snapshots.clone(),
                endpoint_health: zone.endpoint_health.clone(),
                admin_streams: crate::proxies::admin_stream::AdminStreams::default(),
                planner: crate::api::plan::ZonePlanner::new(
                    "east",
                    zone.store.clone(),
                    admission.engine.clone(),
                    admission.snapshots.clone(),
                    crate::traffic::TrafficCounters::new("east", 10),
                ),
                access: Arc::default(),
            },
            store: zone.store.clone(),
            inventory: ProxyInventory::new(
                admission.engine.overlay.clone(),
                admission.engine.status(),
                admission.snapshots.clone(),
                admission.status_table.clone(),
                crate::pki::certificates::ProxyCertificates::new(torii_runtime::clock::now),
            ),
            gateway_api: crate::gateway_api::GatewayApiStatus::new(
                zone.store.clone(),
                admission.engine.clone(),
                admission.snapshots.clone(),
                admission.status_table.clone(),
            ),
            kds_status: Arc::new(watch::Sender::new(KdsClientStatus::default())),
            reconnect: Arc::new(Notify::new()),
            rejections: crate::proxies::rejections::RejectedProxies::default(),
            reconcile_status: torii_reconcile::ReconcileStatus::default(),
            ca_expiry: Vec::new(),
            certificates: watch::Sender::default().subscribe(),
            api_certificate: None,
            kuma_certificate: None,
        };
        Self {
            state: Arc::new(state),
            zone,
            key,
        }
    }

    async fn send(
        &self,
        method: &str,
        path: &str,
        user: Option<UserClaims>,
    ) -> (StatusCode, Value) {
        self.send_body((method, path), user, Body::empty()).await
    }

    async fn send_body(
        &self,
        (method, path): (&str, &str),
        user: Option<UserClaims>,
        body: Body,
    ) -> (StatusCode, Value) {
        let keys = self.zone.admission.keys.clone();
        let mode = Mode::Zone("east".to_owned());
        let api = Api::new(
            self.zone.store.clone(),
            mode,
            keys,
            ServerInfo::for_current_process("east"),
        );
        let mut request = Request::builder()
            .method(method)
            .uri(path)
            .header("host", "east");
        if let Some(user) = user {
            let hour = std::time::Duration::from_secs(3600);
            let now = torii_runtime::clock::now();
            let token = issue(&user, &self.key, 1, now, hour).unwrap();
            request = request.header("authorization", format!("Bearer {token}"));
        }
        let request = request.body(body).unwrap();
        let routes = zone_routes().with_extension(ProxyQueries::new(self.state.queries.clone()));
        let routes = routes.with_extension(StatusEvaluator::new(Arc::<ZoneRouteState>::clone(
            &self.state,
        )));
        let router = router_with(api, routes.with_extension(Arc::clone(&self.state)));
        let response = router.oneshot(request).await.unwrap();
        let status = response.status();
        let body = response.into_body().collect().await.unwrap().to_bytes();
        (status, serde_json::from_slice(&body).unwrap_or_default())
    }
}

#[tokio::test]
async fn status_reports_revision_and_sync_errors() {
    let fixture = Fixture::new().await;
    fixture.state.kds_status.send_modify(|status| {
        status.fence_reason = "another cluster".to_owned();
        status.error = "refused".to_owned();
    });
    let (status, document) = fixture
        .send("GET", "/torii/status", Some(UserClaims::admin()))
        .await;
    assert_eq!(status, 200);
    assert_eq!(
        (&document["epoch"], &document["clusterId"]),
        (&1.into(), &"cluster".into())
    );
    let zone = &document["zones"][0];
    assert_eq!(
        (&zone["revision"], &zone["connected"]),
        (&5.into(), &false.into())
    );
    assert_eq!(zone["fenceReason"], "another cluster");
    assert_eq!(zone["error"], "refused");
    fixture.zone.shutdown().await;
}

#[tokio::test]
async fn accept_global_is_persisted_and_triggers_reconnect() {
    let fixture = Fixture::new().await;
    let admin = || Some(UserClaims::admin());
    assert_eq!(
        fixture
            .send("POST", "/torii/accept-global", admin())
            .await
            .0,
        200
    );
    let (_, audit) = fixture.send("GET", "/torii/audit", admin()).await;
    let audit: AuditPage = serde_json::from_value(audit).unwrap();
    let accepted = audit.records.iter().find(|record| {
        record
            .changes
            .iter()
            .any(|change| change.key.kind.as_str() == "Global")
    });
    assert_eq!(accepted.unwrap().by, "user mesh-system:admin");
    assert!(
        replica::fence_state(&fixture.zone.store.view())
            .unwrap()
            .accepted_once
    );
    // The notification is stored for the next waiter.
    fixture.state.reconnect.notified().await;
    fixture.zone.shutdown().await;
}

#[tokio::test]
async fn accept_global_requires_admin() {
    let fixture = Fixture::new().await;
    let user = UserClaims {
        name: "jo".to_owned(),
        groups: Vec::new(),
    };
    for (user, expected) in [(None, 401), (Some(user), 403)] {
        let (status, _) = fixture.send("POST", "/torii/accept-global", user).await;
        assert_eq!(status, expected);
    }
    assert_eq!(fixture.send("GET", "/torii/status", None).await.0, 401);
    assert!(
        !replica::fence_state(&fixture.zone.store.view())
            .unwrap()
            .accepted_once
    );
    fixture.zone.shutdown().await;
}

/// Returns a gateway with a route to `/api`.
fn gateway() -> Vec<torii_store::Change> {
    let documents = [
        "{type: Dataplane, mesh: default, name: gw, networking: {address: 127.0.0.1, gateway: {type: BUILTIN, tags: \
         {kuma.io/service: gw}}}}",
        "{type: MeshGateway, mesh: default, name: edge, selectors: [{match: {kuma.io/service: gw}}], conf: {listeners: \
         [{port: 8080, protocol: HTTP}]}}",
        "{type: MeshGatewayRoute, mesh: default, name: api, selectors: [{match: {kuma.io/service: gw}}], conf: {http: \
         {rules: [{matches: [{path: {match: PREFIX, value: /api}}], backends: [{destination: {kuma.io/service: \
         blue}}]}]}}}",
    ];
    let resources =
        documents.map(|text| universal::parse(text, "test").unwrap().remove(0).resource);
    let changes = resources.into_iter().map(|parsed| {
        create(Resource {
            key: parsed.key,
            labels: parsed.labels,
            spec: parsed.spec,
            created: Stamp::default(),
            modified: Stamp::default(),
        })
    });
    changes.collect()
}

#[tokio::test]
async fn explain_uses_current_gateway_config() {
    let fixture = Fixture::new().await;
    fixture.zone.commit(gateway(), None).await;
    fixture.zone.wait_for_engine().await;
    let query = |gateway: &str| {
        let query = serde_json::json!({
            "which": { "gateway": gateway },
            "request": {
                "tls": false, "port": 8080, "serverName": null, "authority": "a.com", "method": "GET",
                "target": "/api/x", "headers": [["x-a", "1"]],
            },
        });
        Body::from(query.to_string())
    };
    let post = |user, body| fixture.send_body(("POST", "/torii/explain"), user, body);
    let admin = || Some(UserClaims::admin());
    let (status, explanation) = post(admin(), query("edge")).await;
    assert_eq!(status, 200, "{explanation}");
    assert_eq!(explanation["proxy"], "default/gw");
    assert_eq!(
        explanation["route"]["chosen"]["route"],
        "MeshGatewayRoute default/api"
    );
    let reason = explanation["outcome"]["reason"].as_str().unwrap();
    assert!(
        reason.starts_with("proxy default/gw is not connected"),
        "{reason}"
    );
    let (status, problem) = post(admin(), query("other")).await;
    assert_eq!(status, 404);
    assert!(
        problem["detail"]
            .as_str()
            .unwrap()
            .contains("gateway other"),
        "{problem}"
    );
    assert_eq!(post(admin(), Body::from("{}")).await.0, 400);
    let oversized = Body::from(" ".repeat(65 << 10));
    assert_eq!(
        post(admin(), oversized).await.0,
        413,
        "the body exceeds the size limit"
    );
    assert_eq!(post(None, query("edge")).await.0, 401);
    fixture.zone.shutdown().await;
}
