//! Role-based access control. Every route and RPC maps to an [`Action`], and every caller to an
//! [`Identity`].
//!
//! Access is denied by default. Anonymous callers have no permissions, even on loopback.

use std::fmt;
use std::net::IpAddr;

use torii_resource::Access;

use crate::token::ZoneScope;

/// Name and group of the admin user (control-plane-api §8.1).
pub const ADMIN: &str = "mesh-system:admin";
/// The group that contains every user with a valid token.
pub const AUTHENTICATED: &str = "mesh-system:authenticated";

/// The identity of a caller.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Identity {
    /// A user with a valid token.
    User {
        /// User name.
        name: String,
        /// Groups, including [`AUTHENTICATED`].
        groups: Vec<String>,
    },
    /// A zone control plane that has a valid zone token, or that an operator allowed to connect
    /// without one.
    Zone {
        /// Zone name.
        name: String,
    },
    /// A data plane proxy with a valid token that matches its Dataplane.
    Dataplane {
        /// Mesh name.
        mesh: String,
        /// Dataplane name.
        name: String,
    },
    /// A zone ingress or egress with a valid token for its zone.
    ZoneProxy {
        /// Proxy type. Never [`ZoneScope::ControlPlane`].
        scope: ZoneScope,
        /// Proxy name.
        name: String,
    },
    /// Another cluster node, with a certificate issued by the cluster CA.
    Node,
    /// A host with a valid join token that is not a cluster node yet.
    JoiningNode {
        /// Name of the new node.
        name: String,
        /// Address of the new node.
        address: IpAddr,
    },
    /// An unauthenticated caller.
    Anonymous,
}

impl Identity {
    /// Creates the identity of an authenticated user and adds the [`AUTHENTICATED`] group.
    pub fn user(name: String, mut groups: Vec<String>) -> Self {
        if !groups.iter().any(|group| group == AUTHENTICATED) {
            groups.push(AUTHENTICATED.to_owned());
        }
        Self::User { name, groups }
    }

    /// Returns whether this is a user in the admin group.
    pub fn is_admin(&self) -> bool {
        matches!(self, Self::User { groups, .. } if groups.iter().any(|group| group == ADMIN))
    }
}

impl fmt::Display for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::User { name, .. } => write!(f, "user {name}"),
            Self::Zone { name } => write!(f, "zone {name}"),
            Self::Dataplane { mesh, name } => write!(f, "dataplane {mesh}/{name}"),
            Self::ZoneProxy { scope, name } => write!(f, "{} {name}", scope.as_str()),
            Self::Node => f.write_str("cluster node"),
            Self::JoiningNode { name, .. } => write!(f, "joining node {name}"),
            Self::Anonymous => f.write_str("anonymous caller"),
        }
    }
}

/// An operation that requires authorization: a class of REST routes, or an RPC.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    /// Discovery endpoints such as `GET /`, `/policies` and `/_resources`.
    ReadIndex,
    /// GET of a resource or list whose kind has this access level.
    ReadResource(Access),
    /// PUT or DELETE of a resource whose kind has this access level.
    WriteResource(Access),
    /// GET of status, overviews and insights.
    ReadStatus,
    /// Reading a proxy's Envoy configuration (`…/xds`, `…/_config`), and explaining how it routes a
    /// request.
    ReadProxyConfig,
    /// `GET /config`: the control plane's configuration.
    ReadControlPlaneConfig,
    /// `POST /tokens/user`.
    GenerateUserToken,
    /// `POST /tokens/zone`.
    GenerateZoneToken,
    /// `POST /tokens/dataplane`.
    GenerateDataplaneToken,
    /// `torii zone accept-global`: resets the cluster ID and revision that a zone has recorded for
    /// its global control plane.
    AcceptGlobal,
    /// `torii global accept-kuma-zone` and `adopt-zone --accept`: lets a Kuma zone connect under a
    /// name that a Torii zone used before, or releases a held one.
    AcceptZone,
    /// Adding and removing cluster nodes, and transferring leadership.
    ManageMembers,
    /// `POST /torii/members/join`: a joining node fetches the contents of its data directory.
    Join,
    /// Reading the audit log.
    ReadAudit,
    /// Backup and restore, store encryption keys, and store history. Backups contain every secret.
    ManageStore,
    /// All RPCs on port 5685: KDS and zone status reports.
    Kds,
    /// `POST /bootstrap` on port 5678.
    Bootstrap,
    /// ADS streams on port 5678.
    Ads,
    /// A proxy registers its own Dataplane or ZoneIngress.
    Register,
    /// All RPCs on port 5686: Raft, forwarded writes and status sharing.
    Peer,
}

