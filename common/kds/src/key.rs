//! Keys of resources as they travel.

use std::fmt;
use std::sync::Arc;

/// Identity of an entry within its type, as the wire has it. Ordered by mesh, then name.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct WireKey {
    /// Mesh; empty for global scope.
    pub mesh: Arc<str>,
    /// Name on the wire (with its hash, if the peer gets hashed names).
    pub name: Arc<str>,
}

impl WireKey {
    /// A key from its parts.
    pub fn new(mesh: &str, name: &str) -> Self {
        Self {
            mesh: Arc::from(mesh),
            name: Arc::from(name),
        }
    }

    /// Reads `<name>.<mesh>`: split at the last dot; without any dot it is a name without mesh (kds §1.6).
    pub fn parse(text: &str) -> Self {
        match text.rsplit_once('.') {
            Some((name, mesh)) => Self::new(mesh, name),
            None => Self::new("", text),
        }
    }
}

impl fmt::Display for WireKey {
    /// `<name>.<mesh>`, with a trailing dot for global scope.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.name, self.mesh)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// kds §11.3 G4.
    #[test]
    fn removed_names_split_at_the_last_dot() {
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
