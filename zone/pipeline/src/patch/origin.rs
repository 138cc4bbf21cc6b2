//! The origin of each resource, which names what generated it (policies §4.5, targetref §4.12).

use std::collections::BTreeMap;

use torii_ir::name::{COLLECTOR_PREFIX, LOG_COLLECTOR_PREFIX, MESH_TRACE_PREFIX, METRICS_PREFIX};

use torii_render::TypeUrl;

/// Name prefixes and their origins on any proxy.
const TELEMETRY: [(&str, &str); 4] = [
    (COLLECTOR_PREFIX, "tracing"),
    (MESH_TRACE_PREFIX, "mesh-trace"),
    (LOG_COLLECTOR_PREFIX, "meshaccesslog"),
    (METRICS_PREFIX, "prometheus"),
];
/// Name prefixes and their origins on a sidecar. The first match applies.
const SIDECAR: [(&str, &str); 5] = [
    ("inbound:passthrough:", "transparent"),
    ("outbound:passthrough:", "transparent"),
    ("outbound:nowhere", "transparent"),
    ("inbound:", "inbound"),
    ("localhost:", "inbound"),
];

/// The origins of one proxy's resources. The default is for a gateway.
#[derive(Debug, Default)]
pub(crate) struct ResourceOrigins {
    pub(super) is_sidecar: bool,
    /// Origins of the resources that patches added.
    added: BTreeMap<(TypeUrl, String), &'static str>,
}

impl ResourceOrigins {
    pub(super) fn of_sidecar() -> Self {
        Self {
            is_sidecar: true,
            added: BTreeMap::new(),
        }
    }

    pub(super) fn insert(&mut self, type_url: TypeUrl, name: &str, origin: &'static str) {
        self.added.insert((type_url, name.to_owned()), origin);
    }

    /// Returns the origin of a resource. Secrets have a different origin, but no modification
    /// matches on them.
    pub(super) fn get(&self, type_url: TypeUrl, name: &str) -> &'static str {
        if let Some(origin) = self.added.get(&(type_url, name.to_owned())) {
            return origin;
        }
        let (prefixes, other) = if self.is_sidecar {
            (&SIDECAR[..], "outbound")
        } else {
            (&[][..], "gateway")
        };
        let mut prefixes = TELEMETRY.iter().chain(prefixes);
        let found = prefixes.find(|(prefix, _)| name.starts_with(prefix));
        found.map_or(other, |(_, origin)| origin)
    }
}
