//! Typed access to `google.protobuf.Struct` values, such as plugin configuration. A missing field
//! yields the default, and a field of another type is an error.

use prost_types::Struct;
use prost_types::value::Kind;

fn field<'a>(object: Option<&'a Struct>, key: &str) -> Option<&'a Kind> {
    object?
        .fields
        .get(key)?
        .kind
        .as_ref()
        .filter(|kind| !matches!(kind, Kind::NullValue(_)))
}

/// Returns a string field, or an empty string if it is absent.
///
/// # Errors
/// Fails if the value is not a string.
pub fn get_str<'a>(object: Option<&'a Struct>, key: &str) -> Result<&'a str, String> {
    match field(object, key) {
        None => Ok(""),
        Some(Kind::StringValue(text)) => Ok(text),
        Some(_) => Err(format!("{key}: must be a string")),
    }
}

/// Returns a boolean field, if present.
///
/// # Errors
/// Fails if the value is not a boolean.
pub fn get_bool(object: Option<&Struct>, key: &str) -> Result<Option<bool>, String> {
    match field(object, key) {
        None => Ok(None),
        Some(Kind::BoolValue(value)) => Ok(Some(*value)),
        Some(_) => Err(format!("{key}: must be true or false")),
    }
}

/// Returns an unsigned 32-bit integer field, which may be quoted, or 0 if it is absent.
///
/// # Errors
/// Fails if the value is not an integer in range.
pub fn get_u32(object: Option<&Struct>, key: &str) -> Result<u32, String> {
    let value = match field(object, key) {
        None => return Ok(0),
        Some(Kind::NumberValue(value))
            if value.fract() == 0.0 && (0.0..=f64::from(u32::MAX)).contains(value) =>
        {
            #[expect(
                clippy::cast_possible_truncation,
                clippy::cast_sign_loss,
                reason = "checked to be an integer in range"
            )]
            Some(*value as u32)
        }
        Some(Kind::StringValue(text)) => text.parse().ok(),
        Some(_) => None,
    };
    value.ok_or_else(|| format!("{key}: must be a whole number from 0 to {}", u32::MAX))
}

/// Returns an object field, if present.
///
/// # Errors
/// Fails if the value is not an object.
pub fn get_object<'a>(object: Option<&'a Struct>, key: &str) -> Result<Option<&'a Struct>, String> {
    match field(object, key) {
        None => Ok(None),
        Some(Kind::StructValue(value)) => Ok(Some(value)),
        Some(_) => Err(format!("{key}: must be an object")),
    }
}

/// Returns a list of objects, or an empty list if the field is absent.
///
/// # Errors
/// Fails if the value is not a list of objects.
pub fn get_objects<'a>(object: Option<&'a Struct>, key: &str) -> Result<Vec<&'a Struct>, String> {
    match field(object, key) {
        None => Ok(Vec::new()),
        Some(Kind::ListValue(list)) => list
            .values
            .iter()
            .map(|value| match &value.kind {
                Some(Kind::StructValue(value)) => Ok(value),
                _ => Err(format!("{key}: must be a list of objects")),
            })
            .collect(),
        Some(_) => Err(format!("{key}: must be a list of objects")),
    }
}
