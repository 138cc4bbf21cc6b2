//! What MeshAccessLog, MeshTrace and MeshMetric have in common: the description of the proxy, and
//! the collectors that it exports to (targetref §4.7-§4.9).

use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

use torii_index::{LocalAddresses, LoopReason, OtlpBackends, SidecarView};
use torii_ir::{self as ir, AgentTelemetry, DiagnosticLocation, Diagnostics, ResourceRef, Source};
use torii_resource::json_kind::JsonKind as _;
use torii_resource::kinds::MeshOpenTelemetryBackend;
use torii_resource::kinds::collector_address::{CollectorEndpoint, OtlpTarget};
use torii_resource::kinds::mesh_open_telemetry_backend::OtlpProtocol;
use torii_resource::meta::label;
use torii_resource::tags::SERVICE;

/// What is known about the host of one proxy.
#[derive(Clone, Copy, Debug)]
pub struct ProxyHost<'a> {
    /// Path of the pipe from which the agent reads access logs.
    pub log_pipe: Option<&'a str>,
    /// Path of the file with the CA certificates that the host trusts.
    pub system_ca: Option<&'a str>,
    /// Its addresses when the agent started. Empty if they are unknown.
    pub addresses: &'a [IpAddr],
    /// The other settings.
    pub agent: &'a AgentTelemetry,
}

impl ProxyHost<'static> {
    /// A host with the usual agent, for offline use.
    pub const ASSUMED: Self = Self {
        log_pipe: Some("<access log pipe>"),
        system_ca: Some("<system CA file>"),
        addresses: &[],
        agent: &AgentTelemetry::ASSUMED,
    };
}

/// A proxy as it appears in its logs, spans and metrics.
#[derive(Clone, Debug)]
pub struct TelemetryProxy<'a> {
    pub(crate) mesh: &'a str,
    pub(crate) zone: &'a str,
    pub(crate) service: &'a str,
    /// The Dataplane's address.
    pub(crate) address: &'a str,
    /// The namespace and name of the proxy's workload, if it has one.
    pub(crate) workload: Option<(&'a str, &'a str)>,
    pub(crate) local_addresses: LocalAddresses,
    pub(crate) backends: &'a OtlpBackends,
    pub(crate) host: ProxyHost<'a>,
}

/// An OpenTelemetry collector, and the URL of a signal if it is exported over HTTP.
pub(super) type OtlpCollector = (ir::Collector, Option<String>);

impl<'a> TelemetryProxy<'a> {
    /// Describes a sidecar.
    pub fn of_sidecar(view: &'a SidecarView, host: ProxyHost<'a>) -> Self {
        let proxy = &view.proxy;
        let service = proxy
            .tag_sets()
            .into_iter()
            .filter_map(|tags| tags.get(SERVICE))
            .min();
        let networking = proxy.spec.networking.as_ref();
        let workload = proxy.identity.labels.get(label::WORKLOAD);
        Self {
            mesh: &view.mesh.name,
            zone: &view.zone,
            service: service.map_or("unknown", String::as_str),
            address: networking.map_or("", |networking| &networking.address),
            workload: workload.map(|name| (proxy.identity.namespace().unwrap_or_default(), name)),
            local_addresses: proxy.local_addresses(),
            backends: &view.otlp_backends,
            host,
        }
    }

    /// Returns Kuma's resource identifier of the workload, or an empty string.
    pub(super) fn workload_id(&self) -> String {
        let Self { mesh, zone, .. } = self;
        let id = |(namespace, name)| format!("kri_wl_{mesh}_{zone}_{namespace}_{name}_");
        self.workload.map(id).unwrap_or_default()
    }

    /// Returns the attributes that identify the proxy.
    pub(super) fn attributes(&self) -> impl Iterator<Item = (&'static str, String)> {
        let all = [
            ("kuma.mesh", self.mesh.to_owned()),
            ("kuma.zone", self.zone.to_owned()),
            ("kuma.workload", self.workload_id()),
        ];
        all.into_iter().filter(|(_, value)| !value.is_empty())
    }

