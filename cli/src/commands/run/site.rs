//! The resources for `torii run --from HOST --to BACKEND`.

use std::net::IpAddr;
use std::path::PathBuf;

use clap::Args;
use http::Uri;
use serde_json::{Value, json};
use torii_resource::gateway_api::GLOBAL_CLASS;
use torii_resource::hostname;

use super::backend::{Backend, BackendArgs};
use super::certificates::is_local_name;
use crate::commands::create::tls_secret;
use crate::error::Failure;
use crate::output::to_yaml;

pub(super) const API_VERSION: &str = "gateway.networking.k8s.io/v1";
pub(super) const NAMESPACE: &str = "default";
const SECRET: &str = "edge-tls";

/// The flags that describe one site.
#[derive(Args, Clone, Debug)]
pub(super) struct SiteArgs {
    /// Hostname to serve over HTTPS, with a port if it is not 443. With http://, there is no TLS. With
    /// :PORT or an IP address, it serves HTTP for any hostname
    #[arg(long, value_name = "HOST[:PORT]", requires = "to", value_parser = parse_from)]
    from: Option<Endpoint>,

    #[command(flatten)]
    backend: BackendArgs,

    /// PEM file with the certificate for --from. It is applied again when it changes [default: a local CA
    /// for names such as localhost or shop.test, and otherwise ACME]
    #[arg(long, value_name = "FILE", requires_all = ["from", "key"])]
    cert: Option<PathBuf>,

    /// PEM file with the private key of --cert
    #[arg(long, value_name = "FILE", requires = "cert")]
    key: Option<PathBuf>,

    /// ACME CA, whose terms you accept: letsencrypt, letsencrypt-staging or the URL of a directory
    /// [default: letsencrypt]
    #[arg(long, value_name = "CA", requires = "from", conflicts_with = "cert")]
    acme: Option<String>,

    /// Port that redirects to HTTPS [default: 80 with port 443 or ACME, and otherwise none]
    #[arg(long, value_name = "PORT", requires = "from")]
    http_port: Option<u16>,

    /// While the application is down on one host, send its requests to the other hosts
    #[arg(long, requires = "from")]
    failover: bool,

    /// File that gets a line of JSON for each request, on each host. Its name ends in access.log, or it
    /// is /dev/stdout
    #[arg(long, value_name = "FILE", requires = "from", value_parser = parse_log_path)]
    access_log: Option<String>,

    /// Print the resources for --from and --to as a start for -f, and exit
    #[arg(long, requires = "from")]
    pub(super) print: bool,
}

/// A host and port, and whether they have TLS.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Endpoint {
    pub(super) host: String,
    pub(super) port: u16,
    pub(super) has_tls: bool,
}

impl Endpoint {
    /// Parses `[SCHEME://]HOST[:PORT]`.
    pub(super) fn parse(text: &str, default_scheme: &str) -> Option<Self> {
        let (scheme, rest) = text.split_once("://").unwrap_or((default_scheme, text));
        let uri: Uri = format!("{scheme}://{rest}").parse().ok()?;
        let (has_tls, default_port) = match scheme {
            "https" => (true, 443),
            "http" => (false, 80),
            _ => return None,
        };
        let host = uri.host()?;
        // This leaves out a user, a path and a port that is not a number.
        let port = match rest.trim_end_matches('/').strip_prefix(host)? {
            "" => default_port,
            port => port
                .strip_prefix(':')?
                .parse()
                .ok()
                .filter(|port| *port > 0)?,
        };
        let host = host.trim_matches(['[', ']']).to_ascii_lowercase();
        (!host.is_empty()).then_some(Self {
            host,
            port,
            has_tls,
        })
    }

    fn ip(&self) -> Option<IpAddr> {
        self.host.parse().ok()
    }

    fn url(&self) -> String {
        let (scheme, default) = if self.has_tls {
            ("https", 443)
        } else {
            ("http", 80)
        };
        let port = (self.port != default).then(|| format!(":{}", self.port));
        let host = match self.ip() {
            Some(IpAddr::V6(ip)) => format!("[{ip}]"),
            _ => self.host.clone(),
        };
        format!("{scheme}://{host}{}", port.unwrap_or_default())
    }
}

