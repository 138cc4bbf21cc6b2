//! `torii create`.

use std::fs;
use std::path::{Path, PathBuf};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use clap::{Args, Subcommand};
use serde_json::{Value, json};
use torii_ir::tls::ServerCertificate;

use crate::error::{Exit, Failure};
use crate::output::{OutputFormat, Terminal, print_document};

use super::apply::SubmitArgs;
use super::batch_arg::BatchArgs;
use super::manifests::Manifests;
use super::wait::EXIT_CODES;

const EXAMPLES: &str = "\
Examples:
  torii create secret tls shop --cert shop.crt --key shop.key
  torii create secret tls shop -n sales --cert renewed.crt --key renewed.key --wait
  torii create secret tls shop --cert shop.crt --key shop.key --dry-run -o yaml > secret.yaml

A Gateway's listener names the Secret in tls.certificateRefs. As with `torii apply`, an existing Secret is replaced.
With --dry-run, -o yaml and -o json print the Secret, including its private key, and need no control plane.";

/// Create a resource without writing YAML
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Create {
    #[command(subcommand)]
    kind: Kind,
}

#[derive(Debug, Subcommand)]
enum Kind {
    /// Create a Secret
    #[command(subcommand, after_help = EXAMPLES)]
    Secret(SecretType),
}

#[derive(Debug, Subcommand)]
enum SecretType {
    Tls(TlsSecret),
}

/// Create or replace a TLS Secret from a certificate and its private key
#[derive(Args, Debug)]
#[command(after_help = format!("{EXAMPLES}\n\n{EXIT_CODES}"))]
struct TlsSecret {
    /// Name of the Secret
    #[arg(value_name = "NAME")]
    name: String,

    /// PEM file with the certificate, followed by any intermediate certificates
    #[arg(long, value_name = "FILE")]
    cert: PathBuf,

    /// PEM file with the certificate's private key
    #[arg(long, value_name = "FILE")]
    key: PathBuf,

    /// Namespace of the Secret
    #[arg(short, long, value_name = "NAMESPACE", default_value = "default")]
    namespace: String,

    #[command(flatten)]
    submit: SubmitArgs,
}

impl Create {
    pub(crate) async fn run(self, terminal: Terminal) -> Result<Exit, Failure> {
        let Kind::Secret(SecretType::Tls(args)) = self.kind;
        let secret = tls_secret(&args.namespace, &args.name, &args.cert, &args.key)?;
        let manifests = Manifests::from_text(secret.to_string())?;
        let submit = args.submit;
        if submit.dry_run && submit.output != OutputFormat::Table {
            print_document(&secret, submit.output)?;
            return Ok(Exit::Success);
        }
        let batch = BatchArgs::default();
        submit.run(&batch, &manifests, None, terminal).await
    }
}

/// Reads two PEM files and returns a Kubernetes Secret of type `kubernetes.io/tls`. Both paths can
/// name the same file: `tls.crt` gets only certificates, and `tls.key` only the key.
///
/// # Errors
/// Fails if a file cannot be read, or if a listener could not serve the pair.
pub(crate) fn tls_secret(
    namespace: &str,
    name: &str,
    cert: &Path,
    key: &Path,
) -> Result<Value, Failure> {
    let read = |path: &Path| {
        fs::read(path).map_err(|source| Failure::Read {
            path: path.to_owned(),
            source,
        })
    };
    let pair = ServerCertificate::parse_pair(&read(cert)?, &read(key)?).map_err(|reason| {
        Failure::Other(format!(
            "cannot use --cert {} with --key {}: {reason}. --key must be the private key that the certificate in --cert was issued for",
            cert.display(),
            key.display()
        ))
    })?;
    Ok(json!({
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": {"name": name, "namespace": namespace},
        "type": "kubernetes.io/tls",
        "data": {
            "tls.crt": BASE64.encode(&pair.chain),
            "tls.key": BASE64.encode(pair.key.expose()),
        },
    }))
}
