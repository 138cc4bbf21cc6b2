//! `torii zone run`.

use clap::Args;
use torii_cluster::ClusterKind;
use torii_cluster::node_dir::NodeDir;
use torii_zone::ZoneAdminCredentials;
use torii_zone::config::{ZoneConfig, ZoneFlags};

use crate::commands::initial_context;
use crate::commands::join_cluster::{JoinSettings, join};
use crate::commands::server_flags::{ServerFlags, exit_status, validate_api_files};
use crate::error::{Exit, Failure};

const EXAMPLES: &str = "\
Examples:
  On the same host as `torii global run`, which already uses the ports on 127.0.0.1:
    torii generate zone-token --zone east > east.token
    torii zone run --name east --address 127.0.0.21 --token-file east.token
  On its own host:
    torii zone run --name east --token-file east.token --global-ca-file cluster/ca.crt \\
      --global-address grpcs://10.0.0.1:5685,grpcs://10.0.0.2:5685 --address 10.1.0.1 --san zone-east.example.com
  As a further node of a zone that runs with --raft, with a token from `torii zone members add`:
    torii zone run --name east --join 10.1.0.1 --join-token-file b.token

After its first sync, a zone can start and serve without the global control plane. Its admin context is written to the
context file and to context.yaml in its data directory. SIGTERM and SIGINT shut it down gracefully; its gateways keep
serving.";

/// Run a zone control plane
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
pub(super) struct Run {
    #[command(flatten)]
    flags: ZoneFlags,
    /// Make this stopped node the only member of its zone, and exit. Only for a zone whose other nodes
    /// are lost for good
    #[arg(long)]
    force_new_cluster: bool,

    #[command(flatten)]
    server: ServerFlags,
}

impl Run {
    pub(super) async fn run(self) -> Result<Exit, Failure> {
        let shutdown = self.server.init()?;
        if self.server.validate {
            let config = resolve(self.flags)?;
            return validate_api_files(
                config.oidc_config.as_deref(),
                config.api_cert_file.as_deref(),
                config.api_key_file.as_deref(),
                &config.san,
            );
        }
        let config = configure(self.flags).await?;
        if self.force_new_cluster {
            torii_zone::force_new_cluster(&config)
                .await
                .map_err(|error| Failure::Other(error.to_string()))?;
            tracing::info!(
                "this node is now the only member; start it without --force-new-cluster"
            );
            return Ok(Exit::Success);
        }
        let data_dir = config.data_dir.clone();
        let on_rotation = {
            let (data_dir, file) = (data_dir.clone(), self.server.context_file.clone());
            move |bundle: &_| initial_context::follow_rotation(&data_dir, file.clone(), bundle)
        };
        let on_first_start = |admin: &ZoneAdminCredentials| {
            let context =
                initial_context::build(&[admin.address], admin.port, &admin.ca_pem, &admin.token);
            let name = initial_context::zone_name(&admin.zone);
            initial_context::save(&data_dir, self.server.context_file, name, &context);
        };
        torii_zone::run(config, shutdown.clone(), on_first_start, on_rotation)
            .await
            .map_err(|error| Failure::Other(error.to_string()))?;
        exit_status(&shutdown)
    }
}

fn resolve(flags: ZoneFlags) -> Result<ZoneConfig, Failure> {
    flags
        .resolve()
        .map_err(|error| Failure::Usage(error.to_string()))
}

/// Resolves the flags, after joining the zone if they say so.
async fn configure(mut flags: ZoneFlags) -> Result<ZoneConfig, Failure> {
    let config = resolve(flags.clone())?;
    let address = join(JoinSettings {
        kind: ClusterKind::Zone,
        peer: config.raft.join.as_deref(),
        default_port: config.api_port,
        token_file: config.raft.join_token_file.as_deref(),
        address: config.raft.address,
        data_dir: &config.data_dir,
        node_dir: config.node_dir(),
        store_dir: config.store_dir(),
    })
    .await?;
    if config.raft.address.is_some() || !NodeDir::exists(&config.node_dir()) {
        return Ok(config);
    }
    let node_dir =
        NodeDir::read(&config.node_dir()).map_err(|error| Failure::Other(error.to_string()))?;
    // Other defaults depend on the address.
    flags.address = address.or_else(|| node_dir.local_member().map(|member| member.address));
    resolve(flags)
}
