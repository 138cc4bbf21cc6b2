//! The application of `torii run --to`, and the resources that lead to it.

use std::fmt;
use std::net::IpAddr;
use std::path::{Path, PathBuf};

use clap::Args;
use serde_json::{Value, json};
use torii_ir::tls::CaBundle;
use torii_resource::gateway_api::{
    EDGE_GROUP, HOST_KIND, HostAddress, HostBackend, MESH_GROUP, parse_host,
};
use torii_resource::meta::label;

use super::site::Endpoint;
use crate::commands::manifests;
use crate::error::Failure;

/// Name of the MeshExternalService.
const SERVICE: &str = "app";

/// The flags that describe the application.
#[derive(Args, Debug)]
pub(super) struct BackendArgs {
    /// The application: HOST:PORT or unix:PATH. Start with https:// for TLS, or with h2c:// for HTTP/2
    /// without TLS. Repeat it to balance over several hosts
    #[arg(long, value_name = "ADDRESS", requires = "from", value_delimiter = ',', value_parser = parse_target)]
    to: Vec<Target>,

    /// PEM file with the CA of an https:// application, or its self-signed certificate [default: the
    /// host's CAs]
    #[arg(long, value_name = "FILE", requires = "to")]
    to_ca: Option<PathBuf>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Scheme {
    Http,
    Https,
    H2c,
}

/// One value of `--to`.
#[derive(Clone, Debug)]
struct Target {
    scheme: Scheme,
    address: HostAddress,
}

fn parse_target(text: &str) -> Result<Target, &'static str> {
    const EXPECTED: &str = "expected a host and port without a path, such as localhost:3000, or unix: and an absolute path of at most 107 characters without spaces";
    // Only a Unix socket is a Host without a port.
    if let Ok(socket) = HostBackend::parse(text, None) {
        return Ok(Target {
            scheme: if socket.is_h2c {
                Scheme::H2c
            } else {
                Scheme::Http
            },
            address: socket.address,
        });
    }
    let h2c_url = text
        .strip_prefix("h2c://")
        .map(|rest| format!("http://{rest}"));
    let endpoint = Endpoint::parse(h2c_url.as_deref().unwrap_or(text), "http").ok_or(EXPECTED)?;
    let host = parse_host(&endpoint.host).ok_or(EXPECTED)?;
    Ok(Target {
        scheme: match h2c_url {
            Some(_) => Scheme::H2c,
            None if endpoint.has_tls => Scheme::Https,
            None => Scheme::Http,
        },
        address: HostAddress::Tcp(host, endpoint.port),
    })
}

/// The instances of one application.
#[derive(Debug)]
pub(super) struct Backend {
    scheme: Scheme,
    /// A Unix socket is the only address.
    addresses: Vec<HostAddress>,
    /// The file of `--to-ca`.
    pub(super) ca: Option<PathBuf>,
}

impl BackendArgs {
    /// Checks that the flags fit together.
    pub(super) fn resolve(&self) -> Result<Backend, Failure> {
        let usage = |message: &str| Err(Failure::Usage(message.to_owned()));
        let Some(scheme) = self.to.first().map(|first| first.scheme) else {
            return usage("--from needs the address of the application: add --to");
        };
        let mut addresses = Vec::new();
        for target in &self.to {
            if target.scheme != scheme {
                return usage(
                    "the addresses of --to differ in their protocol: give all the same scheme",
                );
            }
            if self.to.len() > 1 && matches!(target.address, HostAddress::Unix(_)) {
                return usage(
                    "a Unix socket must be the only address of --to: for more, use -f with a backendRef for each",
                );
            }
            if !addresses.contains(&target.address) {
                addresses.push(target.address.clone());
            }
        }
        if self.to_ca.is_some() && scheme != Scheme::Https {
            return usage("--to-ca needs TLS: add https:// to --to");
        }
        Ok(Backend {
            scheme,
            addresses,
            ca: self.to_ca.clone(),
        })
    }
}

