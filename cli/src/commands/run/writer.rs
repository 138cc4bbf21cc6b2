//! Writes the resources of `torii run` to the host's two control planes.
//!
//! No transaction spans both. So the global control plane first checks its part, and a backend is in the
//! zone before a route uses it, and until no route does.

use std::collections::BTreeSet;
use std::time::Duration;

use http::HeaderValue;
use torii_api_types::rollout::{EMERGENCY_HEADER, RolloutParameters};
use torii_client::{ApplyOptions, BatchResponse, ClientError, RestClient};
use torii_resource::duration::DurationArg;
use torii_resource::kinds::Mesh;
use torii_resource::labels::{self, ORIGIN_GLOBAL};
use torii_resource::meta::label;
use torii_resource::{Access, Kind as _, KindEntry, Mode, Outcome, ResourceKey, registry};

use super::files::OWNER;
use super::processes::Processes;
use crate::commands::batch_arg::BatchArgs;
use crate::commands::manifests::Manifests;
use crate::commands::rollout::follow::{follow, require_completed};
use crate::commands::wait::Wait;
use crate::error::Failure;
use crate::output::{Terminal, error, print};

/// The longest that a write to the zone waits for the preceding global one to be served.
const PROPAGATION_TIMEOUT: DurationArg = DurationArg(Duration::from_secs(5));

/// One attempt to make the stored resources match the given ones.
pub(super) struct Writer<'a> {
    pub(super) batch: BatchArgs,
    pub(super) global: &'a RestClient,
    /// The Secrets that this process has issued from the local CA.
    pub(super) local_certificates: BTreeSet<ResourceKey>,
    pub(super) processes: &'a Processes,
    pub(super) terminal: Terminal,
}

