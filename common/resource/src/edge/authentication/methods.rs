//! The methods of an AuthenticationPolicy, and where they find their credentials.

use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{
    ApiKeyAuthentication, AuthenticationPolicy, BasicAuthentication, ClaimHeader,
    JwtAuthentication, JwtProvider, OidcAuthentication, identity_header,
};
use crate::edge::values::is_token;
use crate::validation::FieldChecker;

/// One way to be admitted. Set exactly one field.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct AuthenticationMethod {
    /// Accepts a JSON Web Token.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub jwt: Option<JwtAuthentication>,
    /// Accepts a login at an OpenID Connect provider.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub oidc: Option<OidcAuthentication>,
    /// Accepts an API key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub api_key: Option<ApiKeyAuthentication>,
    /// Accepts a user name and password.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub basic: Option<BasicAuthentication>,
    /// Accepts the clients with these addresses or ranges. They have no identity and no claims.
    #[serde(rename = "sourceIPs", skip_serializing_if = "Vec::is_empty")]
    pub source_ips: Vec<String>,
}

/// The place of a token or API key in a request. Set exactly one field.
#[derive(
    Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct CredentialSource {
    /// Name of a header. Its value may start with `Bearer`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub header: Option<String>,
    /// Name of a query parameter. The gateway removes it before it logs or forwards the request.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub query: Option<String>,
    /// Name of a cookie.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cookie: Option<String>,
}

impl CredentialSource {
    fn check(&self, checker: &mut FieldChecker<'_>) {
        let names = [
            ("header", &self.header),
            ("query", &self.query),
            ("cookie", &self.cookie),
        ];
        checker.exactly_one(&names.map(|(field, name)| (field, name.is_some())));
        checker.optional("header", self.header.as_deref(), |name, checker| {
            checker.written_header("", name)
        });
        for (field, name) in &names[1..] {
            let is_invalid = name.as_deref().is_some_and(|name| !is_token(name));
            checker.reject_if(
                is_invalid,
                field,
                "must be a name without spaces or separators",
            );
        }
        checker.reject_if(
            self.header
                .as_ref()
                .is_some_and(|name| name.eq_ignore_ascii_case("cookie")),
            "header",
            "has all cookies: name one in the field cookie",
        );
    }
}

impl AuthenticationPolicy {
    /// Returns the entries of `anyOf`, or the only method. There is none for `none`.
    pub fn methods(&self) -> Vec<AuthenticationMethod> {
        if self.any_of.is_empty() && self.none.is_none() {
            vec![self.single_method()]
        } else {
            self.any_of.clone()
        }
    }

    /// Returns whether a proxy must select a request's credential before it verifies it (decision 053).
    pub fn selects_credential(&self) -> bool {
        let mut key_sources = self.api_key.iter().flat_map(|keys| &keys.from);
        !self.any_of.is_empty()
            || self.jwt.as_ref().is_some_and(|jwt| !jwt.from.is_empty())
            || key_sources.any(|source| source.query.is_some())
    }

    pub(super) fn single_method(&self) -> AuthenticationMethod {
        AuthenticationMethod {
            jwt: self.jwt.clone(),
            oidc: self.oidc.clone(),
            api_key: self.api_key.clone(),
            basic: self.basic.clone(),
            source_ips: Vec::new(),
        }
    }
}

impl AuthenticationMethod {
    fn fields(&self) -> [(&'static str, bool); 5] {
        [
            ("jwt", self.jwt.is_some()),
            ("oidc", self.oidc.is_some()),
            ("apiKey", self.api_key.is_some()),
            ("basic", self.basic.is_some()),
            ("sourceIPs", !self.source_ips.is_empty()),
        ]
    }

    /// Returns the name of the field that is set.
    pub fn name(&self) -> &'static str {
        let field = self.fields().into_iter().find(|(_, is_set)| *is_set);
        field.map_or("", |(name, _)| name)
    }

    /// Returns where a request has the token, key or password, with header names in lowercase.
    pub fn sources(&self) -> Vec<CredentialSource> {
        let (mut sources, default) = match (&self.jwt, &self.api_key, &self.basic) {
            (Some(jwt), _, _) => (jwt.from.clone(), "authorization"),
            (_, Some(keys), _) => (keys.from.clone(), "x-api-key"),
            (_, _, Some(_)) => (Vec::new(), "authorization"),
            _ => return Vec::new(),
        };
        if sources.is_empty() {
            sources.push(CredentialSource {
                header: Some(default.to_owned()),
                ..CredentialSource::default()
            });
        }
        for name in sources
            .iter_mut()
            .filter_map(|source| source.header.as_mut())
        {
            name.make_ascii_lowercase();
        }
        sources
    }

    pub(super) fn check_settings(&self, checker: &mut FieldChecker<'_>) {
        checker.ranges("sourceIPs", &self.source_ips);
        checker.optional("jwt", self.jwt.as_ref(), |jwt, checker| {
            checker.entries("from", &jwt.from, 0, CredentialSource::check);
            checker.entries("providers", &jwt.providers, 1, JwtProvider::check);
            checker.entries(
                "claimToHeaders",
                &jwt.claim_to_headers,
                0,
                ClaimHeader::check,
            );
        });
        checker.optional("oidc", self.oidc.as_ref(), OidcAuthentication::check);
        checker.optional("apiKey", self.api_key.as_ref(), |keys, checker| {
            keys.secret_ref.check(&mut checker.at("secretRef"));
            checker.optional(
                "clientHeader",
                keys.client_header.as_deref(),
                identity_header,
            );
            checker.entries("from", &keys.from, 0, CredentialSource::check);
        });
        checker.optional("basic", self.basic.as_ref(), |basic, checker| {
            basic.secret_ref.check(&mut checker.at("secretRef"));
            checker.optional("userHeader", basic.user_header.as_deref(), identity_header);
            let is_allowed = |c: char| c.is_ascii_alphanumeric() || " .-_@:/".contains(c);
            let is_invalid = basic.realm.as_ref().is_some_and(|realm| {
                realm.trim().is_empty() || realm.len() > 128 || !realm.chars().all(is_allowed)
            });
            checker.reject_if(
                is_invalid,
                "realm",
                "must have 1 to 128 letters, digits, spaces or characters of .-_@:/",
            );
        });
    }
}

pub(super) fn check_alternatives(methods: &[AuthenticationMethod], checker: &mut FieldChecker<'_>) {
    let mut names = Vec::new();
    let mut key_sources = BTreeSet::new();
    let mut other_sources = BTreeSet::new();
    checker.entries("anyOf", methods, 0, |method, checker| {
        checker.exactly_one(&method.fields());
        method.check_settings(checker);
        if names.contains(&method.name()) {
            return checker.reject(method.name(), "is also in an earlier entry: merge the two");
        }
        names.push(method.name());
        // The scheme tells a token from a password, but a key has none.
        if method.api_key.is_some() {
            key_sources.extend(method.sources());
        } else {
            other_sources.extend(method.sources());
        }
    });
    checker.reject_if(
        names == ["sourceIPs"],
        "anyOf",
        "has only sourceIPs: add a method, or use an AuthorizationPolicy",
    );
    checker.reject_if(
        !key_sources.is_disjoint(&other_sources),
        "anyOf",
        "reads an API key from the same place as another credential: change apiKey.from",
    );
}
