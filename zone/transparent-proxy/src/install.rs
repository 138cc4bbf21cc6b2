//! Installs and removes the nftables table.

use std::io::{self, Write as _};
use std::process::{Command, Output, Stdio};

use crate::RedirectConfig;
use crate::host::kuma_rules_installed;
use crate::rules::{TABLE, carry_over_heartbeats};

/// Source address of the sidecar's IPv6 connections to applications. Its IPv4 counterpart,
/// 127.0.0.6, exists on every host.
const INBOUND_SOURCE_IPV6: &str = "::6/128";

/// An external command and the package that provides it.
struct Tool {
    program: &'static str,
    package: &'static str,
}

const NFT: Tool = Tool {
    program: "nft",
    package: "nftables",
};
const IP: Tool = Tool {
    program: "ip",
    package: "iproute2",
};

/// Error returned when the rules cannot be changed. No partial change is left behind.
#[derive(Debug, thiserror::Error)]
pub enum RedirectError {
    /// A required command could not be run.
    #[error(
        "failed to run {program}: {reason}; install the {package} package, for example with `apt-get install {package}`"
    )]
    Spawn {
        /// Name of the command.
        program: &'static str,
        /// Package that provides the command.
        package: &'static str,
        /// The underlying I/O error.
        reason: io::Error,
    },
    /// The process is not root and lacks `CAP_NET_ADMIN`.
    #[error(
        "permission denied while changing nftables rules; run with sudo, or with the NET_ADMIN capability in a container"
    )]
    PermissionDenied,
    /// `nft` failed for another reason. Holds the start of its error output.
    #[error("failed to apply nftables rules (nothing was changed): {0}")]
    Rejected(String),
}

/// Atomically installs the table, replacing any existing one.
///
/// # Errors
/// Returns an error if `nft` or `ip` cannot be run, or if the rules are rejected. The host is left
/// unchanged.
pub fn install(config: &RedirectConfig) -> Result<(), RedirectError> {
    let listing = list_table()?.unwrap_or_default();
    let rules = config.rules() + &carry_over_heartbeats(&listing, config);
    let added = config.ipv6 && config.inbound_port.is_some() && change_source_address("add")?;
    let applied = nft(&["-f", "-"], &rules).and_then(check_output);
    if applied.is_err() && added {
        // Ignore a rollback error, because it has the same cause as the error being returned.
        let _ = change_source_address("del");
    }
    applied.map(|_| ())
}

/// Removes the table and the loopback address added for it. Returns whether either existed; one can
/// exist without the other after a ruleset flush or an interrupted installation.
///
/// # Errors
/// Returns an error if `nft` or `ip` cannot be run, or if the table cannot be deleted.
pub fn uninstall() -> Result<bool, RedirectError> {
    let had_table = list_table()?.is_some();
    if had_table {
        check_output(nft(&["delete", "table", "inet", TABLE], "")?)?;
    }
    // Kuma's rules use the same address, so keep it if they are installed.
    let had_address = !kuma_rules_installed() && change_source_address("del")?;
    Ok(had_table || had_address)
}

/// Returns the listing of the installed table, or `None` if it does not exist.
fn list_table() -> Result<Option<String>, RedirectError> {
    let output = nft(&["list", "table", "inet", TABLE], "")?;
    let missing = String::from_utf8_lossy(&output.stderr).contains("No such file or directory");
    if missing {
        Ok(None)
    } else {
        check_output(output).map(Some)
    }
}

/// Adds (`add`) or deletes (`del`) the IPv6 source address and returns whether anything changed. An
/// address that is already in the desired state is not an error.
fn change_source_address(action: &str) -> Result<bool, RedirectError> {
    let arguments = ["-6", "address", action, INBOUND_SOURCE_IPV6, "dev", "lo"];
    let output = run(&IP, &arguments, "")?;
    Ok(output.status.success())
}

fn nft(arguments: &[&str], input: &str) -> Result<Output, RedirectError> {
    run(&NFT, arguments, input)
}

fn check_output(output: Output) -> Result<String, RedirectError> {
    if output.status.success() {
        return Ok(String::from_utf8_lossy(&output.stdout).into_owned());
    }
    let stderr = String::from_utf8_lossy(&output.stderr);
    if stderr.contains("Operation not permitted") {
        return Err(RedirectError::PermissionDenied);
    }
    // `nft` prints the offending rule below each error.
    let first: Vec<&str> = stderr.lines().take(4).map(str::trim).collect();
    Err(RedirectError::Rejected(first.join(" ")))
}

fn run(tool: &Tool, arguments: &[&str], input: &str) -> Result<Output, RedirectError> {
    let execute = || {
        let mut child = Command::new(tool.program)
            .args(arguments)
            .env("LC_ALL", "C")
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()?;
        // A command that exits without reading its input reports a more useful error than the
        // failed write.
        let written = child
            .stdin
            .take()
            .map(|mut stdin| stdin.write_all(input.as_bytes()));
        let output = child.wait_with_output()?;
        match written {
            Some(Err(error)) if output.status.success() => Err(error),
            _ => Ok(output),
        }
    };
    execute().map_err(|reason| RedirectError::Spawn {
        program: tool.program,
        package: tool.package,
        reason,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Test hosts have all of these tools, so other tests would not notice a missing dependency.
    #[test]
    fn image_and_packages_depend_on_required_tools() {
        for file in ["deploy/container/build.sh", "cli/Cargo.toml"] {
            let path = format!("{}/../../{file}", env!("CARGO_MANIFEST_DIR"));
            let script = std::fs::read_to_string(path).unwrap();
            for Tool { package, .. } in [NFT, IP] {
                assert!(script.contains(package), "{file}: {package}");
            }
        }
    }
}
