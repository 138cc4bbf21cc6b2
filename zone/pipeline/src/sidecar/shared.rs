//! Rendering state that sidecars share: their outbounds, and the DNS table of a mesh.
//!
//! Both grow with the number of services, so they are rendered once and not once per proxy. Replicas
//! have the same outbounds. Workloads that the same policies select usually differ only in the tags
//! header, so their outbounds are rendered without their tags, and each gets a copy of the routes.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{Ipv4Addr, Ipv6Addr};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use prost::Message as _;

use torii_index::{OutboundView, ProxyId, SidecarProxy, SidecarView, VipOutbounds};
use torii_proto::kuma::mesh::v1alpha1::Dataplane;
use torii_proto::kuma::mesh::v1alpha1::dataplane::Networking;
use torii_proto::kuma::mesh::v1alpha1::dataplane::networking::Inbound;
use torii_resource::kinds::TrafficLog;
use torii_resource::meta::label;
use torii_resource::tags::Tags;
use torii_resource::targetref::{MatchedPolicies, ResourceIdentity, TargetKind};
use torii_translate::outbound::depends_on_workload;
use torii_translate::policy::access_log;
use torii_translate::upstream::policies::tags_header;
use torii_vip::ActiveVipCidrs;

use super::outbounds::IncrementalOutbounds;
use crate::interner::resources::ResourceInterner;
use crate::sidecar::outbound::dns_table;
use torii_render::ecds::split_listener;
use torii_render::mesh::outbound::with_tags_header;
use torii_render::{DataplaneFeatures, DnsMode, PortReuse};
use torii_render::{TypeUrl, XdsResource, XdsSnapshot};

/// State that lives as long as a proxy uses it.
pub(super) type Shared<T> = Arc<Mutex<T>>;

/// Finds the state that a sidecar can share with others.
#[derive(Debug, Default)]
pub(crate) struct SharedSidecarState {
    outbounds: Registry<OutboundsKey, IncrementalOutbounds>,
    /// By the address of the outbounds, and the tags header.
    routes: Registry<(usize, String), TaggedRoutes>,
    dns_tables: Registry<(InputKey, DnsMode), DnsTable>,
}

/// Includes the policies that set a proxy apart, and the ExternalServices that it may not use.
type OutboundsKey = (InputKey, AgentPaths, MatchedPolicies, Vec<Arc<str>>);

/// The paths of the log pipe and the trust store.
type AgentPaths = [Option<Arc<str>>; 2];

/// The ID, encoded spec and workload labels of a proxy that is reduced to what a rendering reads,
/// whether its host has IPv6, and which of its ports are reused.
type InputKey = (ProxyId, Vec<u8>, [Option<String>; 2], bool, PortReuse);

/// The labels that identify a proxy's workload in its spans.
const WORKLOAD_LABELS: [&str; 2] = [label::NAMESPACE, label::WORKLOAD];

fn input_key(proxy: &SidecarProxy, features: &DataplaneFeatures) -> InputKey {
    let labels = WORKLOAD_LABELS.map(|key| proxy.identity.labels.get(key).map(str::to_owned));
    (
        proxy.id.clone(),
        proxy.spec.encode_to_vec(),
        labels,
        features.ipv6,
        features.port_reuse,
    )
}

