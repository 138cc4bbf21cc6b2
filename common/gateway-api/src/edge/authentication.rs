//! Resolves the credentials and keys of an AuthenticationPolicy.

use std::sync::Arc;

use torii_ir::edge::{self as ir, AuthenticationMethod};
use torii_ir::name::{LOGIN_SECRET_PREFIX, POLICY_PREFIX};
use torii_ir::{Secret, SecretContent, SecretName, SecretString};
use torii_resource::edge::{self as spec, IssuerMetadata, IssuerRequest, credentials, values};
use torii_resource::gateway_api::status::{ApiCondition, KEYS_CURRENT};

use super::compile::{PolicyReader, invalid, ranges};
use super::{LoginNeeds, ResolvedAuthentication};
use crate::reference::{ApiFailure, resolved_refs};

/// Separates the key of the cookies from any other key that is derived from a client secret.
const COOKIE_KEY_CONTEXT: &str = "torii 2026-12 cookies of an OpenID Connect login";

impl PolicyReader<'_, '_> {
    /// Returns `None` for `none`. Fails only if no method can be enforced.
    pub(super) fn authentication(
        &mut self,
        spec: &spec::AuthenticationPolicy,
    ) -> Result<Option<ResolvedAuthentication>, ApiFailure> {
        let mut check = ir::Authentication {
            source: self.source.clone(),
            methods: Vec::new(),
            unenforced: Vec::new(),
            selects: spec.selects_credential(),
            has_claims: false,
            client_headers: Vec::new(),
        };
        let mut login = None;
        let mut failures = Vec::new();
        for (index, method) in spec.methods().iter().enumerate() {
            check.has_claims |= method.jwt.is_some() || method.oidc.is_some();
            check
                .client_headers
                .extend(method.api_key.iter().map(client_header));
            check
                .client_headers
                .extend(method.basic.iter().map(user_header));
            let name = method.name();
            let at = if spec.any_of.is_empty() {
                name.to_owned()
            } else {
                format!("anyOf[{index}].{name}")
            };
            match self.method(&at, method) {
                Ok((resolved, needs)) => {
                    check.methods.push(resolved);
                    login = login.or(needs);
                }
                Err(failure) => {
                    check.unenforced.push(name);
                    failures.push(failure);
                }
            }
        }
        // Also without a failure, because the global control plane expects it from every zone or none.
        if !spec.any_of.is_empty() {
            for failure in &mut failures {
                failure.message.push_str("; this method admits nobody");
            }
            self.warnings.push(resolved_refs(&failures));
        }
        if check.methods.is_empty() {
            let failure = failures.into_iter().min_by_key(ApiFailure::is_pending);
            return failure.map_or(Ok(None), Err);
        }
        Ok(Some(ResolvedAuthentication {
            check: Arc::new(check),
            login,
        }))
    }

    /// `at` is the path of the method's settings below `spec`.
    fn method(
        &mut self,
        at: &str,
        method: &spec::AuthenticationMethod,
    ) -> Result<(AuthenticationMethod, Option<LoginNeeds>), ApiFailure> {
        if let Some(oidc) = &method.oidc {
            let (login, needs) = self.login(at, oidc)?;
            return Ok((AuthenticationMethod::Oidc(Box::new(login)), Some(needs)));
        }
        let resolved = if let Some(jwt) = &method.jwt {
            AuthenticationMethod::Jwt(self.jwt(at, jwt, locations(method))?)
        } else if let Some(keys) = &method.api_key {
            AuthenticationMethod::ApiKey(self.api_keys(at, keys, locations(method))?)
        } else if let Some(basic) = &method.basic {
            AuthenticationMethod::Basic(self.passwords(at, basic)?)
        } else {
            AuthenticationMethod::Addresses(ir::AddressRule {
                source: self.source.clone(),
                allow: ranges(&method.source_ips),
                deny: Vec::new(),
            })
        };
        Ok((resolved, None))
    }

