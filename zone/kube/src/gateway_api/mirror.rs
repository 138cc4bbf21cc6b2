//! Follows resources in the control plane: those that this cluster wrote, those of the global
//! control plane that need its objects, and its sidecars.

use std::time::Duration;

use futures::future::BoxFuture;
use serde_json::Value;
use torii_resource::labels::ORIGIN_GLOBAL;
use torii_resource::meta::label;
use torii_resource::{Descriptor, ResourceKey};
use torii_runtime::Backoff;

use super::key::WatchedKey;
use super::object::SyncTarget;
use super::references;
use crate::control_plane::{ControlPlaneClient, ControlPlaneError};
use crate::resource_sync::CLUSTER_LABEL;

/// Resources in the control plane, each reduced to a `T`. A deleted one has the default.
#[derive(Debug)]
pub(super) struct MirrorEvent<T> {
    /// Whether these are all resources, and replace what was known.
    pub(super) is_complete: bool,
    pub(super) revision: u64,
    pub(super) resources: Vec<(ResourceKey, T)>,
}

/// Who wrote a Gateway API resource.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) enum ResourceWriter {
    /// A controller for this cluster.
    ThisCluster,
    /// The global control plane, seen from a zone. Holds the objects that the resource uses.
    Global(Vec<WatchedKey>),
    /// Another client, or nobody.
    #[default]
    Other,
}

impl ResourceWriter {
    /// Reads a resource in Universal format. `cluster` is the ID of this cluster.
    pub(super) fn of(resource: &Value, target: SyncTarget, cluster: &str) -> Self {
        let labels = &resource["labels"];
        if target == SyncTarget::Zone && labels[label::ORIGIN] == ORIGIN_GLOBAL {
            let name = labels[label::DISPLAY_NAME].as_str();
            let name = name.or_else(|| resource["name"].as_str());
            let suffix = name.and_then(|name| Some(name.rsplit_once('.')?.1));
            let namespace = labels[label::NAMESPACE].as_str().or(suffix);
            let namespace = namespace.unwrap_or("default");
            Self::Global(references::targets(namespace, &resource["spec"]))
        } else if labels[CLUSTER_LABEL] == cluster {
            Self::ThisCluster
        } else {
            Self::Other
        }
    }
}

/// Passes all resources of `kinds` to `sink`, and then their changes, until it returns `false`.
pub(super) async fn follow<T: Default>(
    control_plane: ControlPlaneClient,
    kinds: Vec<&'static Descriptor>,
    reduce: impl Fn(&Value) -> T,
    mut sink: impl FnMut(MirrorEvent<T>) -> BoxFuture<'static, bool>,
) {
    let names: Vec<_> = kinds.iter().map(|kind| kind.name).collect();
    let mut backoff = Backoff::new(Duration::from_millis(200), Duration::from_secs(2));
    let mut after = None;
    loop {
        let result = match after {
            None => list(&control_plane, &kinds, &reduce).await,
            Some(revision) => match control_plane.changes(&names, revision).await {
                Ok(event) if event.resync => {
                    after = None;
                    continue;
                }
                result => result.map(|event| MirrorEvent {
                    is_complete: false,
                    revision: event.revision.0,
                    resources: (event.changes.iter())
                        .map(|change| {
                            let key = ResourceKey::new(&change.r#type, &change.mesh, &change.name);
                            (
                                key,
                                change.resource.as_ref().map(&reduce).unwrap_or_default(),
                            )
                        })
                        .collect(),
                }),
            },
        };
        match result {
            Ok(event) => {
                backoff.reset();
                after = Some(event.revision);
                if !sink(event).await {
                    return;
                }
            }
            Err(error) => {
                if after.is_none() {
                    tracing::warn!(%error, "failed to list control plane resources; retrying");
                }
                backoff.wait().await;
            }
        }
    }
}

async fn list<T>(
    control_plane: &ControlPlaneClient,
    kinds: &[&Descriptor],
    reduce: &impl Fn(&Value) -> T,
) -> Result<MirrorEvent<T>, ControlPlaneError> {
    let (mut resources, mut first_revision) = (Vec::new(), None);
    for kind in kinds {
        let (items, revision) = control_plane.list(kind).await?;
        // Watching from the first list replays the changes made during the others.
        first_revision.get_or_insert(revision);
        resources.extend(items.into_iter().map(|item| {
            let text = |field: &str| item[field].as_str().unwrap_or_default();
            let key = ResourceKey::new(kind.name, text("mesh"), text("name"));
            (key, reduce(&item))
        }));
    }
    Ok(MirrorEvent {
        is_complete: true,
        revision: first_revision.unwrap_or_default(),
        resources,
    })
}
