//! `torii login` and `torii logout`.

mod flows;

use std::path::{Path, PathBuf};
use std::{fs, io};

use clap::Args;
use torii_api_types::login::{Login, LoginGrant};
use torii_auth::token::{self, LoginId};
use torii_client::RestClient;
use torii_client::context::{
    ConnectionFlags, Context, ContextFile, ControlPlaneTarget, RedactedString,
};

use self::flows::LoginFlow;
use super::connect;
use crate::error::{Exit, Failure};
use crate::output::{Terminal, error, print};

const LOGIN_EXAMPLES: &str = "\
Examples:
  torii login --address https://torii.example.com:5682   log in for the first time, and add a context
  torii login                                            log in again, with the current context
  torii login --device                                   log in on a host without a browser
  torii login --id-token-file job.jwt                    log in as a CI job, with its platform's token

The control plane needs --oidc-config. The token is saved in the context. If the context has a token that is not from a
login, that token is kept, and the login gets a context of its own.";

const LOGOUT_EXAMPLES: &str = "\
Example:
  torii logout

This also ends the zone contexts and console sessions that were made from the login. You stay logged in at the provider.";

/// Log in with single sign-on (OpenID Connect)
#[derive(Args, Debug)]
#[command(after_help = LOGIN_EXAMPLES)]
pub(crate) struct LogIn {
    /// Name of the provider, if the control plane has several
    #[arg(long, value_name = "NAME")]
    provider: Option<String>,

    /// File with the OIDC token of a CI job, or - for standard input
    #[arg(long, value_name = "FILE", conflicts_with_all = ["device", "no_browser", "port"])]
    id_token_file: Option<PathBuf>,

    /// Print a code to confirm in a browser on any other device
    #[arg(long, conflicts_with_all = ["no_browser", "port"])]
    device: bool,

    /// Print the provider's link without opening a browser
    #[arg(long)]
    no_browser: bool,

    /// Port of the redirect URI, `http://localhost:PORT/callback`
    #[arg(long, value_name = "PORT", default_value_t = 5688)]
    port: u16,

    /// Print the token instead of saving it
    #[arg(long)]
    print_token: bool,

    #[command(flatten)]
    connection: ConnectionFlags,
}

impl LogIn {
    pub(crate) async fn run(self, terminal: Terminal) -> Result<Exit, Failure> {
        let flags = self.connection.effective();
        let path = flags.path();
        let (name, context) = selected_context(&flags, &path)?;
        let dir = path.parent().unwrap_or_else(|| Path::new("."));
        let anonymous = Context {
            token: None,
            token_file: None,
            ..context
        };
        let target = ControlPlaneTarget::from_context(&anonymous, dir)?;
        let flow = LoginFlow {
            client: RestClient::new(&target)?.with_progress(),
            provider: self.provider,
            terminal,
        };
        let login = match &self.id_token_file {
            Some(file) => {
                flow.exchange(LoginGrant::IdToken(read_id_token(file)?))
                    .await
            }
            None if self.device => flow.with_device_code().await,
            None => flow.with_browser(self.port, !self.no_browser).await,
        };
        let login = login.map_err(explain_missing_providers)?;
        error::note(&describe(&login), terminal);
        if self.print_token {
            print(&login.token)?;
            return Ok(Exit::Success);
        }
        let host = target.addresses.first().and_then(|address| address.host());
        let context = Context {
            token: Some(RedactedString::new(&login.token)),
            ..anonymous
        };
        let saved = ContextFile::update(&path, |file| {
            let wanted = name.as_deref().or(host).unwrap_or_default();
            let saved = save(file, wanted, context);
            if name.as_ref() != Some(&saved) {
                file.current = Some(saved.clone());
            }
            Ok::<_, Failure>(saved)
        })?;
        if name.as_ref() == Some(&saved) {
            error::note(&format!("saved in context {saved}"), terminal);
        } else {
            error::note(
                &format!("saved in context {saved}, which is now current"),
                terminal,
            );
        }
        if flags.has_token() {
            let message =
                "--token, --token-file and TORII_TOKEN_FILE take precedence over this login";
            error::warn(message, terminal);
        }
        Ok(Exit::Success)
    }
}

