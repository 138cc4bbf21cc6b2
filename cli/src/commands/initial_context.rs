//! Writes the admin context on a control plane's first start.

use std::net::IpAddr;
use std::path::{Path, PathBuf};

use torii_client::context::{ConnectionFlags, Context, ContextFile, RedactedString};

/// Saves a new control plane's admin context to `context.yaml` in its data directory, and adds it
/// to `file` or the default context file.
///
/// Write failures are only logged because the control plane can run without these files.
pub(super) fn save(data_dir: &Path, file: Option<PathBuf>, name: &str, context: &Context) {
    let admin_file = data_dir.join("context.yaml");
    let standalone = ContextFile {
        current: Some(name.to_owned()),
        contexts: [(name.to_owned(), context.clone())].into(),
    };
    match standalone.save(&admin_file) {
        Ok(()) => tracing::info!(file = %admin_file.display(), "wrote admin context file"),
        Err(error) => tracing::warn!(%error, "failed to write admin context file"),
    }
    let flags = ConnectionFlags {
        config_file: file,
        ..ConnectionFlags::default()
    };
    let default_path = flags.path();
    match ContextFile::add(&default_path, name, context) {
        Ok(true) => {
            tracing::info!(file = %default_path.display(), context = name, "added context to the CLI config")
        }
        Ok(false) => tracing::warn!(
            file = %default_path.display(),
            context = name,
            "the CLI config already has a different control plane with this name; use --config-file {}",
            admin_file.display()
        ),
        Err(error) => {
            tracing::warn!(%error, "failed to add context to the CLI config; use --config-file {}", admin_file.display())
        }
    }
}

/// Builds a context for nodes at the given addresses.
pub(super) fn build(addresses: &[IpAddr], port: u16, ca_pem: &str, token: &str) -> Context {
    let mut urls = addresses.iter().map(|address| match address {
        IpAddr::V4(address) => format!("https://{address}:{port}"),
        IpAddr::V6(address) => format!("https://[{address}]:{port}"),
    });
    Context {
        address: urls.next(),
        addresses: urls.collect(),
        ca: Some(ca_pem.to_owned()),
        token: Some(RedactedString::new(token)),
        ..Context::default()
    }
}
