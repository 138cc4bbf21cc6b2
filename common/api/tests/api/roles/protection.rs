//! Writes that take a restriction from requests, and what a tenant could do to those of another.

use std::sync::Arc;

use torii_api::inspect::{InsightSnapshot, InsightSource};
use torii_api::rollouts::{self, RolloutReconciler};
use torii_api_types::rollout::RolloutPhase;
use torii_api_types::status::ReportedZone;
use torii_reconcile::Reconciler as _;
use torii_rollout::{Record as _, Rollout};
use torii_store::ClusterVersion;

use super::{User, detail, role_for, with_teams};
use crate::fixture::{Fixture, TestResponse};

const GATEWAYS: &str = "{type: MeshGateway, mesh: default, name: edge, selectors: [{match: {kuma.io/service: edge}}], conf: {listeners: [{port: 80, protocol: HTTP}]}}
---
{type: Gateway, name: edge.blog, spec: {gatewayClassName: torii-global, listeners: [{name: public, port: 80, protocol: HTTP}]}}";
const KINDS: [&str; 3] = ["HTTPRoute", "MeshGatewayRoute", "MeshHTTPRoute"];
const PRUNE: &str = "/torii/resources?owner=blog&prune=true";

pub(super) fn route(kind: &str, name: &str, path: &str) -> String {
    let template = match kind {
        "HTTPRoute" => {
            "{type: HTTPRoute, name: NAME.blog, spec: {parentRefs: [{name: edge}], hostnames: [blog.example.com], rules: [{matches: [{path: {type: PathPrefix, value: PATH}}], backendRefs: [{name: app, port: 80}]}]}}"
        }
        "MeshGatewayRoute" => {
            "{type: MeshGatewayRoute, mesh: default, name: NAME, selectors: [{match: {kuma.io/service: edge}}], conf: {http: {hostnames: [blog.example.com], rules: [{matches: [{path: {match: PREFIX, value: PATH}}], backends: [{destination: {kuma.io/service: app}}]}]}}}"
        }
        _ => {
            "{type: MeshHTTPRoute, mesh: default, name: NAME, spec: {targetRef: {kind: MeshGateway, name: edge}, to: [{targetRef: {kind: Mesh}, hostnames: [blog.example.com], rules: [{matches: [{path: {type: PathPrefix, value: PATH}}], default: {backendRefs: [{kind: MeshService, name: app}]}}]}]}}"
        }
    };
    template.replace("NAME", name).replace("PATH", path)
}

fn policy(kind: &str, target: &str) -> String {
    format!(
        "{{type: AuthorizationPolicy, name: office.blog, spec: {{targetRefs: [{{kind: {kind}, name: {target}}}], sourceIPs: {{allow: [192.0.2.0/24]}}}}}}"
    )
}

/// Returns an open route for everything, a route `name` for `path`, and a policy for `target`.
fn site(kind: &str, name: &str, path: &str, target: &str) -> String {
    [
        route(kind, "www", "/"),
        route(kind, name, path),
        policy(kind, target),
    ]
    .join("\n---\n")
}

fn url(kind: &str, name: &str) -> String {
    match kind {
        "HTTPRoute" => format!("/httproutes/{name}.blog"),
        _ => format!("/meshes/default/{}s/{name}", kind.to_lowercase()),
    }
}

/// Returns the choice that a refusal offers.
fn confirmation_in(reason: &str) -> String {
    let (_, rest) = reason.split_once("--allow-unprotected=").unwrap();
    format!("allow {}", rest.split(' ').next().unwrap())
}

pub(super) async fn protected(kind: &str) -> Fixture {
    let fixture = with_teams().await;
    let admin = User::admin(&fixture);
    admin.applies(GATEWAYS).await;
    admin
        .stores(
            "refuse",
            "PUT",
            PRUNE,
            Some(&site(kind, "admin", "/admin", "admin")),
        )
        .await;
    fixture
}

