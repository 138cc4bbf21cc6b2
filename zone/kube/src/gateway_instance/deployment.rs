//! Builds the Deployment of a workload (kubernetes §1.7, §1.8).

use std::collections::BTreeMap;

use k8s_openapi::api::apps::v1::{
    Deployment, DeploymentSpec, DeploymentStrategy, RollingUpdateDeployment,
};
use k8s_openapi::api::core::v1::{
    Container, EmptyDirVolumeSource, Lifecycle, LifecycleHandler, PodSecurityContext, PodSpec,
    PodTemplateSpec, SeccompProfile, SecretVolumeSource, SleepAction, Sysctl, Volume,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{LabelSelector, ObjectMeta};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use kube::ResourceExt as _;
use serde_json::json;
use torii_resource::gateway_api::MASQUERADE_TAG;
use torii_resource::labels::ENV_KUBERNETES;
use torii_resource::meta::label;

use super::observed::ObservedDeployment;
use super::settings::GatewaySettings;
use super::template::{ServiceType, TemplateMeta};
use super::token::{self, TokenAnnotation};
use super::workload::GatewayWorkload;
use crate::cluster::{FIELD_MANAGER, MANAGED_BY_LABEL};
use crate::proxy::{
    IDENTITY_DIR, ProxyAnnotations, ProxyContainer, STOP_TIMEOUT_SECS, field_env_var, mount,
};
use crate::resource_sync::CLUSTER_LABEL;

/// Environment variable with the additional addresses that a gateway listens on.
const LISTEN_ADDRESSES_ENV: &str = "TORII_DP_EXTRA_LISTEN_ADDRESS";
/// Environment variable with the node, whose nearby endpoints a gateway prefers.
const NODE_ENV: &str = "NODE_NAME";
/// Annotation with the replica count that the instance last requested.
const REPLICAS_ANNOTATION: &str = "torii.io/replicas";
/// Seconds in which every node learns of a change of the Service's endpoints.
const PROPAGATION_SECS: i32 = 5;
/// Seconds from the start of a drain until no node takes the pod for serving: two failed probes, and their propagation.
const UNREADY_SECS: u64 = 15;
/// Two health checks at an interval of 10 s, as the load balancers of most clouds have by default.
const DEFAULT_LOAD_BALANCER_DELAY_SECS: i32 = 20;

/// Seconds without a new ready pod after which status calls a rollout stuck. It still continues.
const PROGRESS_DEADLINE_SECS: i32 = 60;

/// Inputs for building a workload's Deployment.
pub(super) struct DeploymentInput<'a> {
    pub(super) workload: &'a GatewayWorkload,
    pub(super) mesh: &'a str,
    pub(super) proxy_annotations: &'a ProxyAnnotations,
    pub(super) settings: &'a GatewaySettings,
    pub(super) token: &'a TokenAnnotation,
    /// The existing Deployment, if any.
    pub(super) observed: Option<&'a ObservedDeployment>,
}

