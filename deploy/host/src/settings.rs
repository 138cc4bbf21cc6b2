//! The settings of a host, and the file that `torii run` reads them from.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::net::IpAddr;
use std::path::{Path, PathBuf};

use clap::{Args, Command};
use torii_agent::AgentFlags;
use torii_api::{OidcProviders, rest_certificate};
use torii_client::context::without_empty_variables;
use torii_cluster::node_dir::is_node_name;
use torii_global::config::GlobalFlags;
use torii_zone::config::{ZoneFlags, is_zone_name};

use crate::HostError;
use crate::ports::Ports;

/// The prefixes of the variables that configure the parts.
const PREFIXES: [&str; 3] = ["TORII_GLOBAL_", "TORII_ZONE_", "TORII_DP_"];

/// A file of `NAME=VALUE` lines, as systemd's `EnvironmentFile`. `FLAGS` has the flags of `torii run`, and the
/// other variables are for its parts. Torii reads it, so that a reload sees a change, and an error stops nothing.
#[derive(Clone, Default)]
pub struct SettingsFile {
    pub(crate) text: String,
    flags: Vec<String>,
    pub(crate) variables: BTreeMap<String, String>,
}

impl std::fmt::Debug for SettingsFile {
    /// Omits the values, which can be secrets.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_set().entries(self.variables.keys()).finish()
    }
}

impl SettingsFile {
    /// Parses the text of a file.
    ///
    /// # Errors
    /// Fails with the number of a line that is no assignment, or has an open quote.
    pub fn parse(text: String) -> Result<Self, HostError> {
        let mut variables = BTreeMap::new();
        for (index, line) in text.lines().map(str::trim).enumerate() {
            if line.is_empty() || line.starts_with(['#', ';']) {
                continue;
            }
            let is_name = |name: &str| {
                let is_allowed = |c: char| c.is_ascii_alphanumeric() || c == '_';
                !name.is_empty() && name.chars().all(is_allowed)
            };
            let assignment = line.split_once('=');
            let assignment = assignment.filter(|(name, _)| is_name(name.trim_end()));
            let Some((name, Some(value))) = assignment.map(|(name, value)| (name, unquote(value)))
            else {
                let number = index + 1;
                let reason = format!("line {number}: expected NAME=VALUE, with matching quotes");
                return Err(HostError::Setting(reason));
            };
            variables.insert(name.trim_end().to_owned(), value);
        }
        let flags = shlex::split(&variables.remove("FLAGS").unwrap_or_default())
            .ok_or_else(|| HostError::Setting("FLAGS has an open quote".to_owned()))?;
        Ok(Self {
            text,
            flags,
            variables,
        })
    }

    /// Parses `FLAGS`, and the variables that stand for flags of `T`.
    ///
    /// # Errors
    /// Fails if a flag is unknown or has an invalid value.
    pub fn flags<T: Args>(&self) -> Result<T, HostError> {
        self.parse_with(self.flags.clone())
    }

    /// Parses `arguments`, and then the variables of the file, and then those of this process.
    fn parse_with<T: Args>(&self, arguments: Vec<String>) -> Result<T, HostError> {
        let command = T::augment_args(Command::new("run").no_binary_name(true));
        let command = without_empty_variables(command).args_override_self(true);
        let mut line = Vec::new();
        let mut used = Vec::new();
        for argument in command.get_arguments() {
            let name = argument.get_env().and_then(|name| name.to_str());
            if let (Some(name), Some(flag)) = (name, argument.get_long())
                && let Some(value) = self.variables.get(name).filter(|value| !value.is_empty())
            {
                if argument.get_action().takes_values() {
                    line.push(format!("--{flag}={value}"));
                }
                used.push((format!("--{flag}"), name.to_owned()));
            }
        }
        line.extend(arguments);
        let matches = command.try_get_matches_from(line);
        matches
            .and_then(|matches| T::from_arg_matches(&matches))
            .map_err(|error| {
                let text = error.to_string();
                let cause = text.split("\n\n").next().unwrap_or_default();
                let cause: Vec<_> = cause.split_whitespace().skip(1).collect();
                let flag = error.get(clap::error::ContextKind::InvalidArg);
                let flag = flag.map(ToString::to_string).unwrap_or_default();
                let flag = flag.split([' ', '=', '[']).next().unwrap_or_default();
                HostError::Setting(match used.iter().find(|(long, _)| long == flag) {
                    Some((_, name)) => format!("{name}: {}", cause.join(" ")),
                    None => cause.join(" "),
                })
            })
    }

