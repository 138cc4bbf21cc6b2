//! Gives the zone the endpoints that its store lacks. Runs on every replica.
//!
//! The holder of the Lease stores the endpoints of Services, which takes a quorum and a disk. Whatever takes one
//! of the three away also moves pods. So each replica compares the stored Services with the EndpointSlices, and
//! the zone serves a difference from memory.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use futures::stream::{self, BoxStream};
use futures::{FutureExt as _, StreamExt as _};
use k8s_openapi::api::discovery::v1::EndpointSlice;
use kube::api::ListParams;
use kube::runtime::watcher::Event;
use kube::{Api, Client, ResourceExt as _};
use serde::Deserialize as _;
use serde_json::Value;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until};
use torii_api_types::gateway_api::UnstoredEndpoints;
use torii_resource::gateway_api::BackendService;
use torii_resource::kinds::Dataplane;
use torii_resource::{JsonKind as _, Kind as _};

use super::backend_service::{
    self, SERVICE_LABEL, SidecarInbounds, SliceEndpoints, with_endpoints,
};
use crate::cluster::{ApiError, GuardedEvent, WatchReadiness, WatchScope, watch_config};
use crate::control_plane::ControlPlaneClient;
use crate::control_plane::mirror::{self, MirrorEvent};

/// Name of this task in logs.
pub(crate) const TASK: &str = "unstored endpoints";
/// Time that a change gets to reach the store, and time between two reports of it. A new leader of the zone
/// starts from the store.
const DELAY: Duration = Duration::from_secs(1);
/// Maximum number of Services in one report.
const MAX_BATCH: usize = 32;
/// Timeout of a request to the API server. The reports of other Services wait for it.
const LIST_TIMEOUT: Duration = Duration::from_secs(5);

/// The slices of each Service by their names. Here a Service has the name of its resource, `NAME.NAMESPACE`.
type Slices = BTreeMap<String, BTreeMap<String, SliceEndpoints>>;

/// What this replica knows, without I/O.
#[derive(Default)]
struct Comparison {
    stored: BTreeMap<String, BackendService>,
    /// `None` until they have been listed, as is `sidecars`. An incomplete view would empty a proxy.
    slices: Option<Slices>,
    listing: Slices,
    sidecars: Option<SidecarInbounds>,
    /// What was last reported in place of a stored version.
    reported: BTreeMap<String, BackendService>,
    /// When each Service is compared next.
    due: BTreeMap<String, Instant>,
}

impl Comparison {
    fn schedule(&mut self, service: &str, now: Instant) {
        if self.stored.contains_key(service) {
            self.due.entry(service.to_owned()).or_insert(now + DELAY);
        }
    }

    fn on_services(&mut self, event: MirrorEvent<Option<BackendService>>, now: Instant) {
        if event.is_complete {
            self.stored.clear();
        }
        for (key, service) in event.resources {
            self.reported.remove(&key.name);
            self.stored.remove(&key.name);
            self.stored
                .extend(service.map(|service| (key.name.clone(), service)));
            self.schedule(&key.name, now);
        }
    }

    fn on_sidecars(&mut self, event: MirrorEvent<Vec<SocketAddr>>) {
        if event.is_complete {
            self.sidecars = Some(SidecarInbounds::default());
        }
        if let Some(sidecars) = &mut self.sidecars {
            for (dataplane, inbounds) in event.resources {
                sidecars.set(&dataplane, inbounds);
            }
        }
    }

    fn on_slice(&mut self, event: GuardedEvent<EndpointSlice>, now: Instant) {
        let (object, slices, is_deleted) = match event {
            Event::Init => return self.listing.clear(),
            Event::InitDone => {
                self.slices = Some(std::mem::take(&mut self.listing));
                self.due = self
                    .stored
                    .keys()
                    .map(|name| (name.clone(), now + DELAY))
                    .collect();
                return;
            }
            Event::InitApply(object) => (object, Some(&mut self.listing), false),
            Event::Apply(object) => (object, self.slices.as_mut(), false),
            Event::Delete(object) => (object, self.slices.as_mut(), true),
        };
        let (Some(slices), Ok(slice)) = (slices, object.0) else {
            return;
        };
        let name = slice.name_any();
        let namespace = slice.namespace().unwrap_or_default();
        let endpoints = SliceEndpoints::new(slice);
        let service = format!("{}.{namespace}", endpoints.service);
        let of_service = slices.entry(service.clone()).or_default();
        if is_deleted {
            of_service.remove(&name);
        } else {
            of_service.insert(name, endpoints);
        }
        if of_service.is_empty() {
            slices.remove(&service);
        }
        self.schedule(&service, now);
    }