impl SharedSidecarState {
    /// Returns the up-to-date outbounds of the proxy and, if they lack its tags, its routes.
    pub(super) fn outbounds(
        &self,
        view: &SidecarView,
        features: &DataplaneFeatures,
        interner: &ResourceInterner,
    ) -> (Shared<IncrementalOutbounds>, Option<Shared<TaggedRoutes>>) {
        let mut view = view.clone();
        let mut logs = view
            .outbound
            .iter()
            .flat_map(|client| client.policies::<TrafficLog>());
        // Declared outbounds are reported by Dataplane, and access logs contain the proxy's address.
        let is_shared = view.proxy.outbounds().is_empty()
            && logs.next().is_none()
            && !access_log::mesh::logs_outbounds(&view.matched);
        drop(logs);
        let client = match &view.outbound {
            Some(client) if is_shared && !depends_on_workload(&view) => Some(client),
            _ => None,
        };
        let tags = client.map(|_| tags_header(&view.proxy.tag_sets()));
        let externals = client.iter().flat_map(|client| &client.upstreams.externals);
        let denied = externals
            .filter(|(_, external)| !external.permitted)
            .map(|(name, _)| name.clone())
            .collect();
        if is_shared {
            view.proxy = Arc::new(template(&view.proxy, client));
        }
        let features = DataplaneFeatures {
            log_pipe: if is_shared {
                None
            } else {
                features.log_pipe.clone()
            },
            ipv6: features.ipv6,
            system_ca: features.system_ca.clone(),
            port_reuse: features.port_reuse.min(PortReuse::Outbounds),
            ..DataplaneFeatures::default()
        };
        let paths = [features.log_pipe.clone(), features.system_ca.clone()];
        // Policies for inbounds or for single replicas must not affect what is shared.
        let client = view.outbound.as_ref().map(|client| client.matched.clone());
        view.matched = client.unwrap_or_default();
        // Replicas agree on mesh-wide policies, and a change to one of these needs no new state.
        let distinct = view.matched.filter(|policy| {
            policy.target.kind != TargetKind::Mesh || !policy.is_for_named_services()
        });
        let key = (input_key(&view.proxy, &features), paths, distinct, denied);
        let render = || IncrementalOutbounds::new(view.clone(), features, interner.clone());
        let shared = self.outbounds.get_or_insert(key, render);
        lock(&shared).refresh(view);
        let routes = tags.map(|tags| {
            let key = (Arc::as_ptr(&shared).addr(), tags.clone());
            let routes = self.routes.get_or_insert(key, || TaggedRoutes {
                outbounds: shared.clone(),
                untagged: XdsSnapshot::new(),
                tagged: XdsSnapshot::new(),
            });
            lock(&routes).refresh(&tags, interner);
            routes
        });
        (shared, routes)
    }

    /// Returns the up-to-date DNS table of the proxy.
    pub(super) fn dns_table(
        &self,
        view: &SidecarView,
        features: &DataplaneFeatures,
        mode: &DnsMode,
    ) -> Shared<DnsTable> {
        let networking = Networking {
            transparent_proxying: view.proxy.transparent_proxying().cloned(),
            ..Networking::default()
        };
        let mode = match mode {
            // The table is a route configuration, which does not contain the path.
            DnsMode::Socket(_) => DnsMode::Socket(Arc::default()),
            DnsMode::Port(port) => DnsMode::Port(*port),
        };
        let key = input_key(&unnamed(&view.proxy, networking), features);
        let hostnames = view
            .outbound
            .as_ref()
            .map(|client| &client.hostnames)
            .cloned()
            .unwrap_or_default();
        let render = || DnsTable::new(view, features, &mode, hostnames.clone());
        let shared = self.dns_tables.get_or_insert((key, mode.clone()), render);
        let mut table = lock(&shared);
        if table.vip_cidrs != view.vip_cidrs || table.hostnames.diff(&hostnames).next().is_some() {
            *table = render();
        }
        table.hostnames = hostnames;
        drop(table);
        shared
    }
}

/// Returns the parts of a proxy that its outbounds depend on, which are equal for replicas. With
/// `client`, only the namespace and the tags that its policies select are left of the workload.
fn template(proxy: &SidecarProxy, client: Option<&OutboundView>) -> SidecarProxy {
    let mut networking = proxy.spec.networking.clone().unwrap_or_default();
    let reduce = |mut tags: Tags| match client {
        None => tags,
        Some(client) => {
            let mut selected = client.selected_tags(&tags);
            // The namespace decides which policies of producers are foreign.
            selected.extend(tags.remove_entry(label::NAMESPACE));
            selected
        }
    };
    if let Some(gateway) = &mut networking.gateway {
        gateway.tags = reduce(std::mem::take(&mut gateway.tags));
    }
    let address = if proxy.local_addresses().loopback {
        networking.address
    } else if networking.address.contains(':') {
        Ipv6Addr::UNSPECIFIED.to_string()
    } else {
        Ipv4Addr::UNSPECIFIED.to_string()
    };
    let tag_sets = networking
        .inbound
        .into_iter()
        .map(|inbound| reduce(inbound.tags));
    let inbounds = tag_sets
        .collect::<BTreeSet<_>>()
        .into_iter()
        .map(|tags| Inbound {
            tags,
            ..Inbound::default()
        });
    let networking = Networking {
        address,
        advertised_address: String::new(),
        inbound: inbounds.collect(),
        ..networking
    };
    let mut template = unnamed(proxy, networking);
    let labels = WORKLOAD_LABELS
        .map(|key| Some((key, proxy.identity.labels.get(key)?)))
        .into_iter()
        .flatten()
        .filter(|(key, _)| client.is_none() || *key == label::NAMESPACE);
    template.identity.labels = labels.collect();
    template
}

