//! Arguments that identify a resource: `KIND NAME` or `KIND/NAME`, and the mesh or namespace.

use clap::Args;
use serde_json::Value;
use torii_client::RestClient;
use torii_resource::kind::Descriptor;
use torii_resource::kinds::Secret;
use torii_resource::{Kind as _, ResourceKey, Scope, gateway_api};

use crate::error::Failure;

use super::kind_arg;

/// Identifies one resource.
#[derive(Args, Debug)]
pub(super) struct ResourceArg {
    /// Resource kind, e.g. httproute, or KIND/NAME as printed by `torii get -o name`
    #[arg(value_name = "KIND")]
    pub(super) kind: String,

    /// Resource name
    #[arg(value_name = "NAME")]
    pub(super) name: Option<String>,
}

/// Selects the mesh that a command applies to.
#[derive(Args, Debug)]
pub(super) struct MeshArg {
    /// Mesh of the resource [default: default]
    #[arg(short, long, value_name = "MESH", env = "TORII_MESH")]
    mesh: Option<String>,
}

/// Selects the mesh or the namespace of resources.
#[derive(Args, Debug)]
pub(super) struct ScopeArgs {
    #[command(flatten)]
    pub(super) mesh_arg: MeshArg,

    /// Kubernetes namespace of the resource. Without it, a list has all namespaces, and the name of
    /// a Gateway API object is NAME.NAMESPACE, or NAME in the namespace default
    #[arg(short, long, value_name = "NAMESPACE")]
    pub(super) namespace: Option<String>,
}

impl ResourceArg {
    /// Returns the resource's kind and key.
    ///
    /// # Errors
    /// Fails if the kind is unknown or the name is missing.
    pub(super) fn find(
        &self,
        scope: &ScopeArgs,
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
        Ok((kind, scope.key(kind, name)))
    }

    /// Returns the distinct keys of `KIND NAME...` or `KIND/NAME...`, of which `more` are the
    /// arguments after the second.
    ///
    /// # Errors
    /// Fails if a kind is unknown, a name is missing, or the two forms are mixed.
    pub(super) fn find_all(
        &self,
        more: &[String],
        scope: &ScopeArgs,
    ) -> Result<Vec<ResourceKey>, Failure> {
        let rest = self.name.iter().chain(more);
        let pairs: Vec<_> = if self.kind.contains('/') || self.name.is_none() {
            let all = std::iter::once(&self.kind).chain(rest);
            all.map(|word| (word, None)).collect()
        } else {
            rest.map(|name| (&self.kind, Some(name))).collect()
        };
        let mut keys = Vec::new();
        for (kind, name) in pairs {
            if self.name.is_some() && name.unwrap_or(kind).contains('/') == name.is_some() {
                let reason = "write either KIND NAME NAME or KIND/NAME KIND/NAME";
                return Err(Failure::Usage(reason.to_owned()));
            }
            let kind = kind.clone();
            let name = name.cloned();
            let (_, key) = Self { kind, name }.find(scope)?;
            if !keys.contains(&key) {
                keys.push(key);
            }
        }
        Ok(keys)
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
}

impl ScopeArgs {
    /// Returns the key for a kind and name. Global-scoped kinds have no mesh.
    pub(super) fn key(&self, kind: &Descriptor, name: &str) -> ResourceKey {
        let mesh = match kind.scope {
            Scope::Mesh => self.mesh_arg.mesh(),
            Scope::Global => "",
        };
        let implied = (kind_arg::has_namespace(kind) && !name.contains('.')).then_some("default");
        match self.namespace_of(kind).or(implied) {
            Some(namespace) => ResourceKey::new(kind.name, mesh, &format!("{name}.{namespace}")),
            None => ResourceKey::new(kind.name, mesh, name),
        }
    }

    /// Returns whether the resource with this stored name is in the selected namespace, if any.
    pub(super) fn has_in_namespace(&self, kind: &Descriptor, name: &str) -> bool {
        let name = gateway_api::original_name(kind.name, name);
        let actual = name.rsplit_once('.').map(|(_, namespace)| namespace);
        self.namespace_of(kind)
            .is_none_or(|selected| actual == Some(selected))
    }

