//! The filters that check credentials.

mod alternatives;
mod scripts;

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::sync::Arc;

use prost::Message as _;

use torii_ir::edge::{
    ApiKeys, Authentication, AuthenticationMethod, HiddenCredential, ID_TOKEN_HEADER,
    JwtValidation, KeyLocation, Login, Passwords,
};
use torii_ir::name::AGENT_CLUSTER;
use torii_ir::{Duration, HttpPolicies, ValueMatch};
use torii_proto::envoy::config::core::v3::{GrpcService, HeaderValue, TypedExtensionConfig};
use torii_proto::envoy::config::route::v3::route_match::PathSpecifier;
use torii_proto::envoy::config::route::v3::{HeaderMatcher, RouteMatch};
use torii_proto::envoy::extensions::filters::http::api_key_auth::v3::{
    ApiKeyAuth, Credential, Forwarding, KeySource,
};
use torii_proto::envoy::extensions::filters::http::ext_authz::v3::ExtAuthz;
use torii_proto::envoy::extensions::filters::http::ext_authz::v3::ext_authz::Services;
use torii_proto::envoy::extensions::filters::http::jwt_authn::v3::jwt_claim_to_header::PathSegment;
use torii_proto::envoy::extensions::filters::http::jwt_authn::v3::jwt_provider::{
    JwksSourceSpecifier, NormalizePayload,
};
use torii_proto::envoy::extensions::filters::http::jwt_authn::v3::jwt_requirement::RequiresType;
use torii_proto::envoy::extensions::filters::http::jwt_authn::v3::requirement_rule::RequirementType;
use torii_proto::envoy::extensions::filters::http::jwt_authn::v3::{
    JwtAuthentication, JwtCacheConfig, JwtClaimToHeader, JwtHeader, JwtProvider, JwtRequirement,
    JwtRequirementOrList, RequirementRule,
};
use torii_proto::envoy::extensions::filters::http::oauth2::v3::cookie_config::SameSite;
use torii_proto::envoy::extensions::filters::http::oauth2::v3::o_auth2_config::AuthType;
use torii_proto::envoy::extensions::filters::http::oauth2::v3::o_auth2_credentials::{
    CookieNames, TokenFormation,
};
use torii_proto::envoy::extensions::filters::http::oauth2::v3::{
    CookieConfig, CookieConfigs, OAuth2, OAuth2Config, OAuth2Credentials, OAuth2PerRoute,
    OAuth2TokenForwarding, PostLogoutRedirectUri, post_logout_redirect_uri,
};
use torii_proto::envoy::google::protobuf::{Any, BoolValue};
use torii_proto::envoy::r#type::matcher::v3::PathMatcher;
use torii_proto::envoy::r#type::matcher::v3::path_matcher::Rule as PathRule;
use torii_proto::envoy::xds::r#type::matcher::v3::Matcher;
use torii_proto::envoy::xds::r#type::matcher::v3::matcher::OnMatch;
use torii_proto::envoy::xds::r#type::matcher::v3::matcher::matcher_list::predicate::MatchType;
use torii_proto::envoy::xds::r#type::matcher::v3::string_matcher::MatchPattern;

use super::{FILTER_PREFIX, SlotFilter, access, composite, responses, shared};
use crate::resource::XdsResource;
use crate::tls::context::sds_secret_config;
use crate::wire::tag;
use crate::wire::view::{self, Node};
use crate::{route_match, wire};

pub(super) use alternatives::selection;

/// The dynamic metadata in which the claims of a verified token are.
pub(super) const CLAIMS_NAMESPACE: &str = "envoy.filters.http.jwt_authn";
pub(super) const CLAIMS_KEY: &str = "claims";

/// The headers in which the selection passes on the name of the method and its credential.
const METHOD_HEADER: &str = "x-torii-method";
const CREDENTIAL_HEADER: &str = "x-torii-credential";
/// The ends of all spellings of `Bearer `. Envoy searches the header for its case-sensitive "prefix".
const BEARER_ENDINGS: [&str; 2] = ["r ", "R "];

/// Field number of `OAuth2Config.token_cookie_chunking`, which is newer than the published descriptors.
const COOKIE_CHUNKING_FIELD: u32 = 34;
/// Time for the provider's token endpoint, and for the agent to check a password.
const TIMEOUT: Duration = Duration::from_millis(10_000);
/// Users per metadata entry. Envoy limits an entry to 16 KiB, and a user has at most 317 bytes.
const USERS_PER_ENTRY: usize = 50;

