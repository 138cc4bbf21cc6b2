use std::sync::atomic::{AtomicUsize, Ordering};

use axum::body::{Body, Bytes, to_bytes};
use futures::future::join_all;
use futures::{FutureExt as _, stream};
use k8s_openapi::api::core::v1::Namespace;
use kube::runtime::{reflector, watcher};
use serde_json::json;
use torii_resource::Mode;
use tower::ServiceExt as _;

use super::*;
use crate::cluster::WatchScope;
use crate::injection::InjectionSettings;
use crate::resource_sync::ClusterOrigin;
use crate::webhook::ControlPlaneChecker;
use crate::webhook::queue::MAX_SMALL_BYTES;

fn namespace(injection: &str) -> Namespace {
    let labels = json!({ "kuma.io/sidecar-injection": injection });
    serde_json::from_value(json!({ "metadata": { "name": "shop", "labels": labels } })).unwrap()
}

/// Returns a router and the number of its requests to the API server, which has the namespace
/// `live` or else fails.
fn webhooks(cached: Option<Namespace>, live: Option<Namespace>) -> (Router, Arc<AtomicUsize>) {
    let (namespaces, mut writer) = reflector::store();
    if let Some(namespace) = cached {
        writer.apply_watcher_event(&watcher::Event::Apply(namespace));
    }
    let lookups = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&lookups);
    let api_server = tower::service_fn(move |_: http::Request<kube::client::Body>| {
        counter.fetch_add(1, Ordering::Relaxed);
        let response = live.clone().map(Json).ok_or(StatusCode::FORBIDDEN);
        std::future::ready(Ok::<_, !>(response.into_response()))
    });
    let injector = Injector {
        namespaces,
        api: kube::Api::all(kube::Client::new(api_server, "default")),
        settings: InjectionSettings {
            proxy: crate::proxy::ProxySettings::from_flags(&[]),
            xds_address: "https://torii-zone:5678".to_owned(),
            native_sidecars: true,
            vip_cidr: None,
        },
    };
    let validator = AdmissionValidator {
        mode: Mode::Global,
        colocated_zone: None,
        has_other_release: false,
        runs_gateways: false,
        origin: ClusterOrigin::default(),
        scope: WatchScope::default(),
        control_planes: ControlPlaneChecker::default(),
    };
    (router(validator, Some(injector)), lookups)
}

/// Returns the review of a new pod with `padding` additional bytes.
fn review(namespace: &str, padding: u32) -> Body {
    let container = json!({ "name": "web", "args": ["x".repeat(padding as usize)] });
    let request = json!({
        "uid": "q-1", "operation": "CREATE", "namespace": namespace, "userInfo": {},
        "kind": { "group": "", "version": "v1", "kind": "Pod" },
        "resource": { "group": "", "version": "v1", "resource": "pods" },
        "object": { "apiVersion": "v1", "kind": "Pod", "metadata": {}, "spec": { "containers": [container] } },
    });
    let review = json!({ "apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview", "request": request });
    review.to_string().into()
}

async fn send(router: &Router, path: &str, body: Body) -> Response {
    let request = http::Request::post(path).body(body).unwrap();
    router.clone().oneshot(request).await.unwrap()
}

async fn admission(response: Response) -> AdmissionResponse {
    assert_eq!(response.status(), StatusCode::OK);
    let bytes = to_bytes(response.into_body(), usize::MAX).await.unwrap();
    let review: AdmissionReview<DynamicObject> = serde_json::from_slice(&bytes).unwrap();
    review.response.unwrap()
}

#[tokio::test]
async fn concurrent_pods_are_all_injected_from_the_cache() {
    let (router, lookups) = webhooks(Some(namespace("enabled")), None);
    let pods = (0..100).map(|pod| {
        send(
            &router,
            "/inject",
            review("shop", pod % 2 * MAX_SMALL_BYTES),
        )
    });
    for response in join_all(pods).await {
        assert!(admission(response).await.patch.is_some());
    }
    assert_eq!(lookups.load(Ordering::Relaxed), 0);
}

#[tokio::test]
async fn namespace_that_is_missing_or_outdated_in_the_cache_is_read_from_the_api_server() {
    for cached in [None, Some("disabled"), Some("invalid")] {
        let (router, _) = webhooks(cached.map(namespace), Some(namespace("enabled")));
        let response = admission(send(&router, "/inject", review("shop", 0)).await).await;
        assert!(response.allowed && response.patch.is_some(), "{cached:?}");
    }
}

#[tokio::test]
async fn pod_is_denied_if_its_namespace_cannot_be_read() {
    let (router, lookups) = webhooks(Some(namespace("disabled")), None);
    let response = send(&router, "/inject", review("shop", 0)).await;
    assert_eq!(response.headers()[CONNECTION], "close");
    let response = admission(response).await;
    assert_eq!((response.allowed, &*response.uid), (false, "q-1"));
    assert!(response.result.message.contains("namespace shop"));

    let response = admission(send(&router, "/inject", review("shop/pods/web", 0)).await).await;
    assert!(!response.allowed);
    assert_eq!(lookups.load(Ordering::Relaxed), 1);
}

#[tokio::test]
async fn stalled_pods_delay_neither_small_pods_nor_validation() {
    let (router, _) = webhooks(Some(namespace("enabled")), None);
    let stalled = || Body::from_stream(stream::pending::<io::Result<Bytes>>());
    let mut stalled = join_all((0..20).map(|_| send(&router, "/inject", stalled())));
    assert!((&mut stalled).now_or_never().is_none());
    for (path, padding) in [("/inject", 0), ("/validate", MAX_SMALL_BYTES)] {
        let response = send(&router, path, review("shop", padding)).await;
        assert!(admission(response).await.allowed, "{path}");
    }
}

#[tokio::test]
async fn malformed_requests_are_rejected() {
    let (router, _) = webhooks(Some(namespace("enabled")), None);
    let empty = r#"{"apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview"}"#;
    for (path, body) in [("/inject", "{"), ("/validate", "{"), ("/inject", empty)] {
        let response = send(&router, path, body.into()).await;
        assert_eq!(response.status(), StatusCode::BAD_REQUEST);
    }
}
