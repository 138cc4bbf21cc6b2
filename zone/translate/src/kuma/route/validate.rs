//! Checks the matches of a MeshGatewayRoute. Routes that arrive over KDS have not passed Torii's
//! validation.

use torii_ir::header::validate_text;
use torii_proto::kuma::mesh::v1alpha1::HttpMethod;
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway_route::http_route::Match;
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway_route::http_route::r#match::header::MatchType as HeaderMatch;
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway_route::http_route::r#match::path::MatchType as PathType;

use crate::kuma::filter::FieldError;

/// Checks a match for values that Envoy would reject. Regular expressions were already checked when
/// the route was decoded.
pub(super) fn validate_match(criteria: &Match) -> Result<(), FieldError> {
    let invalid = |field: String, reason: &str| Err((field, reason.to_owned()));
    if let Some(path) = &criteria.path {
        match PathType::try_from(path.r#match) {
            Ok(PathType::Regex) if path.value.is_empty() => {
                return invalid(".value".to_owned(), "cannot be empty");
            }
            Ok(PathType::Exact | PathType::Prefix) if !path.value.starts_with('/') => {
                return invalid(".value".to_owned(), "must be an absolute path");
            }
            Ok(_) => {}
            Err(_) => return invalid(".path.match".to_owned(), "unknown match type"),
        }
    }
    if HttpMethod::try_from(criteria.method).is_err() {
        return invalid(".method".to_owned(), "unknown HTTP method");
    }
    for (k, header) in criteria.headers.iter().enumerate() {
        let field = format!(".headers[{k}]");
        let has_value = !header.value.is_empty();
        if header.name.is_empty() {
            return invalid(field + ".name", "cannot be empty");
        }
        if let Err(reason) = validate_text(&header.name) {
            return Err((field + ".name", reason));
        }
        match HeaderMatch::try_from(header.r#match) {
            Ok(HeaderMatch::Exact | HeaderMatch::Regex) if !has_value => {
                return invalid(field + ".value", "cannot be empty");
            }
            Ok(_) => {}
            Err(_) => return invalid(field + ".match", "unknown match type"),
        }
    }
    for (k, query) in criteria.query_parameters.iter().enumerate() {
        let field = format!(".query_parameters[{k}]");
        if query.name.is_empty() || query.name.len() > 1024 {
            return invalid(field + ".name", "must be 1 to 1024 bytes long");
        }
        if query.value.is_empty() {
            return invalid(field + ".value", "cannot be empty");
        }
        if !(0..=1).contains(&query.r#match) {
            return invalid(field + ".match", "unknown match type");
        }
    }
    Ok(())
}
