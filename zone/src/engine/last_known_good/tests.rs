use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use tempfile::TempDir;

use torii_api::resources::system_change;
use torii_index::{Index, ProxyId};
use torii_pipeline::render_gateway;
use torii_render::{Rendered, TypeUrl};
use torii_resource::format::universal;
use torii_store::{Proposal, Store, StoreConfig, StoreEvent};

use super::*;

const GATEWAY: &str = "type: Dataplane
name: gw
networking: {address: 127.0.0.1, gateway: {type: BUILTIN, tags: {kuma.io/service: gw}}}
---
type: MeshGateway
name: gw
selectors: [{match: {kuma.io/service: gw}}]
conf:
  listeners:
  - {port: 80, protocol: HTTP}
  - {port: 443, protocol: HTTPS, hostname: a.com, tls: {mode: TERMINATE, certificates: [{secret: of-a}]}}";

/// A zone store and an index that has applied all of its changes incrementally.
struct Fixture {
    dir: TempDir,
    store: Store,
    index: Index,
}

impl Fixture {
    async fn new(documents: &str) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let store = open(dir.path()).await;
        let index = Index::new("east");
        let mut fixture = Self { dir, store, index };
        fixture.put(documents).await;
        fixture
    }

    /// Writes resources in one batch, like the zone's write paths.
    async fn put(&mut self, documents: &str) {
        let view = self.store.view();
        let documents = universal::parse(documents, "input").unwrap();
        let changes = documents.into_iter().filter_map(|document| {
            let resource = Resource {
                key: document.resource.key,
                labels: document.resource.labels,
                spec: document.resource.spec,
                created: Stamp::default(),
                modified: Stamp::default(),
            };
            let stored = view.get(&resource.key).cloned();
            system_change::copy(resource, stored.as_deref())
        });
        self.commit(changes.collect()).await;
    }

    async fn delete<K: Kind>(&mut self, name: &str) {
        let view = self.store.view();
        let stored = view.get(&ResourceKey::of::<K>("default", name)).unwrap();
        self.commit(vec![system_change::remove(stored)]).await;
    }

    async fn commit(&mut self, changes: Vec<Change>) {
        let view = self.store.view();
        let proposal = Proposal {
            metadata: metadata_updates(&view, &changes),
            changes,
            ..Proposal::default()
        };
        let mut watch = self.store.watch(view.revision());
        self.store.propose(proposal).await.unwrap();
        let Some(StoreEvent::Batch(batch)) = watch.next().await else {
            panic!("expected a batch event");
        };
        let resources = batch
            .changes
            .iter()
            .map(|change| (change.key.clone(), change.after.clone()));
        self.index.apply_with(changed_versions(&batch), resources);
    }

    /// Renders the gateway, and checks that an index rebuilt from the store gives the same result
    /// in any read order.
    fn render(&self) -> Rendered {
        let id = ProxyId {
            mesh: "default".to_owned(),
            name: "gw".to_owned(),
        };
        let incremental = render_gateway(&self.index.view(&id).unwrap());
        let view = self.store.view();
        let mut rebuilt = Index::new("east");
        let mut resources: Vec<_> = view.iter().cloned().collect();
        resources.reverse();
        let reversed = resources
            .into_iter()
            .map(|resource| (resource.key.clone(), Some(resource)));
        rebuilt.apply(reversed);
        rebuilt.apply_with(all_versions(&view).map(|(key, spec)| (key, Some(spec))), []);
        assert_eq!(incremental, render_gateway(&rebuilt.view(&id).unwrap()));
        let mut restarted = Index::new("east");
        restarted.replace_with(all_versions(&view), view.iter().cloned());
        assert_eq!(incremental, render_gateway(&restarted.view(&id).unwrap()));
        incremental
    }

    /// Returns the names of the saved last known good versions.
    fn saved_versions(&self) -> Vec<String> {
        let view = self.store.view();
        all_versions(&view).map(|(key, _)| key.name).collect()
    }

    async fn restart(self) -> Self {
        self.store.shutdown().await;
        drop(self.store);
        let store = open(self.dir.path()).await;
        let view = store.view();
        let mut index = Index::new("east");
        index.replace_with(all_versions(&view), view.iter().cloned());
        Self {
            store,
            index,
            dir: self.dir,
        }
    }
}

async fn open(dir: &Path) -> Store {
    let config = StoreConfig::single("east", dir);
    Store::open(config, None).await.unwrap()
}

/// A certificate for this host, and its key.
fn certificate(host: &str) -> (String, String) {
    let generated = rcgen::generate_simple_self_signed([host.to_owned()]).unwrap();
    (generated.cert.pem(), generated.signing_key.serialize_pem())
}

fn secret(name: &str, contents: &str) -> String {
    let data = BASE64.encode(contents);
    format!("{{type: Secret, mesh: default, name: {name}, data: {data}}}")
}

fn reasons(rendered: &Rendered) -> String {
    let reasons = rendered.errors.iter().map(|error| error.reason.as_str());
    reasons.collect::<Vec<_>>().join("\n")
}

