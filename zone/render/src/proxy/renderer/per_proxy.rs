//! Renders the resources that differ between the proxies of a gateway group: listeners, connection
//! limits and the identity certificate. Then applies the ProxyTemplate to the complete snapshot.

use std::net::IpAddr;
use std::sync::Arc;

use torii_mesh::{GatewayProxy, MissingSecretPolicy};

use crate::diagnostics::{DiagnosticLocation, RenderDiagnostics};
use crate::ecds::{EcdsListeners, EcdsRouteTables};
use crate::gateway::plan::{GatewayPlan, ListenerOwner};
use crate::gateway::{policies, runtime};
use crate::policy::proxy_template;
use crate::proxy::renderer::{SharedResources, upsert_shared};
use crate::proxy::sidecar::SidecarRenderer;
use crate::resource::{Rendered, TypeUrl, XdsResource, XdsResourceError, XdsSnapshot};
use crate::scoped_routes::{ScopedListeners, ScopedRouteTables};
use crate::tls::{SecretString, secret};

/// A proxy's mesh mTLS certificate and key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProxyIdentity {
    /// The certificate chain in PEM format.
    pub chain: String,
    /// The private key in PEM format.
    pub key: SecretString,
}

impl ProxyIdentity {
    /// Returns a placeholder for offline rendering, where no certificate is issued.
    pub fn placeholder() -> Self {
        Self {
            chain: "<certificate of the proxy>".to_owned(),
            key: SecretString::new("<private key of the proxy>"),
        }
    }
}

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
}

impl PerProxyInput {
    /// Creates an input without an identity, log pipe or additional addresses.
    pub fn new(proxy: Arc<GatewayProxy>) -> Self {
        Self {
            proxy,
            identity: None,
            log_pipe: None,
            extra_addresses: Arc::default(),
        }
    }
}

/// Incrementally combines a group's shared resources with those of one proxy.
#[derive(Debug, Default)]
pub struct PerProxyRenderer {
    last: Option<CachedProxy>,
    ecds: EcdsListeners,
    scoped: ScopedListeners,
    sidecar: SidecarRenderer,
}

#[derive(Debug)]
struct CachedProxy {
    input: PerProxyInput,
    plan: Arc<GatewayPlan>,
    /// The listeners and the runtime layer.
    snapshot: XdsSnapshot,
    errors: Vec<XdsResourceError>,
    /// The SDS secret with the proxy's certificate.
    identity: Option<Arc<XdsResource>>,
}

impl PerProxyRenderer {
    /// Renders the complete configuration of the proxy.
    pub fn render(&mut self, shared: &SharedResources, input: &PerProxyInput) -> Rendered {
        let last = match self.last.take() {
            Some(last) if last.is_current(shared, input) => last,
            _ => CachedProxy::new(shared, input),
        };
        let mut snapshot = shared.snapshot.clone();
        snapshot.copy_type_from(TypeUrl::Listener, &last.snapshot);
        snapshot.copy_type_from(TypeUrl::Runtime, &last.snapshot);
        if let Some(identity) = last.identity.as_ref().filter(|_| shared.needs_identity) {
            upsert_shared(&mut snapshot, TypeUrl::Secret, identity.clone());
        }
        let mut report = RenderDiagnostics::default();
        report.extend_errors(&shared.errors);
        report.extend_notes(&shared.notes);
        report.extend_errors(&last.errors);
        if let Some(template) = policies::template(&shared.view) {
            if !proxy_template::imports_gateway(&template.spec) {
                // Keep the runtime layer, because Envoy waits for it at startup (gateway-xds §0.4).
                snapshot = XdsSnapshot::new();
                snapshot.copy_type_from(TypeUrl::Runtime, &last.snapshot);
            }
            let location = DiagnosticLocation {
                xds_name: "all resources",
                resource: &template.key,
            };
            let outcome = proxy_template::apply(&mut snapshot, &template.spec);
            for (field, reason) in outcome.errors {
                report.error(location, field, reason);
            }
            for (field, reason) in outcome.ineffective {
                report.note(location, field, reason);
            }
        }
        self.last = Some(last);
        let (errors, notes) = report.finish();
        Rendered {
            resources: snapshot,
            errors,
            notes,
        }
    }

    /// Converts a rendered snapshot to its ECDS form, in which updates preserve connections and
    /// rate limit counters. `tables` is the cache of the proxy's group.
    pub fn convert_to_ecds(
        &mut self,
        shared: &SharedResources,
        snapshot: &XdsSnapshot,
        tables: &mut EcdsRouteTables,
    ) -> XdsSnapshot {
        tables.convert(snapshot, &shared.rate_limits, &mut self.ecds)
    }

    /// Returns the renderer to use if the proxy is a sidecar.
    pub fn sidecar(&mut self) -> &mut SidecarRenderer {
        &mut self.sidecar
    }

    /// Converts a rendered snapshot to scoped routes, with one route configuration per virtual
    /// host. `tables` is the cache of the proxy's group.
    pub fn convert_to_scoped_routes(
        &mut self,
        snapshot: &XdsSnapshot,
        tables: &mut ScopedRouteTables,
    ) -> XdsSnapshot {
        tables.convert(snapshot, &mut self.scoped)
    }
}

impl CachedProxy {
    fn new(shared: &SharedResources, input: &PerProxyInput) -> Self {
        let mut report = RenderDiagnostics::default();
        let mut snapshot = XdsSnapshot::new();
        let owner = ListenerOwner {
            proxy: &input.proxy,
            log_pipe: input.log_pipe.as_deref(),
            extra_addresses: &input.extra_addresses,
        };
        for listener in shared.plan.listeners(owner, &mut report) {
            snapshot.insert(TypeUrl::Listener, listener);
        }
        snapshot.insert(
            TypeUrl::Runtime,
            runtime::render(&shared.plan.connection_limits),
        );
        let placeholder = || {
            (shared.view.upstreams.missing_secrets == MissingSecretPolicy::Placeholder)
                .then(|| Arc::new(ProxyIdentity::placeholder()))
        };
        let identity = input.identity.clone().or_else(placeholder);
        Self {
            plan: shared.plan.clone(),
            snapshot,
            errors: report.finish().0,
            identity: identity.map(|identity| {
                let mesh = &input.proxy.id.mesh;
                Arc::new(secret::identity(mesh, &identity.chain, &identity.key))
            }),
            input: input.clone(),
        }
    }

    /// Returns whether this cached state was built from the same inputs.
    fn is_current(&self, shared: &SharedResources, input: &PerProxyInput) -> bool {
        Arc::ptr_eq(&self.plan, &shared.plan)
            && self.input.proxy == input.proxy
            && self.input.identity == input.identity
            && self.input.log_pipe == input.log_pipe
            && self.input.extra_addresses == input.extra_addresses
    }
}
