use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use tempfile::TempDir;

use torii_api::resources::system_change;
use torii_mesh::{Index, ProxyId};
use torii_render::{Rendered, TypeUrl, render_gateway};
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

/// A zone's store, and an index that has followed it from its beginning.
struct World {
    folder: TempDir,
    store: Store,
    index: Index,
}

impl World {
    async fn new(documents: &str) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let store = open(folder.path()).await;
        let index = Index::new("east");
        let mut world = Self {
            folder,
            store,
            index,
        };
        world.put(documents).await;
        world
    }

    /// Writes resources in one batch, as every door of the zone does.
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
            marks: marks(&view, &changes),
            changes,
            ..Proposal::default()
        };
        let mut feed = self.store.watch(view.revision());
        self.store.propose(proposal).await.unwrap();
        let Some(StoreEvent::Batch(batch)) = feed.next().await else {
            panic!("nothing has changed");
        };
        let resources = batch.changes.iter();
        let resources = resources.map(|change| (change.key.clone(), change.after.clone()));
        self.index.apply_with(changed(&batch), resources);
    }

    /// Renders the gateway. A zone that has only the state gives the same, in whatever order it reads it.
    fn served(&self) -> Rendered {
        let id = ProxyId {
            mesh: "default".to_owned(),
            name: "gw".to_owned(),
        };
        let followed = render_gateway(&self.index.view(&id).unwrap());
        let view = self.store.view();
        let mut anew = Index::new("east");
        let mut resources: Vec<_> = view.iter().cloned().collect();
        resources.reverse();
        let backwards = resources
            .into_iter()
            .map(|one| (one.key.clone(), Some(one)));
        anew.apply(backwards);
        anew.apply_with(all(&view).map(|(key, spec)| (key, Some(spec))), []);
        assert_eq!(followed, render_gateway(&anew.view(&id).unwrap()));
        let mut started = Index::new("east");
        started.replace_with(all(&view), view.iter().cloned());
        assert_eq!(followed, render_gateway(&started.view(&id).unwrap()));
        followed
    }

    /// Names of the versions that are kept.
    fn kept(&self) -> Vec<String> {
        let view = self.store.view();
        all(&view).map(|(key, _)| key.name).collect()
    }

    async fn restart(self) -> Self {
        self.store.shutdown().await;
        drop(self.store);
        let store = open(self.folder.path()).await;
        let view = store.view();
        let mut index = Index::new("east");
        index.replace_with(all(&view), view.iter().cloned());
        Self {
            store,
            index,
            folder: self.folder,
        }
    }
}

async fn open(folder: &Path) -> Store {
    let config = StoreConfig::single("east", folder);
    Store::open(config, None).await.unwrap()
}

/// A certificate for this host, and its key.
fn certificate(host: &str) -> (String, String) {
    let made = rcgen::generate_simple_self_signed([host.to_owned()]).unwrap();
    (made.cert.pem(), made.signing_key.serialize_pem())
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
async fn a_certificate_that_turns_bad_is_served_as_it_was_also_after_a_restart() {
    let mut world = World::new(GATEWAY).await;
    let (chain, key) = certificate("a.com");
    world.put(&secret("of-a", &(chain.clone() + &key))).await;
    let good = world.served();
    assert_eq!(reasons(&good), "");
    // Without its key, and then nothing at all.
    for bad in [&*chain, "nothing"] {
        world.put(&secret("of-a", bad)).await;
        let bad = world.served();
        assert_eq!(bad.parts, good.parts);
        assert!(
            reasons(&bad).contains("the last good one is still served"),
            "{bad:?}"
        );
    }
    let mut world = world.restart().await;
    assert_eq!(world.served().parts, good.parts);

    let (chain, key) = certificate("a.com");
    world.put(&secret("of-a", &(chain + &key))).await;
    let new = world.served();
    assert_eq!(reasons(&new), "");
    assert_ne!(new.parts, good.parts);
    assert!(world.kept().is_empty(), "a key that nobody needs");
}

#[tokio::test]
async fn what_is_in_a_listener_or_an_external_service_itself_goes_on_as_well() {
    let resources = |certificate: &str, authority: &str, path: &str| {
        let (certificate, authority) = (BASE64.encode(certificate), BASE64.encode(authority));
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
networking: {{address: 'example.com:443', tls: {{enabled: true, caCert: {{inline: {authority}}}}}}}"
        )
    };
    let mut world = World::new(GATEWAY).await;
    let (chain, key) = certificate("a.com");
    world
        .put(&resources(&(chain.clone() + &key), &chain, "/"))
        .await;
    let good = world.served();
    assert_eq!(reasons(&good), "");
    assert_eq!(good.parts.of_type(TypeUrl::Cluster).len(), 1);
    world.put(&resources("nothing", "nothing", "/")).await;
    assert_eq!(world.served().parts, good.parts);
    assert_eq!(world.kept(), ["out", "gw"]);
    // The rest of what is written counts.
    world.put(&resources("nothing", "nothing", "/new")).await;
    assert_ne!(world.served().parts, good.parts);
    let mut world = world.restart().await;
    world
        .put(&resources(&(chain.clone() + &key), &chain, "/"))
        .await;
    assert_eq!(world.served(), good);
    assert!(world.kept().is_empty());
}

