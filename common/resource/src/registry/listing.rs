//! Decides which kinds the CLI and the console list because of what is stored.

use serde_json::Value;

use super::KindEntry;
use crate::defaults::default_policies;

impl KindEntry {
    /// Returns whether an installation stores more of this kind than a new one does. It has `total`
    /// resources in all meshes, and `first` is one of them in Universal format.
    pub fn is_in_use(&self, total: usize, first: Option<&Value>) -> bool {
        let Some(first) = first else {
            return false;
        };
        match self.descriptor.name {
            // A control plane keeps a varying number of its keys in them.
            "GlobalSecret" => false,
            // The default mesh, and its signing key.
            "Mesh" | "Secret" => total > 1,
            kind => {
                let mesh = first["mesh"].as_str().unwrap_or_default();
                let is_default = default_policies(mesh, &[]).iter().any(|(key, _)| {
                    key.kind.as_str() == kind && first["name"].as_str() == Some(&*key.name)
                });
                total > 1 || !is_default
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use crate::registry::by_name;

    #[test]
    fn kind_is_in_use_only_beyond_defaults() {
        for (kind, total, name, expected) in [
            ("Timeout", 1, "timeout-all-default", false),
            ("Timeout", 2, "timeout-all-default", true),
            ("Timeout", 1, "slow", true),
            ("MeshTimeout", 1, "timeout-all-default", true),
            ("Mesh", 1, "default", false),
            ("Mesh", 2, "default", true),
        ] {
            let first = json!({"mesh": "default", "name": name});
            let found = by_name(kind).unwrap().is_in_use(total, Some(&first));
            assert_eq!(found, expected, "{kind} {total} {name}");
        }
    }
}
