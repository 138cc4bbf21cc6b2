//! Keeps a Gateway with several pods available when nodes fail or are drained.

use k8s_openapi::api::core::v1::{PodAffinityTerm, PodAntiAffinity, WeightedPodAffinityTerm};
use k8s_openapi::api::policy::v1::{PodDisruptionBudget, PodDisruptionBudgetSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::crds::schema;
use crate::gateway_instance::{GatewayWorkload, ObservedInstance, TemplateMeta};

/// Settings of the PodDisruptionBudget. None of them can block the drain of a node for good.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct BudgetSettings {
    /// Whether Torii creates the budget. Turn it off to use your own. Defaults to true.
    enabled: Option<bool>,
    /// Number of pods that can be evicted at once, or a percentage such as `25%`, which is rounded
    /// up. Defaults to 1.
    #[schemars(schema_with = "schema::pod_count")]
    max_unavailable: Option<IntOrString>,
}

impl BudgetSettings {
    /// Returns the budget if the Deployment has more than one replica, regardless of what scaled it.
    pub(super) fn build(
        &self,
        workload: &GatewayWorkload,
        observed: &ObservedInstance,
    ) -> Option<PodDisruptionBudget> {
        let replicas = observed.deployment.as_ref()?.spec.replicas?;
        (replicas > 1 && self.enabled != Some(false)).then(|| PodDisruptionBudget {
            metadata: workload.object_meta(workload.name.clone(), TemplateMeta::default()),
            spec: Some(PodDisruptionBudgetSpec {
                max_unavailable: Some(self.max_unavailable.clone().unwrap_or(IntOrString::Int(1))),
                selector: Some(selector(workload)),
                // Otherwise pods that never become ready could not be evicted.
                unhealthy_pod_eviction_policy: Some("AlwaysAllow".to_owned()),
                ..PodDisruptionBudgetSpec::default()
            }),
            status: None,
        })
    }
}

/// Makes the pods of a Deployment prefer different nodes and zones, unless the template has its own
/// rule. This does not depend on the replicas, because scaling would then replace all pods.
///
/// With topology spread constraints, the scheduler would skip the nodes that have no zone label.
pub(super) fn spread(workload: &mut GatewayWorkload) {
    let pods = selector(workload);
    let template = &mut workload.spec.pod_template.spec;
    if template.topology_spread_constraints.is_some() {
        return;
    }
    let domains = ["kubernetes.io/hostname", "topology.kubernetes.io/zone"];
    let terms = domains.map(|key| WeightedPodAffinityTerm {
        weight: 50,
        pod_affinity_term: PodAffinityTerm {
            topology_key: key.to_owned(),
            label_selector: Some(pods.clone()),
            // The pods that a rollout replaces do not count.
            match_label_keys: Some(vec!["pod-template-hash".to_owned()]),
            ..PodAffinityTerm::default()
        },
    });
    let affinity = template.affinity.get_or_insert_default();
    affinity
        .pod_anti_affinity
        .get_or_insert_with(|| PodAntiAffinity {
            preferred_during_scheduling_ignored_during_execution: Some(terms.into()),
            ..PodAntiAffinity::default()
        });
}

fn selector(workload: &GatewayWorkload) -> LabelSelector {
    LabelSelector {
        match_labels: Some(workload.selector.clone()),
        ..LabelSelector::default()
    }
}
