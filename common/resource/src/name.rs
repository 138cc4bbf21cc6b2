//! Resource name validation, and Kuma's hashed names for KDS.
//!
//! Names received over KDS are never validated (choices §1).

mod subdomain;

use crate::kind::{Descriptor, Kind as _, Mode, Scope};
use crate::kinds::Mesh;
use crate::meta::ResourceKey;
use crate::violation::Violations;
pub use subdomain::MAX_NAME_BYTES;
pub(crate) use subdomain::is_subdomain;

/// Maximum length of a Mesh name, in bytes. Only checked on creation.
pub const MAX_MESH_NAME_BYTES: usize = 63;

/// Length of the hash suffix including its dash, in bytes.
const HASH_SUFFIX_BYTES: usize = 17;
/// Kuma's vowel-free alphabet (kds §4.7).
const HASH_ALPHABET: &[u8; 27] = b"bcdfghjklmnpqrstvwxz2456789";

const INVALID_NAME: &str = "invalid characters. A lowercase RFC 1123 subdomain must consist of lower case alphanumeric \
                       characters, '-' or '.', and must start and end with an alphanumeric character";
const INVALID_MESH: &str =
    "invalid characters: a mesh name may contain only lowercase letters, digits, '-', '_' and '.'";
/// Kuma accepts a mesh name with a dot, but no proxy can ever join that mesh (kumahq/kuma#12954).
const DOT_IN_MESH: &str =
    "cannot contain a dot, because a proxy's ID is <mesh>.<name> and is split at the first dot";

/// Validates the name and mesh of a written resource with the rules of Kuma 2.10 (resources §1.8,
/// control-plane-api §5.7).
pub fn check(descriptor: &Descriptor, key: &ResourceKey, mode: &Mode, create: bool) -> Violations {
    let mut violations = Violations::new();
    let name = key.name.as_str();
    if name.is_empty() {
        violations.add("name", "cannot be empty");
    } else if name.len() > MAX_NAME_BYTES {
        violations.add(
            "name",
            format!("must be at most {MAX_NAME_BYTES} characters"),
        );
    } else if !is_subdomain(name) {
        violations.add("name", INVALID_NAME);
    } else if descriptor.name == Mesh::DESCRIPTOR.name && create {
        if name.len() > MAX_MESH_NAME_BYTES {
            let reason = format!("must be at most {MAX_MESH_NAME_BYTES} characters");
            violations.add("name", reason);
        }
        if name.contains('.') {
            violations.add("name", DOT_IN_MESH);
        }
    }
    if let Mode::Zone(zone) = mode
        && zone.len() + 1 + name.len() >= MAX_NAME_BYTES
    {
        violations.add(
            "name",
            format!("is too long: {zone}.{name} must be shorter than {MAX_NAME_BYTES} characters"),
        );
    }
    if descriptor.scope == Scope::Mesh {
        if key.mesh.is_empty() {
            violations.add("mesh", "cannot be empty");
        } else if key.mesh.len() > MAX_NAME_BYTES {
            violations.add(
                "mesh",
                format!("must be at most {MAX_NAME_BYTES} characters"),
            );
        } else if !key.mesh.bytes().all(is_mesh_byte) {
            violations.add("mesh", INVALID_MESH);
        }
    }
    violations
}

fn is_mesh_byte(byte: u8) -> bool {
    byte.is_ascii_lowercase() || byte.is_ascii_digit() || matches!(byte, b'-' | b'_' | b'.')
}

/// Returns Kuma's hashed name (kds §4.7): the first 236 bytes of the name, a dash, and a
/// 16-character hash of the mesh, the name and `extra` (the zone and then the namespace, if those
/// labels exist).
pub fn hashed(mesh: &str, name: &str, extra: &[&str]) -> String {
    let mut hash = Fnv1a::default();
    hash.write(mesh);
    hash.write(name);
    for value in extra {
        hash.write(value);
    }
    let digest: String = format!("{:016x}", hash.0)
        .bytes()
        .filter_map(|digit| HASH_ALPHABET.get(usize::from(digit) % HASH_ALPHABET.len()))
        .map(|byte| char::from(*byte))
        .collect();
    format!("{}-{digest}", truncate(name))
}

/// Splits a name that has the form of a [`hashed`] one into the original name and the hash.
pub fn split_hash(name: &str) -> Option<(&str, &str)> {
    let (name, hash) = name.rsplit_once('-')?;
    let is_hash = hash.len() + 1 == HASH_SUFFIX_BYTES
        && hash.bytes().all(|byte| HASH_ALPHABET.contains(&byte));
    is_hash.then_some((name, hash))
}

/// Returns whether a resource with this display name can be stored as `stored`: under that name or
/// a [`hashed`] one.
pub fn is_stored_name(stored: &str, display_name: &str) -> bool {
    stored.strip_prefix(display_name).is_some_and(|suffix| {
        suffix.is_empty() || suffix.starts_with('-') && suffix.len() == HASH_SUFFIX_BYTES
    })
}