impl User<'_> {
    pub(super) async fn choosing(
        &self,
        choice: &str,
        method: &str,
        path: &str,
        body: Option<&str>,
    ) -> TestResponse {
        let mut request = self.request(method, path, body);
        let (header, value) = match choice.strip_prefix("allow ") {
            Some(confirmations) => ("torii-confirm", confirmations),
            None => ("torii-unprotected", choice),
        };
        request.headers_mut().insert(header, value.parse().unwrap());
        self.fixture.send(request).await
    }

    pub(super) async fn stores(&self, choice: &str, method: &str, path: &str, body: Option<&str>) {
        let response = self.choosing(choice, method, path, body).await;
        assert_eq!(response.status, 200, "{body:?}\n{}", response.text());
    }

    /// Returns the reason of a refusal, which must store nothing and say how to confirm.
    async fn must_confirm(&self, method: &str, path: &str, body: Option<&str>) -> String {
        let before = self.fixture.revision();
        let response = self.call(method, path, body).await;
        assert_eq!(response.status, 409, "{body:?}\n{}", response.text());
        assert_eq!(self.fixture.revision(), before);
        assert!(
            response.text().contains("--allow-unprotected"),
            "{}",
            response.text()
        );
        detail(&response)
    }

    async fn has_closed_requests(&self) -> bool {
        let listed = self.get("/retainedmatches").await.json();
        let mut matches = listed["items"]
            .as_array()
            .unwrap()
            .iter()
            .flat_map(|item| item["spec"]["matches"].as_array().unwrap());
        matches.any(|retained| !retained["closedOn"].is_null())
    }
}

#[tokio::test]
async fn write_that_uncovers_requests_is_refused() {
    for kind in KINDS {
        let fixture = protected(kind).await;
        let admin = User::admin(&fixture);
        for (method, path, body) in [
            ("PUT", PRUNE, Some(site(kind, "renamed", "/admin", "admin"))),
            (
                "PUT",
                PRUNE,
                Some(site(kind, "admin", "/admin/users", "admin")),
            ),
            (
                "PUT",
                "/torii/resources",
                Some(route(kind, "users", "/admin/users")),
            ),
            ("DELETE", &url(kind, "admin"), None),
        ] {
            let reason = admin.must_confirm(method, path, body.as_deref()).await;
            for expected in [
                "removes an address rule",
                "blog.example.com",
                "/admin",
                "office",
            ] {
                assert!(reason.contains(expected), "{reason}");
            }
        }
        admin
            .stores(
                "refuse",
                "PUT",
                PRUNE,
                Some(&site(kind, "renamed", "/admin", "renamed")),
            )
            .await;
        admin
            .stores(
                "refuse",
                "DELETE",
                "/authorizationpolicies/office.blog",
                None,
            )
            .await;
        assert!(!admin.has_closed_requests().await);
    }
}

#[tokio::test]
async fn concurrent_writes_cannot_together_uncover_requests() {
    for (kind, is_same_node) in KINDS
        .into_iter()
        .flat_map(|kind| [(kind, true), (kind, false)])
    {
        let fixture = protected(kind).await;
        let other_node = fixture.other_node();
        // Below that version, only the queue of each node orders the writes.
        if !is_same_node {
            let raised = fixture
                .api
                .store
                .raise_cluster_version(ClusterVersion::V5, None);
            raised.await.unwrap();
        }
        let admin = User::admin(&fixture);
        let other = User::admin(if is_same_node { &fixture } else { &other_node });
        let both =
            policy(kind, "admin").replace("}], ", &format!("}}, {{kind: {kind}, name: copy}}], "));
        admin
            .applies(&format!("{}\n---\n{both}", route(kind, "copy", "/admin")))
            .await;
        let [first, second] = ["admin", "copy"].map(|name| route(kind, name, "/other"));
        let (first, second) = tokio::join!(
            admin.call("PUT", "/torii/resources", Some(&first)),
            other.call("PUT", "/torii/resources", Some(&second)),
        );
        let mut statuses = [first.status.as_u16(), second.status.as_u16()];
        statuses.sort_unstable();
        assert_eq!(statuses, [200, 409], "{kind}");
    }
}

#[tokio::test]
async fn confirmed_write_closes_nothing_and_is_audited() {
    for kind in KINDS {
        let fixture = protected(kind).await;
        let admin = User::admin(&fixture);
        admin
            .stores(
                "allow office.blog:/admin",
                "DELETE",
                &url(kind, "admin"),
                None,
            )
            .await;
        assert!(!admin.has_closed_requests().await);
        let log = admin.get("/torii/audit").await;
        assert_eq!(
            log.text().matches("(allow-unprotected)").count(),
            1,
            "{}",
            log.text()
        );
    }
}

