//! Proxies that belong to a zone and to no mesh.

use torii_proto::kuma::mesh::v1alpha1::EnvoyAdmin;
use torii_resource::kinds::Dataplane;

use crate::model::{LocalAddresses, ProxyId, address_of, admin};

/// An ingress or egress of the own zone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ZoneProxy {
    /// Key of the ZoneIngress or ZoneEgress.
    pub id: ProxyId,
    /// `networking.address`: what its listener binds to.
    pub address: String,
    /// `networking.port`.
    pub port: u32,
    /// Port of its Envoy's admin interface on 127.0.0.1; 0: there is none.
    pub admin_port: u32,
}

impl ZoneProxy {
    pub(crate) fn new(
        id: ProxyId,
        (address, port): (&str, u32),
        admin: Option<&EnvoyAdmin>,
    ) -> Self {
        Self {
            id,
            address: address.to_owned(),
            port,
            admin_port: admin.map_or(Dataplane::ADMIN_PORT, |admin| admin.port),
        }
    }

    /// Home of the proxy: its listener and its admin interface.
    pub fn home(&self) -> LocalAddresses {
        let own = address_of(&self.address);
        let listener = own.map(|ip| (ip, self.port));
        LocalAddresses {
            loopback: own.is_some_and(|ip| ip.is_loopback()),
            places: listener.into_iter().chain(admin(self.admin_port)).collect(),
        }
    }
}