#[tokio::test]
async fn invalid_certificate_falls_back_to_last_known_good_across_restart() {
    let mut fixture = Fixture::new(GATEWAY).await;
    let (chain, key) = certificate("a.com");
    fixture.put(&secret("of-a", &(chain.clone() + &key))).await;
    let valid = fixture.render();
    assert_eq!(reasons(&valid), "");
    // First without the private key, then without any PEM block.
    for invalid in [&*chain, "nothing"] {
        fixture.put(&secret("of-a", invalid)).await;
        let invalid = fixture.render();
        assert_eq!(invalid.resources, valid.resources);
        assert!(
            reasons(&invalid).contains("serving the last known good version"),
            "{invalid:?}"
        );
    }
    let mut fixture = fixture.restart().await;
    assert_eq!(fixture.render().resources, valid.resources);

    let (chain, key) = certificate("a.com");
    fixture.put(&secret("of-a", &(chain + &key))).await;
    let new = fixture.render();
    assert_eq!(reasons(&new), "");
    assert_ne!(new.resources, valid.resources);
    assert!(
        fixture.saved_versions().is_empty(),
        "an unused private key must not be retained"
    );
}

#[tokio::test]
async fn invalid_inline_certificates_fall_back_to_last_known_good() {
    let resources = |certificate: &str, ca: &str, path: &str| {
        let certificate = BASE64.encode(certificate);
        let ca = BASE64.encode(ca);
        format!(
            "type: MeshGateway
name: gw
selectors: [{{match: {{kuma.io/service: gw}}}}]
conf: {{listeners: [{{port: 443, protocol: HTTPS, hostname: a.com, tls: {{mode: TERMINATE, certificates: [{{inline: {certificate}}}]}}}}]}}
---
type: MeshGatewayRoute
name: out
selectors: [{{match: {{kuma.io/service: gw}}}}]
conf: {{http: {{rules: [{{matches: [{{path: {{match: PREFIX, value: {path}}}}}], backends: [{{destination: {{kuma.io/service: out}}}}]}}]}}}}
---
type: ExternalService
name: out
tags: {{kuma.io/service: out}}
networking: {{address: 'example.com:443', tls: {{enabled: true, caCert: {{inline: {ca}}}}}}}"
        )
    };
    let mut fixture = Fixture::new(GATEWAY).await;
    let (chain, key) = certificate("a.com");
    fixture
        .put(&resources(&(chain.clone() + &key), &chain, "/"))
        .await;
    let valid = fixture.render();
    assert_eq!(reasons(&valid), "");
    assert_eq!(valid.resources.of_type(TypeUrl::Cluster).len(), 1);
    fixture.put(&resources("nothing", "nothing", "/")).await;
    assert_eq!(fixture.render().resources, valid.resources);
    assert_eq!(fixture.saved_versions(), ["out", "gw"]);
    // Other changes in the same write still take effect.
    fixture.put(&resources("nothing", "nothing", "/new")).await;
    assert_ne!(fixture.render().resources, valid.resources);
    let mut fixture = fixture.restart().await;
    fixture
        .put(&resources(&(chain.clone() + &key), &chain, "/"))
        .await;
    assert_eq!(fixture.render(), valid);
    assert!(fixture.saved_versions().is_empty());
}

/// A deleted private key must not be retained.
#[tokio::test]
async fn deleted_or_unused_secret_is_not_retained() {
    let mut fixture = Fixture::new(GATEWAY).await;
    let (chain, key) = certificate("a.com");
    for name in ["of-a", "unused"] {
        fixture.put(&secret(name, &(chain.clone() + &key))).await;
        fixture.put(&secret(name, "nothing")).await;
    }
    assert_eq!(fixture.saved_versions(), ["of-a"]);
    fixture.delete::<Secret>("of-a").await;
    assert!(fixture.saved_versions().is_empty());
    let without = fixture.render();
    assert!(reasons(&without).contains("Secret default/of-a not found"));
    assert_eq!(without.resources.of_type(TypeUrl::Listener).len(), 1);

    // The version is also dropped when its listener is deleted.
    fixture.put(&secret("of-a", &(chain + &key))).await;
    fixture.put(&secret("of-a", "nothing")).await;
    assert_eq!(fixture.saved_versions(), ["of-a"]);
    fixture.delete::<MeshGateway>("gw").await;
    assert!(fixture.saved_versions().is_empty());
}

