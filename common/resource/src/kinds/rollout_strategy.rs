//! RolloutStrategy, and the kind in which a rollout reaches a zone (decision 049). Kuma has neither.

use std::fmt;
use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::json_kind::{GoDuration, IntOrString, JsonKind};
use crate::kind::{Access, AdmissionContext, Descriptor, Scope, SyncFlags};
use crate::validation::{FieldChecker, check_spec};
use crate::violation::Violations;
use crate::{ResourceKey, hostname};

/// The name of the strategy that applies unless another is chosen. It exists even if it is not stored.
pub const DEFAULT_STRATEGY: &str = "default";
const ANY: &str = "*";
const DAY_SECONDS: u64 = 24 * 60 * 60;

/// The stages in which `torii apply --rollout` serves a change.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct RolloutStrategy {
    /// The stages, in order. After the last one, the change is stored and all proxies get it. Required.
    pub stages: Vec<RolloutStage>,
    /// How long a zone measures the stable version before its first stage, from 5s to 10m. Defaults to 60s.
    pub baseline: Option<GoDuration>,
    /// The requests that the candidate must serve in each zone and stage: on the changed routes, or on the
    /// affected ports if no existing route changes. Defaults to 300.
    pub min_requests: Option<u32>,
    /// What happens if a stage has too few requests after its bake time. Defaults to `Pause`.
    pub on_insufficient_traffic: Option<InsufficientTraffic>,
    /// How long a paused rollout may keep another waiting before it is aborted, from 1s to 24h. Defaults
    /// to 30m.
    pub max_blocking_pause: Option<GoDuration>,
    /// Where gateways, routes and policies change only with this strategy, or with `--emergency`.
    pub required_for: Option<RequiredFor>,
}

/// A stage that serves the change from some replicas, or a pause.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct RolloutStage {
    /// Names of zones, or `*`. Defaults to all zones. The zones of earlier stages keep their canaries.
    pub zones: Vec<String>,
    /// The canaries of each affected gateway in each zone: a number, a percentage such as `25%`, or `all`.
    /// Defaults to 1.
    #[schemars(with = "Option<IntOrString>")]
    pub replicas: Option<Replicas>,
    /// How long the canaries must be healthy, from 5s to 24h. Defaults to 5m.
    pub bake: Option<GoDuration>,
    /// Waits for `torii rollout promote`. Such a stage has no other field.
    pub pause: bool,
}

/// How many replicas of a gateway serve a candidate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "IntOrString", into = "IntOrString")]
pub enum Replicas {
    /// At least 1.
    Count(u16),
    /// From 1 to 100. The number of replicas is rounded up.
    Percent(u8),
}

/// What a stage does without enough requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum InsufficientTraffic {
    /// Waits for more requests, or for `torii rollout promote`.
    Pause,
    /// Continues, and records the stage as unverified.
    Proceed,
}

/// The resources that need a rollout. Objects that `torii-kube` forwards are exempt, because Kubernetes has
/// already stored them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct RequiredFor {
    /// Names of meshes, or `*`, for Kuma's kinds.
    pub meshes: Vec<String>,
    /// Names of namespaces, or `*`, for Gateway API objects and edge policies, which are in no mesh.
    pub namespaces: Vec<String>,
}

impl RolloutStrategy {
    /// Returns [`DEFAULT_STRATEGY`] as shipped: one replica in every zone for five minutes.
    pub fn shipped() -> Self {
        Self {
            stages: vec![RolloutStage::default()],
            ..Self::default()
        }
    }

    /// Returns `baseline` or its default.
    pub fn baseline_seconds(&self) -> u64 {
        seconds(self.baseline, 60)
    }

    /// Returns `minRequests` or its default.
    pub fn required_requests(&self) -> u64 {
        self.min_requests.unwrap_or(300).into()
    }

