//! The edge policies that shape responses and routes, and do not restrict access.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::values::{check_length, is_token, size};
use super::{KeyRef, TargetReference};
use crate::json_kind::{GoDuration, IntOrString};
use crate::re2;
use crate::validation::FieldChecker;

/// Maximum size of an error page, in bytes. Each virtual host holds a copy.
pub const MAX_PAGE_BYTES: usize = 64 << 10;
/// Maximum size of a direct response, in bytes. Envoy rejects a route table with a larger one.
pub const MAX_RESPONSE_BYTES: usize = 4_096;

const YEAR_MILLIS: i64 = 365 * 86_400_000;

/// The body of a response. Set exactly one field.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct ResponseBody {
    /// The text itself.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub inline: Option<String>,
    /// An entry of a ConfigMap.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub config_map_ref: Option<KeyRef>,
}

impl ResponseBody {
    fn check(&self, limit: usize, checker: &mut FieldChecker<'_>) {
        checker.exactly_one(&[
            ("inline", self.inline.is_some()),
            ("configMapRef", self.config_map_ref.is_some()),
        ]);
        checker.reject_if_some(
            "inline",
            self.inline
                .as_ref()
                .and_then(|text| check_length(text, limit).err()),
        );
        checker.optional("configMapRef", self.config_map_ref.as_ref(), KeyRef::check);
    }
}

fn content_type(value: &str, checker: &mut FieldChecker<'_>) {
    checker.printable("", value);
    let media_type = value.split(';').next().unwrap_or_default().trim_end();
    let is_valid = media_type
        .split_once('/')
        .is_some_and(|(main, sub)| is_token(main) && is_token(sub));
    checker.reject_if(
        !is_valid || !value.is_ascii(),
        "",
        "must be a media type, such as text/html",
    );
}

/// Replaces error responses with pages, and turns maintenance mode on.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct ErrorPagePolicy {
    /// The gateways, listeners, routes or rules that the policy applies to. May be empty if rules name
    /// the policy in an `ExtensionRef` filter.
    pub target_refs: Vec<TargetReference>,
    /// The first page that fits a response replaces its body and headers.
    pub pages: Vec<ErrorPage>,
    /// If set, requests get 503, with that status's page. Write `maintenance: {}` for the defaults.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub maintenance: Option<Maintenance>,
}

/// The page of some statuses. Only clients whose `Accept` header names its content type get it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct ErrorPage {
    /// The statuses to replace, from 400 to 599. Required.
    pub statuses: Vec<u16>,
    /// `Gateway` (the default) replaces only the gateway's own responses, and `Any` also a backend's.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub from: Option<PageSource>,
    /// The media type of the page. Defaults to `text/html`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub content_type: Option<String>,
    /// The page, at most 64 KiB. Required.
    pub body: ResponseBody,
}

/// Whose responses a page replaces.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum PageSource {
    /// The gateway's.
    #[default]
    Gateway,
    /// Also those of backends.
    Any,
}

/// Maintenance mode.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct Maintenance {
    /// Sent as `Retry-After`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retry_after: Option<GoDuration>,
    /// The addresses or ranges whose requests are served as usual.
    #[serde(rename = "exceptSourceIPs")]
    pub except_source_ips: Vec<String>,
}

impl ErrorPagePolicy {
    pub(super) fn check(&self, checker: &mut FieldChecker<'_>) {
        checker.reject_if(
            self.pages.is_empty() && self.maintenance.is_none(),
            "",
            "must have pages or maintenance",
        );
        checker.reject_if(self.pages.len() > 8, "pages", "must have at most 8 entries");
        checker.each("pages", &self.pages, |page, checker| {
            checker.entries("statuses", &page.statuses, 1, |status, checker| {
                checker.range("", Some(*status), 400, 599)
            });
            checker.optional("contentType", page.content_type.as_deref(), content_type);
            page.body.check(MAX_PAGE_BYTES, &mut checker.at("body"));
        });
        checker.optional(
            "maintenance",
            self.maintenance.as_ref(),
            |maintenance, checker| {
                checker.duration_between(
                    "retryAfter",
                    maintenance.retry_after,
                    (1_000, YEAR_MILLIS),
                    "1s to one year",
                );
                checker.ranges("exceptSourceIPs", &maintenance.except_source_ips);
            },
        );
    }
}