    /// Returns the last documents that the zone fetched from an issuer. They have keys.
    fn issuer(
        &mut self,
        field: &str,
        request: &IssuerRequest,
    ) -> Result<IssuerMetadata, ApiFailure> {
        let name = request.name();
        let issuer = &request.issuer;
        self.reader.depend_on("IssuerMetadata", &name);
        let Some(found) = self
            .reader
            .objects
            .issuers
            .find(&name, false)
            .map(|found| &found.spec)
        else {
            let assumed = self
                .reader
                .objects
                .has_placeholders
                .then(|| IssuerMetadata::placeholder(issuer));
            return assumed.ok_or_else(|| {
                ApiFailure::pending(format!(
                    "spec.{field}: the keys of {issuer} are being fetched"
                ))
            });
        };
        let cause = found.error.as_deref();
        if found.keys.is_none() {
            return Err(invalid(format!(
                "spec.{field}: cannot fetch the keys of {issuer}: {}",
                cause.unwrap_or_default()
            )));
        }
        if let Some(cause) = cause
            && self.warnings.is_empty()
        {
            let time = found.fetched_at.as_deref().unwrap_or_default();
            let message = format!(
                "spec.{field}: the keys of {issuer} from {time} stay in use, because fetching fails: {cause}"
            );
            self.warnings.push(ApiCondition::new(
                KEYS_CURRENT,
                false,
                "FetchFailed",
                message,
            ));
        }
        Ok(found.clone())
    }

    fn jwt(
        &mut self,
        at: &str,
        jwt: &spec::JwtAuthentication,
        locations: Vec<ir::KeyLocation>,
    ) -> Result<ir::JwtValidation, ApiFailure> {
        let providers = jwt.providers.iter().enumerate().map(|(index, provider)| {
            let field = format!("{at}.providers[{index}]");
            self.ca(&format!("{field}.caRef"), provider.ca_ref.as_ref())?;
            let keys = match provider.request(self.resource) {
                Some(request) => {
                    self.permit_key_server(&request)
                        .map_err(|failure| failure.at(&format!("spec.{field}.jwks.backendRef")))?;
                    self.issuer(&field, &request)?.keys.unwrap_or_default()
                }
                None => {
                    let reference = provider
                        .jwks
                        .clone()
                        .and_then(|jwks| jwks.secret_ref)
                        .unwrap_or_default();
                    self.secret(
                        &format!("{field}.jwks.secretRef"),
                        &reference.name,
                        |data| credentials::key_set(reference.select(data)?, true),
                    )?
                }
            };
            Ok(ir::JwtProvider {
                issuer: provider.issuer.clone(),
                audiences: provider.audiences.clone(),
                keys: SecretString::new(keys),
            })
        });
        Ok(ir::JwtValidation {
            providers: providers.collect::<Result<_, ApiFailure>>()?,
            locations,
            claim_headers: claim_headers(&jwt.claim_to_headers),
            removes_token: jwt.remove_token,
        })
    }

