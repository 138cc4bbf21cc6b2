//! Translates MeshPassthrough and the Mesh's `networking.outbound.passthrough`.

use torii_index::SidecarView;
use torii_ir::{
    self as ir, Diagnostics, Passthrough, PassthroughRule, PassthroughTarget, ResourceRef,
};
use torii_resource::kinds::mesh_passthrough::{PassthroughMode, PassthroughProtocol};
use torii_resource::kinds::{Mesh, MeshPassthrough};

use crate::policy::enforcement::check;

/// Name of the listener in diagnostics.
const LISTENER: &str = "outbound:passthrough:ipv4";

/// Returns the destinations outside the mesh that the application of a transparent proxy may reach.
pub fn translate(view: &SidecarView, report: &mut Diagnostics) -> Passthrough {
    let policies = view.matched.of_kind::<MeshPassthrough>();
    let effect = "the selected proxies reach nothing outside the mesh";
    let problems: Vec<_> = policies
        .iter()
        .filter_map(|policy| check(policy, effect))
        .collect();
    for problem in &problems {
        problem.report(LISTENER, report);
    }
    if let Some(problem) = problems.into_iter().next() {
        return Passthrough {
            source: problem.source,
            allowed: Some(Vec::new()),
        };
    }
    let Some(strongest) = policies.last() else {
        let networking = view.mesh.spec.networking.as_ref();
        let enabled = networking.and_then(|networking| networking.outbound.as_ref()?.passthrough);
        let mesh = ResourceRef::of::<Mesh>("", view.mesh.name.clone());
        return Passthrough {
            source: mesh.field("networking.outbound.passthrough"),
            allowed: (enabled == Some(false)).then(Vec::new),
        };
    };
    let merged = view.matched.proxy::<MeshPassthrough>();
    let mode = merged.as_ref().and_then(|all| all.conf.passthrough_mode);
    Passthrough {
        source: match merged {
            Some(merged) => merged.origin("passthroughMode").into(),
            None => ResourceRef::from(&**strongest).field("spec"),
        },
        allowed: match mode {
            Some(PassthroughMode::All) => None,
            Some(PassthroughMode::None) => Some(Vec::new()),
            Some(PassthroughMode::Matched) | None => Some(rules(view)),
        },
    }
}

fn rules(view: &SidecarView) -> Vec<PassthroughRule> {
    let mut rules = Vec::new();
    for policy in view.matched.of_kind::<MeshPassthrough>() {
        let resource = ResourceRef::from(&**policy);
        let spec = policy.spec::<MeshPassthrough>().into_iter();
        let entries = spec.flat_map(|spec| &spec.default.append_match);
        rules.extend(entries.enumerate().map(|(index, entry)| PassthroughRule {
            source: resource.field(format!("spec.default.appendMatch[{index}]")),
            target: match entry.network() {
                Some(network) => PassthroughTarget::Network(network),
                None => PassthroughTarget::Domain(entry.value.to_ascii_lowercase()),
            },
            port: entry.port,
            protocol: protocol(entry.protocol),
        }));
    }
    rules
}

fn protocol(protocol: PassthroughProtocol) -> ir::PassthroughProtocol {
    match protocol {
        PassthroughProtocol::Tcp => ir::PassthroughProtocol::Tcp,
        PassthroughProtocol::Tls => ir::PassthroughProtocol::Tls,
        PassthroughProtocol::Grpc => ir::PassthroughProtocol::Grpc,
        PassthroughProtocol::Http => ir::PassthroughProtocol::Http,
        PassthroughProtocol::Http2 => ir::PassthroughProtocol::Http2,
        PassthroughProtocol::Mysql => ir::PassthroughProtocol::Mysql,
    }
}
