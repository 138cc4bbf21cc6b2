//! Tokens by which proxies are connected. The zone shows its global one of each mesh: only then does it get the mesh's private keys.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use tokio::sync::watch;

use torii_auth::ProxyToken;

/// Number of a mesh's tokens that the global is shown, at most: should it refuse one, it is shown another.
pub(crate) const ENOUGH: usize = 8;

/// Tokens that the global has made, by mesh, those that are shown first.
pub(crate) type TokensByMesh = BTreeMap<String, Vec<Arc<str>>>;

/// Tokens that the zone can show. Cheap to clone: all clones share one state.
#[derive(Clone, Default)]
pub(crate) struct AttestationTokens(Arc<watch::Sender<TokensByMesh>>);

impl AttestationTokens {
    /// A proxy was let in by this token. `None`: the zone has made it itself, which shows nobody anything.
    pub(crate) fn add(&self, token: &ProxyToken) -> Option<AttestationGuard> {
        // The zone's own proxies are of no mesh.
        let ProxyToken::Dataplane(token) = token else {
            return None;
        };
        let text = Arc::clone(token.of_global()?);
        let mesh = token.mesh().to_owned();
        self.0.send_if_modified(|tokens| {
            let tokens = tokens.entry(mesh.clone()).or_default();
            tokens.push(Arc::clone(&text));
            // The others are for when these have gone.
            tokens.len() <= ENOUGH
        });
        Some(AttestationGuard {
            vouchers: self.clone(),
            mesh,
            text,
        })
    }

    /// Tokens that there are, now and whenever there is another one that may be shown, or a mesh has none any more.
    pub(crate) fn follow(&self) -> watch::Receiver<TokensByMesh> {
        self.0.subscribe()
    }
}

impl fmt::Debug for AttestationTokens {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Vouchers({} meshes)", self.0.borrow().len())
    }
}

/// Hold on a voucher, for as long as a proxy is connected by its token.
pub(crate) struct AttestationGuard {
    vouchers: AttestationTokens,
    mesh: String,
    text: Arc<str>,
}

impl fmt::Debug for AttestationGuard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "VoucherHold(mesh {})", self.mesh)
    }
}

impl Drop for AttestationGuard {
    fn drop(&mut self) {
        self.vouchers.0.send_if_modified(|all| {
            let Some(tokens) = all.get_mut(&self.mesh) else {
                return false;
            };
            let is_own = |token: &Arc<str>| Arc::ptr_eq(token, &self.text);
            let own = tokens.iter().position(is_own);
            if let Some(own) = own {
                tokens.remove(own);
            }
            // The global may have refused all that it was shown: now there is another one.
            let moved_up = own.is_some_and(|own| own < ENOUGH) && tokens.len() >= ENOUGH;
            let was_last = tokens.is_empty();
            if was_last {
                all.remove(&self.mesh);
            }
            // Whoever shows them has to see that the mesh was away: the global may forget it meanwhile.
            was_last || moved_up
        });
    }
}
