//! Renders the resources that differ between the proxies of a gateway group: listeners, connection
//! limits and the identity certificate. Then applies the user's patches to the complete snapshot.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use torii_index::{GatewayProxy, MissingSecretPolicy};
use torii_ir::name::AGENT_CLUSTER;
use torii_ir::{AgentTelemetry, Diagnostic, DiagnosticLocation, Diagnostics};
use torii_translate::policy::telemetry::ProxyHost;
use torii_translate::{ProxyTranslator, Translation};

use crate::gateway::{SharedResources, on_demand};
use crate::patch;
use crate::sidecar::SidecarRenderer;
use torii_render::DEFAULT_SYSTEM_CA;
use torii_render::ProxyIdentity;
use torii_render::ecds::{EcdsListeners, EcdsRouteTables};
use torii_render::render_listeners;
use torii_render::slot;
use torii_render::tls::secret;
use torii_render::traffic_log;
use torii_render::{PathSplit, RouteTrees, ScopedListeners, ScopedRouteTables};
use torii_render::{Rendered, TypeUrl, XdsResource, XdsSnapshot};
use torii_translate::upstream::system_ca;

/// The inputs that are specific to one proxy of a group.
#[derive(Clone, Debug)]
pub struct PerProxyInput {
    /// The proxy.
    pub proxy: Arc<GatewayProxy>,
    /// The proxy's certificate, or `None` if none has been issued.
    pub identity: Option<Arc<ProxyIdentity>>,
    /// Path of the pipe from which the data plane agent reads access logs.
    pub log_pipe: Option<Arc<str>>,
    /// Additional listen addresses.
    pub extra_addresses: Arc<[IpAddr]>,
    /// The addresses of the proxy's host. Empty if they are unknown.
    pub host_addresses: Arc<[IpAddr]>,
    /// Path of the file with the CA certificates that the proxy's host trusts.
    pub system_ca: Option<Arc<str>>,
    /// The settings of the data plane agent for metrics and collectors.
    pub telemetry: AgentTelemetry,
}

impl PerProxyInput {
    /// Creates an input without an identity, log pipe or additional addresses, and with the default
    /// trust store.
    pub fn new(proxy: Arc<GatewayProxy>) -> Self {
        Self {
            proxy,
            identity: None,
            log_pipe: None,
            extra_addresses: Arc::default(),
            host_addresses: Arc::default(),
            system_ca: Some(DEFAULT_SYSTEM_CA.into()),
            telemetry: AgentTelemetry::ASSUMED,
        }
    }
}

/// The route tables of a gateway group in the forms in which they were last sent. The default allows
/// every form.
#[derive(Clone, Debug)]
pub struct TableForms {
    ecds: EcdsRouteTables,
    scoped: Option<ScopedRouteTables>,
    trees: Option<RouteTrees>,
}

impl TableForms {
    /// Allows tables per host and path prefix only with `split`, and matcher trees only with `trees`.
    pub fn new(split: Option<PathSplit>, trees: bool) -> Self {
        Self {
            ecds: EcdsRouteTables::default(),
            scoped: split.map(ScopedRouteTables::new),
            trees: trees.then(RouteTrees::default),
        }
    }
}

impl Default for TableForms {
    fn default() -> Self {
        Self::new(Some(PathSplit::default()), true)
    }
}

/// Incrementally combines a group's shared resources with those of one proxy.
#[derive(Debug, Default)]
pub struct PerProxyRenderer {
    last: Option<CachedProxy>,
    ecds: EcdsListeners,
    scoped: ScopedListeners,
    sidecar: SidecarRenderer,
    /// The load assignments for the proxy's node, each with the endpoints that it was rendered from.
    nearby: BTreeMap<Arc<str>, (Arc<torii_ir::Endpoints>, Arc<XdsResource>)>,
}

#[derive(Debug)]
struct CachedProxy {
    input: PerProxyInput,
    translator: Arc<ProxyTranslator>,
    /// They differ from the translator's while Envoy rejects a filter chain.
    listeners: Arc<[torii_ir::Listener]>,
    /// The listeners, the runtime layer and the clusters of the telemetry.
    snapshot: XdsSnapshot,
    errors: Vec<Diagnostic>,
    notes: Vec<Diagnostic>,
    /// The SDS secret with the proxy's certificate.
    identity: Option<Arc<XdsResource>>,
}

