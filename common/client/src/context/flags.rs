//! The flags that every command has which talks to a control plane.

use std::env;
use std::ffi::OsString;
use std::iter;
use std::path::PathBuf;

use clap::parser::ValueSource;
use clap::{ArgMatches, Args, Command, FromArgMatches};

use super::without_empty_variables;

/// Which control plane to talk to. Each flag overrides what the context file says.
#[derive(Args, Clone, Debug, Default)]
#[command(next_help_heading = "Connection")]
pub struct ConnectionFlags {
    /// What of them does not count.
    // The first: reading the other flags takes them out of what clap has found.
    #[command(flatten)]
    pub outranked: OverriddenFlags,

    /// Context file. Default: $XDG_CONFIG_HOME/torii/context.yaml, else ~/.config/torii/context.yaml
    #[arg(long, value_name = "FILE", env = "TORII_CONFIG")]
    pub config_file: Option<PathBuf>,

    /// Context of the file to use instead of its current one
    #[arg(long, value_name = "NAME", env = "TORII_CONTEXT")]
    pub context: Option<String>,

    /// REST API of the control plane, e.g. https://127.0.0.1:5682; several nodes separated by commas
    #[arg(long, value_name = "URL", env = "TORII_ADDRESS", value_delimiter = ',')]
    pub address: Vec<String>,

    /// Certificate of the CA that signed the control plane's certificate (PEM)
    #[arg(long, value_name = "FILE", env = "TORII_CA_FILE")]
    pub ca_file: Option<PathBuf>,

    /// User token; --token-file is safer, since others can see a process's arguments
    #[arg(long, value_name = "TOKEN")]
    pub token: Option<String>,

    /// File with the user token; --token wins
    #[arg(long, value_name = "FILE", env = "TORII_TOKEN_FILE")]
    pub token_file: Option<PathBuf>,
}

/// Flags that do not count: only the environment has them, and the command line says which context or file to use.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct OverriddenFlags {
    address: bool,
    ca_file: bool,
    token_file: bool,
    /// Whether the command line says which control plane to talk to.
    said: bool,
}

impl FromArgMatches for OverriddenFlags {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let said = |flag| matches.value_source(flag) == Some(ValueSource::CommandLine);
        let named = said("context") || said("config_file");
        let outranked =
            |flag| named && matches.value_source(flag) == Some(ValueSource::EnvVariable);
        Ok(Self {
            address: outranked("address"),
            ca_file: outranked("ca_file"),
            token_file: outranked("token_file"),
            said: said("context") || said("address"),
        })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}

impl Args for OverriddenFlags {
    fn augment_args(command: Command) -> Command {
        command
    }

    fn augment_args_for_update(command: Command) -> Command {
        command
    }
}

impl ConnectionFlags {
    /// Flags of a command that is given none: what the environment says.
    pub fn of_environment() -> Self {
        let command = Self::augment_args(Command::new("torii").no_binary_name(true));
        let command = without_empty_variables(command);
        let matches = command.try_get_matches_from(iter::empty::<OsString>());
        let flags = matches.and_then(|matches| Self::from_arg_matches(&matches));
        flags.unwrap_or_default()
    }

    /// Variables that say what to talk to, of flags [of the environment](Self::of_environment).
    pub fn variables(&self) -> Vec<&'static str> {
        let said = [
            (self.context.is_some(), "TORII_CONTEXT"),
            (!self.address.is_empty(), "TORII_ADDRESS"),
            (self.ca_file.is_some(), "TORII_CA_FILE"),
            (self.token_file.is_some(), "TORII_TOKEN_FILE"),
        ];
        let said = said.into_iter().filter(|(said, _)| *said);
        said.map(|(_, variable)| variable).collect()
    }

    /// The flags without what does not count.
    pub(super) fn ranked(&self) -> Self {
        let mut flags = self.clone();
        let OverriddenFlags {
            address,
            ca_file,
            token_file,
            said: _,
        } = self.outranked;
        flags.address.retain(|_| !address);
        flags.ca_file.take_if(|_| ca_file);
        flags.token_file.take_if(|_| token_file);
        flags
    }

    /// Whether the command line itself says which control plane to talk to, and not only the environment.
    pub fn are_said(&self) -> bool {
        self.outranked.said
    }

    /// Whether they name a token, in place of the context's.
    pub fn has_token(&self) -> bool {
        let flags = self.ranked();
        flags.token.is_some() || flags.token_file.is_some()
    }

    /// The context file that is meant, whether or not it exists.
    pub fn path(&self) -> PathBuf {
        self.config_file.clone().unwrap_or_else(|| {
            default_path(
                env::var_os("XDG_CONFIG_HOME").map(PathBuf::from),
                env::home_dir(),
            )
        })
    }
}

/// Default path of the context file: in `$XDG_CONFIG_HOME`, else in `~/.config`.
pub(super) fn default_path(config_home: Option<PathBuf>, home: Option<PathBuf>) -> PathBuf {
    config_home
        // The XDG specification: a relative path there is to be ignored.
        .filter(|path| path.is_absolute())
        .or_else(|| home.map(|home| home.join(".config")))
        .unwrap_or_else(|| PathBuf::from("."))
        .join("torii")
        .join("context.yaml")
}
