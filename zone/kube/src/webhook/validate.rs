//! PURE: whether an object may be stored, in the very words of the door.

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

/// Request of an AdmissionReview: the API server's question.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct AdmissionRequest {
    pub(crate) uid: String,
    kind: QuestionKind,
    operation: String,
    pub(crate) namespace: String,
    pub(crate) object: Value,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct QuestionKind {
    group: String,
    kind: String,
}

/// Response of an AdmissionReview.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub(crate) struct AdmissionResponse {
    uid: String,
    allowed: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    status: Option<Value>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<String>,
    /// Patch by which the object is changed first, in base64.
    #[serde(flatten)]
    change: Option<AdmissionChange>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
struct AdmissionChange {
    patch_type: &'static str,
    patch: String,
}

impl AdmissionResponse {
    /// Answers for a new pod, by the decision about its proxy.
    pub(crate) fn injected(uid: String, injected: InjectionResult) -> Self {
        let mut answer = Self {
            uid,
            allowed: true,
            ..Self::default()
        };
        match injected {
            InjectionResult::Left(warning) => answer.warnings = warning.into_iter().collect(),
            InjectionResult::Patched(patch, warnings) => {
                answer.warnings = warnings;
                answer.change = Some(AdmissionChange {
                    patch_type: "JSONPatch",
                    patch: BASE64.encode(Value::from(patch).to_string()),
                });
            }
            InjectionResult::Refused(message) => {
                answer.allowed = false;
                let status = json!({ "code": 422, "reason": "Invalid", "message": message });
                answer.status = Some(status);
            }
        }
        answer
    }
}

/// Judge of what may be stored: what a plane takes depends on whether it is the global or a zone.
#[derive(Clone, Debug)]
pub(crate) struct AdmissionValidator {
    /// Mode of the plane that takes what is written here.
    pub(crate) mode: Mode,
    /// Mode of a zone in the same pod, which takes what that one does not.
    pub(crate) beside: Option<Mode>,
    /// Whether gateways run in this cluster.
    pub(crate) gateways: bool,
    pub(crate) home: ClusterOrigin,
}

/// Why not.
struct Refusal {
    code: u16,
    reason: &'static str,
    message: String,
    causes: Vec<Value>,
}

impl AdmissionValidator {
    /// Whether an object may be stored.
    pub(crate) fn judge(&self, question: AdmissionRequest) -> AdmissionResponse {
        let mut warnings = Vec::new();
        let verdict = match question.operation.as_str() {
            "CREATE" | "UPDATE" => self.look(&question.kind, question.object, &mut warnings),
            // Whoever deletes is asked at the door.
            _ => Ok(()),
        };
        let status = verdict.err().map(|refusal| {
            json!({
                "code": refusal.code,
                "reason": refusal.reason,
                "message": refusal.message,
                "details": { "causes": refusal.causes },
            })
        });
        AdmissionResponse {
            uid: question.uid,
            allowed: status.is_none(),
            status,
            warnings,
            change: None,
        }
    }

    fn look(
        &self,
        kind: &QuestionKind,
        object: Value,
        warnings: &mut Vec<String>,
    ) -> Result<(), Refusal> {
        // What is being deleted only loses its finalizers: nobody may be held up by rules that are newer than it.
        if !object["metadata"]["deletionTimestamp"].is_null() {
            return Ok(());
        }
        if kind.kind == GatewayInstance::KIND {
            return self.look_at_instance(object);
        }
        let known = registry::by_name(&kind.kind).filter(|_| kind.group == crate::crds::GROUP);
        let Some(known) = known else {
            return Ok(());
        };
        let mode = resource_sync::taker(&known.descriptor, &self.mode, self.beside.as_ref());
        if let Mode::Zone(zone) = mode
            && !known.descriptor.sync.writable_in(mode)
        {
            return Err(Refusal::forbidden(format!(
                "{} is written at the global control plane, and this is zone {zone}: apply it there, and it comes here by itself",
                kind.kind
            )));
        }
        let document = ConvertedObject::new(object, &known.descriptor, &self.home)
            .document
            .to_string();
        let read = format::from_json(document.as_bytes(), "object", &ReadOptions::default());
        let read = read.map_err(|error| match &error {
            FormatError::Invalid(refused) => {
                Refusal::invalid(refused.iter().flat_map(|one| one.violations.iter()))
            }
            FormatError::Syntax { .. } => Refusal::text(error.to_string()),
        })?;
        warnings.extend(read.warnings.iter().map(ToString::to_string));
        match admit(&read.resource, None, mode) {
            Ok(_) => Ok(()),
            Err(violations) => Err(Refusal::of(&violations)),
        }
    }

    fn look_at_instance(&self, object: Value) -> Result<(), Refusal> {
        if !self.gateways {
            return Err(Refusal::forbidden(
                "a MeshGatewayInstance is created in the cluster of a zone, where its pods run: this is the global's".to_owned(),
            ));
        }
        let instance: GatewayInstance =
            serde_json::from_value(object).map_err(|error| Refusal::text(error.to_string()))?;
        instance.check().map_err(Refusal::text)
    }
}

impl Refusal {
    fn forbidden(message: String) -> Self {
        Self {
            code: 403,
            reason: "Forbidden",
            message,
            causes: Vec::new(),
        }
    }

    fn text(message: String) -> Self {
        Self {
            code: 422,
            reason: "Invalid",
            message,
            causes: Vec::new(),
        }
    }

    fn of(violations: &Violations) -> Self {
        Self::invalid(violations.iter())
    }

    fn invalid<'a>(violations: impl Iterator<Item = &'a torii_resource::Violation>) -> Self {
        let (mut words, mut causes) = (Vec::new(), Vec::new());
        for violation in violations {
            words.push(violation.to_string());
            causes.push(json!({ "reason": "FieldValueInvalid", "field": violation.field, "message": violation.reason }));
        }
        Self {
            causes,
            ..Self::text(words.join("; "))
        }
    }
}
