//! Response of `GET /torii/audit`.

use serde::{Deserialize, Serialize};
use torii_resource::audit::AuditRecord;
use torii_resource::digest::Digest;
use utoipa::ToSchema;

/// A page of the audit log.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct AuditPage {
    /// Chain hash preceding the first record.
    pub before: Digest,
    /// Consecutive records, oldest first.
    pub records: Vec<AuditRecord>,
    /// Whether more records follow.
    pub more: bool,
}
