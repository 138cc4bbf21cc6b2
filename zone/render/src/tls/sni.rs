//! Server names between proxies of meshes (mesh-traffic §1.8).

use torii_mesh::ExportedPort;
use torii_resource::tags::{ANY, MESH, SERVICE, Tags};

/// The key under which a server name holds its mesh: not that of the tag.
const MESH_KEY: &str = "mesh";

/// Most bytes of a server name that Envoy 1.40 takes.
pub(super) const LONGEST: usize = 255;

/// The server name for a service with a destination's tags in the mesh that it is in:
/// `<service>{<key>=<value>,…}`, keys in order of their bytes, the mesh among them. A tag with any value says nothing, and no
/// ingress could look for it.
///
/// # Errors
/// When it is longer than Envoy takes: the cluster would be refused.
pub fn sni(service: &str, tags: &Tags, mesh: &str) -> Result<String, String> {
    let mut all: Tags = tags
        .iter()
        .filter(|(key, value)| !matches!(key.as_str(), SERVICE | MESH) && *value != ANY)
        .map(|(key, value)| (key.clone(), value.clone()))
        .collect();
    all.insert(MESH_KEY.to_owned(), mesh.to_owned());
    let pairs: Vec<_> = all
        .iter()
        .map(|(key, value)| format!("{key}={value}"))
        .collect();
    let name = format!("{service}{{{}}}", pairs.join(","));
    if name.len() > LONGEST {
        return Err(format!(
            "service and tags make a server name (SNI) of {} bytes, and Envoy takes {LONGEST}: use shorter or fewer tags",
            name.len()
        ));
    }
    Ok(name)
}

/// The server names by which clients of newer Kuma zones ask for a port of a MeshService or MeshMultiZoneService that is in this
/// zone (names §8.1): the one with a hash, and the one from 2.14 on, where all of its parts fit.
pub(crate) fn of_port(mesh: &str, zone: &str, port: &ExportedPort) -> Vec<String> {
    let ExportedPort {
        multi_zone,
        name,
        namespace,
        port_name,
        port,
        ..
    } = port;
    let elsewhere = match namespace {
        Some(namespace) if !multi_zone => format!("{name}.{namespace}"),
        _ => name.clone(),
    };
    let kind = if *multi_zone { "mzms" } else { "ms" };
    let hash = fnv1a(&format!("{elsewhere};{mesh};"));
    let hashed = format!(
        "a{hash:016x}.{}.{port}.{}.{kind}",
        cut(&elsewhere),
        cut(mesh)
    );
    let kind = if *multi_zone { "mzsvc" } else { "msvc" };
    let mut parts = vec!["sni", kind, mesh];
    if !multi_zone {
        parts.push(zone);
        parts.extend(namespace.as_deref());
    }
    parts.extend([name.as_str(), port_name]);
    let resource = parts.join(".");
    let fits = resource.len() <= 253 && parts.iter().all(|part| is_label(part));
    [hashed]
        .into_iter()
        .chain(fits.then_some(resource))
        .collect()
}

/// A part that is longer than a label may be loses its end (mesh-traffic §1.8).
fn cut(part: &str) -> String {
    match part.char_indices().nth(62) {
        Some((end, _)) => format!("{}x", &part[..end]),
        None => part.to_owned(),
    }
}

/// RFC 1123.
fn is_label(part: &str) -> bool {
    let good = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
    (1..=63).contains(&part.len())
        && part.bytes().all(good)
        && !part.starts_with('-')
        && !part.ends_with('-')
}

/// FNV-1a, 64 bits.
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
    fn a_server_name_is_the_service_with_its_tags_and_mesh_in_order() {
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
    fn ports_of_services_have_the_names_of_the_reference() {
        let port = |multi_zone, namespace: Option<&str>| ExportedPort {
            multi_zone,
            name: "backend".to_owned(),
            namespace: namespace.map(str::to_owned),
            port: 8080,
            port_name: "http".to_owned(),
            endpoints: Vec::new(),
        };
        assert_eq!(
            of_port("demo", "east", &port(false, None)),
            [
                "ae10a8071b8a8eeb8.backend.8080.demo.ms",
                "sni.msvc.demo.east.backend.http"
            ]
        );
        let of_mesh = of_port("demo", "east", &port(true, None));
        assert!(of_mesh[0].ends_with(".demo.mzms"), "{of_mesh:?}");
        assert_eq!(of_mesh[1], "sni.mzsvc.demo.backend.http");
        let namespaced = of_port("demo", "east", &port(false, Some("shop")));
        assert_eq!(namespaced[1], "sni.msvc.demo.east.shop.backend.http");
        assert_eq!(of_port("De_mo", "east", &port(false, None)).len(), 1);
    }

    #[test]
    fn a_server_name_that_envoy_would_refuse_is_an_error() {
        let rest = "{mesh=m}".len();
        let longest = "a".repeat(LONGEST - rest);
        assert_eq!(sni(&longest, &tags(&[]), "m").unwrap().len(), LONGEST);
        let error = sni(&format!("{longest}a"), &tags(&[]), "m").unwrap_err();
        assert!(error.contains("256 bytes"), "{error}");
        // Bytes count, not characters.
        assert!(sni(&"ä".repeat(128), &tags(&[]), "m").is_err());
    }
}
