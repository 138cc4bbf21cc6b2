//! KDS encoding of a resource: a `KumaResource` with the spec as an `Any` (kds §1.5). The encoding
//! is deterministic.
//!
//! Streams and naming rules are handled elsewhere; the caller supplies the wire name.

use std::collections::BTreeMap;
use std::fmt;

use bytes::Bytes;
use jiff::Timestamp;
use torii_proto::codec::kuma_layout;
use torii_proto::kuma::mesh::v1alpha1::{KumaResource, kuma_resource};

use super::proto_json::{self, Strictness};
use super::spec;
use crate::CompactMap;
use crate::meta::{Resource, ResourceKey, Revision, Stamp};
use crate::registry;
use crate::registry::KindEntry;

/// Type URL of the `Any` that wraps a [`KumaResource`] in a response.
pub const WRAPPER_TYPE_URL: &str = "type.googleapis.com/kuma.mesh.v1alpha1.KumaResource";

const TYPE_URL_PREFIX: &str = "type.googleapis.com/";

/// A resource received over KDS.
#[derive(Clone, PartialEq, Eq)]
pub struct ReceivedResource {
    /// Kind, mesh and wire name.
    pub key: ResourceKey,
    /// Labels as sent.
    pub labels: CompactMap,
    /// The canonically encoded spec.
    pub spec: Bytes,
    /// When the resource was created at its origin. Kuma peers do not send this.
    pub created: Option<Stamp>,
}

impl fmt::Debug for ReceivedResource {
    /// Omits the spec, which may be a secret.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Received")
            .field("key", &self.key)
            .field("labels", &self.labels)
            .field("spec_bytes", &self.spec.len())
            .field("created", &self.created)
            .finish()
    }
}

/// Error converting a KDS resource. As in Kuma, it terminates the stream instead of rejecting a
/// single resource (kds §1.5).
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AnyError {
    /// This build does not support the kind.
    #[error("kind {0} is unknown to this control plane")]
    UnknownKind(String),
    /// The spec has an unexpected message type.
    #[error(
        "{resource}: spec has type {found:?} instead of {expected:?}: the peer's version is incompatible"
    )]
    WrongType {
        /// Key of the resource.
        resource: ResourceKey,
        /// Type URL received.
        found: String,
        /// Expected type URL for the kind.
        expected: String,
    },
    /// The bytes do not decode as the declared type.
    #[error("{resource}: failed to decode spec: {reason}")]
    Malformed {
        /// Key of the resource.
        resource: ResourceKey,
        /// The decoder's error message. Never includes the content.
        reason: String,
    },
}

/// Encodes a resource for KDS with the given wire name and labels. `version` is empty, as in Kuma.
///
/// # Errors
/// Fails if the kind is unknown.
pub fn to_kuma_resource(
    resource: &Resource,
    wire_name: &str,
    labels: BTreeMap<String, String>,
) -> Result<KumaResource, AnyError> {
    let kind = lookup_kind(resource.key.kind.as_str())?;
    Ok(KumaResource {
        meta: Some(kuma_resource::Meta {
            name: wire_name.to_owned(),
            mesh: resource.key.mesh.clone(),
            version: String::new(),
            labels,
        }),
        spec: Some(prost_types::Any {
            type_url: type_url(kind),
            value: resource.spec.to_vec(),
        }),
        status: None,
    })
}

/// Stores the creation stamp in `version` as `<revision>@<time>`, for Torii peers (choices §2).
pub fn set_created(body: &mut KumaResource, created: &Stamp) {
    if let Some(meta) = &mut body.meta {
        meta.version = format!("{}@{}", created.revision, created.time);
    }
}

/// Decodes a KDS resource of the given kind. Accepts protobuf and JSON specs, and ignores unknown
/// fields.
///
/// # Errors
/// Fails if the kind is unknown, or the spec does not match it or would take too much memory.
pub fn from_kuma_resource(kind: &str, body: KumaResource) -> Result<ReceivedResource, AnyError> {
    let kind = lookup_kind(kind)?;
    let meta = body.meta.unwrap_or_default();
    let key = ResourceKey::new(kind.descriptor.name, &meta.mesh, &meta.name);
    let expected = type_url(kind);
    let malformed = |reason: String| AnyError::Malformed {
        resource: key.clone(),
        reason,
    };
    let any = body.spec.unwrap_or_default();
    if kind.descriptor.is_json() && any.type_url.is_empty() {
        spec::check_json(&any.value).map_err(|error| malformed(error.to_string()))?;
        return Ok(ReceivedResource {
            labels: (&meta.labels).into(),
            spec: any.value.into(),
            created: parse_created(&meta.version),
            key,
        });
    }
    let bytes = if any.type_url.is_empty() && !any.value.is_empty() {
        let json =
            serde_json::from_slice(&any.value).map_err(|error| malformed(error.to_string()))?;
        proto_json::decode(kind.descriptor.message, &json, Strictness::Lenient)
            .map_err(|violations| malformed(violations.to_string()))?
    } else if any.type_url.is_empty() || any.type_url == expected {
        any.value
    } else {
        return Err(AnyError::WrongType {
            resource: key,
            found: any.type_url,
            expected,
        });
    };
    if let Some(layout) = kuma_layout(kind.descriptor.message) {
        layout
            .check(&bytes)
            .map_err(|error| malformed(error.to_string()))?;
    }
    let spec = kind
        .normalize(&bytes)
        .map_err(|error| malformed(error.to_string()))?;
    Ok(ReceivedResource {
        key,
        labels: (&meta.labels).into(),
        spec: spec.into(),
        created: parse_created(&meta.version),
    })
}

/// Parses `<revision>@<time>`. Any other value means that the creation order is unknown, which is
/// not an error.
fn parse_created(version: &str) -> Option<Stamp> {
    let (revision, time) = version.split_once('@')?;
    Some(Stamp {
        revision: Revision(revision.parse().ok()?),
        time: time.parse::<Timestamp>().ok()?,
    })
}

fn lookup_kind(kind: &str) -> Result<&'static KindEntry, AnyError> {
    registry::by_name(kind).ok_or_else(|| AnyError::UnknownKind(kind.to_owned()))
}

/// Returns an empty URL for kinds whose spec is JSON (kds §1.5).
fn type_url(kind: &KindEntry) -> String {
    if kind.descriptor.is_json() {
        return String::new();
    }
    format!("{TYPE_URL_PREFIX}{}", kind.descriptor.message)
}
