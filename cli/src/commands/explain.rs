//! `torii explain`.

mod evaluator;

use std::net::IpAddr;
use std::path::PathBuf;

use clap::Args;
use serde::Serialize;
use torii_api_types::explain::{ExplainRequest, GatewayRequest, GatewaySelector, OutboundQuery};
use torii_index::ProxyId;
use torii_resource::format::ParseMode;
use torii_resource::gateway_api::NamespacedName;

use crate::error::{Exit, Failure};
use crate::output::{
    OutputFormat, Terminal, TextFormat, error, explanation, print, print_document,
};
use torii_client::context::ConnectionFlags;

use super::manifests::Manifests;
use super::{connect, proxy_arg};
use evaluator::Evaluator;

const EXAMPLES: &str = "\
Examples:
  torii explain https://foo.example.com/api?x=1 --gateway shop/edge
  torii explain http://foo.example.com/api -X POST -H 'content-type: application/json' -f deploy/
  torii explain https://foo.example.com/admin --client-ip 192.0.2.7 -H 'authorization: Bearer x'
  torii explain http://backend.mesh --from web-1
  torii explain https://127.0.0.1:8443/ --sni foo.example.com -H 'host: bar.example.com' -o json

The gateway's zone evaluates the request against the current configuration; no traffic is sent. The global control plane
forwards the query to --zone NAME, or to all zones with a gateway. Of those that have a route for the request, it shows
one in which the request fails, if any, and the notes say how the others differ. If the global control plane is down,
query the zone directly with --context ZONE. With -f, only the given files are used, as in `torii translate`.

The outcome accounts for proxies that are down, TrafficPermissions, the hostnames and dates of certificates, what a
ProxyTemplate removes, backends that fail according to Envoy's load reports, and routes whose requests mostly fail.
Other ProxyTemplate changes are only listed. Edge policies are listed in order, with the one that denies the request.
Credentials only have to be present: they are not verified, and no authorization service or rate limit is asked.
A URL without a port selects the gateway's port 80 or 443, or else its only HTTP or HTTPS port.
With --from, the request comes from the application behind a sidecar and can use mesh hostnames. It is followed
into a cross-mesh gateway.

Exit codes: 0 a route or one of its backends can respond, 3 the request fails, 1 error. With -f, a gateway's backend that
has no Dataplane in the files is assumed to exist.";

/// Explain which route matches a request, why others do not, and what happens to it
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Explain {
    /// Request URL, as a client would send it
    #[arg(value_name = "URL", value_parser = GatewayRequest::get)]
    request: GatewayRequest,

    /// Request method
    #[arg(short = 'X', long, value_name = "METHOD", default_value = "GET")]
    method: String,

    /// Request header (repeatable)
    #[arg(short = 'H', long = "header", value_name = "NAME: VALUE", value_parser = parse_header)]
    headers: Vec<(String, String)>,

    /// TLS server name [default: the URL's host]
    #[arg(long, value_name = "NAME")]
    sni: Option<String>,

    /// Address from which the client connects, for address rules; if it is a trusted proxy,
    /// X-Forwarded-For is evaluated
    #[arg(long, value_name = "ADDRESS")]
    client_ip: Option<IpAddr>,

    /// Gateway that receives the request, as NAMESPACE/NAME, or the name of a MeshGateway
    #[arg(long, value_name = "NAME")]
    gateway: Option<String>,

    /// Mesh of the gateway or proxy [default for --proxy and --from: default]
    #[arg(short, long, value_name = "NAME")]
    mesh: Option<String>,

    /// Dataplane of the gateway that receives the request
    #[arg(long, value_name = "[MESH/]NAME")]
    proxy: Option<String>,

    /// Explain an outbound request through this sidecar instead of a gateway
    #[arg(long, value_name = "[MESH/]NAME", conflicts_with_all = ["gateway", "proxy", "sni", "client_ip"])]
    from: Option<String>,

    /// Use resources from this file or directory (- for standard input) instead of a control plane
    #[arg(short = 'f', long = "file", value_name = "FILE")]
    files: Vec<PathBuf>,

    /// Zone of the gateway; with -f, the zone that the Dataplanes belong to
    #[arg(long, value_name = "NAME")]
    zone: Option<String>,

    /// Output format
    #[arg(short, long, value_name = "FORMAT", value_enum, default_value_t)]
    output: TextFormat,

    #[command(flatten)]
    connection: ConnectionFlags,
}