    /// Returns `maxBlockingPause` or its default.
    pub fn max_blocking_seconds(&self) -> u64 {
        seconds(self.max_blocking_pause, 30 * 60)
    }

    /// Returns whether `requiredFor` has the mesh of a resource or, without a mesh, its namespace.
    pub fn is_required_for(&self, key: &ResourceKey) -> bool {
        self.required_for.as_ref().is_some_and(|required| {
            if key.mesh.is_empty() {
                let namespace = key.name.rsplit_once('.').map(|(_, namespace)| namespace);
                namespace.is_some_and(|namespace| lists(&required.namespaces, namespace))
            } else {
                lists(&required.meshes, &key.mesh)
            }
        })
    }

    /// Returns the stages up to and including `stage` that serve the candidate in a zone.
    pub fn stages_in(&self, zone: &str, stage: usize) -> impl Iterator<Item = &RolloutStage> {
        let reached = self.stages.iter().take(stage.saturating_add(1));
        reached.filter(move |reached_stage| reached_stage.includes(zone))
    }
}

impl RolloutStage {
    /// Returns whether the stage serves the candidate in a zone.
    pub fn includes(&self, zone: &str) -> bool {
        !self.pause && (self.zones.is_empty() || lists(&self.zones, zone))
    }

    /// Returns `bake` or its default.
    pub fn bake_seconds(&self) -> u64 {
        seconds(self.bake, 5 * 60)
    }

    /// Lowers `bake` to `max_seconds` if it is longer.
    pub fn shorten_bake(&mut self, max_seconds: u64) {
        if max_seconds < self.bake_seconds() {
            let nanos = max_seconds as i64 * 1_000_000_000;
            self.bake = Some(GoDuration { nanos });
        }
    }

    /// Returns how many of a gateway's `replicas` are canaries.
    pub fn canaries(&self, replicas: usize) -> usize {
        match self.replicas.unwrap_or(Replicas::Count(1)) {
            Replicas::Count(count) => replicas.min(count.into()),
            Replicas::Percent(percent) => (replicas * usize::from(percent)).div_ceil(100),
        }
    }

    fn check(&self, checker: &mut FieldChecker<'_>) {
        let has_more = !self.zones.is_empty() || self.replicas.is_some() || self.bake.is_some();
        let reason = "must be alone in its stage: move zones, replicas and bake to another stage";
        checker.reject_if(self.pause && has_more, "pause", reason);
        check_names("zones", &self.zones, checker);
        check_seconds("bake", self.bake, 5, DAY_SECONDS, checker);
    }
}

impl fmt::Display for RolloutStage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.replicas.unwrap_or(Replicas::Count(1)) {
            _ if self.pause => return f.write_str("pause until it is promoted"),
            Replicas::Count(1) => f.write_str("1 replica")?,
            Replicas::Count(count) => write!(f, "{count} replicas")?,
            Replicas::Percent(100) => f.write_str("all replicas")?,
            Replicas::Percent(percent) => write!(f, "{percent}% of the replicas")?,
        }
        let bake = describe_seconds(self.bake_seconds());
        if self.includes(ANY) {
            write!(f, " in every zone for {bake}")
        } else {
            write!(f, " in {} for {bake}", self.zones.join(", "))
        }
    }
}

impl TryFrom<IntOrString> for Replicas {
    type Error = &'static str;

    fn try_from(value: IntOrString) -> Result<Self, Self::Error> {
        let parsed = match value {
            IntOrString::Int(count) => count.try_into().ok().map(Self::Count),
            IntOrString::String(text) if text == "all" => Some(Self::Percent(100)),
            IntOrString::String(text) => text
                .strip_suffix('%')
                .and_then(|percent| percent.parse().ok().map(Self::Percent)),
        };
        parsed
            .filter(|size| matches!(size, Self::Count(1..) | Self::Percent(1..=100)))
            .ok_or("must be a number from 1 to 65535, a percentage from 1% to 100%, or all")
    }
}

