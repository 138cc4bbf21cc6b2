//! Validates custom resources with the same rules and messages as the control plane's REST API.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use torii_resource::format::{self, FormatError, ReadOptions};
use torii_resource::registry;
use torii_resource::{Mode, Violations, admit};

use crate::gateway_instance::GatewayInstance;
use crate::injection::InjectionResult;
use crate::resource_sync::{self, ClusterOrigin, ConvertedObject};

/// The `request` of an AdmissionReview.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct AdmissionRequest {
    pub(crate) uid: String,
    kind: GroupKind,
    operation: String,
    pub(crate) namespace: String,
    pub(crate) object: Value,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct GroupKind {
    group: String,
    kind: String,
}

/// The `response` of an AdmissionReview.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub(crate) struct AdmissionResponse {
    uid: String,
    allowed: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    status: Option<Value>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<String>,
    /// Base64-encoded patch to apply to the object.
    #[serde(flatten)]
    change: Option<AdmissionPatch>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
struct AdmissionPatch {
    patch_type: &'static str,
    patch: String,
}

impl AdmissionResponse {
    /// Builds the response for a new pod from the injection result.
    pub(crate) fn from_injection(uid: String, injection: InjectionResult) -> Self {
        let mut response = Self {
            uid,
            allowed: true,
            ..Self::default()
        };
        match injection {
            InjectionResult::Skipped(warning) => response.warnings = warning.into_iter().collect(),
            InjectionResult::Patched(patch, warnings) => {
                response.warnings = warnings;
                response.change = Some(AdmissionPatch {
                    patch_type: "JSONPatch",
                    patch: BASE64.encode(Value::from(patch).to_string()),
                });
            }
            InjectionResult::Rejected(message) => {
                response.allowed = false;
                let status = json!({ "code": 422, "reason": "Invalid", "message": message });
                response.status = Some(status);
            }
        }
        response
    }
}

/// Validates objects. The accepted kinds depend on whether the control plane is global or a zone.
#[derive(Clone, Debug)]
pub(crate) struct AdmissionValidator {
    /// Mode of the control plane that objects are synced to.
    pub(crate) mode: Mode,
    /// Mode of a colocated zone, which receives the kinds that the primary control plane does not
    /// accept.
    pub(crate) colocated_zone: Option<Mode>,
    /// Whether gateways run in this cluster.
    pub(crate) runs_gateways: bool,
    pub(crate) origin: ClusterOrigin,
}

/// Reason for denying a request.
struct Denial {
    code: u16,
    reason: &'static str,
    message: String,
    causes: Vec<Value>,
}

impl AdmissionValidator {
    /// Decides whether to admit an object.
    pub(crate) fn validate(&self, request: AdmissionRequest) -> AdmissionResponse {
        let mut warnings = Vec::new();
        let result = match request.operation.as_str() {
            "CREATE" | "UPDATE" => {
                self.validate_object(&request.kind, request.object, &mut warnings)
            }
            // Deletions are validated by the control plane.
            _ => Ok(()),
        };
        let status = result.err().map(|denial| {
            json!({
                "code": denial.code,
                "reason": denial.reason,
                "message": denial.message,
                "details": { "causes": denial.causes },
            })
        });
        AdmissionResponse {
            uid: request.uid,
            allowed: status.is_none(),
            status,
            warnings,
            change: None,
        }
    }

    fn validate_object(
        &self,
        kind: &GroupKind,
        object: Value,
        warnings: &mut Vec<String>,
    ) -> Result<(), Denial> {
        // A terminating object is only updated to remove finalizers, and newer validation rules
        // must not block that.
        if !object["metadata"]["deletionTimestamp"].is_null() {
            return Ok(());
        }
        if kind.kind == GatewayInstance::KIND {
            return self.validate_instance(object);
        }
        let registered = registry::by_name(&kind.kind).filter(|_| kind.group == crate::crds::GROUP);
        let Some(registered) = registered else {
            return Ok(());
        };
        let mode = resource_sync::target_mode(
            &registered.descriptor,
            &self.mode,
            self.colocated_zone.as_ref(),
        );
        if let Mode::Zone(zone) = mode
            && !registered.descriptor.sync.writable_in(mode)
        {
            return Err(Denial::forbidden(format!(
                "{} cannot be written in zone {zone}. Apply it to the global control plane, which syncs it to the zones",
                kind.kind
            )));
        }
        let document = ConvertedObject::new(object, &registered.descriptor, &self.origin)
            .document
            .to_string();
        let parsed = format::from_json(document.as_bytes(), "object", &ReadOptions::default());
        let parsed = parsed.map_err(|error| match &error {
            FormatError::Invalid(documents) => Denial::invalid(
                documents
                    .iter()
                    .flat_map(|invalid| invalid.violations.iter()),
            ),
            FormatError::Syntax { .. } => Denial::invalid_message(error.to_string()),
        })?;
        warnings.extend(parsed.warnings.iter().map(ToString::to_string));
        match admit(&parsed.resource, None, mode) {
            Ok(_) => Ok(()),
            Err(violations) => Err(Denial::from_violations(&violations)),
        }
    }

    fn validate_instance(&self, object: Value) -> Result<(), Denial> {
        if !self.runs_gateways {
            return Err(Denial::forbidden(
                "cannot create a MeshGatewayInstance in the global control plane's cluster. Create it in the zone cluster where its pods should run".to_owned(),
            ));
        }
        let instance: GatewayInstance = serde_json::from_value(object)
            .map_err(|error| Denial::invalid_message(error.to_string()))?;
        instance.validate().map_err(Denial::invalid_message)
    }
}

impl Denial {
    fn forbidden(message: String) -> Self {
        Self {
            code: 403,
            reason: "Forbidden",
            message,
            causes: Vec::new(),
        }
    }

    fn invalid_message(message: String) -> Self {
        Self {
            code: 422,
            reason: "Invalid",
            message,
            causes: Vec::new(),
        }
    }

    fn from_violations(violations: &Violations) -> Self {
        Self::invalid(violations.iter())
    }

    fn invalid<'a>(violations: impl Iterator<Item = &'a torii_resource::Violation>) -> Self {
        let (mut messages, mut causes) = (Vec::new(), Vec::new());
        for violation in violations {
            messages.push(violation.to_string());
            causes.push(json!({ "reason": "FieldValueInvalid", "field": violation.field, "message": violation.reason }));
        }
        Self {
            causes,
            ..Self::invalid_message(messages.join("; "))
        }
    }
}
