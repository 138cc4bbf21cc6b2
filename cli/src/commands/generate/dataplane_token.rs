//! `torii generate dataplane-token`.

use std::collections::BTreeMap;
use std::path::PathBuf;

use clap::Args;
use serde_json::json;
use torii_resource::tags::SERVICE;

use crate::commands::connect;
use crate::error::{Exit, Failure};
use crate::output::error::warn;
use crate::output::{Terminal, print};
use torii_agent::{ProxyType, StartingProxy, read, variable};
use torii_client::context::ConnectionFlags;
use torii_runtime::duration::DurationArg;

use super::{grouped, tag};

const EXAMPLES: &str = "\
Examples:
  torii generate dataplane-token --dataplane-file gateway.yaml > gateway.token
  torii generate dataplane-token --tag kuma.io/service=edge-gateway --valid-for 24h

With --dataplane-file the token is good for this very Dataplane: its name, mesh and services. A token without a service is
good only for a Dataplane that is written in the zone, not for a proxy that brings its own (torii dp run
--dataplane-file): that one could be any service. A zone issues tokens too, good in that zone only.

A token lives 30 days, unless --valid-for says otherwise. Write a new one into the same file before that: torii dp run
reads it again, and no request is cut.";

/// Issue a token with which a data plane proxy runs
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
pub(super) struct DataplaneToken {
    /// File with the Dataplane that the token is for, YAML or JSON; - for standard input
    #[arg(short, long, value_name = "FILE", conflicts_with_all = ["name", "tags"])]
    dataplane_file: Option<PathBuf>,

    /// Value for {{ KEY }} in the Dataplane (repeatable)
    #[arg(
        short = 'v',
        long = "dataplane-var",
        value_name = "KEY=VALUE",
        value_delimiter = ',',
        value_parser = variable,
        requires = "dataplane_file"
    )]
    variables: Vec<(String, String)>,

    /// Name of the Dataplane; any without it
    #[arg(
        long,
        value_name = "NAME",
        default_value = "",
        hide_default_value = true
    )]
    name: String,

    /// Mesh of the Dataplane
    #[arg(
        short,
        long,
        value_name = "MESH",
        default_value = "default",
        env = "TORII_MESH"
    )]
    mesh: String,

    /// Tag that the Dataplane must have; the same key again allows another value
    #[arg(long = "tag", value_name = "KEY=VALUE", value_delimiter = ',', value_parser = tag)]
    tags: Vec<(String, String)>,

    /// How long, e.g. 720h or 30d
    #[arg(long, value_name = "TIME", default_value = "720h")]
    valid_for: DurationArg,

    #[command(flatten)]
    connection: ConnectionFlags,
}

impl DataplaneToken {
    pub(super) async fn run(mut self, terminal: Terminal) -> Result<Exit, Failure> {
        if let Some(file) = &self.dataplane_file {
            let variables: BTreeMap<String, String> = self.variables.iter().cloned().collect();
            let text = read("--dataplane-file", file)?;
            let proxy = StartingProxy::parse(&text, &file.display().to_string(), &variables)?;
            if proxy.proxy_type != ProxyType::Dataplane {
                let scope = proxy.proxy_type.word();
                return Err(Failure::Usage(format!(
                    "{} has a zone's {scope}, whose token `torii generate zone-token --zone ZONE --scope {scope}` makes",
                    file.display()
                )));
            }
            let services = proxy.services.into_iter();
            self.tags = services
                .map(|service| (SERVICE.to_owned(), service))
                .collect();
            (self.name, self.mesh) = (proxy.name, proxy.mesh);
        } else if !self.tags.iter().any(|(key, _)| key == SERVICE) {
            warn(
                "this token names no service, so it is good only for a Dataplane that is written in the zone; for a proxy that \
                 brings its own give --dataplane-file FILE or --tag kuma.io/service=SERVICE",
                terminal,
            );
        }
        let claims = json!({
            "name": self.name,
            "mesh": self.mesh,
            "tags": grouped(&self.tags),
            "type": "dataplane",
            "validFor": self.valid_for.to_go(),
        });
        let client = connect(&self.connection, terminal)?;
        print(&client.token("dataplane", &claims).await?)?;
        Ok(Exit::Success)
    }
}
