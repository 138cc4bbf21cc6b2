//! `torii migrate verify`.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{BufRead as _, BufReader};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::{Args, value_parser};
use http::header::HOST;
use reqwest::dns::{Addrs, Name, Resolve, Resolving};
use reqwest::{Client, Method, Url};
use serde::Serialize;
use tokio::time::{MissedTickBehavior, interval};
use torii_client::context::ConnectionFlags;
use torii_client::root_cause;
use torii_migrate::compare::{AnswerDifference, GatewayAnswer, compare};
use torii_migrate::requests::{self, RequestList, SafeRequest, TestedListener};
use torii_migrate::{access_log, source::KumaDocument};
use torii_resource::duration::DurationArg;
use torii_resource::format::kubernetes::SYSTEM_NAMESPACE;
use torii_resource::registry;

use crate::commands::connect;
use crate::error::{Exit, Failure};
use crate::output::table::TextTable;
use crate::output::{OutputFormat, Terminal, error, print, print_document};

/// How often a request is sent to each gateway if the first answers differ.
const SAMPLES: usize = 10;
/// Number of bytes at the start of a body that are compared.
const MAX_BODY_BYTES: usize = 1 << 20;

const EXAMPLES: &str = "\
Examples:
  torii migrate verify http://10.1.0.20:8080 http://10.1.0.21:8080
                                              derive the requests from the routes in Torii
  torii migrate verify https://old.example.com https://10.1.0.21 --access-log gateway.log

Only GET, HEAD and OPTIONS requests are sent, one at a time, without bodies or credentials. Each has the hostname of its route
in the Host header and in SNI. The status, the headers and the first MiB of the body are compared. If two answers differ, the
request is sent 10 times to tell a difference from a response that varies.

Exit codes:
  0  the answers are the same
  1  error
  3  an answer differs, or neither gateway answers a request";

/// Send the same safe requests to two gateways and list the differences
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
pub(super) struct VerifyMigration {
    /// Scheme, host and port of a listener of the Kuma gateway
    #[arg(value_name = "OLD_URL")]
    old: Url,

    /// Scheme, host and port of the same listener of the Torii gateway
    #[arg(value_name = "NEW_URL")]
    new: Url,

    /// Derive the requests from the gateways, routes and patches in this file or directory
    /// (repeatable) [default: from those in the control plane]
    #[arg(short = 'f', long = "file", value_name = "FILE")]
    files: Vec<PathBuf>,

    /// Repeat the most frequent requests of this log, in Kuma's, Envoy's or the combined format, or
    /// JSON lines with `method`, `path` and `authority`
    #[arg(long, value_name = "FILE", conflicts_with = "files")]
    access_log: Option<PathBuf>,

    /// Hostname for the listeners and routes that have none, or a wildcard that matches it. With HTTPS,
    /// the certificate must be valid for it [default: the host of OLD_URL]
    #[arg(long, value_name = "NAME")]
    host: Option<String>,

    /// Maximum number of different requests
    #[arg(long, value_name = "NUMBER", default_value_t = 1000, value_parser = value_parser!(u32).range(1..))]
    max_requests: u32,

    /// Maximum number of requests per second to each gateway
    #[arg(long, value_name = "NUMBER", default_value_t = 20, value_parser = value_parser!(u32).range(1..=10_000))]
    rate: u32,

    /// Timeout of each request
    #[arg(long, value_name = "DURATION", default_value = "10s")]
    timeout: DurationArg,

    /// Response header that may differ (repeatable). Dates, request IDs and timings always may
    #[arg(long = "ignore-header", value_name = "NAME")]
    ignored_headers: Vec<String>,

    /// CA certificate of both gateways (PEM) [default: the system's CAs]
    #[arg(long, value_name = "FILE")]
    gateway_ca_file: Option<PathBuf>,

    /// Output format
    #[arg(short, long, value_name = "FORMAT", value_enum, default_value_t)]
    output: OutputFormat,

    #[command(flatten)]
    connection: ConnectionFlags,
}

#[derive(Default, Serialize)]
#[serde(rename_all = "camelCase")]
struct VerifyOutput {
    /// Number of different requests that were sent.
    requests: usize,
    /// Number of requests with the same answer, by status.
    same: BTreeMap<String, usize>,
    different: Vec<DifferentAnswer>,
    /// What was not sent or not compared, and why.
    not_covered: Vec<String>,
}

#[derive(Serialize)]
struct DifferentAnswer {
    request: SafeRequest,
    differences: Vec<AnswerDifference>,
}

