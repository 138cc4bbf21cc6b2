//! Resolves the credentials and keys of an AuthenticationPolicy.

use std::sync::Arc;

use torii_ir::edge::{self as ir, AuthenticationMethod};
use torii_ir::name::{LOGIN_SECRET_PREFIX, POLICY_PREFIX};
use torii_ir::{Secret, SecretContent, SecretName, SecretString};
use torii_resource::edge::{self as spec, IssuerMetadata, IssuerRequest, credentials, values};
use torii_resource::gateway_api::NamespacedName;
use torii_resource::gateway_api::status::{ApiCondition, KEYS_CURRENT};

use super::compile::{PolicyReader, invalid};
use super::{LoginNeeds, ResolvedAuthentication};
use crate::reference::ApiFailure;

/// Separates the key of the cookies from any other key that is derived from a client secret.
const COOKIE_KEY_CONTEXT: &str = "torii 2026-12 cookies of an OpenID Connect login";

impl PolicyReader<'_, '_> {
    /// Returns `None` for `none`.
    pub(super) fn authentication(
        &mut self,
        spec: &spec::AuthenticationPolicy,
    ) -> Result<Option<ResolvedAuthentication>, ApiFailure> {
        let (method, login) = if let Some(jwt) = &spec.jwt {
            (AuthenticationMethod::Jwt(self.jwt(jwt)?), None)
        } else if let Some(oidc) = &spec.oidc {
            let (login, needs) = self.login(oidc)?;
            (AuthenticationMethod::Oidc(Box::new(login)), Some(needs))
        } else if let Some(keys) = &spec.api_key {
            (AuthenticationMethod::ApiKey(self.api_keys(keys)?), None)
        } else if let Some(basic) = &spec.basic {
            (AuthenticationMethod::Basic(self.passwords(basic)?), None)
        } else {
            return Ok(None);
        };
        let check = Arc::new(ir::Authentication {
            source: self.source.clone(),
            method,
        });
        Ok(Some(ResolvedAuthentication { check, login }))
    }

    fn permit_key_server(&mut self, request: &IssuerRequest) -> Result<(), ApiFailure> {
        match &request.server {
            Some(spec::KeyServer::Service {
                namespace, name, ..
            }) => {
                let service = NamespacedName::new(namespace, name);
                self.reader
                    .permit(self.meta, "", "Service", &service)
                    .map_err(|denied| invalid(denied.message))
            }
            Some(spec::KeyServer::Host(..)) if request.is_tenant => Err(invalid(
                "a Host is not allowed, because the author may not change all gateways: use a Service",
            )),
            _ => Ok(()),
        }
    }

    /// Returns the last documents that the zone fetched from an issuer. They have keys.
    fn issuer(
        &mut self,
        field: &str,
        request: &IssuerRequest,
    ) -> Result<IssuerMetadata, ApiFailure> {
        self.permit_key_server(request)
            .map_err(|failure| failure.at(&format!("spec.{field}.jwks.backendRef")))?;
        let (name, issuer) = (request.name(), &request.issuer);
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
                .then(|| IssuerMetadata {
                    authorization_endpoint: Some(issuer.clone()),
                    token_endpoint: Some(issuer.clone()),
                    end_session_endpoint: Some(issuer.clone()),
                    ..IssuerMetadata::default()
                });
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
        if let Some(cause) = cause.filter(|_| self.warnings.is_empty()) {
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

    fn jwt(&mut self, jwt: &spec::JwtAuthentication) -> Result<ir::JwtValidation, ApiFailure> {
        let providers = jwt.providers.iter().enumerate().map(|(index, provider)| {
            let field = format!("jwt.providers[{index}]");
            self.ca(&format!("{field}.caRef"), provider.ca_ref.as_ref())?;
            let keys = match provider.request(self.resource) {
                Some(request) => self.issuer(&field, &request)?.keys.unwrap_or_default(),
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
            claim_headers: claim_headers(&jwt.claim_to_headers),
            removes_token: jwt.remove_token,
        })
    }

    fn login(
        &mut self,
        oidc: &spec::OidcAuthentication,
    ) -> Result<(ir::Login, LoginNeeds), ApiFailure> {
        let reference = &oidc.client_secret_ref;
        let client_secret = self.secret("oidc.clientSecretRef", &reference.name, |data| {
            credentials::single_value(reference.select(data)?)
        })?;
        let ca = self.ca("oidc.caRef", oidc.ca_ref.as_ref())?;
        let issuer = self.issuer("oidc.issuer", &oidc.request(self.resource))?;
        let url = |name: &str, text: Option<&str>| {
            values::secure_url(text.unwrap_or_default()).map_err(|cause| {
                invalid(format!(
                    "spec.oidc.issuer: the {name} of the provider's discovery document {cause}"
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
            return Err(invalid(
                "spec.oidc.issuer: the token_endpoint of the provider's discovery document must be an https:// URL",
            ));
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
        let mut sent_id = oidc.client_id.clone();
        let mut sent_secret = client_secret.to_owned();
        // The provider form-decodes both (RFC 6749 §2.3.1), but Envoy does not encode them. It also
        // copies the ID into URLs as it is.
        if issuer.needs_basic_auth {
            sent_id = escape(&sent_id, "%+: &#");
            sent_secret = escape(&sent_secret, "%+:");
        }
        let values = [
            ("client", sent_secret),
            ("cookies", blake3::Hash::from(cookie_key).to_string()),
        ];
        let secrets = values.map(|(purpose, value)| {
            let secret = Secret {
                source: self.source.resource.field("spec.oidc.clientSecretRef"),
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
                claim_headers: claim_headers(&oidc.claim_to_headers),
                removes_token: !oidc.forward_id_token,
            },
        };
        let needs = LoginNeeds {
            secrets,
            host: token_url
                .host_str()
                .unwrap_or_default()
                .trim_matches(['[', ']'])
                .to_owned(),
            port: token_url.port_or_known_default().unwrap_or_default().into(),
            is_secure: token_url.scheme() == "https",
            ca,
        };
        Ok((login, needs))
    }

    fn api_keys(&mut self, keys: &spec::ApiKeyAuthentication) -> Result<ir::ApiKeys, ApiFailure> {
        let clients = self.secret(
            "apiKey.secretRef",
            &keys.secret_ref.name,
            credentials::api_keys,
        )?;
        let locations = keys.from.iter().filter_map(|from| {
            let header = from.header.clone().map(ir::KeyLocation::Header);
            header
                .or_else(|| from.query.clone().map(ir::KeyLocation::Query))
                .or_else(|| from.cookie.clone().map(ir::KeyLocation::Cookie))
        });
        let default = keys
            .from
            .is_empty()
            .then(|| ir::KeyLocation::Header("x-api-key".to_owned()));
        Ok(ir::ApiKeys {
            clients: clients
                .into_iter()
                .map(|(client, key)| (client.to_owned(), SecretString::new(key)))
                .collect(),
            locations: locations.chain(default).collect(),
            client_header: client_header(keys),
        })
    }

    fn passwords(
        &mut self,
        basic: &spec::BasicAuthentication,
    ) -> Result<ir::Passwords, ApiFailure> {
        let reference = &basic.secret_ref;
        let users = self.secret("basic.secretRef", &reference.name, |data| {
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
    let headers = claims.iter().map(|own| ir::ClaimHeader {
        claim: own.claim.clone(),
        header: own.header.to_ascii_lowercase(),
    });
    headers.collect()
}
