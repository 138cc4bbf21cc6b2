//! The filters that limit the rate and the size of requests.

use torii_ir::edge::{LimitKey, SharedRateLimit};
use torii_ir::name::AGENT_CLUSTER;
use torii_ir::{Duration, HttpPolicies};
use torii_proto::envoy::config::core::v3::substitution_format_string::Format;
use torii_proto::envoy::config::core::v3::{ApiVersion, SubstitutionFormatString};
use torii_proto::envoy::config::ratelimit::v3::RateLimitServiceConfig;
use torii_proto::envoy::config::route::v3::RateLimit as Descriptor;
use torii_proto::envoy::config::route::v3::rate_limit::Action;
use torii_proto::envoy::config::route::v3::rate_limit::action::{
    ActionSpecifier, GenericKey, RemoteAddress, RequestHeaders,
};
use torii_proto::envoy::extensions::filters::common::set_filter_state::v3::FilterStateValue;
use torii_proto::envoy::extensions::filters::common::set_filter_state::v3::filter_state_value::{
    Key, Value,
};
use torii_proto::envoy::extensions::filters::http::body_size_limit::v3::BodySizeLimit;
use torii_proto::envoy::extensions::filters::http::ratelimit::v3::RateLimit;
use torii_proto::envoy::extensions::filters::http::ratelimit::v3::rate_limit::XRateLimitHeadersRfcVersion;
use torii_proto::envoy::extensions::filters::http::set_filter_state::v3::Config as SetFilterState;
use torii_proto::envoy::extensions::matching::common_inputs::network::v3::FilterStateInput;
use torii_proto::envoy::google::protobuf::{Any, UInt64Value};
use torii_proto::envoy::r#type::v3::{HttpStatus, StatusCode};
use torii_proto::envoy::xds::r#type::matcher::v3::matcher::matcher_list::predicate::MatchType;
use torii_proto::envoy::xds::r#type::matcher::v3::string_matcher::MatchPattern;

use super::authentication::{CLAIMS_KEY, CLAIMS_NAMESPACE};
use super::{SlotFilter, access, composite};
use crate::wire;

/// Time for the zone's answer. With Envoy's default of 20 ms, a busy zone would limit nothing.
const TIMEOUT: Duration = Duration::from_millis(250);
/// The filter state with the claims of the verified token as JSON, or `-` without one.
const CLAIMS_STATE: &str = "torii.claims";

/// Before authentication, so that it also limits the guessing of credentials.
pub(super) const RATE_LIMIT: SlotFilter =
    composite::filter("rate-limit", true, |policies| rate_limit(policies, false));

pub(super) const IDENTITY_RATE_LIMIT: SlotFilter =
    composite::filter("identity-rate-limit", true, |policies| {
        rate_limit(policies, true)
    });

pub(super) const BODY_LIMIT: SlotFilter = composite::filter("body-limit", true, |policies| {
    let limit = BodySizeLimit {
        max_request_bytes: Some(UInt64Value {
            value: policies.body_limit.as_ref()?.value,
        }),
    };
    // The filter would count all messages of a WebSocket as one body.
    let is =
        |name, value: &str| composite::request_header(name, MatchPattern::Exact(value.to_owned()));
    let is_websocket = composite::join(
        MatchType::AndMatcher,
        vec![is("upgrade", "websocket"), is(":method", "GET")],
    );
    Some(composite::unless(is_websocket, &limit))
});