/// Compresses responses. It replaces the gzip compression that a MeshGateway has by default.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct CompressionPolicy {
    /// The gateways, listeners, routes or rules that the policy applies to. May be empty if rules name
    /// the policy in an `ExtensionRef` filter.
    pub target_refs: Vec<TargetReference>,
    /// Of `br`, `gzip` and `zstd`, the preferred one first. An empty list turns compression off. `zstd`
    /// holds a streamed response back until it ends.
    pub encodings: Vec<Encoding>,
    /// Smaller responses are not compressed. Defaults to `1Ki`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub min_size: Option<IntOrString>,
    /// The media types to compress. Defaults to HTML, CSS, JavaScript, JSON, XML, plain text, WebAssembly,
    /// and the types that end in `+json` or `+xml`.
    pub content_types: Vec<String>,
}

/// A content encoding.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Encoding {
    /// Brotli.
    Br,
    /// gzip.
    Gzip,
    /// Zstandard.
    Zstd,
}

impl CompressionPolicy {
    pub(super) fn check(&self, checker: &mut FieldChecker<'_>) {
        checker.each(
            "encodings",
            self.encodings.iter().enumerate(),
            |(index, encoding), checker| {
                checker.reject_if(
                    self.encodings[..index].contains(encoding),
                    "",
                    "is listed twice",
                );
            },
        );
        checker.optional(
            "minSize",
            self.min_size.as_ref(),
            |limit, checker| match size(limit) {
                Ok(bytes) => checker.reject_if(bytes > 1 << 30, "", "must be at most 1Gi"),
                Err(cause) => checker.reject("", cause),
            },
        );
        checker.entries("contentTypes", &self.content_types, 0, |value, checker| {
            content_type(value, checker);
            checker.reject_if(
                value.contains([';', '*']),
                "",
                "must be one media type, without parameters or wildcards",
            );
        });
    }
}

/// Answers preflight requests and sets the CORS headers of responses, in place of the backend's. The
/// CORS filter of an HTTPRoute's rule wins.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct CORSPolicy {
    /// The gateways, listeners, routes or rules that the policy applies to. May be empty if rules name
    /// the policy in an `ExtensionRef` filter.
    pub target_refs: Vec<TargetReference>,
    /// Origins such as `https://app.example.com`, `https://*.example.com` or `*`. Required.
    pub allow_origins: Vec<String>,
    /// Whether requests may carry cookies. Cannot be combined with the origin `*`.
    pub allow_credentials: bool,
    /// Methods, or `*`.
    pub allow_methods: Vec<String>,
    /// Request headers, or `*`.
    pub allow_headers: Vec<String>,
    /// Response headers that scripts may read.
    pub expose_headers: Vec<String>,
    /// How long browsers may cache a preflight, in seconds. Defaults to 5.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_age: Option<u32>,
}

impl CORSPolicy {
    pub(super) fn check(&self, checker: &mut FieldChecker<'_>) {
        checker.entries("allowOrigins", &self.allow_origins, 1, |origin, checker| {
            let host = origin.strip_prefix("https://").or_else(|| origin.strip_prefix("http://"));
            let is_any = origin == "*" || host.is_some_and(|host| host.split(':').next() == Some("*"));
            let is_valid = host.map(|host| host.strip_prefix("*.").unwrap_or(host)).is_some_and(|host| {
                let is_allowed = |c: char| c.is_ascii_alphanumeric() || ".-:[]".contains(c);
                (1..=253).contains(&host.len()) && host.chars().all(is_allowed)
            });
            checker.reject_if(!is_any && !is_valid, "", "must be SCHEME://HOST[:PORT] without a path, or *");
            let reason = "would let every site read a user's responses: list the origins, or remove allowCredentials";
            checker.reject_if(is_any && self.allow_credentials, "", reason);
            checker.reject_if(is_any && origin != "*", "", "must be * to allow every origin");
        });
        let lists = [
            ("allowMethods", &self.allow_methods),
            ("allowHeaders", &self.allow_headers),
            ("exposeHeaders", &self.expose_headers),
        ];
        for (field, names) in lists {
            checker.entries(field, names, 0, |name, checker| {
                checker.reject_if(!is_token(name), "", "must be one name, or *")
            });
        }
    }
}

/// Sends each client to the same backend and endpoint, with a cookie. Its value is the endpoint's
/// address in Base64.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct SessionPersistencePolicy {
    /// The gateways, listeners, routes or rules that the policy applies to. May be empty if rules name
    /// the policy in an `ExtensionRef` filter.
    pub target_refs: Vec<TargetReference>,
    /// The start of the cookie's name. A hash of the backend follows. Defaults to `torii-session`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub session_name: Option<String>,
    /// How long a session lasts. By default, until the browser is closed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub absolute_timeout: Option<GoDuration>,
    /// The cookie's `SameSite` attribute: `Lax` (the default), `Strict` or `None`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub same_site: Option<SameSite>,
}

/// The `SameSite` attribute of a cookie.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum SameSite {
    /// Sent when the user follows a link from another site.
    #[default]
    Lax,
    /// Never sent from another site.
    Strict,
    /// Always sent. Browsers accept this only over HTTPS.
    None,
}

