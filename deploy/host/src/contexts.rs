//! Gives the user's commands the same two contexts on every host: `global`, which is current, and `local` for
//! the host's zone.

use std::net::IpAddr;

use torii_client::context::{Context, ContextError, ContextFile};

use crate::data_dir::ZONE_DIR;
use crate::network::url;
use crate::{Host, HostError};

const NAMES: [&str; 2] = ["global", "local"];

/// Returns the context for the global control plane at `nodes`. It has a token only if the host holds the store.
pub(crate) fn global(host: &Host, nodes: &[IpAddr]) -> Result<Context, HostError> {
    let port = host.settings.ports.global_api;
    let mut urls = nodes.iter().map(|node| url("https", *node, port));
    Ok(Context {
        address: urls.next(),
        addresses: urls.collect(),
        ca: Some(host.ca()?),
        token: host.saved().admin_token,
        ..Context::default()
    })
}

/// Returns `None` until the zone has started for the first time.
fn local(host: &Host) -> Option<Context> {
    let address = host.address();
    Some(Context {
        token: Some(host.zone_at(address).ok()?.token()?.clone()),
        address: Some(url("https", address, host.settings.ports.zone_api)),
        ca: Some(host.dir.read(&format!("{ZONE_DIR}/ca.crt")).ok()?),
        ..Context::default()
    })
}

/// The contexts as this process has last written them.
#[derive(Debug, Default)]
pub(crate) struct Contexts([Option<Context>; 2]);

impl Contexts {
    /// Writes what has changed.
    pub(crate) fn update(&mut self, host: &Host, nodes: &[IpAddr]) -> Result<(), HostError> {
        let wanted = [Some(global(host, nodes)?), local(host)];
        if wanted == self.0 {
            return Ok(());
        }
        let mut names = host.saved().contexts;
        let existing = ContextFile::load(&host.context_file).unwrap_or_default();
        let mut changed = existing.clone();
        self.merge(&mut changed, &mut names.clone(), &wanted);
        // A start on a full disk has nothing to write.
        if changed != existing {
            ContextFile::update(&host.context_file, |file| {
                self.merge(file, &mut names, &wanted);
                Ok::<_, ContextError>(())
            })?;
        } else {
            self.merge(&mut changed, &mut names, &wanted);
        }
        self.0 = wanted;
        host.update(|saved| saved.contexts = names)
    }

    fn merge(
        &self,
        file: &mut ContextFile,
        names: &mut [Option<String>; 2],
        wanted: &[Option<Context>; 2],
    ) {
        for (index, wanted) in wanted.iter().enumerate() {
            let Some(wanted) = wanted else { continue };
            let name = names[index].as_ref();
            let Some(context) = name.and_then(|name| file.contexts.get_mut(name)) else {
                let name = file.insert_renaming(NAMES[index], wanted.clone());
                if index == 0 {
                    file.current = Some(name.clone());
                }
                names[index] = Some(name);
                continue;
            };
            context.address.clone_from(&wanted.address);
            context.addresses.clone_from(&wanted.addresses);
            // The user may have logged in, or followed a rotation of the CA.
            let before = self.0[index].as_ref().unwrap_or(wanted);
            if before.ca != wanted.ca {
                context.ca.clone_from(&wanted.ca);
            }
            if context.token.is_none() || context.token == before.token {
                context.token.clone_from(&wanted.token);
            }
        }
    }
}