/// A private key that is deleted has to be gone.
#[tokio::test]
async fn nothing_stays_of_a_secret_that_is_deleted_or_that_no_proxy_uses() {
    let mut world = World::new(GATEWAY).await;
    let (chain, key) = certificate("a.com");
    for name in ["of-a", "of-nobody"] {
        world.put(&secret(name, &(chain.clone() + &key))).await;
        world.put(&secret(name, "nothing")).await;
    }
    assert_eq!(world.kept(), ["of-a"]);
    world.delete::<Secret>("of-a").await;
    assert!(world.kept().is_empty());
    let without = world.served();
    assert!(reasons(&without).contains("Secret default/of-a is not there"));
    assert_eq!(without.parts.of_type(TypeUrl::Listener).len(), 1);

    // And when its listener goes.
    world.put(&secret("of-a", &(chain + &key))).await;
    world.put(&secret("of-a", "nothing")).await;
    assert_eq!(world.kept(), ["of-a"]);
    world.delete::<MeshGateway>("gw").await;
    assert!(world.kept().is_empty());
}

/// Between the two writes certificate and key do not belong together.
#[tokio::test]
async fn a_client_certificate_in_two_secrets_is_replaced_without_a_gap() {
    let mut world = World::new(GATEWAY).await;
    world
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
    let (old, new) = (certificate("client"), certificate("client"));
    let both = [secret("chain", &old.0), secret("key", &old.1)];
    world.put(&both.join("\n---\n")).await;
    let before = world.served();
    assert_eq!(before.parts.of_type(TypeUrl::Cluster).len(), 1);
    world.put(&secret("chain", &new.0)).await;
    assert_eq!(world.served().parts, before.parts);
    assert_eq!(world.kept(), ["chain"]);
    world.put(&secret("key", &new.1)).await;
    let after = world.served();
    assert_ne!(after.parts, before.parts);
    assert_eq!(after.parts.of_type(TypeUrl::Cluster).len(), 1);
    assert!(world.kept().is_empty());
}

/// Such a route comes from a global that is not ours: our own door refuses it.
#[tokio::test]
async fn a_route_that_turns_bad_is_served_as_it_was_also_after_a_restart() {
    let route = |path: &str| {
        format!(
            "type: MeshGatewayRoute
name: r
selectors: [{{match: {{kuma.io/service: gw}}}}]
conf: {{http: {{rules: [{{matches: [{{path: {{match: PREFIX, value: {path}}}}}], backends: [{{destination: {{kuma.io/service: a}}}}]}}]}}}}"
        )
    };
    let mut world = World::new(GATEWAY).await;
    world.put(&route("/a")).await;
    let good = world.served();
    for bad in ["no-path", "none-either"] {
        world.put(&route(bad)).await;
        assert_eq!(world.served().parts, good.parts);
    }
    let mut world = world.restart().await;
    assert_eq!(world.served().parts, good.parts);
    world.delete::<MeshGatewayRoute>("r").await;
    assert!(world.kept().is_empty());
    assert_ne!(world.served().parts, good.parts);
}

#[tokio::test]
async fn a_write_keeps_no_more_than_the_store_takes_with_it() {
    let mut world = World::new(GATEWAY).await;
    let (chain, key) = certificate("a.com");
    // Other text between the blocks is no fault.
    let large = format!("{}\n{chain}{key}", "x".repeat(MOST));
    world.put(&secret("of-a", &large)).await;
    assert_eq!(reasons(&world.served()), "");
    world.put(&secret("of-a", "nothing")).await;
    assert!(world.kept().is_empty());
    assert!(reasons(&world.served()).contains("the listener is left out"));
}