fn rate_limit(policies: &HttpPolicies, is_by_identity: bool) -> Option<Any> {
    let limits: Vec<_> = policies
        .shared_rate_limits
        .iter()
        .filter(|limit| limit.is_by_identity() == is_by_identity)
        .collect();
    limits.first()?;
    let has_claim = limits
        .iter()
        .flat_map(|limit| &limit.key)
        .any(|part| matches!(part, LimitKey::Claim(_)));
    let filter = RateLimit {
        domain: "torii".to_owned(),
        timeout: Some(wire::duration(TIMEOUT)),
        failure_mode_deny: limits.iter().any(|limit| limit.fails_closed),
        status_on_error: Some(HttpStatus {
            code: StatusCode::ServiceUnavailable as i32,
        }),
        // Otherwise gRPC calls would get UNAVAILABLE, which clients retry immediately.
        rate_limited_as_resource_exhausted: true,
        rate_limit_service: Some(RateLimitServiceConfig {
            grpc_service: Some(access::grpc_service(AGENT_CLUSTER, TIMEOUT)),
            transport_api_version: ApiVersion::V3 as i32,
        }),
        enable_x_ratelimit_headers: XRateLimitHeadersRfcVersion::DraftVersion03 as i32,
        enable_retry_after_header: true,
        disable_x_envoy_ratelimited_header: true,
        rate_limits: limits
            .into_iter()
            .map(|limit| descriptor(limit, policies))
            .collect(),
        ..RateLimit::default()
    };
    if !has_claim {
        return Some(composite::always(&filter));
    }
    Some(composite::always_all(vec![
        wire::extension("claims", &serialize_claims()),
        wire::extension("limit", &filter),
    ]))
}

/// Envoy's action for metadata reads only strings, so the agent gets all claims and selects one.
fn serialize_claims() -> SetFilterState {
    let text = format!("%DYNAMIC_METADATA({CLAIMS_NAMESPACE}:{CLAIMS_KEY})%");
    SetFilterState {
        on_request_headers: vec![FilterStateValue {
            key: Some(Key::ObjectKey(CLAIMS_STATE.to_owned())),
            factory_key: "envoy.string".to_owned(),
            value: Some(Value::FormatString(SubstitutionFormatString {
                format: wire::inline(&text).map(Format::TextFormatSource),
                ..SubstitutionFormatString::default()
            })),
            ..FilterStateValue::default()
        }],
        ..SetFilterState::default()
    }
}

/// Returns how many parts of `key` a request must have. One method admits it, so it has either claims or
/// one name of a client.
fn expected_parts(key: &[LimitKey], policies: &HttpPolicies) -> usize {
    let Some(check) = &policies.authentication else {
        return key.len();
    };
    let mut has_client = false;
    let mut others = 0;
    for part in key {
        match part {
            LimitKey::Identity(name) if check.client_headers.contains(name) => has_client = true,
            LimitKey::Claim(_) => {}
            LimitKey::ClientAddress | LimitKey::Header(_) | LimitKey::Identity(_) => others += 1,
        }
    }
    if has_client { others + 1 } else { key.len() }
}

/// A missing value only shortens the descriptor. Otherwise Envoy would not count the request.
fn descriptor(limit: &SharedRateLimit, policies: &HttpPolicies) -> Descriptor {
    let settings = ActionSpecifier::GenericKey(GenericKey {
        descriptor_key: SharedRateLimit::DESCRIPTOR_KEY.to_owned(),
        descriptor_value: limit.descriptor(),
        ..GenericKey::default()
    });
    let key = limit
        .key
        .iter()
        .enumerate()
        .map(|(index, part)| match part {
            LimitKey::ClientAddress => ActionSpecifier::RemoteAddress(RemoteAddress::default()),
            LimitKey::Header(name) | LimitKey::Identity(name) => {
                ActionSpecifier::RequestHeaders(RequestHeaders {
                    header_name: name.clone(),
                    descriptor_key: index.to_string(),
                    skip_if_absent: true,
                })
            }
            LimitKey::Claim(claim) => {
                let mut name = SharedRateLimit::CLAIM_PREFIX.to_owned();
                for segment in claim {
                    name.push('/');
                    name.push_str(&segment.replace('~', "~0").replace('/', "~1"));
                }
                let claims = FilterStateInput {
                    key: CLAIMS_STATE.to_owned(),
                    ..FilterStateInput::default()
                };
                ActionSpecifier::Extension(wire::extension(&name, &claims))
            }
        });
    let parts = ActionSpecifier::GenericKey(GenericKey {
        descriptor_key: SharedRateLimit::PARTS_KEY.to_owned(),
        descriptor_value: expected_parts(&limit.key, policies).to_string(),
        ..GenericKey::default()
    });
    let actions = [settings, parts]
        .into_iter()
        .chain(key)
        .map(|action| Action {
            action_specifier: Some(action),
        });
    Descriptor {
        actions: actions.collect(),
        ..Descriptor::default()
    }
}
