//! Where the keys of a token's issuer are.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::KeyRef;
use super::authorization::check_backend;
use super::values::{backend_url, secure_url};
use crate::gateway_api::{BackendRef, EDGE_GROUP, HOST_KIND, SourceMeta, parse_host};
use crate::meta::Resource;
use crate::validation::FieldChecker;

/// The place of a JSON Web Key Set. Set either `url` or `secretRef`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct KeySetSource {
    /// An `https://` URL, which each zone fetches every 30 s. With `backendRef`, it may be `http://`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub url: Option<String>,
    /// The Service or Host that gets the request for `url`, as in the `backendRefs` of an HTTPRoute.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backend_ref: Option<BackendRef>,
    /// An entry of a Secret. It may also hold symmetric keys.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub secret_ref: Option<KeyRef>,
}

/// What the `backendRef` of a login speaks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "UPPERCASE")]
pub enum IssuerProtocol {
    /// The client secret and the tokens are not encrypted.
    Http,
    /// The certificate must be valid for the issuer's host.
    Https,
}

/// A valid `jwks.backendRef` or `oidc.backendRef`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub enum KeyServer {
    /// A Service of the zone.
    Service {
        /// Another than that of the policy needs a ReferenceGrant.
        namespace: String,
        /// Its name.
        name: String,
        /// One of its TCP ports.
        port: u16,
    },
    /// A DNS name or an IP address, and a port. Not for tenants.
    Host(String, u16),
}

impl KeyServer {
    pub(super) fn check(backend: &BackendRef, checker: &mut FieldChecker<'_>) {
        check_backend(backend, checker);
        checker.reject_if(
            Self::parse(backend, "").is_none(),
            "backendRef",
            "must name a port of a Service, or of a Host with the group torii.io",
        );
    }

    pub(super) fn parse(backend: &BackendRef, default_namespace: &str) -> Option<Self> {
        let Ok(port @ 1..) = u16::try_from(backend.port?) else {
            return None;
        };
        let namespace = backend.namespace.as_deref();
        match (backend.group.as_str(), backend.kind.as_deref()) {
            ("", None | Some("Service")) if namespace != Some("") => Some(Self::Service {
                namespace: namespace.unwrap_or(default_namespace).to_owned(),
                name: backend.name.clone(),
                port,
            }),
            (EDGE_GROUP, Some(HOST_KIND)) if namespace.is_none() => {
                Some(Self::Host(parse_host(&backend.name)?, port))
            }
            _ => None,
        }
    }
}

impl KeySetSource {
    pub(super) fn check(&self, checker: &mut FieldChecker<'_>) {
        checker.exactly_one(&[
            ("url", self.url.is_some()),
            ("secretRef", self.secret_ref.is_some()),
        ]);
        checker.optional("secretRef", self.secret_ref.as_ref(), KeyRef::check);
        let url = self.url.as_deref();
        if let Some(backend) = &self.backend_ref {
            KeyServer::check(backend, checker);
            checker.reject_if(
                url.and_then(backend_url).is_none(),
                "url",
                "must be an http:// or https:// URL with a DNS name and without credentials",
            );
        } else if let Some(Err(cause)) = url.map(secure_url) {
            checker.reject(
                "url",
                format_args!("{cause}; for a Service in the cluster, add backendRef"),
            );
        }
    }

    pub(super) fn server(&self, policy: &Resource) -> Option<KeyServer> {
        KeyServer::parse(
            self.backend_ref.as_ref()?,
            &SourceMeta::of(policy).name.namespace,
        )
    }
}
