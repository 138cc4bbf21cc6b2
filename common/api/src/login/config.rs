//! Reads and validates the file of `--oidc-config`.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use openidconnect::IssuerUrl;
use openidconnect::url::Url;
use serde::Deserialize;
use torii_auth::duration;
use torii_runtime::settings::{self, SettingsError};

use super::claims::{ClaimRules, Pattern};
use super::http_client::ProviderClient;
use crate::tokens::is_valid_name;

const DEFAULT_SESSION_DURATION: Duration = Duration::from_secs(3600);
const MAX_SESSION_DURATION: Duration = Duration::from_secs(24 * 3600);

/// Hosts of issuers at which anyone can get a token, and the claims that tell an organization's tokens
/// from those of strangers.
const PUBLIC_ISSUERS: [(&str, &[&str]); 4] = [
    (
        "token.actions.githubusercontent.com",
        &[
            "repository_owner_id",
            "repository_owner",
            "repository_id",
            "repository",
            "enterprise_id",
            "enterprise",
            "workflow_ref",
            "sub",
        ],
    ),
    (
        "gitlab.com",
        &[
            "namespace_id",
            "namespace_path",
            "project_id",
            "project_path",
            "groups",
            "groups_direct",
            "email",
            "sub",
        ],
    ),
    (
        "agent.buildkite.com",
        &["organization_id", "organization_slug", "pipeline_id", "sub"],
    ),
    ("accounts.google.com", &["hd", "email", "sub"]),
];

/// An invalid `--oidc-config`.
#[derive(Debug, thiserror::Error)]
pub enum OidcConfigError {
    /// The file cannot be read or parsed.
    #[error("--oidc-config: {0}")]
    File(#[from] SettingsError),
    /// A field of a provider is invalid.
    #[error("--oidc-config: invalid provider {provider:?}: {reason}")]
    Provider {
        /// Name of the provider.
        provider: String,
        /// The field, the cause and the fix.
        reason: String,
    },
}

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields)]
struct ConfigFile {
    providers: Vec<ProviderEntry>,
}

/// A provider as the file has it. `docs/reference/oidc.md` describes the fields.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct ProviderEntry {
    name: String,
    display_name: Option<String>,
    issuer: IssuerUrl,
    ca_file: Option<PathBuf>,
    client_id: Option<String>,
    client_secret_file: Option<PathBuf>,
    scopes: Option<Vec<String>>,
    audience: Option<String>,
    #[serde(default)]
    required_claims: BTreeMap<String, Vec<String>>,
    user_claim: Option<String>,
    groups_claim: Option<String>,
    #[serde(default)]
    group_mappings: BTreeMap<String, Vec<String>>,
    #[serde(default)]
    groups: Vec<String>,
    session_duration: Option<String>,
}

/// A valid provider.
#[derive(Debug)]
pub(super) struct ProviderConfig {
    pub(super) name: String,
    pub(super) display_name: String,
    pub(super) issuer: IssuerUrl,
    pub(super) ca_file: Option<PathBuf>,
    /// The `aud` claim of its ID tokens. For people, this is the client ID.
    pub(super) audience: String,
    pub(super) flow: Flow,
    pub(super) rules: ClaimRules,
    pub(super) session_duration: Duration,
}

/// How the control plane gets a provider's ID tokens.
#[derive(Debug)]
pub(super) enum Flow {
    /// It fetches them itself, after a person has logged in.
    Interactive {
        client_secret_file: Option<PathBuf>,
        scopes: Vec<String>,
    },
    /// A CI job presents them.
    IdToken,
}

/// Reads the providers. Relative paths are relative to the directory of the file.
pub(super) fn read(path: Option<&Path>) -> Result<Vec<ProviderConfig>, OidcConfigError> {
    let file: ConfigFile = settings::read(path)?;
    let dir = path.and_then(Path::parent).unwrap_or_else(|| Path::new(""));
    let mut names = BTreeSet::new();
    let providers = file.providers.into_iter().map(|entry| {
        let provider = entry.name.clone();
        let config = if names.insert(provider.clone()) {
            entry.validate(dir).and_then(check_files)
        } else {
            Err("name: another provider has the same name".to_owned())
        };
        config.map_err(|reason| OidcConfigError::Provider { provider, reason })
    });
    providers.collect()
}

