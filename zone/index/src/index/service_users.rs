//! Maps each service to the names of its users.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Records in the reverse index `users` whether `user`, a gateway group or a sidecar, uses
/// `service`.
pub(in crate::index) fn set_service_user(
    users: &mut BTreeMap<Arc<str>, BTreeSet<Arc<str>>>,
    service: &Arc<str>,
    user: &Arc<str>,
    uses: bool,
) {
    if uses {
        users
            .entry(service.clone())
            .or_default()
            .insert(user.clone());
    } else if let Some(service_users) = users.get_mut(service) {
        service_users.remove(user);
        if service_users.is_empty() {
            users.remove(service);
        }
    }
}
