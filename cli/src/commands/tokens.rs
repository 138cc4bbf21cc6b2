//! `torii tokens`: lists and revokes tokens and rotates signing keys.

use clap::{Args, Subcommand, ValueEnum};
use jiff::Timestamp;
use torii_api::tokens::token_lifecycle::{RevokeRequest, RotateRequest};
use torii_api::tokens::token_records::TokenRecord;
use torii_auth::token;

use crate::error::{Exit, Failure};
use crate::output::age::remaining;
use crate::output::table::TextTable;
use crate::output::terminal::TextStyle;
use crate::output::{OutputFormat, Terminal, error, print, print_document};
use torii_client::context::{ConnectionFlags, ContextFile, ControlPlaneTarget, RedactedString};

use super::connect;
use super::resource_arg::MeshArg;

const EXAMPLES: &str = "\
The control plane records the metadata of each token it issues, but not the token itself. `torii audit` shows who
requested it.

Examples:
  torii tokens list
  torii tokens revoke 3f0c6a52-…              reject the token and close its open connections
  torii tokens revoke --name jo               revoke all tokens of a user, zone or Dataplane
  torii tokens rotate user                    add a signing key and print how to delete the old one";

/// List and revoke tokens, and rotate signing keys
#[derive(Args, Debug)]
#[command(subcommand_required = true, arg_required_else_help = true, after_help = EXAMPLES)]
pub(crate) struct Tokens {
    #[command(subcommand)]
    command: TokensSubcommand,
}

#[derive(Debug, Subcommand)]
enum TokensSubcommand {
    List(List),
    Revoke(Revoke),
    Rotate(Rotate),
}

/// List the unexpired and the renewable tokens that this control plane issued
#[derive(Args, Debug)]
#[command(
    after_help = "Examples:\n  torii tokens list\n  torii tokens list --context east -o json"
)]
struct List {
    /// Output format
    #[arg(short, long, value_name = "FORMAT", value_enum, default_value_t)]
    output: OutputFormat,

    #[command(flatten)]
    connection: ConnectionFlags,
}

/// Revoke tokens before they expire
#[derive(Args, Debug)]
#[command(
    after_help = "Examples:\n  torii tokens revoke 3f0c6a52-…\n  torii tokens revoke --name jo"
)]
struct Revoke {
    /// Token IDs, as shown by `torii tokens list`
    #[arg(value_name = "ID", required_unless_present = "name")]
    ids: Vec<String>,

    /// Revoke all tokens of this user, zone or Dataplane
    #[arg(long, value_name = "NAME")]
    name: Option<String>,

    /// Token kind; required for IDs that this control plane has no record of
    #[arg(long, value_name = "KIND", value_enum)]
    kind: Option<TokenKindArg>,

    /// Mesh of the Dataplanes
    #[arg(short, long, value_name = "MESH")]
    mesh: Option<String>,

    /// Output format
    #[arg(short, long, value_name = "FORMAT", value_enum, default_value_t)]
    output: OutputFormat,

    #[command(flatten)]
    connection: ConnectionFlags,
}

/// Add a signing key and use it for all new tokens
#[derive(Args, Debug)]
#[command(
    after_help = "Examples:\n  torii tokens rotate user\n  torii tokens rotate dataplane --mesh default"
)]
struct Rotate {
    /// Token kind
    #[arg(value_name = "KIND", value_enum)]
    kind: TokenKindArg,

    #[command(flatten)]
    mesh_arg: MeshArg,

    #[command(flatten)]
    connection: ConnectionFlags,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum TokenKindArg {
    /// User tokens, for the REST API
    User,
    /// Zone tokens, for connecting to the global control plane
    Zone,
    /// Dataplane tokens, for connecting to a zone
    Dataplane,
}

impl TokenKindArg {
    fn as_str(self) -> &'static str {
        match self {
            Self::User => "user",
            Self::Zone => "zone",
            Self::Dataplane => "dataplane",
        }
    }
}

impl Tokens {
    pub(crate) async fn run(self, terminal: Terminal) -> Result<Exit, Failure> {
        match self.command {
            TokensSubcommand::List(list) => list.run(terminal).await,
            TokensSubcommand::Revoke(revoke) => revoke.run(terminal).await,
            TokensSubcommand::Rotate(rotate) => rotate.run(terminal).await,
        }
    }
}

