//! `torii global run`.

use clap::Args;
use torii_global::GlobalAdminCredentials;
use torii_global::config::GlobalFlags;

use crate::commands::initial_context;
use crate::commands::server_flags::{ServerFlags, ended};
use crate::error::{Exit, Failure};

use super::join::join;

const EXAMPLES: &str = "\
Examples:
  torii global run                            a global of one node, with a CA, keys and a context of its own
  torii global run --dir cluster/a            a node of a cluster that `torii global init` has prepared
  torii global run --join 10.0.0.1 --token-file b.token
                                              a node more, invited with `torii global members add`

The first start of a global of one node writes a context for `torii` to the context file. SIGTERM and SIGINT stop the
node in good order.";

/// Run a node of the global control plane
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
pub(super) struct Run {
    #[command(flatten)]
    flags: GlobalFlags,

    #[command(flatten)]
    serving: ServerFlags,
}

impl Run {
    pub(super) async fn run(self) -> Result<Exit, Failure> {
        let shutdown = self.serving.begin()?;
        let mut config = self
            .flags
            .resolve()
            .map_err(|error| Failure::Usage(error.to_string()))?;
        join(&mut config).await?;
        let (data_dir, port) = (config.data_dir.clone(), config.api_port);
        let first_start = |operator: &GlobalAdminCredentials| {
            let context = initial_context::context(
                &operator.addresses,
                port,
                &operator.ca_pem,
                &operator.token,
            );
            initial_context::leave(&data_dir, self.serving.context_file, "global", &context);
        };
        torii_global::run(config, shutdown.clone(), first_start)
            .await
            .map_err(|error| Failure::Other(error.to_string()))?;
        ended(&shutdown)
    }
}