/// The callers that are allowed to perform an action. `AllUsers` includes admins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Role {
    Admins,
    AllUsers,
    Zones,
    Proxies,
    Nodes,
    JoiningNodes,
    DenyAll,
}

/// The permission table. The match is exhaustive, so every new action needs an entry.
const fn required_role(action: Action) -> Role {
    match action {
        Action::ReadIndex => Role::AllUsers,
        Action::ReadResource(Access::Open) => Role::AllUsers,
        Action::ReadResource(Access::Admin) => Role::Admins,
        Action::ReadResource(Access::Internal) => Role::DenyAll,
        Action::WriteResource(Access::Open | Access::Admin) => Role::Admins,
        Action::WriteResource(Access::Internal) => Role::DenyAll,
        Action::ReadStatus => Role::AllUsers,
        Action::ReadProxyConfig => Role::AllUsers,
        Action::ReadControlPlaneConfig => Role::AllUsers,
        Action::GenerateUserToken => Role::Admins,
        Action::GenerateZoneToken => Role::Admins,
        Action::GenerateDataplaneToken => Role::Admins,
        Action::AcceptGlobal => Role::Admins,
        Action::AcceptZone => Role::Admins,
        Action::ManageMembers => Role::Admins,
        Action::Join => Role::JoiningNodes,
        Action::ReadAudit => Role::Admins,
        Action::ManageStore => Role::Admins,
        Action::Kds => Role::Zones,
        Action::Bootstrap => Role::Proxies,
        Action::Ads => Role::Proxies,
        Action::Register => Role::Proxies,
        Action::Peer => Role::Nodes,
    }
}

/// The caller is not allowed to perform an action.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{identity} is not allowed to {action}: {hint}")]
pub struct PermissionDenied {
    /// The caller's identity.
    pub identity: String,
    /// The denied action.
    pub action: &'static str,
    hint: &'static str,
    /// Whether the caller is unauthenticated, which maps to HTTP 401 instead of 403.
    pub anonymous: bool,
}

/// Checks that `identity` is allowed to perform `action`.
///
/// # Errors
/// Returns [`PermissionDenied`], which names the required credential.
pub fn check(identity: &Identity, action: Action) -> Result<(), PermissionDenied> {
    let role = required_role(action);
    let allowed = match (role, identity) {
        (Role::AllUsers, Identity::User { .. }) => true,
        (Role::Admins, Identity::User { .. }) => identity.is_admin(),
        (Role::Zones, Identity::Zone { .. }) => true,
        (Role::Proxies, Identity::Dataplane { .. } | Identity::ZoneProxy { .. }) => true,
        (Role::Nodes, Identity::Node) => true,
        (Role::JoiningNodes, Identity::JoiningNode { .. }) => true,
        _ => false,
    };
    if allowed {
        return Ok(());
    }
    Err(PermissionDenied {
        identity: identity.to_string(),
        action: action.describe(),
        hint: role.hint(),
        anonymous: *identity == Identity::Anonymous,
    })
}

impl Action {
    const fn describe(self) -> &'static str {
        match self {
            Self::ReadIndex => "read the index",
            Self::ReadResource(_) => "read resources of this kind",
            Self::WriteResource(_) => "write resources of this kind",
            Self::ReadStatus => "read status",
            Self::ReadProxyConfig => "read proxy configuration",
            Self::ReadControlPlaneConfig => "read the control plane configuration",
            Self::GenerateUserToken => "generate user tokens",
            Self::GenerateZoneToken => "generate zone tokens",
            Self::GenerateDataplaneToken => "generate dataplane tokens",
            Self::AcceptGlobal => "accept a different global control plane",
            Self::AcceptZone => "accept a Kuma zone",
            Self::ManageMembers => "change cluster membership",
            Self::Join => "join the cluster",
            Self::ReadAudit => "read the audit log",
            Self::ManageStore => "back up, restore or maintain the store",
            Self::Kds => "sync resources",
            Self::Bootstrap => "request a bootstrap configuration",
            Self::Ads => "request xDS configuration",
            Self::Register => "register a Dataplane",
            Self::Peer => "act as a cluster node",
        }
    }
}

