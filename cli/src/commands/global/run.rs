//! `torii global run`.

use clap::Args;
use torii_cluster::ClusterKind;
use torii_cluster::init::GlobalAdminCredentials;
use torii_global::config::{API_PORT, GlobalFlags};

use crate::commands::initial_context;
use crate::commands::join_cluster::{JoinSettings, join};
use crate::commands::server_flags::{ServerFlags, exit_status, validate_api_files};
use crate::error::{Exit, Failure};

const EXAMPLES: &str = "\
Examples:
  torii global run                            start a single-node cluster, generating its CA and keys
  torii global run --dir cluster/a            start a node created by `torii global init`
  torii global run --join 10.0.0.1 --token-file b.token
                                              join a cluster with a token from `torii global members add`

On its first start, a single-node cluster adds an admin context to the context file. SIGTERM and SIGINT shut the node
down gracefully.";

/// Run a node of the global control plane
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
pub(super) struct Run {
    #[command(flatten)]
    flags: GlobalFlags,

    /// Make this stopped node the only member of its cluster, and exit. Only for a cluster whose other nodes are
    /// lost for good: the writes that only they have are lost too
    #[arg(long)]
    force_new_cluster: bool,

    #[command(flatten)]
    server: ServerFlags,
}

impl Run {
    pub(super) async fn run(self) -> Result<Exit, Failure> {
        let shutdown = self.server.init()?;
        let mut config = self
            .flags
            .resolve()
            .map_err(|error| Failure::Usage(error.to_string()))?;
        if self.server.validate {
            return validate_api_files(
                config.oidc_config.as_deref(),
                config.api_cert_file.as_deref(),
                config.api_key_file.as_deref(),
                &config.san,
            );
        }
        if self.force_new_cluster {
            torii_global::force_new_cluster(&config)
                .await
                .map_err(|error| Failure::Other(error.to_string()))?;
            tracing::info!(
                "this node is now the only member; start it without --force-new-cluster"
            );
            return Ok(Exit::Success);
        }
        config.address = join(JoinSettings {
            kind: ClusterKind::Global,
            peer: config.join.as_deref(),
            default_port: API_PORT,
            token_file: config.token_file.as_deref(),
            address: config.address,
            data_dir: &config.data_dir,
            node_dir: config.node_dir(),
            store_dir: config.store_dir(),
        })
        .await?;
        let data_dir = config.data_dir.clone();
        let port = config.api_port;
        let on_first_start = |admin: &GlobalAdminCredentials| {
            let context =
                initial_context::build(&admin.addresses, port, &admin.ca_pem, &admin.token);
            initial_context::save(
                &data_dir,
                self.server.context_file,
                initial_context::GLOBAL,
                &context,
            );
        };
        torii_global::run(config, shutdown.clone(), on_first_start)
            .await
            .map_err(|error| Failure::Other(error.to_string()))?;
        exit_status(&shutdown)
    }
}
