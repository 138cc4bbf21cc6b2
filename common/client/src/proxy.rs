//! Selects the HTTP proxy for an address from `HTTPS_PROXY` and `NO_PROXY`.
//!
//! Like Go programs such as `kubectl` and `kumactl`, the client ignores `ALL_PROXY` and never uses
//! a proxy for loopback. The proxy URL can contain a password, so no message includes it.

use std::env;

use http::Uri;
use http::uri::Scheme;
use hyper_util::client::proxy::matcher::Matcher;
use reqwest::Proxy;
use torii_runtime::settings::is_loopback;

use super::ClientError;
use crate::context::RedactedString;

/// The values of the proxy environment variables. Empty values mean unset.
#[derive(Clone, Debug)]
pub struct ProxyVariables {
    /// `HTTPS_PROXY`: `[http://][USER:PASSWORD@]HOST[:PORT]`.
    pub https_proxy: RedactedString,
    /// `NO_PROXY`: comma-separated domains, IP addresses and CIDR ranges, or `*`.
    pub no_proxy: String,
}

impl ProxyVariables {
    /// Reads the variables. Uppercase names take precedence over lowercase names.
    pub fn from_env() -> Self {
        let read = |names: [&str; 2]| {
            let mut values = names.into_iter().filter_map(|name| env::var(name).ok());
            values.find(|value| !value.is_empty()).unwrap_or_default()
        };
        Self {
            https_proxy: RedactedString::new(&read(["HTTPS_PROXY", "https_proxy"])),
            no_proxy: read(["NO_PROXY", "no_proxy"]),
        }
    }

    /// Returns the proxy for `url`, or `None` for a direct connection.
    pub(super) fn select(&self, url: &Uri) -> Result<Option<Proxy>, ClientError> {
        let intercept = |proxy: &str, no_proxy: &str| {
            let matcher = Matcher::builder().https(proxy).no(no_proxy).build_lossy();
            matcher.intercept(url)
        };
        let proxy = self.https_proxy.expose();
        let is_direct = proxy.is_empty()
            || url.host().is_some_and(is_loopback)
            // The matcher applies `*` to host names only, not to IP addresses.
            || self.no_proxy.split(',').any(|entry| entry.trim() == "*")
            // The matcher treats an invalid proxy as none, so match `NO_PROXY` with a valid one.
            || intercept("proxy.invalid", &self.no_proxy).is_none();
        if is_direct {
            return Ok(None);
        }
        // An `https://` proxy could not be verified, because only the control plane's CA is trusted.
        let selected = intercept(proxy, "")
            .filter(|selected| selected.uri().scheme() == Some(&Scheme::HTTP))
            .ok_or(ClientError::Proxy)?;
        let proxy = Proxy::https(selected.uri().to_string()).map_err(|_| ClientError::Proxy)?;
        Ok(Some(match selected.basic_auth() {
            Some(credentials) => proxy.custom_http_auth(credentials.clone()),
            None => proxy,
        }))
    }
}

#[cfg(test)]
mod tests;