fn parse_from(text: &str) -> Result<Endpoint, &'static str> {
    let plain = match text.strip_prefix(':') {
        Some(port) => Endpoint::parse(&format!("0.0.0.0:{port}"), "http"),
        None => Endpoint::parse(text, "http"),
    };
    if let Some(from) = plain
        && from.ip().is_some()
        && !from.has_tls
    {
        return Ok(from);
    }
    Endpoint::parse(text, "https")
        .filter(|from| from.ip().is_none() && hostname::normalize(&from.host).is_some())
        .ok_or("expected a DNS name without a path, such as shop.example.com or localhost:8443, or :8080 for HTTP")
}

fn parse_log_path(text: &str) -> std::io::Result<String> {
    Ok(std::path::absolute(text)?.display().to_string())
}

/// Where the certificate comes from.
#[derive(Debug, PartialEq, Eq)]
enum Certificate {
    Files { cert: PathBuf, key: PathBuf },
    Acme(String),
    LocalCa,
}

/// One hostname in front of one application.
#[derive(Debug)]
pub(super) struct Site {
    from: Endpoint,
    to: Backend,
    /// `None` for plain HTTP.
    certificate: Option<Certificate>,
    redirect_port: Option<u16>,
    has_failover: bool,
    access_log: Option<String>,
}

impl SiteArgs {
    /// Returns the address of `--from` if it is one that other hosts must not reach.
    pub(super) fn loopback_address(&self) -> Option<IpAddr> {
        self.from.as_ref()?.ip().filter(IpAddr::is_loopback)
    }

    /// Returns the site, or `None` without `--from`.
    pub(super) fn resolve(&self) -> Result<Option<Site>, Failure> {
        let Some(from) = self.from.clone() else {
            return Ok(None);
        };
        let to = self.backend.resolve()?;
        let certificate = match (self.cert.clone().zip(self.key.clone()), self.acme.clone()) {
            (None, None) if !from.has_tls && self.http_port.is_none() => None,
            _ if !from.has_tls => {
                return Err(Failure::Usage(
                    "--cert, --acme and --http-port need HTTPS: remove http:// from --from, and use a DNS name"
                        .to_owned(),
                ));
            }
            (Some((cert, key)), _) => Some(Certificate::Files { cert, key }),
            (None, None) if is_local_name(&from.host) => Some(Certificate::LocalCa),
            (None, acme) => Some(Certificate::Acme(
                acme.unwrap_or_else(|| "letsencrypt".to_owned()),
            )),
        };
        let needs_port_80 =
            from.has_tls && from.port == 443 || matches!(certificate, Some(Certificate::Acme(_)));
        let redirect_port = self.http_port.or_else(|| needs_port_80.then_some(80));
        for port in redirect_port.into_iter().chain([from.port]) {
            if to.uses_local_port(port) {
                return Err(Failure::Usage(format!(
                    "the gateway and the application both use port {port}: change --from or --to"
                )));
            }
        }
        if redirect_port == Some(from.port) {
            return Err(Failure::Usage(format!(
                "--from and the redirect both use port {}: choose another --http-port",
                from.port
            )));
        }
        Ok(Some(Site {
            from,
            to,
            certificate,
            redirect_port,
            has_failover: self.failover,
            access_log: self.access_log.clone(),
        }))
    }
}

