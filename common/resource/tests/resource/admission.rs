//! Tests admission, from a parsed document to a storable resource.

#![allow(clippy::unwrap_used, reason = "test helpers")]

use std::sync::atomic::{AtomicUsize, Ordering};

use prost::bytes::{Buf, BufMut};
use prost::encoding::{DecodeContext, WireType, string};
use prost::{DecodeError, Message};

use torii_resource::format::universal;
use torii_resource::{
    Access, AdmissionContext, Admitted, Descriptor, Kind, KindEntry, Mode, ParsedResource,
    Resource, ResourceKey, Revision, Scope, Stamp, SyncFlags, Violations, admit,
};

fn parsed(yaml: &str) -> ParsedResource {
    universal::parse(yaml, "x").unwrap().remove(0).resource
}

fn stored(parsed: &ParsedResource, admitted: &Admitted) -> Resource {
    let stamp = Stamp {
        revision: Revision(1),
        ..Stamp::default()
    };
    Resource {
        key: parsed.key.clone(),
        labels: admitted.labels.clone(),
        spec: admitted.spec.clone(),
        created: stamp,
        modified: stamp,
    }
}

fn fields(violations: &Violations) -> Vec<&str> {
    violations
        .iter()
        .map(|violation| violation.field.as_str())
        .collect()
}

#[test]
fn zone_dataplane_gets_labels_and_zone_tag() {
    let zone = Mode::Zone("east".to_owned());
    let dataplane = parsed(
        "{type: Dataplane, name: gw, networking: {address: 127.0.0.1, gateway: {type: BUILTIN, tags: {kuma.io/service: edge}}}}",
    );
    let admitted = admit(&dataplane, None, &zone).unwrap();
    let json = universal::to_json(&stored(&dataplane, &admitted)).unwrap();
    assert_eq!(
        json["networking"]["gateway"]["tags"]["kuma.io/zone"],
        "east"
    );
    assert_eq!(
        json["labels"].to_string(),
        r#"{"kuma.io/env":"universal","kuma.io/mesh":"default","kuma.io/origin":"zone","kuma.io/proxy-type":"gateway","kuma.io/zone":"east"}"#
    );
    // Admission is idempotent.
    let again = admit(&dataplane, Some(&stored(&dataplane, &admitted)), &zone).unwrap();
    assert_eq!(again, admitted);
}

#[test]
fn all_violations_are_reported_together() {
    let gateway = parsed(
        "{type: MeshGateway, name: X_y, labels: {kuma.io/origin: zone}, selectors: [{match: {kuma.io/service: a}}], \
         conf: {listeners: [{port: 0, protocol: TLS}]}}",
    );
    let violations = admit(&gateway, None, &Mode::Global).unwrap_err();
    assert_eq!(
        fields(&violations),
        [
            "name",
            "labels[\"kuma.io/origin\"]",
            "conf.listeners[0].port",
            "conf.listeners[0].tls"
        ]
    );
}

#[test]
fn immutable_labels_are_checked_against_stored_resource() {
    let gateway = parsed(
        "{type: MeshGateway, name: x, labels: {kuma.io/display-name: y}, selectors: [{match: {kuma.io/service: a}}], conf: {listeners: [{port: 1, protocol: HTTP}]}}",
    );
    let existing = stored(&gateway, &admit(&gateway, None, &Mode::Global).unwrap());
    let mut changed = gateway;
    changed.labels = [].into();
    assert_eq!(
        fields(&admit(&changed, Some(&existing), &Mode::Global).unwrap_err()),
        ["labels[\"kuma.io/display-name\"]"]
    );
}

#[test]
fn name_valid_in_kuma_2_4_is_rejected_on_update() {
    let mut mesh = parsed("{type: Mesh, name: a}");
    let existing = stored(&mesh, &admit(&mesh, None, &Mode::Global).unwrap());
    mesh.key.name = "a_b".to_owned();
    assert_eq!(
        fields(&admit(&mesh, Some(&existing), &Mode::Global).unwrap_err()),
        ["name"]
    );
}

/// Number of times that a [`CountedSpec`] was decoded.
static DECODES: AtomicUsize = AtomicUsize::new(0);

/// A spec with one field.
#[derive(Clone, Debug, Default, PartialEq)]
struct CountedSpec(String);

impl Message for CountedSpec {
    fn encode_raw(&self, buffer: &mut impl BufMut) {
        string::encode(1, &self.0, buffer);
    }

    fn merge_field(
        &mut self,
        _tag: u32,
        wire_type: WireType,
        buffer: &mut impl Buf,
        context: DecodeContext,
    ) -> Result<(), DecodeError> {
        DECODES.fetch_add(1, Ordering::SeqCst);
        string::merge(wire_type, &mut self.0, buffer, context)
    }

    fn encoded_len(&self) -> usize {
        string::encoded_len(1, &self.0)
    }

    fn clear(&mut self) {
        self.0.clear();
    }
}

struct Counted;

impl Kind for Counted {
    type Spec = CountedSpec;

    const DESCRIPTOR: Descriptor = Descriptor {
        name: "Counted",
        plural: "counted",
        aliases: &[],
        short_names: &[],
        scope: Scope::Mesh,
        sync: SyncFlags::GLOBAL_TO_ZONE,
        access: Access::Open,
        message: "test.Counted",
        hashed: false,
        namespaced: false,
    };

    fn validate(spec: &CountedSpec, _context: &AdmissionContext<'_>) -> Violations {
        let mut violations = Violations::new();
        if spec.0.is_empty() {
            violations.add("text", "must not be empty");
        }
        violations
    }

    fn set_defaults(spec: &mut CountedSpec, _context: &AdmissionContext<'_>) {
        spec.0.push('!');
    }
}

static COUNTED: KindEntry = KindEntry::new::<Counted>();

#[test]
fn admission_decodes_spec_once() {
    let parsed = ParsedResource {
        kind: &COUNTED,
        key: ResourceKey::new("Counted", "default", "a"),
        labels: [].into(),
        spec: CountedSpec("text".to_owned()).encode_to_vec().into(),
    };
    let admitted = admit(&parsed, None, &Mode::Global).unwrap();
    assert_eq!(DECODES.load(Ordering::SeqCst), 1);
    let stored = CountedSpec::decode(admitted.spec).unwrap();
    assert_eq!(stored.0, "text!");
}