/// Returns whether secrets and keys can be exchanged with `url`.
pub(super) fn is_secure(url: &Url) -> bool {
    url.scheme() == "https"
        || url.scheme() == "http" && url.host_str().is_some_and(settings::is_loopback)
}

/// Reads a client secret. Each login does so, so that a rotation needs no restart.
pub(super) fn read_secret(path: &Path) -> Result<String, String> {
    let path_text = path.display();
    match fs::read_to_string(path).as_deref().map(str::trim) {
        Ok("") => Err(format!("clientSecretFile: {path_text} is empty")),
        Ok(secret) => Ok(secret.to_owned()),
        Err(error) => Err(format!(
            "clientSecretFile: failed to read {path_text}: {error}"
        )),
    }
}

fn check_files(config: ProviderConfig) -> Result<ProviderConfig, String> {
    if let Flow::Interactive {
        client_secret_file: Some(path),
        ..
    } = &config.flow
    {
        read_secret(path)?;
    }
    if config.ca_file.is_some() {
        ProviderClient::new(&config)?;
    }
    Ok(config)
}

impl ProviderEntry {
    fn validate(self, dir: &Path) -> Result<ProviderConfig, String> {
        // Without a colon in the name, the users of two providers cannot have the same name.
        let is_plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
        if !(1..=32).contains(&self.name.len()) || !self.name.chars().all(is_plain) {
            return Err("name: must be 1 to 32 lowercase letters, digits and '-'".to_owned());
        }
        if !is_secure(self.issuer.url()) {
            return Err("issuer: must be an https:// URL".to_owned());
        }
        let (audience, flow) = match (self.client_id, self.audience) {
            (Some(client_id), None) if !client_id.is_empty() => {
                let default_scopes = || vec!["email".to_owned()];
                let flow = Flow::Interactive {
                    client_secret_file: self.client_secret_file.map(|file| dir.join(file)),
                    scopes: self.scopes.unwrap_or_else(default_scopes),
                };
                (client_id, flow)
            }
            (None, Some(audience)) if !audience.is_empty() => {
                if self.client_secret_file.is_some() || self.scopes.is_some() {
                    return Err(
                        "clientSecretFile and scopes: have no effect without clientId".to_owned(),
                    );
                }
                (audience, Flow::IdToken)
            }
            _ => return Err("set either clientId, for people, or audience, for CI jobs".to_owned()),
        };
        let is_interactive = matches!(flow, Flow::Interactive { .. });
        let required = parse_required_claims(self.required_claims)?;
        check_owner_claim(self.issuer.url(), is_interactive, &required)?;
        let mut granted = self.group_mappings.values().flatten().chain(&self.groups);
        if let Some(group) = granted.find(|group| group.is_empty() || !is_valid_name(group)) {
            return Err(format!("groups and groupMappings: invalid group {group:?}"));
        }
        let groups_claim = self
            .groups_claim
            .or_else(|| is_interactive.then(|| "groups".to_owned()));
        if groups_claim.is_none() && !self.group_mappings.is_empty() {
            return Err("groupMappings: has no effect without groupsClaim".to_owned());
        }
        let session_duration = match self.session_duration.as_deref().map(duration::parse) {
            None => DEFAULT_SESSION_DURATION,
            Some(Ok(valid)) if (Duration::from_secs(1)..=MAX_SESSION_DURATION).contains(&valid) => {
                valid
            }
            Some(_) => {
                return Err("sessionDuration: must be between 1s and 24h, such as 30m".to_owned());
            }
        };
        let user_claim = if is_interactive { "email" } else { "sub" };
        Ok(ProviderConfig {
            rules: ClaimRules {
                prefix: format!("{}{}:", super::NAME_PREFIX, self.name),
                required,
                user_claim: self.user_claim.unwrap_or_else(|| user_claim.to_owned()),
                groups_claim,
                group_mappings: self.group_mappings,
                groups: self.groups,
            },
            display_name: self.display_name.unwrap_or_else(|| self.name.clone()),
            name: self.name,
            issuer: self.issuer,
            ca_file: self.ca_file.map(|file| dir.join(file)),
            audience,
            flow,
            session_duration,
        })
    }
}

