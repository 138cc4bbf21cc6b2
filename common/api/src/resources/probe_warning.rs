//! Warning for whoever gives a Dataplane its first `serviceProbe`: an Envoy is told to probe when it starts, or never. PURE.

use prost::Message as _;
use torii_resource::kinds::Dataplane;
use torii_resource::{Kind, ParsedResource};
use torii_store::View;

/// Warns when this is written over a stored Dataplane that has no probe.
pub(crate) fn first(view: &View, written: &ParsedResource) -> Option<String> {
    if written.key.kind.as_str() != Dataplane::DESCRIPTOR.name {
        return None;
    }
    let stored = view.get(&written.key)?;
    (has_probe(&written.spec) && !has_probe(&stored.spec)).then(|| {
        "this is its first serviceProbe: a proxy that was started without one has to be restarted, and does not probe until then".to_owned()
    })
}

fn has_probe(spec: &[u8]) -> bool {
    let spec = <Dataplane as Kind>::Spec::decode(spec).unwrap_or_default();
    let inbounds = spec.networking.unwrap_or_default().inbound;
    inbounds.iter().any(|one| one.service_probe.is_some())
}
