//! `torii explain`.

use std::path::PathBuf;

use clap::{Args, ValueEnum};
use serde::Serialize;
use torii_mesh::ProxyId;
use torii_render::{
    ExplainRequest, Explanation, GatewayRequest, GatewaySelector, OutboundQuery, RequestOutcome,
    ResponseSource,
};
use torii_resource::format::ParseMode;

use crate::error::{Exit, Failure};
use crate::offline;
use crate::output::{OutputFormat, Terminal, error, explanation, print, print_document};
use torii_client::context::ConnectionFlags;

use super::manifests::Manifests;
use super::{connect, proxy_arg};

const EXAMPLES: &str = "\
Examples:
  torii explain https://foo.example.com/api?x=1 --gateway edge-gateway
  torii explain http://foo.example.com/api -X POST -H 'content-type: application/json' -f deploy/
  torii explain http://backend.mesh --from web-1
  torii explain https://127.0.0.1:8443/ --sni foo.example.com -H 'host: bar.example.com' -o json

The zone of the gateway says what that does with the request, as its configuration stands now; nothing is sent through any
Envoy. The global passes the question on: to --zone NAME, else to the first zone that has such a gateway. While the global is
away, ask the zone itself, with --context ZONE. With -f no control plane is asked: the documents are all that there is, as in
`torii translate`.
Whether the endpoints answer is what the gateway's Envoy has told of the requests that it sent to them. What a ProxyTemplate
changes is not known, but named.
A URL without a port means the gateway's port 80 or 443, else its only one for http or https.
With --from it is the request of an application beside a proxy, which may ask for names of the mesh.

Exit codes: 0 a route takes the request (with --from: a service can answer it), 3 none does, 1 there is no answer.";

/// Say which route a request gets, why not another one, and what becomes of it
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Explain {
    /// URL of the request, as a client would write it
    #[arg(value_name = "URL", value_parser = GatewayRequest::get)]
    request: GatewayRequest,

    /// Method
    #[arg(short = 'X', long, value_name = "METHOD", default_value = "GET")]
    method: String,

    /// Header of the request; may be given several times
    #[arg(short = 'H', long = "header", value_name = "NAME: VALUE", value_parser = header)]
    headers: Vec<(String, String)>,

    /// Server name of the TLS handshake. Default: the host of the URL
    #[arg(long, value_name = "NAME")]
    sni: Option<String>,

    /// MeshGateway that is meant
    #[arg(long, value_name = "NAME")]
    gateway: Option<String>,

    /// Mesh of the gateway
    #[arg(short, long, value_name = "NAME")]
    mesh: Option<String>,

    /// Dataplane of the gateway that is meant
    #[arg(long, value_name = "MESH/NAME", value_parser = proxy_arg::parse, conflicts_with = "mesh")]
    proxy: Option<ProxyId>,

    /// Proxy beside the application that makes the request, instead of a gateway. Without a mesh: default
    #[arg(long, value_name = "[MESH/]NAME", value_parser = beside, conflicts_with_all = ["mesh", "gateway", "proxy", "sni"])]
    from: Option<ProxyId>,

    /// Files to answer from: file, folder of files, or - for standard input
    #[arg(short = 'f', long = "file", value_name = "FILE")]
    files: Vec<PathBuf>,

    /// Zone whose gateway is meant; with -f: the zone that the Dataplanes are in
    #[arg(long, value_name = "NAME")]
    zone: Option<String>,

    /// How to print it
    #[arg(short, long, value_name = "FORMAT", value_enum, default_value_t)]
    output: TextFormat,

    #[command(flatten)]
    connection: ConnectionFlags,
}

/// How to write an explanation down.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
enum TextFormat {
    /// For people
    #[default]
    Text,
    /// For programs
    Json,
    /// For people and programs
    Yaml,
}

impl Explain {
    pub(crate) async fn run(self, terminal: Terminal) -> Result<Exit, Failure> {
        if let Some(from) = &self.from {
            return self.run_client(from, terminal).await;
        }
        let question = self.question();
        let explanation = match self.sources(terminal)? {
            None => {
                let client = connect(&self.connection, terminal)?;
                client.explain(&question, self.zone.as_deref()).await?
            }
            Some(sources) => {
                offline::explain(sources.documents(), &question, self.zone.as_deref())?
            }
        };
        let text = || explanation::render(&explanation, terminal.paint_out);
        self.show(&explanation, text)?;
        Ok(exit(&explanation))
    }