impl List {
    async fn run(self, terminal: Terminal) -> Result<Exit, Failure> {
        let tokens = connect(&self.connection, terminal)?.tokens().await?;
        match self.output {
            OutputFormat::Table if tokens.tokens.is_empty() => {
                error::print_stderr("no tokens found")
            }
            OutputFormat::Table => print(&render_table(
                &tokens.tokens,
                Timestamp::now(),
                terminal.color_stdout,
            ))?,
            format => print_document(&tokens, format)?,
        }
        Ok(Exit::Success)
    }
}

impl Revoke {
    async fn run(self, terminal: Terminal) -> Result<Exit, Failure> {
        let request = RevokeRequest {
            ids: self.ids,
            name: self.name.unwrap_or_default(),
            kind: self
                .kind
                .map(TokenKindArg::as_str)
                .unwrap_or_default()
                .to_owned(),
            mesh: match self.kind {
                Some(TokenKindArg::Dataplane) => self.mesh.unwrap_or_else(|| "default".to_owned()),
                _ => self.mesh.unwrap_or_default(),
            },
        };
        let revoked = connect(&self.connection, terminal)?
            .revoke_tokens(&request)
            .await?;
        match self.output {
            OutputFormat::Table => {
                for token in &revoked.tokens {
                    print(&format!(
                        "revoked: {} {} {}",
                        token.id, token.kind, token.name
                    ))?;
                }
            }
            format => print_document(&revoked, format)?,
        }
        Ok(Exit::Success)
    }
}

impl Rotate {
    async fn run(self, terminal: Terminal) -> Result<Exit, Failure> {
        let client = connect(&self.connection, terminal)?;
        let mesh = match self.kind {
            TokenKindArg::Dataplane => self.mesh_arg.mesh().to_owned(),
            TokenKindArg::User | TokenKindArg::Zone => String::new(),
        };
        let rotated = client
            .rotate_signing_key(&RotateRequest {
                kind: self.kind.as_str().to_owned(),
                mesh: mesh.clone(),
            })
            .await?;
        print(&format!("new tokens are signed with {}", rotated.key))?;
        if self.kind == TokenKindArg::User && !self.connection.has_token() {
            let token = client
                .reissue_own_token(&self.remaining_lifetime()?)
                .await?;
            let ConnectionFlags { context, .. } = &self.connection;
            let path = self.connection.path();
            let name =
                ContextFile::set_token(&path, context.as_deref(), &RedactedString::new(&token))?;
            error::note(&format!("saved a new token in context {name}"), terminal);
        }
        if !rotated.older.is_empty() {
            let mesh = if mesh.is_empty() {
                mesh
            } else {
                format!(" --mesh {mesh}")
            };
            error::print_stderr(
                "Tokens signed with older keys are still valid. Once all of them are replaced, run:",
            );
            for key in &rotated.older {
                let (kind, name) = key.split_once(' ').unwrap_or(("", key));
                let name = name.rsplit('/').next().unwrap_or(name);
                error::print_stderr(&format!("  torii delete {kind} {name}{mesh}"));
            }
        }
        Ok(Exit::Success)
    }
}

impl Rotate {
    /// Returns the remaining lifetime of the current token, such as `3600s`, but at least one hour.
    fn remaining_lifetime(&self) -> Result<String, Failure> {
        let token = ControlPlaneTarget::resolve(&self.connection)?.token;
        let expires = token.and_then(|token| token::expiry(token.expose()));
        let remaining = expires.map_or(0, |expires| {
            expires.as_second() - Timestamp::now().as_second()
        });
        Ok(format!("{}s", remaining.max(3600)))
    }
}

fn render_table(tokens: &[TokenRecord], now: Timestamp, color: bool) -> String {
    let mut output = TextTable::new(
        &[
            "ID",
            "KIND",
            "NAME",
            "PERMISSIONS",
            "EXPIRES IN",
            "ISSUED BY",
        ],
        color,
    );
    for token in tokens {
        let name = match (token.mesh.as_str(), token.name.as_str()) {
            ("", name) => name.to_owned(),
            (mesh, "") => format!("{mesh}/*"),
            (mesh, name) => format!("{mesh}/{name}"),
        };
        let remaining = remaining(token.expires, now);
        let expires = if token.revoked {
            ("revoked", Some(TextStyle::Bad))
        } else if token.expires <= now && token.is_renewable() {
            ("renewable", None)
        } else {
            (remaining.as_str(), None)
        };
        output.row([
            (token.id.as_str(), None),
            (&token.kind, None),
            (&name, None),
            (&token.permissions.join(","), None),
            expires,
            (&token.by, None),
        ]);
    }
    output.render()
}
