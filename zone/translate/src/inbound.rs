//! Translates the inbounds of a sidecar (mesh-traffic §1.9, §1.10, §2.1).

mod model;

use std::net::IpAddr;

use torii_index::SidecarView;
use torii_ir::{self as ir, DiagnosticLocation, Diagnostics};
use torii_resource::kinds::{MeshPassthrough, TrafficPermission};
use torii_resource::targetref::MatchedPolicies;
use torii_resource::{ResourceKey, defaults, policy};

use crate::SidecarTranslator;
use crate::policy::inbound::{InboundContext, apply_timeouts};
use crate::policy::permission::{Authorization, Authorizer, hidden_by_rules};
use crate::policy::{access_log, circuit_breaker, tls};

pub use model::{InboundWorkload, ServedInbound, inbounds, listener_name, mtls_mode};

impl SidecarTranslator<'_> {
    /// Translates the valid inbounds. `host` has the addresses of the sidecar's host, if known.
    pub fn inbounds(&self, host: &[IpAddr], report: &mut Diagnostics) -> Vec<ir::Inbound> {
        report_unused(self.view, report);
        let Some(networking) = &self.view.proxy.spec.networking else {
            return Vec::new();
        };
        let served = inbounds(networking, &self.view.proxy.id.key(), report);
        served
            .iter()
            .map(|inbound| self.inbound(inbound, host, report))
            .collect()
    }

    fn inbound(
        &self,
        inbound: &ServedInbound<'_>,
        host: &[IpAddr],
        report: &mut Diagnostics,
    ) -> ir::Inbound {
        let view = self.view;
        let workload = inbound.workload;
        let matched = &view.matched_for_inbound(inbound.port);
        let context = InboundContext {
            view,
            tags: inbound.tags,
            matched,
            is_external: false,
            xds_name: &inbound.listener,
        };
        let mut chain = context.chain(inbound.service, &inbound.cluster, workload.protocol, report);
        authorize(view, inbound, matched, &mut chain, report);
        chain.logs = access_log::mesh::inbound(&self.proxy, matched, chain.is_http(), report);
        if chain.is_http() {
            chain.tracing = self.tracing.for_inbound(inbound.service);
        }
        let timeouts = apply_timeouts(matched, workload.protocol, &mut chain);
        let breaker = circuit_breaker::for_inbound(matched);
        ir::Inbound {
            source: self
                .dataplane()
                .field(format!("networking.inbound[{}]", inbound.index)),
            name: inbound.listener.clone(),
            address: inbound.address.to_owned(),
            port: inbound.port,
            transparent: inbound.transparent,
            tags: inbound.tags.clone(),
            mtls: mtls_mode(&view.mesh.spec, matched),
            tls_limits: tls::limits(matched),
            chain,
            application: ir::Application {
                address: workload.address.to_owned(),
                port: workload.port,
                redirected_ip: inbound.redirected_ip(host),
                timeouts,
                detects_outliers: breaker.is_some(),
                circuit_breaker: breaker.unwrap_or_else(|| circuit_breaker::legacy::translate(&[])),
            },
        }
    }
}

/// Sets the permissions of `chain`.
fn authorize(
    view: &SidecarView,
    inbound: &ServedInbound<'_>,
    matched: &MatchedPolicies,
    chain: &mut ir::InboundChain,
    report: &mut Diagnostics,
) {
    let mut problems: Vec<_> = tls::problems(matched).collect();
    let authorizer = Authorizer::new(&view.mesh, &view.access, view.policies());
    let authorization = authorizer.inbound(&view.proxy, inbound.tags, matched, &mut problems);
    for problem in problems {
        problem.report(&inbound.listener, report);
    }
    report_ineffective(view, inbound, matched, &authorization, report);
    let permission = ir::Permission::from(authorization);
    if chain.is_http() {
        chain.authorizes_requests = matches!(permission, ir::Permission::Rules(_));
        // A filter chain that had the HTTP filter still reads the routes while it drains.
        let may_have_filter = chain.authorizes_requests
            || view.access.has_permissions_for(&view.proxy)
            || !matched.is_empty();
        chain.request_permission = may_have_filter.then(|| permission.clone());
    }
    if !chain.authorizes_requests && permission != ir::Permission::Open {
        chain.connection_permissions.push(permission);
    }
}

/// Warns about permissions that select the inbound and have no effect on it.
fn report_ineffective(
    view: &SidecarView,
    inbound: &ServedInbound<'_>,
    matched: &MatchedPolicies,
    authorization: &Authorization<'_>,
    report: &mut Diagnostics,
) {
    let mut note = |resource: &ResourceKey, field: &str, reason: &str| {
        let location = DiagnosticLocation {
            xds_name: &inbound.listener,
            resource,
        };
        report.note(location, field, reason);
    };
    for policy in hidden_by_rules(matched) {
        let reason = "has no effect on inbounds that a MeshTrafficPermission with rules selects: use rules in all of them";
        note(&policy.key, "spec.from", reason);
    }
    let is_unselected = match authorization {
        Authorization::Open => false,
        Authorization::TrafficPermission(permission) => permission.is_none(),
        Authorization::Rules(access) => access.rules.is_empty(),
    };
    let permission = policy::for_inbound::<TrafficPermission>(view.policies(), inbound.tags);
    if let Some(permission) = permission
        && is_unselected
        && defaults::is_default_permission(permission)
    {
        let reason = "has no effect because the mesh has a MeshTrafficPermission, so services that none selects deny all clients: allow their clients with a MeshTrafficPermission, and delete this policy";
        note(&permission.key, "sources", reason);
    }
}

/// Warns about resources that select the whole sidecar or mesh and have no effect.
fn report_unused(view: &SidecarView, report: &mut Diagnostics) {
    let mut note = |resource: &ResourceKey, reason: &str| {
        let location = DiagnosticLocation {
            xds_name: "all listeners",
            resource,
        };
        report.note(location, "spec", reason);
    };
    for key in view.access.unimplemented.keys() {
        let reason = "has no effect in Torii zones, whose proxies have and trust only certificates from the CA in the Mesh's mtls";
        note(key, reason);
    }
    if view.proxy.transparent_proxying().is_none() {
        for policy in view.matched.of_kind::<MeshPassthrough>() {
            let reason = "has no effect on a sidecar without transparent proxying, whose application can reach any address";
            note(&policy.key, reason);
        }
    }
}
