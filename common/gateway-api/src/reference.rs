//! Follows references between objects, with their ReferenceGrants, and records each lookup.

use std::collections::BTreeSet;
use std::sync::Arc;

use torii_ir::ResourceRef;
use torii_ir::tls::{CaBundle, ServerCertificate};
use torii_resource::ResourceKey;
use torii_resource::gateway_api::status::{ApiCondition, ApiConditionStatus, RESOLVED_REFS};
use torii_resource::gateway_api::{self as api, NamespacedName, ObjectRef, SourceMeta};

use crate::budget::OverBudget;
use crate::dependencies::ResolverInput;
use crate::model::ResolvedCertificate;
use crate::objects::ApiObjects;

const PENDING: &str = "Pending";

/// Why a part of an object is not served, as a condition reports it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ApiFailure {
    pub(crate) reason: &'static str,
    pub(crate) message: String,
    /// The TLSSecret or CABundle whose content is invalid. Boxed, because this type is an `Err`.
    related: Option<Box<ResourceKey>>,
}

impl ApiFailure {
    pub(crate) fn new(reason: &'static str, message: impl Into<String>) -> Self {
        Self {
            reason,
            message: message.into(),
            related: None,
        }
    }

    /// Describes something that the control plane is still fetching or ordering.
    pub(crate) fn pending(message: impl Into<String>) -> Self {
        Self::new(PENDING, message)
    }

    pub(crate) fn over_budget(cause: &OverBudget) -> Self {
        let effect = if cause.is_closed() {
            "; its requests fail, so that none is served without a restriction"
        } else {
            ""
        };
        Self::new("BudgetExceeded", format!("{cause}{effect}"))
    }

    pub(crate) fn is_pending(&self) -> bool {
        self.reason == PENDING
    }

    pub(crate) fn caused_by(self, kind: &str, name: &NamespacedName) -> Self {
        let related = Some(Box::new(ResourceKey::new(kind, "", &name.resource_name())));
        Self { related, ..self }
    }

    /// Adds the path of the field to the message.
    pub(crate) fn at(self, field: &str) -> Self {
        let message = format!("{field}: {}", self.message);
        Self { message, ..self }
    }

    /// Returns a condition of this type that does not hold, or that is unknown if the failure is pending.
    pub(crate) fn condition(&self, r#type: &str) -> ApiCondition {
        ApiCondition {
            status: if self.is_pending() {
                ApiConditionStatus::Unknown
            } else {
                ApiConditionStatus::False
            },
            related: self.related.as_deref().cloned().into_iter().collect(),
            ..ApiCondition::new(r#type, false, self.reason, &self.message)
        }
    }
}

/// Returns the ResolvedRefs condition, which has the reason of the first failure that is not pending.
pub(crate) fn resolved_refs(failures: &[ApiFailure]) -> ApiCondition {
    let Some(first) = failures.iter().min_by_key(|failure| failure.is_pending()) else {
        return ApiCondition::ok(RESOLVED_REFS);
    };
    let messages: Vec<_> = failures.iter().map(|failure| &*failure.message).collect();
    let related = failures
        .iter()
        .filter_map(|failure| failure.related.as_deref());
    ApiCondition {
        related: related.cloned().collect(),
        message: messages.join("; "),
        ..first.condition(RESOLVED_REFS)
    }
}

/// The use of a certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CertificateRole {
    Server,
    /// That of a listener that orders it.
    Ordered,
    Client,
}

/// Reads objects for one result, and collects the inputs that it depends on.
#[derive(Debug)]
pub(crate) struct ObjectReader<'a> {
    pub(crate) objects: &'a ApiObjects,
    pub(crate) inputs: BTreeSet<ResolverInput>,
}

impl<'a> ObjectReader<'a> {
    pub(crate) fn new(objects: &'a ApiObjects) -> Self {
        Self {
            objects,
            inputs: BTreeSet::new(),
        }
    }

    pub(crate) fn depend_on(&mut self, kind: &'static str, name: &NamespacedName) {
        self.inputs
            .insert(ResolverInput::Object(kind, name.clone()));
    }

    /// Checks that `from` may refer to an object. The error does not depend on whether that exists.
    pub(crate) fn permit(
        &mut self,
        from: &SourceMeta,
        group: &str,
        kind: &str,
        to: &NamespacedName,
    ) -> Result<(), ApiFailure> {
        if from.name.namespace == to.namespace || self.objects.is_for_admission {
            return Ok(());
        }
        self.inputs
            .insert(ResolverInput::Grants(to.namespace.clone()));
        let from_kind = from.key.kind.as_str();
        let from_namespace = &*from.name.namespace;
        let is_granted = self
            .objects
            .grants
            .in_namespace(&to.namespace)
            .any(|grant| {
                (from.is_global || !grant.meta.is_global)
                    && grant.spec.allows(from, group, kind, &to.name)
            });
        is_granted.then_some(()).ok_or_else(|| {
            let message = format!(
                "no ReferenceGrant allows the kind {from_kind} in namespace {from_namespace} to refer to {kind} {to}: create one in namespace {}",
                to.namespace
            );
            ApiFailure::new("RefNotPermitted", message)
        })
    }

