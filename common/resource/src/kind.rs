//! Kinds: a descriptor each, and the functions that its file provides.

use std::fmt;

use prost::Message;

use crate::kinds::opaque;
use crate::policy::{PolicyEntry, PolicyKind};
use crate::violation::Violations;

/// Whether resources of a kind live in a mesh.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    /// In a mesh; the key has its name.
    Mesh,
    /// Outside of meshes; the key's mesh is empty.
    Global,
}

/// Access to a kind through REST (control-plane-api §8.6).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// Every authenticated user reads, writers write.
    Open,
    /// Admins only, listing included.
    Admin,
    /// Not served by REST at all.
    Internal,
}

/// Control plane that a rule is asked for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Mode {
    /// The replicated global.
    Global,
    /// A zone of this name that follows a global.
    Zone(String),
}

/// KDS flags of a kind (resources §1.7).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SyncFlags {
    /// A zone subscribes to it.
    pub consumed_by_zone: bool,
    /// A global subscribes to it.
    pub consumed_by_global: bool,
    /// A zone may own some.
    pub provided_by_zone: bool,
    /// A global may own some.
    pub provided_by_global: bool,
}

impl SyncFlags {
    /// Written at the global, copied to zones.
    pub const GLOBAL_TO_ZONE: Self = Self::flags(true, false, false, true);
    /// Written in zones, copied to the global.
    pub const ZONE_TO_GLOBAL: Self = Self::flags(false, true, true, false);
    /// Both of the above.
    pub const BOTH: Self = Self::flags(true, true, true, true);
    /// Written in zones, copied to the global, and from there to the other zones (kds §4.2, column X).
    pub const ACROSS_ZONES: Self = Self::flags(true, true, true, false);
    /// Written in both places; only the global's copies travel, down.
    pub const DOWN_AND_LOCAL: Self = Self::flags(true, false, true, true);
    /// Written in both places, never synced.
    pub const LOCAL: Self = Self::flags(false, false, true, true);

    const fn flags(
        consumed_by_zone: bool,
        consumed_by_global: bool,
        provided_by_zone: bool,
        provided_by_global: bool,
    ) -> Self {
        Self {
            consumed_by_zone,
            consumed_by_global,
            provided_by_zone,
            provided_by_global,
        }
    }

    /// Whether only zones have some of their own: what proxies and services bring along, mostly.
    pub const fn is_of_zones(self) -> bool {
        self.provided_by_zone && !self.provided_by_global
    }

    /// Whether a global passes what one zone has on to the others.
    pub const fn is_forwarded(self) -> bool {
        self.consumed_by_zone && self.provided_by_zone && !self.provided_by_global
    }

    /// Whether users may write the kind in this mode.
    pub fn writable_in(self, mode: &Mode) -> bool {
        match mode {
            Mode::Global => self.provided_by_global,
            Mode::Zone(_) => self.provided_by_zone,
        }
    }
}

/// Everything about a kind that is data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Descriptor {
    /// Type name as in YAML and as KDS type URL, e.g. `MeshGateway`.
    pub name: &'static str,
    /// REST path, e.g. `meshgateways`.
    pub plural: &'static str,
    /// Other REST paths of the same kind.
    pub aliases: &'static [&'static str],
    /// Names that the CLI takes beside `name` and `plural`, e.g. `dp`.
    pub short_names: &'static [&'static str],
    /// Mesh or global.
    pub scope: Scope,
    /// KDS directions.
    pub sync: SyncFlags,
    /// REST access.
    pub access: Access,
    /// Full name of the spec's protobuf message; empty: the spec is JSON, kept as it came.
    pub message: &'static str,
    /// Whether a Kuma global hashes its names on the way to a zone (kds §4.2).
    pub hashed: bool,
    /// Whether the Kubernetes object is namespaced.
    pub namespaced: bool,
}

