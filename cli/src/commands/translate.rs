//! `torii translate`.

use std::path::PathBuf;

use clap::Args;
use torii_index::ProxyId;
use torii_ir::Diagnostic;
use torii_pipeline::{ConfigDocument, RedactionMode};
use torii_resource::format::ParseMode;
use torii_resource::gateway_api::NamespacedName;
use torii_resource::kinds::Zone;
use torii_resource::{Kind as _, Mode, ResourceKey, name};

use crate::error::{Exit, Failure};
use crate::output::{DataFormat, Terminal, error, print_document};

use super::manifests::Manifests;
use super::proxy_arg;

const EXAMPLES: &str = "\
Examples:
  torii translate -f gateway.yaml -f routes.yaml -f services.yaml --gateway sales/edge
  torii translate -f deploy/ --gateway sales/edge --ir -o json | jq .gateway.routeTables
  kustomize build . | torii translate -f - --gateway sales/edge
  torii translate -f deploy/ --proxy default/edge-gateway-1 --zone east -o json | jq .routes

Uses only the given documents and the default resources that a control plane would create. Documents are applied in
order, so a later one with the same kind, mesh and name is an update. Without --zone, there are no zones.

Configuration that the proxy cannot serve is omitted and reported on standard error, as in `torii status`. The same
applies to resources that only a control plane writes, such as ServiceInsight. For a sidecar, the inbound side is shown.

Exit codes: 0 success; 1 the documents were rejected and nothing is printed.";

/// Render a proxy's Envoy configuration from resource files, without a control plane
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Translate {
    /// YAML or JSON file with any number of documents, a directory of such files, or - for standard
    /// input
    #[arg(short = 'f', long = "file", value_name = "FILE", required = true)]
    files: Vec<PathBuf>,

    /// Dataplane to render, from the documents; also accepts ZoneIngress/NAME and ZoneEgress/NAME
    #[arg(long, value_name = "[MESH/]NAME", value_parser = proxy_arg::parse, required_unless_present = "gateway")]
    proxy: Option<ProxyId>,

    /// Gateway API Gateway to render, from the documents; it needs no Dataplane
    #[arg(long, value_name = "[NAMESPACE/]NAME", conflicts_with = "proxy")]
    gateway: Option<String>,

    /// Zone that the Dataplanes belong to
    #[arg(long, value_name = "NAME", value_parser = parse_zone)]
    zone: Option<String>,

    /// Output format
    #[arg(short, long, value_name = "FORMAT", value_enum, default_value_t)]
    output: DataFormat,

    /// Print the proxy's intermediate representation instead: its final routes and policy
    /// values, each with the resource and field that it comes from. The format is not stable
    #[arg(long, conflicts_with = "show_secrets")]
    ir: bool,

    /// Print private keys and credentials instead of masking them
    #[arg(long)]
    show_secrets: bool,
}

impl Translate {
    pub(crate) fn run(self, terminal: Terminal) -> Result<Exit, Failure> {
        let manifests =
            Manifests::read(&self.files, ParseMode::ReadOnly, terminal).map_err(as_input_error)?;
        for warning in manifests.warnings() {
            error::warn(&warning, terminal);
        }
        let warn = |diagnostics: &[Diagnostic]| {
            for diagnostic in diagnostics {
                error::warn(&diagnostic.to_string(), terminal);
            }
        };
        let documents = manifests.documents();
        let zone = self.zone.as_deref();
        let proxy = match (self.proxy, self.gateway.unwrap_or_default()) {
            (Some(proxy), _) => proxy,
            (None, name) => {
                let gateway = NamespacedName::parse(&name)
                    .unwrap_or_else(|| NamespacedName::new("default", &name));
                torii_offline::gateway_proxy(documents, &gateway, zone)?
            }
        };
        if self.ir {
            let ir = torii_offline::translate_to_ir(documents, &proxy, zone)?;
            warn(&ir.warnings);
            print_document(&ir, self.output.into())?;
            return Ok(Exit::Success);
        }
        let translated = torii_offline::translate(documents, &proxy, zone)?;
        let redaction = if self.show_secrets {
            RedactionMode::Shown
        } else {
            RedactionMode::Masked
        };
        let mut document =
            ConfigDocument::from_snapshot(&translated.snapshot, redaction).map_err(|error| {
                Failure::Other(format!("failed to serialize the configuration: {error}"))
            })?;
        document.inline_slots();
        warn(&translated.warnings);
        print_document(&document, self.output.into())?;
        Ok(Exit::Success)
    }
}

/// Reports files without documents as an input error (exit code 1) instead of a usage error (2),
/// because scripts distinguish the two.
fn as_input_error(failure: Failure) -> Failure {
    match failure {
        Failure::Usage(text) => Failure::Other(text),
        other => other,
    }
}

/// Validates a zone name.
fn parse_zone(text: &str) -> Result<String, String> {
    let key = ResourceKey::of::<Zone>("", text);
    let violations = name::check(&Zone::DESCRIPTOR, &key, &Mode::Global, true);
    match violations.iter().next() {
        Some(violation) => Err(violation.reason.clone()),
        None => Ok(text.to_owned()),
    }
}
