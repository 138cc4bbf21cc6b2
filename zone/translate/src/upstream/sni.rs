//! Builds the server names (SNI) that mesh proxies use to address services (mesh-traffic §1.8).

use torii_index::CatalogPort;
use torii_resource::tags::{ANY, MESH, SERVICE, Tags};
use torii_resource::targetref::TargetKind;

/// Key of the mesh in a server name. It differs from the `kuma.io/mesh` tag.
const MESH_KEY: &str = "mesh";

/// Maximum SNI length in Envoy 1.40.
pub(super) const MAX_SNI_BYTES: usize = 255;

/// Returns the server name for a service in `mesh` with the destination's tags:
/// `<service>{<key>=<value>,…}`. Keys are in byte order and include the mesh. Wildcard tags are
/// omitted, because they select nothing and an ingress could not match them.
///
/// # Errors
/// Returns an error if the name is longer than Envoy allows, in which case it would reject the
/// cluster.
pub fn sni(service: &str, tags: &Tags, mesh: &str) -> Result<String, String> {
    let mut sni_tags: Tags = tags
        .iter()
        .filter(|(key, value)| !matches!(key.as_str(), SERVICE | MESH) && *value != ANY)
        .map(|(key, value)| (key.clone(), value.clone()))
        .collect();
    sni_tags.insert(MESH_KEY.to_owned(), mesh.to_owned());
    let pairs: Vec<_> = sni_tags
        .iter()
        .map(|(key, value)| format!("{key}={value}"))
        .collect();
    let name = format!("{service}{{{}}}", pairs.join(","));
    if name.len() > MAX_SNI_BYTES {
        return Err(format!(
            "the service and tags yield a server name (SNI) of {} bytes, but Envoy allows at most {MAX_SNI_BYTES}: use shorter or fewer tags",
            name.len()
        ));
    }
    Ok(name)
}

/// Returns the server name for a port of a MeshService, MeshExternalService or MeshMultiZoneService
/// (targetref §5.4).
pub fn backend_sni(mesh: &str, backend: &CatalogPort) -> String {
    let name = &backend.identity.name;
    let port = backend.port;
    let (name, kind) = match (backend.kind, backend.identity.namespace()) {
        (TargetKind::MeshService, Some(namespace)) => (format!("{name}.{namespace}"), "ms"),
        (TargetKind::MeshService, None) => (name.clone(), "ms"),
        (TargetKind::MeshExternalService, _) => (name.clone(), "mes"),
        _ => (name.clone(), "mzms"),
    };
    let hash = fnv1a(&format!("{name};{mesh};"));
    let name = truncate_label(&name);
    let mesh = truncate_label(mesh);
    format!("a{hash:016x}.{name}.{port}.{mesh}.{kind}")
}

/// Returns the server names that the ingress of `zone` accepts for a port of a MeshService or
/// MeshMultiZoneService (names §8.1): [`backend_sni`], and the name used since Kuma 2.14 if it is a
/// valid DNS name.
pub fn backend_server_names(mesh: &str, zone: &str, backend: &CatalogPort) -> Vec<String> {
    let mut parts = vec!["sni", "mzsvc", mesh];
    if backend.kind == TargetKind::MeshService {
        parts = vec!["sni", "msvc", mesh, zone];
        parts.extend(backend.identity.namespace());
    }
    parts.extend([backend.identity.name.as_str(), &backend.port_name]);
    let resource = parts.join(".");
    let is_valid = resource.len() <= 253 && parts.iter().all(|part| is_label(part));
    [backend_sni(mesh, backend)]
        .into_iter()
        .chain(is_valid.then_some(resource))
        .collect()
}

/// Truncates a part to the maximum length of a DNS label (mesh-traffic §1.8).
fn truncate_label(part: &str) -> String {
    match part.char_indices().nth(62) {
        Some((end, _)) => format!("{}x", &part[..end]),
        None => part.to_owned(),
    }
}

