//! `torii auth`: shows what a user may do.

use clap::{Args, Subcommand};
use torii_api_types::access::{AccessCheckQuery, AccessSubjectQuery, UserAccess};
use torii_auth::AccessVerb;
use torii_client::context::ConnectionFlags;

use super::{connect, kind_arg};
use crate::error::{Exit, Failure};
use crate::output::table::TextTable;
use crate::output::{OutputFormat, Terminal, error, print, print_document};

const CAN_I_EXAMPLES: &str = "\
Examples:
  torii auth can-i create httproutes -n blog --hostname blog.example.com
  torii auth can-i delete gateway edge -n shop
  torii auth can-i read secrets --as-group team-blog
  torii auth can-i generate-dataplane-token --mesh default

What you leave out stands for all of its values. To try a whole document, use `torii apply --dry-run`, which needs only
read access, and then `torii apply`.

Exit codes:
  0  yes
  1  the question could not be asked
  3  no";

const BROAD_QUESTION: &str = "The question was about all meshes and namespaces. \
Narrow it with --namespace or --mesh, and for a route with --hostname.";

/// Show what a user may do
#[derive(Args, Debug)]
#[command(subcommand_required = true, arg_required_else_help = true)]
#[command(
    after_help = "Examples:\n  torii auth whoami\n  torii auth can-i create httproutes -n blog --hostname blog.example.com"
)]
pub(crate) struct Auth {
    #[command(subcommand)]
    command: AuthSubcommand,
}

#[derive(Debug, Subcommand)]
enum AuthSubcommand {
    CanI(Box<CanI>),
    Whoami(Box<Whoami>),
}

impl Auth {
    pub(crate) async fn run(self, terminal: Terminal) -> Result<Exit, Failure> {
        match self.command {
            AuthSubcommand::CanI(command) => command.run(terminal).await,
            AuthSubcommand::Whoami(command) => command.run(terminal).await,
        }
    }
}

#[derive(Args, Debug)]
struct AuthFlags {
    /// Ask about this user instead of yourself
    #[arg(long = "as", value_name = "USER")]
    as_user: Option<String>,

    /// Ask about a user with this group (repeatable)
    #[arg(long = "as-group", value_name = "GROUP", value_delimiter = ',')]
    as_groups: Vec<String>,

    /// Output format
    #[arg(long, short, value_enum, default_value_t)]
    output: OutputFormat,

    #[command(flatten)]
    connection: ConnectionFlags,
}

impl AuthFlags {
    fn subject(&self) -> AccessSubjectQuery {
        AccessSubjectQuery {
            user: self.as_user.clone(),
            groups: comma_list(&self.as_groups),
        }
    }
}

fn comma_list(values: &[String]) -> Option<String> {
    (!values.is_empty()).then(|| values.join(","))
}

/// Check whether an action is allowed
#[derive(Args, Debug)]
#[command(after_help = CAN_I_EXAMPLES)]
struct CanI {
    /// Action, such as read, create, update, delete, use or administer
    #[arg(value_name = "ACTION", value_parser = parse_verb)]
    action: AccessVerb,

    /// Kind, for the actions that apply to resources
    #[arg(value_name = "KIND")]
    kind: Option<String>,

    /// Name of the resource
    #[arg(value_name = "NAME")]
    name: Option<String>,

    /// Mesh of the resource, proxy or token
    #[arg(long, short, value_name = "MESH")]
    mesh: Option<String>,

    /// Namespace of the resource
    #[arg(long, short, value_name = "NAMESPACE")]
    namespace: Option<String>,

    /// Zone of the resource or token; the default is the zone of the context
    #[arg(long, value_name = "ZONE")]
    zone: Option<String>,

    /// Hostname of the route or listener (repeatable)
    #[arg(long = "hostname", value_name = "HOSTNAME", value_delimiter = ',')]
    hostnames: Vec<String>,

    #[command(flatten)]
    flags: AuthFlags,
}

fn parse_verb(text: &str) -> Result<AccessVerb, String> {
    AccessVerb::parse(text).ok_or_else(|| {
        let names = AccessVerb::ALL.map(|verb| verb.to_string().to_lowercase().replace('_', "-"));
        format!("must be one of {}", names.join(", "))
    })
}

impl CanI {
    async fn run(self, terminal: Terminal) -> Result<Exit, Failure> {
        let kind = self.kind.as_deref().map(kind_arg::find).transpose()?;
        if kind.is_some() != self.action.is_for_resources() {
            let needs = if kind.is_some() {
                "takes no"
            } else {
                "requires a"
            };
            return Err(Failure::Usage(format!(
                "the action {} {needs} KIND",
                self.action
            )));
        }
        let is_broad = kind.is_some() && self.mesh.is_none() && self.namespace.is_none();
        let query = AccessCheckQuery {
            access: self.action.to_string(),
            kind: kind.map(|kind| kind.name.to_owned()),
            mesh: self.mesh,
            name: self.name,
            namespace: self.namespace,
            zone: self.zone,
            hostnames: comma_list(&self.hostnames),
        };
        let client = connect(&self.flags.connection, terminal)?;
        let decision = client.check_access(&query, &self.flags.subject()).await?;
        if self.flags.output == OutputFormat::Table {
            print(if decision.allowed { "yes\n" } else { "no\n" })?;
            error::note(&decision.reason, terminal);
            if is_broad && !decision.allowed {
                error::note(BROAD_QUESTION, terminal);
            }
        } else {
            print_document(&decision, self.flags.output)?;
        }
        Ok(if decision.allowed {
            Exit::Success
        } else {
            Exit::NotServed
        })
    }
}

/// Show your name, groups and rules
#[derive(Args, Debug)]
#[command(
    after_help = "Examples:\n  torii auth whoami\n  torii auth whoami --as jo --as-group team-blog -o json"
)]
struct Whoami {
    #[command(flatten)]
    flags: AuthFlags,
}

impl Whoami {
    async fn run(self, terminal: Terminal) -> Result<Exit, Failure> {
        let client = connect(&self.flags.connection, terminal)?;
        let access = client.access(&self.flags.subject()).await?;
        if self.flags.output == OutputFormat::Table {
            print(&render(&access))?;
        } else {
            print_document(&access, self.flags.output)?;
        }
        Ok(Exit::Success)
    }
}

fn render(access: &UserAccess) -> String {
    let mut table = TextTable::new(&["BINDING", "ROLE", "LIMITS", "ACCESS", "TYPES"], false);
    for rule in &access.rules {
        let or_dash = |text: String| {
            if text.is_empty() {
                "-".to_owned()
            } else {
                text
            }
        };
        let cells = [
            rule.limits.join(" "),
            rule.access.join(","),
            rule.types.join(","),
        ]
        .map(or_dash);
        table.plain_row(
            [&rule.binding, &rule.role]
                .into_iter()
                .chain(&cells)
                .map(String::as_str),
        );
    }
    let rules = match (access.admin, table.is_empty()) {
        (true, _) => "This user is an admin, and may do everything.\n".to_owned(),
        (false, true) => "No AccessRoleBinding names this user or these groups.\n".to_owned(),
        (false, false) => table.render(),
    };
    format!(
        "User:    {}\nGroups:  {}\n\n{rules}",
        access.name,
        access.groups.join(", ")
    )
}
