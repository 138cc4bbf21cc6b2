//! Lists resources in the control plane, and then follows their changes.

use std::time::Duration;

use futures::future::BoxFuture;
use serde_json::Value;
use torii_resource::{Descriptor, ResourceKey};
use torii_runtime::Backoff;

use super::{ControlPlaneClient, ControlPlaneError};

/// Resources in the control plane, each reduced to a `T`. A deleted one has the default.
#[derive(Debug)]
pub(crate) struct MirrorEvent<T> {
    /// Whether these are all resources, and replace what was known.
    pub(crate) is_complete: bool,
    pub(crate) revision: u64,
    pub(crate) resources: Vec<(ResourceKey, T)>,
}

impl<T> MirrorEvent<T> {
    /// Converts each resource.
    pub(crate) fn map<U>(self, mut convert: impl FnMut(&ResourceKey, T) -> U) -> MirrorEvent<U> {
        let resources = self.resources.into_iter().map(|(key, resource)| {
            let converted = convert(&key, resource);
            (key, converted)
        });
        MirrorEvent {
            is_complete: self.is_complete,
            revision: self.revision,
            resources: resources.collect(),
        }
    }
}

/// Passes all resources of `kinds` to `sink`, and then their changes, until it returns `false`.
pub(crate) async fn follow<T: Default>(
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
                    resources: event
                        .changes
                        .iter()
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
    let mut resources = Vec::new();
    let mut first_revision = None;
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
