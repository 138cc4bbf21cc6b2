//! The application of `torii run --to`, and the resources that lead to it.

use std::fmt;
use std::net::IpAddr;
use std::path::{Path, PathBuf};

use clap::Args;
use serde_json::{Value, json};
use torii_ir::tls::CaBundle;
use torii_resource::gateway_api::{EDGE_GROUP, HOST_KIND, HostAddress, HostBackend, parse_host};

use super::site::{API_VERSION, Endpoint, NAMESPACE, policy};
use crate::commands::manifests;
use crate::error::Failure;

/// Name of the route, and of the policies for its backends.
const NAME: &str = "app";
/// Name of the ConfigMap with the file of `--to-ca`.
const CA_NAME: &str = "app-ca";

/// The flags that describe the application.
#[derive(Args, Clone, Debug, Default)]
pub(super) struct BackendArgs {
    /// The application: HOST:PORT or unix:PATH. Start with https:// for TLS, or with h2c:// for HTTP/2
    /// without TLS. Repeat it to balance over several hosts
    #[arg(long, value_name = "ADDRESS", requires = "from", value_delimiter = ',', value_parser = parse_target)]
    to: Vec<Target>,

    /// PEM file with the CA of an https:// application, or its self-signed certificate [default: the
    /// host's CAs]
    #[arg(long, value_name = "FILE", requires = "to")]
    to_ca: Option<PathBuf>,

    /// The name in the certificate of an https:// application [default: the host of --to]
    #[arg(long, value_name = "NAME", requires = "to")]
    to_server_name: Option<String>,

    /// Accept any certificate of an https:// application. Whoever can intercept the connection can then
    /// read the requests
    #[arg(long, requires = "to", conflicts_with = "to_ca")]
    to_insecure: bool,

    /// Request this path every 2 s, and avoid the instances that do not answer 200 or 204
    #[arg(long, value_name = "PATH", requires = "to")]
    health_path: Option<String>,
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
    /// Either all are Unix sockets, or none is.
    addresses: Vec<HostAddress>,
    /// The file of `--to-ca`.
    pub(super) ca: Option<PathBuf>,
    server_name: Option<String>,
    is_insecure: bool,
    health_path: Option<String>,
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
            let is_socket = |target: &Target| matches!(target.address, HostAddress::Unix(_));
            if is_socket(target) != is_socket(&self.to[0]) {
                return usage(
                    "--to has both Unix sockets and hosts, which cannot form one pool: use only one of the two",
                );
            }
            if !addresses.contains(&target.address) {
                addresses.push(target.address.clone());
            }
        }
        let has_tls_flag =
            self.to_ca.is_some() || self.to_server_name.is_some() || self.to_insecure;
        if has_tls_flag && scheme != Scheme::Https {
            return usage(
                "--to-ca, --to-server-name and --to-insecure need TLS: add https:// to --to",
            );
        }
        Ok(Backend {
            scheme,
            addresses,
            ca: self.to_ca.clone(),
            server_name: self.to_server_name.clone(),
            is_insecure: self.to_insecure,
            health_path: self.health_path.clone(),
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
        let mut rule = json!({"backendRefs": self.references()});
        // A server with its own certificate expects its own name.
        if self.scheme == Scheme::Https
            && let Some((name, _)) = self.hosts().next()
            && name.parse::<IpAddr>().is_err()
        {
            rule["filters"] = json!([{"type": "URLRewrite", "urlRewrite": {"hostname": name}}]);
        }
        rule
    }

    /// Returns the policies for the rule's backends, with what they refer to. Fails if the CA is unusable.
    pub(super) fn policies(&self) -> Result<Vec<Value>, Failure> {
        let mut documents = Vec::new();
        if let Some(path) = &self.health_path {
            let spec = json!({"targetRefs": [{"kind": "HTTPRoute", "name": NAME}], "healthCheck": {"path": path}});
            documents.push(policy("BackendTrafficPolicy", &spec));
        }
        if self.scheme != Scheme::Https {
            return Ok(documents);
        }
        let mut hosts: Vec<_> = self.hosts().map(|(host, _)| host).collect();
        hosts.dedup();
        let mut validation = json!({"hostname": self.server_name.as_deref().unwrap_or(hosts[0])});
        if let Some(file) = &self.ca {
            let metadata = json!({"name": CA_NAME, "namespace": NAMESPACE});
            let data = json!({"ca.crt": read_ca(file)?});
            documents.push(json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data}));
            validation["caCertificateRefs"] =
                json!([{"group": "", "kind": "ConfigMap", "name": CA_NAME}]);
        } else if self.is_insecure {
            validation["wellKnownCACertificates"] = json!("torii.io/insecure-skip-verify");
        } else {
            validation["wellKnownCACertificates"] = json!("System");
        }
        // Otherwise each instance would need a certificate for the name of the first.
        if hosts.len() > 1 && self.server_name.is_none() && !self.is_insecure {
            let names = hosts
                .iter()
                .map(|host| json!({"type": "Hostname", "hostname": host}));
            validation["subjectAltNames"] = names.collect();
        }
        // Without a port, the policy would turn on TLS for the host's other applications.
        let targets = self.references().into_iter().map(|reference| {
            let mut target =
                json!({"group": EDGE_GROUP, "kind": HOST_KIND, "name": reference["name"]});
            if let Some(port) = reference["port"].as_u64() {
                target["sectionName"] = json!(port.to_string());
            }
            target
        });
        let spec = json!({"targetRefs": targets.collect::<Value>(), "validation": validation});
        let metadata = json!({"name": NAME, "namespace": NAMESPACE});
        documents.push(json!({"apiVersion": API_VERSION, "kind": "BackendTLSPolicy", "metadata": metadata, "spec": spec}));
        Ok(documents)
    }

    fn references(&self) -> Vec<Value> {
        let prefix = if self.scheme == Scheme::H2c {
            "h2c://"
        } else {
            ""
        };
        let mut references = Vec::new();
        for address in &self.addresses {
            let mut reference = json!({"group": EDGE_GROUP, "kind": HOST_KIND});
            match address {
                HostAddress::Tcp(host, port) => {
                    reference["name"] = json!(format!("{prefix}{host}"));
                    reference["port"] = json!(port);
                }
                HostAddress::Unix(path) => {
                    reference["name"] = json!(format!("{prefix}unix:{path}"))
                }
            }
            references.push(reference);
        }
        references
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
        BackendArgs {
            to,
            to_ca,
            ..BackendArgs::default()
        }
        .resolve()
        .unwrap()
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
            assert!(backend.policies().unwrap().is_empty());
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
        let documents = backend.policies().unwrap();
        assert_eq!(documents[0]["data"]["ca.crt"], pem);
        let validation = &documents[1]["spec"]["validation"];
        assert_eq!(validation["subjectAltNames"][1]["hostname"], "b");
        for (text, expected) in [("", "no certificate"), ("PRIVATE KEY", "private key")] {
            std::fs::write(&file, text).unwrap();
            let error = backend.policies().unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
        }
    }
}
