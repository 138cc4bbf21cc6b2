//! Resolves the context file and flags to a control plane's connection settings.

use std::fs;
use std::net::IpAddr;
use std::path::{Path, PathBuf};

use http::Uri;
use torii_auth::TrustBundle;
use torii_runtime::settings::is_loopback;

use super::file::permissions_warning;
use super::{ConnectionFlags, Context, ContextError, ContextFile, RedactedString};

/// A control plane's addresses, trusted CA and credentials.
#[derive(Clone, Debug)]
pub struct ControlPlaneTarget {
    /// Node URLs in the order in which they are tried; never empty.
    pub addresses: Vec<Uri>,
    /// PEM CA certificates; if empty, the system's CAs are trusted.
    pub ca: String,
    /// User token.
    pub token: Option<RedactedString>,
    /// Warnings to show before the request, for example that other users can read the token.
    pub warnings: Vec<String>,
    /// The context that supplied the addresses and CA, unless flags override them.
    pub origin: Option<ContextOrigin>,
}

/// The context in which to store trust bundle updates.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ContextOrigin {
    /// Path of the context file.
    pub file: PathBuf,
    /// Name of the context.
    pub context: String,
    /// Digest of the stored trust bundle; empty if there is none.
    pub bundle_digest: String,
}

impl ControlPlaneTarget {
    /// Resolves the flags and the context file.
    ///
    /// # Errors
    /// Fails if a file cannot be read or a setting is missing or invalid. The error names the flag
    /// or field.
    pub fn resolve(flags: &ConnectionFlags) -> Result<Self, ContextError> {
        let flags = &flags.effective();
        let path = flags.path();
        let needs_context =
            flags.context.is_some() || flags.config_file.is_some() || flags.address.is_empty();
        let (name, context, warnings) = if path.exists() {
            let file = ContextFile::load(&path)?;
            match file.select(flags.context.as_deref(), &path) {
                Ok((name, context)) => (
                    Some(name.to_owned()),
                    context.clone(),
                    permissions_warning(&path).into_iter().collect(),
                ),
                // The flags are sufficient without a context.
                Err(ContextError::NoCurrent { .. }) if !needs_context => {
                    (None, Context::default(), Vec::new())
                }
                Err(error) => return Err(error),
            }
        } else if needs_context {
            return Err(ContextError::NotConfigured(path));
        } else {
            (None, Context::default(), Vec::new())
        };
        let dir = path.parent().map(Path::to_owned).unwrap_or_default();
        let bundle_digest = context.authorities.as_ref().map(TrustBundle::digest);
        let from_context = flags.ca_file.is_none() && flags.address.is_empty();
        let origin = match name {
            Some(context) if from_context => Some(ContextOrigin {
                file: path,
                context,
                bundle_digest: bundle_digest.unwrap_or_default(),
            }),
            _ => None,
        };
        Ok(Self {
            origin,
            ..Self::merge(flags, &context, &dir, warnings)?
        })
    }

    /// Resolves a context without flags. Relative paths are relative to `dir`.
    ///
    /// # Errors
    /// See [`resolve`](Self::resolve).
    pub fn from_context(context: &Context, dir: &Path) -> Result<Self, ContextError> {
        Self::merge(&ConnectionFlags::default(), context, dir, Vec::new())
    }