impl Descriptor {
    /// Whether Torii only stores the kind and passes it on: it has no effect on Torii's proxies, and its spec is JSON.
    pub const fn is_carried(&self) -> bool {
        self.message.is_empty()
    }

    /// A kind that people write at the global, in a mesh, and that every zone follows: all of Kuma's
    /// source/destination policies (resources §1.7, kds §4.2).
    pub(crate) const fn policy(
        name: &'static str,
        plural: &'static str,
        short_names: &'static [&'static str],
        message: &'static str,
    ) -> Self {
        Self {
            name,
            plural,
            aliases: &[],
            short_names,
            scope: Scope::Mesh,
            sync: SyncFlags::GLOBAL_TO_ZONE,
            access: Access::Open,
            message,
            hashed: true,
            namespaced: false,
        }
    }
}

/// Facts beside the spec that defaulting and validation may know.
#[derive(Clone, Debug)]
pub struct AdmissionContext<'a> {
    /// Global or zone.
    pub mode: &'a Mode,
    /// Mesh of the resource, empty for global scope.
    pub mesh: &'a str,
    /// Name of the resource.
    pub name: &'a str,
    /// True when the resource does not exist yet.
    pub create: bool,
}

/// A kind: one implementation per file in `kinds/`.
pub trait Kind: Send + Sync + 'static {
    /// The spec's message.
    type Spec: Message + Default + Clone + PartialEq;

    /// Descriptor: everything that is data.
    const DESCRIPTOR: Descriptor;

    /// Fills in what the control plane writes into a stored object (resources §3.14).
    fn set_defaults(_spec: &mut Self::Spec, _context: &AdmissionContext<'_>) {}

    /// Checks the spec by Kuma's own rules: nothing that Kuma stores is refused here, so that resources which arrive by KDS can
    /// be held against the same rules.
    fn validate(spec: &Self::Spec, context: &AdmissionContext<'_>) -> Violations;

    /// Checks for what Kuma would store although Envoy refuses it or it breaks later: REST and CLI refuse it at the door, KDS
    /// does not (choices §1).
    fn validate_strict(_spec: &Self::Spec, _context: &AdmissionContext<'_>) -> Violations {
        Violations::new()
    }

    /// Warns of what is accepted and may surprise whoever wrote it: he is told at the door.
    fn warnings(_spec: &Self::Spec) -> Violations {
        Violations::new()
    }

    /// Labels that follow from the spec (kds §4.8), e.g. the proxy type.
    fn computed_labels(_spec: &Self::Spec) -> ComputedLabels {
        Vec::new()
    }
}

/// Labels that follow from a spec: keys and values.
pub type ComputedLabels = Vec<(&'static str, String)>;

/// Judgement of a spec that somebody writes.
#[derive(Clone)]
pub struct ValidatedSpec {
    /// Violations of Kuma's rules (see [`Kind::validate`]).
    pub violations: Violations,
    /// Violations that only REST and CLI refuse (see [`Kind::validate_strict`]).
    pub strict: Violations,
    /// Labels that follow from it.
    pub labels: ComputedLabels,
    /// Spec with its defaults, in its one encoding.
    pub spec: Vec<u8>,
}

impl ValidatedSpec {
    /// Judges a spec with one read for everything that is asked of it.
    fn of<K: Kind>(
        spec: &[u8],
        context: &AdmissionContext<'_>,
    ) -> Result<Self, prost::DecodeError> {
        let mut spec = K::Spec::decode(spec)?;
        // Kuma's order: what was written is validated, then completed (resources §3.14).
        let (violations, strict) = (
            K::validate(&spec, context),
            K::validate_strict(&spec, context),
        );
        K::set_defaults(&mut spec, context);
        Ok(Self {
            violations,
            strict,
            labels: K::computed_labels(&spec),
            spec: spec.encode_to_vec(),
        })
    }
}

impl fmt::Debug for ValidatedSpec {
    /// Without the spec: it may be a secret.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("JudgedSpec")
            .field("violations", &self.violations)
            .field("strict", &self.strict)
            .field("labels", &self.labels)
            .field("spec_bytes", &self.spec.len())
            .finish()
    }
}

type Judge = fn(&[u8], &AdmissionContext<'_>) -> Result<ValidatedSpec, prost::DecodeError>;

/// A kind without its type, for code that serves all kinds alike.
#[derive(Clone, Copy, Debug)]
pub struct KindEntry {
    /// Descriptor: everything that is data.
    pub descriptor: Descriptor,
    /// Facts that only kinds of policies have; `None`: it is no policy.
    pub policy: Option<PolicyEntry>,
    rules: Rules,
}

/// Functions that judge and complete the specs of a kind.
#[derive(Clone, Copy, Debug)]
enum Rules {
    /// By the kind's own functions.
    Message {
        judge: Judge,
        warnings: fn(&[u8]) -> Result<Violations, prost::DecodeError>,
        normalize: fn(&[u8]) -> Result<Vec<u8>, prost::DecodeError>,
    },
    /// By their shape; nothing is changed.
    Carried(&'static [opaque::Field]),
}

impl KindEntry {
    /// The entry of kind `K`.
    pub const fn of<K: Kind>() -> Self {
        Self {
            descriptor: K::DESCRIPTOR,
            policy: None,
            rules: Rules::Message {
                judge: ValidatedSpec::of::<K>,
                warnings: |spec| Ok(K::warnings(&K::Spec::decode(spec)?)),
                normalize: |spec| Ok(K::Spec::decode(spec)?.encode_to_vec()),
            },
        }
    }

    /// The entry of kind `K`, whose objects govern proxies.
    pub const fn policy<K: PolicyKind>() -> Self {
        let mut entry = Self::of::<K>();
        entry.policy = Some(PolicyEntry::of::<K>());
        entry
    }

    /// The entry of a kind that is only stored and passed on, with the fields that its specs may have.
    pub(crate) const fn carried(descriptor: Descriptor, fields: &'static [opaque::Field]) -> Self {
        Self {
            descriptor,
            policy: None,
            rules: Rules::Carried(fields),
        }
    }

    /// Whether this is a carried kind that configures proxies, so that somebody may expect an effect here.
    pub fn is_carried_policy(&self) -> bool {
        matches!(self.rules, Rules::Carried(fields) if opaque::selects_proxies(fields))
    }

    /// Validates an encoded spec and completes it.
    ///
    /// # Errors
    /// When the bytes are not the kind's message.
    pub fn judge(
        &self,
        spec: &[u8],
        context: &AdmissionContext<'_>,
    ) -> Result<ValidatedSpec, prost::DecodeError> {
        match self.rules {
            Rules::Message { judge, .. } => judge(spec, context),
            Rules::Carried(fields) => Ok(ValidatedSpec {
                violations: opaque::check(fields, spec),
                strict: Violations::new(),
                labels: Vec::new(),
                spec: spec.to_vec(),
            }),
        }
    }

    /// Warns of what is accepted in an encoded spec and may surprise (see [`Kind::warnings`]).
    ///
    /// # Errors
    /// When the bytes are not the kind's message.
    pub fn warnings(&self, spec: &[u8]) -> Result<Violations, prost::DecodeError> {
        match self.rules {
            Rules::Message { warnings, .. } => warnings(spec),
            Rules::Carried(_) => Ok(Violations::new()),
        }
    }

    /// The one encoding of a spec: maps ordered, defaults and unknown fields left out. A carried one stays as it is.
    ///
    /// # Errors
    /// When the bytes are not the kind's message.
    pub fn normalize(&self, spec: &[u8]) -> Result<Vec<u8>, prost::DecodeError> {
        match self.rules {
            Rules::Message { normalize, .. } => normalize(spec),
            Rules::Carried(_) => Ok(spec.to_vec()),
        }
    }
}
