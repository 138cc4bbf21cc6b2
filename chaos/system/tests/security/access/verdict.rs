//! Verdicts on callers: who may do what, and where.

use torii_auth::Action;
use torii_resource::Access;

use super::callers::Caller;
use super::places::Place;

/// Verdict on a caller.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// He is who he says, and may: any answer but the refusals below.
    Served,
    /// He has not proved who he is: 401, UNAUTHENTICATED.
    Unproven,
    /// He has, and may not: 403, PERMISSION_DENIED.
    Denied,
}

/// Decides what becomes of a caller who wants this there.
pub(crate) fn verdict(place: Place, action: Action, caller: Caller) -> Verdict {
    let served = |is: bool| if is { Verdict::Served } else { Verdict::Denied };
    match (place, caller) {
        (Place::Diagnostics, _) => Verdict::Served,
        (Place::Global(_), Caller::Admin) | (Place::Zone(_), Caller::ZoneAdmin) => {
            served(users_may(action).is_some())
        }
        (Place::Global(_), Caller::User) => served(users_may(action) == Some(true)),
        (Place::Global(_), Caller::Invited) => served(action == Action::Join),
        (Place::Kds, Caller::Zone) | (Place::Proxies, Caller::Proxy) => Verdict::Served,
        (Place::Kds, Caller::OtherZone | Caller::Ingress) => Verdict::Denied,
        _ => Verdict::Unproven,
    }
}

/// Whether users may at all, and then whether all of them or admins only. A new action does not compile until it is here.
const fn users_may(action: Action) -> Option<bool> {
    match action {
        Action::ReadIndex
        | Action::ReadResource(Access::Open)
        | Action::ReadStatus
        | Action::ReadProxyConfig
        | Action::ReadControlPlaneConfig => Some(true),
        Action::ReadResource(Access::Admin)
        | Action::WriteResource(Access::Open | Access::Admin)
        | Action::GenerateUserToken
        | Action::GenerateZoneToken
        | Action::GenerateDataplaneToken
        | Action::AcceptGlobal
        | Action::AcceptZone
        | Action::ManageMembers
        | Action::ReadAudit
        | Action::ManageStore => Some(false),
        Action::ReadResource(Access::Internal)
        | Action::WriteResource(Access::Internal)
        | Action::Join
        | Action::Register
        | Action::Kds
        | Action::Bootstrap
        | Action::Ads
        | Action::Peer => None,
    }
}