impl Site {
    /// Returns how to replace the port of one of the listeners.
    pub(super) fn port_fix(&self, port: u16) -> &'static str {
        if port == self.from.port {
            "choose another port with --from HOST:PORT"
        } else {
            "choose another --http-port"
        }
    }

    /// Returns the files that the resources depend on.
    pub(super) fn files(&self) -> Vec<PathBuf> {
        let mut files = match &self.certificate {
            Some(Certificate::Files { cert, key }) => vec![cert.clone(), key.clone()],
            _ => Vec::new(),
        };
        files.extend(self.to.ca.clone());
        files
    }

    /// Returns the resources without the private key, as YAML.
    pub(super) fn printed(&self) -> Result<String, Failure> {
        let Some(Certificate::Files { cert, key }) = &self.certificate else {
            return self.yaml(None);
        };
        let [cert, key] = [cert, key].map(|file| file.display());
        let comment = format!(
            "# HTTPS also needs the output of this command, as another file in the same directory:\n\
             # torii create secret tls {SECRET} --cert {cert} --key {key} --dry-run -o yaml\n"
        );
        Ok(comment + &self.yaml(None)?)
    }

    /// Returns the resources, after checking the certificate. The local CA adds its own later.
    pub(super) fn resources(&self) -> Result<String, Failure> {
        self.yaml(match &self.certificate {
            Some(Certificate::Files { cert, key }) => {
                Some(tls_secret(NAMESPACE, SECRET, cert, key)?)
            }
            _ => None,
        })
    }

    /// Returns what to tell the user once the site is served.
    pub(super) fn summary(&self) -> String {
        format!("Serving {} from {}", self.from.url(), self.to)
    }

    fn yaml(&self, secret: Option<Value>) -> Result<String, Failure> {
        let documents: Result<Vec<_>, _> = self
            .documents()
            .into_iter()
            .chain(self.to.policies()?)
            .chain(secret)
            .map(|document| to_yaml(&document))
            .collect();
        Ok(documents?.join("---\n"))
    }

    fn documents(&self) -> Vec<Value> {
        let Self { from, to, .. } = self;
        let object = |kind, name, spec| {
            let metadata = json!({"name": name, "namespace": NAMESPACE});
            json!({"apiVersion": API_VERSION, "kind": kind, "metadata": metadata, "spec": spec})
        };
        let route = |name, listener, rule: Value| {
            let parent = json!({"name": "edge", "sectionName": listener});
            object(
                "HTTPRoute",
                name,
                json!({"parentRefs": [parent], "rules": [rule]}),
            )
        };
        let listener = |name: &str, port: u16| {
            let mut listener = json!({"name": name, "protocol": name.to_uppercase(), "port": port});
            if from.ip().is_none() {
                listener["hostname"] = json!(from.host);
            }
            listener
        };
        let main = if from.has_tls { "https" } else { "http" };
        let mut listeners = vec![listener(main, from.port)];
        if let Some(certificate) = &self.certificate {
            let mut tls = json!({"certificateRefs": [{"name": SECRET}]});
            if let Certificate::Acme(ca) = certificate {
                tls["options"] = json!({"torii.io/acme": ca});
            }
            listeners[0]["tls"] = tls;
        }
        listeners.extend(self.redirect_port.map(|port| listener("http", port)));
        let mut rule = to.rule();
        if self.has_failover {
            // An application that stops also drops the requests that it has just received.
            rule["retry"] = json!({"attempts": 5, "backoff": "50ms"});
        }
        let mut documents = vec![
            object(
                "Gateway",
                "edge",
                json!({"gatewayClassName": GLOBAL_CLASS, "listeners": listeners}),
            ),
            route("app", main, rule),
        ];
        if self.redirect_port.is_some() {
            let redirect = json!({"scheme": "https", "port": from.port, "statusCode": 308});
            let rule =
                json!({"filters": [{"type": "RequestRedirect", "requestRedirect": redirect}]});
            documents.push(route("https-redirect", "http", rule));
        }
        if self.has_failover {
            let spec = json!({
                "targetRefs": [{"kind": "Gateway", "name": "edge"}],
                "failover": {"zones": [{"from": "Any", "to": "Any"}]},
            });
            documents.push(policy("GlobalTrafficPolicy", &spec));
        }
        if let Some(path) = &self.access_log {
            let spec = json!({"targetRefs": [{"kind": "Gateway", "name": "edge"}], "accessLog": {"path": path}});
            documents.push(policy("ClientTrafficPolicy", &spec));
        }
        documents
    }
}

pub(super) fn policy(kind: &str, spec: &Value) -> Value {
    let metadata = json!({"name": "edge", "namespace": NAMESPACE});
    json!({"apiVersion": "torii.io/v1alpha1", "kind": kind, "metadata": metadata, "spec": spec})
}