fn parse_required_claims(
    claims: BTreeMap<String, Vec<String>>,
) -> Result<BTreeMap<String, Vec<Pattern>>, String> {
    let claims = claims.into_iter().map(|(claim, values)| {
        let patterns: Option<Vec<_>> = values.iter().map(|value| Pattern::parse(value)).collect();
        match patterns.filter(|patterns| !patterns.is_empty()) {
            Some(patterns) => Ok((claim, patterns)),
            None => Err(format!(
                "requiredClaims.{claim}: must list exact values, or prefixes that end in `/*` or `:*`"
            )),
        }
    });
    claims.collect()
}

/// Requires a condition that keeps strangers out. Any CI platform may be shared with them, and a job
/// chooses its own audience.
fn check_owner_claim(
    issuer: &Url,
    is_interactive: bool,
    required: &BTreeMap<String, Vec<Pattern>>,
) -> Result<(), String> {
    let mut conditions = required
        .iter()
        .filter(|(_, patterns)| patterns.iter().all(Pattern::names_owner))
        .map(|(claim, _)| claim.as_str());
    let mut public = PUBLIC_ISSUERS.into_iter();
    match public.find(|(host, _)| issuer.host_str() == Some(*host)) {
        Some((host, claims)) if !conditions.any(|claim| claims.contains(&claim)) => Err(format!(
            "requiredClaims: anyone can get a token from {host}; require your own value of one of these claims: {}",
            claims.join(", ")
        )),
        None if !is_interactive && conditions.all(|claim| matches!(claim, "iss" | "aud")) => Err(
            "requiredClaims: every job of this issuer could log in; require a claim that names your organization or project".to_owned(),
        ),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const GITHUB: &str =
        "name: ci, audience: torii, issuer: 'https://token.actions.githubusercontent.com'";
    const PEOPLE: &str = "name: corp, clientId: torii, issuer: 'https://id.example.com'";

    fn load(fields: &str) -> Result<Vec<ProviderConfig>, String> {
        let file = tempfile::NamedTempFile::new().unwrap();
        fs::write(&file, format!("providers: [{{{fields}}}]")).unwrap();
        read(Some(file.path())).map_err(|error| error.to_string())
    }

    #[test]
    fn shared_issuer_needs_condition_that_names_owner() {
        for claims in [
            "",
            "ref: [refs/heads/main]",
            "sub: ['*']",
            "sub: ['repo:*']",
            "sub: ['repo:acme/*', 'repo:*']",
            "repository_owner: ['acme*']",
            "repository_owner: []",
        ] {
            let error = load(&format!("{GITHUB}, requiredClaims: {{{claims}}}")).unwrap_err();
            assert!(error.contains("requiredClaims"), "{claims}: {error}");
        }
        for claims in ["repository_owner_id: ['65']", "sub: ['repo:acme/shop:*']"] {
            load(&format!("{GITHUB}, requiredClaims: {{{claims}}}")).unwrap();
        }
        for fields in [
            "name: ci, audience: torii, issuer: 'https://ci.example.com'",
            "name: ci, audience: a, issuer: 'https://ci.example.com', requiredClaims: {aud: [a]}",
            "name: google, clientId: torii, issuer: 'https://accounts.google.com'",
        ] {
            assert!(load(fields).unwrap_err().contains("requiredClaims"));
        }
    }

    #[test]
    fn invalid_field_is_named() {
        load(PEOPLE).unwrap();
        for (fields, field) in [
            (PEOPLE.replace("corp", "'a:b'"), "name"),
            (PEOPLE.replace("https", "http"), "issuer"),
            (format!("{PEOPLE}}}, {{{PEOPLE}"), "same name"),
            (format!("{PEOPLE}, audience: torii"), "either"),
            (format!("{PEOPLE}, sessionDuration: 25h"), "sessionDuration"),
            (format!("{PEOPLE}, clientSecret: a"), "clientSecret"),
            (
                format!("{PEOPLE}, clientSecretFile: none"),
                "clientSecretFile",
            ),
            (format!("{PEOPLE}, caFile: none"), "caFile"),
        ] {
            let error = load(&fields).unwrap_err();
            assert!(error.contains(field), "{fields}: {error}");
        }
    }
}