    /// As in kubectl, the flag does not apply to cluster-scoped kinds.
    fn namespace_of(&self, kind: &Descriptor) -> Option<&str> {
        if !kind.namespaced {
            return None;
        }
        self.namespace.as_deref()
    }
}

/// Returns the resource that the user means. Kuma's Secrets and those of Kubernetes are three kinds here,
/// and `secret` names whichever of them exists.
pub(super) async fn locate(
    client: &RestClient,
    scope: &ScopeArgs,
    (kind, key): (&'static Descriptor, ResourceKey),
) -> (&'static Descriptor, ResourceKey) {
    if kind.name != Secret::DESCRIPTOR.name || read(client, kind, &key).await.is_ok() {
        return (kind, key);
    }
    let suffix = scope
        .namespace_of(kind)
        .map(|namespace| format!(".{namespace}"))
        .unwrap_or_default();
    let name = key.name.strip_suffix(&suffix).unwrap_or(&key.name);
    for other in kind_arg::confusable_with(kind).filter(|other| kind_arg::has_namespace(other)) {
        let other_key = scope.key(other, name);
        if read(client, other, &other_key).await.is_ok() {
            return (other, other_key);
        }
    }
    (kind, key)
}

/// Reads a resource. In a zone, that can be the copy of a global Gateway API object.
///
/// # Errors
/// Fails if the resource does not exist, or the request fails.
pub(super) async fn read(
    client: &RestClient,
    kind: &Descriptor,
    key: &ResourceKey,
) -> Result<Value, Failure> {
    let result = match client.get(kind, &key.mesh, &key.name).await {
        Err(error)
            if matches!(error.status(), Some(403 | 404)) && gateway_api::is_kind(kind.name) =>
        {
            client
                .get(kind, "", &gateway_api::copy_name(&key.name))
                .await
        }
        result => result,
    };
    result.map_err(|error| kind_arg::read_failure(error, kind, key))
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

    fn scope(namespace: Option<&str>) -> ScopeArgs {
        let mesh = Some("shop".to_owned());
        ScopeArgs {
            mesh_arg: MeshArg { mesh },
            namespace: namespace.map(str::to_owned),
        }
    }

    #[test]
    fn namespace_completes_name() {
        for (kind, name, namespace, expected) in [
            ("httproute", "web", None, "web.default"),
            ("httproute", "web.sales", None, "web.sales"),
            ("httproute", "web.v2", Some("sales"), "web.v2.sales"),
            ("gatewayclass", "torii", Some("sales"), "torii"),
            ("dataplane", "web", None, "web"),
            ("dataplane", "web", Some("sales"), "web.sales"),
        ] {
            let kind = kind_arg::find(kind).unwrap();
            assert_eq!(scope(namespace).key(kind, name).name, expected);
            assert!(scope(namespace).has_in_namespace(kind, expected));
        }
        let routes = kind_arg::find("httproutes").unwrap();
        assert!(!scope(Some("sales")).has_in_namespace(routes, "sales.default"));
    }

    fn find(kind: &str, name: Option<&str>) -> Result<String, u8> {
        let resource = ResourceArg {
            kind: kind.to_owned(),
            name: name.map(str::to_owned),
        };
        let found = resource.find(&scope(None)).map(|(_, key)| key.to_string());
        found.map_err(|failure| failure.exit().code())
    }

    #[test]
    fn several_resources_share_a_kind_or_each_name_one() {
        for (line, expected) in [
            ("zone a", Some("Zone a")),
            ("zones a b a c", Some("Zone a, Zone b, Zone c")),
            ("zone/a mesh/b zone/c", Some("Zone a, Mesh b, Zone c")),
            ("zone", None),
            ("zone/a b", None),
            ("zone a mesh/b", None),
        ] {
            let mut words = line.split(' ').map(str::to_owned);
            let kind = words.next().unwrap();
            let name = words.next();
            let keys = ResourceArg { kind, name }
                .find_all(&words.collect::<Vec<_>>(), &scope(None))
                .map(|keys| keys.iter().map(ToString::to_string).collect::<Vec<_>>())
                .ok()
                .map(|keys| keys.join(", "));
            assert_eq!(keys.as_deref(), expected, "{line}");
        }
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