fn unnamed(proxy: &SidecarProxy, networking: Networking) -> SidecarProxy {
    SidecarProxy {
        id: ProxyId {
            mesh: proxy.id.mesh.clone(),
            name: String::new(),
        },
        identity: ResourceIdentity::default(),
        spec: Dataplane {
            networking: Some(networking),
            ..Dataplane::default()
        },
    }
}

/// The route configurations of shared outbounds, with the tags header of one workload.
#[derive(Debug)]
pub(super) struct TaggedRoutes {
    /// Holding them keeps their address from being reused.
    outbounds: Shared<IncrementalOutbounds>,
    untagged: XdsSnapshot,
    pub(super) tagged: XdsSnapshot,
}

impl TaggedRoutes {
    /// Copies the route configurations that changed.
    fn refresh(&mut self, tags: &str, interner: &ResourceInterner) {
        const ROUTE: TypeUrl = TypeUrl::Route;
        let source = &lock(&self.outbounds).rendered.snapshot;
        for name in source.changed_since(ROUTE, &self.untagged) {
            let tagged = source
                .get(ROUTE, name)
                .map(|routes| with_tags_header(routes, tags));
            match tagged {
                Some(tagged) => self
                    .tagged
                    .insert(ROUTE, interner.intern(ROUTE, Arc::new(tagged))),
                None => self.tagged.remove(ROUTE, name),
            };
        }
        self.untagged.copy_type_from(ROUTE, source);
    }
}

/// The resource that contains the hostnames, with the inputs that it was rendered from.
#[derive(Debug)]
pub(super) struct DnsTable {
    hostnames: VipOutbounds,
    vip_cidrs: Arc<ActiveVipCidrs>,
    pub(super) resource: (TypeUrl, Arc<XdsResource>),
}

impl DnsTable {
    fn new(
        view: &SidecarView,
        features: &DataplaneFeatures,
        mode: &DnsMode,
        hostnames: VipOutbounds,
    ) -> Self {
        let listener = dns_table::build(mode, &dns_table::records(view, features));
        let mut parts = split_listener(&listener).into_iter().flatten();
        let route = parts.find(|(type_url, _)| *type_url == TypeUrl::Route);
        Self {
            hostnames,
            vip_cidrs: view.vip_cidrs.clone(),
            resource: route.unwrap_or_else(|| (TypeUrl::Listener, Arc::new(listener))),
        }
    }
}

/// Weak references to shared state.
#[derive(Debug)]
struct Registry<K, T>(Mutex<BTreeMap<K, Weak<Mutex<T>>>>);

impl<K, T> Default for Registry<K, T> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<K: Ord, T> Registry<K, T> {
    /// Returns the state for `key`, or new state if no proxy uses any.
    fn get_or_insert(&self, key: K, new: impl FnOnce() -> T) -> Shared<T> {
        let mut entries = lock(&self.0);
        if let Some(shared) = entries.get(&key).and_then(Weak::upgrade) {
            return shared;
        }
        entries.retain(|_, entry| entry.strong_count() > 0);
        let shared = Arc::new(Mutex::new(new()));
        entries.insert(key, Arc::downgrade(&shared));
        shared
    }
}

/// Ignores poisoning, because sidecars are rendered on the engine task, whose panic stops the zone.
pub(super) fn lock<T>(state: &Mutex<T>) -> MutexGuard<'_, T> {
    state.lock().unwrap_or_else(PoisonError::into_inner)
}