impl DeploymentInput<'_> {
    pub(super) fn build(&self) -> Deployment {
        let workload = self.workload;
        let mut annotations =
            BTreeMap::from([(token::TOKEN_ANNOTATION.to_owned(), self.token.to_string())]);
        if let Some(replicas) = workload.spec.replicas {
            annotations.insert(REPLICAS_ANNOTATION.to_owned(), replicas.to_string());
        }
        if workload.masquerades_clients() {
            annotations.insert(MASQUERADE_TAG.to_owned(), "true".to_owned());
        }
        let additional = TemplateMeta {
            annotations,
            ..TemplateMeta::default()
        };
        Deployment {
            metadata: workload.object_meta(workload.name.clone(), additional),
            spec: DeploymentSpec {
                replicas: match self.observed {
                    Some(observed) => desired_replicas(workload, observed),
                    None => workload.spec.replicas.or(workload.initial_replicas),
                },
                selector: LabelSelector {
                    match_labels: Some(workload.selector.clone()),
                    ..LabelSelector::default()
                },
                // A new pod must be ready before an old one terminates.
                strategy: Some(DeploymentStrategy {
                    type_: Some("RollingUpdate".to_owned()),
                    rolling_update: Some(RollingUpdateDeployment {
                        max_surge: Some(IntOrString::String("25%".to_owned())),
                        max_unavailable: Some(IntOrString::Int(0)),
                    }),
                }),
                template: self.pod_template(),
                // The old pod must stay until the load balancer uses the node of the new one.
                min_ready_seconds: self.load_balancer_delay(),
                progress_deadline_seconds: Some(
                    PROGRESS_DEADLINE_SECS
                        .saturating_add(self.load_balancer_delay().unwrap_or_default()),
                ),
                ..DeploymentSpec::default()
            },
            status: None,
        }
    }

    /// Returns the seconds from a change of a pod until a load balancer has noticed it, if there can be one.
    fn load_balancer_delay(&self) -> Option<i32> {
        let spec = &self.workload.spec;
        let delay = spec
            .load_balancer_delay_seconds
            .unwrap_or(DEFAULT_LOAD_BALANCER_DELAY_SECS);
        (spec.service_type != ServiceType::ClusterIp && delay > 0)
            .then(|| delay.saturating_add(PROPAGATION_SECS))
    }

    /// Returns the seconds for which a terminating pod keeps serving normally. It stays ready meanwhile,
    /// because kube-proxy forwards to a terminating pod only then.
    fn pre_stop_seconds(&self) -> i64 {
        i64::from(self.load_balancer_delay().unwrap_or_default()) + i64::from(PROPAGATION_SECS)
    }

    /// Builds the pod template. The user's labels and annotations override the defaults. Keys owned
    /// by other field managers are preserved.
    fn pod_template(&self) -> PodTemplateSpec {
        let template = &self.workload.spec.pod_template;
        let mut labels = BTreeMap::from([
            (
                "kuma.io/sidecar-injection".to_owned(),
                "disabled".to_owned(),
            ),
            (label::MESH.to_owned(), self.mesh.to_owned()),
        ]);
        labels.extend(self.workload.metadata.labels.clone());
        labels.extend(template.metadata.labels.clone());
        // Added last, because the Service and the Deployment select pods by these labels.
        labels.extend(self.workload.selector.clone());
        labels.insert(MANAGED_BY_LABEL.to_owned(), FIELD_MANAGER.to_owned());
        let mut annotations = BTreeMap::from([
            ("kuma.io/gateway".to_owned(), "builtin".to_owned()),
            ("kuma.io/mesh".to_owned(), self.mesh.to_owned()),
            // Cluster Autoscaler otherwise keeps the node of a pod with an `emptyDir`.
            (
                "cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes".to_owned(),
                "tmp".to_owned(),
            ),
            (
                "kuma.io/tags".to_owned(),
                json!(self.workload.tags).to_string(),
            ),
        ]);
        annotations.extend(self.workload.metadata.annotations.clone());
        annotations.extend(template.metadata.annotations.clone());
        if self.workload.masquerades_clients() {
            annotations.insert(MASQUERADE_TAG.to_owned(), "true".to_owned());
        }
        PodTemplateSpec {
            metadata: Some(ObjectMeta {
                labels: Some(labels),
                annotations: Some(annotations),
                ..ObjectMeta::default()
            }),
            spec: Some(self.pod_spec()),
        }
    }

    fn pod_spec(&self) -> PodSpec {
        let template = &self.workload.spec.pod_template.spec;
        let mut pull_secrets = template.image_pull_secrets.clone();
        self.settings.proxy.add_pull_secrets(&mut pull_secrets);
        PodSpec {
            containers: vec![self.container()],
            image_pull_secrets: Some(pull_secrets).filter(|secrets| !secrets.is_empty()),
            node_selector: template.node_selector.clone(),
            affinity: template.affinity.clone(),
            tolerations: template.tolerations.clone(),
            topology_spread_constraints: template.topology_spread_constraints.clone(),
            priority_class_name: template.priority_class_name.clone(),
            runtime_class_name: template.runtime_class_name.clone(),
            scheduler_name: template.scheduler_name.clone(),
            service_account_name: Some(template.service_account_name.clone())
                .filter(|name| !name.is_empty()),
            // The gateway authenticates with its own narrowly scoped token.
            automount_service_account_token: Some(false),
            enable_service_links: Some(false),
            termination_grace_period_seconds: i64::try_from(
                self.proxy_annotations.drain_secs + STOP_TIMEOUT_SECS + 5,
            )
            .ok()
            .map(|seconds| seconds + self.pre_stop_seconds()),
            security_context: Some(PodSecurityContext {
                fs_group: template.security_context.fs_group,
                run_as_non_root: Some(true),
                seccomp_profile: Some(SeccompProfile {
                    type_: "RuntimeDefault".to_owned(),
                    ..SeccompProfile::default()
                }),
                // Allows listeners on ports 80 and 443 without root.
                sysctls: Some(vec![Sysctl {
                    name: "net.ipv4.ip_unprivileged_port_start".to_owned(),
                    value: "0".to_owned(),
                }]),
                ..PodSecurityContext::default()
            }),
            volumes: Some(vec![
                Volume {
                    name: "tmp".to_owned(),
                    empty_dir: Some(EmptyDirVolumeSource::default()),
                    ..Volume::default()
                },
                Volume {
                    name: "identity".to_owned(),
                    secret: Some(SecretVolumeSource {
                        secret_name: Some(token::secret_name(&self.workload.name)),
                        ..SecretVolumeSource::default()
                    }),
                    ..Volume::default()
                },
            ]),
            ..PodSpec::default()
        }
    }

    fn container(&self) -> Container {
        let spec = &self.workload.spec;
        let template = &spec.pod_template.spec.container.security_context;
        let mut tags = self.workload.tags.clone();
        if self.workload.masquerades_clients() {
            tags.insert(MASQUERADE_TAG.to_owned(), "true".to_owned());
        }
        let dataplane = json!({
            "type": "Dataplane",
            "mesh": self.mesh,
            "name": "$(POD_NAME).$(POD_NAMESPACE)",
            "labels": {
                CLUSTER_LABEL: gateway_origin(&self.settings.cluster),
                label::NAMESPACE: self.workload.namespace,
                label::ENV: ENV_KUBERNETES,
            },
            "networking": {
                "address": "$(INSTANCE_IP)",
                "gateway": { "type": "BUILTIN", "tags": tags },
            },
        });
        let common = ProxyContainer {
            settings: &self.settings.proxy,
            xds_address: &self.settings.xds_address,
            annotations: self.proxy_annotations,
        };
        let mounts = [
            mount("identity", IDENTITY_DIR, true),
            mount("tmp", "/tmp", false),
        ];
        let mut args = vec![
            format!("--dataplane={dataplane}"),
            "--deregister-on-stop".to_owned(),
        ];
        if self.load_balancer_delay().is_some() {
            // On a node whose pods all terminate, kube-proxy gives the balancer's connections to each that was last ready.
            let seconds = UNREADY_SECS.min(self.proxy_annotations.drain_secs / 2);
            args.push(format!("--min-drain-time={seconds}s"));
        }
        let mut container = common.build("kuma-gateway", args, mounts);
        // In a dual-stack cluster, a pod has one address per IP family.
        let variables = container.env.get_or_insert_default();
        variables.retain(|variable| ![LISTEN_ADDRESSES_ENV, NODE_ENV].contains(&&*variable.name));
        variables.push(field_env_var(LISTEN_ADDRESSES_ENV, "status.podIPs"));
        variables.push(field_env_var(NODE_ENV, "spec.nodeName"));
        if let Some(resources) = &spec.resources {
            container.resources = Some(resources.clone());
        }
        if let Some(security) = &mut container.security_context
            && template.read_only_root_filesystem.is_some()
        {
            security.read_only_root_filesystem = template.read_only_root_filesystem;
        }
        container.lifecycle = Some(Lifecycle {
            pre_stop: Some(LifecycleHandler {
                sleep: Some(SleepAction {
                    seconds: self.pre_stop_seconds(),
                }),
                ..LifecycleHandler::default()
            }),
            ..Lifecycle::default()
        });
        container
    }
}

/// Returns the cluster label value of gateway Dataplanes, which is used to garbage-collect them
/// after their pods are deleted.
pub(crate) fn gateway_origin(cluster: &str) -> String {
    format!("{cluster}.gateways")
}

/// Returns the replica count to apply, or `None` to leave it to an autoscaler or a user.
///
/// A changed count in the instance always wins. Otherwise, a manager that scales the Deployment
/// directly owns the count from then on. If no other manager owns the field, the current count is
/// kept, because releasing the field would reset it to 1. Removing a lower count restores the default.
fn desired_replicas(workload: &GatewayWorkload, observed: &ObservedDeployment) -> Option<i32> {
    let desired = workload.spec.replicas;
    let last_requested = observed
        .annotations()
        .get(REPLICAS_ANNOTATION)
        .and_then(|replicas| replicas.parse().ok());
    let is_this_controller = |manager: &str| manager == FIELD_MANAGER;
    let owns_replicas = observed.replica_managers().any(is_this_controller);
    match desired {
        Some(_) if last_requested != desired || owns_replicas => desired,
        None if owns_replicas && observed.replica_managers().all(is_this_controller) => {
            let default = last_requested.and(workload.initial_replicas);
            observed.spec.replicas.max(default)
        }
        _ => None,
    }
}