    /// Returns the value of a variable as the parts get it.
    pub(crate) fn variable(&self, name: &str) -> Option<OsString> {
        let in_file = self.variables.get(name).map(OsString::from);
        in_file.or_else(|| std::env::var_os(name))
    }

    /// Parses the variables of all parts, and reads the files that they name, as a start does.
    fn check_parts(&self) -> Result<(), HostError> {
        let invalid = |error: &dyn std::fmt::Display| HostError::Setting(error.to_string());
        let commands = [
            GlobalFlags::augment_args(Command::new("global")),
            ZoneFlags::augment_args(Command::new("zone")),
            AgentFlags::augment_args(Command::new("dp")),
        ];
        let arguments = commands.iter().flat_map(Command::get_arguments);
        let known: Vec<_> = arguments.filter_map(|flag| flag.get_env()).collect();
        for name in self.variables.keys() {
            if PREFIXES.iter().any(|prefix| name.starts_with(prefix))
                && !known.contains(&name.as_ref())
            {
                return Err(HostError::Setting(format!(
                    "{name} is not a variable of Torii: `--help` of `torii global run`, `torii zone run` and `torii dp run` lists them"
                )));
            }
        }
        // These stand for what the supervisor passes.
        let words = |line: &str| line.split(' ').map(str::to_owned).collect();
        self.parse_with::<AgentFlags>(words(
            "--cp-address=https://localhost --ca-cert-file=ca --dataplane-file=proxy",
        ))?;
        let global = self.parse_with::<GlobalFlags>(words("--data-dir=global"))?;
        let global = global.resolve().map_err(|error| invalid(&error))?;
        let zone = self.parse_with::<ZoneFlags>(words("--name=zone --data-dir=zone"))?;
        let zone = zone.resolve().map_err(|error| invalid(&error))?;
        for (oidc, certificate, key, names) in [
            (
                global.oidc_config,
                global.api_cert_file,
                global.api_key_file,
                global.san,
            ),
            (
                zone.oidc_config,
                zone.api_cert_file,
                zone.api_key_file,
                zone.san,
            ),
        ] {
            OidcProviders::load(oidc.as_deref()).map_err(|error| invalid(&error))?;
            rest_certificate::load(certificate.as_deref(), key.as_deref(), &names)
                .map_err(|error| invalid(&error))?;
        }
        Ok(())
    }
}

/// Returns a value without the quotes around it, or `None` if the first has no match.
fn unquote(value: &str) -> Option<String> {
    let value = value.trim_start();
    if value.starts_with(['"', '\'']) {
        Some(shlex::split(value)?.join(" "))
    } else {
        Some(value.to_owned())
    }
}

/// What the operator has chosen for a host.
#[derive(Clone, Debug)]
pub struct Settings {
    /// Name of a new host. The default is its hostname.
    pub name: Option<String>,
    /// The address of its control planes. The default is the previous one, as long as the host has it.
    pub address: Option<IpAddr>,
    /// The only address on which its gateways listen.
    pub gateway_address: Option<IpAddr>,
    pub(crate) envoy: PathBuf,
    pub(crate) file: SettingsFile,
    pub(crate) ports: Ports,
}

