//! Writes the admin context on a control plane's first start.

use std::net::IpAddr;
use std::path::{Path, PathBuf};

use torii_auth::TrustBundle;
use torii_client::context::{ConnectionFlags, Context, ContextError, ContextFile, RedactedString};

/// Default name of the context of a global control plane.
pub(super) const GLOBAL: &str = "global";

/// Returns the default name of a zone's context, which is never that of a global control plane.
pub(super) fn zone_name(zone: &str) -> &str {
    if zone == GLOBAL { "zone-global" } else { zone }
}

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
    let added = ContextFile::update(&default_path, |file| {
        let added = add(file, name, context.clone());
        Ok::<_, ContextError>((file.current.as_ref() == Some(&added), added))
    });
    match added {
        Ok((current, context)) => {
            tracing::info!(file = %default_path.display(), context, current, "added context to the CLI config")
        }
        Err(error) => {
            tracing::warn!(%error, "failed to add context to the CLI config; use --config-file {}", admin_file.display())
        }
    }
}

/// Gives a control plane's new CAs to its contexts in the files that [`save`] writes.
///
/// The nodes of a zone share a token, so a rotation cannot wait for each of these contexts.
pub(super) fn follow_rotation(data_dir: &Path, file: Option<PathBuf>, bundle: &TrustBundle) {
    let flags = ConnectionFlags {
        config_file: file,
        ..ConnectionFlags::default()
    };
    for path in [data_dir.join("context.yaml"), flags.path()] {
        for (name, context) in ContextFile::load(&path).unwrap_or_default().contexts {
            // The CA of another control plane resolves to itself.
            let resolved = bundle.resolve(context.ca.as_deref().unwrap_or_default());
            let current = bundle.resolve(&bundle.bundle()).ok();
            if resolved.ok() != current || context.ca == current {
                continue;
            }
            // With the bundle itself, the CLI would not acknowledge it, and the rotation would wait.
            let updated = ContextFile::update(&path, |file| {
                if let Some(context) = file.contexts.get_mut(&name) {
                    context.ca = current;
                }
                Ok::<_, ContextError>(())
            });
            if let Err(error) = updated {
                tracing::warn!(%error, context = name, "failed to give a context the new CA");
            }
        }
    }
}

/// Adds a context under `name` or, if another control plane has that name, a numbered variant, which
/// it returns. The next commands are meant for the new control plane, so its context becomes current.
/// The exception is a zone beside another control plane, usually its global.
pub(super) fn add(file: &mut ContextFile, name: &str, context: Context) -> String {
    let added = file.insert_renaming(name, context);
    if name == GLOBAL || file.current.as_ref().is_none_or(|current| current == name) {
        file.current = Some(added.clone());
    }
    added
}

/// Builds a context for nodes at the given addresses.
pub(super) fn build(addresses: &[IpAddr], port: u16, ca_pem: &str, token: &str) -> Context {
    let mut urls = addresses.iter().map(|address| match address {
        // A wildcard address is no destination. The certificate also names localhost.
        _ if address.is_unspecified() => format!("https://localhost:{port}"),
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wildcard_address_becomes_localhost() {
        for (address, expected) in [
            ("0.0.0.0", "https://localhost:5682"),
            ("::", "https://localhost:5682"),
            ("fd00::1", "https://[fd00::1]:5682"),
        ] {
            let context = build(&[address.parse().unwrap()], 5682, "ca", "token");
            assert_eq!(context.address.as_deref(), Some(expected));
        }
    }

    #[test]
    fn new_control_plane_becomes_current_and_keeps_other_contexts() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("cli.yaml");
        for (name, host, added, current) in [
            ("global", 1, "global", "global"),
            ("east", 21, "east", "global"),
            ("global", 2, "global-2", "global-2"),
            ("east", 22, "east-2", "global-2"),
            (zone_name("global"), 23, "zone-global", "global-2"),
            ("global", 3, "global-3", "global-3"),
            ("global", 1, "global", "global"),
        ] {
            let context = build(&[[127, 0, 0, host].into()], 5682, "ca", "token");
            save(dir.path(), Some(path.clone()), name, &context);
            let file = ContextFile::load(&path).unwrap();
            assert_eq!(file.contexts[added], context);
            assert_eq!(file.current.as_deref(), Some(current));
        }
        assert_eq!(ContextFile::load(&path).unwrap().contexts.len(), 6);
    }
}
