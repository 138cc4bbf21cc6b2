//! The two versions of a staged resource, and which kinds can have them.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use bytes::Bytes;
use jiff::Timestamp;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use torii_resource::edge::{ACMECertificate, RetainedMatches};
use torii_resource::labels::Labels;
use torii_resource::meta::label;
use torii_resource::{
    Access, JsonKind as _, Outcome, Resource, ResourceKey, Scope, Stamp, gateway_api, registry,
};
use torii_store::{Batch, Change, KeyPrecondition, Op, Proposal, View};

/// What a rollout does with a changed resource of some kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Staging {
    /// Canaries serve it before it is stored.
    Staged,
    /// It holds or orders a secret. A new one is stored at once, and a change or a deletion is staged.
    Secret,
    /// It has only one version, because it identifies proxies or configures a control plane.
    Impossible,
}

impl Staging {
    /// Classifies the kind of a resource. Returns `None` for the control plane's own records.
    pub fn of(key: &ResourceKey) -> Option<Self> {
        let kind = &registry::by_name(key.kind.as_str())?.descriptor;
        let is_served = kind.scope == Scope::Mesh || gateway_api::is_kind(kind.name);
        Some(match kind.access {
            Access::Internal => return None,
            _ if kind.name == RetainedMatches::DESCRIPTOR.name => return None,
            _ if !is_served || kind.sync.is_zone_owned() => Self::Impossible,
            Access::Open if kind.name != ACMECertificate::DESCRIPTOR.name => Self::Staged,
            Access::Open | Access::Admin => Self::Secret,
        })
    }
}

/// One version of a resource.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Content {
    /// Its labels.
    pub labels: Labels,
    /// Its encoded spec.
    #[serde(serialize_with = "to_base64", deserialize_with = "from_base64")]
    pub spec: Bytes,
    /// A candidate has the stamp that it will be stored with, because that decides precedence.
    pub created: Stamp,
}

fn to_base64<S: Serializer>(bytes: &Bytes, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(&BASE64_STANDARD.encode(bytes))
}

fn from_base64<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Bytes, D::Error> {
    let decoded = BASE64_STANDARD.decode(String::deserialize(deserializer)?);
    decoded.map(Bytes::from).map_err(serde::de::Error::custom)
}

impl std::fmt::Debug for Content {
    /// Omits the spec, which can hold a key.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Content({} bytes)", self.spec.len())
    }
}

impl From<&Resource> for Content {
    fn from(resource: &Resource) -> Self {
        Self {
            labels: resource.labels.clone(),
            spec: resource.spec.clone(),
            created: resource.created,
        }
    }
}

impl Content {
    /// Returns the resource with this content.
    pub fn to_resource(&self, key: &ResourceKey) -> Resource {
        Resource {
            key: key.clone(),
            labels: self.labels.clone(),
            spec: self.spec.clone(),
            created: self.created,
            modified: self.created,
        }
    }

    /// Hashes the labels and the spec. Unlike a revision, the result survives a zone's failover.
    pub(crate) fn digest(&self) -> String {
        let mut hasher = blake3::Hasher::new();
        hasher.update(&serde_json::to_vec(&self.labels).unwrap_or_default());
        hasher.update(&self.spec).finalize().to_string()
    }
}

/// A resource that a rollout changes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Document {
    /// Its key.
    pub key: ResourceKey,
    /// The stored version when the rollout began. That of a secret has an empty spec.
    pub stable: Option<Content>,
    /// The version that completion stores, or `None` if that deletes it.
    pub candidate: Option<Content>,
    /// The author's version, which completion admits again.
    pub written: Option<Content>,
    /// False if admission derives the change from another, such as the removal of a default policy.
    pub is_requested: bool,
}

impl Document {
    /// Removes the values of a secret. Returns whether there were any.
    pub fn erase_secret(&mut self) -> bool {
        if Staging::of(&self.key) != Some(Staging::Secret) {
            return false;
        }
        for version in self.candidate.iter_mut().chain(&mut self.written) {
            version.spec.clear();
        }
        self.candidate.is_some()
    }

    /// Returns what completion does.
    pub const fn outcome(&self) -> Outcome {
        match (&self.stable, &self.candidate) {
            (_, None) => Outcome::Deleted,
            (None, _) => Outcome::Created,
            _ => Outcome::Updated,
        }
    }
}

/// Returns the writes that would turn `view` into the candidate. As with KDS, documents from the global
/// control plane leave a zone's own resource of the same name alone.
pub fn candidate_changes(view: &View, documents: &[Document], from_global: bool) -> Vec<Change> {
    let applicable = documents.iter().filter(|document| {
        !from_global
            || view
                .get(&document.key)
                .is_none_or(|stored| stored.label(label::ORIGIN) == Some("global"))
    });
    let changes = applicable.map(|document| Change {
        key: document.key.clone(),
        expect: KeyPrecondition::Any,
        op: document
            .candidate
            .clone()
            .map_or(Op::Delete, |content| Op::Put {
                labels: content.labels,
                spec: content.spec,
                created: Some(content.created),
            }),
    });
    changes.collect()
}

/// Returns `view` after the [changes of a rollout](crate::RunningRollout::changes), or `None` if it stays the same.
pub fn preview(view: &View, changes: Vec<Change>) -> Option<(View, Batch)> {
    let proposal = Proposal {
        changes,
        ..Proposal::default()
    };
    // The changes have no preconditions, and bring their own creation times.
    view.preview(proposal, Timestamp::UNIX_EPOCH).ok()?
}