impl VerifyMigration {
    pub(super) async fn run(self, terminal: Terminal) -> Result<Exit, Failure> {
        let old = self.gateway(&self.old).await?;
        let new = self.gateway(&self.new).await?;
        let RequestList {
            mut requests,
            mut not_covered,
        } = self.requests(terminal).await?;
        if requests.is_empty() {
            not_covered.insert(0, "found no safe request to send; pass the gateway's HTTP routes with -f, or its log with --access-log".to_owned());
            return Err(Failure::Other(not_covered.join("\n  ")));
        }
        let omitted = requests.drain(requests.len().min(self.max_requests as usize)..);
        if let omitted @ 1.. = omitted.count() {
            not_covered.push(format!("{omitted} requests: over --max-requests"));
        }
        let mut output = VerifyOutput {
            requests: requests.len(),
            not_covered,
            ..VerifyOutput::default()
        };
        let mut pace = interval(Duration::from_secs(1) / self.rate);
        pace.set_missed_tick_behavior(MissedTickBehavior::Delay);
        for mut request in requests {
            if request.host.is_empty() {
                let host = self.host().or_else(|| self.old.host_str());
                request.host = host.unwrap_or_default().to_owned();
            }
            let mut from_old = Vec::new();
            let mut from_new = Vec::new();
            for _ in 0..SAMPLES {
                pace.tick().await;
                let answers = tokio::join!(old.send(&request), new.send(&request));
                // Repeating a request that fails could take as many timeouts.
                let is_failure = !answers.0.is_response() || !answers.1.is_response();
                from_old.push(answers.0);
                from_new.push(answers.1);
                if from_old == from_new || is_failure {
                    break;
                }
            }
            output.add(request, &from_old, &from_new);
        }
        match self.output {
            OutputFormat::Table => {
                for gap in &output.not_covered {
                    error::warn(&format!("not covered: {gap}"), terminal);
                }
                print(&output.render(terminal.color_stdout))?;
            }
            format => print_document(&output, format)?,
        }
        Ok(if output.different.is_empty() {
            Exit::Success
        } else {
            Exit::NotServed
        })
    }

    /// Returns the hostname for requests that may have any.
    fn host(&self) -> Option<&str> {
        self.host.as_deref().or_else(|| self.old.domain())
    }

    async fn requests(&self, terminal: Terminal) -> Result<RequestList, Failure> {
        if let Some(path) = &self.access_log {
            return read_access_log(path).map_err(|source| Failure::Read {
                path: path.clone(),
                source,
            });
        }
        let mut documents = super::read_exports(&self.files, SYSTEM_NAMESPACE, terminal)?;
        if self.files.is_empty() {
            let client = connect(&self.connection, terminal)?;
            for kind in requests::KINDS.into_iter().filter_map(registry::by_name) {
                for item in client.list(&kind.descriptor, None).await? {
                    documents.push(KumaDocument::new(String::new(), item, SYSTEM_NAMESPACE));
                }
            }
        }
        let listener = TestedListener {
            is_https: self.old.scheme() == "https",
            ports: [&self.old, &self.new]
                .map(|url| url.port_or_known_default().unwrap_or_default()),
            host: self.host(),
        };
        Ok(requests::from_resources(&documents, &listener))
    }

    /// Fails if the gateway does not accept connections, instead of reporting that for each request.
    async fn gateway(&self, url: &Url) -> Result<Gateway<'_>, Failure> {
        let builder = super::http_client(url, self.gateway_ca_file.as_deref())?;
        if url.path() != "/" || url.query().is_some() {
            let message = format!("invalid URL {url}: it must have no path; the routes have those");
            return Err(Failure::Usage(message));
        }
        let failure = |error: &(dyn std::error::Error + 'static)| {
            Failure::Other(format!("failed to connect to {url}: {}", root_cause(error)))
        };
        let addresses = url.socket_addrs(|| None).map_err(|error| failure(&error))?;
        let connect = tokio::net::TcpStream::connect(&*addresses);
        let connected = tokio::time::timeout(self.timeout.0, connect).await;
        connected
            .unwrap_or_else(|elapsed| Err(elapsed.into()))
            .map_err(|error| failure(&error))?;
        let builder = builder
            .dns_resolver(FixedAddresses(addresses))
            .http1_only()
            .user_agent("torii-migrate-verify")
            .timeout(self.timeout.0);
        Ok(Gateway {
            client: builder.build().map_err(|error| failure(&error))?,
            url: url.clone(),
            ignored_headers: &self.ignored_headers,
        })
    }
}

fn read_access_log(path: &Path) -> std::io::Result<RequestList> {
    let mut result = Ok(());
    let lines = BufReader::new(File::open(path)?)
        .split(b'\n')
        .map_while(|line| line.map_err(|error| result = Err(error)).ok());
    let requests = access_log::from_lines(lines.map(|line| String::from_utf8_lossy(&line).into()));
    result.map(|()| requests)
}

