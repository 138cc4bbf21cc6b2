use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use axum::Router;
use axum::http::{StatusCode, Uri};
use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use serde_json::json;
use tokio::net::TcpListener;
use tokio_util::task::AbortOnDropHandle;
use torii_resource::gateway_api::label::TENANT;
use torii_resource::{Mode, Resource};
use torii_store::{Store, StoreConfig};

use super::*;
use crate::TenantNetworks;
use crate::context::put;
use crate::testing::object;

const DISCOVERY: &str = "/.well-known/openid-configuration";

/// Serves documents by path on loopback. It never answers below `/slow`.
struct Issuer {
    url: String,
    documents: Arc<Mutex<BTreeMap<&'static str, String>>>,
    requests: Arc<AtomicUsize>,
    _server: AbortOnDropHandle<()>,
}

impl Issuer {
    async fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let documents = Arc::new(Mutex::new(BTreeMap::<&str, String>::new()));
        let requests = Arc::new(AtomicUsize::new(0));
        let served = documents.clone();
        let count = requests.clone();
        let router = Router::new().fallback(move |uri: Uri| {
            count.fetch_add(1, Ordering::SeqCst);
            let document = served.lock().unwrap().get(uri.path()).cloned();
            async move {
                if uri.path().starts_with("/slow") {
                    std::future::pending::<()>().await;
                }
                document.ok_or(StatusCode::SERVICE_UNAVAILABLE)
            }
        });
        let server = tokio::spawn(async { axum::serve(listener, router).await.unwrap() });
        let issuer = Self {
            url,
            documents,
            requests,
            _server: AbortOnDropHandle::new(server),
        };
        issuer.discovery(&json!({}));
        issuer.publish_key("one");
        issuer
    }

    fn serve(&self, path: &'static str, document: &impl ToString) {
        self.documents
            .lock()
            .unwrap()
            .insert(path, document.to_string());
    }

    fn discovery(&self, fields: &Value) {
        let url = &self.url;
        let mut document = json!({"issuer": url, "jwks_uri": format!("{url}/keys"), "token_endpoint": format!("{url}/token")});
        document
            .as_object_mut()
            .unwrap()
            .extend(fields.as_object().unwrap().clone());
        self.serve(DISCOVERY, &document);
    }

    fn publish_key(&self, id: &str) {
        let modulus = BASE64_URL_SAFE_NO_PAD.encode([0xc1; 256]);
        self.serve(
            "/keys",
            &json!({"keys": [{"kty": "RSA", "kid": id, "n": modulus, "e": "AQAB"}]}),
        );
    }

    async fn wait_for_requests(&self, count: usize) {
        let target = self.requests.load(Ordering::SeqCst) + count;
        eventually(|| (self.requests.load(Ordering::SeqCst) >= target).then_some(())).await;
    }
}