/// Starts and finishes logins, and puts the session's ID token into a header for [`CREDENTIALS`].
pub(super) const LOGIN: SlotFilter = SlotFilter {
    name: "login",
    restricts: true,
    idle: || wire::any(&OAuth2::default()),
    config: |policies| {
        let policy = policies.authentication.as_ref()?;
        Some(login(policy.login()?, alternatives::without_login(policy)))
    },
    // Envoy rejects a route without a complete configuration, so every request passes through the host's.
    off: |inherited| {
        let any_request =
            route_match::header_matcher(":method", &ValueMatch::Regex(".*".to_owned()));
        Some(login(inherited.login()?, vec![any_request]))
    },
};

pub(super) const CREDENTIALS: SlotFilter = composite::filter("authentication", true, |policies| {
    Some(composite::unconditional(check(
        policies.authentication.as_ref()?,
    )))
});

/// Removes the credentials of policies that a route does not have, and the cookies of all logins.
pub(super) const HIDDEN_CREDENTIALS: SlotFilter = SlotFilter {
    // What a host removes is removed on all its routes.
    off: |_| None,
    ..composite::filter("hidden-credentials", false, |policies| {
        match &policies.hidden_credentials[..] {
            [] => None,
            [HiddenCredential::LoginCookies] => Some(hide_login_cookies()),
            all => Some(composite::always_all(vec![scripts::hide(all)])),
        }
    })
};

/// Returns `policies` with the cookie key of the virtual host `domain` in their login.
pub(super) fn on_host<'a>(policies: &'a HttpPolicies, domain: &str) -> Cow<'a, HttpPolicies> {
    let mut policies = Cow::Borrowed(policies);
    if policies.login().is_some()
        && let Some(authentication) = &mut policies.to_mut().authentication
    {
        for method in &mut Arc::make_mut(authentication).methods {
            if let AuthenticationMethod::Oidc(login) = method {
                login.cookie_key = login.cookie_key_of(domain);
            }
        }
    }
    policies
}

/// Returns a configuration of [`HIDDEN_CREDENTIALS`] that runs its script only for requests with such cookies.
pub(super) fn hide_login_cookies() -> Any {
    let has_cookie =
        composite::request_header("cookie", MatchPattern::Contains("torii-".to_owned()));
    let script = composite::execute_all(vec![scripts::hide(&[])]);
    composite::per_route(composite::first_match([(has_cookie, script)]))
}

/// Returns the action that runs the filter of a policy.
pub(super) fn check(policy: &Authentication) -> OnMatch {
    match &policy.methods[..] {
        [only @ AuthenticationMethod::Jwt(_)] if !policy.selects => {
            require_bearer(composite::execute_all(filters(only, false)))
        }
        [only] if !policy.selects => composite::execute_all(filters(only, false)),
        _ => alternatives::check(policy),
    }
}

/// Refuses the other schemes that [`BEARER_ENDINGS`] would match, and leaves all else to `verification`.
fn require_bearer(verification: OnMatch) -> OnMatch {
    let header = |pattern| composite::request_header("authorization", pattern);
    let has_ending = header(MatchPattern::Contains(BEARER_ENDINGS[0].to_owned()));
    let is_bearer = header(MatchPattern::Prefix("bearer ".to_owned()));
    let is_other = composite::join(
        MatchType::AndMatcher,
        vec![composite::not(is_bearer), has_ending],
    );
    shared::nested(Matcher {
        on_no_match: Some(verification.into()),
        ..composite::first_match([(is_other, composite::execute(&responses::abort(401)))])
    })
}

/// Returns the filters that verify the credential of a method, where the selection or the client put it.
fn filters(method: &AuthenticationMethod, is_selected: bool) -> Vec<TypedExtensionConfig> {
    let filter = match method {
        AuthenticationMethod::Jwt(token) if is_selected => {
            wire::extension("filter", &jwt(token, CREDENTIAL_HEADER, &[""]))
        }
        AuthenticationMethod::Jwt(token) => {
            wire::extension("filter", &jwt(token, "authorization", &BEARER_ENDINGS))
        }
        AuthenticationMethod::Oidc(login) => {
            let id_token = jwt(&login.id_token, ID_TOKEN_HEADER, &[""]);
            return vec![
                scripts::session(login),
                wire::extension("filter", &id_token),
            ];
        }
        AuthenticationMethod::ApiKey(keys) if is_selected => {
            let location = KeyLocation::Header(CREDENTIAL_HEADER.to_owned());
            wire::extension("filter", &api_keys(keys, &[location]))
        }
        AuthenticationMethod::ApiKey(keys) => {
            wire::extension("filter", &api_keys(keys, &keys.locations))
        }
        AuthenticationMethod::Basic(passwords) => wire::extension("filter", &basic(passwords)),
        AuthenticationMethod::Addresses(_) => return Vec::new(),
    };
    vec![filter]
}