impl PerProxyRenderer {
    /// Renders the complete configuration of the proxy.
    pub fn render(&mut self, shared: &SharedResources, input: &PerProxyInput) -> Rendered {
        self.render_in_stages(shared, input, |_| {})
    }

    /// Like [`Self::render`], and passes the input of each policy's patches to `before_patches`.
    pub(crate) fn render_in_stages(
        &mut self,
        shared: &SharedResources,
        input: &PerProxyInput,
        mut before_patches: impl FnMut(&XdsSnapshot),
    ) -> Rendered {
        let last = match self.last.take() {
            Some(last) if last.is_current(shared, input) => last,
            last => {
                if last.is_some_and(|last| last.input.telemetry != input.telemetry) {
                    self.nearby.clear();
                }
                CachedProxy::new(shared, input)
            }
        };
        let Translation {
            gateway,
            errors,
            notes,
            ..
        } = &shared.translation;
        let mut snapshot = shared.snapshot.clone();
        snapshot.copy_type_from(TypeUrl::Listener, &last.snapshot);
        snapshot.copy_type_from(TypeUrl::Runtime, &last.snapshot);
        for cluster in last.snapshot.of_type(TypeUrl::Cluster) {
            snapshot.upsert(TypeUrl::Cluster, cluster.clone());
        }
        if let Some(identity) = last.identity.as_ref()
            && gateway.needs_identity
        {
            snapshot.upsert(TypeUrl::Secret, identity.clone());
        }
        let mut report = Diagnostics::default();
        report.extend_errors(errors);
        report.extend_notes(notes);
        report.extend_errors(&last.errors);
        report.extend_notes(&last.notes);
        let system_ca = input.system_ca.as_deref();
        if system_ca != Some(DEFAULT_SYSTEM_CA) {
            for (name, node) in &shared.system_verified_clusters {
                if system_ca::check(name, node, system_ca, &mut report) {
                    let path = system_ca.unwrap_or_default();
                    let resource = torii_render::cluster::render(name, node, path);
                    snapshot.upsert(TypeUrl::Cluster, resource);
                } else {
                    snapshot.remove(TypeUrl::Cluster, name);
                }
            }
        }
        if let Some(node) = &input.telemetry.node_name {
            self.prefer_nearby(shared, node, &mut snapshot);
        }
        add_agent_cluster(shared, input, &mut snapshot, &mut report);
        on_demand::connect(shared, &input.telemetry, &mut snapshot, &mut report);

        let mut origins = patch::ResourceOrigins::default();
        for patches in gateway.all_patches() {
            let generated = snapshot.clone();
            before_patches(&generated);
            patch::apply(&mut snapshot, patches, &mut origins, &mut report);
            patch::report_removed(gateway, patches, &generated, &snapshot, &mut report);
        }
        self.last = Some(last);
        Rendered::new(snapshot, report)
    }

    /// Replaces the load assignments of the Services that have hints for `node`.
    fn prefer_nearby(&mut self, shared: &SharedResources, node: &str, snapshot: &mut XdsSnapshot) {
        let mut earlier = std::mem::take(&mut self.nearby);
        for (name, endpoints) in &shared.hinted_endpoints {
            // A cluster that Envoy has rejected has no assignment.
            let (Some(hosts), Some(_)) = (
                endpoints.nearby.get(node),
                snapshot.get(TypeUrl::Endpoint, name),
            ) else {
                continue;
            };
            let resource = match earlier.remove(name) {
                Some((source, resource)) if Arc::ptr_eq(&source, endpoints) => resource,
                _ => Arc::new(torii_render::endpoint::render_preferring(
                    name,
                    endpoints,
                    Some(hosts),
                )),
            };
            snapshot.upsert(TypeUrl::Endpoint, Arc::clone(&resource));
            self.nearby
                .insert(name.clone(), (Arc::clone(endpoints), resource));
        }
    }

