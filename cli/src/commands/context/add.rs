//! `torii context add`.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use torii_auth::token;

use crate::error::Failure;
use crate::output::{Terminal, error};
use torii_client::RestClient;
use torii_client::context::{Context, ContextFile, ControlPlaneTarget, RedactedString};

use super::FileFlag;

const EXAMPLES: &str = "\
Example:
  torii context add shop --address https://10.0.0.1:5682,https://10.0.0.2:5682 --ca-file ca.crt --token-file jo.token

The certificate and token are copied into the context file, which only you can read. A token that the control plane
rejects is not added. To issue a token for another user, see `torii generate user-token --help`. For the zones of a global
control plane, use `torii context add-zones`.";

/// Add a context for a control plane
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
pub(super) struct Add {
    /// Name of the new context
    #[arg(value_name = "NAME")]
    pub(super) name: String,

    /// REST API URL, e.g. https://10.0.0.1:5682; separate multiple nodes with commas
    #[arg(long, value_name = "URL", value_delimiter = ',', required = true)]
    pub(super) address: Vec<String>,

    /// CA certificate that signed the control plane's certificate (PEM)
    #[arg(long, value_name = "FILE")]
    pub(super) ca_file: PathBuf,

    /// File containing your user token
    #[arg(long, value_name = "FILE")]
    pub(super) token_file: PathBuf,

    /// Make this the current context
    #[arg(long = "use")]
    pub(super) current: bool,

    #[command(flatten)]
    pub(super) file: FileFlag,
}

impl Add {
    pub(super) async fn run(&self, terminal: Terminal) -> Result<String, Failure> {
        let token = token::from_file(&self.token_file)
            .map_err(|error| Failure::Usage(format!("--token-file: {error}")))?;
        let mut addresses = self.address.iter().cloned();
        let context = Context {
            address: addresses.next(),
            addresses: addresses.collect(),
            ca: Some(read_file(&self.ca_file)?),
            token: Some(RedactedString::new(&token)),
            ..Context::default()
        };
        // Reject an unusable context now rather than in every later command.
        let client = RestClient::new(&ControlPlaneTarget::from_context(&context, Path::new("."))?)?;
        match client.with_retry_timeout(Duration::ZERO).ping().await {
            Ok(_) => {}
            Err(rejected) if matches!(rejected.status(), Some(401 | 403)) => {
                let name = &self.name;
                let reason = rejected.summary();
                return Err(Failure::Other(format!(
                    "failed to add context {name}: --token-file: {reason}"
                )));
            }
            // The control plane may not be running yet.
            Err(cause) => error::warn(
                &format!("the token was not checked: {}", cause.summary()),
                terminal,
            ),
        }
        let path = self.file.path();
        if !ContextFile::add(&path, &self.name, &context)? {
            return Err(Failure::Other(format!(
                "context {0} already exists for a different control plane; choose another name, or run \
                 `torii context delete {0}` first",
                self.name
            )));
        }
        if self.current {
            ContextFile::set_current(&path, &self.name)?;
        }
        Ok(format!("context {} added", self.name))
    }
}

fn read_file(path: &PathBuf) -> Result<String, Failure> {
    fs::read_to_string(path).map_err(|source| Failure::Read {
        path: path.clone(),
        source,
    })
}
