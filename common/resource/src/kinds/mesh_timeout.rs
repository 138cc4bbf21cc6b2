//! MeshTimeout: timeouts of connections, requests and streams (targetref §4.1).

use schemars::JsonSchema;
use serde::Deserialize;

use crate::json_kind::{GoDuration, JsonKind};
use crate::kind::{AdmissionContext, Descriptor, SyncFlags};
use crate::targetref::validate::{NOT_BY_SPIFFE_ID, TargetRules, route_targets};
use crate::targetref::{RuleItem, TargetItem, TargetKind, TargetRef, TargetRefKind};
use crate::validation::{FieldChecker, check_spec};
use crate::violation::Violations;

/// The MeshTimeout kind.
#[derive(Debug)]
pub struct MeshTimeout;

/// Timeouts of connections, requests and streams. In `to`, an omitted field has the value of a
/// Timeout, or else its default.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct MeshTimeoutSpec {
    /// The proxies to configure. Defaults to the whole mesh.
    pub target_ref: Option<TargetRef>,
    /// Timeouts of outbound traffic, by destination.
    pub to: Vec<TargetItem<MeshTimeoutConf>>,
    /// Timeouts of inbound traffic. Deprecated: use `rules`.
    pub from: Vec<TargetItem<MeshTimeoutConf>>,
    /// Timeouts of inbound traffic.
    pub rules: Vec<RuleItem<MeshTimeoutConf>>,
}

/// Timeouts. `0s` disables all except `connectionTimeout`.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct MeshTimeoutConf {
    /// Time to establish an upstream connection. Defaults to 2s, and to 10s from a sidecar to its
    /// application.
    pub connection_timeout: Option<GoDuration>,
    /// Time after which a connection without data or active requests is closed. Defaults to 1h. In
    /// `rules`, defaults to 2h on a sidecar, and to 16m for the HTTP clients of a gateway.
    pub idle_timeout: Option<GoDuration>,
    /// Timeouts of HTTP and gRPC traffic.
    pub http: Option<MeshTimeoutHttp>,
}

/// Timeouts of HTTP and gRPC traffic.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct MeshTimeoutHttp {
    /// Time from the end of a request to the end of its response, including retries. Defaults to
    /// 15s in `to`, except on a Gateway, and is unlimited in `rules`.
    /// On a gateway's listener, the time to receive a
    /// request.
    pub request_timeout: Option<GoDuration>,
    /// Time that a request may go without data. Defaults to 30m. In `rules`, defaults to 1h on a
    /// sidecar, and to 5s on a gateway until the request has a route.
    pub stream_idle_timeout: Option<GoDuration>,
    /// Maximum duration of an upstream request. Unlimited by default.
    pub max_stream_duration: Option<GoDuration>,
    /// Time after which an upstream connection gets no new requests. Defaults to 30s between
    /// proxies with mTLS, and is otherwise unlimited.
    pub max_connection_duration: Option<GoDuration>,
    /// Time from the first byte of a request to the end of its headers. Defaults to 10s on a
    /// gateway, and is unlimited on a sidecar.
    pub request_headers_timeout: Option<GoDuration>,
}

impl JsonKind for MeshTimeout {
    type Spec = MeshTimeoutSpec;

    const SYSTEM_NAMESPACE_ONLY: bool = false;
    const DESCRIPTOR: Descriptor =
        Descriptor::json("MeshTimeout", "meshtimeouts", &["mt"], SyncFlags::BOTH);

