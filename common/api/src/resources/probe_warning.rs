//! Warns when a Dataplane gets its first `serviceProbe`, because Envoy enables probing only at
//! startup.

use prost::Message as _;
use torii_resource::kinds::Dataplane;
use torii_resource::{Kind, ParsedResource};
use torii_store::View;

/// Returns a warning if `written` adds a probe to a stored Dataplane that has none.
pub(crate) fn for_first_probe(view: &View, written: &ParsedResource) -> Option<String> {
    if written.key.kind.as_str() != Dataplane::DESCRIPTOR.name {
        return None;
    }
    let stored = view.get(&written.key)?;
    (has_probe(&written.spec) && !has_probe(&stored.spec)).then(|| {
        "this is the Dataplane's first serviceProbe: a proxy that was started without one does not probe until it is restarted".to_owned()
    })
}

fn has_probe(spec: &[u8]) -> bool {
    let spec = <Dataplane as Kind>::Spec::decode(spec).unwrap_or_default();
    let inbounds = spec.networking.unwrap_or_default().inbound;
    inbounds
        .iter()
        .any(|inbound| inbound.service_probe.is_some())
}