impl Role {
    const fn hint(self) -> &'static str {
        match self {
            Self::AllUsers => {
                "send a user token as `Authorization: Bearer …` (`torii generate user-token`)"
            }
            Self::Admins => "requires a user token with the group `mesh-system:admin`",
            Self::Zones => {
                "requires a token for this zone with the scope `cp` (`torii generate zone-token`)"
            }
            Self::Proxies => {
                "requires a dataplane token that matches the proxy (`torii generate dataplane-token`)"
            }
            Self::Nodes => "requires a certificate issued by the cluster CA",
            Self::JoiningNodes => "requires a join token (`torii global members add`)",
            Self::DenyAll => "internal resources are not exposed by the API",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ACTIONS: &[Action] = &[
        Action::ReadIndex,
        Action::ReadResource(Access::Open),
        Action::ReadResource(Access::Admin),
        Action::ReadResource(Access::Internal),
        Action::WriteResource(Access::Open),
        Action::WriteResource(Access::Admin),
        Action::WriteResource(Access::Internal),
        Action::ReadStatus,
        Action::ReadProxyConfig,
        Action::ReadControlPlaneConfig,
        Action::GenerateUserToken,
        Action::GenerateZoneToken,
        Action::GenerateDataplaneToken,
        Action::AcceptGlobal,
        Action::AcceptZone,
        Action::ManageMembers,
        Action::Join,
        Action::ReadAudit,
        Action::ManageStore,
        Action::Kds,
        Action::Bootstrap,
        Action::Ads,
        Action::Register,
        Action::Peer,
    ];

    fn allowed(identity: &Identity) -> Vec<Action> {
        ACTIONS
            .iter()
            .copied()
            .filter(|action| check(identity, *action).is_ok())
            .collect()
    }

    #[test]
    fn anonymous_caller_has_no_permissions() {
        assert_eq!(allowed(&Identity::Anonymous), []);
        assert!(
            check(&Identity::Anonymous, Action::ReadIndex)
                .unwrap_err()
                .anonymous
        );
    }

    #[test]
    fn user_can_read_open_kinds_and_status() {
        let user = Identity::user("jo".to_owned(), vec!["team-a".to_owned()]);
        assert_eq!(
            allowed(&user),
            [
                Action::ReadIndex,
                Action::ReadResource(Access::Open),
                Action::ReadStatus,
                Action::ReadProxyConfig,
                Action::ReadControlPlaneConfig,
            ]
        );
        let denied = check(&user, Action::WriteResource(Access::Open)).unwrap_err();
        assert!(!denied.anonymous);
        assert_eq!(
            denied.to_string(),
            "user jo is not allowed to write resources of this kind: requires a user token with the group `mesh-system:admin`"
        );
    }

    #[test]
    fn admin_has_all_user_permissions_and_no_others() {
        let admin = Identity::user("root".to_owned(), vec![ADMIN.to_owned()]);
        let denied: Vec<_> = ACTIONS
            .iter()
            .filter(|action| check(&admin, **action).is_err())
            .collect();
        assert_eq!(
            denied,
            [
                &Action::ReadResource(Access::Internal),
                &Action::WriteResource(Access::Internal),
                &Action::Join,
                &Action::Kds,
                &Action::Bootstrap,
                &Action::Ads,
                &Action::Register,
                &Action::Peer
            ]
        );
    }

    #[test]
    fn admin_name_without_admin_group_is_not_admin() {
        assert!(!Identity::user(ADMIN.to_owned(), Vec::new()).is_admin());
    }

    #[test]
    fn zones_proxies_and_nodes_are_limited_to_their_actions() {
        let zone = Identity::Zone {
            name: "east".to_owned(),
        };
        let dataplane = Identity::Dataplane {
            mesh: "default".to_owned(),
            name: "gw".to_owned(),
        };
        assert_eq!(allowed(&zone), [Action::Kds]);
        assert_eq!(
            allowed(&dataplane),
            [Action::Bootstrap, Action::Ads, Action::Register]
        );
        let ingress = Identity::ZoneProxy {
            scope: ZoneScope::Ingress,
            name: "in".to_owned(),
        };
        assert_eq!(allowed(&ingress), allowed(&dataplane));
        assert_eq!(allowed(&Identity::Node), [Action::Peer]);
        let joining_node = Identity::JoiningNode {
            name: "c".to_owned(),
            address: IpAddr::from([10, 0, 0, 3]),
        };
        assert_eq!(allowed(&joining_node), [Action::Join]);
    }
}
