//! Overwrites the zone in a proxy's spec with the authenticated zone name (kds §4.5).

use std::collections::BTreeMap;

use prost::Message;

use torii_proto::kuma::mesh::v1alpha1 as kuma;
use torii_resource::kinds::{Dataplane, ZoneEgress, ZoneIngress};
use torii_resource::{Kind, Resource, tags};

/// Rewrites the spec of a resource sent by `zone`. A spec that cannot be decoded is left unchanged,
/// because nothing else can interpret it either.
pub(super) fn enforce_zone(resource: &mut Resource, zone: &str) {
    match resource.key.kind.as_str() {
        name if name == Dataplane::DESCRIPTOR.name => {
            rewrite(resource, |spec| set_dataplane_zone(spec, zone))
        }
        name if name == ZoneIngress::DESCRIPTOR.name => {
            rewrite(resource, |spec| set_ingress_zone(spec, zone))
        }
        name if name == ZoneEgress::DESCRIPTOR.name => {
            rewrite(resource, |spec: &mut kuma::ZoneEgress| {
                set_if_different(&mut spec.zone, zone)
            });
        }
        _ => {}
    }
}

fn rewrite<M: Message + Default>(resource: &mut Resource, update: impl FnOnce(&mut M) -> bool) {
    if let Ok(mut spec) = M::decode(resource.spec.clone())
        && update(&mut spec)
    {
        resource.spec = spec.encode_to_vec().into();
    }
}

/// Overwrites existing zone tags on a Dataplane's inbounds and gateway. Returns whether anything
/// changed.
fn set_dataplane_zone(spec: &mut kuma::Dataplane, zone: &str) -> bool {
    let mut rewritten = false;
    if let Some(networking) = &mut spec.networking {
        for tags in Dataplane::tag_sets_mut(networking) {
            rewritten |= set_tag(tags, zone);
        }
    }
    rewritten
}

/// Sets the zone of an ingress and overwrites existing zone tags on its services. Returns whether
/// anything changed.
fn set_ingress_zone(spec: &mut kuma::ZoneIngress, zone: &str) -> bool {
    let mut rewritten = set_if_different(&mut spec.zone, zone);
    for service in &mut spec.available_services {
        rewritten |= set_tag(&mut service.tags, zone);
    }
    rewritten
}

fn set_tag(tags: &mut BTreeMap<String, String>, zone: &str) -> bool {
    tags.get_mut(tags::ZONE)
        .is_some_and(|value| set_if_different(value, zone))
}

fn set_if_different(value: &mut String, zone: &str) -> bool {
    let changed = value != zone;
    if changed {
        zone.clone_into(value);
    }
    changed
}