    /// Fails if the proxy itself listens on `endpoint`.
    pub(super) fn check_not_own(&self, endpoint: &CollectorEndpoint) -> Result<(), String> {
        let addresses = &self.local_addresses;
        if addresses.is_own_listener(&endpoint.host, endpoint.port.into()) {
            return Err(format!("{endpoint} {}", LoopReason::OwnListener.reason()));
        }
        Ok(())
    }

    /// Returns a collector that speaks plaintext HTTP/1.1.
    pub(super) fn collector(
        &self,
        source: &Source,
        cluster: String,
        endpoint: &CollectorEndpoint,
    ) -> Result<ir::Collector, String> {
        self.check_not_own(endpoint)?;
        Ok(ir::Collector {
            source: source.clone(),
            cluster: cluster.into(),
            host: endpoint.host.clone(),
            port: endpoint.port.into(),
            tls: false,
            trusted_ca: None,
            http2: false,
        })
    }

    /// Resolves the OpenTelemetry collector that the field `source` refers to. `signal` is `logs` or
    /// `traces`. `cluster` names the cluster, given a text that identifies the collector.
    ///
    /// Only the collector's `host` depends on the proxy's node, so replicas can share the rest.
    pub(super) fn otlp_collector(
        &self,
        source: &Source,
        target: &OtlpTarget,
        signal: &str,
        cluster: impl FnOnce(&str) -> String,
    ) -> Result<OtlpCollector, String> {
        let Some(reference) = &target.backend_ref else {
            let invalid = || format!("endpoint {}", OtlpTarget::INVALID_ENDPOINT);
            let endpoint = target.parse_endpoint().ok_or_else(invalid)?;
            let mut collector =
                self.collector(source, cluster(&endpoint.to_string()), &endpoint)?;
            collector.http2 = true;
            return Ok((collector, None));
        };
        let backend = self.backends.find(&reference.labels).ok_or(
            "no MeshOpenTelemetryBackend in this mesh has the labels of backendRef: create one, or correct the labels",
        )?;
        let key = &backend.key;
        let spec = &backend.spec.endpoint;
        let port = spec
            .port
            .unwrap_or_else(|| CollectorEndpoint::OTLP_PORT.into());
        let endpoint = CollectorEndpoint::new(spec.address.as_deref().unwrap_or("localhost"), port)
            .ok_or_else(|| format!("spec.endpoint of {key} is not a valid address and port"))?;
        let resource = ResourceRef {
            kind: MeshOpenTelemetryBackend::DESCRIPTOR.name,
            mesh: self.mesh.into(),
            name: key.name.as_str().into(),
        };
        let source = resource.field("spec.endpoint");
        let mut collector = self.collector(&source, cluster(&key.name), &endpoint)?;
        if spec.address.is_none() {
            let node = self.host.agent.host_ip;
            collector.host = node.unwrap_or(IpAddr::V4(Ipv4Addr::LOCALHOST)).to_string();
        }
        if backend.spec.protocol != Some(OtlpProtocol::Http) {
            collector.http2 = true;
            return Ok((collector, None));
        }
        if port == 443 {
            let missing =
                || format!("{key} needs TLS, but the proxy's host has no CA certificates");
            collector.trusted_ca = Some(self.host.system_ca.map(Arc::from).ok_or_else(missing)?);
            collector.tls = true;
        }
        let scheme = if collector.tls { "https" } else { "http" };
        let path = spec.path.trim_end_matches('/');
        Ok((
            collector,
            Some(format!("{scheme}://{endpoint}{path}/v1/{signal}")),
        ))
    }
}

/// Reports that the field `source` is not served.
pub(super) fn report_error(source: &Source, reason: impl Into<String>, report: &mut Diagnostics) {
    let location = DiagnosticLocation {
        xds_name: "all listeners",
        resource: &source.resource.key(),
    };
    report.error(location, &*source.field, reason);
}

/// Warns about the field `source`.
pub(super) fn report_note(source: &Source, reason: &str, report: &mut Diagnostics) {
    let location = DiagnosticLocation {
        xds_name: "all listeners",
        resource: &source.resource.key(),
    };
    report.note(location, &*source.field, reason);
}
