//! Validates custom resources with the same rules and messages as the control plane's REST API.

use kube::core::admission::{AdmissionRequest, AdmissionResponse, Operation};
use kube::core::response::{StatusCause, StatusDetails, reason};
use kube::core::{DynamicObject, GroupVersionKind, Status};
use serde_json::{Value, json};
use torii_resource::format::{self, FormatError, ReadOptions};
use torii_resource::gateway_api::{self, EDGE_GROUP, EDGE_KINDS};
use torii_resource::{Mode, Violation, admit, registry};

use super::dry_run::{ControlPlaneChecker, PendingWrite};
use super::routing::RoutingChange;
use crate::cluster::WatchScope;
use crate::gateway_instance::GatewayInstance;
use crate::resource_sync::{self, ClusterOrigin, ConvertedObject};

/// Validates objects. The accepted kinds depend on whether the control plane is global or a zone.
#[derive(Clone, Debug)]
pub(crate) struct AdmissionValidator {
    /// Mode of the control plane that objects are synced to.
    pub(crate) mode: Mode,
    /// Mode of a colocated zone, which receives the kinds that the primary control plane does not
    /// accept.
    pub(crate) colocated_zone: Option<Mode>,
    /// Whether the webhook of another release checks what belongs to the cluster's other control plane.
    pub(crate) has_other_release: bool,
    /// Whether gateways run in this cluster.
    pub(crate) runs_gateways: bool,
    pub(crate) origin: ClusterOrigin,
    /// The namespaces whose objects are synced.
    pub(crate) scope: WatchScope,
    /// Checks the rules that depend on other resources.
    pub(crate) control_planes: ControlPlaneChecker,
}

impl AdmissionValidator {
    /// Checks an object by itself. If it passes, also returns the write that remains to be checked.
    pub(super) fn validate(
        &self,
        request: &AdmissionRequest<DynamicObject>,
    ) -> (AdmissionResponse, Option<PendingWrite>) {
        let mut response = AdmissionResponse::from(request);
        if request.kind.group == gateway_api::GROUP {
            let namespace = request.namespace.as_deref().unwrap_or_default();
            if self.scope.refusal(namespace).is_some() {
                return (response, None);
            }
            let change = RoutingChange::of(request, &self.origin);
            return (response, change.map(Box::new).map(PendingWrite::Routing));
        }
        // Deletions are validated by the control plane.
        let (Operation::Create | Operation::Update, Some(object)) =
            (&request.operation, &request.object)
        else {
            return (response, None);
        };
        let mut warnings = Vec::new();
        let result = self.validate_object(&request.kind, object, &mut warnings);
        let write = result.unwrap_or_else(|status| {
            (response.allowed, response.result) = (false, *status);
            None
        });
        response.warnings = Some(warnings).filter(|warnings| !warnings.is_empty());
        (response, write)
    }

    fn validate_object(
        &self,
        kind: &GroupVersionKind,
        object: &DynamicObject,
        warnings: &mut Vec<String>,
    ) -> Result<Option<PendingWrite>, Box<Status>> {
        // A terminating object is only updated to remove finalizers, and newer validation rules
        // must not block that.
        if object.metadata.deletion_timestamp.is_some() {
            return Ok(None);
        }
        let namespace = object.metadata.namespace.as_deref().unwrap_or_default();
        if let Some(refusal) = self.scope.refusal(namespace) {
            warnings.push(format!("the object has no effect: {refusal}"));
            return Ok(None);
        }
        let object = json!(object);
        warnings.extend(self.scope.refusal_in(&object["spec"]));
        if kind.kind == GatewayInstance::KIND {
            return self.validate_instance(object).map(|()| None);
        }
        if kind.group == EDGE_GROUP && EDGE_KINDS.contains(&&*kind.kind) {
            // The writer copies no labels. There is no dry run, whose answer could depend on Secrets.
            let mut object = object;
            let name = object["metadata"]["name"].take();
            object["metadata"] = json!({ "name": name, "namespace": namespace });
            return check_document(&object.to_string(), &self.mode, warnings).map(|()| None);
        }
        if kind.group != crate::crds::GROUP {
            return Ok(None);
        }
        let Some(registered) = registry::by_name(&kind.kind) else {
            return Ok(None);
        };
        let is_for_primary = resource_sync::belongs_to(&registered.descriptor, &self.mode);
        let mode = match &self.colocated_zone {
            Some(zone) if !is_for_primary => zone,
            None if self.has_other_release && !is_for_primary => return Ok(None),
            _ => &self.mode,
        };
        if let Mode::Zone(zone) = mode
            && !registered.descriptor.sync.writable_in(mode)
        {
            return Err(forbidden(&format!(
                "{} cannot be written in zone {zone}. Apply it to the global control plane, which syncs it to the zones",
                kind.kind
            )));
        }
        let document = ConvertedObject::new(object, &registered.descriptor, &self.origin)
            .document
            .to_string();
        check_document(&document, mode, warnings)?;
        // Clients of the webhook are not authenticated, and must learn nothing about Secrets.
        let custom = crate::crds::kinds().find(|custom| custom.name == kind.kind);
        Ok(custom.map(|custom| PendingWrite::Resource(custom.name, document)))
    }

    fn validate_instance(&self, object: Value) -> Result<(), Box<Status>> {
        if !self.runs_gateways && !self.has_other_release {
            return Err(forbidden(
                "cannot create a MeshGatewayInstance in the global control plane's cluster. Create it in the zone cluster where its pods should run",
            ));
        }
        let instance: GatewayInstance =
            serde_json::from_value(object).map_err(|error| invalid(&error.to_string()))?;
        instance.validate().map_err(|message| invalid(&message))
    }
}

/// Validates an object in JSON as `torii apply` would.
fn check_document(
    document: &str,
    mode: &Mode,
    warnings: &mut Vec<String>,
) -> Result<(), Box<Status>> {
    let parsed = format::from_json(document.as_bytes(), "object", &ReadOptions::default())
        .map_err(|error| match &error {
            FormatError::Invalid(documents) => invalid_fields(
                documents
                    .iter()
                    .flat_map(|invalid| invalid.violations.iter()),
            ),
            FormatError::Syntax { .. } => invalid(&error.to_string()),
        })?;
    warnings.extend(parsed.warnings.iter().map(ToString::to_string));
    let resource = &parsed.resource;
    admit(resource, None, mode).map_err(|violations| invalid_fields(violations.iter()))?;

    warnings.extend(resource.warnings().iter().map(ToString::to_string));
    Ok(())
}

fn forbidden(message: &str) -> Box<Status> {
    Status::failure(message, reason::FORBIDDEN)
        .with_code(403)
        .boxed()
}

fn invalid(message: &str) -> Box<Status> {
    Status::failure(message, reason::INVALID)
        .with_code(422)
        .boxed()
}

/// Returns a status with one cause for each violation.
fn invalid_fields<'a>(violations: impl Iterator<Item = &'a Violation>) -> Box<Status> {
    let mut messages = Vec::new();
    let mut causes = Vec::new();
    for violation in violations {
        messages.push(violation.to_string());
        causes.push(StatusCause {
            reason: "FieldValueInvalid".to_owned(),
            field: violation.field.clone(),
            message: violation.reason.clone(),
        });
    }
    let mut status = invalid(&messages.join("; "));
    status.details = Some(StatusDetails {
        name: String::new(),
        group: String::new(),
        kind: String::new(),
        uid: String::new(),
        causes,
        retry_after_seconds: 0,
    });
    status
}
