//! Retry settings beyond conditions, attempts and exponential backoff.

use std::collections::BTreeMap;

use serde::Serialize;

use crate::{Duration, HeaderMatch, is_default};

/// The less common settings of a [`Retry`](crate::Retry).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct RetryOptions {
    /// Further conditions for the [idempotent methods](crate::Retry::IDEMPOTENT_METHODS).
    #[serde(skip_serializing_if = "is_default")]
    pub idempotent_retry_on: Vec<String>,
    /// If not empty, a request is retried only if it matches one of these or has one of the listed
    /// methods.
    #[serde(skip_serializing_if = "is_default")]
    pub request_headers: Vec<HeaderMatch>,
    /// A response that matches one of these is retried.
    #[serde(skip_serializing_if = "is_default")]
    pub response_headers: Vec<HeaderMatch>,
    /// Replaces the backoff if the response says when to retry.
    #[serde(skip_serializing_if = "is_default")]
    pub rate_limited_back_off: Option<RateLimitedBackOff>,
    /// `None` avoids the endpoints that the request has already tried.
    #[serde(skip_serializing_if = "is_default")]
    pub host_selection: Option<HostSelection>,
    /// How often an endpoint is selected again if it is to be avoided. `None` selects Torii's
    /// default.
    #[serde(skip_serializing_if = "is_default")]
    pub host_selection_attempts: Option<u32>,
}

/// A delay that the response specifies.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct RateLimitedBackOff {
    /// Tried in order. Never empty.
    pub reset_headers: Vec<ResetHeader>,
    /// Longer delays are ignored. Never zero. `None` means 300 s.
    pub max: Option<Duration>,
}

/// A response header that says when to retry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ResetHeader {
    /// Not empty.
    pub name: String,
    /// Whether the value is a Unix time instead of a number of seconds.
    pub is_timestamp: bool,
}

/// The endpoints that a retry avoids.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct HostSelection {
    /// Whether it avoids those that the request has already tried.
    pub omit_previous: bool,
    /// It avoids those that have all tags of one of these sets.
    pub omit_tags: Vec<BTreeMap<String, String>>,
    /// If set, it moves to the next priority after this many attempts, at least 1.
    pub attempts_per_priority: Option<u32>,
}
