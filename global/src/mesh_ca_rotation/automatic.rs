//! Rotates each builtin mesh CA after two thirds of its lifetime.
//!
//! This is no `Reconciler`, because it generates keys, and because its inputs are the time and the
//! reports of zones.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use tokio::task::block_in_place;
use torii_api::resources::system_change::{assert_unchanged, copy, remove};
use torii_api::status::StatusEvaluator;
use torii_api_types::status::{ProblemCode, PropagationStatus};
use torii_auth::Validity;
use torii_auth::mesh_ca::MeshCaError;
use torii_proto::kuma::system::v1alpha1 as proto;
use torii_reconcile::{BlockedReason, ReconcileStatus};
use torii_resource::kinds::{Mesh, Secret};
use torii_resource::mesh_ca::{self, BuiltinCaConfig};
use torii_resource::meta::label;
use torii_resource::{Kind as _, Resource, ResourceKey};
use torii_runtime::clock;
use torii_store::{Change, Proposal, Store, View};

use super::{CaPem, Phase, advance, is_confirmed};

const NAME: &str = "mesh-ca";
/// Time between two steps. It is long enough for status to show a clock that has just gone wrong.
const STEP_INTERVAL: Duration = Duration::from_secs(10);

/// Why a rotation that is due takes no step.
#[derive(Debug, thiserror::Error)]
enum Paused {
    #[error("the clock of a control plane is off, or was recently set back")]
    Clock,
    #[error("the zones have yet to report")]
    NoReports,
    #[error("a zone or proxy has not confirmed {}", .0.describe())]
    Unconfirmed(Phase),
    #[error(transparent)]
    Generate(#[from] MeshCaError),
    #[error(transparent)]
    Store(#[from] torii_store::Error),
}

/// Takes the steps that are due while this node leads. Every node reports what they wait for. Never
/// returns.
pub(crate) async fn run(store: Store, evaluator: StatusEvaluator, status: ReconcileStatus) {
    let mut was_due = BTreeSet::new();
    loop {
        tokio::time::sleep(STEP_INTERVAL).await;
        let view = store.view();
        let now = clock::now();
        let due: Vec<_> = view
            .list(Mesh::DESCRIPTOR.name)
            .filter_map(|mesh| BuiltinCa::read(&view, mesh))
            .filter(|ca| ca.is_due(now))
            .collect();
        let mut blocked = Vec::new();
        for ca in &due {
            if was_due.contains(&ca.mesh)
                && let Err(cause) = take_step(&store, &evaluator, ca, now).await
            {
                let reason = format!(
                    "the automatic rotation of the mesh CA is paused: {cause}. `torii global mesh-ca {} --rotate` continues it, or lists what it waits for",
                    ca.mesh
                );
                blocked.push(BlockedReason {
                    resource: Some(ca.secrets[0].key.clone()),
                    reason,
                });
            }
        }
        status.set_blocked(NAME, blocked);
        was_due = due.into_iter().map(|ca| ca.mesh).collect();
    }
}

async fn take_step(
    store: &Store,
    evaluator: &StatusEvaluator,
    ca: &BuiltinCa,
    now: Timestamp,
) -> Result<(), Paused> {
    let status = evaluator
        .clone()
        .status()
        .await
        .map_err(|_| Paused::NoReports)?;
    if status
        .problems
        .iter()
        .any(|problem| problem.code == ProblemCode::ClockSkew)
        || clock::latest() > clock::now() + clock::STEP_THRESHOLD
    {
        return Err(Paused::Clock);
    }
    let is_leader = store.members().borrow().is_leader();
    let changes = match &ca.next {
        Some(next) => {
            let propagation = block_in_place(|| evaluator.mesh_ca_propagation(&ca.secrets));
            ca.resume(next, &propagation.ok_or(Paused::NoReports)?, now)?
        }
        None if is_leader => block_in_place(|| ca.start(now))?,
        None => return Ok(()),
    };
    if is_leader {
        let proposal = Proposal {
            changes,
            by: format!("reconciler {NAME}"),
            ..Proposal::default()
        };
        store.propose(proposal).await?;
        tracing::info!(mesh = ca.mesh, "advanced the rotation of a mesh CA");
    }
    Ok(())
}

/// The enabled builtin CA of a mesh, as it is stored.
struct BuiltinCa {
    mesh: String,
    config: BuiltinCaConfig,
    /// The Secrets with the certificates and with the key.
    secrets: Vec<Arc<Resource>>,
    /// Those of their successors that exist.
    next_secrets: Vec<Arc<Resource>>,
    current: CaPem,
    next: Option<CaPem>,
}

impl BuiltinCa {
    fn read(view: &View, mesh: &Resource) -> Option<Self> {
        let name = &mesh.key.name;
        let spec = mesh.decode::<Mesh>().ok()?;
        let backend = mesh_ca::enabled_backend(&spec)?;
        let keys = mesh_ca::referenced_secrets(name, backend);
        let secrets: Vec<_> = keys
            .iter()
            .filter_map(|key| view.get(key).cloned())
            .collect();
        let next_secrets: Vec<_> = keys
            .iter()
            .filter_map(|key| view.get(&mesh_ca::next_secret(key)).cloned())
            .collect();
        Some(Self {
            mesh: name.clone(),
            config: mesh_ca::parse_backend(name, 0, backend).ok()?.builtin?,
            current: decode_pair(&secrets)?,
            next: decode_pair(&next_secrets),
            secrets,
            next_secrets,
        })
    }

    /// Returns whether the old or the new CA needs replacing. An operator's rotation between two CAs
    /// that do not is left to the operator.
    fn is_due(&self, now: Timestamp) -> bool {
        let needs_replacing = |pem: &str| {
            Validity::from_pem(pem.as_bytes()).is_some_and(|Validity { from, until }| {
                now < from || until.duration_since(now) <= until.duration_since(from) / 3
            })
        };
        match &self.next {
            None => needs_replacing(&self.current.certificates),
            Some(next) => {
                needs_replacing(&self.current.certificates_without(next))
                    || needs_replacing(&next.certificates)
            }
        }
    }

    /// Generates the next CA, and returns the changes of the first step.
    fn start(&self, now: Timestamp) -> Result<Vec<Change>, MeshCaError> {
        let next = CaPem::generate(&self.mesh, self.config, now)?;
        let mut changes = self.replace(advance(&self.current, &next).as_ref().unwrap_or(&next));
        for (current, text) in self.secrets.iter().zip([&next.certificates, &next.key]) {
            let mut successor = secret(&mesh_ca::next_secret(&current.key), text);
            successor.labels.insert(label::KDS_SYNC, "disabled");
            // An interrupted command can leave one of the two behind.
            let stored = self
                .next_secrets
                .iter()
                .find(|stored| stored.key == successor.key);
            changes.extend(copy(successor, stored.map(Arc::as_ref)));
        }
        Ok(changes)
    }

    /// Returns the changes of the step after the stored one, which has got as far as `propagation`.
    fn resume(
        &self,
        next: &CaPem,
        propagation: &PropagationStatus,
        now: Timestamp,
    ) -> Result<Vec<Change>, Paused> {
        let phase = Phase::of(&self.current, Some(next));
        let is_valid = Validity::from_pem(next.certificates.as_bytes())
            .is_some_and(|validity| validity.contains(now));
        if !is_valid {
            // It is from a wrong clock, or has expired while waiting. A new rotation replaces it.
            let mut remaining = self.current.clone();
            if phase == Phase::Trust {
                remaining.certificates = self.current.certificates_without(next);
            }
            return Ok(self.finish(&remaining));
        }
        if !is_confirmed(propagation) {
            return Err(Paused::Unconfirmed(phase));
        }
        Ok(match advance(&self.current, next) {
            Some(step) if step != *next => self.replace(&step),
            // Nothing depends on the confirmation of the last step.
            _ => self.finish(next),
        })
    }

    fn finish(&self, ca: &CaPem) -> Vec<Change> {
        let mut changes = self.replace(ca);
        changes.extend(self.next_secrets.iter().map(Arc::as_ref).map(remove));
        changes
    }

    /// Returns changes that store `ca`, and fail if either Secret has changed since it was read.
    fn replace(&self, ca: &CaPem) -> Vec<Change> {
        let mut changes = Vec::new();
        for (stored, text) in self.secrets.iter().zip([&ca.certificates, &ca.key]) {
            let updated = Resource {
                labels: stored.labels.clone(),
                ..secret(&stored.key, text)
            };
            changes.push(
                copy(updated, Some(stored.as_ref())).unwrap_or_else(|| assert_unchanged(stored)),
            );
        }
        changes
    }
}

fn secret(key: &ResourceKey, text: &str) -> Resource {
    let data = Some(text.as_bytes().to_vec());
    Resource::new::<Secret>(&key.mesh, &key.name, &proto::Secret { data })
}

fn decode_pair(secrets: &[Arc<Resource>]) -> Option<CaPem> {
    let text =
        |index: usize| String::from_utf8(secrets.get(index)?.decode::<Secret>().ok()?.data?).ok();
    Some(CaPem {
        certificates: text(0)?,
        key: text(1)?,
    })
}

#[cfg(test)]
mod tests {
    use torii_api::resources::system_change::{create, create_secret};
    use torii_resource::Stamp;
    use torii_resource::format::universal;
    use torii_store::StoreConfig;

    use super::*;

    const YEAR: Duration = Duration::from_secs(365 * 24 * 3600);
    const MESH: &str =
        "{type: Mesh, name: a, mtls: {enabledBackend: ca, backends: [{name: ca, type: builtin}]}}";

    #[tokio::test]
    async fn due_ca_rotates_in_confirmed_steps_and_drops_successor_from_wrong_clock() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::open(StoreConfig::single("a", dir.path()), None)
            .await
            .unwrap();
        let year = |years: u32| Timestamp::from_second(1_800_000_000).unwrap() + years * YEAR;
        let parsed = universal::parse(MESH, "test").unwrap().remove(0).resource;
        let mesh = Resource {
            key: parsed.key,
            labels: parsed.labels,
            spec: parsed.spec,
            created: Stamp::default(),
            modified: Stamp::default(),
        };
        let commit = async |changes: Vec<Change>| {
            store
                .propose(Proposal {
                    changes,
                    ..Proposal::default()
                })
                .await
                .unwrap();
            BuiltinCa::read(&store.view(), &mesh).unwrap()
        };
        let resume = |ca: &BuiltinCa, done: bool| {
            let status = PropagationStatus {
                done,
                settled: true,
                ..PropagationStatus::default()
            };
            assert!(ca.is_due(year(7)));
            ca.resume(ca.next.as_ref().unwrap(), &status, year(7))
        };
        let config = BuiltinCaConfig {
            bits: 2048,
            validity: 10 * YEAR,
        };
        let old = CaPem::generate("a", config, year(0)).unwrap();
        let key = |part: &str| ResourceKey::of::<Secret>("a", &format!("a.ca-builtin-{part}-ca"));
        let mut ca = commit(vec![
            create(mesh.clone()),
            create_secret(key("cert"), &old.certificates),
            create_secret(key("key"), &old.key),
        ])
        .await;
        assert_eq!(
            [year(0) - YEAR, year(6), year(7), year(11)].map(|now| ca.is_due(now)),
            [true, false, true, true]
        );

        ca = commit(ca.start(year(30)).unwrap()).await;
        ca = commit(resume(&ca, true).unwrap()).await;
        assert_eq!(ca.current.certificates.trim(), old.certificates.trim());
        assert!(ca.next_secrets.is_empty());

        ca = commit(ca.start(year(7)).unwrap()).await;
        assert_eq!(ca.next_secrets[1].label(label::KDS_SYNC), Some("disabled"));
        let new = ca.next.clone().unwrap();
        for phase in [Phase::Trust, Phase::Reissue] {
            assert!(
                matches!(resume(&ca, false), Err(Paused::Unconfirmed(paused)) if paused == phase)
            );
            ca = commit(resume(&ca, true).unwrap()).await;
        }
        assert_eq!(ca.current, new);
        assert!(ca.next_secrets.is_empty() && !ca.is_due(year(7)));
        store.shutdown().await;
    }
}
