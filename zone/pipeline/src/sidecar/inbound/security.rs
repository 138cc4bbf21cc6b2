//! Applies MeshTLS and permissions to an inbound.

use torii_index::SidecarView;
use torii_ir::{DiagnosticLocation, Diagnostics, TlsLimits};
use torii_proto::envoy::config::listener::v3::Filter;
use torii_resource::kinds::{MeshPassthrough, TrafficPermission};
use torii_resource::targetref::MatchedPolicies;
use torii_resource::{ResourceKey, defaults, policy};
use torii_translate::policy::permission::{Authorization, Authorizer, hidden_by_rules};
use torii_translate::policy::tls;

use crate::sidecar::inbound::model::{MtlsMode, ServedInbound};
use crate::sidecar::inbound::rbac;
use crate::sidecar::inbound::rules::InboundPolicies;

/// The mTLS settings and the authorization of a listener.
#[derive(Debug)]
pub(crate) struct InboundSecurity<'a> {
    pub(crate) mesh: &'a str,
    pub(crate) mtls_mode: MtlsMode,
    pub(crate) tls_limits: Option<TlsLimits>,
    /// The filter that authorizes connections, unless requests are authorized instead.
    pub(crate) rbac: Option<Filter>,
    /// Whether a rule depends on the server name.
    pub(crate) needs_sni: bool,
}

/// Returns the security settings of a sidecar's inbound, and adds its per-request rules to `rules`.
pub(crate) fn for_sidecar<'a>(
    view: &'a SidecarView,
    inbound: &ServedInbound<'_>,
    matched: &MatchedPolicies,
    rules: &mut InboundPolicies,
    report: &mut Diagnostics,
) -> InboundSecurity<'a> {
    let mtls_mode = MtlsMode::new(&view.mesh.spec, matched);
    let mut problems: Vec<_> = tls::problems(matched).collect();
    let authorizer = Authorizer::new(&view.mesh, &view.access, view.policies());
    let authorization = authorizer.inbound(&view.proxy, inbound.tags, matched, &mut problems);
    for problem in problems {
        problem.report(&inbound.listener, report);
    }
    report_ineffective(view, inbound, matched, &authorization, report);
    let (mesh, permissive) = (&*view.mesh.name, mtls_mode == MtlsMode::Permissive);
    if inbound.workload.protocol.is_http() {
        rules.authorizes_requests = matches!(authorization, Authorization::Rules(_));
        // A filter chain that had the HTTP filter still reads the routes while it drains.
        let may_have_filter = rules.authorizes_requests
            || view.access.has_permissions_for(&view.proxy)
            || !matched.is_empty();
        rules.access =
            may_have_filter.then(|| rbac::route_config(mesh, &authorization, permissive));
    }
    InboundSecurity {
        mesh,
        mtls_mode,
        tls_limits: tls::limits(matched),
        rbac: rbac::filter(mesh, &inbound.listener, &authorization)
            .filter(|_| !rules.authorizes_requests),
        needs_sni: matches!(&authorization, Authorization::Rules(access)
            if access.rules.iter().any(|rule| rule.client.sni.is_some())),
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
pub(crate) fn report_unused(view: &SidecarView, report: &mut Diagnostics) {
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