    fn deadline(&self) -> Option<Instant> {
        if self.slices.is_none() || self.sidecars.is_none() {
            return None;
        }
        self.due.values().min().copied()
    }

    /// Returns the due Services that proxies may have with other endpoints than the watch has seen.
    fn take_due(&mut self, now: Instant) -> Vec<UnstoredEndpoints> {
        let mut found = Vec::new();
        let (Some(slices), Some(sidecars)) = (&self.slices, &self.sidecars) else {
            return found;
        };
        for (name, _) in self.due.extract_if(.., |_, due| *due <= now) {
            let Some(stored) = self.stored.get(&name) else {
                continue;
            };
            let of_service = slices.get(&name).into_iter().flat_map(BTreeMap::values);
            let current = with_endpoints(stored, &of_service.collect::<Vec<_>>(), sidecars);
            if current != *stored || self.reported.contains_key(&name) {
                found.push(UnstoredEndpoints {
                    name,
                    stored: stored.clone(),
                    current,
                });
            }
            if found.len() == MAX_BATCH {
                break;
            }
        }
        found
    }
}

/// Runs until a watch ends, which none does.
pub(crate) async fn run(client: Client, scope: WatchScope, zone: ControlPlaneClient) {
    let zone = zone.without_quorum();
    let spec = |resource: &Value| BackendService::deserialize(&resource["spec"]).ok();
    let mut services = follow(&zone, &BackendService::DESCRIPTOR, spec);
    let mut watches = None;
    let mut state = Comparison::default();
    loop {
        // A cluster without routes to Services needs no further watch.
        if watches.is_none() && !state.stored.is_empty() {
            let config = watch_config().labels(SERVICE_LABEL);
            let slices =
                scope.watch_builtin::<EndpointSlice>(&client, config, &WatchReadiness::default());
            let sidecars = follow(&zone, &Dataplane::DESCRIPTOR, backend_service::inbounds);
            watches = Some((slices, sidecars));
        }
        let Some((slices, sidecars)) = &mut watches else {
            let Some(event) = services.next().await else {
                return;
            };
            state.on_services(event, Instant::now());
            continue;
        };
        let deadline = state.deadline();
        tokio::select! {
            Some(event) = services.next() => state.on_services(event, Instant::now()),
            Some(event) = sidecars.next() => state.on_sidecars(event),
            Some(event) = slices.next() => state.on_slice(event, Instant::now()),
            () = sleep_until(deadline.unwrap_or_else(Instant::now)), if deadline.is_some() => {
                Box::pin(report(&client, &zone, &mut state)).await;
            }
            else => return,
        }
    }
}

/// Returns the events of [`mirror::follow`] for one kind.
fn follow<T: Default + Send + 'static>(
    zone: &ControlPlaneClient,
    kind: &'static torii_resource::Descriptor,
    reduce: fn(&Value) -> T,
) -> BoxStream<'static, MirrorEvent<T>> {
    let (sender, mut events) = mpsc::channel(1);
    let following = mirror::follow(zone.clone(), vec![kind], reduce, move |event| {
        let sender = sender.clone();
        async move { sender.send(event).await.is_ok() }.boxed()
    });
    let driver = following.into_stream().filter_map(async |()| None);
    stream::select(
        driver,
        stream::poll_fn(move |context| events.poll_recv(context)),
    )
    .boxed()
}

