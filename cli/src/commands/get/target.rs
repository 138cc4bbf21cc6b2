//! Parses the arguments of `torii get`: `KIND`, `KIND,KIND`, `KIND NAME`, `KIND/NAME` or `all`.

use serde_json::Value;
use torii_api_types::gateway_api::is_written_by_control_plane;
use torii_client::{ClientError, RestClient};
use torii_resource::kind::Descriptor;
use torii_resource::labels::LabelSelector;

use crate::commands::kind_arg;
use crate::commands::resource_arg::{ScopeArgs, split};
use crate::error::Failure;

/// A kind and its resources.
pub(in crate::commands) type KindResources = (&'static Descriptor, Vec<Value>);

/// The resources to show.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::commands) enum GetTarget {
    /// One resource, by kind and name.
    One(&'static Descriptor, String),
    /// All resources of the given kinds.
    Kinds(Vec<&'static Descriptor>),
    /// All resources that the caller can read.
    All,
}

impl GetTarget {
    /// Parses the `KIND` and `NAME` arguments.
    ///
    /// # Errors
    /// Fails if a kind is unknown or a name is combined with multiple kinds.
    pub(in crate::commands) fn parse(
        kind_arg_text: &str,
        name: Option<&str>,
    ) -> Result<Self, Failure> {
        let (kind_arg_text, name) = split(kind_arg_text, name)?;
        let all = kind_arg_text.eq_ignore_ascii_case("all");
        let kinds: Vec<_> = if all {
            Vec::new()
        } else {
            kind_arg_text
                .split(',')
                .map(kind_arg::find)
                .collect::<Result<_, _>>()?
        };
        match (name, &kinds[..]) {
            (None, _) if all => Ok(Self::All),
            (None, _) => Ok(Self::Kinds(kinds)),
            (Some(name), [kind]) => Ok(Self::One(kind, name.to_owned())),
            (Some(name), _) => Err(Failure::Usage(format!(
                "a name ({name:?}) requires exactly one kind; get each kind separately"
            ))),
        }
    }

    /// Lists the resources of each kind that are in `scope` and match `selector`.
    ///
    /// # Errors
    /// Fails if a request fails. `all` leaves out the kinds that the caller cannot read.
    pub(in crate::commands) async fn list(
        &self,
        client: &RestClient,
        scope: &ScopeArgs,
        all_meshes: bool,
        selector: Option<&LabelSelector>,
    ) -> Result<Vec<KindResources>, Failure> {
        let mesh = (!all_meshes).then_some(scope.mesh_arg.mesh());
        let mut found = Vec::new();
        for kind in self.kinds() {
            match client.list_matching(kind, mesh, selector).await {
                Ok(mut resources) => {
                    resources.retain(|resource| {
                        let name = resource["name"].as_str().unwrap_or_default();
                        scope.has_in_namespace(kind, name)
                    });
                    found.push((kind, resources));
                }
                Err(ClientError::Rejected(problem))
                    if *self == Self::All && problem.status == 403 => {}
                Err(error) => return Err(error.into()),
            }
        }
        Ok(found)
    }

    /// Returns the selected kinds, excluding internal ones.
    fn kinds(&self) -> Vec<&'static Descriptor> {
        match self {
            Self::One(kind, _) => vec![kind],
            Self::Kinds(kinds) => kinds.clone(),
            // The output of `all` can be applied again.
            Self::All => kind_arg::readable()
                .filter(|kind| !is_written_by_control_plane(kind.name))
                .collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use torii_resource::Access;

    use super::*;

    fn parse(kinds: &str, name: Option<&str>) -> Result<String, u8> {
        match GetTarget::parse(kinds, name) {
            Ok(GetTarget::One(kind, name)) => Ok(format!("{} {name}", kind.name)),
            Ok(GetTarget::Kinds(kinds)) => {
                let names: Vec<_> = kinds.iter().map(|kind| kind.name).collect();
                Ok(names.join("+"))
            }
            Ok(GetTarget::All) => Ok("all".to_owned()),
            Err(failure) => Err(failure.exit().code()),
        }
    }

    #[test]
    fn parse_accepts_all_argument_forms() {
        let cases = [
            ("zones", None, Ok("Zone")),
            ("meshgateway", Some("edge"), Ok("MeshGateway edge")),
            ("meshgateway/edge", None, Ok("MeshGateway edge")),
            ("zones,meshes", None, Ok("Zone+Mesh")),
            ("all", None, Ok("all")),
            ("zones,meshes", Some("a"), Err(2)),
            ("zones/a", Some("a"), Err(2)),
            ("zones,", None, Err(2)),
            ("all", Some("a"), Err(2)),
        ];
        for (kinds, name, expected) in cases {
            let expected = expected.map(str::to_owned);
            assert_eq!(parse(kinds, name), expected, "{kinds} {name:?}");
        }
    }

    #[test]
    fn all_excludes_internal_kinds() {
        let kinds = GetTarget::All.kinds();
        assert!(kinds.len() > 10);
        assert!(kinds.iter().all(|kind| kind.access != Access::Internal));
    }
}
