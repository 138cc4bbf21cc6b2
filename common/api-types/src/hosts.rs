//! Requests and responses about the hosts of `torii run`.

use std::net::IpAddr;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::status::ProblemCode;

/// Body of `POST /torii/invitations`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct InvitationRequest {
    /// Whether its hosts hold the global store, and so have all its keys.
    pub holds_store: bool,
    /// Time within which hosts can join. The maximum is a year.
    #[schema(example = "24h")]
    pub valid_for: String,
}

/// Body of the requests that add a host.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct HostRequest {
    /// The address at which the other hosts reach it.
    #[schema(value_type = String, example = "10.0.0.2")]
    pub address: IpAddr,
}

/// The tokens of a host. They replace those of an earlier host with its name.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct HostCredentials {
    /// The token of its zone.
    pub zone_token: String,
    /// An administrator's token, if the host holds the store.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub admin_token: Option<String>,
}

impl std::fmt::Debug for HostCredentials {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("HostCredentials(…)")
    }
}

/// Response to `GET /torii/hosts`, from the state of the node that answers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct HostList {
    /// The epoch of the store, which each restore and recovery raises.
    pub epoch: u64,
    /// The hosts, sorted by name.
    pub hosts: Vec<ReportedHost>,
    /// The addresses of nodes that have called this one without being members, as one does after a recovery.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(value_type = Vec<String>)]
    pub callers: Vec<IpAddr>,
}

/// One host. Its zone and its global node have its name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ReportedHost {
    /// Name of the host.
    pub name: String,
    /// The address from which it has last connected.
    #[schema(value_type = String)]
    pub address: IpAddr,
    /// Its part in the global store.
    #[serde(deserialize_with = "crate::known_or_default")]
    pub store: StoreRole,
    /// Whether its zone is connected.
    pub connected: bool,
}

/// The part of a host in the global store.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub enum StoreRole {
    /// It may not hold the store.
    #[default]
    None,
    /// It may hold the store, but is not a member yet.
    Joining,
    /// It has a copy, and does not vote.
    Learner,
    /// It votes.
    Voter,
}

/// An error that `torii run` has found on its host.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct HostProblem {
    /// The kind of error.
    #[schema(value_type = String, example = "FilesNotApplied")]
    pub code: ProblemCode,
    /// The cause and the fix.
    pub reason: String,
}
