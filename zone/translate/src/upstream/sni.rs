//! Builds the server names (SNI) that mesh proxies use to address services (mesh-traffic §1.8).

use torii_mesh::ExportedPort;
use torii_resource::tags::{ANY, MESH, SERVICE, Tags};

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

/// Returns the server names that clients in newer Kuma zones use for a port of a MeshService or
/// MeshMultiZoneService in this zone (names §8.1): the hashed name, and the name used since Kuma
/// 2.14 if it is a valid DNS name.
pub fn port_server_names(mesh: &str, zone: &str, port: &ExportedPort) -> Vec<String> {
    let ExportedPort {
        multi_zone,
        name,
        namespace,
        port_name,
        port,
        ..
    } = port;
    let qualified_name = match namespace {
        Some(namespace) if !multi_zone => format!("{name}.{namespace}"),
        _ => name.clone(),
    };
    let kind = if *multi_zone { "mzms" } else { "ms" };
    let hash = fnv1a(&format!("{qualified_name};{mesh};"));
    let hashed = format!(
        "a{hash:016x}.{}.{port}.{}.{kind}",
        truncate_label(&qualified_name),
        truncate_label(mesh)
    );
    let kind = if *multi_zone { "mzsvc" } else { "msvc" };
    let mut parts = vec!["sni", kind, mesh];
    if !multi_zone {
        parts.push(zone);
        parts.extend(namespace.as_deref());
    }
    parts.extend([name.as_str(), port_name]);
    let resource = parts.join(".");
    let is_valid = resource.len() <= 253 && parts.iter().all(|part| is_label(part));
    [hashed]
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
    use super::*;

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
    fn port_server_names_match_kuma_spec() {
        let port = |multi_zone, namespace: Option<&str>| ExportedPort {
            multi_zone,
            name: "backend".to_owned(),
            namespace: namespace.map(str::to_owned),
            port: 8080,
            port_name: "http".to_owned(),
            endpoints: Vec::new(),
        };
        assert_eq!(
            port_server_names("demo", "east", &port(false, None)),
            [
                "ae10a8071b8a8eeb8.backend.8080.demo.ms",
                "sni.msvc.demo.east.backend.http"
            ]
        );
        let multi_zone_names = port_server_names("demo", "east", &port(true, None));
        assert!(
            multi_zone_names[0].ends_with(".demo.mzms"),
            "{multi_zone_names:?}"
        );
        assert_eq!(multi_zone_names[1], "sni.mzsvc.demo.backend.http");
        let namespaced = port_server_names("demo", "east", &port(false, Some("shop")));
        assert_eq!(namespaced[1], "sni.msvc.demo.east.shop.backend.http");
        assert_eq!(
            port_server_names("De_mo", "east", &port(false, None)).len(),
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
