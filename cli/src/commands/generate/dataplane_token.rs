//! `torii generate dataplane-token`.

use std::collections::BTreeMap;
use std::path::PathBuf;

use clap::Args;
use clap::builder::PossibleValuesParser;
use torii_api_types::tokens::DataplaneTokenRequest;
use torii_auth::DataplaneRole;
use torii_resource::gateway_api::{GATEWAY_TAG, normalize_gateway_tag};
use torii_resource::tags::SERVICE;

use crate::commands::connect;
use crate::error::{Exit, Failure};
use crate::output::error::warn;
use crate::output::{Terminal, print};
use torii_agent::{ProxyType, StartingProxy, parse_variable, read_input};
use torii_client::context::ConnectionFlags;
use torii_resource::duration::DurationArg;

use super::{group_by_key, parse_tag};

const EXAMPLES: &str = "\
Examples:
  torii generate dataplane-token --dataplane-file gateway.yaml > gateway.token
  torii generate dataplane-token --proxy-type builtin-gateway --tag kuma.io/service=edge-gateway --valid-for 24h

With --dataplane-file, the token is bound to that Dataplane's name, mesh, proxy type and tags. After you change one of
them, issue a new token. With --tag, list every tag of the Dataplane except kuma.io/zone and an application's
kuma.io/protocol. A token with only --name works with a Dataplane that an operator applied to the zone. It does not work
with `torii dp run --dataplane-file`, because the proxy could then claim any service. A token issued by a zone is valid
only in that zone.

Tokens expire after 30 days unless you set --valid-for. `torii dp run` renews its token after half of that
time, and also after its expiry, until the token is revoked. --no-renewal rules that out. `kuma-dp` does not renew.";

/// Issue a token for a data plane proxy
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
pub(super) struct DataplaneToken {
    /// YAML or JSON file with the Dataplane to bind the token to (- for standard input)
    #[arg(short, long, value_name = "FILE", conflicts_with_all = ["name", "tags", "proxy_type"])]
    dataplane_file: Option<PathBuf>,

    /// Value for {{ KEY }} in the Dataplane (repeatable)
    #[arg(
        short = 'v',
        long = "dataplane-var",
        value_name = "KEY=VALUE",
        value_delimiter = ',',
        value_parser = parse_variable,
        requires = "dataplane_file"
    )]
    variables: Vec<(String, String)>,

    /// Name of the Dataplane [default: any name]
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

    /// Type of the proxy. Without one, the token cannot serve a MeshGateway that selects any service
    #[arg(
        long,
        value_name = "TYPE",
        value_parser = PossibleValuesParser::new(DataplaneRole::ALL.map(DataplaneRole::as_str))
    )]
    proxy_type: Option<String>,

    /// Tag that the Dataplane must have; repeat a key to allow more values
    #[arg(long = "tag", value_name = "KEY=VALUE", value_delimiter = ',', value_parser = parse_tag)]
    tags: Vec<(String, String)>,

    /// Token lifetime, e.g. 720h or 30d
    #[arg(long, value_name = "DURATION", default_value = "720h", value_parser = DurationArg::lifetime)]
    valid_for: DurationArg,

    /// Do not let the holder renew the token, so that it ends after --valid-for
    #[arg(long)]
    no_renewal: bool,

    #[command(flatten)]
    connection: ConnectionFlags,
}

impl DataplaneToken {
    pub(super) async fn run(mut self, terminal: Terminal) -> Result<Exit, Failure> {
        if let Some(file) = &self.dataplane_file {
            let variables: BTreeMap<String, String> = self.variables.iter().cloned().collect();
            let text = read_input("--dataplane-file", file)?;
            let proxy = StartingProxy::parse(&text, &file.display().to_string(), &variables)?;
            if proxy.proxy_type != ProxyType::Dataplane {
                let scope = proxy.proxy_type.as_str();
                return Err(Failure::Usage(format!(
                    "{} defines a zone {scope}; issue its token with `torii generate zone-token --zone ZONE --scope {scope}`",
                    file.display()
                )));
            }
            self.proxy_type = proxy.role.map(|role| role.to_string());
            (self.name, self.mesh, self.tags) = (proxy.name, proxy.mesh, proxy.tags);
        }
        for (key, value) in &mut self.tags {
            if key == GATEWAY_TAG {
                normalize_gateway_tag(value);
            }
        }
        if !self.tags.iter().any(|(key, _)| key == SERVICE) {
            let effect = if self.name.is_empty() {
                "no name and no kuma.io/service tag, so zones reject it by default"
            } else {
                "no kuma.io/service tag, so it works only with a pre-created Dataplane"
            };
            let fix = "add --dataplane-file FILE or --tag kuma.io/service=SERVICE";
            let warning = format!("the token has {effect}; for a self-registering proxy, {fix}");
            warn(&warning, terminal);
        }
        if self.proxy_type.is_none() {
            warn(
                "the token is not bound to a proxy type; add --dataplane-file FILE or --proxy-type TYPE",
                terminal,
            );
        }
        let request = DataplaneTokenRequest {
            name: self.name,
            mesh: self.mesh,
            tags: Some(group_by_key(&self.tags)),
            r#type: self.proxy_type.unwrap_or_else(|| "dataplane".to_owned()),
            workload: String::new(),
            valid_for: self.valid_for.to_go(),
            no_renewal: self.no_renewal,
        };
        let client = connect(&self.connection, terminal)?;
        print(&client.issue_dataplane_token(&request).await?)?;
        Ok(Exit::Success)
    }
}
