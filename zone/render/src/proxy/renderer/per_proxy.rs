//! Parts of each proxy of a class beside what they share: listeners at its address, limits, its identity, and what its
//! ProxyTemplate makes of all of it.

use std::net::IpAddr;
use std::sync::Arc;

use torii_mesh::{GatewayProxy, MissingSecretPolicy};

use crate::diagnostics::{DiagnosticLocation, RenderDiagnostics};
use crate::ecds::{EcdsListeners, EcdsRouteTables};
use crate::gateway::plan::{GatewayPlan, ListenerOwner};
use crate::gateway::{policies, runtime};
use crate::policy::proxy_template;
use crate::proxy::renderer::{SharedResources, put_shared};
use crate::proxy::sidecar::SidecarRenderer;
use crate::resource::{Rendered, TypeUrl, XdsResource, XdsResourceError, XdsSnapshot};
use crate::scoped_routes::{ScopedListeners, ScopedRouteTables};
use crate::tls::{SecretString, secret};

/// A proxy's own certificate in its mesh.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProxyIdentity {
    /// The certificate and its chain, in PEM.
    pub chain: String,
    /// The private key, in PEM.
    pub key: SecretString,
}

impl ProxyIdentity {
    /// Placeholder for an identity that nobody has offline.
    pub fn placeholder() -> Self {
        Self {
            chain: "<certificate of the proxy>".to_owned(),
            key: SecretString::new("<private key of the proxy>"),
        }
    }
}

/// Facts of a single proxy of a class.
#[derive(Clone, Debug)]
pub struct PerProxyInput {
    /// The proxy.
    pub proxy: Arc<GatewayProxy>,
    /// Identity of the proxy; none: it has none (yet).
    pub identity: Option<Arc<ProxyIdentity>>,
    /// Path of the pipe where its data plane reads access logs.
    pub log_pipe: Option<Arc<str>>,
    /// More addresses at which it listens.
    pub also_at: Arc<[IpAddr]>,
}

impl PerProxyInput {
    /// A proxy with nothing but its address.
    pub fn new(proxy: Arc<GatewayProxy>) -> Self {
        Self {
            proxy,
            identity: None,
            log_pipe: None,
            also_at: Arc::default(),
        }
    }
}

/// Completes, again and again, what one proxy gets, and writes only what differs from the last time.
#[derive(Debug, Default)]
pub struct PerProxyRenderer {
    last: Option<Last>,
    lasting: EcdsListeners,
    scoped: ScopedListeners,
    sidecar: SidecarRenderer,
}

#[derive(Debug)]
struct Last {
    own: PerProxyInput,
    plan: Arc<GatewayPlan>,
    /// Listeners and limits.
    parts: XdsSnapshot,
    errors: Vec<XdsResourceError>,
    /// The secret with the identity.
    identity: Option<Arc<XdsResource>>,
}

impl PerProxyRenderer {
    /// Renders everything that the proxy gets.
    pub fn render(&mut self, shared: &SharedResources, own: &PerProxyInput) -> Rendered {
        let last = match self.last.take() {
            Some(last) if last.is_of(shared, own) => last,
            _ => Last::new(shared, own),
        };
        let mut parts = shared.parts.clone();
        parts.take_type(TypeUrl::Listener, &last.parts);
        parts.take_type(TypeUrl::Runtime, &last.parts);
        if let Some(identity) = last.identity.as_ref().filter(|_| shared.identity) {
            put_shared(&mut parts, TypeUrl::Secret, identity.clone());
        }
        let mut report = RenderDiagnostics::default();
        report.repeat(&shared.errors);
        report.repeat_notes(&shared.notes);
        report.repeat(&last.errors);
        if let Some(template) = policies::template(&shared.shape) {
            if !proxy_template::imports_gateway(&template.spec) {
                // Limits stay: Envoy's start waits for them (gateway-xds §0.4).
                parts = XdsSnapshot::new();
                parts.take_type(TypeUrl::Runtime, &last.parts);
            }
            let place = DiagnosticLocation {
                part: "all parts",
                resource: &template.key,
            };
            let outcome = proxy_template::apply(&mut parts, &template.spec);
            for (field, reason) in outcome.faults {
                report.error(place, field, reason);
            }
            for (field, reason) in outcome.idle {
                report.note(place, field, reason);
            }
        }
        self.last = Some(last);
        let (errors, notes) = report.finish();
        Rendered {
            parts,
            errors,
            notes,
        }
    }

    /// Brings what it rendered into a form that keeps counters and connections when something else changes; `tables` is the
    /// memory of its class.
    pub fn lasting(
        &mut self,
        shared: &SharedResources,
        parts: &XdsSnapshot,
        tables: &mut EcdsRouteTables,
    ) -> XdsSnapshot {
        tables.convert(parts, &shared.counters, &mut self.lasting)
    }

    /// Renderer of the proxy for when it is beside an application instead.
    pub fn sidecar(&mut self) -> &mut SidecarRenderer {
        &mut self.sidecar
    }

    /// Divides what it rendered, with a table for each host; `tables` is the memory of its class.
    pub fn divide(&mut self, parts: &XdsSnapshot, tables: &mut ScopedRouteTables) -> XdsSnapshot {
        tables.divide(parts, &mut self.scoped)
    }
}

impl Last {
    fn new(shared: &SharedResources, own: &PerProxyInput) -> Self {
        let mut report = RenderDiagnostics::default();
        let mut parts = XdsSnapshot::new();
        let owner = ListenerOwner {
            proxy: &own.proxy,
            log_pipe: own.log_pipe.as_deref(),
            also_at: &own.also_at,
        };
        for part in shared.plan.listeners(owner, &mut report) {
            parts.insert(TypeUrl::Listener, part);
        }
        parts.insert(TypeUrl::Runtime, runtime::part(&shared.plan.limits));
        let placeholder = || {
            (shared.shape.reach.absent == MissingSecretPolicy::Placeholder)
                .then(|| Arc::new(ProxyIdentity::placeholder()))
        };
        let identity = own.identity.clone().or_else(placeholder);
        Self {
            plan: shared.plan.clone(),
            parts,
            errors: report.finish().0,
            identity: identity.map(|identity| {
                let mesh = &own.proxy.id.mesh;
                Arc::new(secret::identity(mesh, &identity.chain, &identity.key))
            }),
            own: own.clone(),
        }
    }

    /// Whether nothing of it differs.
    fn is_of(&self, shared: &SharedResources, own: &PerProxyInput) -> bool {
        Arc::ptr_eq(&self.plan, &shared.plan)
            && self.own.proxy == own.proxy
            && self.own.identity == own.identity
            && self.own.log_pipe == own.log_pipe
            && self.own.also_at == own.also_at
    }
}