impl Explain {
    pub(crate) async fn run(self, terminal: Terminal) -> Result<Exit, Failure> {
        if self.from.is_some() && self.zone.is_some() && self.files.is_empty() {
            return Err(Failure::Usage(
                "--zone with --from requires -f; without files, the sidecar's own zone is used"
                    .to_owned(),
            ));
        }
        let proxy = self
            .from
            .as_ref()
            .or(self.proxy.as_ref())
            .map(|name| self.proxy_id(name))
            .transpose()?;
        let evaluator = match self.read_manifests(terminal)? {
            Some(manifests) => Evaluator::Files(manifests, self.zone.clone()),
            None => Evaluator::ControlPlane(connect(&self.connection, terminal)?),
        };
        let is_served = match proxy {
            Some(proxy) if self.from.is_some() => {
                self.run_outbound(&evaluator, proxy, terminal).await?
            }
            proxy => self.run_gateway(&evaluator, proxy, terminal).await?,
        };
        Ok(if is_served {
            Exit::Success
        } else {
            Exit::NotServed
        })
    }

    /// Explains a request to a gateway, and returns whether it is served.
    async fn run_gateway(
        &self,
        evaluator: &Evaluator,
        proxy: Option<ProxyId>,
        terminal: Terminal,
    ) -> Result<bool, Failure> {
        let (mesh, proxy) = proxy.map(|proxy| (proxy.mesh, proxy.name)).unzip();
        let query = ExplainRequest {
            selector: GatewaySelector {
                mesh: mesh.or_else(|| self.mesh.clone()),
                gateway: self.gateway.clone().map(|name| {
                    NamespacedName::parse(&name).map_or(name, |name| name.resource_name())
                }),
                proxy,
            },
            request: self.request(),
        };
        let explanation = evaluator.gateway(&query, self.zone.as_deref()).await?;
        let text = || explanation::render(&explanation, terminal.color_stdout);
        self.print_explanation(&explanation, text)?;
        Ok(evaluator.is_served(&explanation))
    }

    /// Explains an outbound request through a sidecar, and returns whether it is served.
    async fn run_outbound(
        &self,
        evaluator: &Evaluator,
        from: ProxyId,
        terminal: Terminal,
    ) -> Result<bool, Failure> {
        let query = OutboundQuery {
            mesh: from.mesh,
            proxy: from.name,
            host: self.request.host().to_owned(),
            request: self.request(),
        };
        let path = evaluator.outbound(&query).await?;
        let text = || {
            let mut text = explanation::render_client(&path.sidecar, terminal.color_stdout);
            for gateway in &path.gateways {
                text += "\nat the cross-mesh gateway:\n";
                text += &explanation::render(gateway, terminal.color_stdout);
            }
            text
        };
        self.print_explanation(&path, text)?;
        Ok(path.sidecar.outcome.is_served())
    }

    /// Resolves a Dataplane's `[MESH/]NAME` with `--mesh`.
    fn proxy_id(&self, text: &str) -> Result<ProxyId, Failure> {
        proxy_arg::resolve(text, self.mesh.as_deref())
    }

    /// Reads the files given with `-f`. Returns `None` if there are none and a zone must be
    /// queried.
    fn read_manifests(&self, terminal: Terminal) -> Result<Option<Manifests>, Failure> {
        if self.files.is_empty() {
            return Ok(None);
        }
        if self.connection.is_explicit() {
            return Err(Failure::Usage(
                "-f does not use a control plane; remove --context and --address".to_owned(),
            ));
        }
        let manifests = Manifests::read(&self.files, ParseMode::ReadOnly, terminal)?;
        for warning in manifests.warnings() {
            error::warn(&warning, terminal);
        }
        Ok(Some(manifests))
    }

    fn print_explanation(
        &self,
        document: &impl Serialize,
        text: impl FnOnce() -> String,
    ) -> Result<(), Failure> {
        match self.output {
            TextFormat::Text => print(&text()),
            TextFormat::Json => print_document(document, OutputFormat::Json),
            TextFormat::Yaml => print_document(document, OutputFormat::Yaml),
        }
    }

    fn request(&self) -> GatewayRequest {
        let mut request = self.request.clone();
        request.client_ip = self.client_ip;
        complete(
            request,
            &self.method,
            self.headers.clone(),
            self.sni.as_deref(),
        )
    }
}

/// Adds a method, headers and a server name to the request for a URL.
pub(super) fn complete(
    mut request: GatewayRequest,
    method: &str,
    headers: impl IntoIterator<Item = (String, String)>,
    sni: Option<&str>,
) -> GatewayRequest {
    method.clone_into(&mut request.method);
    for (name, value) in headers {
        // As in curl, a `Host` header overrides the URL's host.
        if name.eq_ignore_ascii_case("host") {
            request.authority = value;
        } else {
            request.headers.push((name, value));
        }
    }
    if request.tls && sni.is_some() {
        request.server_name = sni.map(str::to_owned);
    }
    request
}

/// Parses `NAME: VALUE`.
fn parse_header(text: &str) -> Result<(String, String), String> {
    match text.split_once(':') {
        Some((name, value)) if !name.trim().is_empty() => {
            Ok((name.trim().to_owned(), value.trim().to_owned()))
        }
        _ => Err("expected NAME: VALUE, e.g. 'x-user: jo'".to_owned()),
    }
}
