//! Collects everything that claims a hostname, except for HostnameGenerators.
//!
//! A `group` limits the services that are collected to those of that group. The other sources are
//! always collected in full.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use jiff::Timestamp;

use torii_resource::kinds::VirtualOutbound;
use torii_vip::{HostnameSources, VipAllocator, VipLeases};

use super::invalidation::HostnameGroup;
use crate::index::context::CrossMeshContext;
use crate::index::mesh::MeshIndex;
use crate::index::tables::Tables;
use crate::view::MissingSecretPolicy;

/// Returns whether the index runs without a control plane, and so without a VIP allocator.
pub(super) fn is_offline(context: &CrossMeshContext) -> bool {
    context.missing_secrets == MissingSecretPolicy::Placeholder
}

/// Gives each of `names` that has no VIP its first free candidate.
pub(super) fn allocate_offline(leases: &mut Cow<'_, VipLeases>, names: &BTreeSet<Arc<str>>) {
    let missing = leases.plan(VipAllocator::Global, names, Timestamp::UNIX_EPOCH);
    for (address, lease) in missing.changes {
        leases.to_mut().put(address, lease);
    }
}

/// Collects the hostname sources of all meshes. Returns them with `leases`, which offline are
/// extended so that each hostname has a VIP.
pub(super) fn sources_and_leases<'a>(
    leases: &'a VipLeases,
    meshes: &BTreeMap<String, MeshIndex>,
    context: &CrossMeshContext,
    group: Option<&HostnameGroup>,
) -> (HostnameSources, Cow<'a, VipLeases>) {
    let mut sources = HostnameSources::default();
    for (mesh, index) in meshes {
        add_local_services(&mut sources, mesh, index.tables(), group);
        add_external_services(&mut sources, mesh, index.tables());
        add_gateways(&mut sources, mesh, index.tables());
        for policy in index.tables().policies.of_kind::<VirtualOutbound>() {
            sources.add_virtual_outbound(policy);
        }
    }
    add_remote_services(&mut sources, context, group);

    let mut leases = Cow::Borrowed(leases);
    if is_offline(context) {
        allocate_offline(&mut leases, &sources.names());
    }

    // The remaining hostnames have lost their source, and exist only while they have a lease.
    add_lingering(&mut sources, &leases, group);
    add_removed_services(&mut sources, &leases, meshes, context, group);
    sources.add_removed_tag_hostnames(&leases);
    (sources, leases)
}

fn add_local_services(
    sources: &mut HostnameSources,
    mesh: &str,
    tables: &Tables,
    group: Option<&HostnameGroup>,
) {
    let instances: Vec<_> = match group {
        Some(group) => group
            .services
            .iter()
            .flat_map(|service| tables.services.instances_of(service))
            .collect(),
        None => tables.services.instances().collect(),
    };
    for (tags, port) in instances {
        sources.add_instance(mesh, &tags.into(), port);
    }
}

fn add_external_services(sources: &mut HostnameSources, mesh: &str, tables: &Tables) {
    for external in tables.externals.iter() {
        if let Some((host, port)) = external.host_and_port() {
            let host = external.has_host_dns_entry.then_some(host);
            sources.add_external_service(
                mesh,
                &external.key.name,
                external.created,
                &external.service,
                port,
                host,
            );
        }
    }
}

fn add_gateways(sources: &mut HostnameSources, mesh: &str, tables: &Tables) {
    for gateway in tables.gateways.iter() {
        sources.add_gateway(
            mesh,
            &gateway.key.name,
            &gateway.generated_names,
            &gateway.tags,
            gateway.selectors.first(),
            gateway.listeners.iter().map(|listener| &**listener),
        );
    }
}

fn add_remote_services(
    sources: &mut HostnameSources,
    context: &CrossMeshContext,
    group: Option<&HostnameGroup>,
) {
    for (mesh, by_name) in &context.ingress_routes.remotes {
        let services: Vec<_> = match group {
            Some(group) => group
                .services
                .iter()
                .filter_map(|name| by_name.get(name))
                .collect(),
            None => by_name.values().collect(),
        };
        for remote in services.iter().flat_map(|service| &service.remotes) {
            sources.add_remote_service(mesh, &(&remote.tags).into());
        }
    }
}

fn add_lingering(sources: &mut HostnameSources, leases: &VipLeases, group: Option<&HostnameGroup>) {
    let names: Vec<_> = match group {
        Some(group) => group
            .names
            .iter()
            .filter(|name| leases.lingers(name))
            .collect(),
        None => leases.lingering_names().collect(),
    };
    for name in names {
        sources.add_lingering(name, leases);
    }
}

/// Adds the services that a mesh remembers, but no longer has in any zone.
fn add_removed_services(
    sources: &mut HostnameSources,
    leases: &VipLeases,
    meshes: &BTreeMap<String, MeshIndex>,
    context: &CrossMeshContext,
    group: Option<&HostnameGroup>,
) {
    for (mesh, index) in meshes {
        let tables = index.tables();
        let remembered = tables.last_protocols.all();
        let services: Vec<_> = match group {
            Some(group) => group
                .services
                .iter()
                .filter(|service| remembered.contains_key(*service))
                .collect(),
            None => remembered.keys().collect(),
        };
        for service in services {
            let exists = tables.services.contains(service)
                || tables.externals.contains(service)
                || context.remote_service(mesh, service).is_some();
            if !exists {
                sources.add_removed_service(service, leases);
            }
        }
    }
}