async fn report(client: &Client, zone: &ControlPlaneClient, state: &mut Comparison) {
    let mut confirmed = Vec::new();
    let mut can_list = true;
    for mut service in state.take_due(Instant::now()) {
        let earlier = state.reported.get(&service.name);
        // It may be this replica's watch that lags, and only the API server can tell.
        if earlier != Some(&service.current) {
            let listed = if can_list {
                list(client, &service.name).await
            } else {
                None
            };
            can_list = listed.is_some();
            let (Some(listed), Some(sidecars)) = (listed, &state.sidecars) else {
                state.schedule(&service.name, Instant::now());
                continue;
            };
            service.current = with_endpoints(
                &service.stored,
                &listed.iter().collect::<Vec<_>>(),
                sidecars,
            );
            if service.current == service.stored && earlier.is_none() {
                continue;
            }
            tracing::info!(
                service = service.name,
                "reporting endpoints that the zone has not stored"
            );
        }
        state.schedule(&service.name, Instant::now());
        state
            .reported
            .insert(service.name.clone(), service.current.clone());
        confirmed.push(service);
    }
    if confirmed.is_empty() {
        return;
    }
    if let Err(error) = zone.put_endpoints(&confirmed).await {
        return tracing::warn!(%error, "failed to report endpoints; retrying");
    }
    for service in confirmed {
        if service.current == service.stored {
            state.reported.remove(&service.name);
        }
    }
}

/// Reads the present slices of a Service. Returns `None` after a failure.
async fn list(client: &Client, service: &str) -> Option<Vec<SliceEndpoints>> {
    let (name, namespace) = service.rsplit_once('.')?;
    let api = Api::<EndpointSlice>::namespaced(client.clone(), namespace);
    let of_service = ListParams::default().labels(&format!("{SERVICE_LABEL}={name}"));
    match tokio::time::timeout(LIST_TIMEOUT, api.list(&of_service))
        .await
        .ok()?
    {
        Ok(slices) => Some(slices.into_iter().map(SliceEndpoints::new).collect()),
        Err(error) => {
            tracing::debug!(service, error = %ApiError::from(error), "failed to list EndpointSlices");
            None
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use torii_resource::ResourceKey;

    use super::*;
    use crate::cluster::Guarded;

    fn slice(address: &str) -> Guarded<EndpointSlice> {
        let metadata =
            json!({"name": "shop-a", "namespace": "team", "labels": {SERVICE_LABEL: "shop"}});
        let object = json!({"metadata": metadata, "addressType": "IPv4", "ports": [{"port": 8080}], "endpoints": [{"addresses": [address]}]});
        Guarded(Ok(serde_json::from_value(object).unwrap()))
    }

    fn complete<T>(resources: Vec<(ResourceKey, T)>) -> MirrorEvent<T> {
        MirrorEvent {
            is_complete: true,
            revision: 1,
            resources,
        }
    }

    #[test]
    fn only_lasting_difference_in_complete_view_is_due() {
        let stored = |address: &str| {
            let spec =
                json!({"ports": [{"port": 80, "endpoints": [{"address": address, "port": 8080}]}]});
            let key = ResourceKey::new("BackendService", "", "shop.team");
            complete(vec![(
                key,
                serde_json::from_value::<BackendService>(spec).ok(),
            )])
        };
        let now = Instant::now();
        let mut state = Comparison::default();
        state.on_services(stored("10.0.0.1"), now);
        state.on_sidecars(complete(Vec::new()));
        state.on_slice(Event::Init, now);
        assert_eq!(state.take_due(now + DELAY), []);
        state.on_slice(Event::InitApply(slice("10.0.0.1")), now);
        state.on_slice(Event::InitDone, now);
        assert_eq!(state.take_due(now + DELAY), []);

        state.on_slice(Event::Apply(slice("10.0.0.2")), now);
        assert_eq!(state.take_due(now), []);
        state.on_services(stored("10.0.0.2"), now);
        assert_eq!(state.take_due(now + DELAY), []);

        state.on_slice(Event::Apply(slice("10.0.0.3")), now);
        let due = state.take_due(now + DELAY);
        assert_eq!(
            due[0].current.ports[0].endpoints[0].address.to_string(),
            "10.0.0.3"
        );
    }
}
