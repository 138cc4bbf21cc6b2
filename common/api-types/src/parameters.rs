//! Query parameters and headers that several operations share, as the OpenAPI document describes
//! them.

use std::collections::BTreeMap;

use utoipa::{IntoParams, ToSchema};

/// Selects the consistency of a read.
#[derive(Clone, Debug, Default, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct ConsistencyParameter {
    /// With `stale`, reads the local state of one node, which needs no quorum.
    #[param(inline)]
    pub consistency: Option<ReadConsistency>,
}

/// Consistency of a read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ToSchema)]
#[schema(rename_all = "lowercase")]
pub enum ReadConsistency {
    /// The latest state. This is the default.
    Linearizable,
    /// The local state of the responding node.
    Stale,
}

/// Selects a past state.
#[derive(Clone, Debug, Default, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct RevisionParameter {
    /// Reads the state at this revision instead of the latest state.
    pub revision: Option<u64>,
}

/// Selects the format of a resource.
#[derive(Clone, Debug, Default, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct FormatParameter {
    /// With `kubernetes` or `k8s`, returns the resource as a Kubernetes object.
    #[param(inline)]
    pub format: Option<ResourceFormat>,
}

/// Format of a resource.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ToSchema)]
#[schema(rename_all = "lowercase")]
pub enum ResourceFormat {
    /// Metadata and spec fields at the top level. This is the default.
    Universal,
    /// A Kubernetes object.
    Kubernetes,
    /// The same as `Kubernetes`.
    K8s,
}

/// Pagination and filters of a list.
#[derive(Clone, Debug, Default, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct ListParameters {
    /// Maximum number of items.
    #[param(minimum = 1, maximum = 1000, default = 100)]
    pub size: Option<u32>,
    /// Number of items to skip. The `next` URL of a page sets it.
    pub offset: Option<u64>,
    /// Includes only resources whose name contains this text.
    pub name: Option<String>,
    /// Includes only resources with these labels, as in `filter[labels.KEY]=VALUE`.
    #[param(style = DeepObject, explode)]
    pub filter: Option<BTreeMap<String, String>>,
    /// Includes only resources that match this Kubernetes label selector, such as
    /// `team=shop,env notin (dev,test)`.
    #[param(rename = "labelSelector")]
    pub label_selector: Option<String>,
}

/// Additional filters of a Dataplane list.
#[derive(Clone, Debug, Default, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct DataplaneParameters {
    /// Includes only Dataplanes with a tag whose value contains the text, given as `KEY:TEXT`.
    pub tag: Option<Vec<String>>,
    /// Includes only gateways (`true`), other proxies (`false`), or gateways of one type.
    #[param(inline)]
    pub gateway: Option<GatewayParameterValue>,
}

/// A filter for gateways.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ToSchema)]
#[schema(rename_all = "lowercase")]
pub enum GatewayParameterValue {
    /// All gateways.
    True,
    /// Proxies that are not gateways.
    False,
    /// Builtin gateways.
    Builtin,
    /// Delegated gateways.
    Delegated,
}

/// Previews a write.
#[derive(Clone, Debug, Default, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct DryRunParameter {
    /// Returns the outcome, with each resource before and after, and writes nothing.
    #[param(rename = "dryRun")]
    pub dry_run: Option<bool>,
    /// Makes a dry run faster by not asking the zones which problems the change adds.
    #[param(rename = "skipZones")]
    pub skip_zones: Option<bool>,
}

/// Gives the resources of a batch an owner.
#[derive(Clone, Debug, Default, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct OwnerParameters {
    /// Sets the label `torii.io/owner` of every document. The request fails if a resource belongs to
    /// another owner.
    #[param(pattern = "^[A-Za-z0-9]([A-Za-z0-9_.-]{0,61}[A-Za-z0-9])?$")]
    pub owner: Option<String>,
    /// Deletes the owner's other resources in the same revision, except Meshes, Zones and
    /// credentials. Requires `owner`.
    pub prune: Option<bool>,
    /// Takes over resources that belong to another owner. Requires `owner`.
    #[param(rename = "takeOver")]
    pub take_over: Option<bool>,
    /// Says that the body has all files of this host of `torii run`. Only the documents that have changed since
    /// its last request are written, and only those that have disappeared are pruned. Requires `owner`.
    #[param(pattern = "^[A-Za-z0-9]([A-Za-z0-9_.-]{0,61}[A-Za-z0-9])?$")]
    pub host: Option<String>,
    /// With `host`, also writes the unchanged documents.
    pub overwrite: Option<bool>,
}

/// Selects the zone of a proxy.
#[derive(Clone, Debug, Default, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct ZoneParameter {
    /// Zone of the proxy. With this parameter, the global control plane also accepts the name that the
    /// proxy has in its zone.
    pub zone: Option<String>,
}

/// Selects the contents of a configuration dump.
#[derive(Clone, Debug, Default, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct ConfigDumpParameter {
    /// Includes the endpoints.
    pub include_eds: Option<bool>,
}

/// Selects Envoy's statistics and their format.
#[derive(Clone, Debug, Default, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct EnvoyAdminParameters {
    /// With `json`, Envoy's JSON format instead of text.
    pub format: Option<String>,
    /// With `false`, includes the statistics that Envoy has never updated.
    pub usedonly: Option<bool>,
    /// RE2 expression that selects statistics by name, of at most 1,024 bytes.
    pub filter: Option<String>,
}

/// Makes a write conditional.
#[derive(Clone, Debug, Default, IntoParams)]
#[into_params(parameter_in = Header)]
pub struct PreconditionHeaders {
    /// Writes only if the resource has this `ETag` or, with `*`, if it exists.
    #[param(rename = "If-Match", nullable = false)]
    pub if_match: Option<String>,
    /// With `*`, writes only if the resource does not exist.
    #[param(rename = "If-None-Match", nullable = false, pattern = r"^\*$")]
    pub if_none_match: Option<String>,
}

/// Options of a write.
#[derive(Clone, Debug, Default, IntoParams)]
#[into_params(parameter_in = Header)]
pub struct WriteHeaders {
    /// A unique value that makes the request safe to send again, to any node.
    #[param(rename = "Idempotency-Key", nullable = false)]
    pub idempotency_key: Option<String>,
    /// Why a write skips the rollout that a RolloutStrategy requires, in at most 200 bytes of UTF-8. The
    /// audit log records it.
    #[param(rename = "Torii-Emergency", nullable = false)]
    pub emergency: Option<String>,
    /// What to do if requests would lose a restriction as a side effect: `refuse` the write (the default),
    /// or `close` those requests where that is possible. With `close` an admin's write is never refused, and
    /// with `review` it is. `warn` makes a dry run list the losses. The audit log records the choice.
    #[param(rename = "Torii-Unprotected", nullable = false)]
    pub unprotected: Option<String>,
    /// The losses that the caller accepts, as `POLICY[:PATH],...`. A refusal has the value. The audit log
    /// records it.
    #[param(rename = "Torii-Confirm", nullable = false)]
    pub confirm: Option<String>,
}