impl Settings {
    /// Returns the settings of a file, without a name or an address. They are good enough to start the gateways,
    /// even if they are invalid.
    ///
    /// # Errors
    /// Fails if there is no Envoy.
    pub fn new(file: SettingsFile, envoy: Option<&Path>) -> Result<Self, HostError> {
        let global = file.parse_with(Vec::new()).unwrap_or_default();
        let zone = file.parse_with(Vec::new()).unwrap_or_default();
        Ok(Self {
            name: None,
            address: None,
            gateway_address: None,
            envoy: torii_agent::find_envoy(envoy)
                .map_err(|error| HostError::Other(error.to_string()))?,
            ports: Ports::new(&global, &zone),
            file,
        })
    }

    /// Checks everything except whether the ports are free.
    pub(crate) fn check(&self) -> Result<(), HostError> {
        self.file.check_parts()?;
        if let Some(address) = self.gateway_address {
            crate::check_port(address, 0, "a gateway", "--gateway-address", "free a port")?;
        }
        Ok(())
    }
}

/// Parses the name of a host, which is also that of its zone and its node.
///
/// # Errors
/// Returns the rule that it breaks.
pub fn parse_name(text: &str) -> Result<String, &'static str> {
    if is_node_name(text) && is_zone_name(text) {
        Ok(text.to_owned())
    } else {
        Err("use at most 63 lowercase letters, digits and inner '-'")
    }
}

/// Returns the first label of the kernel's hostname, made a valid name.
pub(crate) fn default_name() -> String {
    let hostname = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
    name_from(&hostname)
}

fn name_from(hostname: &str) -> String {
    let label = hostname.trim().split('.').next().unwrap_or_default();
    let name = label
        .to_ascii_lowercase()
        .replace(|c: char| !c.is_ascii_alphanumeric(), "-");
    parse_name(name.trim_matches('-')).unwrap_or_else(|_| "host".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(text: &str) -> Result<SettingsFile, String> {
        let file = SettingsFile::parse(text.to_owned()).map_err(|error| error.to_string())?;
        file.check_parts().map_err(|error| error.to_string())?;
        Ok(file)
    }

    #[test]
    fn file_has_flags_and_variables() {
        let file =
            check("# a\n\nFLAGS=-f '/my files'\nTORII_LOG = \"info\"\nTORII_ZONE_API_PORT=1")
                .unwrap();
        assert_eq!(file.flags, ["-f", "/my files"]);
        assert_eq!(file.variables["TORII_LOG"], "info");
        let zone: ZoneFlags = file.parse_with(Vec::new()).unwrap();
        assert_eq!(zone.api_port, Some(1));
        assert_eq!(check("FLAGS=\"-f a\"").unwrap().flags, ["-f", "a"]);
    }

    #[test]
    fn invalid_setting_is_named() {
        for (text, expected) in [
            ("A=1\nexport B=2", "line 2"),
            ("A=\"1", "line 1"),
            ("FLAGS=-f 'a", "open quote"),
            ("TORII_GLOBAL_BACKUPDIR=/a", "TORII_GLOBAL_BACKUPDIR is not"),
            ("TORII_GLOBAL_BACKUP_DIR=/a", "--backup-key-file"),
            ("TORII_ZONE_API_PORT=http", "TORII_ZONE_API_PORT: invalid"),
            ("TORII_DP_DRAIN_TIME=soon", "TORII_DP_DRAIN_TIME: invalid"),
            ("TORII_ZONE_OIDC_CONFIG=/absent", "/absent"),
        ] {
            let error = check(text).unwrap_err();
            assert!(error.contains(expected), "{text}: {error}");
        }
    }

    #[test]
    fn any_hostname_gives_valid_name() {
        for (hostname, name) in [
            ("Edge_1.example.com\n", "edge-1"),
            ("(none)", "none"),
            ("", "host"),
        ] {
            assert_eq!(name_from(hostname), name);
        }
    }
}
