//! Arguments of `torii get`, as people write them: `KIND`, `KIND,KIND`, `KIND NAME`, `KIND/NAME`, `all`. PURE.

use torii_resource::kind::Descriptor;
use torii_resource::{Access, registry};

use crate::commands::kind_arg;
use crate::commands::resource_arg::split;
use crate::error::Failure;

/// Resources that are to be shown.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum GetTarget {
    /// Resource of this kind and name.
    One(&'static Descriptor, String),
    /// Everything of some kinds.
    Kinds(Vec<&'static Descriptor>),
    /// Resources of all kinds, as far as the caller may read them.
    All,
}

impl GetTarget {
    /// From the two arguments.
    ///
    /// # Errors
    /// When a kind is not known, or a name stands with several kinds.
    pub(super) fn parse(what: &str, name: Option<&str>) -> Result<Self, Failure> {
        let (what, name) = split(what, name)?;
        let all = what.eq_ignore_ascii_case("all");
        let kinds: Vec<_> = match all {
            true => Vec::new(),
            false => what
                .split(',')
                .map(kind_arg::find)
                .collect::<Result<_, _>>()?,
        };
        match (name, &kinds[..]) {
            (None, _) if all => Ok(Self::All),
            (None, _) => Ok(Self::Kinds(kinds)),
            (Some(name), [kind]) => Ok(Self::One(kind, name.to_owned())),
            (Some(name), _) => Err(Failure::Usage(format!(
                "{name:?} can be of one kind only: ask for each kind by itself"
            ))),
        }
    }

    /// The kinds; without those that no caller can read.
    pub(super) fn kinds(&self) -> Vec<&'static Descriptor> {
        match self {
            Self::One(kind, _) => vec![kind],
            Self::Kinds(kinds) => kinds.clone(),
            Self::All => registry::KINDS
                .iter()
                .map(|kind| &kind.descriptor)
                .filter(|kind| kind.access != Access::Internal)
                .collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(what: &str, name: Option<&str>) -> Result<String, u8> {
        match GetTarget::parse(what, name) {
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
    fn all_ways_to_name_resources_are_understood() {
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
        for (what, name, expected) in cases {
            let expected = expected.map(str::to_owned);
            assert_eq!(parse(what, name), expected, "{what} {name:?}");
        }
    }

    #[test]
    fn all_has_no_kind_that_nobody_can_read() {
        let kinds = GetTarget::All.kinds();
        assert!(kinds.len() > 10);
        assert!(kinds.iter().all(|kind| kind.access != Access::Internal));
    }
}
