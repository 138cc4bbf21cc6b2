//! `torii console`.

use clap::Args;
use torii_client::context::ConnectionFlags;

use super::connect;
use crate::error::{Exit, Failure};
use crate::output::{Terminal, error, print};

const EXAMPLES: &str = "\
Examples:
  torii console                     open the console of the current context
  torii console --context east      open the console of a zone, which works without the global control plane
  torii console --no-browser        only print the link

The link logs one browser in with the permissions of your token. It works once.";

/// Open the web console in a browser
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
pub(crate) struct OpenConsole {
    /// Print the login link without opening a browser
    #[arg(long)]
    no_browser: bool,

    #[command(flatten)]
    connection: ConnectionFlags,
}

impl OpenConsole {
    pub(crate) async fn run(self, terminal: Terminal) -> Result<Exit, Failure> {
        let (node, link) = connect(&self.connection, terminal)?.login_link().await?;
        // The server must not be able to make this host open another site.
        if !link.path.starts_with("/gui/") {
            return Err(Failure::Other(format!("invalid login link from {node}")));
        }
        let url = format!("{}{}", node.trim_end_matches('/'), link.path);
        print(&url)?;
        let minutes = link.valid_for_seconds / 60;
        error::note(
            &format!("the link works once, within {minutes} minutes"),
            terminal,
        );
        if !self.no_browser
            && let Err(cause) = webbrowser::open(&url)
        {
            let message = format!("failed to open a browser: {cause}; open the link yourself");
            error::warn(&message, terminal);
        }
        Ok(Exit::Success)
    }
}