    fn validate(spec: &Self::Spec, _context: &AdmissionContext<'_>) -> Violations {
        check_spec(|checker| {
            let is_inbound = !spec.from.is_empty() || !spec.rules.is_empty();
            let rules = TargetRules::LISTENERS_OR_ROUTES.inbound(is_inbound);
            let top = checker.top_level(spec.target_ref.as_ref(), rules);
            checker.directions(
                !spec.rules.is_empty(),
                !spec.to.is_empty() || !spec.from.is_empty(),
            );
            let check =
                |conf: &MeshTimeoutConf, checker: &mut FieldChecker<'_>| conf.check(top, checker);
            if matches!(top, TargetKind::MeshGateway | TargetKind::MeshHTTPRoute) {
                checker.reject_if(!spec.from.is_empty(), "from", "must not be defined");
            } else {
                checker.items("from", &spec.from, &[TargetKind::Mesh], check);
            }
            checker.items("to", &spec.to, route_targets(top), check);
            checker.rules(&spec.rules, |rule, checker| {
                if rule.matches_spiffe_id() {
                    rule.default.reject_fields_without_identity(checker);
                }
                check(&rule.default, checker);
            });
        })
    }

    fn warnings(spec: &Self::Spec) -> Violations {
        check_spec(|checker| {
            checker.deprecated_from(!spec.from.is_empty());
            checker.deprecated_target(spec.target_ref.as_ref());
        })
    }
}

impl TargetRefKind for MeshTimeout {
    type Conf = MeshTimeoutConf;

    const GATEWAY_TARGET_SYSTEM_ONLY: bool = true;
    const LISTENER_FIELDS: &'static [&'static str] = Self::ROUTE_FIELDS;
    const ROUTE_FIELDS: &'static [&'static str] =
        &["http.requestTimeout", "http.streamIdleTimeout"];

    fn check_producer(_: &Self::Spec, _: &str) -> Violations {
        Violations::new()
    }
}

impl MeshTimeoutConf {
    fn check(&self, top: TargetKind, checker: &mut FieldChecker<'_>) {
        checker.reject_if(
            *self == Self::default(),
            "",
            "at least one timeout should be configured",
        );
        if top == TargetKind::MeshHTTPRoute {
            let reason = "can't be specified when top-level TargetRef is referencing MeshHTTPRoute";
            self.reject_connection_fields(reason, checker);
        }
        checker.positive_duration("connectionTimeout", self.connection_timeout);
        checker.non_negative_duration("idleTimeout", self.idle_timeout);
        let Some(http) = &self.http else {
            return;
        };
        let mut checker = checker.at("http");
        let fields = [
            ("requestTimeout", http.request_timeout),
            ("streamIdleTimeout", http.stream_idle_timeout),
            ("maxStreamDuration", http.max_stream_duration),
            ("maxConnectionDuration", http.max_connection_duration),
        ];
        // Kuma does not count `requestHeadersTimeout`.
        let is_empty = fields.iter().all(|(_, value)| value.is_none());
        checker.reject_if(
            is_empty,
            "",
            "at least one timeout in this section should be configured",
        );
        for (field, value) in fields {
            checker.non_negative_duration(field, value);
        }
        checker.non_negative_duration("requestHeadersTimeout", http.request_headers_timeout);
    }

    /// Rejects the fields that cannot depend on the client's identity.
    fn reject_fields_without_identity(&self, checker: &mut FieldChecker<'_>) {
        self.reject_connection_fields(NOT_BY_SPIFFE_ID, checker);
        if let Some(http) = &self.http {
            let is_set = http.request_headers_timeout.is_some();
            checker.reject_if(is_set, "http.requestHeadersTimeout", NOT_BY_SPIFFE_ID);
        }
    }

    /// Rejects the fields that configure a cluster, which cannot depend on the request.
    fn reject_connection_fields(&self, reason: &str, checker: &mut FieldChecker<'_>) {
        let http = self.http.clone().unwrap_or_default();
        for (field, value) in [
            ("connectionTimeout", self.connection_timeout),
            ("idleTimeout", self.idle_timeout),
            ("http.maxStreamDuration", http.max_stream_duration),
            ("http.maxConnectionDuration", http.max_connection_duration),
        ] {
            checker.reject_if(value.is_some(), field, reason);
        }
    }
}

#[cfg(test)]
mod tests;
