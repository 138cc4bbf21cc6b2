use std::sync::Arc;

use bytes::Bytes;

use torii_proto::envoy::config::cluster::v3::Cluster;

use super::{TypeUrl, XdsResource, XdsResourceVersion, XdsSnapshot};

fn cluster(name: &str) -> XdsResource {
    XdsResource::new(
        name,
        &Cluster {
            name: name.to_owned(),
            ..Cluster::default()
        },
    )
}

#[test]
fn version_is_sixteen_digit_hash_of_body() {
    let resource = cluster("echo");
    assert_eq!(resource.version.as_str().len(), 16);
    assert_eq!(
        resource.version,
        XdsResourceVersion::from_body(&resource.body)
    );
    assert_ne!(resource.version, cluster("other").version);
}

#[test]
fn type_urls_round_trip() {
    for type_url in TypeUrl::ALL {
        assert_eq!(TypeUrl::parse(type_url.as_str()), Some(type_url));
    }
    assert_eq!(
        TypeUrl::parse("type.googleapis.com/envoy.api.v2.Cluster"),
        None
    );
}

#[test]
fn same_name_in_different_types_does_not_collide() {
    let mut snapshot = XdsSnapshot::new();
    assert!(snapshot.insert(TypeUrl::Cluster, cluster("echo")).is_none());
    assert!(
        snapshot
            .insert(TypeUrl::Endpoint, cluster("echo"))
            .is_none()
    );
    assert!(snapshot.insert(TypeUrl::Cluster, cluster("echo")).is_some());
    assert_eq!(snapshot.len(), 2);
    assert!(snapshot.get(TypeUrl::Route, "echo").is_none());
}

#[test]
fn dependencies_are_sorted_and_unique() {
    let resource = cluster("x").with_clusters(["b", "a", "b"].map(Arc::from));
    assert_eq!(resource.clusters, ["a", "b"].map(Arc::from));
}

#[test]
fn snapshots_compare_by_names_and_versions() {
    let mut original = XdsSnapshot::new();
    original.insert(TypeUrl::Cluster, cluster("echo"));
    let mut copy = original.clone();
    assert_eq!(original, copy);
    copy.insert(TypeUrl::Cluster, cluster("more"));
    assert_ne!(original, copy);
}

#[test]
fn debug_output_omits_body() {
    let resource = XdsResource::from_body("secret", Bytes::from_static(b"PRIVATE"));
    assert!(!format!("{resource:?}").contains("PRIVATE"));
}
