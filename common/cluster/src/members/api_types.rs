//! Request and response types of `/torii/members`, shared with the CLI.

pub use torii_api_types::members::{
    JoinRequest, JoinResponse, JoinTokenRequest, JoinTokenResponse, MemberInfo, MemberList,
    RemoveMemberResponse,
};

/// Audit log kind for the certificate issued to a joining node.
pub(super) const CERTIFICATE_KIND: &str = "NodeCertificate";
