//! Parses proxy names given on the command line.

use torii_index::ProxyId;

use crate::error::Failure;

/// Parses a Dataplane's `MESH/NAME`, or its `NAME` in the mesh `default`.
pub(super) fn parse(text: &str) -> Result<ProxyId, String> {
    parse_in(text, "default")
}

/// Resolves a Dataplane's `[MESH/]NAME` with the value of `--mesh`.
///
/// # Errors
/// Fails if the text is malformed or names another mesh.
pub(super) fn resolve(text: &str, mesh: Option<&str>) -> Result<ProxyId, Failure> {
    let id = parse_in(text, mesh.unwrap_or("default"))
        .map_err(|error| Failure::Usage(format!("invalid proxy '{text}': {error}")))?;
    match mesh.filter(|mesh| *mesh != id.mesh) {
        Some(mesh) => Err(Failure::Usage(format!(
            "proxy {id} is not in mesh {mesh}; remove --mesh"
        ))),
        None => Ok(id),
    }
}

fn parse_in(text: &str, default_mesh: &str) -> Result<ProxyId, String> {
    let (mesh, name) = text.split_once('/').unwrap_or((default_mesh, text));
    if mesh.is_empty() || name.is_empty() || name.contains('/') {
        return Err("expected the [MESH/]NAME of a Dataplane, e.g. edge-gateway-1".to_owned());
    }
    Ok(ProxyId {
        mesh: mesh.to_owned(),
        name: name.to_owned(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mesh_is_from_text_or_flag_or_default() {
        for (text, mesh, expected) in [
            ("edge.1", None, "default/edge.1"),
            ("edge", Some("shop"), "shop/edge"),
            ("shop/edge", None, "shop/edge"),
            ("shop/edge", Some("shop"), "shop/edge"),
        ] {
            assert_eq!(resolve(text, mesh).unwrap().to_string(), expected);
        }
        assert!(resolve("shop/edge", Some("other")).is_err());
        for invalid in ["", "/edge", "default/", "a/b/c"] {
            assert!(parse(invalid).is_err(), "{invalid}");
        }
    }
}
