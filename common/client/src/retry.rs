//! Decides whether a request can be retried.

use super::TransportError;

/// Outcome of one attempt, classified for retrying.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Attempt {
    /// The connection failed, so the request was not applied.
    NotSent,
    /// The connection was lost, so the request may have been applied.
    Interrupted,
    /// 503: the request was not applied and can be retried.
    Unavailable,
    /// 504: the node does not know whether the request was applied.
    Unknown,
    /// A final response.
    Completed,
}

impl Attempt {
    pub(super) fn from_status(status: u16) -> Self {
        match status {
            503 => Self::Unavailable,
            504 => Self::Unknown,
            _ => Self::Completed,
        }
    }

    pub(super) fn from_error(error: &TransportError) -> Self {
        match error {
            TransportError::NotSent(_) => Self::NotSent,
            TransportError::Interrupted(_) => Self::Interrupted,
            TransportError::TooLarge(_) => Self::Completed,
        }
    }

    /// Returns whether the request may be sent to another node.
    pub(super) fn can_retry(self, idempotent: bool) -> bool {
        match self {
            Self::NotSent | Self::Unavailable => true,
            Self::Interrupted | Self::Unknown => idempotent,
            Self::Completed => false,
        }
    }

    /// Returns whether another round over all nodes may succeed, because a node is up but has no
    /// leader yet.
    pub(super) fn is_transient(self) -> bool {
        matches!(self, Self::Unavailable | Self::Unknown | Self::Interrupted)
    }

    /// Returns whether the request may have been applied despite the failure.
    pub(super) fn may_have_applied(self) -> bool {
        matches!(self, Self::Interrupted | Self::Unknown)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn possibly_applied_request_is_retried_only_if_idempotent() {
        for attempt in [Attempt::Interrupted, Attempt::Unknown] {
            assert!(attempt.can_retry(true));
            assert!(!attempt.can_retry(false));
            assert!(attempt.may_have_applied());
        }
    }

    #[test]
    fn unapplied_request_is_always_retried() {
        for attempt in [Attempt::NotSent, Attempt::Unavailable] {
            assert!(attempt.can_retry(false));
            assert!(!attempt.may_have_applied());
        }
    }

    #[test]
    fn election_is_transient_but_connection_failure_is_not() {
        assert!(!Attempt::NotSent.is_transient());
        assert!(Attempt::Unavailable.is_transient());
    }

    #[test]
    fn other_statuses_are_not_retried() {
        for status in [200, 400, 401, 404, 409, 500] {
            assert!(!Attempt::from_status(status).can_retry(true), "{status}");
        }
    }
}
