//! Secrets in rollouts, and who sees their values.

use std::sync::Arc;

use torii_api::inspect::InsightSource;
use torii_api::rollouts::{self, RolloutReconciler};
use torii_reconcile::Reconciler as _;
use torii_rollout::{Record as _, Rollout, RolloutDocuments};
use torii_store::ClusterVersion;

use super::protection::NoZones;
use super::{User, detail, with_teams};
use crate::fixture::Fixture;

const STRATEGY: &str = "{type: RolloutStrategy, name: careful, spec: {stages: [{bake: 5s}], requiredFor: {meshes: [default], namespaces: [blog]}}}";
const KEYS: &str = "{type: OpaqueSecret, name: keys.blog, spec: {data: {user: VALUE}}}";
const KEYS_URL: &str = "/opaquesecrets/keys.blog";
const OLD: &str = "b2xkLXZhbHVl";
const NEW: &str = "bmV3LXZhbHVl";

fn zones() -> InsightSource {
    InsightSource(Arc::new(NoZones))
}

async fn with_secret(template: &str) -> Fixture {
    let fixture = with_teams()
        .await
        .with_routes(rollouts::routes().with_extension(zones()));
    let store = &fixture.api.store;
    store
        .raise_cluster_version(ClusterVersion::V4, None)
        .await
        .unwrap();
    let admin = User::admin(&fixture);
    admin.applies(STRATEGY).await;
    admin.applies(&template.replace("VALUE", OLD)).await;
    fixture
}

/// Returns the name of the rollout.
async fn stage(user: &User<'_>, template: &str) -> String {
    let document = template.replace("VALUE", NEW);
    user.stores("refuse", "POST", "/torii/rollouts", Some(&document))
        .await;
    let mut all: Vec<_> = Rollout::list(&user.fixture.api.store.view()).collect();
    all.remove(0).status.name
}

#[tokio::test]
async fn changed_secret_needs_rollout_that_never_shows_its_value() {
    let of_mesh = "{type: Secret, mesh: default, name: cert, data: VALUE}";
    for (template, url) in [(KEYS, KEYS_URL), (of_mesh, "/meshes/default/secrets/cert")] {
        let fixture = with_secret(template).await;
        let admin = User::admin(&fixture);
        for refused in [
            admin.apply(&template.replace("VALUE", NEW)).await,
            admin.call("DELETE", url, None).await,
        ] {
            assert!(detail(&refused).contains("requires a rollout"), "{url}");
        }
        let name = stage(&admin, template).await;
        assert!(admin.get(url).await.text().contains(OLD));
        let tenant = User::new(&fixture, "jo", &["team-blog"]);
        for suffix in ["", "/changes"] {
            let path = format!("/torii/rollouts/{name}{suffix}");
            let shown = admin.get(&path).await;
            assert_eq!(shown.status, 200);
            assert!(!shown.text().contains(OLD) && !shown.text().contains(NEW));
            assert_eq!(tenant.get(&path).await.status, 404);
        }

        let mut view = fixture.api.store.view();
        let staged = RolloutDocuments::get(&view, &name).unwrap().0.remove(0);
        let reconciler = RolloutReconciler::new(fixture.api.clone(), zones());
        let now = jiff::Timestamp::now();
        // Without zones, the rollout starts and then completes.
        for _ in 0..2 {
            let plan = reconciler.reconcile(&view, now);
            view = view.preview(plan.proposal, now).unwrap().unwrap().0;
        }
        assert_eq!(
            view.get(&staged.key).unwrap().spec,
            staged.candidate.unwrap().spec
        );
        let kept = RolloutDocuments::get(&view, &name).unwrap().0.remove(0);
        for version in [kept.stable, kept.candidate, kept.written] {
            assert!(version.unwrap().spec.is_empty());
        }
    }
}

#[tokio::test]
async fn revocation_of_token_is_never_staged() {
    let template =
        "{type: Secret, mesh: default, name: dataplane-token-revocations-default, data: VALUE}";
    let fixture = with_secret(template).await;
    let admin = User::admin(&fixture);
    let changed = template.replace("VALUE", NEW);
    let refused = admin.call("POST", "/torii/rollouts", Some(&changed)).await;
    assert!(refused.text().contains("cannot be staged"));
    admin.applies(&changed).await;
}

#[tokio::test]
async fn retry_does_not_bring_back_deleted_or_replaced_secret() {
    let replaced = r#"{"type": "OpaqueSecret", "name": "keys.blog", "spec": {"data": {"user": "dGhpcmQtdmFsdWU="}}}"#;
    for (method, body) in [("DELETE", None), ("PUT", Some(replaced))] {
        let fixture = with_secret(KEYS).await;
        let admin = User::admin(&fixture);
        let name = stage(&admin, KEYS).await;
        let mut revoke = admin.request(method, KEYS_URL, body);
        revoke
            .headers_mut()
            .insert("torii-emergency", "leaked".parse().unwrap());
        assert_eq!(fixture.send(revoke).await.status, 200);
        let refused = admin
            .call("POST", &format!("/torii/rollouts/{name}/retry"), None)
            .await;
        assert!(detail(&refused).contains("was deleted or changed"));
    }
}
