//! The errors and warnings in a status.

use std::fmt;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use torii_proto::torii::status::v1 as wire;
use torii_resource::ResourceKey;

use crate::{is_default, known_or_default};

/// Whether a problem needs action now.
#[derive(
    Clone,
    Copy,
    Debug,
    Default,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    Serialize,
    Deserialize,
    ToSchema,
)]
#[serde(rename_all = "lowercase")]
pub enum Severity {
    /// Everything is served, but a setting has no effect, capacity is reduced, or something will
    /// fail soon.
    #[default]
    Warning,
    /// Something that was declared is not in effect, or its state is unknown.
    #[serde(other)]
    Error,
}

impl Severity {
    /// All severities.
    pub const ALL: [Self; 2] = [Self::Warning, Self::Error];

    /// Returns the name used in output and metrics.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Warning => "warning",
            Self::Error => "error",
        }
    }
}

/// What a problem is about.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub enum ProblemCategory {
    /// A resource is invalid, or is not served as written.
    #[default]
    Configuration,
    /// No gateway serves a MeshGateway or route.
    NoEffect,
    /// A backend has no ready endpoint.
    Endpoints,
    /// Envoy's counters show that connections or requests fail.
    Traffic,
    /// A proxy is disconnected or unresponsive, or rejected its configuration.
    Proxy,
    /// A control plane is unreachable or is not syncing.
    ControlPlane,
}

impl ProblemCategory {
    /// All categories.
    pub const ALL: [Self; 6] = [
        Self::Configuration,
        Self::NoEffect,
        Self::Endpoints,
        Self::Traffic,
        Self::Proxy,
        Self::ControlPlane,
    ];

    /// Returns the name used in JSON and metrics.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Configuration => "configuration",
            Self::NoEffect => "noEffect",
            Self::Endpoints => "endpoints",
            Self::Traffic => "traffic",
            Self::Proxy => "proxy",
            Self::ControlPlane => "controlPlane",
        }
    }
}

/// A difference between what is declared and what is in effect, now or soon.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ReportedProblem {
    /// Whether it is an error or a warning.
    #[serde(default)]
    pub severity: Severity,
    /// What it is about.
    #[serde(default, deserialize_with = "known_or_default")]
    pub category: ProblemCategory,
    /// The zone that has the problem. Empty if it is not specific to a zone.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub zone: String,
    /// The mesh of `resource`. Empty if that belongs to no mesh.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub mesh: String,
    /// The affected resource, such as `MeshGatewayRoute default/edge-gateway-route`.
    pub resource: String,
    /// Field path.
    pub field: String,
    /// The cause and the fix.
    pub reason: String,
    /// `mesh/name` of the first affected proxy. Empty if the problem is not specific to a proxy.
    pub proxy: String,
    /// Number of additional affected proxies.
    #[serde(default, skip_serializing_if = "is_default")]
    pub other_proxies: u32,
}

impl ReportedProblem {
    /// Returns whether the severity is `Error`.
    pub fn is_error(&self) -> bool {
        self.severity == Severity::Error
    }

    /// Returns whether the problem is a `targetRef` of a policy that matches nothing in a zone.
    pub fn is_unmatched_reference(&self) -> bool {
        self.category == ProblemCategory::NoEffect
            && !self.is_error()
            && self.proxy.is_empty()
            && self.field.ends_with(".targetRef")
    }
}

impl fmt::Display for ReportedProblem {
    /// Writes one line without the severity: `zone ZONE, PROXY: RESOURCE: FIELD: REASON`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut location = Vec::new();
        location.extend((!self.zone.is_empty()).then(|| format!("zone {}", self.zone)));
        location.extend((!self.proxy.is_empty()).then(|| match self.other_proxies {
            0 => self.proxy.clone(),
            others => format!("{} and {others} more", self.proxy),
        }));
        let location = location.join(", ");
        // The location already names the proxy or the zone.
        let resource = match self.category {
            ProblemCategory::Proxy => "",
            ProblemCategory::ControlPlane if !self.zone.is_empty() => "",
            _ => &self.resource,
        };
        let parts = [location.as_str(), resource, &self.field, &self.reason];
        let parts: Vec<&str> = parts.into_iter().filter(|part| !part.is_empty()).collect();
        f.write_str(&parts.join(": "))
    }
}

impl From<wire::Problem> for ReportedProblem {
    fn from(problem: wire::Problem) -> Self {
        let resource = ResourceKey::new(&problem.kind, &problem.mesh, &problem.name).to_string();
        Self {
            // A severity that this version does not know is an error.
            severity: if problem.severity == i32::from(wire::Severity::Warning) {
                Severity::Warning
            } else {
                Severity::Error
            },
            category: match problem.category() {
                wire::Category::Configuration => ProblemCategory::Configuration,
                wire::Category::NoEffect => ProblemCategory::NoEffect,
                wire::Category::Endpoints => ProblemCategory::Endpoints,
                wire::Category::Traffic => ProblemCategory::Traffic,
            },
            zone: String::new(),
            mesh: problem.mesh,
            resource,
            field: problem.field,
            reason: problem.reason,
            proxy: problem.proxy,
            other_proxies: problem.other_proxies,
        }
    }
}
