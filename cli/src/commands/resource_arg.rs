//! The arguments that say which resource is meant: `KIND NAME` or `KIND/NAME`, and its mesh.

use clap::Args;
use torii_resource::kind::Descriptor;
use torii_resource::{ResourceKey, Scope};

use crate::error::Failure;

use super::kind_arg;

/// One resource.
#[derive(Args, Debug)]
pub(super) struct ResourceArg {
    /// Kind, e.g. meshgateway; or KIND/NAME, as `torii get -o name` prints it
    #[arg(value_name = "KIND")]
    kind: String,

    /// Name
    #[arg(value_name = "NAME")]
    name: Option<String>,
}

/// The mesh that a command is about.
#[derive(Args, Debug)]
pub(super) struct MeshArg {
    /// Mesh to look in [default: default]
    #[arg(short, long, value_name = "MESH", env = "TORII_MESH")]
    mesh: Option<String>,
}

impl ResourceArg {
    /// The resource's kind and key.
    ///
    /// # Errors
    /// When there is no such kind, or no name.
    pub(super) fn find(
        &self,
        within: &MeshArg,
    ) -> Result<(&'static Descriptor, ResourceKey), Failure> {
        let (what, name) = split(&self.kind, self.name.as_deref())?;
        let kind = kind_arg::find(what)?;
        let name = name.ok_or_else(|| {
            Failure::Usage(format!(
                "which {}? Give its name too; `torii get {}` lists them",
                kind.name, kind.plural
            ))
        })?;
        Ok((kind, within.key(kind, name)))
    }
}

impl MeshArg {
    /// The mesh that is meant.
    pub(super) fn mesh(&self) -> &str {
        self.said().unwrap_or("default")
    }

    /// The mesh, if somebody has named one.
    pub(super) fn said(&self) -> Option<&str> {
        self.mesh.as_deref()
    }

    /// The key of the resource of this kind and name; what is of global scope is in no mesh.
    pub(super) fn key(&self, kind: &Descriptor, name: &str) -> ResourceKey {
        let mesh = match kind.scope {
            Scope::Mesh => self.mesh(),
            Scope::Global => "",
        };
        ResourceKey::new(kind.name, mesh, name)
    }
}

/// Kind and name, which may be written as one.
///
/// # Errors
/// When there are two names.
pub(super) fn split<'a>(
    kind: &'a str,
    name: Option<&'a str>,
) -> Result<(&'a str, Option<&'a str>), Failure> {
    match (kind.split_once('/'), name) {
        (Some((kind, name)), None) => Ok((kind, Some(name))),
        (Some(_), Some(_)) => Err(Failure::Usage(format!(
            "{kind} names a resource already: leave the second name out"
        ))),
        (None, name) => Ok((kind, name)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn find(kind: &str, name: Option<&str>) -> Result<String, u8> {
        let named = ResourceArg {
            kind: kind.to_owned(),
            name: name.map(str::to_owned),
        };
        let mesh = Some("shop".to_owned());
        let found = named.find(&MeshArg { mesh });
        let found = found.map(|(_, key)| key.to_string());
        found.map_err(|failure| failure.exit().code())
    }

    #[test]
    fn a_resource_is_named_in_two_words_or_in_one() {
        let gateway = Ok("MeshGateway shop/edge".to_owned());
        assert_eq!(find("meshgateways", Some("edge")), gateway);
        assert_eq!(find("meshgateway/edge", None), gateway);
        assert_eq!(find("zone", Some("east")), Ok("Zone east".to_owned()));
        for (kind, name) in [("zone", None), ("zone/a", Some("a")), ("zonk/a", None)] {
            assert_eq!(find(kind, name), Err(2), "{kind} {name:?}");
        }
    }
}
