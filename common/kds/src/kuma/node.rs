//! The xDS node that each end of a stream identifies itself with (kds §1.6, §2.2).

use std::fmt;

use torii_proto::envoy::config::core::v3::Node;
use torii_proto::envoy::google::protobuf::value::Kind as ValueKind;
use torii_proto::envoy::google::protobuf::{ListValue, Struct, Value};

use crate::digest::DigestSeed;
use crate::kuma::{MAX_MESSAGE_BYTES, NODE_FEATURES, feature};
use crate::scope::Variant;
use crate::version::Checkpoint;

const VERSION: &str = "version";
const FEATURES: &str = "features";
const CONFIG: &str = "config";
const INSTANCE: &str = "control-plane-id";
/// Torii extension: the zone's newest stored checkpoint. Kuma ignores unknown metadata.
const CHECKPOINT: &str = "torii-mark";

/// Torii extension: the zone's store is empty.
const NEEDS_RESTORE: &str = "torii-blank";
/// Torii extension: the node compares digests with this seed, a decimal number.
const DIGEST_SEED: &str = "torii-digest-seed";
/// Upper bound on the message size that a zone can configure. Messages are buffered in memory in
/// full.
const MAX_CONFIGURABLE_MESSAGE_BYTES: usize = 1 << 30;

/// The local node's identity, as sent in requests.
#[derive(Clone, PartialEq, Eq)]
pub struct NodeInfo {
    /// The zone name. The global control plane also uses it as its node ID.
    pub id: String,
    /// Instance ID of this control plane.
    pub instance: String,
    /// Semantic version of this control plane.
    pub version: String,
    /// The zone's configuration as JSON, without secrets and with at least `store.type`. Empty on a
    /// global control plane.
    pub config: String,
    /// The zone's newest stored checkpoint, so that the global control plane does not respond from
    /// an older state.
    pub checkpoint: Option<Checkpoint>,
    /// Whether the zone has never synced or has lost its disk, and needs its own resources
    /// restored.
    pub needs_restore: bool,
    /// The seed of this stream's digests, or `None` to receive none.
    pub digest_seed: Option<DigestSeed>,
}

impl fmt::Debug for NodeInfo {
    /// Omits the configuration, which is long.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "NodeInfo({} {} {})",
            self.id, self.instance, self.version
        )
    }
}

impl NodeInfo {
    pub(crate) fn to_node(&self) -> Node {
        let build = fields([
            ("version", text_value(&self.version)),
            ("gitTag", text_value("")),
            ("gitCommit", text_value("")),
            ("buildDate", text_value("")),
        ]);
        let features = ListValue {
            values: NODE_FEATURES
                .iter()
                .map(|feature| text_value(feature))
                .collect(),
        };
        let checkpoint = self
            .checkpoint
            .iter()
            .map(|checkpoint| (CHECKPOINT, text_value(&checkpoint.to_string())));
        let needs_restore = self
            .needs_restore
            .then(|| (NEEDS_RESTORE, text_value("true")));
        let digest_seed = self
            .digest_seed
            .map(|seed| (DIGEST_SEED, text_value(&seed.0.to_string())));
        let metadata = [
            (
                VERSION,
                value(ValueKind::StructValue(fields([(
                    "kumaCp",
                    value(ValueKind::StructValue(build)),
                )]))),
            ),
            (FEATURES, value(ValueKind::ListValue(features))),
            (CONFIG, text_value(&self.config)),
            (INSTANCE, text_value(&self.instance)),
        ];
        Node {
            id: self.id.clone(),
            metadata: Some(fields(
                metadata
                    .into_iter()
                    .chain(checkpoint)
                    .chain(needs_restore)
                    .chain(digest_seed),
            )),
            ..Node::default()
        }
    }
}

/// What a peer reports about itself in the first request of a stream.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KdsPeer {
    /// The zone name claimed by the peer. The authenticated name is in the headers.
    pub zone: String,
    /// Instance ID.
    pub instance: String,
    /// Version of the peer's control plane.
    pub version: String,
    /// Configuration as JSON. Empty for a global control plane.
    pub config: String,
    /// Whether the peer is Torii.
    pub torii: bool,
    /// Whether the peer accepts a snapshot split across several responses.
    pub accepts_chunks: bool,
    /// Whether the peer accepts names with a hash suffix.
    pub hash_suffix: bool,
    /// Whether the peer accepts policies from other zones.
    pub producer_policies: bool,
    /// Whether the peer verifies dataplane tokens with public keys.
    pub public_keys: bool,
    /// The peer's newest stored checkpoint, if it sent one.
    pub checkpoint: Option<Checkpoint>,
    /// Whether the peer needs its own resources restored.
    pub needs_restore: bool,
    /// The seed of this stream's digests, if the peer compares digests.
    pub digest_seed: Option<DigestSeed>,
}