#[tokio::test]
async fn confirmed_write_lists_every_loss() {
    let fixture = protected("HTTPRoute").await;
    let admin = User::admin(&fixture);
    let body = ["users", "keys"].map(|name| route("HTTPRoute", name, &format!("/admin/{name}")));
    let response = admin
        .choosing(
            "allow office.blog",
            "PUT",
            "/torii/resources",
            Some(&body.join("\n---\n")),
        )
        .await;
    for text in [response.text(), admin.get("/torii/audit").await.text()] {
        assert!(
            text.contains("/admin/users") && text.contains("/admin/keys"),
            "{text}"
        );
    }
}

#[tokio::test]
async fn requests_stay_closed_until_target_returns_or_policy_confirms() {
    for kind in KINDS {
        let fixture = protected(kind).await;
        let admin = User::admin(&fixture);
        let confirmed = policy(kind, "admin").replace(
            "spec:",
            "labels: {torii.io/allow-unprotected: ticket-1}, spec:",
        );
        for remedy in [route(kind, "admin", "/admin"), confirmed] {
            admin
                .stores("close", "DELETE", &url(kind, "admin"), None)
                .await;
            admin.applies(&route(kind, "unrelated", "/news")).await;
            assert!(admin.has_closed_requests().await, "{kind}");
            admin
                .stores(
                    "refuse",
                    "PUT",
                    "/torii/resources?owner=blog",
                    Some(&remedy),
                )
                .await;
            assert!(!admin.has_closed_requests().await, "{remedy}");
        }
    }
}

#[tokio::test]
async fn routes_need_confirmation_beside_a_policy_without_effect() {
    let fixture = with_teams().await;
    let admin = User::admin(&fixture);
    let foreign = "{apiVersion: gateway.envoyproxy.io/v1alpha1, kind: SecurityPolicy, metadata: {name: login, namespace: blog}, spec: {}}";
    for (document, expected) in [
        (foreign, "SecurityPolicy"),
        (&policy("HTTPRoute", "admn"), "does not exist"),
    ] {
        let batch = format!("{}\n---\n{document}", route("HTTPRoute", "admin", "/admin"));
        let reason = admin.must_confirm("PUT", PRUNE, Some(&batch)).await;
        assert!(reason.contains(expected), "{reason}");
        admin
            .stores(&confirmation_in(&reason), "PUT", PRUNE, Some(&batch))
            .await;
    }
}

#[tokio::test]
async fn tenant_neither_sees_nor_lifts_the_policy_of_another() {
    let fixture = protected("MeshGatewayRoute").await;
    let admin = User::admin(&fixture);
    admin
        .applies(&role_for(
            "jo",
            "[{types: [MeshGatewayRoute], access: [READ, CREATE, UPDATE, DELETE]}]",
        ))
        .await;
    let tenant = User::new(&fixture, "jo", &[]);
    let path = url("MeshGatewayRoute", "admin");
    let reason = tenant.must_confirm("DELETE", &path, None).await;
    assert!(
        !reason.contains("office") && reason.contains("answer 500"),
        "{reason}"
    );
    tenant
        .stores(&confirmation_in(&reason), "DELETE", &path, None)
        .await;
    assert!(admin.has_closed_requests().await);
}

#[tokio::test]
async fn label_confirms_a_missing_target_for_every_later_apply() {
    let fixture = protected("HTTPRoute").await;
    let admin = User::admin(&fixture);
    let renamed = site("HTTPRoute", "renamed", "/admin", "admin").replace(
        "office.blog,",
        "office.blog, labels: {torii.io/allow-unprotected: a},",
    );
    for _ in 0..2 {
        admin.stores("refuse", "PUT", PRUNE, Some(&renamed)).await;
    }
    assert!(!admin.has_closed_requests().await);
}

#[tokio::test]
async fn teams_cannot_divide_a_namespace_by_hostnames() {
    let fixture = with_teams().await;
    let admin = User::admin(&fixture);
    let binding = "{type: AccessRoleBinding, name: news, subjects: [{type: Group, name: news}], roles: [route-editor], scope: {namespaces: [blog], hostnames: [news.example.com]}}";
    let response = admin.apply(binding).await;
    assert_eq!(response.status, 400, "{}", response.text());
    assert!(response.text().contains("divide namespace blog"));
    admin.applies(&binding.replace("[blog]", "[news]")).await;
}

