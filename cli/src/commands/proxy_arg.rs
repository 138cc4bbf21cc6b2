//! Parses proxy names given on the command line.

use torii_index::ProxyId;

/// Parses a Dataplane's `MESH/NAME`.
pub(super) fn parse(text: &str) -> Result<ProxyId, String> {
    match text.split_once('/') {
        Some((mesh, name)) if !mesh.is_empty() && !name.is_empty() && !name.contains('/') => {
            Ok(ProxyId {
                mesh: mesh.to_owned(),
                name: name.to_owned(),
            })
        }
        _ => Err("expected the MESH/NAME of a Dataplane, e.g. default/edge-gateway-1".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parse_requires_mesh_and_name() {
        let proxy = parse("default/edge.1").unwrap();
        assert_eq!(
            (proxy.mesh.as_str(), proxy.name.as_str()),
            ("default", "edge.1")
        );
        for invalid in ["", "edge", "/edge", "default/", "a/b/c"] {
            assert!(parse(invalid).is_err(), "{invalid}");
        }
    }
}
