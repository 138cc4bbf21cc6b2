//! `torii delete`.

use std::path::PathBuf;

use clap::Args;
use torii_resource::ResourceKey;
use torii_resource::format::ParseMode;

use crate::error::{Exit, Failure};
use crate::output::{Terminal, print};
use torii_client::context::ConnectionFlags;
use torii_client::{ClientError, RestClient};
use torii_runtime::duration::DurationArg;

use super::manifests::Manifests;
use super::resource_arg::{MeshArg, ResourceArg};
use super::wait::{Baseline, EXIT_CODES, WaitGoal};
use super::{connect, kind_arg, wait};

const EXAMPLES: &str = "\
Examples:
  torii delete meshgatewayroute edge-gateway-route
  torii delete -f gateway.yaml                everything that the file has, last document first
  torii delete meshgateway edge-gateway --wait";

/// Delete resources
#[derive(Args, Debug)]
#[command(after_help = format!("{EXAMPLES}\n\n{EXIT_CODES}"))]
pub(crate) struct Delete {
    #[command(flatten)]
    named: Option<ResourceArg>,

    /// Delete what is in this file (folder, or - for standard input)
    #[arg(short = 'f', long = "file", value_name = "FILE", conflicts_with_all = ["kind", "name"])]
    files: Vec<PathBuf>,

    #[command(flatten)]
    within: MeshArg,

    /// What does not exist is no error
    #[arg(long)]
    ignore_not_found: bool,

    /// Return when no gateway serves it any more, or after this time
    #[arg(long, value_name = "TIME", num_args = 0..=1, require_equals = true, default_missing_value = "30s")]
    wait: Option<DurationArg>,

    #[command(flatten)]
    connection: ConnectionFlags,
}

/// Since when a resource is gone.
enum Gone {
    /// Since this revision, if the control plane says which.
    Now(Option<u64>),
    /// The resource with this title was not there.
    Before(String),
}

impl Delete {
    pub(crate) async fn run(self, terminal: Terminal) -> Result<Exit, Failure> {
        let keys = self.keys()?;
        let client = connect(&self.connection, terminal)?;
        let before = match self.wait {
            Some(_) => Baseline::ask(&client).await?,
            None => Baseline::default(),
        };
        let mut revision = None;
        let mut missing = Vec::new();
        for key in &keys {
            match self.delete(&client, key).await? {
                Gone::Now(at) => revision = revision.max(at),
                Gone::Before(title) => missing.push(title),
            }
        }
        if !missing.is_empty() && !self.ignore_not_found {
            return Err(Failure::Other(format!(
                "there is no {}",
                missing.join(", no ")
            )));
        }
        match (self.wait, revision) {
            (Some(span), Some(revision)) => wait::wait(&client, revision, before, span, terminal)
                .await
                .finish(WaitGoal::Remove, true),
            _ => Ok(Exit::Success),
        }
    }

    fn keys(&self) -> Result<Vec<ResourceKey>, Failure> {
        if let Some(named) = &self.named {
            let (_, key) = named.find(&self.within)?;
            return Ok(vec![key]);
        }
        // What refers to something comes after it in a file, so it goes first.
        Ok(Manifests::read(&self.files, ParseMode::Write)?
            .keys()
            .rev()
            .cloned()
            .collect())
    }

    async fn delete(&self, client: &RestClient, key: &ResourceKey) -> Result<Gone, Failure> {
        let kind = kind_arg::find(key.kind.as_str())?;
        let title = kind_arg::title(kind, &key.mesh, &key.name);
        match client.delete(kind, &key.mesh, &key.name).await {
            Ok(revision) => {
                print(&format!("{title} deleted"))?;
                Ok(Gone::Now(revision))
            }
            Err(ClientError::Refused(problem)) if problem.status == 404 => {
                if self.ignore_not_found {
                    print(&format!("{title} not found"))?;
                }
                Ok(Gone::Before(title))
            }
            Err(error) => Err(error.into()),
        }
    }
}