#[tokio::test]
async fn policy_of_a_tenant_stays_limited_after_an_edit_by_an_administrator() {
    let fixture = with_teams().await;
    let admin = User::admin(&fixture);
    let document = policy("HTTPRoute", "admin");
    User::new(&fixture, "bo", &["team-blog"])
        .applies(&site("HTTPRoute", "admin", "/admin", "admin"))
        .await;
    admin.applies(&document.replace("/24", "/25")).await;
    let stored = admin.get("/authorizationpolicies/office.blog").await.json();
    assert!(stored["labels"]["torii.io/tenant"].is_string(), "{stored}");
}

#[tokio::test]
async fn tenant_cannot_read_the_environment_of_a_gateway() {
    let fixture = with_teams().await;
    let filter = "filters: [{responseHeader: {set: [{name: x-home, value: '%ENVIRONMENT(HOME)%'}]}}], backends:";
    let document = route("MeshGatewayRoute", "shop", "/")
        .replace("blog", "shop")
        .replace("backends:", filter);
    let response = User::new(&fixture, "sam", &["team-shop"])
        .apply(&document)
        .await;
    assert!(
        response.text().contains("a tenant may use only those"),
        "{}",
        response.text()
    );
    User::admin(&fixture).applies(&document).await;
}

pub(super) struct NoZones;

impl InsightSnapshot for NoZones {
    fn zones(&self) -> Vec<ReportedZone> {
        Vec::new()
    }
}

#[tokio::test]
async fn rollout_fails_once_a_later_write_lets_its_canaries_open_requests() {
    for kind in KINDS {
        let private = route(kind, "admin", "/admin");
        let open = route(kind, "www", "/");
        let office = policy(kind, "admin");
        for (earlier, later) in [(&open, &office), (&office, &open)] {
            let zones = InsightSource(Arc::new(NoZones));
            let fixture = with_teams()
                .await
                .with_routes(rollouts::routes().with_extension(zones.clone()));
            let store = &fixture.api.store;
            store
                .raise_cluster_version(ClusterVersion::V4, None)
                .await
                .unwrap();
            let admin = User::admin(&fixture);
            for document in [GATEWAYS, private.as_str(), earlier.as_str()] {
                admin.applies(document).await;
            }
            let moved = route(kind, "admin", "/moved");
            admin
                .stores("refuse", "POST", "/torii/rollouts", Some(&moved))
                .await;

            let reconciler = RolloutReconciler::new(fixture.api.clone(), zones);
            let now = jiff::Timestamp::now();
            // The start is not stored, so the rollout cannot reach the check at its completion.
            let next_status = || {
                let view = store.view();
                let plan = reconciler.reconcile(&view, now);
                let after = view.preview(plan.proposal, now).unwrap().unwrap().0;
                let mut all: Vec<_> = Rollout::list(&after).collect();
                all.remove(0).status
            };
            assert_eq!(next_status().phase, RolloutPhase::Progressing);
            admin.applies(later).await;
            let status = next_status();
            assert_eq!(status.phase, RolloutPhase::Failed, "{later}");
            assert!(
                status.message.contains("removes an address rule"),
                "{status:?}"
            );
        }
    }
}

#[tokio::test]
async fn write_that_would_let_canaries_open_requests_ends_their_rollout_itself() {
    let kind = "HTTPRoute";
    let zones = InsightSource(Arc::new(NoZones));
    let routes = rollouts::routes().with_extension(zones.clone());
    let fixture = with_teams().await.with_routes(routes);
    let store = &fixture.api.store;
    let raised = store.raise_cluster_version(ClusterVersion::V4, None);
    raised.await.unwrap();
    let admin = User::admin(&fixture);
    for document in [
        GATEWAYS,
        &route(kind, "admin", "/admin"),
        &policy(kind, "admin"),
    ] {
        admin.applies(document).await;
    }
    let moved = route(kind, "admin", "/moved");
    admin
        .stores("refuse", "POST", "/torii/rollouts", Some(&moved))
        .await;
    let reconciler = RolloutReconciler::new(fixture.api.clone(), zones);
    let start = reconciler.reconcile(&store.view(), jiff::Timestamp::now());
    store.propose(start.proposal).await.unwrap();

    for (path, phase) in [
        ("/blog", RolloutPhase::Progressing),
        ("/", RolloutPhase::Failed),
    ] {
        admin.applies(&route(kind, "www", path)).await;
        let rollout = Rollout::list(&store.view()).next().unwrap();
        assert_eq!(rollout.status.phase, phase, "{path}");
    }
}