    /// For an application beside a proxy.
    async fn run_client(&self, from: &ProxyId, terminal: Terminal) -> Result<Exit, Failure> {
        if self.zone.is_some() && self.files.is_empty() {
            return Err(Failure::Usage(
                "--zone with --from needs -f: without files the zone of the proxy answers"
                    .to_owned(),
            ));
        }
        let question = OutboundQuery {
            mesh: from.mesh.clone(),
            proxy: from.name.clone(),
            host: self.request.host().to_owned(),
            request: self.request(),
        };
        let explanation = match self.sources(terminal)? {
            None => {
                let client = connect(&self.connection, terminal)?;
                client.explain_client(&question).await?
            }
            Some(sources) => {
                offline::explain_client(sources.documents(), &question, self.zone.as_deref())?
            }
        };
        let text = || explanation::render_client(&explanation, terminal.paint_out);
        self.show(&explanation, text)?;
        Ok(match explanation.outcome.answers() {
            true => Exit::Success,
            false => Exit::NotServed,
        })
    }

    /// The files to answer from; none: a zone is asked.
    fn sources(&self, terminal: Terminal) -> Result<Option<Manifests>, Failure> {
        if self.files.is_empty() {
            return Ok(None);
        }
        if self.connection.are_said() {
            return Err(Failure::Usage(
                "with -f no control plane is asked: leave --context and --address out".to_owned(),
            ));
        }
        let sources = Manifests::read(&self.files, ParseMode::Look)?;
        for warning in sources.warnings() {
            error::warn(&warning, terminal);
        }
        Ok(Some(sources))
    }

    fn show(&self, answer: &impl Serialize, text: impl FnOnce() -> String) -> Result<(), Failure> {
        match self.output {
            TextFormat::Text => print(&text()),
            TextFormat::Json => print_document(answer, OutputFormat::Json),
            TextFormat::Yaml => print_document(answer, OutputFormat::Yaml),
        }
    }

    fn request(&self) -> GatewayRequest {
        let mut request = self.request.clone();
        request.method.clone_from(&self.method);
        for (name, value) in &self.headers {
            // As curl does it: the header instead of the URL's host.
            if name.eq_ignore_ascii_case("host") {
                request.authority.clone_from(value);
            } else {
                request.headers.push((name.clone(), value.clone()));
            }
        }
        if request.tls && self.sni.is_some() {
            request.server_name.clone_from(&self.sni);
        }
        request
    }

    fn question(&self) -> ExplainRequest {
        let proxy = self.proxy.as_ref();
        ExplainRequest {
            which: GatewaySelector {
                mesh: proxy
                    .map(|proxy| proxy.mesh.clone())
                    .or_else(|| self.mesh.clone()),
                gateway: self.gateway.clone(),
                proxy: proxy.map(|proxy| proxy.name.clone()),
            },
            request: self.request(),
        }
    }
}

/// `[MESH/]NAME` of a Dataplane.
fn beside(text: &str) -> Result<ProxyId, String> {
    match text.contains('/') {
        true => proxy_arg::parse(text),
        false => proxy_arg::parse(&format!("default/{text}")),
    }
}

/// Whether a route has said what becomes of the request.
fn exit(explanation: &Explanation) -> Exit {
    match &explanation.outcome {
        RequestOutcome::Forwarded(_) | RequestOutcome::Connected { .. } => Exit::Success,
        RequestOutcome::Answered(answered) if answered.by == ResponseSource::Route => Exit::Success,
        _ => Exit::NotServed,
    }
}

/// `NAME: VALUE`.
fn header(text: &str) -> Result<(String, String), String> {
    match text.split_once(':') {
        Some((name, value)) if !name.trim().is_empty() => {
            Ok((name.trim().to_owned(), value.trim().to_owned()))
        }
        _ => Err("it must be name and value of a header, e.g. 'x-user: jo'".to_owned()),
    }
}
