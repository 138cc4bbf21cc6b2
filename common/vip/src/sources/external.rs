//! The hostnames of ExternalServices.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use torii_resource::Stamp;

use super::{HTTP_PORT, HostnameSources, service_tags};
use crate::hostname_table::{
    ClaimOrder, ConflictReason, HostnameClaim, HostnameConflict, HostnameProvider,
};
use crate::validation;

/// An ExternalService. Ordered by age, then name.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ExternalSource {
    created: Stamp,
    name: Arc<str>,
    pub(super) service: Arc<str>,
    port: u16,
    /// The host of the external address, which applications already use for the service. `None` if
    /// the mesh must not intercept it.
    host: Option<Arc<str>>,
}

impl HostnameSources {
    /// Adds an ExternalService. Pass `host` if the external host should also lead to it.
    pub fn add_external_service(
        &mut self,
        mesh: &str,
        name: &str,
        created: Stamp,
        service: &str,
        port: u32,
        host: Option<&str>,
    ) {
        let Ok(port) = u16::try_from(port) else {
            return;
        };
        if service.is_empty() {
            return;
        }
        // Localhost must never resolve to a VIP.
        let host = host.filter(|host| !validation::is_localhost(host));
        let source = ExternalSource {
            created,
            name: Arc::from(name),
            service: Arc::from(service),
            port,
            host: host.map(Arc::from),
        };
        self.mesh_mut(mesh).external_services.insert(source);
    }

    /// Returns the name and external hostname of each ExternalService in `mesh` whose hostname also
    /// leads to other hosts, because they have the same `kuma.io/service`. The provider is one of
    /// those others.
    pub fn balanced_hostnames(&self, mesh: &str) -> Vec<(&str, &str, HostnameProvider)> {
        let mut by_service: BTreeMap<&str, Vec<&ExternalSource>> = BTreeMap::new();
        let sources = self.meshes.get(mesh).into_iter();
        for source in sources.flat_map(|mesh| &mesh.external_services) {
            by_service.entry(&source.service).or_default().push(source);
        }
        let balanced = by_service.values().flat_map(|sources| {
            sources.iter().filter_map(|&source| {
                if source.ip().is_some() {
                    return None;
                }
                let host = source.host.as_deref()?;
                let other = sources.iter().find(|other| other.host != source.host)?;
                Some((&*source.name, host, other.provider()))
            })
        });
        balanced.collect()
    }
}

impl ExternalSource {
    fn provider(&self) -> HostnameProvider {
        HostnameProvider::ExternalService(self.name.clone())
    }

    fn ip(&self) -> Option<IpAddr> {
        self.host.as_ref()?.parse().ok()
    }

    /// Claims the service's hostname and the external hostname, on the external port and port 80.
    pub(super) fn claims(&self) -> Vec<HostnameClaim> {
        let claim = |name: &str, port, order| {
            let tags = service_tags(&self.service);
            HostnameClaim {
                order,
                ..HostnameClaim::new(name.to_owned(), port, tags, self.provider())
            }
        };
        let declared = ClaimOrder::Declared(self.created);
        let hostname = validation::service_hostname(&self.service);
        let mut claims = vec![
            claim(&hostname, self.port, declared),
            claim(&hostname, HTTP_PORT, declared),
        ];
        // An IP address needs no DNS record.
        if let Some(host) = &self.host
            && self.ip().is_none()
        {
            let implicit = ClaimOrder::Implicit(self.created, self.port);
            claims.push(claim(host, self.port, declared));
            claims.push(claim(host, HTTP_PORT, implicit));
        }
        claims
    }
}

/// Reports the ExternalServices whose IP address and port already lead to another service.
pub(super) fn address_conflicts(sources: &BTreeSet<ExternalSource>) -> Vec<HostnameConflict> {
    let mut owners = BTreeMap::new();
    let conflicts = sources.iter().filter_map(|source| {
        let ip = source.ip().filter(|ip| !ip.is_loopback())?;
        let owner: &ExternalSource = owners.entry((ip, source.port)).or_insert(source);
        (owner.service != source.service).then(|| HostnameConflict {
            name: ip.to_string(),
            port: source.port,
            provider: source.provider(),
            reason: ConflictReason::Taken(owner.provider()),
        })
    });
    conflicts.collect()
}