/// Returns the names of the secrets (SDS) that the logins of a route table need.
pub fn login_secrets(table: &XdsResource) -> BTreeSet<String> {
    let mut secrets = BTreeSet::new();
    view::visit_filter_configs(Node::Table, &table.body, &mut |name, config| {
        if name.strip_prefix(FILTER_PREFIX.as_bytes()) == Some(LOGIN.name.as_bytes())
            && let Ok(login) = OAuth2PerRoute::decode(view::value(config, tag::any::VALUE))
            && let Some(credentials) = login.config.and_then(|config| config.credentials)
        {
            secrets.extend(credentials.token_secret.map(|secret| secret.name));
            if let Some(TokenFormation::HmacSecret(secret)) = credentials.token_formation {
                secrets.insert(secret.name);
            }
        }
    });
    secrets
}

fn jwt(token: &JwtValidation, header: &str, prefixes: &[&str]) -> JwtAuthentication {
    let from_headers = prefixes.iter().map(|prefix| JwtHeader {
        name: header.to_owned(),
        value_prefix: (*prefix).to_owned(),
    });
    // `claim_name` would split a name such as https://example.com/roles at its dot.
    let claim_to_headers = token.claim_headers.iter().map(|mapping| JwtClaimToHeader {
        header_name: mapping.header.clone(),
        claim_path: mapping
            .claim
            .iter()
            .map(|key| PathSegment { key: key.clone() })
            .collect(),
        ..JwtClaimToHeader::default()
    });
    let providers = token.providers.iter().enumerate().map(|(index, provider)| {
        let provider = JwtProvider {
            issuer: provider.issuer.clone(),
            audiences: provider.audiences.clone(),
            require_expiration: true,
            jwks_source_specifier: wire::inline(provider.keys.expose())
                .map(JwksSourceSpecifier::LocalJwks),
            forward: !token.removes_token,
            from_headers: from_headers.clone().collect(),
            payload_in_metadata: CLAIMS_KEY.to_owned(),
            normalize_payload_in_metadata: Some(NormalizePayload {
                space_delimited_claims: vec!["scope".to_owned()],
            }),
            // New keys replace the filter and its cache.
            jwt_cache_config: Some(JwtCacheConfig {
                jwt_cache_size: 1_000,
                ..JwtCacheConfig::default()
            }),
            claim_to_headers: claim_to_headers.clone().collect(),
            ..JwtProvider::default()
        };
        (index.to_string(), provider)
    });
    let requirement = |requires| JwtRequirement {
        requires_type: Some(requires),
    };
    let named = |index: usize| requirement(RequiresType::ProviderName(index.to_string()));
    let requires = match token.providers.len() {
        1 => named(0),
        count => requirement(RequiresType::RequiresAny(JwtRequirementOrList {
            requirements: (0..count).map(named).collect(),
        })),
    };
    JwtAuthentication {
        providers: providers.collect(),
        rules: vec![RequirementRule {
            // The empty prefix also covers a request whose target is not a path.
            r#match: Some(RouteMatch {
                path_specifier: Some(PathSpecifier::Prefix(String::new())),
                ..RouteMatch::default()
            }),
            requirement_type: Some(RequirementType::Requires(requires)),
        }],
        ..JwtAuthentication::default()
    }
}

fn api_keys(keys: &ApiKeys, locations: &[KeyLocation]) -> ApiKeyAuth {
    let credentials = keys.clients.iter().map(|(client, key)| Credential {
        key: key.expose().to_owned(),
        client: client.clone(),
    });
    let sources = locations.iter().cloned().map(|location| match location {
        KeyLocation::Header(header) => KeySource {
            header,
            ..KeySource::default()
        },
        KeyLocation::Query(query) => KeySource {
            query,
            ..KeySource::default()
        },
        KeyLocation::Cookie(cookie) => KeySource {
            cookie,
            ..KeySource::default()
        },
    });
    ApiKeyAuth {
        credentials: credentials.collect(),
        key_sources: sources.collect(),
        forwarding: Some(Forwarding {
            header: keys.client_header.clone(),
            hide_credentials: true,
        }),
    }
}

/// Envoy's own filter takes only unsalted hashes, so the agent checks the password. Each request
/// carries the users, which therefore change together with their route.
fn basic(passwords: &Passwords) -> ExtAuthz {
    let entry = |key: &str, value: &str| HeaderValue {
        key: key.to_owned(),
        // A user's name must not be taken for a format operator.
        value: value.replace('%', "%%"),
        ..HeaderValue::default()
    };
    let users: Vec<_> = passwords
        .users
        .iter()
        .map(|(user, hash)| format!("{user}:{}", hash.expose()))
        .collect();
    let users = users
        .chunks(USERS_PER_ENTRY)
        .zip(0..)
        .map(|(users, index)| {
            let key = format!("{}{index}", Passwords::USERS_METADATA);
            entry(&key, &users.join(" "))
        });
    let settings = [
        entry(Passwords::REALM_METADATA, &passwords.realm),
        entry(Passwords::USER_HEADER_METADATA, &passwords.user_header),
    ];
    let service = GrpcService {
        initial_metadata: users.chain(settings).collect(),
        ..access::grpc_service(AGENT_CLUSTER, TIMEOUT)
    };
    ExtAuthz {
        allowed_headers: access::header_names(["authorization"]),
        ..access::checked_by(Services::GrpcService(service))
    }
}

