//! `torii generate zone-token`.

use clap::{Args, ValueEnum};
use torii_api_types::tokens::ZoneTokenRequest;
use torii_zone::config::{ZoneConfigError, is_zone_name};

use crate::commands::connect;
use crate::error::{Exit, Failure};
use crate::output::{Terminal, print};
use torii_client::context::ConnectionFlags;
use torii_resource::duration::DurationArg;

const EXAMPLES: &str = "\
Examples:
  torii generate zone-token --zone east > east.token
  torii zone run --name east --address 127.0.0.21 --token-file east.token";

/// Issue a token for a zone's control plane, ingress or egress
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
pub(super) struct ZoneToken {
    /// Zone that the token is valid for
    #[arg(long, value_name = "ZONE", value_parser = parse_zone_name)]
    zone: String,

    /// Components that can use the token
    #[arg(
        long,
        value_name = "SCOPE",
        value_delimiter = ',',
        value_enum,
        default_value = "cp"
    )]
    scope: Vec<Scope>,

    /// Token lifetime, e.g. 720h or 30d
    #[arg(long, value_name = "DURATION", default_value = "720h", value_parser = DurationArg::lifetime)]
    valid_for: DurationArg,

    /// Do not let the holder renew the token, so that it ends after --valid-for
    #[arg(long)]
    no_renewal: bool,

    #[command(flatten)]
    connection: ConnectionFlags,
}

/// Validates a zone name.
pub(in crate::commands) fn parse_zone_name(text: &str) -> Result<String, ZoneConfigError> {
    if is_zone_name(text) {
        Ok(text.to_owned())
    } else {
        Err(ZoneConfigError::InvalidName(text.to_owned()))
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Scope {
    /// The zone control plane
    Cp,
    /// Zone ingresses
    Ingress,
    /// Zone egresses
    Egress,
}

impl Scope {
    fn as_str(self) -> &'static str {
        match self {
            Self::Cp => "cp",
            Self::Ingress => "ingress",
            Self::Egress => "egress",
        }
    }
}

impl ZoneToken {
    pub(super) async fn run(self, terminal: Terminal) -> Result<Exit, Failure> {
        if self.scope.len() > 1 {
            crate::output::error::warn(
                "every holder of this token can use all of its scopes, and so receive the keys of the others; issue one token per scope",
                terminal,
            );
        }
        let scope = self.scope.iter().map(|scope| scope.as_str().to_owned());
        let request = ZoneTokenRequest {
            zone: self.zone,
            scope: Some(scope.collect()),
            valid_for: self.valid_for.to_go(),
            no_renewal: self.no_renewal,
        };
        let client = connect(&self.connection, terminal)?;
        print(&client.issue_zone_token(&request).await?)?;
        Ok(Exit::Success)
    }
}