    /// Returns whether `selection` of an object in `own_namespace` includes the namespace of
    /// `candidate`. Labels are those of the place where the candidate was written.
    pub(crate) fn selects(
        &mut self,
        selection: Option<&api::NamespaceSelection>,
        default: &str,
        own_namespace: &str,
        candidate: &SourceMeta,
    ) -> bool {
        let namespace = &*candidate.name.namespace;
        api::acceptance::selects_namespace(selection, default, own_namespace, namespace, || {
            let name = NamespacedName::new("", namespace);
            self.depend_on("KubernetesNamespace", &name);
            Some(&self.objects.namespaces.written_with(&name, candidate)?.spec)
        })
    }

    /// Returns the certificate that a reference names, and why the reference is invalid. Both are
    /// set if the Secret became invalid and its last valid certificate is served.
    pub(crate) fn certificate(
        &mut self,
        from: &SourceMeta,
        reference: &ObjectRef,
        role: CertificateRole,
    ) -> (Option<Arc<ResolvedCertificate>>, Option<ApiFailure>) {
        let invalid = |message: String| match role {
            CertificateRole::Server | CertificateRole::Ordered => {
                ApiFailure::new("InvalidCertificateRef", message)
            }
            CertificateRole::Client => ApiFailure::new("InvalidClientCertificateRef", message),
        };
        let name = target(from, reference);
        let kind = reference.kind.as_deref().unwrap_or("Secret");
        if let Err(denied) = self.permit(from, &reference.group, kind, &name) {
            return (None, Some(denied));
        }
        if !reference.group.is_empty() || kind != "Secret" {
            let message = "must refer to a Secret of the core group".to_owned();
            return (None, Some(invalid(message)));
        }
        self.depend_on("TLSSecret", &name);
        let Some(secret) = self.objects.secrets.find(&name, from.is_global) else {
            if self.objects.has_placeholders {
                let certificate = ServerCertificate::placeholder(&format!("of Secret {name}"));
                let resolved = ResolvedCertificate {
                    source: placeholder("TLSSecret", &name).field("spec"),
                    secret: name,
                    certificate,
                    server_name: None,
                };
                return (Some(Arc::new(resolved)), None);
            }
            let message = format!("Secret {name} of type kubernetes.io/tls not found: create it");
            let ordered = self.order_state(&name, from.is_global, role == CertificateRole::Ordered);
            return (None, ordered.or_else(|| Some(invalid(message))));
        };
        let parsed = match role {
            CertificateRole::Server | CertificateRole::Ordered => &secret.spec.server,
            CertificateRole::Client => &secret.spec.client,
        };
        match (&parsed.current, &parsed.previous) {
            (Ok(current), _) => (Some(Arc::clone(current)), None),
            (Err(cause), None) => (
                None,
                Some(
                    invalid(format!("invalid Secret {name}: {cause}"))
                        .caused_by("TLSSecret", &name),
                ),
            ),
            (Err(cause), Some(previous)) => {
                let message = format!(
                    "invalid Secret {name}: {cause}; its last valid certificate is still served"
                );
                (
                    Some(Arc::clone(previous)),
                    Some(invalid(message).caused_by("TLSSecret", &name)),
                )
            }
        }
    }

    /// Returns the certificates of all valid references, if there are any, and why the others are
    /// invalid. `kind_reason` is the reason for a reference to another kind than ConfigMap.
    pub(crate) fn ca_bundle(
        &mut self,
        from: &SourceMeta,
        references: &[ObjectRef],
        field: &str,
        kind_reason: &'static str,
    ) -> (Option<Arc<CaBundle>>, Vec<ApiFailure>) {
        let mut bundles = Vec::new();
        let mut failures = Vec::new();
        for (index, reference) in references.iter().enumerate() {
            match self.config_map(from, reference, kind_reason) {
                Ok(bundle) => bundles.push(bundle),
                Err(failure) => failures.push(failure.at(&format!("{field}[{index}]"))),
            }
        }
        let joined = bundles
            .into_iter()
            .reduce(|all, next| Arc::new(all.join(&next)));
        (joined, failures)
    }

    fn config_map(
        &mut self,
        from: &SourceMeta,
        reference: &ObjectRef,
        kind_reason: &'static str,
    ) -> Result<Arc<CaBundle>, ApiFailure> {
        if !reference.group.is_empty() || reference.kind.as_deref() != Some("ConfigMap") {
            let message = "must refer to a ConfigMap of the core group";
            return Err(ApiFailure::new(kind_reason, message));
        }
        let name = target(from, reference);
        self.permit(from, "", "ConfigMap", &name)?;
        self.depend_on("CABundle", &name);
        let invalid = |message| ApiFailure::new("InvalidCACertificateRef", message);
        match self.objects.ca_bundles.find(&name, from.is_global) {
            Some(found) => found.spec.clone().map_err(|cause| {
                invalid(format!("invalid ca.crt in ConfigMap {name}: {cause}"))
                    .caused_by("CABundle", &name)
            }),
            None if self.objects.has_placeholders => Ok(Arc::new(CaBundle::placeholder())),
            None => Err(invalid(format!(
                "ConfigMap {name} not found: create it with the key ca.crt"
            ))),
        }
    }
}

pub(crate) fn target(from: &SourceMeta, reference: &ObjectRef) -> NamespacedName {
    let namespace = reference.namespace.as_deref();
    NamespacedName::new(namespace.unwrap_or(&from.name.namespace), &reference.name)
}

/// Refers to the resource that an object would have.
pub(crate) fn placeholder(kind: &'static str, name: &NamespacedName) -> ResourceRef {
    ResourceRef {
        kind,
        mesh: Arc::default(),
        name: name.resource_name().into(),
    }
}
