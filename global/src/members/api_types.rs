//! The documents of `/torii/members`: what nodes tell the CLI, and take from it.

pub use torii_api_types::members::{
    JoinRequest, JoinResponse, JoinTokenRequest, JoinTokenResponse, MemberInfo, MemberList,
    RemoveMemberResponse,
};

/// Kind, in the audit, of a node.
pub(super) const NODE: &str = "GlobalNode";
/// Kind, in the audit, of the node that leads.
pub(super) const LEADER: &str = "GlobalLeader";
/// Kind, in the audit, of the certificate that an invited machine gets.
pub(super) const CERTIFICATE: &str = "NodeCertificate";
