//! Lets a client proxy treat a sidecar's failure to connect to its application like a connection
//! failure of its own.
//!
//! The sidecar accepts the request and responds with 503, which the application could have sent
//! after processing it. The sidecar therefore marks its own response with a header. The client
//! retries such a request, whatever its method, and counts the failure against the endpoint.
//!
//! Every route removes the header from the responses that it forwards. Otherwise an application
//! that relays a response from another service would have its own requests repeated.

use torii_proto::envoy::config::accesslog::v3::access_log_filter::FilterSpecifier;
use torii_proto::envoy::config::accesslog::v3::{AccessLogFilter, ResponseFlagFilter};
use torii_proto::envoy::config::common::matcher::v3::match_predicate::Rule;
use torii_proto::envoy::config::common::matcher::v3::{HttpHeadersMatch, MatchPredicate};
use torii_proto::envoy::config::core::v3::header_value_option::HeaderAppendAction;
use torii_proto::envoy::config::route::v3::HeaderMatcher;
use torii_proto::envoy::config::route::v3::header_matcher::HeaderMatchSpecifier;
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::{
    LocalReplyConfig, ResponseMapper,
};
use torii_proto::envoy::extensions::upstreams::http::v3::http_protocol_options::OutlierDetection;

use crate::header;

/// The response header that says that the application did not receive the request.
pub const HEADER: &str = "x-torii-unsent";

/// Envoy's response flag for a failure to connect upstream.
const CONNECTION_FAILURE_FLAG: &str = "UF";

/// Returns the setting that adds the header at a sidecar. Envoy applies it after the route's header
/// changes.
pub fn local_reply() -> LocalReplyConfig {
    let flags = ResponseFlagFilter {
        flags: vec![CONNECTION_FAILURE_FLAG.to_owned()],
    };
    let overwrite = HeaderAppendAction::OverwriteIfExistsOrAdd;
    LocalReplyConfig {
        mappers: vec![ResponseMapper {
            filter: Some(AccessLogFilter {
                filter_specifier: Some(FilterSpecifier::ResponseFlagFilter(flags)),
            }),
            headers_to_add: vec![header::option(HEADER, "true", overwrite)],
            ..ResponseMapper::default()
        }],
        ..LocalReplyConfig::default()
    }
}

/// Returns a matcher for responses with the header.
pub(crate) fn matcher() -> HeaderMatcher {
    HeaderMatcher {
        name: HEADER.to_owned(),
        header_match_specifier: Some(HeaderMatchSpecifier::PresentMatch(true)),
        ..HeaderMatcher::default()
    }
}

/// Returns the setting with which outlier detection counts responses with the header as 5xx, and all
/// others as successes.
pub(crate) fn outlier_errors() -> OutlierDetection {
    let headers = HttpHeadersMatch {
        headers: vec![matcher()],
    };
    OutlierDetection {
        error_matcher: Some(MatchPredicate {
            rule: Some(Rule::HttpResponseHeadersMatch(headers)),
        }),
    }
}
