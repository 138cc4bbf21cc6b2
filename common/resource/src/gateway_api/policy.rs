//! ReferenceGrant and BackendTLSPolicy.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::ParentRef;
use super::status::{ACCEPTED, ApiCondition, ParentStatus};
use super::{
    EDGE_GROUP, HOST_KIND, HostAddress, HostBackend, ObjectRef, SourceMeta, descriptor, group_of,
};
use crate::json_kind::JsonKind;
use crate::kind::{AdmissionContext, Descriptor};
use crate::validation::check_spec;
use crate::violation::Violations;

/// Allows objects in other namespaces to refer to objects in its own.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct ReferenceGrant {
    /// The objects that may refer. Required.
    pub from: Vec<GrantFrom>,
    /// The objects that they may refer to. Required.
    pub to: Vec<GrantTo>,
}

impl ReferenceGrant {
    /// Returns whether `from` may refer to this object in the grant's namespace.
    pub fn allows(&self, from: &SourceMeta, group: &str, kind: &str, name: &str) -> bool {
        let from_kind = from.key.kind.as_str();
        let from = (group_of(from_kind), from_kind, &*from.name.namespace);
        let mut sources = self.from.iter();
        sources.any(|source| (&*source.group, &*source.kind, &*source.namespace) == from)
            && self.to.iter().any(|target| {
                (&*target.group, &*target.kind) == (group, kind)
                    && target
                        .name
                        .as_deref()
                        .is_none_or(|target_name| target_name == name)
            })
    }
}

impl JsonKind for ReferenceGrant {
    type Spec = Self;

    const SYSTEM_NAMESPACE_ONLY: bool = false;
    const DESCRIPTOR: Descriptor = descriptor("ReferenceGrant", "referencegrants", &["refgrant"]);
}

/// All objects of one kind in one namespace.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct GrantFrom {
    /// For example `gateway.networking.k8s.io`. Required.
    pub group: String,
    /// For example `HTTPRoute`. Required.
    pub kind: String,
    /// Their namespace. Required.
    pub namespace: String,
}

/// Objects in the ReferenceGrant's namespace.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct GrantTo {
    /// Empty for the core group. Required.
    pub group: String,
    /// For example `Service`. Required.
    pub kind: String,
    /// By default all objects of the kind.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
}

/// Makes Gateways connect to a Service or Host with TLS.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct BackendTLSPolicy {
    /// Services in the same namespace, or the Hosts of its routes. Required.
    pub target_refs: Vec<PolicyTarget>,
    /// The requirements for the backend's certificate. Required.
    pub validation: BackendValidation,
    /// Settings for other implementations. Torii defines none.
    pub options: BTreeMap<String, String>,
}

impl BackendTLSPolicy {
    /// Returns the entry for the status of a policy that no Gateway uses, if it names a Host. Unlike a Service, a
    /// Host exists only in routes, so a misspelled one would otherwise get plaintext unnoticed.
    pub fn unused_host(&self) -> Option<ParentStatus> {
        let mut targets = self.target_refs.iter().enumerate();
        let (index, target) = targets.find(|(_, target)| target.host().is_some())?;
        let port = target
            .section_name
            .as_ref()
            .map(|port| format!(" with the port {port}"));
        let message = format!(
            "spec.targetRefs[{index}]: no attached route of this namespace has the Host {}{}, so the policy encrypts nothing: correct the target, or apply the route",
            target.name,
            port.unwrap_or_default()
        );
        Some(target.status(ApiCondition::new(
            ACCEPTED,
            false,
            "TargetNotFound",
            message,
        )))
    }
}

impl JsonKind for BackendTLSPolicy {
    type Spec = Self;

    const SYSTEM_NAMESPACE_ONLY: bool = false;
    const DESCRIPTOR: Descriptor =
        descriptor("BackendTLSPolicy", "backendtlspolicies", &["btlspolicy"]);

    fn validate_strict(spec: &Self, _: &AdmissionContext<'_>) -> Violations {
        check_spec(|checker| {
            checker.each("targetRefs", &spec.target_refs, |target, checker| {
                let is_supported = target.is_service() || target.host().is_some();
                checker.reject_if(!is_supported, "kind", PolicyTarget::UNSUPPORTED);
            });
        })
    }
}

/// A Service or Host, or one of its ports.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct PolicyTarget {
    /// The empty string for a Service, or `torii.io` for a Host. Required.
    pub group: String,
    /// `Service` or `Host`. Required.
    pub kind: String,
    /// Name of the Service or Host. Required.
    pub name: String,
    /// Name of a Service's port, or the number of a Host's. By default all ports.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub section_name: Option<String>,
}

impl PolicyTarget {
    /// Why a policy cannot apply to any other target, with the fix.
    pub const UNSUPPORTED: &str = "must be Service with the empty group, or Host with the group torii.io, the name of the backendRef and at most a port number in sectionName. For TLS to a mesh service, route to a MeshExternalService that has tls";

    /// Returns the entry in a policy's status for a target that leads to no Gateway.
    pub fn status(&self, condition: ApiCondition) -> ParentStatus {
        ParentStatus {
            parent_ref: ParentRef {
                group: Some(self.group.clone()),
                kind: Some(self.kind.clone()),
                name: self.name.clone(),
                ..ParentRef::default()
            },
            gateway: String::new(),
            conditions: vec![condition],
        }
    }

    /// Returns the DNS name, IP address or socket path of a Host, and its port if the target has one.
    pub fn host(&self) -> Option<(String, Option<u16>)> {
        if self.group != EDGE_GROUP || self.kind != HOST_KIND {
            return None;
        }
        let port = self
            .section_name
            .as_deref()
            .map(str::parse::<u16>)
            .transpose()
            .ok()?;
        let parsed = HostBackend::parse(&self.name, port.map(u64::from))
            .or_else(|_| HostBackend::parse(&self.name, Some(port.unwrap_or(1).into())));
        match parsed.ok()?.address {
            HostAddress::Tcp(name, _) | HostAddress::Unix(name) => Some((name, port)),
        }
    }

    /// Returns whether the target is a Service.
    pub fn is_service(&self) -> bool {
        self.group.is_empty() && self.kind == "Service"
    }
}

/// The requirements for a backend's certificate.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct BackendValidation {
    /// ConfigMaps with the key `ca.crt`, in the same namespace.
    pub ca_certificate_refs: Vec<ObjectRef>,
    /// `System` selects the trust store of the proxy's host instead.
    #[serde(
        rename = "wellKnownCACertificates",
        skip_serializing_if = "Option::is_none"
    )]
    pub well_known_ca_certificates: Option<String>,
    /// The SNI. The certificate must have this name unless `subjectAltNames` is set. Required.
    pub hostname: String,
    /// The certificate must have one of these.
    pub subject_alt_names: Vec<SubjectAltName>,
}

/// A name in a certificate.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct SubjectAltName {
    /// `Hostname` or `URI`. Required.
    pub r#type: String,
    /// A DNS name or `*.DOMAIN`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hostname: Option<String>,
    /// For example a SPIFFE ID.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub uri: Option<String>,
}
