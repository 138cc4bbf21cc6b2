//! The outbounds for the addresses of Kubernetes Services, pods and ExternalServices (decision 021).

use std::net::{IpAddr, SocketAddr};

use torii_index::{PodPort, SidecarView};
use torii_resource::tags::{SERVICE, Tags};

use crate::outbound::ServedOutbound;

/// An outbound that is generated for an address other than a VIP.
#[derive(Clone, Debug)]
pub struct AddressOutbound {
    ip: String,
    port: u16,
    tags: Tags,
    pod: Option<PodPort>,
}

impl AddressOutbound {
    /// Returns the proxy's outbound for `address`, if there is one. VIPs and the outbounds in the
    /// Dataplane take precedence. The caller must drop the outbounds for the proxy's own IPs.
    pub fn find(view: &SidecarView, address: SocketAddr) -> Option<Self> {
        let target = view.outbound.as_ref()?.addresses.get(&address)?;
        let is_declared = view.proxy.outbounds().iter().any(|outbound| {
            outbound.port == u32::from(address.port())
                && outbound.address.parse::<IpAddr>() == Ok(address.ip())
        });
        (!is_declared && !view.vip_cidrs.contains(address.ip())).then(|| Self {
            ip: address.ip().to_string(),
            port: address.port(),
            tags: Tags::from([(SERVICE.to_owned(), target.service.to_string())]),
            pod: target.pod,
        })
    }

    /// Returns the outbound in the form that all outbounds share.
    pub fn served(&self) -> ServedOutbound<'_> {
        ServedOutbound {
            pod: self.pod,
            ..ServedOutbound::for_vip(&self.ip, self.port, &self.tags)
        }
    }
}
