use serde_json::json;
use torii_resource::format::universal;
use torii_resource::{Stamp, admit};

use super::*;
use crate::testing::TestZone;

struct Fixture {
    zone: TestZone,
    reconciler: MeshServiceReconciler,
}

fn key(name: &str) -> ResourceKey {
    ResourceKey::new("MeshService", "default", name)
}

impl Fixture {
    async fn new(mode: &str) -> Self {
        let fixture = Self {
            zone: TestZone::new().await,
            reconciler: MeshServiceReconciler::new("east"),
        };
        fixture.set_mode(mode).await;
        fixture
    }

    /// Commits plans until there is nothing left to do at `now`.
    async fn settle(&self, now: Timestamp) -> ReconcilePlan {
        loop {
            let plan = self.reconciler.reconcile(&self.zone.store.view(), now);
            if plan.is_empty() {
                return plan;
            }
            self.zone.store.propose(plan.proposal).await.unwrap();
        }
    }

    /// Writes a resource as a user does. Returns whether that changed it.
    async fn write(&self, yaml: &str) -> bool {
        let parsed = universal::parse(yaml, "test").unwrap().remove(0).resource;
        let view = self.zone.store.view();
        let stored = view.get(&parsed.key).map(|stored| &**stored);
        let admitted = admit(&parsed, stored, &Mode::Zone("east".to_owned())).unwrap();
        let resource = Resource {
            key: parsed.key,
            labels: admitted.labels,
            spec: admitted.spec,
            created: Stamp::default(),
            modified: Stamp::default(),
        };
        let Some(change) = system_change::copy(resource, stored) else {
            return false;
        };
        self.zone.commit(vec![change], None).await;
        self.settle(Timestamp::UNIX_EPOCH).await;
        true
    }

    async fn delete(&self, key: &ResourceKey) -> ReconcilePlan {
        let change = system_change::remove(self.zone.store.view().get(key).unwrap());
        self.zone.commit(vec![change], None).await;
        self.settle(Timestamp::UNIX_EPOCH).await
    }

    async fn set_mode(&self, mode: &str) {
        self.write(&format!(
            "{{type: Mesh, name: default, meshServices: {{mode: {mode}}}}}"
        ))
        .await;
    }

    async fn dataplane(&self, name: &str, service: &str, inbound: &str) {
        self.write(&format!(
            "{{type: Dataplane, name: {name}, labels: {{team: a}}, networking: {{address: 10.0.0.1, \
             inbound: [{{{inbound}, tags: {{kuma.io/service: {service}, kuma.io/protocol: http}}}}]}}}}"
        ))
        .await;
    }

    fn spec(&self, name: &str) -> Value {
        let view = self.zone.store.view();
        view.get(&key(name)).map_or(Value::Null, |service| {
            serde_json::from_slice(&service.spec).unwrap()
        })
    }
}

#[tokio::test]
async fn generated_service_follows_inbounds_and_mode() {
    let fixture = Fixture::new("Disabled").await;
    fixture.dataplane("shop-1", "shop", "port: 80").await;
    fixture.dataplane("pod-1", "a_b_svc_80", "port: 80").await;
    assert!(fixture.spec("shop").is_null());

    fixture.set_mode("Everywhere").await;
    let expected = json!({
        "selector": { "dataplaneTags": { "kuma.io/service": "shop" } },
        "ports": [{ "name": "80", "port": 80, "targetPort": 80, "appProtocol": "http" }],
        "state": "Available", "identities": [{ "type": "ServiceTag", "value": "shop" }],
    });
    assert_eq!(fixture.spec("shop"), expected);
    let view = fixture.zone.store.view();
    assert_eq!(
        [
            view.list("MeshService").count(),
            view.list("HostnameGenerator").count()
        ],
        [1, 2]
    );

    fixture
        .dataplane("shop-1", "shop", "port: 80, state: NotReady")
        .await;
    assert_eq!(fixture.spec("shop")["state"], "Unavailable");
    fixture.set_mode("Disabled").await;
    assert!(fixture.spec("shop").is_null());
    fixture.zone.shutdown().await;
}

#[tokio::test]
async fn ports_change_only_when_no_dataplane_has_them() {
    let fixture = Fixture::new("Exclusive").await;
    fixture.dataplane("shop-2", "shop", "port: 80").await;
    fixture.dataplane("shop-1", "shop", "port: 81").await;
    assert_eq!(fixture.spec("shop")["ports"][0]["port"], 80);
    let blocked = fixture.settle(Timestamp::UNIX_EPOCH).await.blocked;
    assert!(
        blocked[0]
            .reason
            .contains("those of Dataplane shop-1 differ"),
        "{blocked:?}"
    );

    let plan = fixture
        .delete(&ResourceKey::of::<Dataplane>("default", "shop-2"))
        .await;
    assert_eq!(fixture.spec("shop")["ports"][0]["port"], 81);
    assert_eq!(plan.blocked, []);
    fixture.zone.shutdown().await;
}

#[tokio::test]
async fn generated_service_is_deleted_after_grace_period_even_across_restart() {
    let mut fixture = Fixture::new("Exclusive").await;
    let dataplane = ResourceKey::of::<Dataplane>("default", "shop-1");
    fixture.dataplane("shop-1", "shop", "port: 80").await;
    assert!(fixture.delete(&dataplane).await.requeue_at.is_some());
    fixture.dataplane("shop-1", "shop", "port: 80").await;
    assert_eq!(fixture.settle(Timestamp::MAX).await.requeue_at, None);

    let expiry = fixture.delete(&dataplane).await.requeue_at.unwrap();
    fixture.reconciler = MeshServiceReconciler::new("east");
    fixture.settle(expiry - SignedDuration::from_mins(59)).await;
    assert_eq!(fixture.spec("shop")["state"], "Unavailable");
    assert_eq!(fixture.settle(expiry).await.requeue_at, None);
    assert!(fixture.spec("shop").is_null());
    fixture.zone.shutdown().await;
}

