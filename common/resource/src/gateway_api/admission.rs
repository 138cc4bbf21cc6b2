//! Admission of the Gateway API kinds.
//!
//! An object that a user writes gets the defaults and rules of its CRD. An object from an API server
//! is stored as it is, because its CRD may be newer than this version, and because a rejection would
//! reach no user. The resolver reports its problems in its status instead.

use serde_json::Value;

use crate::admission::admitted::{Admitted, check_not_masked, check_size};
use crate::format::ParsedResource;
use crate::json_kind::{self, JsonKind as _};
use crate::kind::{AdmissionContext, Descriptor, Mode};
use crate::labels::{self, Labels};
use crate::meta::{Resource, label as common};
use crate::name::{MAX_NAME_BYTES, is_subdomain};
use crate::redact::MASK;
use crate::validation::{FieldChecker, check_root, check_spec};
use crate::violation::Violations;

use super::{GatewayClass, OpaqueSecret, TLSSecret, crd, label};

/// Maximum length of a namespace, in bytes.
const MAX_NAMESPACE_BYTES: usize = 63;

/// Like [`crate::admit`], for the kinds of [`super::is_kind`].
pub(crate) fn admit(
    parsed: &ParsedResource,
    existing: Option<&Resource>,
    mode: &Mode,
) -> Result<Admitted, Violations> {
    let kind = parsed.kind;
    let key = &parsed.key;
    let mut own_labels = parsed.labels.clone();
    let mut violations =
        check_root(|checker| set_identity(&kind.descriptor, &key.name, &mut own_labels, checker));
    let is_from_api_server = own_labels.contains_key(label::GENERATION);
    let fields = if is_from_api_server {
        // Anyone who can write the object can label it, so these do not say who owns it.
        own_labels.remove(common::ORIGIN);
        own_labels.remove(common::ZONE);
        None
    } else {
        violations.extend(labels::check(&kind.descriptor, key, &own_labels, mode));
        violations.extend(check_not_masked(parsed));
        let fields = apply_crd(parsed, existing);
        fields.map_err(|found| violations.extend(found)).ok()
    };
    if !violations.is_empty() {
        return Err(violations);
    }
    let context = AdmissionContext {
        mode,
        mesh: "",
        name: &key.name,
        create: existing.is_none(),
    };
    let validated = match fields.and_then(|fields| kind.validate_fields(fields, &context)) {
        Some(validated) => validated,
        // Only protobuf specs fail to decode.
        None => kind
            .validate(&parsed.spec, &context)
            .map_err(|error| check_spec(|checker| checker.reject("", error)))?,
    };
    // A policy that is not stored could not make its routes fail closed.
    if !is_from_api_server || !super::EDGE_KINDS.contains(&kind.descriptor.name) {
        violations.extend(validated.violations);
    }
    if !is_from_api_server {
        violations.extend(validated.strict_violations);
    }
    violations.extend(check_size(&validated.spec));
    violations.is_empty().then_some(()).ok_or(violations)?;
    Ok(Admitted {
        labels: labels::compute(kind, key, &own_labels, Vec::new(), mode),
        spec: validated.spec.into(),
    })
}

/// Validates a resource name with the limits of Kubernetes, which apply to each of its two parts,
/// and sets the labels that hold them.
fn set_identity(
    kind: &Descriptor,
    stored: &str,
    labels: &mut Labels,
    checker: &mut FieldChecker<'_>,
) {
    labels.remove(common::NAMESPACE);
    let name = match (kind.namespaced, stored.rsplit_once('.')) {
        (false, _) => stored,
        (true, None) => {
            return checker.reject("name", "must be NAME.NAMESPACE, such as shop.default");
        }
        (true, Some((name, namespace))) => {
            if namespace.len() > MAX_NAMESPACE_BYTES || !is_subdomain(namespace) {
                let reason = "must be at most 63 lowercase letters, digits and '-', with a letter or digit at both ends";
                return checker.reject("namespace", reason);
            }
            labels.insert(common::NAMESPACE, namespace);
            name
        }
    };
    if name.len() > MAX_NAME_BYTES || !is_subdomain(name) {
        let reason = "must be at most 253 lowercase letters, digits, '-' and '.', with a letter or digit at both ends";
        return checker.reject("name", reason);
    }
    labels.insert(common::DISPLAY_NAME, name);
}

/// Returns the spec with its defaults.
fn apply_crd(parsed: &ParsedResource, existing: Option<&Resource>) -> Result<Value, Violations> {
    let kind = parsed.key.kind.as_str();
    let mut spec = json_kind::parse(&parsed.spec)?;
    let mut violations = crd::apply(kind, &mut spec);
    violations.extend(check_spec(|checker| {
        if kind == GatewayClass::DESCRIPTOR.name
            && let Some(Ok(stored)) = existing.map(|stored| GatewayClass::decode(&stored.spec))
            && spec["controllerName"] != stored.controller_name
        {
            let reason = "cannot be changed: delete the GatewayClass and create it again";
            checker.reject("controllerName", reason);
        }
        if kind == TLSSecret::DESCRIPTOR.name
            && spec.get("key").and_then(Value::as_str) == Some(MASK)
        {
            let reason = "is masked; read the key with `torii get tlssecret NAME -o yaml`";
            checker.reject("key", reason);
        }
        if kind == OpaqueSecret::DESCRIPTOR.name {
            for (key, value) in spec["data"].as_object().into_iter().flatten() {
                let reason = "is masked; read it with `torii get opaquesecret NAME -o yaml`";
                checker
                    .at_key("data", key)
                    .reject_if(value == MASK, "", reason);
            }
        }
    }));
    violations.is_empty().then_some(spec).ok_or(violations)
}
