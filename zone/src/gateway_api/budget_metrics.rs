//! Writes what each namespace uses of its budgets as a Prometheus metric.
//!
//! It bypasses the `metrics` recorder, which cannot remove a series.

use std::fmt::Write as _;

use torii_resource::gateway_api::budget::{BudgetResource, BudgetUsage};
use torii_telemetry::metrics::{Description, Type, format_labels};

use super::ResolvedStatuses;

const USED: Description = Description::new(
    "torii_gateway_budget_used_ratio",
    Type::Gauge,
    "Share of its budget on a Gateway that a namespace uses, from 0 to 1, by gateway, tenant (the namespace) and resource (config, regex, listeners, certificates).",
);

/// Descriptions of this module's metrics.
pub(crate) const DESCRIPTIONS: &[Description] = &[USED];

impl ResolvedStatuses {
    /// Appends the metric in the Prometheus text format.
    pub(crate) fn write_budget_metrics(&self, zone: &str, text: &mut String) {
        // Writing to a string cannot fail.
        let _ = writeln!(text, "{USED}");
        for (name, gateway) in &self.gateways {
            if let Some(status) = self.statuses.get(&gateway.meta.key)
                && let Some(budget) = &status.budget
            {
                write_gateway(zone, &name.resource_name(), budget, text);
            }
        }
    }
}

fn write_gateway(zone: &str, gateway: &str, budget: &BudgetUsage, text: &mut String) {
    for (namespace, used) in &budget.used {
        for resource in BudgetResource::ALL {
            // Prometheus sets `namespace` to that of the scraped pod.
            let labels = format_labels(&[
                ("role", "zone"),
                ("zone", zone),
                ("gateway", gateway),
                ("tenant", namespace.as_str()),
                ("resource", resource.name()),
            ]);
            let ratio = used.get(resource) as f64 / budget.limit.get(resource).max(1) as f64;
            let _ = writeln!(text, "{}{{{labels}}} {ratio}", USED.name);
        }
    }
}

#[cfg(test)]
mod tests {
    use torii_resource::gateway_api::budget::GatewayCost;

    use super::*;

    #[test]
    fn usage_is_share_of_limit() {
        let listeners = |listeners| GatewayCost {
            listeners,
            ..GatewayCost::default()
        };
        let budget = BudgetUsage {
            limit: listeners(8),
            used: [("shop".to_owned(), listeners(2))].into(),
        };
        let mut text = String::new();
        write_gateway("east", "edge.infra", &budget, &mut text);
        assert!(
            text.contains("tenant=\"shop\",resource=\"listeners\"} 0.25\n"),
            "{text}"
        );
        assert!(text.contains("resource=\"regex\"} 0\n"), "{text}");
    }
}