/// Returns whether `part` is a valid RFC 1123 label.
fn is_label(part: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
    (1..=63).contains(&part.len())
        && part.bytes().all(is_allowed)
        && !part.starts_with('-')
        && !part.ends_with('-')
}

/// Returns the 64-bit FNV-1a hash.
fn fnv1a(text: &str) -> u64 {
    text.bytes().fold(0xcbf2_9ce4_8422_2325, |hash, byte| {
        (hash ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3)
    })
}

#[cfg(test)]
mod tests {
    use torii_index::Protocol;

    use super::*;
    use crate::testing::resource;

    fn tags(pairs: &[(&str, &str)]) -> Tags {
        pairs
            .iter()
            .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()))
            .collect()
    }

    #[test]
    fn sni_lists_tags_and_mesh_in_order() {
        for (pairs, expected) in [
            (&[][..], "backend{mesh=default}"),
            (&[(SERVICE, "backend")], "backend{mesh=default}"),
            (
                &[(SERVICE, "backend"), ("version", "v1")],
                "backend{mesh=default,version=v1}",
            ),
            (
                &[("kuma.io/zone", "development")],
                "backend{kuma.io/zone=development,mesh=default}",
            ),
            (&[(MESH, "other")], "backend{mesh=default}"),
            (&[("version", "*")], "backend{mesh=default}"),
            (&[("mesh", "mine"), ("Z", "1")], "backend{Z=1,mesh=default}"),
        ] {
            assert_eq!(sni("backend", &tags(pairs), "default").unwrap(), expected);
        }
    }

    #[test]
    fn backend_server_names_match_kuma_spec() {
        let named = |kind, name: &str, number, namespace: Option<&str>| {
            let labels = namespace
                .map(|namespace| format!("k8s.kuma.io/namespace: {namespace}"))
                .unwrap_or_default();
            let text = format!("{{type: {kind}, name: {name}, labels: {{{labels}}}, spec: {{}}}}");
            CatalogPort::new(&resource(&text), kind, number, "http", Protocol::Tcp)
        };
        let port = |kind, namespace| named(kind, "backend", 8080, namespace);
        let external = named(
            TargetKind::MeshExternalService,
            "example",
            9090,
            Some("kuma-system"),
        );
        assert_eq!(
            backend_sni("default", &external),
            "afce62f771ed74b78.example.9090.default.mes"
        );
        assert_eq!(
            backend_server_names("demo", "east", &port(TargetKind::MeshService, None)),
            [
                "ae10a8071b8a8eeb8.backend.8080.demo.ms",
                "sni.msvc.demo.east.backend.http"
            ]
        );
        let multi_zone_names = backend_server_names(
            "demo",
            "east",
            &port(TargetKind::MeshMultiZoneService, None),
        );
        assert!(
            multi_zone_names[0].ends_with(".demo.mzms"),
            "{multi_zone_names:?}"
        );
        assert_eq!(multi_zone_names[1], "sni.mzsvc.demo.backend.http");
        let namespaced =
            backend_server_names("demo", "east", &port(TargetKind::MeshService, Some("shop")));
        assert_eq!(namespaced[1], "sni.msvc.demo.east.shop.backend.http");
        assert_eq!(
            backend_server_names("De_mo", "east", &port(TargetKind::MeshService, None)).len(),
            1
        );
    }

    #[test]
    fn sni_over_envoy_limit_is_rejected() {
        let rest = "{mesh=m}".len();
        let longest = "a".repeat(MAX_SNI_BYTES - rest);
        assert_eq!(sni(&longest, &tags(&[]), "m").unwrap().len(), MAX_SNI_BYTES);
        let error = sni(&format!("{longest}a"), &tags(&[]), "m").unwrap_err();
        assert!(error.contains("256 bytes"), "{error}");
        // The limit is in bytes, not characters.
        assert!(sni(&"ä".repeat(128), &tags(&[]), "m").is_err());
    }
}
