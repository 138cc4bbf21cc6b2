//! The address of a node of the global control plane.

use std::fmt;

use torii_runtime::settings;

use super::ZoneConfigError;

/// Address of a global control plane node. Displayed as `grpcs://HOST:PORT`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GlobalAddress {
    /// Hostname or IP address, also used for TLS verification.
    pub host: String,
    /// Port.
    pub port: u16,
    /// Whether the scheme is `grpcs`. Plaintext `grpc` is allowed only for loopback addresses.
    pub tls: bool,
}

impl GlobalAddress {
    /// Returns `HOST:PORT`, with brackets around an IPv6 address.
    pub fn authority(&self) -> String {
        let Self { host, port, .. } = self;
        if host.contains(':') {
            format!("[{host}]:{port}")
        } else {
            format!("{host}:{port}")
        }
    }
}

impl fmt::Display for GlobalAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let scheme = if self.tls { "grpcs" } else { "grpc" };
        write!(f, "{scheme}://{}", self.authority())
    }
}

pub(crate) fn parse_global_address(url: &str) -> Result<GlobalAddress, ZoneConfigError> {
    let invalid = || ZoneConfigError::InvalidGlobalAddress(url.to_owned());
    let (scheme, rest) = url.split_once("://").ok_or_else(invalid)?;
    let tls = match scheme {
        "grpcs" => true,
        "grpc" => false,
        _ => return Err(invalid()),
    };
    let (host, port) = rest
        .trim_end_matches('/')
        .rsplit_once(':')
        .ok_or_else(invalid)?;
    let host = host.trim_start_matches('[').trim_end_matches(']');
    if host.is_empty() {
        return Err(invalid());
    }
    if !tls && !settings::is_loopback(host) {
        return Err(ZoneConfigError::PlaintextGlobalAddress(url.to_owned()));
    }
    Ok(GlobalAddress {
        host: host.to_owned(),
        port: port.parse().map_err(|_| invalid())?,
        tls,
    })
}
