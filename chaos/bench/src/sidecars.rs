//! Simulated sidecars that subscribe to everything that their listeners and clusters reference.

use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use prost::Message as _;
use tokio::task::JoinSet;

use torii_api_types::tokens::DataplaneTokenRequest;
use torii_ir::SecretName;
use torii_local::{LocalDeployment, wait_until};
use torii_proto::envoy::config::cluster::v3::Cluster;
use torii_proto::envoy::config::listener::v3::Listener;
use torii_proto::envoy::config::listener::v3::filter::ConfigType;
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::HttpConnectionManager;
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::http_connection_manager::RouteSpecifier;
use torii_proto::envoy::google::protobuf::value::Kind;
use torii_proto::envoy::google::protobuf::{ListValue, Struct, Value};
use torii_proto::envoy::service::discovery::v3::Resource;
use torii_render::{DNS_TABLE_ROUTE_CONFIG, TypeUrl};

use crate::client::{self, PartialResource, PartialResponse, StreamObserver, Target};
use crate::pods;
use crate::zone::{BenchResult, TIMEOUT, ZONE};

/// The type and name of each resource that a listener or cluster references.
type References = Vec<(TypeUrl, String)>;

/// Open xDS streams. They close when this is dropped.
pub struct Sidecars {
    all: Vec<(Arc<Sidecar>, JoinSet<()>)>,
    shared: Arc<Mutex<Received>>,
}

/// What all sidecars have received.
#[derive(Default)]
struct Received {
    /// References by resource version, so that each version is decoded once.
    references: HashMap<String, References>,
    /// Number of sidecars that received each route configuration.
    routes: HashMap<String, usize>,
}

#[derive(Default)]
struct Sidecar {
    shared: Arc<Mutex<Received>>,
    /// The latest DNS table, still encoded.
    dns_table: Mutex<Bytes>,
    has_secrets: AtomicBool,
    closed: AtomicBool,
}

impl Sidecars {
    /// Opens one connection for each Dataplane.
    pub async fn connect(deployment: &LocalDeployment, names: &[String]) -> BenchResult<Self> {
        let shared = Arc::default();
        let mut all = Vec::new();
        let global = deployment.client()?;
        for name in names {
            let claims = DataplaneTokenRequest {
                mesh: "default".to_owned(),
                name: name.clone(),
                valid_for: "24h".to_owned(),
                ..DataplaneTokenRequest::default()
            };
            let target = Target {
                address: deployment.layout().zone_address(0),
                ca: std::fs::read_to_string(deployment.layout().zone_ca(ZONE))?,
                token: global.issue_dataplane_token(&claims).await?,
                streams_per_connection: 1,
                metadata: node_metadata(),
                route_config: None,
            };
            let sidecar = Arc::new(Sidecar {
                shared: Arc::clone(&shared),
                ..Sidecar::default()
            });
            let stream = client::open_streams(&target, vec![name.clone()], &sidecar).await?;
            // One at a time, so that an unoptimized zone keeps answering the other connections.
            let configured = wait_until("a sidecar has its DNS table", TIMEOUT, || async {
                let is_done =
                    sidecar.closed.load(Ordering::Relaxed) || !lock(&sidecar.dns_table).is_empty();
                is_done.then_some(()).ok_or_else(|| name.clone())
            });
            configured.await?;
            all.push((sidecar, stream));
        }
        Ok(Self { all, shared })
    }

    /// Returns how often the sidecars have received the routes for a Service's ClusterIP in total.
    pub fn route_updates(&self, service: usize) -> usize {
        let route = format!("outbound:{}:80:*", pods::cluster_ip(service));
        lock(&self.shared)
            .routes
            .get(&route)
            .copied()
            .unwrap_or_default()
    }

