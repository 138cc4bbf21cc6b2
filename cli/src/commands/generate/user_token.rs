//! `torii generate user-token`.

use clap::Args;

use crate::commands::connect;
use crate::error::{Exit, Failure};
use crate::output::{Terminal, error, print};
use torii_api_types::access::AccessSubjectQuery;
use torii_api_types::tokens::UserTokenRequest;
use torii_client::context::ConnectionFlags;
use torii_resource::duration::DurationArg;

const EXAMPLES: &str = "\
Examples:
  torii generate user-token --name jo --group mesh-system:admin --valid-for 24h
  torii generate user-token --name ci --group team-a --valid-for 720h > ci.token";

/// Issue a user token for the REST API
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
pub(super) struct UserToken {
    /// Name of the user
    #[arg(long, value_name = "NAME")]
    name: String,

    /// Group of the user (repeatable), for AccessRoleBindings; mesh-system:admin grants full access
    #[arg(long = "group", value_name = "GROUP", value_delimiter = ',')]
    groups: Vec<String>,

    /// Token lifetime, e.g. 720h or 30d
    #[arg(long, value_name = "DURATION", default_value = "24h", value_parser = DurationArg::lifetime)]
    valid_for: DurationArg,

    #[command(flatten)]
    connection: ConnectionFlags,
}

impl UserToken {
    pub(super) async fn run(self, terminal: Terminal) -> Result<Exit, Failure> {
        let subject = AccessSubjectQuery {
            user: Some(self.name.clone()),
            groups: Some(self.groups.join(",")),
        };
        let request = UserTokenRequest {
            name: self.name,
            groups: Some(self.groups),
            valid_for: self.valid_for.to_go(),
        };
        let client = connect(&self.connection, terminal)?;
        print(&client.issue_user_token(&request).await?)?;
        // The token is issued, so a caller who may not read the bindings only gets no warning.
        for group in client
            .access(&subject)
            .await
            .unwrap_or_default()
            .unbound_groups
        {
            let warning = format!(
                "the group {group:?} grants nothing, because no AccessRoleBinding gives it a role; see `torii get accessrolebindings`"
            );
            error::warn(&warning, terminal);
        }
        Ok(Exit::Success)
    }
}
