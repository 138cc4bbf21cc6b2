//! Putting the table into the kernel, and taking it out.

use std::io::{self, Write as _};
use std::process::{Command, Output, Stdio};

use crate::RedirectConfig;
use crate::host::has_kumas_rules;
use crate::rules::{TABLE, notes};

/// The address from which the proxy brings IPv6 connections to applications. 127.0.0.6, its IPv4 form, every machine has.
const OWN_IPV6: &str = "::6/128";

/// A program that changes the kernel's settings, and the package that has it.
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

/// Why rules could not be changed. Nothing is half done then.
#[derive(Debug, thiserror::Error)]
pub enum RedirectError {
    /// A program is missing.
    #[error(
        "{program} cannot be run ({reason}): install the package {package}, as in `apt-get install {package}`"
    )]
    Program {
        /// Name of the program.
        program: &'static str,
        /// Package that has it.
        package: &'static str,
        /// Error of the system.
        reason: io::Error,
    },
    /// Not root, nor somebody with its right over the network.
    #[error(
        "the kernel lets only root change rules: run it with sudo, and in a container with the capability NET_ADMIN"
    )]
    Right,
    /// Whatever else the kernel does not like.
    #[error("the kernel does not take the rules, and nothing is changed: {0}")]
    Refused(String),
}

/// Puts the table in the place of the one that is there, in one step.
///
/// # Errors
/// Why it is not there. The machine is as it was before.
pub fn install(redirection: &RedirectConfig) -> Result<(), RedirectError> {
    let listing = listing()?.unwrap_or_default();
    let rules = redirection.rules() + &notes(&listing, redirection);
    let added = redirection.ipv6 && redirection.inbound.is_some() && own_ipv6("add")?;
    let applied = nft(&["-f", "-"], &rules).and_then(understood);
    if applied.is_err() && added {
        // What is in the way of it was in the way of the rules.
        let _ = own_ipv6("del");
    }
    applied.map(|_| ())
}

/// Takes the table out, and what was added for it. Whether there was anything: somebody may have flushed all rules, or stopped an
/// installation half way.
///
/// # Errors
/// Why it is still there.
pub fn uninstall() -> Result<bool, RedirectError> {
    let was_there = listing()?.is_some();
    if was_there {
        understood(nft(&["delete", "table", "inet", TABLE], "")?)?;
    }
    // Kuma's rules need the same address.
    let had_address = !has_kumas_rules() && own_ipv6("del")?;
    Ok(was_there || had_address)
}

/// The table as it is; `None`: there is none.
fn listing() -> Result<Option<String>, RedirectError> {
    let output = nft(&["list", "table", "inet", TABLE], "")?;
    let missing = String::from_utf8_lossy(&output.stderr).contains("No such file or directory");
    match missing {
        true => Ok(None),
        false => understood(output).map(Some),
    }
}

/// Whether it was changed: an address that is there already, or missing already, is as it should be.
fn own_ipv6(what: &str) -> Result<bool, RedirectError> {
    let arguments = ["-6", "address", what, OWN_IPV6, "dev", "lo"];
    let output = run(&IP, &arguments, "")?;
    Ok(output.status.success())
}

fn nft(arguments: &[&str], input: &str) -> Result<Output, RedirectError> {
    run(&NFT, arguments, input)
}

fn understood(output: Output) -> Result<String, RedirectError> {
    if output.status.success() {
        return Ok(String::from_utf8_lossy(&output.stdout).into_owned());
    }
    let words = String::from_utf8_lossy(&output.stderr);
    if words.contains("Operation not permitted") {
        return Err(RedirectError::Right);
    }
    // Below each error is the line that it is about.
    let first: Vec<&str> = words.lines().take(4).map(str::trim).collect();
    Err(RedirectError::Refused(first.join(" ")))
}

fn run(tool: &Tool, arguments: &[&str], input: &str) -> Result<Output, RedirectError> {
    let ran = || {
        let mut child = Command::new(tool.program)
            .args(arguments)
            .env("LC_ALL", "C")
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()?;
        // One that does not read has an error to tell.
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
    ran().map_err(|reason| RedirectError::Program {
        program: tool.program,
        package: tool.package,
        reason,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The machines that run tests have them all.
    #[test]
    fn images_and_packages_bring_the_programs_that_lead_applications_to_their_proxy() {
        for file in ["container/build.sh", "package/make.sh"] {
            let path = format!("{}/../../deploy/{file}", env!("CARGO_MANIFEST_DIR"));
            let script = std::fs::read_to_string(path).unwrap();
            for Tool { package, .. } in [NFT, IP] {
                assert!(script.contains(package), "{file}: {package}");
            }
        }
    }
}