    /// Waits until every sidecar has the routes for a Service's ClusterIP, and its mesh hostname.
    pub async fn wait_for(&self, service: usize) -> BenchResult<()> {
        let route = format!("outbound:{}:80:*", pods::cluster_ip(service));
        let hostname = format!("\"{}.mesh", pods::service_tag(service));
        let sidecars = || self.all.iter().map(|(sidecar, _)| sidecar);
        let is_closed = || sidecars().any(|sidecar| sidecar.closed.load(Ordering::Relaxed));
        let configured = wait_until("all sidecars have the Service", TIMEOUT, || async {
            let routes = lock(&self.shared).routes.get(&route).copied();
            let mut tables = sidecars().map(|sidecar| lock(&sidecar.dns_table).clone());
            let first = tables.next().unwrap_or_default();
            let is_done = routes >= Some(self.all.len())
                && tables.all(|table| table == first)
                && String::from_utf8_lossy(&first).contains(&hostname);
            (is_done || is_closed())
                .then_some(())
                .ok_or_else(|| format!("{routes:?} have {route}"))
        });
        configured.await?;
        if is_closed() {
            return Err("the zone closed an xDS stream".into());
        }
        Ok(())
    }
}

impl StreamObserver for Sidecar {
    fn subscriptions(&self, response: &PartialResponse) -> Option<Vec<(TypeUrl, Vec<String>)>> {
        let mut names: HashMap<TypeUrl, Vec<String>> = HashMap::new();
        let type_url = response.resource_type()?;
        if matches!(type_url, TypeUrl::Cluster | TypeUrl::Listener) {
            let mut shared = lock(&self.shared);
            for bytes in &response.resources {
                let version = PartialResource::decode(bytes.clone()).ok()?.version;
                let all = shared.references.entry(version);
                for (type_url, name) in
                    all.or_insert_with(|| references(type_url, bytes).unwrap_or_default())
                {
                    names.entry(*type_url).or_default().push(name.clone());
                }
            }
        }
        if !self.has_secrets.swap(true, Ordering::Relaxed) {
            let secrets = [SecretName::identity("default"), SecretName::ca("default")];
            names.insert(
                TypeUrl::Secret,
                secrets.map(|name| name.as_str().to_owned()).into(),
            );
        }
        Some(names.into_iter().collect())
    }

    fn on_ack(&self, response: &PartialResponse) {
        if response.resource_type() != Some(TypeUrl::Route) {
            return;
        }
        let mut shared = lock(&self.shared);
        for bytes in &response.resources {
            let name = PartialResource::decode(bytes.clone())
                .unwrap_or_default()
                .name;
            if name == DNS_TABLE_ROUTE_CONFIG {
                *lock(&self.dns_table) = bytes.clone();
            }
            *shared.routes.entry(name).or_default() += 1;
        }
    }

    fn on_closed(&self) {
        self.closed.store(true, Ordering::Relaxed);
    }
}

/// Returns what an encoded listener or cluster references, or `None` if it is invalid.
fn references(type_url: TypeUrl, resource: &Bytes) -> Option<References> {
    let body = Resource::decode(resource.clone()).ok()?.resource?.value;
    if type_url == TypeUrl::Cluster {
        let cluster = Cluster::decode(&*body).ok()?;
        let endpoints = cluster
            .eds_cluster_config
            .map(|_| (TypeUrl::Endpoint, cluster.name));
        return Some(Vec::from_iter(endpoints));
    }
    let filters = Listener::decode(&*body)
        .ok()?
        .filter_chains
        .into_iter()
        .flat_map(|chain| chain.filters);
    let references = filters.filter_map(|filter| match filter.config_type? {
        ConfigType::ConfigDiscovery(_) => Some((TypeUrl::ExtensionConfig, filter.name)),
        ConfigType::TypedConfig(config) => {
            match HttpConnectionManager::decode(&*config.value)
                .ok()?
                .route_specifier?
            {
                RouteSpecifier::Rds(rds) => Some((TypeUrl::Route, rds.route_config_name)),
                _ => None,
            }
        }
    });
    Some(references.collect())
}

/// Returns the node metadata of a `torii dp run` with its DNS proxy.
fn node_metadata() -> Struct {
    let value = |kind| Value { kind: Some(kind) };
    let text = |text: &str| value(Kind::StringValue(text.to_owned()));
    let values = vec![text("feature-embedded-dns")];
    let fields = [
        ("dataplane.dns.port", text("15054")),
        ("workdir", text("/w")),
        ("features", value(Kind::ListValue(ListValue { values }))),
    ]
    .map(|(key, value)| (key.to_owned(), value));
    Struct {
        fields: fields.into_iter().collect(),
    }
}

fn lock<T>(state: &Mutex<T>) -> MutexGuard<'_, T> {
    state.lock().unwrap_or_else(PoisonError::into_inner)
}