impl VerifyOutput {
    fn add(&mut self, request: SafeRequest, old: &[GatewayAnswer], new: &[GatewayAnswer]) {
        let comparison = compare(old, new);
        if !comparison.varying.is_empty() {
            let parts = comparison.varying.join(", ");
            self.not_covered
                .push(format!("{request}: varies between responses: {parts}"));
        }
        match (comparison.differences, old.first()) {
            (differences, Some(answer)) if differences.is_empty() => {
                *self.same.entry(answer.status().to_owned()).or_default() += 1;
            }
            (differences, _) => self.different.push(DifferentAnswer {
                request,
                differences,
            }),
        }
    }

    fn render(&self, color: bool) -> String {
        let mut table = TextTable::new(&["REQUEST", "PART", "OLD", "NEW"], color);
        let join =
            |values: &BTreeSet<String>| values.clone().into_iter().collect::<Vec<_>>().join(" or ");
        for answer in &self.different {
            for AnswerDifference { part, old, new } in &answer.differences {
                let request = answer.request.to_string();
                table.plain_row([&request, part, &join(old), &join(new)].map(String::as_str));
            }
        }
        let mut text = if table.is_empty() {
            String::new()
        } else {
            table.render()
        };
        let different = self.different.len();
        let requests = self.requests;
        text.push_str(&format!("{different} of {requests} answers differ\n"));
        for (status, count) in &self.same {
            text.push_str(&format!("the same, with status {status}: {count}\n"));
        }
        text
    }
}

/// One listener of a gateway.
struct Gateway<'a> {
    client: Client,
    url: Url,
    ignored_headers: &'a [String],
}

impl Gateway<'_> {
    async fn send(&self, request: &SafeRequest) -> GatewayAnswer {
        let answer = self.try_send(request).await;
        answer.unwrap_or_else(|error| GatewayAnswer::failed(&root_cause(&*error)))
    }

    async fn try_send(
        &self,
        request: &SafeRequest,
    ) -> Result<GatewayAnswer, Box<dyn std::error::Error + Send + Sync>> {
        let mut url = self.url.clone();
        // The URL's host sets SNI. An IP address would bypass the resolver, and so the gateway.
        let named = Url::parse(&format!("http://{}", request.host)).ok();
        if let Some(name) = named.as_ref().and_then(Url::domain) {
            url.set_host(Some(name))?;
        }
        let (path, query) = match request.path.split_once('?') {
            Some((path, query)) => (path, Some(query)),
            None => (&*request.path, None),
        };
        url.set_path(path);
        url.set_query(query);
        let builder = self.client.request(request.method.parse::<Method>()?, url);
        let mut builder = builder.header(HOST, &request.host);
        for (name, value) in &request.headers {
            // As a string, a value may have only ASCII.
            builder = builder.header(name, value.as_bytes());
        }
        let mut response = builder.send().await?;
        let mut body = Vec::new();
        while body.len() < MAX_BODY_BYTES
            && let Some(chunk) = response.chunk().await?
        {
            body.extend_from_slice(&chunk);
        }
        body.truncate(MAX_BODY_BYTES);
        let port = self.url.port_or_known_default().unwrap_or_default();
        let status = response.status();
        let headers = response.headers();
        Ok(GatewayAnswer::new(
            status,
            headers,
            &body,
            port,
            self.ignored_headers,
        ))
    }
}

/// Resolves every name to one gateway.
struct FixedAddresses(Vec<SocketAddr>);

impl Resolve for FixedAddresses {
    fn resolve(&self, _: Name) -> Resolving {
        let addresses: Addrs = Box::new(self.0.clone().into_iter());
        Box::pin(std::future::ready(Ok(addresses)))
    }
}

#[cfg(test)]
mod tests {
    use torii_testing::stub_server::{StubReply, StubServer};

    use super::*;

    #[tokio::test]
    async fn header_value_outside_ascii_is_sent() {
        torii_auth::tls::install_provider();
        let server = StubServer::http(&[StubReply::respond(200, "")]).await;
        let gateway = Gateway {
            client: Client::builder().no_proxy().build().unwrap(),
            url: server.url().parse().unwrap(),
            ignored_headers: &[],
        };
        let request = SafeRequest {
            method: "GET",
            host: server.address.to_string(),
            path: "/city".to_owned(),
            headers: vec![("x-city".to_owned(), "Zürich".to_owned())],
        };
        gateway.try_send(&request).await.unwrap();
        let sent = &server.requests()[0].headers["x-city"];
        assert_eq!(sent.as_bytes(), "Zürich".as_bytes());
    }
}
