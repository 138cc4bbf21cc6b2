//! Separates a decoded resource from its decoding error.

/// Splits an optional result into the value and the error.
pub(super) fn split_result<T, E>(decoded: Option<Result<T, E>>) -> (Option<T>, Result<(), E>) {
    match decoded {
        None => (None, Ok(())),
        Some(Ok(value)) => (Some(value), Ok(())),
        Some(Err(error)) => (None, Err(error)),
    }
}
