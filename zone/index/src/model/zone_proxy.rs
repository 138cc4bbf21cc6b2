//! Zone ingress and egress proxies, which belong to a zone but to no mesh.

use torii_proto::kuma::mesh::v1alpha1::EnvoyAdmin;
use torii_resource::kinds::Dataplane;

use crate::model::{LocalAddresses, ProxyId, admin_endpoint, parse_ip};

/// An ingress or egress of the local zone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ZoneProxy {
    /// Key of the ZoneIngress or ZoneEgress.
    pub id: ProxyId,
    /// `networking.address`, which the listener binds to.
    pub address: String,
    /// `networking.port`.
    pub port: u32,
    /// Port of Envoy's admin interface on 127.0.0.1, or 0 if it is disabled.
    pub admin_port: u32,
}

impl ZoneProxy {
    pub(crate) fn new(id: ProxyId, address: &str, port: u32, admin: Option<&EnvoyAdmin>) -> Self {
        Self {
            id,
            address: address.to_owned(),
            port,
            admin_port: admin.map_or(Dataplane::DEFAULT_ADMIN_PORT, |admin| admin.port),
        }
    }

    /// Returns the addresses of the proxy's listener and admin interface.
    pub fn local_addresses(&self) -> LocalAddresses {
        let listen_ip = parse_ip(&self.address);
        let listener = listen_ip.map(|ip| (ip, self.port));
        LocalAddresses {
            loopback: listen_ip.is_some_and(|ip| ip.is_loopback()),
            listeners: listener
                .into_iter()
                .chain(admin_endpoint(self.admin_port))
                .collect(),
        }
    }
}