impl SessionPersistencePolicy {
    pub(super) fn check(&self, checker: &mut FieldChecker<'_>) {
        let is_invalid = self
            .session_name
            .as_ref()
            .is_some_and(|name| !is_token(name) || name.contains('%') || name.len() > 128);
        checker.reject_if(
            is_invalid,
            "sessionName",
            "must be a cookie name of at most 128 characters",
        );
        checker.duration_between(
            "absoluteTimeout",
            self.absolute_timeout,
            (1_000, YEAR_MILLIS),
            "1s to one year",
        );
    }
}

/// Changes what a rule does with a request. Set exactly one of `directResponse` and `pathRewrite`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct HTTPRouteFilter {
    /// The gateways, listeners, routes or rules that the policy applies to. May be empty if rules name
    /// the policy in an `ExtensionRef` filter.
    pub target_refs: Vec<TargetReference>,
    /// Answers at the gateway. The rule then needs no backend.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub direct_response: Option<DirectResponse>,
    /// Rewrites the path with a regular expression, in place of the rule's own path rewrite.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub path_rewrite: Option<RegexRewrite>,
}

/// A response of the gateway.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct DirectResponse {
    /// The status, from 200 to 599. Defaults to 200.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub status_code: Option<u16>,
    /// The media type of the body. Defaults to `text/plain`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub content_type: Option<String>,
    /// The body, at most 4,096 bytes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub body: Option<ResponseBody>,
}

/// A replacement in the path. The query is kept.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct RegexRewrite {
    /// An RE2 expression. Every match is replaced. Required.
    pub pattern: String,
    /// The replacement, in which `\1` to `\9` are the groups.
    pub substitution: String,
}

impl HTTPRouteFilter {
    pub(super) fn check(&self, checker: &mut FieldChecker<'_>) {
        checker.exactly_one(&[
            ("directResponse", self.direct_response.is_some()),
            ("pathRewrite", self.path_rewrite.is_some()),
        ]);
        checker.optional(
            "directResponse",
            self.direct_response.as_ref(),
            |response, checker| {
                checker.range("statusCode", response.status_code, 200, 599);
                checker.optional(
                    "contentType",
                    response.content_type.as_deref(),
                    content_type,
                );
                checker.optional("body", response.body.as_ref(), |body, checker| {
                    body.check(MAX_RESPONSE_BYTES, checker)
                });
            },
        );
        checker.optional(
            "pathRewrite",
            self.path_rewrite.as_ref(),
            |rewrite, checker| {
                checker.printable("pattern", &rewrite.pattern);
                match re2::check(&rewrite.pattern).and_then(|()| rewrite.regex()) {
                    Ok(regex) => checker.reject_if_some(
                        "substitution",
                        rewrite.check_substitution(regex.captures_len()).err(),
                    ),
                    Err(cause) => checker.reject("pattern", cause),
                }
            },
        );
    }
}

impl RegexRewrite {
    fn regex(&self) -> Result<regex::Regex, String> {
        regex::Regex::new(&self.pattern)
            .map_err(|_| "uses syntax that a rewrite does not support".to_owned())
    }

    /// RE2 leaves the path as it is if the replacement names a group that does not exist.
    fn check_substitution(&self, groups: usize) -> Result<(), String> {
        let text = &self.substitution;
        if text.len() > 1_024 || !text.bytes().all(|byte| byte.is_ascii_graphic()) {
            return Err(
                "must have at most 1024 printable ASCII characters, without spaces".to_owned(),
            );
        }
        let number = |rest: &str| rest.chars().next()?.to_digit(10);
        if text.split('$').skip(1).any(|rest| number(rest).is_some()) {
            return Err(r"refers to a group with $: write \1 instead of $1".to_owned());
        }
        let mut escapes = text.split('\\').skip(1);
        if !escapes.all(|rest| number(rest).is_some_and(|group| (group as usize) < groups)) {
            return Err(format!(
                "each backslash must name a group of the pattern, which has {}",
                groups - 1
            ));
        }
        Ok(())
    }

    /// Returns the rewritten path, as Envoy computes it. The rewrite must be valid.
    pub fn apply(&self, path: &str) -> String {
        let Ok(regex) = self.regex() else {
            return path.to_owned();
        };
        let escaped = self.substitution.replace('$', "$$");
        let mut parts = escaped.split('\\');
        let mut replacement = parts.next().unwrap_or_default().to_owned();
        for (group, rest) in parts.filter_map(|part| part.split_at_checked(1)) {
            replacement.extend(["${", group, "}", rest]);
        }
        regex.replace_all(path, replacement).into_owned()
    }
}
