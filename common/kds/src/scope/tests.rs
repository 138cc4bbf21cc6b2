//! Table-driven tests of which resources are synced and how they are encoded (kds §4.3-§4.9, §11.3
//! G5).

mod import;
mod keys;

use torii_proto::kuma::mesh::v1alpha1::KumaResource;
use torii_resource::Stamp;
use torii_resource::meta::label::{DISPLAY_NAME, ENV, KDS_SYNC, MESH, ORIGIN, ZONE as ZONE_LABEL};

use super::*;
use crate::version::ResourceVersion;

const TORII: SyncScope = to_zone(Variant::Torii);
const KUMA: SyncScope = to_zone(Variant::Hashed);
const LEGACY_KUMA: SyncScope = to_zone(Variant::Plain);

/// The kind, mesh, name and labels of a resource, and the expected result.
type Row<'a, T> = (
    &'a str,
    &'a str,
    &'a str,
    &'a [(&'a str, &'a str)],
    Option<T>,
);

const fn to_zone(variant: Variant) -> SyncScope {
    SyncScope::ToZone {
        variant,
        public_key: |private| (private == b"private").then(|| b"public".to_vec()),
    }
}

fn to_global(variant: Variant) -> SyncScope {
    SyncScope::ToGlobal {
        zone: Arc::from("east"),
        variant,
    }
}

fn resource(kind: &str, mesh: &str, name: &str, labels: &[(&str, &str)]) -> Resource {
    let secret = Secret {
        data: Some(b"private".to_vec()),
    };
    let spec = if kind.ends_with("Secret") {
        secret.encode_to_vec()
    } else {
        Vec::new()
    };
    Resource {
        key: ResourceKey::new(kind, mesh, name),
        labels: labels
            .iter()
            .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()))
            .collect(),
        spec: spec.into(),
        created: Stamp::default(),
        modified: Stamp::default(),
    }
}

fn body(entry: &SyncEntry) -> KumaResource {
    KumaResource::decode(entry.body()).unwrap()
}

fn labels(entry: &SyncEntry) -> String {
    let labels = body(entry).meta.unwrap().labels;
    labels
        .iter()
        .map(|(key, value)| format!("{}={value}", key.trim_start_matches("kuma.io/")))
        .collect::<Vec<_>>()
        .join(" ")
}