#[tokio::test]
async fn written_service_gets_state_and_keeps_it_when_written_again() {
    for mode in ["Disabled", "Exclusive"] {
        let fixture = Fixture::new(mode).await;
        let service = "{type: MeshService, name: shop, labels: {kuma.io/origin: zone}, spec: {ports: [{port: 1, targetPort: web}], \
                       selector: {dataplaneLabels: {matchLabels: {team: a}}}}}";
        fixture.write(service).await;
        assert_eq!(fixture.spec("shop")["state"], "Unavailable");
        fixture
            .dataplane("shop-1", "shop", "port: 80, name: web")
            .await;
        let spec = fixture.spec("shop");
        assert_eq!(
            (&spec["state"], &spec["ports"][0]["port"]),
            (&json!("Available"), &json!(1))
        );
        assert_eq!(spec["identities"][0]["value"], "shop");
        assert!(!fixture.write(service).await, "{mode}");
        fixture.zone.shutdown().await;
    }
}

#[tokio::test]
async fn kubernetes_service_generates_mesh_service() {
    let fixture = Fixture::new("Exclusive").await;
    let service = "{type: KubernetesService, name: shop.sales, labels: {kuma.io/origin: zone}, spec: {clusterIPs: [], ports: [], \
                   meshServices: [{mesh: default, name: shop, namespace: sales, labels: {app: shop}, \
                   spec: {selector: {dataplaneRef: {name: pod-1}}, ports: [{port: 80, targetPort: 8080}]}}]}}";
    fixture.write(service).await;
    fixture
        .dataplane("pod-1", "shop_sales_svc_80", "port: 8080")
        .await;
    let state = || fixture.spec("shop.sales")["state"].clone();
    assert_eq!(state(), "Unavailable", "the Dataplane is not in `sales`");
    let pod = "{type: Dataplane, name: pod-1, labels: {k8s.kuma.io/namespace: sales}, networking: \
               {address: 10.0.0.1, inbound: [{port: 8080, tags: {kuma.io/service: shop_sales_svc_80}}]}}";
    fixture.write(pod).await;
    assert_eq!(state(), "Available");
    let view = fixture.zone.store.view();
    let labels = [
        label::DISPLAY_NAME,
        label::NAMESPACE,
        label::ENV,
        label::MANAGED_BY,
        "app",
    ];
    assert_eq!(
        labels.map(|name| view.get(&key("shop.sales")).unwrap().label(name).unwrap()),
        ["shop", "sales", "kubernetes", "k8s-controller", "shop"]
    );
    let plan = fixture
        .delete(&ResourceKey::new("KubernetesService", "", "shop.sales"))
        .await;
    fixture.settle(plan.requeue_at.unwrap()).await;
    assert!(fixture.spec("shop.sales").is_null());
    fixture.zone.shutdown().await;
}

#[tokio::test]
async fn dataplane_change_affects_only_its_services() {
    let fixture = Fixture::new("Exclusive").await;
    for name in ["a", "b", "c"] {
        fixture.dataplane(name, name, "port: 80").await;
    }
    {
        let mut state = fixture.reconciler.state.lock().unwrap();
        let sources = state.meshes.get_mut("default").unwrap();
        sources.put_dataplane("b", None);
        assert_eq!(sources.take_stale(), ["b".into()].into());
    }
    fixture.zone.shutdown().await;
}

#[tokio::test]
async fn written_service_replaces_generated_one() {
    let fixture = Fixture::new("Exclusive").await;
    fixture.dataplane("shop-1", "shop", "port: 80").await;
    let service = "{type: MeshService, name: shop, labels: {kuma.io/origin: zone}, spec: {ports: [{port: 1}]}}";
    fixture.write(service).await;
    assert_eq!(fixture.spec("shop")["ports"][0]["port"], 1);
    fixture.delete(&key("shop")).await;
    assert_eq!(fixture.spec("shop")["ports"][0]["port"], 80);
    fixture.zone.shutdown().await;
}

#[tokio::test]
async fn inbounds_with_same_port_give_one_port() {
    let fixture = Fixture::new("Exclusive").await;
    let inbounds = "port: 80, address: 10.0.0.2, tags: {kuma.io/service: shop}}, {port: 80";
    fixture.dataplane("shop-1", "shop", inbounds).await;
    assert_eq!(fixture.spec("shop")["ports"].as_array().unwrap().len(), 1);
    fixture.zone.shutdown().await;
}

#[tokio::test]
async fn service_is_labeled_while_all_its_ready_proxies_are_lost() {
    let fixture = Fixture::new("Everywhere").await;
    let label = || {
        let view = fixture.zone.store.view();
        let service = view.get(&key("shop")).unwrap();
        service.label(label::DISCONNECTED).map(str::to_owned)
    };
    let lost = "{type: Dataplane, name: shop-1, labels: {torii.io/disconnected: lost}, networking: \
        {address: 10.0.0.2, inbound: [{port: 80, tags: {kuma.io/service: shop}}]}}";
    fixture.write(lost).await;
    assert_eq!(label().as_deref(), Some("lost"));
    assert_eq!(fixture.spec("shop")["state"], "Available");
    fixture.dataplane("shop-2", "shop", "port: 80").await;
    assert_eq!(label(), None);
}