impl From<Replicas> for IntOrString {
    fn from(replicas: Replicas) -> Self {
        match replicas {
            Replicas::Count(count) => Self::Int(count.into()),
            Replicas::Percent(percent) => Self::String(format!("{percent}%")),
        }
    }
}

fn lists(names: &[String], name: &str) -> bool {
    names.iter().any(|listed| listed == ANY || listed == name)
}

fn seconds(duration: Option<GoDuration>, default: u64) -> u64 {
    duration.map_or(default, |duration| {
        duration.to_std().unwrap_or_default().as_secs()
    })
}

fn describe_seconds(seconds: u64) -> String {
    let duration = jiff::SignedDuration::try_from(Duration::from_secs(seconds));
    format!("{:#}", duration.unwrap_or_default())
}

fn check_seconds(
    field: &str,
    value: Option<GoDuration>,
    min: u64,
    max: u64,
    checker: &mut FieldChecker<'_>,
) {
    if !(min..=max).contains(&seconds(value, min)) {
        let [min, max] = [min, max].map(describe_seconds);
        checker.reject(field, format_args!("must be from {min} to {max}"));
    }
}

fn check_names(field: &str, names: &[String], checker: &mut FieldChecker<'_>) {
    checker.each(field, names, |name, checker| {
        let is_name = hostname::normalize(name).as_ref() == Some(name) && !name.contains(ANY);
        let reason = "must be a name in lowercase, or \"*\" for all";
        checker.reject_if(!is_name && name != ANY, "", reason);
    });
}

impl JsonKind for RolloutStrategy {
    type Spec = Self;

    const SYSTEM_NAMESPACE_ONLY: bool = true;
    const DESCRIPTOR: Descriptor = Descriptor {
        scope: Scope::Global,
        hashed: false,
        namespaced: false,
        ..Descriptor::json(
            "RolloutStrategy",
            "rolloutstrategies",
            &[],
            SyncFlags::GLOBAL_TO_ZONE_AND_LOCAL,
        )
    };

    fn validate(spec: &Self, _: &AdmissionContext<'_>) -> Violations {
        check_spec(|checker| {
            checker.entries("stages", &spec.stages, 1, RolloutStage::check);
            check_seconds("baseline", spec.baseline, 5, 10 * 60, checker);
            let pause = spec.max_blocking_pause;
            check_seconds("maxBlockingPause", pause, 1, DAY_SECONDS, checker);
            checker.positive("minRequests", spec.min_requests);
            checker.optional(
                "requiredFor",
                spec.required_for.as_ref(),
                |required, checker| {
                    let reason = "must list meshes or namespaces";
                    checker.reject_if(*required == RequiredFor::default(), "", reason);
                    check_names("meshes", &required.meshes, checker);
                    check_names("namespaces", &required.namespaces, checker);
                },
            );
        })
    }

    fn warnings(spec: &Self) -> Violations {
        check_spec(|checker| {
            checker.optional("requiredFor", spec.required_for.as_ref(), |required, checker| {
                let reason = "is empty, so Gateway API objects and edge policies need no rollout: they are in no mesh";
                checker.reject_if(required.namespaces.is_empty(), "namespaces", reason);
            });
        })
    }
}

/// The part of a running rollout that one zone receives. The global control plane generates it for each
/// KDS stream, and `torii-rollout` defines its fields.
#[derive(Clone, Copy, Debug, Deserialize, JsonSchema)]
pub struct ZoneRollout {}

impl JsonKind for ZoneRollout {
    type Spec = Self;

    const SYSTEM_NAMESPACE_ONLY: bool = true;
    const DESCRIPTOR: Descriptor = Descriptor {
        name: "ZoneRollout",
        plural: "zonerollouts",
        // It can hold the Secrets that only the candidate uses.
        access: Access::Internal,
        sync: SyncFlags::GLOBAL_TO_ZONE,
        ..RolloutStrategy::DESCRIPTOR
    };
}
