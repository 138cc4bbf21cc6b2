//! Builds the view of a gateway group.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;

use torii_resource::kinds::TrafficPermission;
use torii_resource::policy::AttachmentPoint;

use super::GatewayGroup;
use crate::index::context::CrossMeshContext;
use crate::index::tables::{ReferencedNames, Tables};
use crate::model::{
    GatewayProxy, LocalAddresses, PolicySet, admin_endpoint, certificates, parse_ip, secret_name,
};
use crate::view::{ApiGatewayView, GatewayGroupView, GatewayView, ListenerView};

impl GatewayGroup {
    pub(in crate::index) fn view(
        &self,
        proxy: &Arc<GatewayProxy>,
        tables: &Tables,
        context: &CrossMeshContext,
    ) -> GatewayView {
        let shared = self
            .cached_view
            .get_or_init(|| Arc::new(self.build_view(tables, context)));
        GatewayView {
            proxy: proxy.clone(),
            group: shared.clone(),
        }
    }

    fn build_view(&self, tables: &Tables, context: &CrossMeshContext) -> GatewayGroupView {
        let specs = self.gateway.iter().flat_map(|gateway| &gateway.listeners);
        let mesh = tables.settings();
        let referenced = ReferencedNames {
            services: self.services.keys(),
            secrets: self.secrets(tables),
        };
        let local = self.local_addresses(tables, context);
        let mut upstreams = tables.upstreams(referenced, &[&self.tags], local, self.ipv6, context);
        upstreams.namespace = self.namespace().map(Arc::from);
        if !mesh.uses_zone_egress() {
            // Unlike a sidecar, a gateway then reaches MeshExternalServices directly
            // (targetref §5.2).
            upstreams.egresses = Arc::default();
        }
        GatewayGroupView {
            name: self.name.clone(),
            tags: self.tags.clone(),
            upstreams,
            drain: context.drains.own(),
            backend_faults: context.drains.backend_faults.clone(),
            gateway: self.gateway.clone(),
            edge_policies: self.edge_policies.clone(),
            api: self.api_gateway.clone().map(|gateway| {
                let policies = self.policies.get(&self.tags).cloned().unwrap_or_default();
                ApiGatewayView::new(gateway, policies, self.route_policies.clone())
            }),
            listeners: specs
                .zip(&self.listeners)
                .enumerate()
                .map(|(index, (spec, bound))| ListenerView {
                    index,
                    spec: spec.clone(),
                    tags: bound.tags.clone(),
                    routes: bound.routes.values().cloned().collect(),
                    mismatched_routes: bound.mismatched_routes.clone(),
                    target_ref_routes: bound.target_ref_routes.clone(),
                    policies: self.policies.get(&bound.tags).cloned().unwrap_or_default(),
                })
                .collect(),
            policies: tables
                .policies
                .selecting(AttachmentPoint::Gateway, &self.tags),
            matched: self.matched(tables),
            otlp_backends: tables.otlp_backends.clone(),
            access: tables.access.clone(),
            permissions: match mesh.mtls() {
                Some(_) => tables.policies.only::<TrafficPermission>(),
                None => PolicySet::default(),
            },
            ca: context.cas.get(&*mesh.name).cloned(),
            all_cas: if self.is_cross_mesh() {
                context.all_cas(&mesh.name)
            } else {
                Vec::new()
            },
        }
    }

    /// Returns the names of the secrets that the group needs.
    pub(super) fn secrets(&self, tables: &Tables) -> BTreeSet<Arc<str>> {
        let listeners = self.gateway.iter().flat_map(|gateway| &gateway.listeners);
        let sources = listeners.flat_map(|listener| certificates(listener));
        let mut names: BTreeSet<Arc<str>> = sources.filter_map(secret_name).collect();
        for service in self.services.keys() {
            names.extend(tables.external_secrets(service).cloned());
        }
        names
    }

    /// Returns the members' own addresses and ports, but only those that an upstream of the group
    /// points to. Adding or removing a member therefore rarely changes the shared view.
    fn local_addresses(&self, tables: &Tables, context: &CrossMeshContext) -> LocalAddresses {
        let specs = self.gateway.iter().flat_map(|gateway| &gateway.listeners);
        let api = self
            .api_gateway
            .iter()
            .flat_map(|gateway| gateway.listeners.one_per_port())
            .map(|listener| listener.port);
        let listeners: BTreeSet<u32> = specs.map(|spec| spec.port).chain(api).collect();
        let mesh = &*tables.mesh;
        let hosts = self.backend_hosts.resolved(&context.hosts).into_iter();
        let non_local: BTreeSet<(IpAddr, u32)> = self
            .services
            .keys()
            .flat_map(|service| {
                let remote_service = context.remote_service(mesh, service).into_iter();
                let remotes = remote_service
                    .flat_map(|remote_service| &remote_service.remotes)
                    .map(|remote| (&*remote.address, remote.port));
                tables.externals.addresses(service).chain(remotes)
            })
            .chain(hosts.map(|(host, port)| (host.as_str(), *port)))
            .flat_map(|(host, port)| {
                context
                    .hosts
                    .resolve(host)
                    .into_iter()
                    .filter_map(move |address| Some((parse_ip(&address)?, port)))
            })
            .collect();
        let is_upstream = |ip: IpAddr, port: u32| {
            let names = context.hosts.hostnames_for(ip);
            let by_hostname = names.flat_map(|name| tables.services.at_name(name));
            let mut local = tables.services.at_ip(ip).chain(by_hostname);
            non_local.contains(&(ip, port))
                || self.backend_hosts.contains(ip, port)
                || local.any(|(endpoint_port, service)| {
                    endpoint_port == port && self.services.contains_key(service)
                })
        };
        let members = self.member_addresses.keys().flat_map(|&(ip, admin_port)| {
            // Gateways that are not on loopback never connect to loopback addresses anyway.
            let admin = if self.loopback {
                admin_endpoint(admin_port)
            } else {
                None
            };
            listeners.iter().map(move |port| (ip, *port)).chain(admin)
        });
        let addresses = members
            .filter(|&(ip, port)| is_upstream(ip, port))
            .collect();
        LocalAddresses {
            loopback: self.loopback,
            listeners: addresses,
        }
    }
}