/// The certificate and key do not match between the two writes.
#[tokio::test]
async fn client_certificate_in_two_secrets_rotates_without_gap() {
    let mut fixture = Fixture::new(GATEWAY).await;
    fixture
        .put(
            "type: MeshGatewayRoute
name: out
selectors: [{match: {kuma.io/service: gw}}]
conf: {http: {rules: [{matches: [{path: {match: PREFIX, value: /}}], backends: [{destination: {kuma.io/service: out}}]}]}}
---
type: ExternalService
name: out
tags: {kuma.io/service: out}
networking:
  address: example.com:443
  tls: {enabled: true, clientCert: {secret: chain}, clientKey: {secret: key}}",
        )
        .await;
    let old = certificate("client");
    let new = certificate("client");
    let both = [secret("chain", &old.0), secret("key", &old.1)];
    fixture.put(&both.join("\n---\n")).await;
    let before = fixture.render();
    assert_eq!(before.resources.of_type(TypeUrl::Cluster).len(), 1);
    fixture.put(&secret("chain", &new.0)).await;
    assert_eq!(fixture.render().resources, before.resources);
    assert_eq!(fixture.saved_versions(), ["chain"]);
    fixture.put(&secret("key", &new.1)).await;
    let after = fixture.render();
    assert_ne!(after.resources, before.resources);
    assert_eq!(after.resources.of_type(TypeUrl::Cluster).len(), 1);
    assert!(fixture.saved_versions().is_empty());
}

/// Such a route can only come from a Kuma global, because Torii's admission rejects it.
#[tokio::test]
async fn invalid_route_falls_back_to_last_known_good_across_restart() {
    let route = |path: &str| {
        format!(
            "type: MeshGatewayRoute
name: r
selectors: [{{match: {{kuma.io/service: gw}}}}]
conf: {{http: {{rules: [{{matches: [{{path: {{match: PREFIX, value: {path}}}}}], backends: [{{destination: {{kuma.io/service: a}}}}]}}]}}}}"
        )
    };
    let mut fixture = Fixture::new(GATEWAY).await;
    fixture.put(&route("/a")).await;
    let valid = fixture.render();
    for invalid in ["no-path", "none-either"] {
        fixture.put(&route(invalid)).await;
        assert_eq!(fixture.render().resources, valid.resources);
    }
    let mut fixture = fixture.restart().await;
    assert_eq!(fixture.render().resources, valid.resources);
    fixture.delete::<MeshGatewayRoute>("r").await;
    assert!(fixture.saved_versions().is_empty());
    assert_ne!(fixture.render().resources, valid.resources);
}

#[tokio::test]
async fn oversized_version_is_not_saved() {
    let mut fixture = Fixture::new(GATEWAY).await;
    let (chain, key) = certificate("a.com");
    // Text outside the PEM blocks is allowed.
    let large = format!("{}\n{chain}{key}", "x".repeat(MAX_SAVED_BYTES));
    fixture.put(&secret("of-a", &large)).await;
    assert_eq!(reasons(&fixture.render()), "");
    fixture.put(&secret("of-a", "nothing")).await;
    assert!(fixture.saved_versions().is_empty());
    assert!(reasons(&fixture.render()).contains("the listener is not served"));
}

/// Returns both kinds of Secret, with a certificate that is valid for two days from this many seconds on.
fn starting_in(seconds: i64) -> String {
    let start = clock::now().as_second() + seconds;
    let mut params = rcgen::CertificateParams::new(["a.com".to_owned()]).unwrap();
    params.not_before =
        rcgen::date_time_ymd(1970, 1, 1) + Duration::from_secs(start.unsigned_abs());
    params.not_after = params.not_before + Duration::from_secs(2 * 86_400);
    let key = rcgen::KeyPair::generate().unwrap();
    let chain = params.self_signed(&key).unwrap().pem();
    let key = key.serialize_pem();
    let spec = serde_json::json!({ "certificate": chain, "key": key });
    format!(
        "{}\n---\n{{type: TLSSecret, name: site.shop, spec: {spec}}}",
        secret("of-a", &(chain + &key))
    )
}

#[tokio::test]
async fn expired_certificate_does_not_replace_a_valid_one() {
    let mut fixture = Fixture::new(GATEWAY).await;
    fixture.put(&starting_in(-60)).await;
    let valid = fixture.render();
    fixture.put(&starting_in(-3 * 86_400)).await;
    let kept = fixture.render();
    assert_eq!(kept.resources, valid.resources);
    assert!(reasons(&kept).contains("or after"), "{kept:?}");
    assert_eq!(fixture.saved_versions(), ["of-a", "site.shop"]);

    fixture.put(&starting_in(-30)).await;
    assert_ne!(fixture.render().resources, valid.resources);
    assert!(fixture.saved_versions().is_empty());
}

#[tokio::test]
async fn certificate_takes_effect_when_it_becomes_valid() {
    let mut fixture = Fixture::new(GATEWAY).await;
    fixture.put(&starting_in(-60)).await;
    let valid = fixture.render();
    fixture.put(&starting_in(86_400)).await;
    let postponed = fixture.render();
    assert_eq!(postponed.resources, valid.resources);
    assert!(
        reasons(&postponed).contains("is not valid before"),
        "{postponed:?}"
    );
    assert_eq!(fixture.saved_versions(), ["of-a", "site.shop"]);

    let view = fixture.store.view();
    let now = clock::now().as_second();
    let (updates, next) = plan_release(&view, now);
    assert!(updates.is_empty());
    let (updates, next) =
        plan_release(&view, now + i64::try_from(next.unwrap().as_secs()).unwrap());
    assert_eq!(
        (Vec::from_iter(updates.into_values()), next),
        (vec![None, None], None)
    );
}