#[cfg(test)]
mod tests {
    use clap::{Command, FromArgMatches as _};

    use super::*;
    use crate::commands::manifests::Manifests;
    use crate::commands::run::failover::needs_mtls;

    fn site(line: &str) -> Result<Site, String> {
        let command = SiteArgs::augment_args(Command::new("run").no_binary_name(true));
        let matches = command.try_get_matches_from(line.split(' '));
        let args = matches.and_then(|matches| SiteArgs::from_arg_matches(&matches));
        let site = args.map_err(|error| error.to_string())?.resolve();
        Ok(site.map_err(|error| error.to_string())?.unwrap())
    }

    #[test]
    fn name_and_port_choose_certificate_and_redirect() {
        let acme = |ca: &str| Some(Certificate::Acme(ca.to_owned()));
        for (from, certificate, redirect_port) in [
            ("Shop.Example.com", acme("letsencrypt"), Some(80)),
            (
                "https://shop.example.com:8443/",
                acme("letsencrypt"),
                Some(80),
            ),
            (
                "shop.test --acme=https://ca.test",
                acme("https://ca.test"),
                Some(80),
            ),
            ("shop.internal", Some(Certificate::LocalCa), Some(80)),
            ("localhost:8443", Some(Certificate::LocalCa), None),
            (
                "localhost:8443 --http-port=8080",
                Some(Certificate::LocalCa),
                Some(8080),
            ),
            ("http://shop.example.com", None, None),
            (":8080 --access-log=access.log", None, None),
            ("[::1]:8080", None, None),
        ] {
            for to in [
                "localhost:3000",
                "https://app.internal",
                "[fd00::1]:80",
                "h2c://[::1]:50051",
                "unix:/run/app.sock",
                "h2c://a:1,h2c://b:1",
                "https://a --to=https://10.0.0.1",
            ] {
                let site = site(&format!("--to={to} --from {from}")).unwrap();
                assert_eq!(
                    (&site.certificate, site.redirect_port),
                    (&certificate, redirect_port),
                    "{from}"
                );
                Manifests::from_text(site.printed().unwrap()).unwrap();
            }
        }
    }

    #[test]
    fn only_failover_turns_on_mtls_and_not_beside_a_mesh() {
        for (flag, more, expected) in [
            ("", "", false),
            (" --failover", "", true),
            (" --failover", "---\n{type: Mesh, name: default}", false),
        ] {
            let site = site(&format!("--from=a.test --to=a:1{flag}")).unwrap();
            let manifests = Manifests::from_text(site.printed().unwrap() + more).unwrap();
            assert_eq!(needs_mtls(&manifests), expected, "{flag} {more}");
        }
    }

    #[test]
    fn invalid_flags_name_their_fix() {
        for (line, expected) in [
            ("--from=https://10.0.0.1 --to=a:1", "expected a DNS name"),
            ("--from=a.test/shop --to=a:1", "without a path"),
            ("--from=a.test --to=:3000", "localhost:3000"),
            ("--from=a.test --to=a:65536", "host and port"),
            ("--from=a.test --to=jo@a:1", "host and port"),
            ("--from=a.test --to=grpc://a:1", "host and port"),
            ("--from=a.test --to=0.0.0.0:3000", "localhost:3000"),
            ("--from=a.test --to=a:1,[::1]:443", "change --from or --to"),
            ("--from=a.test --to=unix:app.sock", "absolute path"),
            ("--from=a.test --to=h2c://https://a", "host and port"),
            ("--from=a.test --to=a:1,https://b", "same scheme"),
            ("--from=a.test --to=a:1,unix:/a", "one pool"),
            ("--from=a.test --to=a:1 --to-ca=ca.crt", "add https://"),
            ("--from=a.test --to=localhost:80", "change --from or --to"),
            (
                "--from=http://a.test --to=a:1 --acme=letsencrypt",
                "remove http://",
            ),
            (
                "--from=a.test:8443 --to=a:1 --http-port=8443",
                "another --http-port",
            ),
        ] {
            let error = site(line).unwrap_err();
            assert!(error.contains(expected), "{line}: {error}");
        }
    }
}
