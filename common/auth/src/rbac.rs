//! Role-based access control. Every route and RPC maps to an [`Action`], and every caller to an
//! [`Identity`].
//!
//! Access is denied by default. Anonymous callers have no permissions, even on loopback.
//!
//! What a user may do comes from the roles and bindings in an [`AccessPolicy`] (decision 029).
//! [`Permissions::check`] admits a request to a route, and [`Permissions::decide`] evaluates each
//! [`Target`] that the request then acts on.

mod grant;
mod permissions;
mod policy;
mod qualifier;
mod target;

use std::fmt;
use std::net::IpAddr;

use torii_resource::Access;

use crate::token::ZoneScope;
pub use grant::Grant;
pub use permissions::Permissions;
pub use policy::AccessPolicy;
pub use target::Target;
use target::{KindSet, kind_set};
pub use torii_resource::kinds::access_role::{AUTHENTICATED_GROUP as AUTHENTICATED, AccessVerb};

/// Name and group of the admin user (control-plane-api §8.1). The group may do everything, whatever
/// the bindings are.
pub const ADMIN: &str = "mesh-system:admin";

const ADMIN_HINT: &str = "requires a rule that allows access ADMINISTER, as the role `admin` has, or the group `mesh-system:admin`";
const INTERNAL_HINT: &str = "internal resources are not exposed by the API";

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
    /// A host with a valid invitation.
    JoiningHost {
        /// ID of the invitation.
        invitation: String,
        /// What the invitation allows.
        grant: crate::HostGrant,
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

    /// Returns whether this is a user in the group [`ADMIN`]. Bindings can make other users admins
    /// too: see [`Permissions::is_admin`].
    pub fn is_in_admin_group(&self) -> bool {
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
            Self::JoiningHost { invitation, .. } => write!(f, "host with invitation {invitation}"),
            Self::Anonymous => f.write_str("anonymous caller"),
        }
    }
}

/// An operation that requires authorization: a class of REST routes, or an RPC.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    /// Discovery endpoints such as `GET /`, `/policies` and `/_resources`.
    ReadIndex,
    /// Reading some resources of a kind with this access level. The handler must check each one.
    ReadResource(Access),
    /// Writing some resources of a kind with this access level. The write path checks each one.
    WriteResource(Access),
    /// GET of overviews, insights and other reports that can describe any resource.
    ReadStatus,
    /// GET of status, counters or explanations. The handler must leave out the resources that the
    /// caller may not read.
    ReadScopedStatus,
    /// Reading the Envoy configuration or statistics of some proxies. The handler must check each one.
    ReadProxyConfig,
    /// Reading samples of requests in a plan. Their paths can hold secrets, and belong to all teams.
    ReadTrafficSamples,
    /// `PUT /torii/gateway-api/deployments`: `torii-kube` reports the addresses of Gateways.
    ReportDeployments,
    /// `PUT /torii/gateway-api/endpoints`: `torii-kube` reports the endpoints that the store lacks.
    ReportEndpoints,
    /// Reporting the problems that `torii run` has on its host.
    ReportHost,
    /// `GET /config`: the control plane's configuration.
    ReadControlPlaneConfig,
    /// `POST /tokens/user`.
    GenerateUserToken,
    /// `POST /tokens/zone`.
    GenerateZoneToken,
    /// `POST /tokens/dataplane`.
    GenerateDataplaneToken,
    /// Issuing join tokens, revoking tokens and rotating their signing keys.
    ManageTokens,
    /// `torii zone accept-global`: resets the cluster ID and revision that a zone has recorded for
    /// its global control plane.
    AcceptGlobal,
    /// `torii migrate accept-kuma-zone` and `adopt-zone --accept`: lets a Kuma zone connect under a
    /// name that a Torii zone used before, or releases a held one.
    AcceptZone,
    /// Adding and removing cluster nodes, and transferring leadership.
    ManageMembers,
    /// A host exchanges its join token for its credentials.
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

/// The callers that are allowed to perform an action. Every class of users includes the admins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Callers {
    Admins,
    AllUsers,
    /// Users with a rule, however limited, for one of these actions on a kind of this access level.
    /// [`Access::Open`] stands for any kind.
    WithAny(&'static [AccessVerb], Access),
    /// Users with an unlimited rule for this action.
    With(AccessVerb),
    /// Users who may read everything but secrets.
    Viewers,
    Zones,
    Proxies,
    Nodes,
    JoiningNodes,
    DenyAll,
}

/// The permission table. The match is exhaustive, so every new action needs an entry.
const fn required_callers(action: Action) -> Callers {
    use AccessVerb as Verb;
    const fn with_any(verbs: &'static [AccessVerb]) -> Callers {
        Callers::WithAny(verbs, Access::Open)
    }
    match action {
        Action::ReadIndex => Callers::AllUsers,
        Action::ReadResource(Access::Internal) => Callers::DenyAll,
        Action::ReadResource(access) => Callers::WithAny(&[Verb::Read], access),
        Action::WriteResource(Access::Internal) => Callers::DenyAll,
        Action::WriteResource(access) => {
            Callers::WithAny(&[Verb::Create, Verb::Update, Verb::Delete], access)
        }
        Action::ReadStatus => Callers::Viewers,
        Action::ReadScopedStatus => with_any(&[Verb::Read]),
        Action::ReadProxyConfig => {
            with_any(&[Verb::ViewConfigDump, Verb::ViewStats, Verb::ViewClusters])
        }
        Action::ReadTrafficSamples => Callers::Admins,
        Action::ReportDeployments | Action::ReportEndpoints | Action::ReportHost => Callers::Admins,
        Action::ReadControlPlaneConfig => Callers::AllUsers,
        Action::GenerateUserToken => with_any(&[Verb::GenerateUserToken]),
        Action::GenerateZoneToken => with_any(&[Verb::GenerateZoneToken]),
        Action::GenerateDataplaneToken => with_any(&[Verb::GenerateDataplaneToken]),
        Action::ManageTokens => Callers::Admins,
        Action::AcceptGlobal => Callers::Admins,
        Action::AcceptZone => Callers::Admins,
        Action::ManageMembers => Callers::Admins,
        Action::Join => Callers::JoiningNodes,
        Action::ReadAudit => Callers::With(Verb::ViewAuditLog),
        Action::ManageStore => Callers::Admins,
        Action::Kds => Callers::Zones,
        Action::Bootstrap => Callers::Proxies,
        Action::Ads => Callers::Proxies,
        Action::Register => Callers::Proxies,
        Action::Peer => Callers::Nodes,
    }
}