    fn login(
        &mut self,
        at: &str,
        oidc: &spec::OidcAuthentication,
    ) -> Result<(ir::Login, LoginNeeds), ApiFailure> {
        let reference = &oidc.client_secret_ref;
        let client_secret =
            self.secret(&format!("{at}.clientSecretRef"), &reference.name, |data| {
                credentials::single_value(reference.select(data)?)
            })?;
        let ca = self.ca(&format!("{at}.caRef"), oidc.ca_ref.as_ref())?;
        let request = oidc.request(self.resource);
        self.permit_key_server(&request)
            .map_err(|failure| failure.at(&format!("spec.{at}.backendRef")))?;
        let issuer = self.issuer(&format!("{at}.issuer"), &request)?;
        let url = |name: &str, text: Option<&str>| {
            values::secure_url(text.unwrap_or_default()).map_err(|cause| {
                invalid(format!(
                    "spec.{at}.issuer: the {name} of the provider's discovery document {cause}"
                ))
            })
        };
        let mut login_url = url(
            "authorization_endpoint",
            issuer.authorization_endpoint.as_deref(),
        )?;
        for (name, value) in &oidc.authorization_parameters {
            login_url.query_pairs_mut().append_pair(name, value);
        }
        let token_url = url("token_endpoint", issuer.token_endpoint.as_deref())?;
        // A shared proxy posts to it, and has its admin API on a loopback address.
        if spec::is_tenant(self.resource) && token_url.scheme() != "https" {
            return Err(invalid(format!(
                "spec.{at}.issuer: the token_endpoint of the provider's discovery document must be an https:// URL"
            )));
        }
        let logout_url = url(
            "end_session_endpoint",
            issuer.end_session_endpoint.as_deref(),
        )
        .ok();

        // Every zone derives the same key, so a login can end in another zone than it began in.
        let policy = &self.source.resource.name;
        let cookie_key = blake3::derive_key(
            COOKIE_KEY_CONTEXT,
            format!("{policy} {client_secret}").as_bytes(),
        );
        // The provider form-decodes both (RFC 6749 §2.3.1). Envoy encodes nothing in the Authorization
        // header or in URLs, and leaves `%` as it is in the body, so nothing is encoded twice.
        let sent_id = escape(&oidc.client_id, "%+: &#");
        let special = if issuer.needs_basic_auth { "%+:" } else { "%" };
        let sent_secret = escape(client_secret, special);
        let values = [
            ("client", sent_secret),
            ("cookies", blake3::Hash::from(cookie_key).to_string()),
        ];
        let secrets = values.map(|(purpose, value)| {
            let secret = Secret {
                source: self
                    .source
                    .resource
                    .field(format!("spec.{at}.clientSecretRef")),
                content: SecretContent::Generic(SecretString::new(value)),
            };
            (
                SecretName::new(format!("{LOGIN_SECRET_PREFIX}{policy}:{purpose}")),
                Arc::new(secret),
            )
        });
        let others = oidc
            .scopes
            .iter()
            .filter(|scope| *scope != "openid")
            .cloned();
        let login = ir::Login {
            field: format!("spec.{at}"),
            client_id: sent_id,
            client_secret: secrets[0].0.clone(),
            cookie_key: secrets[1].0.clone(),
            cookie_prefix: format!("torii-{}", &blake3::hash(policy.as_bytes()).to_hex()[..8]),
            authorization_endpoint: login_url.into(),
            token_endpoint: token_url.to_string(),
            token_cluster: format!("{POLICY_PREFIX}login:{policy}").into(),
            end_session_endpoint: logout_url.map(String::from),
            post_logout_url: oidc.post_logout_redirect_url.clone(),
            needs_basic_auth: issuer.needs_basic_auth,
            scopes: ["openid".to_owned()].into_iter().chain(others).collect(),
            callback_path: oidc.callback().to_owned(),
            logout_path: oidc.logout().to_owned(),
            refreshes: oidc.refresh.unwrap_or(true),
            forwards_access_token: oidc.forward_access_token,
            id_token: ir::JwtValidation {
                providers: vec![ir::JwtProvider {
                    issuer: oidc.issuer.clone(),
                    audiences: vec![oidc.client_id.clone()],
                    keys: SecretString::new(issuer.keys.unwrap_or_default()),
                }],
                locations: Vec::new(),
                claim_headers: claim_headers(&oidc.claim_to_headers),
                removes_token: !oidc.forward_id_token,
            },
        };
        let host = token_url
            .host_str()
            .unwrap_or_default()
            .trim_matches(['[', ']'])
            .to_owned();
        let (endpoints, is_secure) = if let Some(server) = &request.server {
            (
                self.token_endpoints(server, request.is_tenant),
                !request.is_plaintext,
            )
        } else {
            let port = token_url.port_or_known_default().unwrap_or_default();
            (
                vec![(host.clone(), u32::from(port))],
                token_url.scheme() == "https",
            )
        };
        let needs = LoginNeeds {
            secrets,
            host,
            endpoints,
            is_secure,
            ca,
        };
        Ok((login, needs))
    }

    fn api_keys(
        &mut self,
        at: &str,
        keys: &spec::ApiKeyAuthentication,
        locations: Vec<ir::KeyLocation>,
    ) -> Result<ir::ApiKeys, ApiFailure> {
        let clients = self.secret(
            &format!("{at}.secretRef"),
            &keys.secret_ref.name,
            credentials::api_keys,
        )?;
        Ok(ir::ApiKeys {
            clients: clients
                .into_iter()
                .map(|(client, key)| (client.to_owned(), SecretString::new(key)))
                .collect(),
            locations,
            client_header: client_header(keys),
        })
    }

