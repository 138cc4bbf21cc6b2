//! The filters that shape responses: error pages, maintenance mode, compression, CORS and sessions.

use torii_ir::edge::{Compression, Encoding, ErrorPage, ErrorPages, SessionPersistence};
use torii_ir::{self as ir, ValueMatch, format};
use torii_proto::envoy::config::core::v3::header_value_option::HeaderAppendAction;
use torii_proto::envoy::config::core::v3::HeaderValueOption;
use torii_proto::envoy::config::route::v3::CookieMatcher;
use torii_proto::envoy::config::route::v3::weighted_cluster::ClusterWeight;
use torii_proto::envoy::extensions::compression::brotli::compressor::v3::Brotli;
use torii_proto::envoy::extensions::compression::gzip::compressor::v3::Gzip;
use torii_proto::envoy::extensions::compression::zstd::compressor::v3::Zstd;
use torii_proto::envoy::extensions::filters::http::compressor::v3::Compressor;
use torii_proto::envoy::extensions::filters::http::compressor::v3::compressor::{CommonDirectionConfig, ResponseDirectionConfig};
use torii_proto::envoy::extensions::filters::http::cors::v3::{Cors, CorsPolicy};
use torii_proto::envoy::extensions::filters::http::custom_response::v3::CustomResponse;
use torii_proto::envoy::extensions::filters::http::fault::v3::fault_abort::ErrorType;
use torii_proto::envoy::extensions::filters::http::fault::v3::{FaultAbort, HttpFault};
use torii_proto::envoy::extensions::filters::http::header_to_metadata::v3::Config as HeaderToMetadata;
use torii_proto::envoy::extensions::filters::http::header_to_metadata::v3::config::{KeyValuePair, Rule as HeaderRule};
use torii_proto::envoy::extensions::filters::http::stateful_session::v3::stateful_session_per_route::Override;
use torii_proto::envoy::extensions::filters::http::stateful_session::v3::{StatefulSession, StatefulSessionPerRoute};
use torii_proto::envoy::extensions::http::custom_response::local_response_policy::v3::LocalResponsePolicy;
use torii_proto::envoy::extensions::http::custom_response::local_response_policy::v3::local_response_policy::ResponseCodeDetailsAction;
use torii_proto::envoy::extensions::http::stateful_session::cookie::v3::CookieBasedSessionState;
use torii_proto::envoy::extensions::matching::common_inputs::network::v3::SourceIpInput;
use torii_proto::envoy::extensions::matching::input_matchers::ip::v3::Ip;
use torii_proto::envoy::google::protobuf::BoolValue;
use torii_proto::envoy::r#type::http::v3::{Cookie, CookieAttribute};
use torii_proto::envoy::r#type::matcher::v3::{HttpResponseLocalReplyMatchInput, HttpResponseStatusCodeMatchInput};
use torii_proto::envoy::r#type::v3::FractionalPercent;
use torii_proto::envoy::xds::r#type::matcher::v3::matcher::OnMatch;
use torii_proto::envoy::xds::r#type::matcher::v3::matcher::matcher_list::Predicate;
use torii_proto::envoy::xds::r#type::matcher::v3::matcher::matcher_list::predicate::MatchType;
use torii_proto::envoy::xds::r#type::matcher::v3::string_matcher::MatchPattern;

use super::{FILTER_PREFIX, SlotFilter, composite};
use crate::resource::XdsResourceVersion;
use crate::{header, route_match, wire};

/// The media types that are compressed by default. Server-sent events are not among them.
const COMPRESSED_TYPES: [&str; 4] = [
    "(?i)text/(html|plain|css|xml|(x-)?javascript|ecmascript|js|jscript|x-js)",
    "(?i)application/((x-)?javascript|ecmascript|(x-)?json|xml|wasm)",
    r"(?i)application/grpc-web(\+proto)?",
    r"(?i).+\+(json|xml)",
];
const MAINTENANCE_STATUS: u16 = 503;
const MAINTENANCE_BODY: &str = "The service is temporarily unavailable.\n";

