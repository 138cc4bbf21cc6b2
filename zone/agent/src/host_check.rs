//! Warns when the host's rules keep traffic from a transparent sidecar or its applications.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use futures::future::{join, join_all};
use torii_proto::kuma::mesh::v1alpha1::dataplane::Networking;
use torii_proto::kuma::mesh::v1alpha1::dataplane::networking::transparent_proxying::IpFamilyMode;
use torii_transparent_proxy::{Heartbeat, HostInfo, PortRange};

use crate::application_probe::connect;

/// Interval between checks.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// Time after which a connection to this host counts as dropped. Allows for one retransmission.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// What a Dataplane needs from the host's rules.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ExpectedRedirection {
    inbounds: Vec<RedirectedInbound>,
    /// Whether Envoy has no listeners for redirected IPv6 connections.
    ipv4_only: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct RedirectedInbound {
    /// Position in `networking.inbound`.
    index: usize,
    port: u16,
    application: SocketAddr,
}

impl ExpectedRedirection {
    pub(crate) fn new(networking: &Networking) -> Self {
        let Some(ports) = &networking.transparent_proxying else {
            return Self::default();
        };
        let redirected = if ports.redirect_port_inbound == 0 {
            &[]
        } else {
            &networking.inbound[..]
        };
        let inbounds = redirected
            .iter()
            .enumerate()
            .filter_map(|(index, inbound)| {
                let addresses = [
                    &inbound.service_address,
                    &inbound.address,
                    &networking.address,
                ];
                let address = addresses.into_iter().find(|address| !address.is_empty())?;
                let port = [inbound.service_port, inbound.port]
                    .into_iter()
                    .find(|port| *port != 0)?;
                Some(RedirectedInbound {
                    index,
                    port: inbound.port.try_into().ok()?,
                    application: (address.parse::<IpAddr>().ok()?, port.try_into().ok()?).into(),
                })
            });
        Self {
            inbounds: inbounds.collect(),
            ipv4_only: ports.ip_family_mode() == IpFamilyMode::IPv4
                && ports.redirect_port_inbound_v6 == 0,
        }
    }

    /// Logs each problem when it appears. Rules and containers can change at any time.
    pub(crate) async fn watch(self) {
        let applications = self
            .inbounds
            .iter()
            .map(|inbound| inbound.wait_for_application());
        join(self.watch_rules(), join_all(applications)).await;
    }

    async fn watch_rules(&self) {
        let Ok(heartbeat) = Heartbeat::new() else {
            return;
        };
        let mut logged = BTreeSet::new();
        loop {
            let problems = self.problems(
                &heartbeat.excluded_inbound_ports(),
                heartbeat.redirects_ipv6(),
            );
            for problem in problems.difference(&logged) {
                tracing::warn!("{problem}");
            }
            logged = problems;
            tokio::time::sleep(CHECK_INTERVAL).await;
        }
    }

    fn problems(&self, excluded: &[PortRange], redirects_ipv6: bool) -> BTreeSet<String> {
        let bypassed = self
            .inbounds
            .iter()
            .filter(|inbound| excluded.iter().any(|ports| ports.contains(inbound.port))).map(|RedirectedInbound { index, port, .. }| {
            format!(
                "transparent proxy rules exclude port {port} of networking.inbound[{index}], so mTLS and TrafficPermissions do not \
                 apply to it and clients that use mTLS fail; rerun `torii install transparent-proxy` without excluding it"
            )
        });
        let ipv6 = (self.ipv4_only && redirects_ipv6).then(|| {
            "transparent proxy rules redirect IPv6 connections, but the Dataplane has `ipFamilyMode: IPv4`, so they are refused; \
             remove that field, or rerun `torii install transparent-proxy` with --ip-family-mode ipv4"
                .to_owned()
        });
        bypassed.chain(ipv6).collect()
    }
}

impl RedirectedInbound {
    /// Connects as Envoy does until that succeeds once, and warns if the packets are dropped. The
    /// kernel drops them when a container's NAT rule sends their loopback source to another device.
    async fn wait_for_application(self) {
        let Self {
            index, application, ..
        } = self;
        if application.ip().is_loopback() {
            return;
        }
        loop {
            match tokio::time::timeout(CONNECT_TIMEOUT, connect(application)).await {
                Ok(Ok(_)) => return,
                Ok(Err(_)) => tokio::time::sleep(CHECK_INTERVAL).await,
                Err(_) => break,
            }
        }
        tracing::warn!(
            "connections from the sidecar to the application at {application} time out; if a container publishes this port, set \
             `serviceAddress: 127.0.0.1` in networking.inbound[{index}]. Do not exclude the port, which would bypass mTLS and \
             TrafficPermissions"
        );
    }
}

/// Returns the metadata entry with the excluded inbound ports, if there are any. The zone compares
/// them with the stored Dataplane and reports the result in status.
pub(crate) fn excluded_ports_metadata() -> Option<(String, String)> {
    let excluded = Heartbeat::new().ok()?.excluded_inbound_ports();
    let excluded: Vec<_> = excluded.iter().map(ToString::to_string).collect();
    (!excluded.is_empty()).then(|| ("torii.excludedInboundPorts".to_owned(), excluded.join(",")))
}

/// Returns the metadata entry with the host's addresses, from which the zone learns whether an
/// application is on this host. Every container adds a link-local address, so those are left out.
pub(crate) fn host_addresses_metadata() -> (String, String) {
    let mut addresses = HostInfo::detect_networks().addresses;
    addresses.retain(
        |address| !matches!(address, IpAddr::V6(address) if address.is_unicast_link_local()),
    );
    let addresses: Vec<_> = addresses.iter().map(ToString::to_string).collect();
    ("torii.hostAddresses".to_owned(), addresses.join(","))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use crate::StartingProxy;

    fn problems(ports: &str, excluded: &str, redirects_ipv6: bool) -> Vec<String> {
        let text = format!(
            "{{type: Dataplane, name: web, networking: {{address: 10.0.0.1, transparentProxying: {{{ports}}}, \
             inbound: [{{port: 80, tags: {{kuma.io/service: a}}}}, {{port: 8080, tags: {{kuma.io/service: b}}}}]}}}}"
        );
        let proxy = StartingProxy::parse(&text, "web.yaml", &BTreeMap::new()).unwrap();
        Vec::from_iter(
            proxy
                .expected
                .problems(&[excluded.parse().unwrap()], redirects_ipv6),
        )
    }

    #[test]
    fn rules_that_contradict_dataplane_are_reported() {
        let ports = "redirectPortInbound: 15006, redirectPortOutbound: 15001";
        assert!(problems(ports, "22", true).is_empty());
        assert!(problems("redirectPortOutbound: 15001", "1-65535", true).is_empty());
        let excluded = problems(ports, "8000-8100", true);
        assert!(
            matches!(&excluded[..], [only] if only.contains("port 8080 of networking.inbound[1]")),
            "{excluded:?}"
        );
        let ipv4 = format!("{ports}, ipFamilyMode: IPv4");
        assert!(problems(&ipv4, "22", false).is_empty());
        assert!(problems(&ipv4, "22", true)[0].contains("--ip-family-mode ipv4"));
    }
}