/// Returns the context that the flags select, with its name unless `--address` describes a new one.
fn selected_context(
    flags: &ConnectionFlags,
    path: &Path,
) -> Result<(Option<String>, Context), Failure> {
    let (name, mut context) = if flags.address.is_empty() || flags.context.is_some() {
        let file = ContextFile::load(path)?;
        let (name, context) = file.select(flags.context.as_deref(), path)?;
        (Some(name.to_owned()), context.clone())
    } else {
        (None, Context::default())
    };
    if let Some((first, others)) = flags.address.split_first() {
        (context.address, context.addresses) = (Some(first.clone()), others.to_vec());
    }
    // Another context for the same nodes may have their CA.
    if name.is_none() && path.exists() {
        let mut known = ContextFile::load(path)?.contexts.into_values();
        context = known
            .find(|known| known.has_same_addresses(&context))
            .unwrap_or(context);
    }
    if let Some(file) = &flags.ca_file {
        let ca = fs::read_to_string(file).map_err(|source| Failure::Read {
            path: file.clone(),
            source,
        })?;
        (context.ca, context.ca_file) = (Some(ca), None);
    }
    Ok((name, context))
}

/// Stores a context under `name` or a similar one, and returns that name. It never replaces a token
/// that a login cannot bring back, such as the first admin token.
fn save(file: &mut ContextFile, name: &str, context: Context) -> String {
    let is_replaceable = |old: &Context| {
        old.has_same_addresses(&context)
            && old.token_file.is_none()
            && old.token.as_ref().is_none_or(is_from_login)
    };
    let mut unique = name.to_owned();
    let mut number = 0;
    while !file.contexts.get(&unique).is_none_or(is_replaceable) {
        number += 1;
        unique = match number {
            1 => format!("{name}-login"),
            number => format!("{name}-login-{number}"),
        };
    }
    file.contexts.insert(unique.clone(), context);
    unique
}

fn is_from_login(token: &RedactedString) -> bool {
    token::id(token.expose()).is_some_and(|id| LoginId::parse(&id).is_some())
}

fn read_id_token(path: &Path) -> Result<String, Failure> {
    let text = if path == Path::new("-") {
        io::read_to_string(io::stdin())
    } else {
        fs::read_to_string(path)
    };
    let text = text.map_err(|source| Failure::Read {
        path: path.to_owned(),
        source,
    })?;
    Ok(text.trim().to_owned())
}

fn explain_missing_providers(failure: Failure) -> Failure {
    match failure {
        Failure::Client(error) if error.status() == Some(401) => Failure::Other(
            "this control plane has no single sign-on; start it with --oidc-config. For a zone, you can also log in to \
             the global control plane and run `torii context add-zones`"
                .to_owned(),
        ),
        failure => failure,
    }
}

fn describe(login: &Login) -> String {
    let groups = match login.groups.as_slice() {
        [] => "none".to_owned(),
        groups => groups.join(", "),
    };
    let Login { name, expires, .. } = login;
    format!("logged in as {name} until {expires:.0}\ngroups: {groups}")
}

/// Revoke the token of a login, and remove it from the context file
#[derive(Args, Debug)]
#[command(after_help = LOGOUT_EXAMPLES)]
pub(crate) struct LogOut {
    #[command(flatten)]
    connection: ConnectionFlags,
}

impl LogOut {
    pub(crate) async fn run(self, terminal: Terminal) -> Result<Exit, Failure> {
        let client = connect(&self.connection, terminal)?;
        let Some(current) = client.token() else {
            error::note("not logged in", terminal);
            return Ok(Exit::Success);
        };
        if !is_from_login(current) {
            let message = "the token is not from `torii login`; revoke it with `torii tokens revoke`, or remove it \
                           with `torii context delete`";
            return Err(Failure::Other(message.to_owned()));
        }
        match client.log_out().await {
            // With 401, the token has already expired or was revoked. After any other failure it is
            // kept, so that the user can try again.
            Err(error) if error.status() != Some(401) => return Err(error.into()),
            _ => {}
        }
        let path = self.connection.path();
        let id = token::id(current.expose());
        if path.exists() {
            ContextFile::update(&path, |file| {
                // A zone's copy has the same ID, but revoking a copy leaves the original valid.
                let is_original = token::raw_claims(current.expose())
                    .is_some_and(|claims| !claims.contains_key("aud"));
                for context in file.contexts.values_mut() {
                    context.token.take_if(|other| {
                        other == current || is_original && token::id(other.expose()) == id
                    });
                }
                Ok::<_, Failure>(())
            })?;
        }
        error::note("logged out", terminal);
        Ok(Exit::Success)
    }
}
