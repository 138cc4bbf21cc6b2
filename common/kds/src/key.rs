//! Resource keys as they appear on the wire.

use std::fmt;
use std::sync::Arc;

/// Identifies a resource within its type on the wire. Ordered by mesh, then name.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct WireKey {
    /// Mesh name, or empty for global-scoped resources.
    pub mesh: Arc<str>,
    /// Resource name, including the hash suffix if the peer receives hashed names.
    pub name: Arc<str>,
}

impl WireKey {
    /// Creates a key from a mesh and a name.
    pub fn new(mesh: &str, name: &str) -> Self {
        Self {
            mesh: Arc::from(mesh),
            name: Arc::from(name),
        }
    }

    /// Parses `<name>.<mesh>` by splitting at the last dot. Input without a dot is a name without a
    /// mesh (kds §1.6).
    pub fn parse(text: &str) -> Self {
        match text.rsplit_once('.') {
            Some((name, mesh)) => Self::new(mesh, name),
            None => Self::new("", text),
        }
    }
}

impl fmt::Display for WireKey {
    /// Formats the key as `<name>.<mesh>`. Global-scoped keys end with a dot.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.name, self.mesh)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// kds §11.3 G4.
    #[test]
    fn wire_key_splits_at_last_dot() {
        for (text, mesh, name) in [
            ("a.b.mesh", "mesh", "a.b"),
            ("name.", "", "name"),
            ("name", "", "name"),
            ("a.b.", "", "a.b"),
        ] {
            assert_eq!(WireKey::parse(text), WireKey::new(mesh, name), "{text}");
        }
        assert_eq!(WireKey::new("", "default").to_string(), "default.");
    }
}
