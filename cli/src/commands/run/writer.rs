//! Writes the resources of `torii run` to the host's two control planes.
//!
//! No transaction spans both. So the global control plane first checks its part, and a backend is in the
//! zone before a route uses it, and until no route does.

use std::collections::BTreeSet;
use std::time::Duration;

use http::HeaderValue;
use torii_api_types::rollout::{EMERGENCY_HEADER, RolloutParameters};
use torii_client::{ApplyOptions, BatchResponse, ClientError, DocumentOutcome, RestClient};
use torii_host::Host;
use torii_resource::duration::DurationArg;
use torii_resource::kinds::Mesh;
use torii_resource::{Access, Kind as _, KindEntry, Mode, Outcome, ResourceKey};

use crate::commands::batch_arg::BatchArgs;
use crate::commands::manifests::Manifests;
use crate::commands::rollout::follow::{follow, require_completed};
use crate::commands::wait::Wait;
use crate::error::Failure;
use crate::output::{Terminal, error, print};

/// The longest that a write to the zone waits for the preceding global one to be served.
const PROPAGATION_TIMEOUT: DurationArg = DurationArg(Duration::from_secs(5));

/// Time after which a control plane that has ended a watch is asked again.
const RECONNECT_DELAY: Duration = Duration::from_secs(1);

/// The result of sending the resources.
pub(super) struct Written {
    pub(super) global: Part,
    pub(super) zone: Part,
}

/// The result at one control plane.
#[derive(Clone)]
pub(super) struct Part {
    pub(super) client: RestClient,
    /// It has an outcome for every document.
    pub(super) response: BatchResponse,
}

impl Part {
    fn new(client: RestClient, mut response: BatchResponse, manifests: &Manifests) -> Self {
        let written: BTreeSet<_> = response.outcomes.iter().map(key_of).collect();
        for key in manifests.keys().filter(|key| !written.contains(key)) {
            response.outcomes.push(DocumentOutcome {
                kind: key.kind.to_string(),
                mesh: key.mesh.clone(),
                name: key.name.clone(),
                outcome: Outcome::Unchanged,
                before: None,
                after: None,
            });
        }
        Self { client, response }
    }

    /// Returns when one of the resources may have changed since.
    pub(super) async fn changed(&self) {
        let keys: BTreeSet<_> = self.response.outcomes.iter().map(key_of).collect();
        let kinds: BTreeSet<_> = keys.iter().map(|key| key.kind.as_str()).collect();
        if kinds.is_empty() {
            return std::future::pending().await;
        }
        let kinds: Vec<_> = kinds.into_iter().collect();
        let event = self
            .client
            .next_event(&kinds, self.response.revision, |event| {
                let mut changes = event.changes.iter();
                changes.any(|change| {
                    keys.contains(&ResourceKey::new(
                        &change.r#type,
                        &change.mesh,
                        &change.name,
                    ))
                })
            });
        if event.await.is_err() {
            tokio::time::sleep(RECONNECT_DELAY).await;
        }
    }
}

fn key_of(outcome: &DocumentOutcome) -> ResourceKey {
    ResourceKey::new(&outcome.kind, &outcome.mesh, &outcome.name)
}

/// One attempt to make the stored resources match the given ones.
pub(super) struct Writer<'a> {
    pub(super) batch: BatchArgs,
    pub(super) global: &'a RestClient,
    /// The Secrets that this process has issued from the local CA.
    pub(super) local_certificates: BTreeSet<ResourceKey>,
    pub(super) host: &'a Host,
    pub(super) terminal: Terminal,
}

impl Writer<'_> {
    /// Writes what has changed in the resources, and prints that.
    pub(super) async fn write(&self, manifests: Manifests) -> Result<Written, Failure> {
        let (of_zone, of_global) =
            manifests.partition(|document| is_zone_scoped(document.resource.kind));
        if !of_zone.documents().is_empty() {
            self.write_zone(&of_zone, &of_global).await?;
        }
        let applied = self.write_global(&of_global).await?;
        let global = Part::new(self.global.clone(), applied, &of_global);
        let zone = self.prune_zone(&of_zone, &global.response).await?;
        Ok(Written { global, zone })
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
        let zone = self.host.zone().await?;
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

    /// Writes at once if only the certificates of the local CA change, so that a rollout cannot let them expire.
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
            let key = key_of(&change);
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

    /// Deletes the zone's resources that are no longer given, once the global change is served.
    async fn prune_zone(&self, given: &Manifests, global: &BatchResponse) -> Result<Part, Failure> {
        let zone = self.host.zone().await?;
        let mut options = ApplyOptions {
            skip_zones: true,
            ..self.batch.options(true)
        };
        // No document at all may be a failed checkout.
        options.prune =
            options.overwrite || !given.documents().is_empty() || !global.outcomes.is_empty();
        if !send(&zone, given, &options).await?.outcomes.is_empty() {
            self.wait(global).await;
        }
        options.dry_run = false;
        let applied = send(&zone, given, &options).await?;
        print_changes(&applied);
        Ok(Part::new(zone, applied, given))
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