/// The headers that a page keeps, each with the statuses that rely on it.
const KEPT_HEADERS: [(&str, &[u16]); 9] = [
    ("www-authenticate", &[400, 401, 403]),
    ("allow", &[405]),
    ("proxy-authenticate", &[407]),
    ("accept-encoding", &[415]),
    ("content-range", &[416]),
    ("retry-after", &[413, 429, 503]),
    ("x-ratelimit-limit", &[429]),
    ("x-ratelimit-remaining", &[429]),
    ("x-ratelimit-reset", &[429]),
];
/// The dynamic metadata that holds them, because a page cannot read the response that it replaces.
const KEPT_NAMESPACE: &str = "torii.kept";

/// In a composite, because Envoy's own per-route form adds a route's pages to those of its host.
pub(super) const ERROR_PAGES: SlotFilter = composite::filter("error-pages", false, |policies| {
    Some(composite::unconditional(error_pages(
        policies.error_pages.as_ref()?,
    )))
});

pub(super) const MAINTENANCE: SlotFilter = composite::filter("maintenance", false, |policies| {
    let maintenance = policies.error_pages.as_ref()?.maintenance.as_ref()?;
    let fault = abort(MAINTENANCE_STATUS);
    if maintenance.except.is_empty() {
        return Some(composite::always(&fault));
    }
    let ranges = Ip {
        cidr_ranges: wire::cidr_ranges(&maintenance.except),
        stat_prefix: "maintenance".to_owned(),
    };
    Some(composite::unless(
        composite::custom(&SourceIpInput::default(), &ranges),
        &fault,
    ))
});

/// Builds a filter that answers every request with `status`.
pub(crate) fn abort(status: u16) -> HttpFault {
    let abort = FaultAbort {
        error_type: Some(ErrorType::HttpStatus(status.into())),
        percentage: Some(FractionalPercent {
            numerator: 100,
            ..FractionalPercent::default()
        }),
        ..FaultAbort::default()
    };
    HttpFault {
        abort: Some(abort),
        ..HttpFault::default()
    }
}

/// Only the route of a challenge has no rules on a host that has some, and they do it no harm.
pub(super) const CORS: SlotFilter = SlotFilter {
    name: "cors",
    restricts: false,
    idle: || wire::any(&Cors::default()),
    config: |policies| Some(wire::any(&cors(policies.cors.as_ref()?))),
    off: |_| None,
};

pub(super) const SESSION: SlotFilter = SlotFilter {
    name: "session",
    restricts: false,
    idle: || wire::any(&StatefulSession::default()),
    config: |policies| {
        let settings = policies.session_persistence.as_ref()?;
        Some(wire::any(&session(settings, &settings.cookie)))
    },
    off: |_| None,
};

/// Describes the filter for the encoding with the index `N`.
pub(super) const fn compressor<const N: usize>(name: &'static str) -> SlotFilter {
    composite::filter(name, false, |policies| {
        let settings = policies.compression.as_ref()?;
        Some(composite::always(&compression(
            settings,
            *settings.encodings.get(N)?,
            N == 0,
        )))
    })
}

fn compression(settings: &Compression, encoding: Encoding, is_preferred: bool) -> Compressor {
    let mut types: Vec<_> = settings
        .content_types
        .iter()
        .map(|name| ValueMatch::Exact(name.to_ascii_lowercase()))
        .collect();
    if types.is_empty() {
        types.extend(COMPRESSED_TYPES.map(|pattern| ValueMatch::Regex(pattern.to_owned())));
    }
    Compressor {
        compressor_library: Some(match encoding {
            Encoding::Br => wire::extension("br", &Brotli::default()),
            Encoding::Gzip => wire::extension("gzip", &Gzip::default()),
            Encoding::Zstd => wire::extension("zstd", &Zstd::default()),
        }),
        // Otherwise the client's order decides, and browsers list gzip first.
        choose_first: is_preferred,
        response_direction_config: Some(ResponseDirectionConfig {
            common_config: Some(CommonDirectionConfig {
                min_content_length: wire::uint32(settings.min_bytes),
                content_type_matcher: types
                    .iter()
                    .filter_map(route_match::string_matcher)
                    .collect(),
                ..CommonDirectionConfig::default()
            }),
            weaken_etag_on_compress: true,
            // Content-Range refers to the uncompressed bytes.
            uncompressible_response_codes: vec![206],
            ..ResponseDirectionConfig::default()
        }),
        ..Compressor::default()
    }
}

