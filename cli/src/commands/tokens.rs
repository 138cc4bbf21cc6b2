//! `torii tokens`: those that were made, and their end.

use clap::{Args, Subcommand, ValueEnum};
use jiff::Timestamp;
use torii_api::tokens::token_lifecycle::{RevokeRequest as Asked, RotateRequest as NewKey};
use torii_api::tokens::token_records::TokenRecord;
use torii_auth::token;

use crate::error::{Exit, Failure};
use crate::output::age::left;
use crate::output::table::TextTable;
use crate::output::terminal::TextStyle;
use crate::output::{OutputFormat, Terminal, error, print, print_document};
use torii_client::context::{ConnectionFlags, ContextFile, ControlPlaneTarget, RedactedString};

use super::connect;
use super::resource_arg::MeshArg;

const EXAMPLES: &str = "\
A control plane keeps a record of each token that it has made, not the token. `torii audit` says who asked for it.

Examples:
  torii tokens list
  torii tokens revoke 3f0c6a52-…              refused from then on; open connections end
  torii tokens revoke --name jo               all tokens of a user, zone or Dataplane
  torii tokens rotate user                    a new signing key; says how to get rid of the old one";

/// List and revoke tokens, and change the keys that sign them
#[derive(Args, Debug)]
#[command(subcommand_required = true, arg_required_else_help = true, after_help = EXAMPLES)]
pub(crate) struct Tokens {
    #[command(subcommand)]
    what: What,
}

#[derive(Debug, Subcommand)]
enum What {
    List(List),
    Revoke(Revoke),
    Rotate(Rotate),
}

/// Show the tokens that were made here and have not ended
#[derive(Args, Debug)]
struct List {
    /// How to print it
    #[arg(short, long, value_name = "FORMAT", value_enum, default_value_t)]
    output: OutputFormat,

    #[command(flatten)]
    connection: ConnectionFlags,
}

/// End tokens before their time
#[derive(Args, Debug)]
struct Revoke {
    /// Ids, as `torii tokens list` shows them
    #[arg(value_name = "ID", required_unless_present = "name")]
    ids: Vec<String>,

    /// All tokens of this user, zone or Dataplane
    #[arg(long, value_name = "NAME")]
    name: Option<String>,

    /// Whose tokens; needed for ids that this control plane does not know
    #[arg(long, value_name = "KIND", value_enum)]
    kind: Option<Holder>,

    /// Mesh of the Dataplanes
    #[arg(short, long, value_name = "MESH")]
    mesh: Option<String>,

    /// How to print what was revoked
    #[arg(short, long, value_name = "FORMAT", value_enum, default_value_t)]
    output: OutputFormat,

    #[command(flatten)]
    connection: ConnectionFlags,
}

/// Add a signing key with which all new tokens are signed
#[derive(Args, Debug)]
struct Rotate {
    /// Whose tokens
    #[arg(value_name = "KIND", value_enum)]
    kind: Holder,

    #[command(flatten)]
    within: MeshArg,

    #[command(flatten)]
    connection: ConnectionFlags,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Holder {
    /// Of REST
    User,
    /// Of the global
    Zone,
    /// Of a zone
    Dataplane,
}

impl Holder {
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
        match self.what {
            What::List(list) => list.run(terminal).await,
            What::Revoke(revoke) => revoke.run(terminal).await,
            What::Rotate(rotate) => rotate.run(terminal).await,
        }
    }
}

impl List {
    async fn run(self, terminal: Terminal) -> Result<Exit, Failure> {
        let tokens = connect(&self.connection, terminal)?.tokens().await?;
        match self.output {
            OutputFormat::Table if tokens.tokens.is_empty() => {
                error::tell("no token was made here")
            }
            OutputFormat::Table => {
                print(&table(&tokens.tokens, Timestamp::now(), terminal.paint_out))?
            }
            format => print_document(&tokens, format)?,
        }
        Ok(Exit::Success)
    }
}

impl Revoke {
    async fn run(self, terminal: Terminal) -> Result<Exit, Failure> {
        let asked = Asked {
            ids: self.ids,
            name: self.name.unwrap_or_default(),
            kind: self.kind.map(Holder::as_str).unwrap_or_default().to_owned(),
            mesh: match self.kind {
                Some(Holder::Dataplane) => self.mesh.unwrap_or_else(|| "default".to_owned()),
                _ => self.mesh.unwrap_or_default(),
            },
        };
        let revoked = connect(&self.connection, terminal)?.revoke(&asked).await?;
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
            Holder::Dataplane => self.within.mesh().to_owned(),
            Holder::User | Holder::Zone => String::new(),
        };
        let rotated = client
            .rotate(&NewKey {
                kind: self.kind.as_str().to_owned(),
                mesh: mesh.clone(),
            })
            .await?;
        print(&format!("new tokens are signed with {}", rotated.key))?;
        if self.kind == Holder::User && !self.connection.has_token() {
            let token = client.own_token_again(&self.as_long_as_now()?).await?;
            let ConnectionFlags { context, .. } = &self.connection;
            let path = self.connection.path();
            let name = ContextFile::renew(&path, context.as_deref(), &RedactedString::new(&token))?;
            error::note(&format!("context {name} has a new token"), terminal);
        }
        if !rotated.older.is_empty() {
            let mesh = if mesh.is_empty() {
                mesh
            } else {
                format!(" --mesh {mesh}")
            };
            error::tell("Older keys still verify. When everybody has a new token:");
            for key in &rotated.older {
                let (kind, name) = key.split_once(' ').unwrap_or(("", key));
                let name = name.rsplit('/').next().unwrap_or(name);
                error::tell(&format!("  torii delete {kind} {name}{mesh}"));
            }
        }
        Ok(Exit::Success)
    }
}

impl Rotate {
    /// Remaining lifetime of the token that is used now, e.g. `3600s`; at least an hour.
    fn as_long_as_now(&self) -> Result<String, Failure> {
        let token = ControlPlaneTarget::resolve(&self.connection)?.token;
        let ends = token.and_then(|token| token::expiry(token.expose()));
        let left = ends.map_or(0, |ends| ends.as_second() - Timestamp::now().as_second());
        Ok(format!("{}s", left.max(3600)))
    }
}

fn table(tokens: &[TokenRecord], now: Timestamp, paint: bool) -> String {
    let mut grid = TextTable::new(
        &["ID", "KIND", "NAME", "RIGHTS", "ENDS IN", "MADE BY"],
        paint,
    );
    for token in tokens {
        let name = match (token.mesh.as_str(), token.name.as_str()) {
            ("", name) => name.to_owned(),
            (mesh, "") => format!("{mesh}/*"),
            (mesh, name) => format!("{mesh}/{name}"),
        };
        let left = left(token.expires, now);
        let ends = if token.revoked {
            ("revoked", Some(TextStyle::Bad))
        } else {
            (left.as_str(), None)
        };
        grid.row([
            (token.id.as_str(), None),
            (&token.kind, None),
            (&name, None),
            (&token.rights.join(","), None),
            ends,
            (&token.by, None),
        ]);
    }
    grid.render()
}