/// Each row gives the expected wire key and labels at a Kuma zone.
#[test]
fn global_to_zone_filters_renames_and_labels_resources() {
    let rows: &[Row<'_, (&str, &str)>] = &[
        (
            "Mesh",
            "",
            "default",
            &[],
            Some(("default.", "origin=global")),
        ),
        (
            "MeshGateway",
            "default",
            "edge",
            &[(DISPLAY_NAME, "edge"), (MESH, "default")],
            Some((
                "edge-HASH.default",
                "display-name=edge mesh=default origin=global",
            )),
        ),
        (
            "MeshGatewayRoute",
            "m",
            "r",
            &[],
            Some(("r-HASH.m", "display-name=r origin=global")),
        ),
        (
            "MeshGateway",
            "m",
            "g",
            &[(ORIGIN, "global")],
            Some(("g-HASH.m", "display-name=g origin=global")),
        ),
        (
            "MeshGateway",
            "m",
            "g",
            &[(ORIGIN, "zone"), (ZONE_LABEL, "east")],
            None,
        ),
        ("MeshGateway", "m", "g", &[(KDS_SYNC, "disabled")], None),
        (
            "MeshGateway",
            "m",
            "g",
            &[(KDS_SYNC, "enabled"), ("team", "a")],
            Some((
                "g-HASH.m",
                "display-name=g kds-sync=enabled origin=global team=a",
            )),
        ),
        (
            "Secret",
            "default",
            "cert",
            &[],
            Some(("cert.default", "origin=global")),
        ),
        (
            "Secret",
            "default",
            "dataplane-token-signing-key-default-1",
            &[],
            Some((
                "dataplane-token-signing-key-default-1.default",
                "origin=global",
            )),
        ),
        ("Secret", "default", "cert", &[(KDS_SYNC, "disabled")], None),
        (
            "Config",
            "",
            "kuma-cluster-id",
            &[],
            Some(("kuma-cluster-id.", "origin=global")),
        ),
        ("Config", "", "cp-catalog", &[], None),
        ("Config", "", "torii-address-240.1.2.3", &[], None),
        ("Config", "", "torii-drain-east", &[], None),
        (
            "GlobalSecret",
            "",
            "zone-token-signing-key-1",
            &[],
            Some((
                "zone-token-signing-public-key-1.",
                "display-name=zone-token-signing-key-1 origin=global",
            )),
        ),
        (
            "GlobalSecret",
            "",
            "zone-token-signing-key",
            &[],
            Some((
                "zone-token-signing-public-key.",
                "display-name=zone-token-signing-key origin=global",
            )),
        ),
        ("GlobalSecret", "", "zone-token-signing-key-", &[], None),
        (
            "GlobalSecret",
            "",
            "zone-token-signing-key-1-old",
            &[],
            None,
        ),
        ("GlobalSecret", "", "admin-user-token", &[], None),
        ("GlobalSecret", "", "cluster-ca-key", &[], None),
        ("GlobalSecret", "", "envoy-admin-ca", &[], None),
        ("GlobalSecret", "", "inter-cp-ca", &[], None),
        ("GlobalSecret", "", "something-else", &[], None),
        (
            "Dataplane",
            "default",
            "dp",
            &[(ORIGIN, "zone"), (ZONE_LABEL, "west")],
            None,
        ),
        ("Dataplane", "default", "dp", &[], None),
        ("Zone", "", "east", &[], None),
        ("NoSuchKind", "default", "x", &[], None),
    ];
    for (kind, mesh, name, input_labels, expected) in rows {
        let resource = resource(kind, mesh, name, input_labels);
        let entry = KUMA.entry(&resource);
        let expected = expected.map(|(key, labels)| {
            let hash = hashed(mesh, resource.display_name(), &[]);
            let hash = hash.rsplit('-').next().unwrap();
            (key.replace("HASH", hash), labels.to_owned())
        });
        let actual = entry
            .as_ref()
            .map(|entry| (entry.key.to_string(), labels(entry)));
        assert_eq!(actual, expected, "{kind} {mesh}/{name} {input_labels:?}");
        assert_eq!(KUMA.key(&resource), entry.map(|entry| entry.key));
    }
}