impl KdsPeer {
    /// Parses node metadata. Fields that are missing or have the wrong type get their default
    /// value.
    pub fn from_node(node: &Node) -> Self {
        let metadata = node.metadata.as_ref();
        let field = |key: &str| {
            metadata
                .and_then(|metadata| get_text(metadata, key))
                .unwrap_or_default()
        };
        let version = metadata
            .and_then(|metadata| get_struct(metadata, VERSION))
            .and_then(|version| get_struct(version, "kumaCp"))
            .and_then(|build| get_text(build, "version"))
            .unwrap_or_default();
        let features: Vec<&str> = match metadata.and_then(|metadata| get(metadata, FEATURES)) {
            Some(ValueKind::ListValue(list)) => list
                .values
                .iter()
                .filter_map(|value| match &value.kind {
                    Some(ValueKind::StringValue(text)) => Some(text.as_str()),
                    _ => None,
                })
                .collect(),
            _ => Vec::new(),
        };
        Self {
            zone: node.id.clone(),
            instance: field(INSTANCE).to_owned(),
            version: version.to_owned(),
            config: field(CONFIG).to_owned(),
            torii: features.contains(&feature::TORII_PLAIN_NAMES),
            accepts_chunks: features.contains(&feature::TORII_PARTS),
            hash_suffix: features.contains(&feature::HASH_SUFFIX),
            producer_policies: features.contains(&feature::PRODUCER_POLICY_FLOW),
            public_keys: features.contains(&feature::TORII_PUBLIC_KEYS),
            checkpoint: field(CHECKPOINT).parse().ok(),
            needs_restore: field(NEEDS_RESTORE) == "true",
            digest_seed: field(DIGEST_SEED).parse().ok().map(DigestSeed),
        }
    }

    /// Returns the maximum message size in bytes from the zone's configuration, or
    /// [`MAX_MESSAGE_BYTES`] if it is not set.
    pub fn message_limit(&self) -> usize {
        let config: serde_json::Value = serde_json::from_str(&self.config).unwrap_or_default();
        let limit = config
            .pointer("/multizone/zone/kds/maxMsgSize")
            .and_then(serde_json::Value::as_u64);
        limit
            .and_then(|limit| usize::try_from(limit).ok())
            .map_or(MAX_MESSAGE_BYTES, |limit| {
                limit.clamp(1 << 20, MAX_CONFIGURABLE_MESSAGE_BYTES)
            })
    }

    /// Returns the protocol variant to use for this peer.
    pub fn variant(&self) -> Variant {
        match (self.torii, self.hash_suffix) {
            (true, _) if self.public_keys => Variant::Torii,
            (true, _) => Variant::ToriiWithKeys,
            (false, true) if self.producer_policies => Variant::Hashed,
            (false, true) => Variant::HashedTargeted,
            (false, false) => Variant::Plain,
        }
    }
}

fn value(kind: ValueKind) -> Value {
    Value { kind: Some(kind) }
}

fn text_value(text: &str) -> Value {
    value(ValueKind::StringValue(text.to_owned()))
}

fn fields<'a>(fields: impl IntoIterator<Item = (&'a str, Value)>) -> Struct {
    Struct {
        fields: fields
            .into_iter()
            .map(|(key, value)| (key.to_owned(), value))
            .collect(),
    }
}

fn get<'a>(fields: &'a Struct, key: &str) -> Option<&'a ValueKind> {
    fields.fields.get(key)?.kind.as_ref()
}

fn get_text<'a>(fields: &'a Struct, key: &str) -> Option<&'a str> {
    match get(fields, key)? {
        ValueKind::StringValue(text) => Some(text),
        _ => None,
    }
}

fn get_struct<'a>(fields: &'a Struct, key: &str) -> Option<&'a Struct> {
    match get(fields, key)? {
        ValueKind::StructValue(inner) => Some(inner),
        _ => None,
    }
}