/// A page replaces most headers of the response, so only the clients that ask for its type get it.
pub(super) fn error_pages(policy: &ErrorPages) -> OnMatch {
    let retry_after = policy
        .maintenance
        .as_ref()
        .and_then(|maintenance| maintenance.retry_after);
    let mut cases = Vec::new();
    if policy.maintenance.is_some() {
        let pages = policy
            .pages
            .iter()
            .filter(|page| page.statuses.contains(&MAINTENANCE_STATUS));
        let in_maintenance = || vec![has_status(MAINTENANCE_STATUS), is_from_gateway()];
        for page in pages {
            cases.push((
                [in_maintenance(), vec![accepts(page)]].concat(),
                respond(&page.content_type, &page.body, retry_after, &[]),
            ));
        }
        cases.push((
            in_maintenance(),
            respond("text/plain", MAINTENANCE_BODY, retry_after, &[]),
        ));
    }
    for page in &policy.pages {
        let statuses = composite::join(
            MatchType::OrMatcher,
            page.statuses.iter().copied().map(has_status).collect(),
        );
        let conditions = [statuses, accepts(page)]
            .into_iter()
            .chain((!page.replaces_backends).then(is_from_gateway));
        cases.push((
            conditions.collect(),
            respond(&page.content_type, &page.body, None, &page.statuses),
        ));
    }
    let cases = cases
        .into_iter()
        .map(|(conditions, page)| (composite::join(MatchType::AndMatcher, conditions), page));
    let pages = CustomResponse {
        custom_response_matcher: Some(composite::first_match(cases)),
    };
    let statuses: Vec<u16> = policy
        .pages
        .iter()
        .flat_map(|page| &page.statuses)
        .copied()
        .collect();
    let saved = HeaderToMetadata {
        response_rules: kept_headers(&statuses).map(save_header).collect(),
        ..HeaderToMetadata::default()
    };
    if saved.response_rules.is_empty() {
        return composite::execute(&pages);
    }
    // A response passes the filters in reverse order.
    composite::execute_all(vec![
        wire::extension("pages", &pages),
        wire::extension("headers", &saved),
    ])
}

fn kept_headers(statuses: &[u16]) -> impl Iterator<Item = &'static str> {
    KEPT_HEADERS
        .into_iter()
        .filter(move |(_, users)| users.iter().any(|status| statuses.contains(status)))
        .map(|(name, _)| name)
}

fn save_header(name: &str) -> HeaderRule {
    HeaderRule {
        header: name.to_owned(),
        on_header_present: Some(KeyValuePair {
            metadata_namespace: KEPT_NAMESPACE.to_owned(),
            key: name.to_owned(),
            ..KeyValuePair::default()
        }),
        ..HeaderRule::default()
    }
}

fn has_status(status: u16) -> Predicate {
    composite::text(
        &HttpResponseStatusCodeMatchInput::default(),
        MatchPattern::Exact(status.to_string()),
    )
}

fn is_from_gateway() -> Predicate {
    composite::text(
        &HttpResponseLocalReplyMatchInput::default(),
        MatchPattern::Exact("true".to_owned()),
    )
}

fn accepts(page: &ErrorPage) -> Predicate {
    let media_type = page
        .content_type
        .split(';')
        .next()
        .unwrap_or_default()
        .trim();
    composite::request_header("accept", MatchPattern::Contains(media_type.to_owned()))
}

/// Builds a page that keeps the headers of `statuses`.
fn respond(content_type: &str, body: &str, retry_after: Option<u64>, statuses: &[u16]) -> OnMatch {
    let set = |name, value: &str| {
        header::option(
            name,
            &format::escape_literal(value),
            HeaderAppendAction::OverwriteIfExistsOrAdd,
        )
    };
    let retry_after = retry_after.map(|seconds| set("retry-after", &seconds.to_string()));
    // Envoy leaves out a header whose value is empty.
    let kept = kept_headers(statuses).map(|name| {
        let value = format!("%DYNAMIC_METADATA({KEPT_NAMESPACE}:{name})%");
        header::option(name, &value, HeaderAppendAction::OverwriteIfExistsOrAdd)
    });
    composite::action(&LocalResponsePolicy {
        body: if body.is_empty() {
            None
        } else {
            wire::inline(body)
        },
        response_headers_to_add: [set("content-type", content_type)]
            .into_iter()
            .chain(retry_after)
            .chain(kept)
            .collect(),
        // The counters tell a backend's error from the gateway's by the details.
        response_code_details_action: Some(ResponseCodeDetailsAction::PreserveResponseCodeDetails(
            true,
        )),
        ..LocalResponsePolicy::default()
    })
}

