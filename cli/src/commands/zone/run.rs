//! `torii zone run`.

use clap::Args;
use torii_zone::ZoneAdminCredentials;
use torii_zone::config::ZoneFlags;

use crate::commands::initial_context;
use crate::commands::server_flags::{ServerFlags, exit_status};
use crate::error::{Exit, Failure};

const EXAMPLES: &str = "\
Examples:
  On the same host as `torii global run`, which already uses the ports on 127.0.0.1:
    torii generate zone-token --zone east > east.token
    torii zone run --name east --address 127.0.0.21 --token-file east.token
  On its own host:
    torii zone run --name east --token-file east.token --global-ca-file cluster/ca.crt \\
      --global-address grpcs://10.0.0.1:5685,grpcs://10.0.0.2:5685 --address 10.1.0.1 --san zone-east.example.com

After its first sync, a zone can start and serve without the global control plane. Its admin context is written to the
context file and to context.yaml in its data directory. SIGTERM and SIGINT shut it down gracefully; its gateways keep
serving.";

/// Run a zone control plane
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
pub(super) struct Run {
    #[command(flatten)]
    flags: ZoneFlags,

    #[command(flatten)]
    server: ServerFlags,
}

impl Run {
    pub(super) async fn run(self) -> Result<Exit, Failure> {
        let shutdown = self.server.init()?;
        let config = self
            .flags
            .resolve()
            .map_err(|error| Failure::Usage(error.to_string()))?;
        let data_dir = config.data_dir.clone();
        let on_first_start = |admin: &ZoneAdminCredentials| {
            let context =
                initial_context::build(&[admin.address], admin.port, &admin.ca_pem, &admin.token);
            let name = initial_context::zone_name(&admin.zone);
            initial_context::save(&data_dir, self.server.context_file, name, &context);
        };
        torii_zone::run(config, shutdown.clone(), on_first_start)
            .await
            .map_err(|error| Failure::Other(error.to_string()))?;
        exit_status(&shutdown)
    }
}