#[test]
fn policy_that_names_kubernetes_object_is_not_sent_to_kuma() {
    for (spec, is_for_kuma) in [
        (
            r#"{"targetRef": {"kind": "MeshGateway", "name": "a"}}"#,
            true,
        ),
        (r#"{"targetRef": {"kind": "Gateway", "name": "a"}}"#, false),
        (
            r#"{"to": [{"targetRef": {"kind": "Service", "name": "a"}}]}"#,
            false,
        ),
    ] {
        let policy = Resource {
            spec: spec.into(),
            ..resource("MeshTimeout", "default", "a", &[])
        };
        assert!(TORII.includes(&policy) && to_global(Variant::Torii).includes(&policy));
        for kuma in [KUMA, to_global(Variant::Hashed)] {
            assert_eq!(kuma.includes(&policy), is_for_kuma, "{spec}");
        }
    }
}

#[test]
fn plain_names_and_creation_stamp_depend_on_variant() {
    let mut gateway = resource("MeshGateway", "default", "edge", &[]);
    gateway.created = Stamp {
        revision: torii_resource::Revision(7),
        time: "2024-05-01T10:00:00Z".parse().unwrap(),
    };
    let version = |scope: &SyncScope| {
        let entry = scope.entry(&gateway).unwrap();
        (
            entry.key.name.to_string(),
            body(&entry).meta.unwrap().version,
        )
    };
    assert_eq!(
        version(&TORII),
        ("edge".to_owned(), "7@2024-05-01T10:00:00Z".to_owned())
    );
    assert_eq!(version(&LEGACY_KUMA), ("edge".to_owned(), String::new()));
    assert_eq!(version(&KUMA).1, "");
}

#[test]
fn zone_to_global_filters_renames_and_labels_resources() {
    let zone_labels = "display-name=dp env=universal mesh=default origin=zone zone=east";
    let rows: &[Row<'_, &str>] = &[
        ("Dataplane", "default", "dp", &[], Some(zone_labels)),
        (
            "Dataplane",
            "default",
            "dp",
            &[(ORIGIN, "zone"), (ZONE_LABEL, "lies")],
            Some(zone_labels),
        ),
        ("Dataplane", "default", "dp", &[(ORIGIN, "global")], None),
        (
            "Dataplane",
            "default",
            "dp",
            &[(KDS_SYNC, "disabled")],
            None,
        ),
        (
            "Dataplane",
            "default",
            "dp",
            &[(ENV, "kubernetes")],
            Some("display-name=dp env=kubernetes mesh=default origin=zone zone=east"),
        ),
        (
            "MeshGateway",
            "default",
            "dp",
            &[(ORIGIN, "zone")],
            Some(zone_labels),
        ),
        ("MeshGateway", "default", "dp", &[(ORIGIN, "global")], None),
        (
            "MeshGatewayRoute",
            "default",
            "r",
            &[(ORIGIN, "zone")],
            None,
        ),
        ("Secret", "default", "s", &[], None),
        ("GlobalSecret", "", "envoy-admin-ca", &[], None),
        ("Mesh", "", "default", &[], None),
    ];
    for (kind, mesh, name, input_labels, expected) in rows {
        let resource = resource(kind, mesh, name, input_labels);
        let plain = to_global(Variant::Torii).entry(&resource);
        assert_eq!(
            plain.as_ref().map(labels).as_deref(),
            *expected,
            "{kind} {input_labels:?}"
        );
        for variant in [Variant::Hashed, Variant::Plain] {
            let entry = to_global(variant).entry(&resource);
            assert_eq!(
                entry.map(|entry| entry.key.name.to_string()),
                expected.map(|_| hashed(mesh, name, &["east"])),
                "a Kuma global always gets hashed names"
            );
        }
    }
}

#[test]
fn lazy_body_matches_eagerly_encoded_body() {
    let stored = Arc::new(resource("Dataplane", "m", "d", &[(MESH, "m")]));
    for variant in [Variant::Torii, Variant::Hashed] {
        let scope = to_global(variant);
        let [entry] = &scope.change(None, Some(&stored)).upserts[..] else {
            panic!("expected exactly one entry")
        };
        assert_eq!(entry.body(), scope.entry(&stored).unwrap().body());
        assert_eq!(entry.version, ResourceVersion::from_body(&entry.body()));
    }
}

#[test]
fn store_change_maps_to_upsert_removal_or_nothing() {
    let synced = Arc::new(resource("MeshGateway", "m", "g", &[]));
    let disabled = Arc::new(resource("MeshGateway", "m", "g", &[(KDS_SYNC, "disabled")]));
    let key = vec![WireKey::new("m", "g")];
    assert_eq!(TORII.change(None, Some(&synced)).upserts.len(), 1);
    assert_eq!(TORII.change(Some(&synced), None).removals, key);
    let leaves_scope = TORII.change(Some(&synced), Some(&disabled));
    assert_eq!(
        (leaves_scope.upserts.len(), leaves_scope.removals),
        (0, key)
    );
    let update = TORII.change(Some(&synced), Some(&synced));
    assert_eq!((update.upserts.len(), update.removals.len()), (1, 0));
    assert_eq!(TORII.change(Some(&disabled), None), Changes::default());
}

/// kds §11.3 G3, §10.2 P16.
#[test]
fn encoding_is_deterministic() {
    let gateway = resource(
        "MeshGateway",
        "m",
        "g",
        &[("b", "1"), ("a", "2"), ("c", "3")],
    );
    assert_eq!(KUMA.entry(&gateway), KUMA.entry(&gateway.clone()));
}

/// Uses the test vectors in kds §1.5.
#[test]
fn version_hash_matches_kuma() {
    let mesh = resource("Mesh", "", "default", &[(DISPLAY_NAME, "default")]);
    assert_eq!(
        KUMA.entry(&mesh).unwrap().version.to_string(),
        "7b07f4eac030072ddad3b01e8e9ba164a89105e38cb9dfffacb710459d47ec90"
    );
}
