//! Tracks the tokens of connected proxies. The zone presents one per mesh to the global control
//! plane to obtain that mesh's private keys.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use tokio::sync::watch;

use torii_auth::ProxyToken;

/// Maximum number of tokens tried per mesh. If the global rejects one, the next is presented.
pub(crate) const MAX_TOKENS_PER_MESH: usize = 8;

/// Globally issued tokens by mesh, in the order in which they are presented.
pub(crate) type TokensByMesh = BTreeMap<String, Vec<Arc<str>>>;

/// Tokens available for attestation. Clones share the same state.
#[derive(Clone, Default)]
pub(crate) struct AttestationTokens(Arc<watch::Sender<TokensByMesh>>);

impl AttestationTokens {
    /// Adds the token of an admitted proxy. Returns `None` for a token that this zone issued, which
    /// proves nothing to the global.
    pub(crate) fn add(&self, token: &ProxyToken) -> Option<AttestationGuard> {
        // Ingresses and egresses belong to no mesh.
        let ProxyToken::Dataplane(token) = token else {
            return None;
        };
        let text = Arc::clone(token.global_token()?);
        let mesh = token.mesh().to_owned();
        self.0.send_if_modified(|tokens| {
            let tokens = tokens.entry(mesh.clone()).or_default();
            tokens.push(Arc::clone(&text));
            // Further tokens are spares, so do not notify.
            tokens.len() <= MAX_TOKENS_PER_MESH
        });
        Some(AttestationGuard {
            registry: self.clone(),
            mesh,
            token: text,
        })
    }

    /// Returns a receiver that is notified when a new token can be presented or a mesh loses its
    /// last one.
    pub(crate) fn subscribe(&self) -> watch::Receiver<TokensByMesh> {
        self.0.subscribe()
    }
}

impl fmt::Debug for AttestationTokens {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "AttestationTokens({} meshes)", self.0.borrow().len())
    }
}

/// Keeps a token available while its proxy is connected.
pub(crate) struct AttestationGuard {
    registry: AttestationTokens,
    mesh: String,
    token: Arc<str>,
}

impl fmt::Debug for AttestationGuard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "AttestationGuard(mesh {})", self.mesh)
    }
}

impl Drop for AttestationGuard {
    fn drop(&mut self) {
        self.registry.0.send_if_modified(|all| {
            let Some(tokens) = all.get_mut(&self.mesh) else {
                return false;
            };
            let is_same = |token: &Arc<str>| Arc::ptr_eq(token, &self.token);
            let position = tokens.iter().position(is_same);
            if let Some(position) = position {
                tokens.remove(position);
            }
            // A spare token is now eligible, and the global may have rejected all the others.
            let spare_promoted = position.is_some_and(|position| position < MAX_TOKENS_PER_MESH)
                && tokens.len() >= MAX_TOKENS_PER_MESH;
            let was_last = tokens.is_empty();
            if was_last {
                all.remove(&self.mesh);
            }
            // Notify when a mesh has no tokens left, because the global may forget it.
            was_last || spare_promoted
        });
    }
}