    /// Chooses the form of each route table of a rendered and patched `snapshot`, and returns what is
    /// sent to Envoy (decisions 011, 012 and 044). `forms` is the cache of the proxy's group.
    pub fn encode(
        &mut self,
        shared: &SharedResources,
        snapshot: &XdsSnapshot,
        forms: &mut TableForms,
    ) -> XdsSnapshot {
        let mut output = forms
            .ecds
            .convert(snapshot, &shared.rate_limits, &mut self.ecds);
        if let Some(scoped) = &mut forms.scoped {
            // These are split without patches, and a change of form would drain the listener.
            let tables = &shared.translation.gateway.route_tables;
            let prefers_split = |name: &str| {
                tables
                    .get(name)
                    .is_some_and(|table| table.exact_hosts.is_some())
            };
            output = scoped.convert_preferring(&output, &mut self.scoped, &prefers_split);
        }
        if let Some(trees) = &mut forms.trees {
            output = trees.convert(&output);
        }
        output
    }

    /// Returns the renderer to use if the proxy is a sidecar.
    pub fn sidecar(&mut self) -> &mut SidecarRenderer {
        &mut self.sidecar
    }
}

/// Adds the cluster of the data plane agent if a policy needs it, or reports that the proxy has none.
fn add_agent_cluster(
    shared: &SharedResources,
    input: &PerProxyInput,
    snapshot: &mut XdsSnapshot,
    report: &mut Diagnostics,
) {
    let users = &shared.translation.gateway.agent_users;
    match &input.telemetry.policy_socket {
        Some(socket) if !users.is_empty() => {
            snapshot.upsert(TypeUrl::Cluster, slot::agent_cluster(socket))
        }
        None if shared.view.upstreams.missing_secrets != MissingSecretPolicy::Placeholder => {
            for policy in users {
                let location = DiagnosticLocation {
                    xds_name: AGENT_CLUSTER,
                    resource: &policy.resource.key(),
                };
                let reason = "needs the data plane agent, so passwords get 503 and rate limits follow onError: run the proxy with `torii dp run`";
                report.error(location, &*policy.field, reason);
            }
        }
        _ => {}
    }
}

impl CachedProxy {
    fn new(shared: &SharedResources, input: &PerProxyInput) -> Self {
        let mut report = Diagnostics::default();
        let Translation {
            gateway, proxies, ..
        } = &shared.translation;
        let host = ProxyHost {
            log_pipe: input.log_pipe.as_deref(),
            system_ca: input.system_ca.as_deref(),
            addresses: &input.host_addresses,
            agent: &input.telemetry,
        };
        let proxy = proxies.translate(&input.proxy, &input.extra_addresses, host, &mut report);
        let (errors, notes) = report.finish();
        let placeholder = || {
            (shared.view.upstreams.missing_secrets == MissingSecretPolicy::Placeholder)
                .then(|| Arc::new(ProxyIdentity::placeholder()))
        };
        let identity = input.identity.clone().or_else(placeholder);
        let servable = on_demand::servable(shared, &input.telemetry);
        let mut snapshot = render_listeners(&servable, &proxy);
        if let Some(pipe) = &input.telemetry.traffic_pipe {
            traffic_log::add(gateway, pipe, &input.telemetry, &mut snapshot);
            if input.telemetry.counts_handshakes {
                traffic_log::add_handshakes(&gateway.listeners, pipe, &mut snapshot);
            }
        }
        Self {
            translator: proxies.clone(),
            listeners: gateway.listeners.clone(),
            snapshot,
            errors,
            notes,
            identity: identity.map(|identity| {
                let mesh = &input.proxy.id.mesh;
                Arc::new(secret::identity(mesh, &identity.chain, &identity.key))
            }),
            input: input.clone(),
        }
    }

    /// Returns whether this cached state was built from the same inputs.
    fn is_current(&self, shared: &SharedResources, input: &PerProxyInput) -> bool {
        let listeners = &shared.translation.gateway.listeners;
        Arc::ptr_eq(&self.translator, &shared.translation.proxies)
            && (Arc::ptr_eq(&self.listeners, listeners) || self.listeners == *listeners)
            && self.input.proxy == input.proxy
            && self.input.identity == input.identity
            && self.input.log_pipe == input.log_pipe
            && self.input.system_ca == input.system_ca
            && self.input.telemetry == input.telemetry
            && self.input.extra_addresses == input.extra_addresses
            && self.input.host_addresses == input.host_addresses
    }
}
