//! Answers Envoy's requests from the saved resources.

use prost::Message as _;

use torii_proto::envoy::config::route::v3::RouteConfiguration;
use torii_proto::envoy::google::protobuf::Any;
use torii_proto::envoy::service::discovery::v3::{
    DeltaDiscoveryRequest, DeltaDiscoveryResponse, Resource,
};

use super::{AcceptedConfig, CLUSTER, LISTENER, ROUTE, WILDCARD_TYPES};

impl AcceptedConfig {
    /// Records a request, and returns the saved resources that it asks for.
    pub(in crate::xds_cache) fn respond(
        &mut self,
        request: &DeltaDiscoveryRequest,
    ) -> Option<DeltaDiscoveryResponse> {
        let type_url = request.type_url.as_str();
        let is_first = self
            .types
            .get(type_url)
            .is_none_or(|state| !state.is_requested_on_stream);
        self.record_request(request);
        let state = self.types.get(type_url)?;
        let usable = state
            .saved
            .values()
            .filter(|saved| !saved.is_superseded)
            .map(|saved| Resource::clone(&saved.resource));
        let mut response = DeltaDiscoveryResponse::default();
        if self.is_revoked {
            return None;
        } else if self.has_listeners_of_zone {
            // Everything else comes from the zone, and so follows the current policies.
            if is_first && type_url == LISTENER {
                response.resources = usable
                    .filter(|listener| {
                        self.fallbacks.contains(&listener.name)
                            && self.rejected.contains_key(&listener.name)
                    })
                    .collect();
            }
        } else if WILDCARD_TYPES.contains(&type_url) {
            if !is_first {
                return None;
            }
            response.resources = usable.collect();
            // A starting Envoy requests no listeners until these clusters are warm.
            if type_url == CLUSTER
                && !self
                    .types
                    .get(LISTENER)
                    .is_some_and(|listeners| listeners.is_requested)
            {
                response
                    .resources
                    .retain(|cluster| !waits_for_backend(cluster));
                self.has_deferred_clusters = response.resources.len() < state.saved.len();
            }
        } else {
            let names = request.resource_names_subscribe.iter();
            for name in names.filter(|name| !state.held.contains_key(*name)) {
                match state.saved.get(name) {
                    Some(saved) => response.resources.push(Resource::clone(&saved.resource)),
                    // Envoy would wait for it, and start no listener.
                    None if type_url == ROUTE => response.resources.push(empty_route_table(name)),
                    None => response.removed_resources.push(name.clone()),
                }
            }
        }
        // Envoy's start needs a response for each wildcard type, even an empty one.
        let is_awaited = is_first && !self.has_listeners && WILDCARD_TYPES.contains(&type_url);
        if response.resources.is_empty() && response.removed_resources.is_empty() && !is_awaited {
            return None;
        }
        Some(self.offer(type_url, response))
    }

    /// Returns the clusters that were left out, if `request` is the one for listeners. As in a zone,
    /// the listeners then wait for them for a limited time.
    pub(in crate::xds_cache) fn deferred_clusters(
        &mut self,
        request: &DeltaDiscoveryRequest,
    ) -> Option<DeltaDiscoveryResponse> {
        if request.type_url != LISTENER || !std::mem::take(&mut self.has_deferred_clusters) {
            return None;
        }
        let saved = self
            .types
            .get(CLUSTER)?
            .saved
            .values()
            .map(|saved| &*saved.resource);
        let response = DeltaDiscoveryResponse {
            resources: saved
                .filter(|cluster| waits_for_backend(cluster))
                .cloned()
                .collect(),
            ..DeltaDiscoveryResponse::default()
        };
        Some(self.offer(CLUSTER, response))
    }

    /// Returns whether Envoy has yet to acknowledge clusters, which it does when they are warm.
    pub(in crate::xds_cache) fn has_warming_clusters(&self) -> bool {
        self.types
            .get(CLUSTER)
            .is_some_and(|clusters| !clusters.offered.is_empty())
    }

    /// Returns whether Envoy has yet to answer a response of this stream. Once it has listeners,
    /// clusters do not count, because a backend can keep one warming for any time.
    pub(in crate::xds_cache) fn is_applying(&self) -> bool {
        self.types.iter().any(|(type_url, state)| {
            state.is_requested_on_stream
                && !state.offered.is_empty()
                && !(type_url == CLUSTER && self.has_listeners)
        })
    }

    fn offer(
        &mut self,
        type_url: &str,
        mut response: DeltaDiscoveryResponse,
    ) -> DeltaDiscoveryResponse {
        self.last_nonce += 1;
        response.nonce = format!("saved-{}", self.last_nonce);
        type_url.clone_into(&mut response.type_url);
        self.record_response(&response);
        response
    }
}

fn empty_route_table(name: &str) -> Resource {
    let table = RouteConfiguration {
        name: name.to_owned(),
        ..RouteConfiguration::default()
    };
    Resource {
        name: name.to_owned(),
        version: "empty".to_owned(),
        resource: Some(Any {
            type_url: ROUTE.to_owned(),
            value: table.encode_to_vec(),
        }),
        ..Resource::default()
    }
}

fn waits_for_backend(cluster: &Resource) -> bool {
    let body = cluster.resource.as_ref().map(|any| &any.value[..]);
    torii_render::backend_wait(body.unwrap_or_default()).is_some()
}
