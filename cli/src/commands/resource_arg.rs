//! Arguments that identify a resource: `KIND NAME` or `KIND/NAME`, and the mesh.

use clap::Args;
use torii_resource::kind::Descriptor;
use torii_resource::{ResourceKey, Scope};

use crate::error::Failure;

use super::kind_arg;

/// Identifies one resource.
#[derive(Args, Debug)]
pub(super) struct ResourceArg {
    /// Resource kind, e.g. meshgateway, or KIND/NAME as printed by `torii get -o name`
    #[arg(value_name = "KIND")]
    kind: String,

    /// Resource name
    #[arg(value_name = "NAME")]
    name: Option<String>,
}

/// Selects the mesh that a command applies to.
#[derive(Args, Debug)]
pub(super) struct MeshArg {
    /// Mesh of the resource [default: default]
    #[arg(short, long, value_name = "MESH", env = "TORII_MESH")]
    mesh: Option<String>,
}

impl ResourceArg {
    /// Returns the resource's kind and key.
    ///
    /// # Errors
    /// Fails if the kind is unknown or the name is missing.
    pub(super) fn find(
        &self,
        mesh_arg: &MeshArg,
    ) -> Result<(&'static Descriptor, ResourceKey), Failure> {
        let (kind_name, name) = split(&self.kind, self.name.as_deref())?;
        let kind = kind_arg::find(kind_name)?;
        let name = name.ok_or_else(|| {
            Failure::Usage(format!(
                "a {} name is required; run `torii get {}` to list them",
                kind.name,
                kind_arg::plural(kind)
            ))
        })?;
        Ok((kind, mesh_arg.key(kind, name)))
    }
}

impl MeshArg {
    /// Returns the selected mesh, or `default`.
    pub(super) fn mesh(&self) -> &str {
        self.explicit().unwrap_or("default")
    }

    /// Returns the mesh if it was set explicitly.
    pub(super) fn explicit(&self) -> Option<&str> {
        self.mesh.as_deref()
    }

    /// Returns the key for a kind and name. Global-scoped kinds have no mesh.
    pub(super) fn key(&self, kind: &Descriptor, name: &str) -> ResourceKey {
        let mesh = match kind.scope {
            Scope::Mesh => self.mesh(),
            Scope::Global => "",
        };
        ResourceKey::new(kind.name, mesh, name)
    }
}

/// Splits `KIND/NAME`, or returns a separate kind and name unchanged.
///
/// # Errors
/// Fails if a name is given twice.
pub(super) fn split<'a>(
    kind: &'a str,
    name: Option<&'a str>,
) -> Result<(&'a str, Option<&'a str>), Failure> {
    match (kind.split_once('/'), name) {
        (Some((kind, name)), None) => Ok((kind, Some(name))),
        (Some(_), Some(_)) => Err(Failure::Usage(format!(
            "{kind} already includes a name; remove the second name"
        ))),
        (None, name) => Ok((kind, name)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn find(kind: &str, name: Option<&str>) -> Result<String, u8> {
        let resource = ResourceArg {
            kind: kind.to_owned(),
            name: name.map(str::to_owned),
        };
        let mesh = Some("shop".to_owned());
        let found = resource.find(&MeshArg { mesh });
        let found = found.map(|(_, key)| key.to_string());
        found.map_err(|failure| failure.exit().code())
    }

    #[test]
    fn resource_accepts_separate_or_combined_name() {
        let gateway = Ok("MeshGateway shop/edge".to_owned());
        assert_eq!(find("meshgateways", Some("edge")), gateway);
        assert_eq!(find("meshgateway/edge", None), gateway);
        assert_eq!(find("zone", Some("east")), Ok("Zone east".to_owned()));
        for (kind, name) in [("zone", None), ("zone/a", Some("a")), ("zonk/a", None)] {
            assert_eq!(find(kind, name), Err(2), "{kind} {name:?}");
        }
    }
}