/// The caller is not allowed to perform an action.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{identity} is not allowed to {action}: {hint}")]
pub struct PermissionDenied {
    /// The caller's identity.
    pub identity: String,
    /// The denied action.
    pub action: String,
    hint: String,
    /// Whether the caller is unauthenticated, which maps to HTTP 401 instead of 403.
    pub anonymous: bool,
}

/// Checks that `identity` is allowed to perform `action` without any binding, as on the ports that
/// serve no users.
///
/// # Errors
/// Returns [`PermissionDenied`], which names the required credential.
pub fn check(identity: &Identity, action: Action) -> Result<(), PermissionDenied> {
    Permissions::new(identity, Vec::new()).check(action)
}

impl Permissions {
    /// Checks that the caller is allowed to perform `action`.
    ///
    /// # Errors
    /// Returns [`PermissionDenied`], which names the required rule or credential.
    pub fn check(&self, action: Action) -> Result<(), PermissionDenied> {
        let callers = required_callers(action);
        let allowed = match (callers, &self.identity) {
            (Callers::AllUsers, Identity::User { .. }) => true,
            (Callers::Admins, _) => self.is_admin(),
            (Callers::WithAny(verbs, access), _) => {
                let kinds = match access {
                    Access::Open => KindSet::MAX,
                    _ => kind_set(|kind| kind.descriptor.access == access),
                };
                self.is_admin() || verbs.iter().any(|verb| self.has_any(*verb, kinds))
            }
            (Callers::With(verb), _) => self.allows(verb, &Target::other()),
            (Callers::Viewers, _) => self.can_read_everything(),
            (Callers::Zones, Identity::Zone { .. }) => true,
            (Callers::Proxies, Identity::Dataplane { .. } | Identity::ZoneProxy { .. }) => true,
            (Callers::Nodes, Identity::Node) => true,
            (
                Callers::JoiningNodes,
                Identity::JoiningNode { .. } | Identity::JoiningHost { .. },
            ) => true,
            _ => false,
        };
        if allowed {
            return Ok(());
        }
        Err(self.denied(action.describe(), callers.hint()))
    }
}

impl Action {
    const fn describe(self) -> &'static str {
        match self {
            Self::ReadIndex => "read the index",
            Self::ReadResource(_) => "read resources of this kind",
            Self::WriteResource(_) => "write resources of this kind",
            Self::ReadStatus => "read reports about all resources",
            Self::ReadScopedStatus => "read status",
            Self::ReadTrafficSamples => "read samples of requests",
            Self::ReportDeployments => "report the deployments of Gateways",
            Self::ReportEndpoints => "report the endpoints of Services",
            Self::ReportHost => "report the problems of a host",
            Self::ManageTokens => "revoke tokens or rotate their keys",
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

impl Callers {
    fn hint(self) -> String {
        let text = match self {
            Self::AllUsers => {
                "send a user token as `Authorization: Bearer …` (`torii generate user-token`)"
            }
            Self::Admins => ADMIN_HINT,
            Self::WithAny(verbs, access) => {
                let verbs: Vec<_> = verbs.iter().map(AccessVerb::to_string).collect();
                let types = if access == Access::Admin {
                    ", and that lists the secret's type"
                } else {
                    ""
                };
                return format!(
                    "requires a rule that allows access {}{types}",
                    verbs.join(" or ")
                );
            }
            Self::With(verb) => return format!("requires a rule that allows access {verb}"),
            Self::Viewers => {
                "requires a rule that allows access READ without limits, as the role `viewer` has"
            }
            Self::Zones => {
                "requires a token for this zone with the scope `cp` (`torii generate zone-token`)"
            }
            Self::Proxies => {
                "requires a dataplane token that matches the proxy (`torii generate dataplane-token`)"
            }
            Self::Nodes => "requires a certificate issued by the cluster CA",
            Self::JoiningNodes => {
                "requires an invitation (`torii host invite`), or the join token of a node"
            }
            Self::DenyAll => INTERNAL_HINT,
        };
        text.to_owned()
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
        Action::ReadScopedStatus,
        Action::ReadProxyConfig,
        Action::ReadTrafficSamples,
        Action::ReportDeployments,
        Action::ReportEndpoints,
        Action::ManageTokens,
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
        let permissions = AccessPolicy::new([]).permissions(identity);
        ACTIONS
            .iter()
            .copied()
            .filter(|action| permissions.check(*action).is_ok())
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
                Action::ReadScopedStatus,
                Action::ReadProxyConfig,
                Action::ReadControlPlaneConfig,
            ]
        );
        let denied = check(&user, Action::WriteResource(Access::Open)).unwrap_err();
        assert!(!denied.anonymous);
        assert_eq!(
            denied.to_string(),
            "user jo is not allowed to write resources of this kind: requires a rule that allows access CREATE or UPDATE or DELETE"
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
        assert!(!Identity::user(ADMIN.to_owned(), Vec::new()).is_in_admin_group());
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
