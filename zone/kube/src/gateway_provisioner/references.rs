//! Reads the GatewayParameters that a Gateway or a GatewayClass references.
//!
//! They are not read from a cache, which would never sync if their CRD is missing. Each function
//! fails if a request does, and otherwise returns the parameters or why they cannot be used.

use k8s_openapi::api::core::v1::ConfigMap;
use kube::{Api, Resource as _, ResourceExt as _};
use torii_resource::gateway_api::{Gateway, ObjectRef};

use super::parameters::{GatewayParameters, ReferencedParameters};
use crate::cluster::{ApiError, Guarded, NamespacedName};
use crate::gateway_api::GatewayDefinition;
use crate::gateway_instance::InstanceContext;

const GATEWAY_FIELD: &str = "spec.infrastructure.parametersRef";
const CLASS_FIELD: &str = "spec.parametersRef";
/// Marks the ConfigMaps that hold the parameters of a class, so that only those are watched. Unlike
/// a custom resource, a ConfigMap can be part of the Helm release that installs the CRDs.
pub(super) const CONFIG_MAP_LABEL: &str = "torii.io/gateway-parameters";

#[derive(Debug, thiserror::Error)]
enum ConfigMapError {
    #[error("not found. Create it, or remove the reference")]
    NotFound,
    #[error("metadata.labels: {CONFIG_MAP_LABEL} is missing. Add it with any value")]
    NoLabel,
    #[error("data.spec: {0}. Set it to the spec of a GatewayParameters object in JSON")]
    Invalid(#[from] serde_path_to_error::Error<serde_json::Error>),
}

fn is_config_map(reference: &ObjectRef) -> bool {
    reference.group.is_empty() && reference.kind.as_deref() == Some("ConfigMap")
}

fn parse_config_map(config_map: Option<ConfigMap>) -> Result<GatewayParameters, ConfigMapError> {
    let config_map = config_map.ok_or(ConfigMapError::NotFound)?;
    if !config_map.labels().contains_key(CONFIG_MAP_LABEL) {
        return Err(ConfigMapError::NoLabel);
    }
    let data = config_map.data.unwrap_or_default();
    let mut json = serde_json::Deserializer::from_str(data.get("spec").map_or("", String::as_str));
    Ok(GatewayParameters {
        metadata: config_map.metadata,
        spec: serde_path_to_error::deserialize(&mut json)?,
    })
}

/// Returns the name of the GatewayParameters in the Gateway's namespace that it references, if any.
///
/// # Errors
/// Returns a message if the reference is to another kind.
pub(super) fn referenced_name(gateway: &Gateway) -> Result<Option<&str>, String> {
    let infrastructure = gateway.infrastructure.as_ref();
    let reference =
        infrastructure.and_then(|infrastructure| infrastructure.parameters_ref.as_ref());
    let name = reference.map(|reference| checked_name(GATEWAY_FIELD, reference));
    name.transpose()
}

/// Returns the GatewayParameters or ConfigMap that a class references.
///
/// # Errors
/// Returns a message if the reference is to another kind or has no namespace.
pub(super) fn class_target(reference: &ObjectRef) -> Result<NamespacedName, String> {
    let name: &str = if is_config_map(reference) {
        &reference.name
    } else {
        checked_name(CLASS_FIELD, reference)?
    };
    let namespace = reference.namespace.clone().ok_or_else(|| {
        format!("{CLASS_FIELD}.namespace: is missing. Set it to the namespace of GatewayParameters {name}")
    })?;
    Ok((namespace, name.to_owned()))
}

fn checked_name<'a>(field: &str, reference: &'a ObjectRef) -> Result<&'a str, String> {
    let group = GatewayParameters::group(&());
    let kind = GatewayParameters::kind(&());
    let found = reference.kind.as_deref().unwrap_or_default();
    if reference.group != group || found != kind {
        return Err(format!(
            "{field}: kind {found} of group {:?} is not supported. Use kind {kind} of group {group}",
            reference.group
        ));
    }
    Ok(&reference.name)
}

/// Reads the parameters of a Gateway in `namespace`, and those of its class.
pub(super) async fn read_for_gateway(
    context: &InstanceContext,
    namespace: &str,
    definition: &GatewayDefinition,
) -> Result<Result<ReferencedParameters, String>, ApiError> {
    let class = match &definition.class_reference {
        Some(reference) => Box::pin(read_for_class(context, reference)).await?,
        None => Ok(GatewayParameters::default()),
    };
    let class_name = &definition.spec.gateway_class_name;
    let class = class.map_err(|message| format!("GatewayClass {class_name}: {message}"));
    let of_gateway = match referenced_name(&definition.spec) {
        Ok(Some(name)) => Box::pin(read(context, GATEWAY_FIELD, namespace, name))
            .await?
            .map(Some),
        other => other.map(|_| None),
    };
    Ok(class.and_then(|class| {
        Ok(ReferencedParameters {
            class,
            own: of_gateway?,
        })
    }))
}

/// Reads and validates the parameters of a class.
pub(super) async fn read_for_class(
    context: &InstanceContext,
    reference: &ObjectRef,
) -> Result<Result<GatewayParameters, String>, ApiError> {
    let (namespace, name) = match class_target(reference) {
        Ok(target) => target,
        Err(message) => return Ok(Err(message)),
    };
    if let Some(refusal) = context.scope.refusal(&namespace) {
        return Ok(Err(format!("{CLASS_FIELD}: {refusal}")));
    }
    let kind = reference.kind.as_deref().unwrap_or_default();
    let parameters = if is_config_map(reference) {
        let api = Api::<ConfigMap>::namespaced(context.client.clone(), &namespace);
        parse_config_map(api.get_opt(&name).await?)
            .map_err(|error| format!("{CLASS_FIELD}: {kind} {namespace}/{name}: {error}"))
    } else {
        read(context, CLASS_FIELD, &namespace, &name).await?
    };
    Ok(parameters.and_then(|parameters| {
        let checked = parameters.clone().settings();
        checked.map_err(|error| format!("{kind} {namespace}/{name}: {error}"))?;
        Ok(parameters)
    }))
}

async fn read(
    context: &InstanceContext,
    field: &str,
    namespace: &str,
    name: &str,
) -> Result<Result<GatewayParameters, String>, ApiError> {
    let api = Api::<Guarded<GatewayParameters>>::namespaced(context.client.clone(), namespace);
    Ok(match api.get(name).await.map_err(ApiError::from) {
        Ok(Guarded(parsed)) => parsed.map_err(|error| format!("GatewayParameters {name}: {error}")),
        Err(error) if error.is_not_found() => Err(format!(
            "{field}: GatewayParameters {name} not found in namespace {namespace}. Create it, or remove the reference"
        )),
        Err(error) => return Err(error),
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn labeled_config_map_holds_class_parameters() {
        let parse = |label: &str, spec: &str| {
            let object =
                json!({ "metadata": { "labels": { label: "" } }, "data": { "spec": spec } });
            parse_config_map(serde_json::from_value(object).unwrap())
        };
        let parameters = parse(CONFIG_MAP_LABEL, r#"{"replicas": 2}"#).unwrap();
        assert_eq!(parameters.settings().unwrap().spec.replicas, Some(2));
        let error = parse(CONFIG_MAP_LABEL, r#"{"replicas": "two"}"#).unwrap_err();
        assert!(error.to_string().contains("replicas"), "{error}");
        assert!(matches!(parse("app", "{}"), Err(ConfigMapError::NoLabel)));
    }
}