/// Builds the per-route configuration. For `*`, Envoy responds with the origin, method or headers of
/// the request, which browsers also accept with credentials.
fn cors(rules: &ir::CorsRules) -> CorsPolicy {
    let origins = rules.origins.iter();
    CorsPolicy {
        allow_origin_string_match: origins.filter_map(route_match::string_matcher).collect(),
        allow_methods: rules.methods.join(", "),
        allow_headers: rules.headers.join(", "),
        expose_headers: rules.exposed_headers.join(", "),
        max_age: rules.max_age.to_string(),
        allow_credentials: Some(BoolValue {
            value: rules.credentials,
        }),
        // Otherwise the backend could allow an origin that the route does not.
        forward_not_matching_preflights: Some(BoolValue { value: false }),
        ..CorsPolicy::default()
    }
}

/// Not strict, so that a client whose endpoint is gone gets another.
fn session(session: &SessionPersistence, cookie_name: &str) -> StatefulSessionPerRoute {
    let attribute = |name: &str, value: &str| CookieAttribute {
        name: name.to_owned(),
        value: value.to_owned(),
    };
    let secure = session.is_secure.then(|| attribute("Secure", ""));
    let cookie = Cookie {
        name: cookie_name.to_owned(),
        ttl: session.lifetime.map(wire::duration),
        path: "/".to_owned(),
        attributes: [attribute("SameSite", session.same_site)]
            .into_iter()
            .chain(secure)
            .collect(),
    };
    // Envoy finds this extension by its name.
    let state = wire::extension(
        "envoy.http.stateful_session.cookie",
        &CookieBasedSessionState {
            cookie: Some(cookie),
        },
    );
    StatefulSessionPerRoute {
        r#override: Some(Override::StatefulSession(StatefulSession {
            session_state: Some(state),
            ..StatefulSession::default()
        })),
    }
}

/// Makes one backend of a split keep its endpoint in the cookie `name`. Returns the match for the
/// requests that have this cookie.
pub(crate) fn set_endpoint_cookie(
    settings: &SessionPersistence,
    name: &str,
    cluster: &mut ClusterWeight,
) -> CookieMatcher {
    cluster.typed_per_filter_config.insert(
        format!("{FILTER_PREFIX}{}", SESSION.name),
        wire::any(&session(settings, name)),
    );
    CookieMatcher {
        name: name.to_owned(),
        string_match: route_match::string_matcher(&ValueMatch::Regex(".+".to_owned())),
        invert_match: false,
    }
}

/// Returns the header with which one of several weighted backends claims a client, and the match for
/// the requests that come back with it. Envoy draws the backend before it looks at the session.
pub(crate) fn backend_cookie(
    session: &SessionPersistence,
    backend: &ir::Backend,
) -> (HeaderValueOption, CookieMatcher) {
    let name = format!("{}-backend", session.cookie);
    let value = XdsResourceVersion::from_body(backend.target.cluster().as_bytes()).to_string();
    let max_age = session.lifetime.map_or_else(String::new, |time| {
        format!("; Max-Age={}", time.seconds_and_nanos().0)
    });
    let secure = if session.is_secure { "; Secure" } else { "" };
    let cookie = format!(
        "{name}={value}; Path=/; HttpOnly; SameSite={}{max_age}{secure}",
        session.same_site
    );
    let matcher = CookieMatcher {
        name,
        string_match: route_match::string_matcher(&ValueMatch::Exact(value)),
        invert_match: false,
    };
    (
        header::option(
            "set-cookie",
            &cookie,
            HeaderAppendAction::AppendIfExistsOrAdd,
        ),
        matcher,
    )
}