async fn eventually<T>(check: impl Fn() -> Option<T>) -> T {
    let poll = async {
        loop {
            if let Some(found) = check() {
                return found;
            }
            sleep(Duration::from_millis(5)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(30), poll)
        .await
        .unwrap()
}

fn policy(name: &str, issuer: &str, labels: &[(&str, &str)]) -> Resource {
    object(
        POLICY,
        name,
        labels,
        &json!({"jwt": {"providers": [{"issuer": issuer}]}}),
    )
}

fn request(policy: &Resource) -> IssuerRequest {
    let spec = AuthenticationPolicy::decode(&policy.spec).unwrap();
    spec.issuer_requests(policy).remove(0)
}

struct Zone(IssuerContext);

impl Zone {
    async fn open(dir: &tempfile::TempDir) -> Self {
        Self(IssuerContext {
            store: Store::open(StoreConfig::single("east", dir.path()), None)
                .await
                .unwrap(),
            mode: Mode::Zone("east".to_owned()),
            tenant_networks: TenantNetworks::default(),
            metadata_updates: |_, _| BTreeMap::new(),
        })
    }

    fn start_fetcher(&self) -> AbortOnDropHandle<()> {
        let (_, unknown_keys) = tokio::sync::watch::channel(());
        let fetcher = run_with_interval(self.0.clone(), Duration::from_millis(20), unknown_keys);
        AbortOnDropHandle::new(tokio::spawn(fetcher))
    }

    async fn apply(&self, policy: &Resource) {
        let write = self.0.update("test", |view| {
            let key = policy.key.clone();
            let spec = policy.spec.clone();
            (
                Vec::from_iter(put(view, &self.0.mode, key, &policy.labels, spec)),
                (),
            )
        });
        write.await.unwrap();
    }

    async fn delete(&self, policy: &Resource) {
        let plan = |view: &View| (vec![remove(view.get(&policy.key).unwrap())], ());
        self.0.update("test", plan).await.unwrap();
    }

    fn metadata(&self, policy: &Resource) -> Option<IssuerMetadata> {
        read::<IssuerMetadata>(&self.0.store.view(), &request(policy).name(), false)
    }

    async fn wait_for(
        &self,
        policy: &Resource,
        holds: fn(&IssuerMetadata) -> bool,
    ) -> IssuerMetadata {
        eventually(|| self.metadata(policy).filter(holds)).await
    }
}

#[tokio::test(start_paused = true)]
async fn unknown_key_brings_only_next_fetch_forward() {
    let (reports, mut unknown_keys) = tokio::sync::watch::channel(());
    reports.send_replace(());
    for seconds in [5, 30] {
        let start = Instant::now();
        wait_for_next_fetch(FETCH_INTERVAL, &mut unknown_keys).await;
        assert_eq!(start.elapsed().as_secs(), seconds);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn keys_come_from_service_while_grant_allows() {
    let issuer = Issuer::start().await;
    let dir = tempfile::tempdir().unwrap();
    let zone = Zone::open(&dir).await;
    let _fetcher = zone.start_fetcher();
    let backend = json!({"name": "id", "namespace": "auth", "port": 8080});
    let jwks = json!({"url": "http://id.auth.svc:8080/keys", "backendRef": backend});
    let spec = json!({"jwt": {"providers": [{"issuer": "id", "jwks": jwks}]}});
    let api = object(POLICY, "api.shop", &[], &spec);
    let of_tenant = object(POLICY, "api.auth", &[(TENANT, "true")], &spec);
    let port = url::Url::parse(&issuer.url).unwrap().port();
    let endpoint = json!({"address": "127.0.0.1", "port": port});
    let service = json!({"ports": [{"port": 8080, "endpoints": [endpoint]}]});
    zone.apply(&object("BackendService", "id.auth", &[], &service))
        .await;
    zone.apply(&api).await;
    zone.apply(&of_tenant).await;
    let refused = zone
        .wait_for(&of_tenant, |found| found.error.is_some())
        .await;
    assert!(refused.error.unwrap().contains("loopback"));
    assert_eq!(issuer.requests.load(Ordering::SeqCst), 0);

    let from = json!({"group": "torii.io", "kind": POLICY, "namespace": "shop"});
    let rules = json!({"from": [from], "to": [{"group": "", "kind": "Service"}]});
    let grant = object("ReferenceGrant", "keys.auth", &[], &rules);
    zone.apply(&grant).await;
    zone.wait_for(&api, |found| found.keys.is_some()).await;
    zone.delete(&grant).await;
    eventually(|| zone.metadata(&api).is_none().then_some(())).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn login_backend_gets_requests_whatever_hosts_it_publishes() {
    let issuer = Issuer::start().await;
    issuer.discovery(&json!({
        "issuer": "https://id.test:8443",
        "authorization_endpoint": "https://login.test/auth",
        "jwks_uri": "https://keys.test:1/keys",
        "token_endpoint": "http://other.test/token?a=b",
    }));
    let dir = tempfile::tempdir().unwrap();
    let zone = Zone::open(&dir).await;
    let _fetcher = zone.start_fetcher();
    let port = url::Url::parse(&issuer.url).unwrap().port();
    let mut spec = json!({"oidc": {
        "issuer": "https://id.test:8443",
        "clientId": "a",
        "clientSecretRef": {"name": "a"},
        "backendRef": {"group": "torii.io", "kind": "Host", "name": "127.0.0.1", "port": port},
    }});
    let secure = object(POLICY, "secure.shop", &[], &spec);
    zone.apply(&secure).await;
    zone.wait_for(&secure, |found| found.error.is_some()).await;
    assert_eq!(issuer.requests.load(Ordering::SeqCst), 0);

    spec["oidc"]["backendProtocol"] = json!("HTTP");
    let plain = object(POLICY, "plain.shop", &[], &spec);
    zone.apply(&plain).await;
    let found = zone.wait_for(&plain, |found| found.keys.is_some()).await;
    assert_eq!(
        found.authorization_endpoint.unwrap(),
        "https://login.test/auth"
    );
    assert_eq!(
        found.token_endpoint.unwrap(),
        "https://id.test:8443/token?a=b"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn keys_follow_issuer_and_outlast_its_failures() {
    let issuer = Issuer::start().await;
    let dir = tempfile::tempdir().unwrap();
    let zone = Zone::open(&dir).await;
    let fetcher = zone.start_fetcher();
    let slow = policy("slow.shop", &format!("{}/slow", issuer.url), &[]);
    let api = policy("api.shop", &issuer.url, &[]);
    zone.apply(&slow).await;
    issuer.wait_for_requests(1).await;
    zone.apply(&api).await;
    let first = zone.wait_for(&api, |_| true).await;
    assert!(first.keys.unwrap().contains("one") && first.fetched_at.is_some());
    assert_eq!(first.token_endpoint, Some(format!("{}/token", issuer.url)));
    zone.delete(&slow).await;

    let key = key_of::<IssuerMetadata>(&request(&api).name());
    let revision = || zone.0.store.view().get(&key).unwrap().modified.revision;
    let before = revision();
    issuer.wait_for_requests(6).await;
    assert_eq!(revision(), before);

    issuer.publish_key("two");
    let second = zone
        .wait_for(&api, |found| found.keys.as_ref().unwrap().contains("two"))
        .await;
    issuer.serve("/keys", &"<html>");
    let stale = zone.wait_for(&api, |found| found.error.is_some()).await;
    assert_eq!(
        (&stale.keys, &stale.token_endpoint),
        (&second.keys, &second.token_endpoint)
    );

    // After a restart, the keys can be there before their policy.
    fetcher.abort();
    let _ = fetcher.await;
    zone.delete(&api).await;
    let _fetcher = zone.start_fetcher();
    let other = policy("api.bank", &issuer.url, &[]);
    zone.apply(&other).await;
    assert_eq!(
        zone.wait_for(&other, |found| found.error.is_some())
            .await
            .keys,
        None
    );
    zone.apply(&api).await;
    assert_eq!(zone.metadata(&api).unwrap().keys, second.keys);

    issuer.publish_key("two");
    zone.wait_for(&api, |found| found.error.is_none()).await;
    zone.delete(&api).await;
    eventually(|| zone.metadata(&api).is_none().then_some(())).await;
    zone.0.store.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn tenant_policy_reaches_no_private_issuer() {
    let issuer = Issuer::start().await;
    let dir = tempfile::tempdir().unwrap();
    let zone = Zone::open(&dir).await;
    let _fetcher = zone.start_fetcher();
    let api = policy("api.shop", &issuer.url, &[(TENANT, "true")]);
    zone.apply(&api).await;
    let error = zone.wait_for(&api, |_| true).await.error.unwrap();
    assert!(error.contains("--tenant-networks"), "{error}");
    assert_eq!(issuer.requests.load(Ordering::SeqCst), 0);
    zone.0.store.shutdown().await;
}

#[tokio::test]
async fn discovery_document_is_validated() {
    let issuer = Issuer::start().await;
    let client = HttpClient::new(&issuer.url.parse().unwrap(), None, None).unwrap();
    let request = request(&policy("api.shop", &issuer.url, &[]));
    for (fields, expected) in [
        (
            json!({"issuer": format!("{}/", issuer.url)}),
            "its issuer is",
        ),
        (
            json!({"jwks_uri": "http://keys.test/"}),
            "must be an https:// URL",
        ),
        (json!({"jwks_uri": null}), "invalid response"),
        (json!({"jwks_uri": format!("{}/down", issuer.url)}), "503"),
        (
            json!({"jwks_uri": format!("{}{DISCOVERY}", issuer.url)}),
            "no list named keys",
        ),
        (json!({"padding": " ".repeat(1 << 20)}), "limit"),
    ] {
        issuer.discovery(&fields);
        let error = fetch(&client, &request).await.unwrap_err().to_string();
        assert!(error.contains(expected), "{expected}: {error}");
    }

    issuer.discovery(
        &json!({"authorization_endpoint": "urn:none", "token_endpoint": "http://id.test/"}),
    );
    let found = fetch(&client, &request).await.unwrap();
    assert_eq!(
        (found.authorization_endpoint, found.token_endpoint),
        (None, None)
    );
    assert!(found.needs_basic_auth);
    issuer.discovery(&json!({"token_endpoint_auth_methods_supported": ["client_secret_post"]}));
    assert!(!fetch(&client, &request).await.unwrap().needs_basic_auth);
}

#[test]
fn private_address_withdraws_token_endpoint() {
    let server = "http://localhost".parse().unwrap();
    let client = HttpClient::new(&server, None, Some(TenantNetworks::default())).unwrap();
    let stored = IssuerMetadata {
        keys: Some("keys".to_owned()),
        token_endpoint: Some("https://id.test/token".to_owned()),
        ..IssuerMetadata::default()
    };
    let fetched = Err(client.check_url("https://10.0.0.1/token").unwrap_err());
    let next = next_metadata(
        stored,
        "",
        &fetched,
        Some(Timestamp::UNIX_EPOCH),
        clock::now(),
    );
    assert_eq!(
        (next.keys.as_deref(), next.token_endpoint),
        (Some("keys"), None)
    );
    assert_eq!(next.fetched_at.unwrap(), "1970-01-01T00:00:00Z");
}