/// Truncates to 236 bytes like Kuma, but at a character boundary, because names on the wire must be
/// valid UTF-8.
fn truncate(name: &str) -> &str {
    let mut end = name.len().min(MAX_NAME_BYTES - HASH_SUFFIX_BYTES);
    while !name.is_char_boundary(end) {
        end -= 1;
    }
    name.get(..end).unwrap_or(name)
}

/// 64-bit FNV-1a.
struct Fnv1a(u64);

impl Default for Fnv1a {
    fn default() -> Self {
        Self(0xcbf2_9ce4_8422_2325)
    }
}

impl Fnv1a {
    fn write(&mut self, text: &str) {
        for byte in text.bytes() {
            self.0 = (self.0 ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::kind::{Kind as _, Mode};
    use crate::kinds::{Mesh, MeshGateway};
    use crate::meta::ResourceKey;

    use super::{check, hashed};

    #[test]
    fn hashed_names_match_kuma() {
        let vectors: [(&str, &str, &[&str], &str); 12] = [
            // resources §5.6
            ("", "foo", &[], "foo-zxw6c95d42zfz9cc"),
            ("", "foo", &["zone-1", "custom-ns"], "foo-696vzv497z4cv4f4"),
            ("default", "gw", &[], "gw-b5284xxx59vcf728"),
            (
                "default",
                "edge-gateway",
                &[],
                "edge-gateway-x7d7z4729b7688d4",
            ),
            (
                "default",
                "edge-gateway",
                &["zone-1"],
                "edge-gateway-wff9d2dd649f9b84",
            ),
            // kds §4.7
            (
                "default",
                "default-timeout-global",
                &[],
                "default-timeout-global-54dbd4c66zwbcf9c",
            ),
            (
                "default",
                "default-timeout-zone-1",
                &["zone-1"],
                "default-timeout-zone-1-c58w24w4vw27f454",
            ),
            (
                "default",
                "redis-zone-1",
                &["zone-1"],
                "redis-zone-1-2v6wfvvcvbc9f55d",
            ),
            (
                "",
                "dp-zone-ingress",
                &["zone-1"],
                "dp-zone-ingress-vz2fz25d87446f7d",
            ),
            (
                "default",
                "backend",
                &["zone-1", "kuma-demo"],
                "backend-5b4f4xdx76x7zxxx",
            ),
            ("default", "my-policy", &[], "my-policy-72x44z688zbxf7wf"),
            // kubernetes §4.3
            (
                "producer-policy-flow",
                "to-test-server",
                &["zone-1", "producer-policy-flow-ns"],
                "to-test-server-xw65cwcxxw4f7fvw",
            ),
        ];
        for (mesh, name, extra, expected) in vectors {
            assert_eq!(hashed(mesh, name, extra), expected);
        }
    }

    #[test]
    fn long_name_is_truncated_to_fit_hash() {
        let name = hashed("default", &"a".repeat(300), &[]);
        assert_eq!(name.len(), 253);
        assert_eq!(name.as_bytes().get(236), Some(&b'-'));
        assert_eq!(
            hashed("", &"ä".repeat(200), &[])
                .chars()
                .filter(|c| *c == 'ä')
                .count(),
            118
        );
    }

    fn invalid_fields(name: &str, mesh: &str, mode: &Mode) -> Vec<String> {
        check(
            &MeshGateway::DESCRIPTOR,
            &ResourceKey::of::<MeshGateway>(mesh, name),
            mode,
            true,
        )
        .into_iter()
        .map(|violation| violation.field)
        .collect()
    }

    #[test]
    fn names_follow_kuma_2_10_rules() {
        for valid in ["a", "edge-gateway", "a.b", "0", "x-1.y-2", &"a".repeat(253)] {
            assert!(
                invalid_fields(valid, "default", &Mode::Global).is_empty(),
                "{valid}"
            );
        }
        for invalid in [
            "",
            "A",
            "a_b",
            "-a",
            "a-",
            ".a",
            "a.",
            "a..b",
            "ä",
            "a b",
            &"a".repeat(254),
        ] {
            assert_eq!(
                invalid_fields(invalid, "default", &Mode::Global),
                ["name"],
                "{invalid}"
            );
        }
        assert!(invalid_fields("a", "my_mesh.1", &Mode::Global).is_empty());
        assert_eq!(invalid_fields("a", "My", &Mode::Global), ["mesh"]);
        assert_eq!(invalid_fields("a", "", &Mode::Global), ["mesh"]);
    }

    #[test]
    fn name_limit_accounts_for_zone_prefix() {
        let zone = Mode::Zone("east".to_owned());
        assert!(invalid_fields(&"a".repeat(247), "default", &zone).is_empty());
        assert_eq!(invalid_fields(&"a".repeat(248), "default", &zone), ["name"]);
    }

    #[test]
    fn new_mesh_name_has_at_most_63_characters_and_no_dot() {
        for name in [&*"m".repeat(64), "aa.a"] {
            let key = ResourceKey::of::<Mesh>("", name);
            assert!(!check(&Mesh::DESCRIPTOR, &key, &Mode::Global, true).is_empty());
            // An existing mesh can still be updated.
            assert!(check(&Mesh::DESCRIPTOR, &key, &Mode::Global, false).is_empty());
        }
    }
}
