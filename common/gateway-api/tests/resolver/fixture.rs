//! A resolver, and objects written as YAML.

use torii_gateway_api::{
    FoundService, GatewayResolver, MeshBackend, ResolvedGateway, ResolvedListener, ResolvedRoute,
};
use torii_resource::gateway_api::status::{self, ApiCondition, ObjectStatus};
use torii_resource::gateway_api::{NamespacedName, label};
use torii_resource::{Resource, ResourceKey, Stamp};

/// The only service of the mesh.
pub(crate) const MESH_SERVICE: &str = "cart_sales_svc_80";

/// Creates a resource. `id` is `KIND NAMESPACE/NAME`, optionally followed by `global`, by `tenant` and by
/// the creation time.
pub(crate) fn object(id: &str, spec: &str) -> Resource {
    let words: Vec<_> = id.split(' ').collect();
    let (namespace, name) = words[1].split_once('/').unwrap_or(("", words[1]));
    let origin = if words.contains(&"global") {
        "global"
    } else {
        "zone"
    };
    let created = words[2..].iter().find(|word| word.parse::<u32>().is_ok());
    let spec: serde_json::Value = serde_saphyr::from_str(spec).unwrap();
    Resource {
        key: key(id),
        labels: [
            ("kuma.io/display-name", name),
            ("k8s.kuma.io/namespace", namespace),
            ("kuma.io/origin", origin),
            (label::CREATED, created.copied().unwrap_or("0")),
        ]
        .into_iter()
        .chain(words.contains(&"tenant").then_some((label::TENANT, "true")))
        .collect(),
        spec: spec.to_string().into(),
        created: Stamp::default(),
        modified: Stamp::default(),
    }
}

fn key(id: &str) -> ResourceKey {
    let words: Vec<_> = id.split(' ').collect();
    let suffix = if words.contains(&"global") {
        "_global"
    } else {
        ""
    };
    let name = Vec::from_iter(words[1].rsplit('/')).join(".");
    ResourceKey::new(words[0], "", &format!("{name}{suffix}"))
}

pub(crate) fn lookup(_: &str, backend: &MeshBackend) -> Option<FoundService> {
    (*backend == MeshBackend::Tag(MESH_SERVICE.to_owned())).then(|| FoundService {
        name: MESH_SERVICE.into(),
        key_namespaces: Vec::new(),
    })
}

/// The only Kuma target is the zone's MeshGateway `gw`.
pub(crate) fn origin(key: &ResourceKey) -> Option<bool> {
    (*key == ResourceKey::new("MeshGateway", "default", "gw")).then_some(false)
}

#[derive(Default)]
pub(crate) struct Zone(pub(crate) GatewayResolver);

impl Zone {
    pub(crate) fn put(&mut self, id: &str, spec: &str) -> &mut Self {
        self.0
            .put(&key(id), Some(&object(id, spec).into()), None)
            .unwrap();
        self.0.flush(&lookup, &origin);
        self
    }

    pub(crate) fn remove(&mut self, id: &str) {
        self.0.put(&key(id), None, None).unwrap();
        self.0.flush(&lookup, &origin);
    }

    pub(crate) fn status(&self, id: &str) -> &ObjectStatus {
        &self.0.statuses()[&key(id)]
    }

    /// Returns a condition of a route's or policy's first parent.
    pub(crate) fn condition(&self, id: &str, r#type: &str) -> &ApiCondition {
        status::find(&self.status(id).parents[0].conditions, r#type).unwrap()
    }

    /// Returns the Gateway `infra/edge`.
    pub(crate) fn edge(&self) -> &ResolvedGateway {
        self.0
            .gateway(&NamespacedName::new("infra", "edge"))
            .unwrap()
    }

    /// Returns a listener of [`Self::edge`].
    pub(crate) fn listener(&self, index: usize) -> &ResolvedListener {
        self.edge().listeners.iter().nth(index).unwrap()
    }

    /// Returns the only route of the first listener.
    pub(crate) fn route(&self) -> &ResolvedRoute {
        let routes = &self.listener(0).routes;
        assert_eq!(routes.len(), 1);
        routes.values().next().unwrap()
    }
}
