//! Resolves the `backendRef` of a key set or login.

use std::net::IpAddr;

use torii_resource::edge::{self as spec, IssuerRequest};
use torii_resource::gateway_api::NamespacedName;

use super::compile::{PolicyReader, invalid};
use crate::backend::local_service;
use crate::backend_tls::TlsPolicyTable;
use crate::dependencies::ResolverInput;
use crate::model::{BackendUse, ServicePortUse};
use crate::reference::ApiFailure;

impl PolicyReader<'_, '_> {
    pub(super) fn permit_key_server(&mut self, request: &IssuerRequest) -> Result<(), ApiFailure> {
        match &request.server {
            Some(spec::KeyServer::Service {
                namespace, name, ..
            }) => {
                let service = NamespacedName::new(namespace, name);
                self.reader
                    .permit(self.meta, "", "Service", &service)
                    .map_err(|denied| invalid(denied.message))
            }
            Some(spec::KeyServer::Host(..)) if request.is_tenant => Err(invalid(
                "a Host is not allowed, because the author may not change all gateways: use a Service",
            )),
            _ => Ok(()),
        }
    }

    /// Returns where proxies send the client secret. A Service without endpoints leaves the policy in
    /// effect, so that sessions continue. The failing fetch reports it.
    pub(super) fn token_endpoints(
        &mut self,
        server: &spec::KeyServer,
        is_tenant: bool,
    ) -> Vec<(String, u32)> {
        let (service, port) = match server {
            spec::KeyServer::Host(host, port) => return vec![(host.clone(), u32::from(*port))],
            spec::KeyServer::Service {
                namespace,
                name,
                port,
            } => (NamespacedName::new(namespace, name), u32::from(*port)),
        };
        // Those of the last fetch would not do: the address of a deleted pod goes to another one.
        self.reader
            .inputs
            .insert(ResolverInput::Endpoints(service.clone()));
        let used = ServicePortUse::new(service, port, BackendUse::Http);
        let found = local_service(&used, self.reader.objects, &TlsPolicyTable::default());
        found
            .into_iter()
            .flat_map(|service| service.endpoints)
            .filter(|endpoint| !(is_tenant && is_local(endpoint.address)))
            .map(|endpoint| (endpoint.address.to_string(), endpoint.port))
            .collect()
    }
}

/// Returns whether `address` leads to the proxy's own host or link, where its admin API is.
fn is_local(address: IpAddr) -> bool {
    let address = address.to_canonical();
    let is_link_local = match address {
        IpAddr::V4(address) => address.is_link_local(),
        IpAddr::V6(address) => address.is_unicast_link_local(),
    };
    is_link_local || address.is_loopback() || address.is_unspecified()
}
