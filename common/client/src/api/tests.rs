use super::*;

#[test]
fn collection_path_includes_mesh_only_for_mesh_scoped_kinds() {
    let path = |name: &str, mesh| {
        let kind = torii_resource::registry::by_name(name).unwrap();
        collection_path(&kind.descriptor, mesh)
    };
    assert_eq!(
        path("MeshGateway", Some("default")),
        "/meshes/default/meshgateways"
    );
    assert_eq!(path("MeshGateway", None), "/meshgateways");
    assert_eq!(path("Zone", Some("default")), "/zones");
}

#[test]
fn segment_escapes_path_characters() {
    assert_eq!(encode_segment("edge-1.ns"), "edge-1.ns");
    assert_eq!(encode_segment("a/../b?c"), "a%2F..%2Fb%3Fc");
}

#[test]
fn next_offset_is_read_from_url() {
    assert_eq!(
        next_offset("https://x:5682/zones?size=2&offset=abc"),
        Some("abc".to_owned())
    );
    assert_eq!(next_offset("https://x:5682/zones?size=2"), None);
}