impl Backend {
    /// Returns whether an instance listens on this port of the loopback interface.
    pub(super) fn uses_local_port(&self, wanted: u16) -> bool {
        self.hosts().any(|(host, port)| {
            port == wanted
                && (host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback()))
        })
    }

    /// Returns the HTTPRoute's rule that sends all requests to the application.
    pub(super) fn rule(&self) -> Value {
        if let Some(host) = self.host_reference() {
            return json!({"backendRefs": [host]});
        }
        let service = json!({"group": MESH_GROUP, "kind": "MeshExternalService", "name": SERVICE});
        let mut rule = json!({"backendRefs": [service]});
        // A server with its own certificate expects its own name.
        if self.scheme == Scheme::Https
            && let Some((name, _)) = self.hosts().next()
            && name.parse::<IpAddr>().is_err()
        {
            rule["filters"] = json!([{"type": "URLRewrite", "urlRewrite": {"hostname": name}}]);
        }
        rule
    }

    /// Returns the MeshExternalService that the rule refers to, if any. Fails if the CA is unusable.
    pub(super) fn service(&self) -> Result<Option<Value>, Failure> {
        if self.host_reference().is_some() {
            return Ok(None);
        }
        let protocol = if self.scheme == Scheme::H2c {
            "http2"
        } else {
            "http"
        };
        let endpoints: Vec<_> = self
            .hosts()
            .map(|(host, port)| json!({"address": host, "port": port}))
            .collect();
        let mut spec = json!({"match": {"port": 80, "protocol": protocol}, "endpoints": endpoints});
        if self.scheme == Scheme::Https {
            spec["tls"] = json!({"enabled": true});
            if let Some(file) = &self.ca {
                let pem = read_ca(file)?;
                spec["tls"]["verification"]["caCert"] = json!({"inlineString": pem});
            }
            // Otherwise each instance would need a certificate for the name of the first.
            if self.addresses.len() > 1 {
                let names = self
                    .hosts()
                    .map(|(host, _)| json!({"type": "Exact", "value": host}));
                spec["tls"]["verification"]["subjectAltNames"] = names.collect();
            }
        }
        let mut service = json!({"type": "MeshExternalService", "mesh": "default", "name": SERVICE, "spec": spec});
        service["labels"][label::SYSTEM_RESOLVER] = json!("true");
        Ok(Some(service))
    }

    /// Returns `None` if a `Host` cannot describe the application. Several addresses need one cluster, so
    /// that a request can try another.
    pub(super) fn host_reference(&self) -> Option<Value> {
        let prefix = match self.scheme {
            Scheme::Http => "",
            Scheme::H2c => "h2c://",
            Scheme::Https => return None,
        };
        let mut reference = json!({"group": EDGE_GROUP, "kind": HOST_KIND});
        match self.addresses.as_slice() {
            [HostAddress::Tcp(host, port)] => {
                reference["name"] = json!(format!("{prefix}{host}"));
                reference["port"] = json!(port);
            }
            [HostAddress::Unix(path)] => reference["name"] = json!(format!("{prefix}unix:{path}")),
            _ => return None,
        }
        Some(reference)
    }

    fn hosts(&self) -> impl Iterator<Item = (&str, u16)> {
        self.addresses.iter().filter_map(|address| match address {
            HostAddress::Tcp(host, port) => Some((host.as_str(), *port)),
            HostAddress::Unix(_) => None,
        })
    }
}

impl fmt::Display for Backend {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let scheme = match self.scheme {
            Scheme::Http => "http",
            Scheme::Https => "https",
            Scheme::H2c => "h2c",
        };
        let urls = self.addresses.iter().map(|address| match address {
            HostAddress::Tcp(host, port) if host.contains(':') => {
                format!("{scheme}://[{host}]:{port}")
            }
            HostAddress::Tcp(host, port) => format!("{scheme}://{host}:{port}"),
            HostAddress::Unix(path) => format!("unix:{path}"),
        });
        f.write_str(&urls.collect::<Vec<_>>().join(", "))
    }
}

fn read_ca(file: &Path) -> Result<String, Failure> {
    let invalid = |reason: &str| Failure::Usage(format!("--to-ca {}: {reason}", file.display()));
    let pem = manifests::read(file)?;
    // The text becomes part of a resource that is not secret.
    if pem.contains("PRIVATE KEY") {
        return Err(invalid(
            "it contains a private key: keep only the certificates",
        ));
    }
    CaBundle::parse(pem.as_bytes()).map_err(|reason| invalid(&reason))?;
    Ok(pem)
}

#[cfg(test)]
mod tests {
    use torii_auth::local_ca::{self, CA_CERTIFICATE};
    use torii_runtime::clock;

    use super::*;

    fn backend(addresses: &str, to_ca: Option<PathBuf>) -> Backend {
        let to = addresses
            .split(',')
            .map(|text| parse_target(text).unwrap())
            .collect();
        BackendArgs { to, to_ca }.resolve().unwrap()
    }

    #[test]
    fn one_address_without_tls_is_a_host() {
        for (to, name, shown) in [
            ("[::1]:3000", "::1", "http://[::1]:3000"),
            ("h2c://App:1,h2c://app:1", "h2c://app", "h2c://app:1"),
            ("unix:///run/A.sock", "unix:/run/A.sock", "unix:/run/A.sock"),
            ("h2c://unix:/a", "h2c://unix:/a", "unix:/a"),
        ] {
            let backend = backend(to, None);
            assert_eq!(backend.rule()["backendRefs"][0]["name"], name);
            assert_eq!(backend.service().unwrap(), None);
            assert_eq!(backend.to_string(), shown);
        }
    }

    #[test]
    fn private_ca_is_checked_and_verifies_each_address() {
        let dir = tempfile::tempdir().unwrap();
        let ca_dir = dir.path().join("ca");
        local_ca::load_or_create(&ca_dir, "test", clock::now()).unwrap();
        let file = ca_dir.join(CA_CERTIFICATE);
        let pem = std::fs::read_to_string(&file).unwrap();
        let backend = backend("https://a,https://b", Some(file.clone()));
        let service = backend.service().unwrap().unwrap();
        let verification = &service["spec"]["tls"]["verification"];
        assert_eq!(verification["caCert"]["inlineString"], pem);
        assert_eq!(verification["subjectAltNames"][1]["value"], "b");
        for (text, expected) in [("", "no certificate"), ("PRIVATE KEY", "private key")] {
            std::fs::write(&file, text).unwrap();
            let error = backend.service().unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
        }
    }
}