    fn merge(
        flags: &ConnectionFlags,
        context: &Context,
        dir: &Path,
        warnings: Vec<String>,
    ) -> Result<Self, ContextError> {
        let addresses = resolve_addresses(flags, context)?;
        let ca = match (&flags.ca_file, &context.ca, &context.ca_file) {
            (Some(file), _, _) => read_file("--ca-file", file)?,
            (None, Some(pem), _) => pem.clone(),
            (None, None, Some(file)) => read_file("caFile", &dir.join(file))?,
            (None, None, None) => String::new(),
        };
        let ca =
            match &context.authorities {
                Some(trust_bundle) if flags.ca_file.is_none() => trust_bundle
                    .resolve(&ca)
                    .map_err(|error| ContextError::Invalid {
                        field: "ca".to_owned(),
                        reason: error.to_string(),
                    })?,
                _ => ca,
            };
        let needs_ca =
            |address: &Uri| address.scheme_str() == Some("https") && !has_dns_name(address);
        if ca.is_empty() && addresses.iter().any(needs_ca) {
            return Err(ContextError::Invalid {
                field: "--ca-file".to_owned(),
                reason: "a CA certificate is required to verify the control plane's certificate; \
                         pass the file, or use a context that has one"
                    .to_owned(),
            });
        }
        let token = match (
            &flags.token,
            &flags.token_file,
            &context.token,
            &context.token_file,
        ) {
            (Some(token), ..) => Some(RedactedString::new(token)),
            (None, Some(file), ..) => Some(read_token("--token-file", file)?),
            (None, None, Some(token), _) => Some(token.clone()),
            (None, None, None, Some(file)) => Some(read_token("tokenFile", &dir.join(file))?),
            (None, None, None, None) => None,
        };
        Ok(Self {
            addresses,
            ca,
            token,
            warnings,
            origin: None,
        })
    }
}

fn resolve_addresses(flags: &ConnectionFlags, context: &Context) -> Result<Vec<Uri>, ContextError> {
    let (field, mut texts) = if flags.address.is_empty() {
        let all = context.address.iter().chain(&context.addresses);
        ("addresses", all.cloned().collect::<Vec<_>>())
    } else {
        ("--address", flags.address.clone())
    };
    let mut seen = std::collections::BTreeSet::new();
    texts.retain(|text| seen.insert(text.clone()));
    if texts.is_empty() {
        return Err(ContextError::Invalid {
            field: "address".to_owned(),
            reason: "the context has no address; add one, e.g. https://127.0.0.1:5682, or pass --address".to_owned(),
        });
    }
    texts
        .iter()
        .map(|text| parse_address(field, text))
        .collect()
}

/// Returns whether the control plane can present an operator's certificate at this address, which the
/// system may trust. It selects that certificate by DNS name.
fn has_dns_name(address: &Uri) -> bool {
    let host = address.host().unwrap_or_default();
    !is_loopback(host) && host.trim_matches(['[', ']']).parse::<IpAddr>().is_err()
}

/// Parses an address, allowing plain HTTP only for loopback hosts.
fn parse_address(field: &str, text: &str) -> Result<Uri, ContextError> {
    let invalid = |reason: &str| ContextError::Invalid {
        field: field.to_owned(),
        reason: format!("{text:?} {reason}, e.g. https://127.0.0.1:5682"),
    };
    let uri: Uri = text
        .trim_end_matches('/')
        .parse()
        .map_err(|_| invalid("is not a URL"))?;
    let host = uri
        .host()
        .ok_or_else(|| invalid("is not a URL with a host"))?;
    if uri.path() != "/" && !uri.path().is_empty() {
        return Err(invalid("has a path; use only scheme, host and port"));
    }
    match uri.scheme_str() {
        Some("https") => Ok(uri),
        Some("http") if is_loopback(host) => Ok(uri),
        Some("http") => Err(invalid("would send the token unencrypted; use HTTPS")),
        _ => Err(invalid("is not an HTTPS URL")),
    }
}

/// Reads a file that contains only a token.
fn read_token(field: &str, path: &Path) -> Result<RedactedString, ContextError> {
    let token = torii_auth::token::from_file(path);
    token
        .map(|token| RedactedString::new(&token))
        .map_err(|error| ContextError::Invalid {
            field: field.to_owned(),
            reason: error.to_string(),
        })
}

fn read_file(field: &str, path: &PathBuf) -> Result<String, ContextError> {
    fs::read_to_string(path).map_err(|error| ContextError::Invalid {
        field: field.to_owned(),
        reason: format!("failed to read {}: {error}", path.display()),
    })
}
