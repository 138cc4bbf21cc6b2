//! The expected outcome for each caller, action and port.

use torii_auth::Action;
use torii_resource::Access;

use super::callers::Caller;
use super::endpoints::ServerPort;

/// Outcome of a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    /// The caller is authenticated and authorized: any response other than the rejections below.
    Served,
    /// The caller is not authenticated: 401 or UNAUTHENTICATED.
    Unauthenticated,
    /// The caller is authenticated but not authorized: 403 or PERMISSION_DENIED.
    Denied,
}

/// Returns the expected outcome when `caller` attempts `action` on `port`.
pub(crate) fn expected_outcome(port: ServerPort, action: Action, caller: Caller) -> Outcome {
    let served_if = |allowed: bool| {
        if allowed {
            Outcome::Served
        } else {
            Outcome::Denied
        }
    };
    match (port, caller) {
        (ServerPort::Diagnostics, _) => Outcome::Served,
        (ServerPort::Global(_), Caller::Admin)
        | (ServerPort::Zone(_), Caller::Admin | Caller::ZoneAdmin | Caller::AdminInZone) => {
            served_if(user_access(action).is_some())
        }
        (ServerPort::Global(_) | ServerPort::Zone(_), Caller::User) => {
            served_if(user_access(action) == Some(true))
        }
        (ServerPort::Global(_), Caller::Joining) => served_if(action == Action::Join),
        (ServerPort::Kds, Caller::Zone) | (ServerPort::Xds, Caller::Proxy) => Outcome::Served,
        (ServerPort::Kds, Caller::OtherZone | Caller::Ingress) => Outcome::Denied,
        _ => Outcome::Unauthenticated,
    }
}

/// Returns `Some(true)` if every user may perform the action, `Some(false)` if only admins may, and
/// `None` if no user may. The match is exhaustive, so a new action does not compile until it is
/// listed.
const fn user_access(action: Action) -> Option<bool> {
    match action {
        Action::ReadIndex
        | Action::ReadResource(Access::Open)
        | Action::ReadStatus
        | Action::ReadScopedStatus
        | Action::ReadProxyConfig
        | Action::ReadControlPlaneConfig => Some(true),
        Action::ReadResource(Access::Admin)
        | Action::WriteResource(Access::Open | Access::Admin)
        | Action::GenerateUserToken
        | Action::GenerateZoneToken
        | Action::GenerateDataplaneToken
        | Action::ManageTokens
        | Action::ReadTrafficSamples
        | Action::ReportDeployments
        | Action::ReportEndpoints
        | Action::ReportHost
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
