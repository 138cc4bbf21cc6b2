//! Zone in a proxy's spec: whatever the spec says, it becomes the name of the authenticated zone (kds §4.5). PURE.

use std::collections::BTreeMap;

use prost::Message;

use torii_proto::kuma::mesh::v1alpha1 as kuma;
use torii_resource::kinds::{Dataplane, ZoneEgress, ZoneIngress};
use torii_resource::{Kind, Resource, tags};

/// Rewrites the spec of a resource that `zone` sent. A spec that cannot be read is stored as it is: nothing here can
/// interpret it.
pub(super) fn to_zone(resource: &mut Resource, zone: &str) {
    match resource.key.kind.as_str() {
        name if name == Dataplane::DESCRIPTOR.name => {
            rewrite(resource, |spec| dataplane(spec, zone))
        }
        name if name == ZoneIngress::DESCRIPTOR.name => {
            rewrite(resource, |spec| ingress(spec, zone))
        }
        name if name == ZoneEgress::DESCRIPTOR.name => {
            rewrite(resource, |spec: &mut kuma::ZoneEgress| {
                set(&mut spec.zone, zone)
            });
        }
        _ => {}
    }
}

fn rewrite<M: Message + Default>(resource: &mut Resource, pin: impl FnOnce(&mut M) -> bool) {
    if let Ok(mut spec) = M::decode(resource.spec.clone())
        && pin(&mut spec)
    {
        resource.spec = spec.encode_to_vec().into();
    }
}

/// The zone tags of a Dataplane's inbounds and of its gateway, where they are given.
fn dataplane(spec: &mut kuma::Dataplane, zone: &str) -> bool {
    let mut rewritten = false;
    if let Some(networking) = &mut spec.networking {
        for tags in Dataplane::all_tags(networking) {
            rewritten |= set_tag(tags, zone);
        }
    }
    rewritten
}

/// The zone of an ingress, always, and the zone tags of its services, where they are given.
fn ingress(spec: &mut kuma::ZoneIngress, zone: &str) -> bool {
    let mut rewritten = set(&mut spec.zone, zone);
    for service in &mut spec.available_services {
        rewritten |= set_tag(&mut service.tags, zone);
    }
    rewritten
}

fn set_tag(tags: &mut BTreeMap<String, String>, zone: &str) -> bool {
    tags.get_mut(tags::ZONE)
        .is_some_and(|value| set(value, zone))
}

fn set(value: &mut String, zone: &str) -> bool {
    let other = value != zone;
    if other {
        zone.clone_into(value);
    }
    other
}