fn login(login: &Login, pass_through_matcher: Vec<HeaderMatcher>) -> Any {
    let path = |path: &str| PathMatcher {
        rule: route_match::string_matcher(&ValueMatch::Exact(path.to_owned())).map(PathRule::Path),
    };
    let cookie = |name: &str| format!("{}-{name}", login.cookie_prefix);
    let lax = || {
        Some(CookieConfig {
            same_site: SameSite::Lax as i32,
            ..CookieConfig::default()
        })
    };
    // Each redirect leaves two cookies, so a page's background requests would lock the browser out.
    let is_not_navigation = HeaderMatcher {
        invert_match: true,
        treat_missing_header_as_empty: true,
        ..route_match::header_matcher("sec-fetch-mode", &ValueMatch::Exact("navigate".to_owned()))
    };
    let auth_type = if login.needs_basic_auth {
        AuthType::BasicAuth
    } else {
        AuthType::UrlEncodedBody
    };
    // By default Envoy sends the host's root, which providers refuse unless it is registered.
    let after_logout = match &login.post_logout_url {
        Some(url) => post_logout_redirect_uri::Config::Uri(url.replace('%', "%%")),
        None => post_logout_redirect_uri::Config::Disabled(true),
    };
    let mut config = OAuth2Config {
        token_endpoint: Some(access::http_uri(
            &login.token_endpoint,
            &login.token_cluster,
            TIMEOUT,
        )),
        authorization_endpoint: login.authorization_endpoint.clone(),
        end_session_endpoint: login.end_session_endpoint.clone().unwrap_or_default(),
        post_logout_redirect_uri: login.end_session_endpoint.is_some().then_some(
            PostLogoutRedirectUri {
                config: Some(after_logout),
            },
        ),
        credentials: Some(OAuth2Credentials {
            client_id: login.client_id.clone(),
            token_secret: Some(sds_secret_config(&login.client_secret)),
            token_formation: Some(TokenFormation::HmacSecret(sds_secret_config(
                &login.cookie_key,
            ))),
            cookie_names: Some(CookieNames {
                bearer_token: cookie("access"),
                oauth_hmac: cookie("hmac"),
                oauth_expires: cookie("expires"),
                id_token: cookie("id"),
                refresh_token: cookie("refresh"),
                oauth_nonce: cookie("nonce"),
                code_verifier: cookie("verifier"),
            }),
            ..OAuth2Credentials::default()
        }),
        redirect_uri: format!(
            "%REQ(X-FORWARDED-PROTO)%://%REQ(:AUTHORITY)%{}",
            login.callback_path
        ),
        redirect_path_matcher: Some(path(&login.callback_path)),
        signout_path: Some(path(&login.logout_path)),
        forward_bearer_token: login.forwards_access_token,
        preserve_authorization_header: !login.forwards_access_token,
        forward_id_token: Some(OAuth2TokenForwarding {
            header: ID_TOKEN_HEADER.to_owned(),
        }),
        auth_scopes: login.scopes.clone(),
        auth_type: auth_type as i32,
        use_refresh_token: Some(BoolValue {
            value: login.refreshes,
        }),
        // For providers that omit `expires_in`, which is optional.
        default_expires_in: wire::millis(300_000),
        deny_redirect_matcher: vec![is_not_navigation],
        pass_through_matcher,
        cookie_configs: Some(CookieConfigs {
            bearer_token_cookie_config: lax(),
            oauth_hmac_cookie_config: lax(),
            oauth_expires_cookie_config: lax(),
            id_token_cookie_config: lax(),
            refresh_token_cookie_config: lax(),
            oauth_nonce_cookie_config: lax(),
            code_verifier_cookie_config: lax(),
        }),
        ..OAuth2Config::default()
    }
    .encode_to_vec();
    // Browsers drop a cookie above 4 kB, which many ID tokens exceed.
    wire::append(&mut config, COOKIE_CHUNKING_FIELD, &[]);
    let mut per_route = wire::any(&OAuth2PerRoute::default());
    wire::append(&mut per_route.value, tag::oauth2_per_route::CONFIG, &config);
    per_route
}
