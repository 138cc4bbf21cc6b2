//! What a namespace may add to the Gateway of another namespace, and the labels that set it.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::edge::values;
use crate::json_kind::IntOrString;
use crate::labels::Labels;

/// Why the value of a budget's label is rejected.
pub const INVALID_LIMIT: &str =
    "must be a whole number, with an optional unit: k, M, G, Ki, Mi or Gi";

/// One of the things that a budget limits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BudgetResource {
    /// See [`GatewayCost::config_bytes`].
    Config,
    /// See [`GatewayCost::regex_bytes`].
    Regex,
    /// See [`GatewayCost::listeners`].
    Listeners,
    /// See [`GatewayCost::certificates`].
    Certificates,
}

impl BudgetResource {
    /// All of them.
    pub const ALL: [Self; 4] = [
        Self::Config,
        Self::Regex,
        Self::Listeners,
        Self::Certificates,
    ];

    /// Returns the label of a Gateway that sets the limit. In Kubernetes, it is an annotation.
    pub const fn label(self) -> &'static str {
        match self {
            Self::Config => "torii.io/budget-config",
            Self::Regex => "torii.io/budget-regex",
            Self::Listeners => "torii.io/budget-listeners",
            Self::Certificates => "torii.io/budget-certificates",
        }
    }

    /// Returns the last word of the label, such as `regex`.
    pub fn name(self) -> &'static str {
        self.label().trim_start_matches("torii.io/budget-")
    }

    /// Returns an amount in the form that the label takes, such as `12Mi`. Sizes are rounded up.
    pub fn format(self, amount: u64) -> String {
        if amount == 0 || matches!(self, Self::Listeners | Self::Certificates) {
            amount.to_string()
        } else if amount >= 10 << 20 || amount.trailing_zeros() >= 20 {
            format!("{}Mi", amount.div_ceil(1 << 20))
        } else {
            format!("{}Ki", amount.div_ceil(1 << 10))
        }
    }

    /// Returns whether a Gateway has the label with a value that is not a limit.
    pub fn is_invalid_in(self, labels: &Labels) -> bool {
        labels.contains_key(self.label()) && self.limit_in(labels).is_none()
    }

    fn limit_in(self, labels: &Labels) -> Option<u64> {
        let text = labels.get(self.label())?;
        values::size(&IntOrString::String(text.to_owned())).ok()
    }
}

/// What some objects add to each proxy of a Gateway.
#[derive(
    Clone,
    Copy,
    Debug,
    Default,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    Serialize,
    Deserialize,
    ToSchema,
)]
#[serde(default, rename_all = "camelCase")]
pub struct GatewayCost {
    /// Estimated size of their rendered configuration in Envoy's memory.
    pub config_bytes: u64,
    /// Estimated size of their compiled regular expressions.
    pub regex_bytes: u64,
    /// Number of listeners in ListenerSets.
    pub listeners: u64,
    /// Number of certificate references in those listeners.
    pub certificates: u64,
}

impl GatewayCost {
    /// Envoy holds two versions during an update, and both must fit a memory limit of 512 MiB.
    const DEFAULT_LIMIT: Self = Self {
        config_bytes: 96 << 20,
        regex_bytes: 32 << 20,
        listeners: 128,
        certificates: 128,
    };

    /// Returns the budget of each other namespace on a Gateway with these labels. An invalid label
    /// leaves the default.
    pub fn limit(labels: &Labels) -> Self {
        Self::from_fn(|resource| {
            let default = Self::DEFAULT_LIMIT.get(resource);
            resource.limit_in(labels).unwrap_or(default)
        })
    }

    /// Creates a cost from the amount of each resource.
    pub fn from_fn(amount: impl Fn(BudgetResource) -> u64) -> Self {
        Self {
            config_bytes: amount(BudgetResource::Config),
            regex_bytes: amount(BudgetResource::Regex),
            listeners: amount(BudgetResource::Listeners),
            certificates: amount(BudgetResource::Certificates),
        }
    }

    /// Returns the amount of one resource.
    pub const fn get(self, resource: BudgetResource) -> u64 {
        match resource {
            BudgetResource::Config => self.config_bytes,
            BudgetResource::Regex => self.regex_bytes,
            BudgetResource::Listeners => self.listeners,
            BudgetResource::Certificates => self.certificates,
        }
    }

    /// Returns the saturating sum.
    #[must_use]
    pub fn plus(self, other: Self) -> Self {
        Self::from_fn(|resource| self.get(resource).saturating_add(other.get(resource)))
    }

    /// Returns the saturating difference.
    #[must_use]
    pub fn minus(self, other: Self) -> Self {
        Self::from_fn(|resource| self.get(resource).saturating_sub(other.get(resource)))
    }

    /// Returns the saturating cost of several copies.
    #[must_use]
    pub fn times(self, copies: usize) -> Self {
        Self::from_fn(|resource| self.get(resource).saturating_mul(copies as u64))
    }

    /// Returns the first resource of which it has more than `limit`.
    pub fn first_above(self, limit: Self) -> Option<BudgetResource> {
        BudgetResource::ALL
            .into_iter()
            .find(|resource| self.get(*resource) > limit.get(*resource))
    }
}

/// What other namespaces use of a Gateway.
#[derive(
    Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, ToSchema,
)]
#[serde(default)]
pub struct BudgetUsage {
    /// The budget of each namespace.
    pub limit: GatewayCost,
    /// The cost of each namespace's accepted objects. For several zones, the highest.
    pub used: BTreeMap<String, GatewayCost>,
}
