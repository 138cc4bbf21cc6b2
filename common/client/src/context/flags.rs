//! Connection flags shared by all commands that call a control plane.

use std::env;
use std::ffi::OsString;
use std::iter;
use std::path::PathBuf;

use clap::parser::ValueSource;
use clap::{ArgMatches, Args, Command, FromArgMatches};

use super::without_empty_variables;

/// Selects the control plane. Each flag overrides the context file.
#[derive(Args, Clone, Debug, Default)]
#[command(next_help_heading = "Connection")]
pub struct ConnectionFlags {
    /// Environment variables that the command line overrides.
    // Must be first, because parsing the other fields removes them from clap's matches.
    #[command(flatten)]
    pub overridden: OverriddenFlags,

    /// Context file [default: $XDG_CONFIG_HOME/torii/context.yaml, or ~/.config/torii/context.yaml]
    #[arg(long, value_name = "FILE", env = "TORII_CONFIG")]
    pub config_file: Option<PathBuf>,

    /// Context to use instead of the current one
    #[arg(long, value_name = "NAME", env = "TORII_CONTEXT")]
    pub context: Option<String>,

    /// REST API URL, e.g. https://127.0.0.1:5682; separate multiple nodes with commas
    #[arg(long, value_name = "URL", env = "TORII_ADDRESS", value_delimiter = ',')]
    pub address: Vec<String>,

    /// CA certificate that signed the control plane's certificate (PEM)
    #[arg(long, value_name = "FILE", env = "TORII_CA_FILE")]
    pub ca_file: Option<PathBuf>,

    /// User token; prefer --token-file, because other users can see command-line arguments
    #[arg(long, value_name = "TOKEN")]
    pub token: Option<String>,

    /// File containing the user token; --token takes precedence
    #[arg(long, value_name = "FILE", env = "TORII_TOKEN_FILE")]
    pub token_file: Option<PathBuf>,
}

/// Flags to ignore because they come from the environment while the command line selects a context
/// or context file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct OverriddenFlags {
    address: bool,
    ca_file: bool,
    token_file: bool,
    /// Whether the command line selects a control plane.
    explicit: bool,
}

impl FromArgMatches for OverriddenFlags {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let on_command_line = |flag| matches.value_source(flag) == Some(ValueSource::CommandLine);
        let selects_context = on_command_line("context") || on_command_line("config_file");
        let is_overridden =
            |flag| selects_context && matches.value_source(flag) == Some(ValueSource::EnvVariable);
        Ok(Self {
            address: is_overridden("address"),
            ca_file: is_overridden("ca_file"),
            token_file: is_overridden("token_file"),
            explicit: on_command_line("context") || on_command_line("address"),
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
    /// Returns the flags that result from the environment alone.
    pub fn from_env() -> Self {
        let command = Self::augment_args(Command::new("torii").no_binary_name(true));
        let command = without_empty_variables(command);
        let matches = command.try_get_matches_from(iter::empty::<OsString>());
        let flags = matches.and_then(|matches| Self::from_arg_matches(&matches));
        flags.unwrap_or_default()
    }

    /// Returns the names of the connection variables that are set, for flags from
    /// [`Self::from_env`].
    pub fn variables(&self) -> Vec<&'static str> {
        let is_set = [
            (self.context.is_some(), "TORII_CONTEXT"),
            (!self.address.is_empty(), "TORII_ADDRESS"),
            (self.ca_file.is_some(), "TORII_CA_FILE"),
            (self.token_file.is_some(), "TORII_TOKEN_FILE"),
        ];
        let is_set = is_set.into_iter().filter(|(is_set, _)| *is_set);
        is_set.map(|(_, variable)| variable).collect()
    }

    /// Returns the flags without the overridden environment variables.
    #[must_use]
    pub fn effective(&self) -> Self {
        let mut flags = self.clone();
        let OverriddenFlags {
            address,
            ca_file,
            token_file,
            explicit: _,
        } = self.overridden;
        flags.address.retain(|_| !address);
        flags.ca_file.take_if(|_| ca_file);
        flags.token_file.take_if(|_| token_file);
        flags
    }

    /// Returns whether the command line, rather than the environment, selects a control plane.
    pub fn is_explicit(&self) -> bool {
        self.overridden.explicit
    }

    /// Returns whether the flags supply a token that overrides the context's.
    pub fn has_token(&self) -> bool {
        let flags = self.effective();
        flags.token.is_some() || flags.token_file.is_some()
    }

    /// Returns the path of the context file, which may not exist.
    pub fn path(&self) -> PathBuf {
        self.config_file.clone().unwrap_or_else(|| {
            default_path(
                env::var_os("XDG_CONFIG_HOME").map(PathBuf::from),
                env::home_dir(),
            )
        })
    }
}

/// Returns the directory in which the CLI remembers the node that answered, under `$XDG_CACHE_HOME`
/// or `~/.cache`. `None` if the user has no home directory.
pub fn node_cache_dir() -> Option<PathBuf> {
    let cache_home = env::var_os("XDG_CACHE_HOME")
        .map(PathBuf::from)
        .filter(|path| path.is_absolute())
        .or_else(|| Some(env::home_dir()?.join(".cache")))?;
    Some(cache_home.join("torii").join("nodes"))
}

/// Returns the default path of the context file, under `$XDG_CONFIG_HOME` or `~/.config`.
pub(super) fn default_path(config_home: Option<PathBuf>, home: Option<PathBuf>) -> PathBuf {
    config_home
        // The XDG specification requires ignoring relative paths.
        .filter(|path| path.is_absolute())
        .or_else(|| home.map(|home| home.join(".config")))
        .unwrap_or_else(|| PathBuf::from("."))
        .join("torii")
        .join("context.yaml")
}
