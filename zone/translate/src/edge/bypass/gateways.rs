//! Compares the gateways of a zone with each other. Each is translated by itself, and knows only its own routes.

use std::collections::BTreeMap;
use std::sync::Arc;

use torii_ir::{self as ir, Diagnostic, Diagnostics};

use super::{Bypasses, TableHosts};

/// The routes and the TCP and TLS listeners of one translated gateway.
#[derive(Clone, Debug, Default)]
pub struct GatewayWays {
    gateway: Option<Arc<ir::ResourceRef>>,
    mesh: Arc<str>,
    tables: BTreeMap<Arc<str>, TableHosts>,
}

impl GatewayWays {
    pub(crate) fn new(gateway: &ir::Gateway, bypasses: &Bypasses) -> Self {
        let name = gateway
            .source
            .as_ref()
            .map(|source| Arc::new(source.resource.clone()));
        let mut tables = bypasses.tables().clone();
        for table in tables.values_mut() {
            table.gateway.clone_from(&name);
        }
        Self {
            gateway: name,
            mesh: gateway.mesh.clone(),
            tables,
        }
    }
}

/// Finds the ways through one gateway to a backend and path that another protects.
#[derive(Debug, Default)]
pub struct ZoneBypasses {
    /// By mesh, because two meshes can give one name to different services.
    meshes: BTreeMap<Arc<str>, Bypasses>,
}

impl ZoneBypasses {
    /// Returns the warnings for the current version of all gateways. Of several groups of proxies for one
    /// gateway, the first counts. The cost is proportional to the number of gateways and the changed hosts.
    pub fn update<'a>(
        &mut self,
        gateways: impl IntoIterator<Item = &'a GatewayWays>,
    ) -> Vec<Diagnostic> {
        let mut by_mesh: BTreeMap<_, BTreeMap<&ir::ResourceRef, &GatewayWays>> = BTreeMap::new();
        for ways in gateways {
            if let Some(name) = &ways.gateway {
                by_mesh
                    .entry(&ways.mesh)
                    .or_default()
                    .entry(name)
                    .or_insert(ways);
            }
        }
        by_mesh.retain(|_, gateways| gateways.len() > 1);
        self.meshes.retain(|mesh, _| by_mesh.contains_key(mesh));
        let mut report = Diagnostics::default();
        for (mesh, gateways) in by_mesh {
            let mut tables = BTreeMap::new();
            for (name, ways) in gateways {
                for (table, hosts) in &ways.tables {
                    // The names of a MeshGateway's tables are unique only within it.
                    tables.insert(format!("{name} {table}").into(), hosts.clone());
                }
            }
            self.meshes
                .entry(mesh.clone())
                .or_default()
                .update(tables, &mut report);
        }
        let (_, warnings) = report.finish();
        warnings
    }
}
