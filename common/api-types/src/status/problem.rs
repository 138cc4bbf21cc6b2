//! The errors and warnings in a status.

use std::fmt;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use torii_resource::gateway_api::{self, ParentRef, original_name};
use torii_resource::kinds::Mesh;
use torii_resource::{Kind as _, ResourceKey};
use torii_status_proto::status::v1 as wire;

use super::ProblemCode;
use crate::is_default;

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

/// What a problem is about. It follows from its [`ProblemCode`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProblemCategory {
    /// A resource is invalid, or is not served as written.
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

    /// Returns the name used in metrics.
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
    /// The cause, such as `NoEndpoints`. Later versions can add codes.
    #[serde(default)]
    #[schema(value_type = String)]
    pub code: ProblemCode,
    /// The zone that has the problem. Empty if it is not specific to a zone.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub zone: String,
    /// The resource that has the problem. The name is empty if it concerns a whole kind.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub resource: Option<ResourceKey>,
    /// Whether `resource` is a Gateway API object that was written in `zone`. The global control
    /// plane can have another one with the same name.
    #[serde(default, skip_serializing_if = "is_default")]
    pub local: bool,
    /// The parent of a Gateway API route, if the problem is limited to it.
    #[serde(skip)]
    pub parent: Option<Box<ParentRef>>,
    /// Other resources that cause the problem, such as a listener's invalid TLSSecret.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub related: Vec<ResourceKey>,
    /// What to display in place of `resource`, such as `node global-2`. Usually empty.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub subject: String,
    /// The index in `conf.listeners`, if the problem is limited to one listener of a MeshGateway.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub listener: Option<u32>,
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
    /// Creates an error that is not about any resource, zone or proxy.
    pub fn error(code: ProblemCode, reason: impl Into<String>) -> Self {
        Self {
            severity: Severity::Error,
            ..Self::warning(code, reason)
        }
    }

    /// Creates a warning that is not about any resource, zone or proxy.
    pub fn warning(code: ProblemCode, reason: impl Into<String>) -> Self {
        Self {
            code,
            reason: reason.into(),
            ..Self::default()
        }
    }

    /// Sets the resource that has the problem.
    #[must_use]
    pub fn about(self, resource: &ResourceKey) -> Self {
        Self {
            resource: Some(original_key(resource)),
            ..self
        }
    }

    /// Sets the zone that has the problem.
    #[must_use]
    pub fn in_zone(self, zone: &str) -> Self {
        Self {
            zone: zone.to_owned(),
            ..self
        }
    }

    /// Returns whether the severity is `Error`.
    pub fn is_error(&self) -> bool {
        self.severity == Severity::Error
    }

    /// Returns what the problem is about.
    pub fn category(&self) -> ProblemCategory {
        self.code.category()
    }

    /// Returns whether `key` is the resource that has the problem.
    pub fn is_about(&self, key: &ResourceKey) -> bool {
        self.resource.as_ref().is_some_and(|resource| {
            (&resource.kind, &resource.mesh) == (&key.kind, &key.mesh)
                && resource.name == original_name(key.kind.as_str(), &key.name)
        })
    }

    /// Returns whether `key` is the resource that has the problem, or one that causes it.
    pub fn involves(&self, key: &ResourceKey) -> bool {
        self.is_about(key) || !self.related.is_empty() && self.related.contains(&original_key(key))
    }

    /// Returns the mesh of the resource, the name of a Mesh, or an empty string.
    pub fn mesh(&self) -> &str {
        match &self.resource {
            Some(key) if key.kind.as_str() == Mesh::DESCRIPTOR.name => &key.name,
            Some(key) => &key.mesh,
            None => "",
        }
    }

    /// Returns what has the problem, for display: `MeshGateway default/edge`, `node global-2`, or an
    /// empty string.
    pub fn title(&self) -> String {
        match &self.resource {
            Some(key) if self.subject.is_empty() => key.to_string(),
            _ => self.subject.clone(),
        }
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
        let title = match self.category() {
            ProblemCategory::Proxy => String::new(),
            ProblemCategory::ControlPlane if !self.zone.is_empty() => String::new(),
            _ => self.title(),
        };
        let parts: Vec<&str> = [location.as_str(), &title, &self.field, &self.reason]
            .into_iter()
            .filter(|part| !part.is_empty())
            .collect();
        f.write_str(&parts.join(": "))
    }
}

impl From<wire::Problem> for ReportedProblem {
    /// A severity or code that this version does not know makes the problem an error. A zone's copy
    /// of a Gateway API object gets the name of the original.
    fn from(problem: wire::Problem) -> Self {
        let code = ProblemCode::from(problem.code);
        let (is_known, reason) = match &code {
            ProblemCode::Other(name) => (false, format!("{name}: {}", problem.reason)),
            _ => (true, problem.reason),
        };
        let key = |key: wire::ResourceName| {
            original_key(&ResourceKey::new(&key.kind, &key.mesh, &key.name))
        };
        Self {
            severity: if is_known && problem.severity == i32::from(wire::Severity::Warning) {
                Severity::Warning
            } else {
                Severity::Error
            },
            code,
            zone: String::new(),
            local: problem.resource.as_ref().is_some_and(|key| {
                gateway_api::is_object_kind(&key.kind)
                    && original_name(&key.kind, &key.name) == key.name
            }),
            parent: None,
            resource: problem.resource.map(key),
            related: problem.related.into_iter().map(key).collect(),
            subject: String::new(),
            listener: problem.listener,
            field: problem.field,
            reason,
            proxy: problem.proxy,
            other_proxies: problem.other_proxies,
        }
    }
}

/// Returns the key under which problems name a resource: for a zone's copy of a Gateway API object,
/// that of the original.
pub fn original_key(key: &ResourceKey) -> ResourceKey {
    ResourceKey {
        name: original_name(key.kind.as_str(), &key.name).to_owned(),
        ..key.clone()
    }
}

/// Converts a key to its form in a zone's report.
pub fn wire_name(key: &ResourceKey) -> wire::ResourceName {
    wire::ResourceName {
        kind: key.kind.to_string(),
        mesh: key.mesh.clone(),
        name: key.name.clone(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_code_is_kept_and_displayed_as_an_error() {
        let reported = |code: &str| {
            ReportedProblem::from(wire::Problem {
                code: code.to_owned(),
                reason: "why".to_owned(),
                ..wire::Problem::default()
            })
        };
        assert!(!reported("NoEndpoints").is_error());
        let problem = reported("FromTheFuture");
        assert!(problem.is_error());
        assert_eq!(problem.to_string(), "FromTheFuture: why");
        let json = serde_json::to_value(&problem).unwrap();
        assert_eq!(json["code"], "FromTheFuture");
        assert_eq!(problem, serde_json::from_value(json).unwrap());
    }
}
