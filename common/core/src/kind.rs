//! The [`Kind`] trait and the static properties of a kind.

use prost::Message;

use crate::violation::Violations;

/// Whether resources of a kind belong to a mesh.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    /// Mesh-scoped. The key includes the mesh name.
    Mesh,
    /// Not mesh-scoped. The key's mesh is empty.
    Global,
}

/// Who can access a kind through the REST API (control-plane-api §8.6).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// Any authenticated user can read. Writing requires write permission.
    Open,
    /// Admins only, including for listing.
    Admin,
    /// Not exposed through the REST API.
    Internal,
}

/// The type of control plane on which a rule is evaluated.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Mode {
    /// The global control plane.
    Global,
    /// The zone control plane with this name.
    Zone(String),
}

/// KDS flags of a kind (resources §1.7).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SyncFlags {
    /// Zones subscribe to the kind.
    pub consumed_by_zone: bool,
    /// The global control plane subscribes to the kind.
    pub consumed_by_global: bool,
    /// Zones can own resources of the kind.
    pub provided_by_zone: bool,
    /// The global control plane can own resources of the kind.
    pub provided_by_global: bool,
}

impl SyncFlags {
    /// Written on the global control plane and synced to zones.
    pub const GLOBAL_TO_ZONE: Self = Self::flags(true, false, false, true);
    /// Written in zones and synced to the global control plane.
    pub const ZONE_TO_GLOBAL: Self = Self::flags(false, true, true, false);
    /// Written on either side and synced in both directions.
    pub const BOTH: Self = Self::flags(true, true, true, true);
    /// Written in zones, synced to the global control plane, and forwarded to the other zones
    /// (kds §4.2, column X).
    pub const ACROSS_ZONES: Self = Self::flags(true, true, true, false);
    /// Written on either side, but synced only from global to zone.
    pub const GLOBAL_TO_ZONE_AND_LOCAL: Self = Self::flags(true, false, true, true);
    /// Written on either side and never synced.
    pub const LOCAL: Self = Self::flags(false, false, true, true);
    /// Written in zones and never synced.
    pub const ZONE_ONLY: Self = Self::flags(false, false, true, false);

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

    /// Returns whether only zones own resources of the kind. These mostly describe proxies and
    /// services.
    pub const fn is_zone_owned(self) -> bool {
        self.provided_by_zone && !self.provided_by_global
    }

    /// Returns whether the global control plane forwards one zone's resources to the other zones.
    pub const fn is_forwarded(self) -> bool {
        self.consumed_by_zone && self.provided_by_zone && !self.provided_by_global
    }

    /// Returns whether users can write the kind on this type of control plane.
    pub fn writable_in(self, mode: &Mode) -> bool {
        match mode {
            Mode::Global => self.provided_by_global,
            Mode::Zone(_) => self.provided_by_zone,
        }
    }
}

/// Static properties of a kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Descriptor {
    /// Type name used in YAML and as the KDS type URL, e.g. `MeshGateway`.
    pub name: &'static str,
    /// REST path, e.g. `meshgateways`.
    pub plural: &'static str,
    /// Alternative REST paths.
    pub aliases: &'static [&'static str],
    /// Names that the CLI accepts in addition to `name` and `plural`, e.g. `dp`.
    pub short_names: &'static [&'static str],
    /// Mesh or global.
    pub scope: Scope,
    /// KDS directions.
    pub sync: SyncFlags,
    /// REST access.
    pub access: Access,
    /// Full name of the spec's protobuf message. Empty for a JSON kind.
    pub message: &'static str,
    /// Whether a Kuma global control plane adds a hash suffix to names when syncing to a zone
    /// (kds §4.2).
    pub hashed: bool,
    /// Whether the Kubernetes object is namespaced.
    pub namespaced: bool,
}

impl Descriptor {
    /// Returns whether this is a JSON kind.
    pub const fn is_json(&self) -> bool {
        self.message.is_empty()
    }

    /// Describes a mesh-scoped JSON kind (targetref §1.1).
    pub const fn json(
        name: &'static str,
        plural: &'static str,
        short_names: &'static [&'static str],
        sync: SyncFlags,
    ) -> Self {
        Self {
            sync,
            namespaced: true,
            ..Self::policy(name, plural, short_names, "")
        }
    }

    /// Describes a mesh-scoped kind that is written on the global control plane and synced to every
    /// zone, like all of Kuma's source/destination policies (resources §1.7, kds §4.2).
    pub const fn policy(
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

/// Inputs to defaulting and validation, other than the spec.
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

/// A resource kind. The kinds are in `torii_resource::kinds`.
pub trait Kind: Send + Sync + 'static {
    /// The protobuf message of the spec.
    type Spec: Message + Default + Clone + PartialEq;

    /// Static properties of the kind.
    const DESCRIPTOR: Descriptor;

    /// Applies the defaults that the control plane stores with the resource (resources §3.14).
    fn set_defaults(_spec: &mut Self::Spec, _context: &AdmissionContext<'_>) {}

    /// Validates the spec with Kuma's rules. Must accept everything that Kuma stores, so that the
    /// same rules can be applied to resources received over KDS.
    fn validate(spec: &Self::Spec, context: &AdmissionContext<'_>) -> Violations;

    /// Rejects specs that Kuma accepts but that Envoy rejects or that fail later. Applies to REST
    /// and CLI writes, but not to KDS (choices §1).
    fn validate_strict(_spec: &Self::Spec, _context: &AdmissionContext<'_>) -> Violations {
        Violations::new()
    }

    /// Returns warnings about accepted specs that may not behave as intended. They are shown when
    /// the resource is written.
    fn warnings(_spec: &Self::Spec) -> Violations {
        Violations::new()
    }

    /// Returns the labels derived from the spec (kds §4.8), e.g. the proxy type.
    fn computed_labels(_spec: &Self::Spec) -> ComputedLabels {
        Vec::new()
    }
}

/// Label keys and values derived from a spec.
pub type ComputedLabels = Vec<(&'static str, String)>;
