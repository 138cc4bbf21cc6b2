//! Changes that a user makes to the rendered Envoy resources.
//!
//! A value is an Envoy message in YAML, which only the renderer parses. Values are not serialized,
//! because they can contain private keys.

use serde::{Deserialize, Serialize};

use torii_core::tags::Tags;

use crate::{SecretString, Source, is_default};

/// The patches of one policy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Patches {
    /// The policy.
    pub source: Source,
    /// Whether the patches start from no listeners, routes, clusters and secrets.
    #[serde(skip_serializing_if = "is_default")]
    pub omit_generated: bool,
    /// Each applies to the result of the previous ones.
    pub patches: Vec<Patch>,
}

/// One change. A change that fails is reported and has no effect.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Patch {
    /// The change in the policy.
    pub source: Source,
    /// Path of the value in the policy, for reporting an invalid one.
    #[serde(skip)]
    pub value_field: String,
    /// Whether the change is meant for another type of proxy, so that it is expected to have no
    /// effect here.
    #[serde(skip_serializing_if = "is_default")]
    pub for_other_proxies: bool,
    /// What is changed, and how.
    pub target: PatchTarget,
    /// Whether the value is a list of JSON Patch operations instead of a message.
    #[serde(skip_serializing_if = "is_default")]
    pub is_json_patch: bool,
    /// The message to add or merge. Unused by removals.
    #[serde(skip)]
    pub value: SecretString,
}

/// What a patch changes, and how. An empty name matches every name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum PatchTarget {
    /// Adds or replaces an xDS resource, whose type is in the value's `@type` field.
    Resource,
    /// Changes clusters.
    Cluster {
        /// The clusters to change.
        clusters: ResourceSelector,
        /// The change.
        operation: ResourceOperation,
    },
    /// Changes listeners.
    Listener {
        /// The listeners to change.
        listeners: ResourceSelector,
        /// The change.
        operation: ResourceOperation,
    },
    /// Changes the network filters of listeners.
    NetworkFilter {
        /// The listeners to change.
        listeners: ResourceSelector,
        /// Name of the filter.
        name: String,
        /// The change.
        operation: FilterOperation,
    },
    /// Changes the HTTP filters of listeners.
    HttpFilter {
        /// The listeners to change.
        listeners: ResourceSelector,
        /// Name of the filter.
        name: String,
        /// The change.
        operation: FilterOperation,
    },
    /// Changes the virtual hosts of route configurations.
    VirtualHost {
        /// The route configurations to change.
        route_configurations: ResourceSelector,
        /// Name of the virtual host.
        name: String,
        /// The change.
        operation: ResourceOperation,
    },
}

/// Selects xDS resources. An empty field matches every resource.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ResourceSelector {
    /// What generated the resource, such as `gateway` (policies §4.5).
    #[serde(skip_serializing_if = "is_default")]
    pub origin: String,
    /// Name of the resource.
    #[serde(skip_serializing_if = "is_default")]
    pub name: String,
    /// Tags that a listener must have. `*` matches any value.
    #[serde(skip_serializing_if = "is_default")]
    pub tags: Tags,
}

/// A change to clusters, listeners or virtual hosts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum ResourceOperation {
    /// Adds the value.
    Add,
    /// Removes the matches.
    Remove,
    /// Merges the value into the matches.
    Patch,
}

/// A change to a list of filters.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum FilterOperation {
    /// Adds the value as the first filter.
    AddFirst,
    /// Adds the value as the last filter before the terminal one.
    AddLast,
    /// Adds the value before the named filter.
    AddBefore,
    /// Adds the value after the named filter.
    AddAfter,
    /// Removes the matches.
    Remove,
    /// Merges the value into the typed configuration of the matches.
    Patch,
}