    fn passwords(
        &mut self,
        at: &str,
        basic: &spec::BasicAuthentication,
    ) -> Result<ir::Passwords, ApiFailure> {
        let reference = &basic.secret_ref;
        let users = self.secret(&format!("{at}.secretRef"), &reference.name, |data| {
            credentials::password_file(reference.select(data)?)
        })?;
        Ok(ir::Passwords {
            users: users
                .into_iter()
                .map(|(user, hash)| (user, SecretString::new(hash)))
                .collect(),
            realm: basic
                .realm
                .as_deref()
                .unwrap_or("Restricted")
                .trim()
                .to_owned(),
            user_header: user_header(basic),
        })
    }
}

/// Percent-encodes only the ASCII characters in `special`, which must start with `%`. Other text thus
/// also works at a provider that does not decode.
fn escape(text: &str, special: &str) -> String {
    let mut escaped = text.to_owned();
    for byte in special.bytes() {
        escaped = escaped.replace(char::from(byte), &format!("%{byte:02X}"));
    }
    escaped
}

pub(super) fn locations(method: &spec::AuthenticationMethod) -> Vec<ir::KeyLocation> {
    let mut all = Vec::new();
    for source in method.sources() {
        all.extend(source.header.map(ir::KeyLocation::Header));
        all.extend(source.query.map(ir::KeyLocation::Query));
        all.extend(source.cookie.map(ir::KeyLocation::Cookie));
    }
    // A backend would take the header of another method's client for the login's access token.
    if method
        .oidc
        .as_ref()
        .is_some_and(|oidc| oidc.forward_access_token)
    {
        all.push(ir::KeyLocation::Header("authorization".to_owned()));
    }
    all
}

/// Returns the credentials of a method that the backends of its routes do not receive.
pub(super) fn hidden_credentials(method: &spec::AuthenticationMethod) -> Vec<ir::HiddenCredential> {
    if method.oidc.is_some() {
        return vec![ir::HiddenCredential::LoginCookies];
    }
    let is_forwarded = method.jwt.as_ref().is_some_and(|jwt| !jwt.remove_token);
    let mut hidden = Vec::new();
    for location in locations(method) {
        let scheme = match &location {
            ir::KeyLocation::Query(_) => "",
            _ if is_forwarded => continue,
            _ if method.basic.is_some() => "basic ",
            ir::KeyLocation::Header(name) if name == "authorization" && method.jwt.is_some() => {
                "bearer "
            }
            _ => "",
        };
        hidden.push(ir::HiddenCredential::At(location, scheme));
    }
    hidden
}

fn client_header(keys: &spec::ApiKeyAuthentication) -> String {
    keys.client_header
        .as_deref()
        .unwrap_or("x-client")
        .to_ascii_lowercase()
}

fn user_header(basic: &spec::BasicAuthentication) -> String {
    basic
        .user_header
        .as_deref()
        .unwrap_or("x-user")
        .to_ascii_lowercase()
}

/// Returns the headers that a policy sets. They come from the spec, because a route that overrides the
/// policy must remove them even while its Secret or keys are missing.
pub(super) fn identity_headers(spec: &spec::AuthenticationPolicy) -> Vec<String> {
    spec.methods().iter().flat_map(method_headers).collect()
}

fn method_headers(spec: &spec::AuthenticationMethod) -> Vec<String> {
    let claims = spec
        .jwt
        .iter()
        .map(|jwt| &jwt.claim_to_headers)
        .chain(spec.oidc.iter().map(|oidc| &oidc.claim_to_headers));
    claims
        .flat_map(|claims| claim_headers(claims))
        .map(|claim| claim.header)
        .chain(spec.oidc.iter().map(|_| ir::ID_TOKEN_HEADER.to_owned()))
        .chain(spec.api_key.iter().map(client_header))
        .chain(spec.basic.iter().map(user_header))
        .collect()
}

fn claim_headers(claims: &[spec::ClaimHeader]) -> Vec<ir::ClaimHeader> {
    let headers = claims.iter().map(|mapping| ir::ClaimHeader {
        claim: mapping.claim.clone(),
        header: mapping.header.to_ascii_lowercase(),
    });
    headers.collect()
}