impl Writer<'_> {
    /// Writes the resources, prints what has changed, and returns the global control plane's response.
    pub(super) async fn write(&self, manifests: Manifests) -> Result<BatchResponse, Failure> {
        let (of_zone, of_global) =
            manifests.partition(|document| is_zone_scoped(document.resource.kind));
        if of_global.documents().is_empty() {
            return Err(Failure::Usage(
                "the files have only resources of the zone: add a Gateway or a route".to_owned(),
            ));
        }
        if !of_zone.documents().is_empty() {
            self.write_zone(&of_zone, &of_global).await?;
        }
        let applied = self.write_global(&of_global).await?;
        self.prune_zone(&of_zone, &applied).await?;
        Ok(applied)
    }

    async fn zone(&self) -> Result<RestClient, Failure> {
        self.processes.zone_admin().await?.client().await
    }

    async fn write_zone(&self, of_zone: &Manifests, of_global: &Manifests) -> Result<(), Failure> {
        let check = ApplyOptions {
            skip_zones: true,
            ..self.batch.options(true)
        };
        let planned = match send(self.global, of_global, &check).await {
            Err(error) if requires_rollout(&error) => Vec::new(),
            result => result?.outcomes,
        };
        let zone = self.zone().await?;
        let needs_new_mesh = planned.iter().any(|change| {
            change.kind == Mesh::DESCRIPTOR.name
                && change.outcome == Outcome::Created
                && of_zone.keys().any(|key| key.mesh == change.name)
        });
        if needs_new_mesh {
            let applied = self.write_global(of_global).await?;
            self.wait(&applied).await;
        }
        let options = ApplyOptions {
            prune: false,
            ..self.batch.options(false)
        };
        let applied = send(&zone, of_zone, &options).await?;
        for warning in &applied.warnings {
            error::warn(warning, self.terminal);
        }
        print_changes(&applied);
        Ok(())
    }

    /// Uses a rollout if a RolloutStrategy requires one, and then waits for its end.
    async fn write_global(&self, manifests: &Manifests) -> Result<BatchResponse, Failure> {
        let applied = match self
            .batch
            .send(self.global, manifests, false, self.terminal)
            .await
        {
            Err(Failure::Client(error)) if requires_rollout(&error) => {
                match Box::pin(self.renew_certificates(manifests)).await? {
                    Some(applied) => applied,
                    None => Box::pin(self.roll_out(manifests)).await?,
                }
            }
            result => result?,
        };
        print_changes(&applied);
        Ok(applied)
    }

    /// Writes at once if only the certificates of the local CA change, as they do at each start.
    async fn renew_certificates(
        &self,
        manifests: &Manifests,
    ) -> Result<Option<BatchResponse>, Failure> {
        if self.local_certificates.is_empty() {
            return Ok(None);
        }
        let reason = HeaderValue::from_static("torii run renews its local certificates");
        let client = self.global.clone().with_emergency(Some(reason));
        let check = ApplyOptions {
            skip_zones: true,
            ..self.batch.options(true)
        };
        for change in send(&client, manifests, &check).await?.outcomes {
            let key = ResourceKey::new(&change.kind, &change.mesh, &change.name);
            if change.outcome != Outcome::Unchanged && !self.local_certificates.contains(&key) {
                return Ok(None);
            }
        }
        self.batch
            .send(&client, manifests, false, self.terminal)
            .await
            .map(Some)
    }

    async fn roll_out(&self, manifests: &Manifests) -> Result<BatchResponse, Failure> {
        let parameters = RolloutParameters::default();
        let (mut applied, rollout) = self
            .batch
            .start_rollout(self.global, manifests, &parameters, self.terminal)
            .await?;
        if let Some(mut rollout) = rollout {
            follow(self.global, &mut rollout, None, self.terminal).await?;
            require_completed(&rollout)?;
            if let Some(revision) = rollout.revision {
                applied.revision = revision.0;
            }
        }
        Ok(applied)
    }

    /// Deletes the zone's resources that are no longer given. A batch cannot, because it must not be empty.
    async fn prune_zone(&self, given: &Manifests, applied: &BatchResponse) -> Result<(), Failure> {
        let zone = self.zone().await?;
        let kept: BTreeSet<_> = given.keys().collect();
        let selector = format!("{}={OWNER}", labels::OWNER).parse().ok();
        let mut removed = Vec::new();
        for entry in registry::KINDS.iter().filter(|entry| is_zone_scoped(entry)) {
            let kind = &entry.descriptor;
            for stored in zone.list_matching(kind, None, selector.as_ref()).await? {
                let text = |field: &str| stored[field].as_str().unwrap_or_default();
                let key = ResourceKey::new(kind.name, text("mesh"), text("name"));
                if stored["labels"][labels::OWNER] == OWNER
                    && stored["labels"][label::ORIGIN] != ORIGIN_GLOBAL
                    && !kept.contains(&key)
                {
                    removed.push((kind, key));
                }
            }
        }
        if !removed.is_empty() {
            self.wait(applied).await;
        }
        for (kind, key) in removed {
            zone.delete(kind, &key.mesh, &key.name).await?;
            let _ = print(&format!("{key} deleted"));
        }
        Ok(())
    }

    /// The caller of [`Self::write`] reports whether the change is served.
    async fn wait(&self, applied: &BatchResponse) {
        Wait::for_current_version(PROPAGATION_TIMEOUT)
            .for_batch(self.global, applied, self.terminal)
            .await;
    }
}

fn is_zone_scoped(kind: &KindEntry) -> bool {
    let descriptor = &kind.descriptor;
    descriptor.access != Access::Internal
        && descriptor.sync.provided_by_zone
        && !descriptor.sync.writable_in(&Mode::Global)
}

async fn send(
    client: &RestClient,
    manifests: &Manifests,
    options: &ApplyOptions,
) -> Result<BatchResponse, ClientError> {
    let locate = |index, field: &str| manifests.locate(index, field);
    client
        .apply_with(manifests.body.clone(), options, locate)
        .await
}

fn requires_rollout(error: &ClientError) -> bool {
    matches!(error, ClientError::Rejected(problem)
        if problem.parameters.iter().any(|parameter| parameter.field == EMERGENCY_HEADER))
}

fn print_changes(applied: &BatchResponse) {
    for change in &applied.outcomes {
        if change.outcome != Outcome::Unchanged {
            // Serving goes on if the output is closed.
            let _ = print(&change.to_string());
        }
    }
}
