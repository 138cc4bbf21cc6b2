//! Translates the settings that differ between the proxies of a gateway group: addresses, access
//! logs, tracing and metrics.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use torii_index::GatewayProxy;
use torii_ir::{self as ir, DiagnosticLocation, Diagnostics, ResourceRef};
use torii_proto::kuma::mesh::v1alpha1::{LoggingBackend, TracingBackend};
use torii_resource::{ResourceKey, kinds};

use crate::gateway::telemetry::GatewayTelemetry;
use crate::policy::telemetry::{ProxyHost, TelemetryProxy};
use crate::policy::{access_log, metrics, tracing};

/// The settings of a gateway group that are completed for each proxy.
#[derive(Debug, Default, PartialEq)]
pub struct ProxyTranslator {
    pub(super) mesh: Arc<str>,
    pub(super) service: Arc<str>,
    pub(super) listeners: Arc<[ir::Listener]>,
    pub(super) failover_port: Option<ir::FailoverPort>,
    pub(super) log: Option<LoggingBackend>,
    pub(super) trace: Option<TracingBackend>,
    pub(super) telemetry: GatewayTelemetry,
}

impl ProxyTranslator {
    /// Translates one proxy. `extra_addresses` are additional addresses to listen on.
    ///
    /// An invalid address is reported for each listener. An unusable logging or tracing backend,
    /// such as one that points to the proxy itself, is reported and omitted.
    pub fn translate(
        &self,
        proxy: &GatewayProxy,
        extra_addresses: &[IpAddr],
        host: ProxyHost<'_>,
        report: &mut Diagnostics,
    ) -> ir::Proxy {
        let dataplane = ResourceRef::of::<kinds::Dataplane>(&*proxy.id.mesh, &*proxy.id.name);
        let addresses = self.addresses(proxy, extra_addresses, &dataplane.key(), report);
        let local_addresses = proxy.local_addresses(self.served().map(|listener| listener.port));
        let namespace = proxy.namespace.as_deref().unwrap_or_default();
        let described = TelemetryProxy {
            mesh: &self.mesh,
            zone: &self.telemetry.zone,
            service: &self.service,
            address: &proxy.address,
            workload: proxy.workload.as_deref().map(|name| (namespace, name)),
            local_addresses,
            backends: &self.telemetry.backends,
            host,
        };
        let (http_log, tcp_log) = self
            .log
            .as_ref()
            .and_then(|backend| access_log::for_gateway(&described, backend, report))
            .unzip();
        // Other zones use only the advertised address. Behind NAT, the host does not have it.
        let failover_address = proxy.advertised_address.filter(|address| {
            self.failover_port.is_some()
                && addresses.iter().any(IpAddr::is_unspecified)
                && host.addresses.contains(address)
        });
        let mut node = ir::Proxy {
            source: dataplane.field("networking"),
            failover_address,
            addresses,
            http_log,
            tcp_log,
            tracing: None,
            chain_logs: BTreeMap::new(),
            chain_tracing: BTreeMap::new(),
            collectors: Vec::new(),
            metrics: Vec::new(),
        };
        self.telemetry
            .apply(&described, self.trace.as_ref(), &mut node, report);
        let mut chains = self.served().flat_map(|listener| &listener.chains);
        // Only the policy of a whole Gateway has one.
        if let Some((source, port)) = chains.find_map(|chain| chain.client.metrics_port.as_deref())
        {
            metrics::add_port(&described, source, *port, &mut node.metrics, report);
        }
        for chain in self.served().flat_map(|listener| &listener.chains) {
            tracing::add_to_chain(&described, chain, &mut node, report);
            if let Some(log) = chain.client.access_log.as_deref() {
                // The chains of one listener share their key.
                let logs = node.chain_logs.entry(chain.log_key()).or_default();
                if !logs.contains(log) {
                    logs.push(log.clone());
                }
            }
        }
        node
    }

    fn served(&self) -> impl Iterator<Item = &ir::Listener> {
        self.listeners
            .iter()
            .filter(|listener| !listener.chains.is_empty())
    }

    fn addresses(
        &self,
        proxy: &GatewayProxy,
        extra_addresses: &[IpAddr],
        dataplane: &ResourceKey,
        report: &mut Diagnostics,
    ) -> Vec<IpAddr> {
        match proxy.address.parse() {
            Ok(primary) => {
                let others = extra_addresses.iter().filter(|other| **other != primary);
                [primary].into_iter().chain(others.copied()).collect()
            }
            Err(error) => {
                let reason = format!(
                    "cannot listen on '{}': {error}; use an IP address",
                    proxy.address
                );
                for listener in self.served() {
                    let location = DiagnosticLocation {
                        xds_name: &listener.name,
                        resource: dataplane,
                    };
                    report.error(location, "networking.address", &reason);
                }
                Vec::new()
            }
        }
    }
}
