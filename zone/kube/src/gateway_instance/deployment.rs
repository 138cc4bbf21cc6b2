//! The Deployment of an instance (kubernetes §1.7, §1.8).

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
use serde_json::json;
use torii_resource::meta::label;
use torii_resource::tags::Tags;

use super::desired::GatewaySettings;
use super::observed::ObservedDeployment;
use super::spec::GatewayInstance;
use super::token::{self, TokenAnnotation};
use crate::api::MANAGER;
use crate::proxy::{IDENTITY, ProxyAnnotations, ProxyContainer, STOP, field, mount};
use crate::resource_sync::ORIGIN;

/// Variable with the addresses at which a gateway listens.
const ADDRESSES: &str = "TORII_DP_ALSO_AT";
/// Annotation with the number of pods that the instance asked for last.
const REPLICAS: &str = "torii.io/replicas";
/// Seconds that a pod serves on as if nothing were: every node has to hear first that no more is to be sent to it.
const FAREWELL: i64 = 5;

/// Inputs of an instance's Deployment.
pub(super) struct DeploymentInput<'a> {
    pub(super) instance: &'a GatewayInstance,
    pub(super) mesh: &'a str,
    pub(super) tags: &'a Tags,
    pub(super) words: &'a ProxyAnnotations,
    pub(super) settings: &'a GatewaySettings,
    pub(super) identity: &'a TokenAnnotation,
    /// Deployment as it is now; `None`: there is none.
    pub(super) live: Option<&'a ObservedDeployment>,
}

impl DeploymentInput<'_> {
    pub(super) fn deployment(&self) -> Deployment {
        let instance = self.instance;
        let mut annotations = BTreeMap::from([(token::MARK.to_owned(), self.identity.to_string())]);
        if let Some(replicas) = instance.spec.replicas {
            annotations.insert(REPLICAS.to_owned(), replicas.to_string());
        }
        Deployment {
            metadata: ObjectMeta {
                name: Some(instance.name().to_owned()),
                namespace: Some(instance.namespace().to_owned()),
                labels: Some(managed()),
                annotations: Some(annotations),
                owner_references: Some(vec![instance.owner()]),
                ..ObjectMeta::default()
            },
            spec: DeploymentSpec {
                replicas: replicas(instance.spec.replicas, self.live),
                selector: LabelSelector {
                    match_labels: Some(selector(instance)),
                    ..LabelSelector::default()
                },
                // A new pod serves before an old one goes.
                strategy: Some(DeploymentStrategy {
                    type_: Some("RollingUpdate".to_owned()),
                    rolling_update: Some(RollingUpdateDeployment {
                        max_surge: Some(IntOrString::String("25%".to_owned())),
                        max_unavailable: Some(IntOrString::Int(0)),
                    }),
                }),
                template: self.template(),
                ..DeploymentSpec::default()
            },
            status: None,
        }
    }

    /// Our keys are written each time; the user's win over them; those of others stay, for they are not ours.
    fn template(&self) -> PodTemplateSpec {
        let template = &self.instance.spec.pod_template;
        let mut labels = BTreeMap::from([
            (
                "kuma.io/sidecar-injection".to_owned(),
                "disabled".to_owned(),
            ),
            (label::MESH.to_owned(), self.mesh.to_owned()),
        ]);
        labels.extend(template.metadata.labels.clone());
        // By this the Service and the Deployment know their pods.
        labels.extend(selector(self.instance));
        let mut annotations = BTreeMap::from([
            ("kuma.io/gateway".to_owned(), "builtin".to_owned()),
            ("kuma.io/mesh".to_owned(), self.mesh.to_owned()),
            ("kuma.io/tags".to_owned(), json!(self.tags).to_string()),
        ]);
        annotations.extend(template.metadata.annotations.clone());
        PodTemplateSpec {
            metadata: Some(ObjectMeta {
                labels: Some(labels),
                annotations: Some(annotations),
                ..ObjectMeta::default()
            }),
            spec: Some(self.pod()),
        }
    }

    fn pod(&self) -> PodSpec {
        let template = &self.instance.spec.pod_template.spec;
        PodSpec {
            containers: vec![self.container()],
            service_account_name: Some(template.service_account_name.clone())
                .filter(|name| !name.is_empty()),
            // It has a token of its own, which is good for nothing but being this gateway.
            automount_service_account_token: Some(false),
            enable_service_links: Some(false),
            termination_grace_period_seconds: i64::try_from(self.words.drain + STOP + 5)
                .ok()
                .map(|seconds| seconds + FAREWELL),
            security_context: Some(PodSecurityContext {
                fs_group: template.security_context.fs_group,
                run_as_non_root: Some(true),
                seccomp_profile: Some(SeccompProfile {
                    type_: "RuntimeDefault".to_owned(),
                    ..SeccompProfile::default()
                }),
                // Listeners on ports 80 and 443, without being root.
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
                        secret_name: Some(token::secret_name(self.instance)),
                        ..SecretVolumeSource::default()
                    }),
                    ..Volume::default()
                },
            ]),
            ..PodSpec::default()
        }
    }

    fn container(&self) -> Container {
        let spec = &self.instance.spec;
        let template = &spec.pod_template.spec.container.security_context;
        let dataplane = json!({
            "type": "Dataplane",
            "mesh": self.mesh,
            "name": "$(POD_NAME).$(POD_NAMESPACE)",
            "labels": { ORIGIN: gateways_of(&self.settings.cluster) },
            "networking": {
                "address": "$(INSTANCE_IP)",
                "gateway": { "type": "BUILTIN", "tags": self.tags },
            },
        });
        let common = ProxyContainer {
            image: &self.settings.image,
            zone: &self.settings.proxy_address,
            words: self.words,
        };
        let mounts = [
            mount("identity", IDENTITY, true),
            mount("tmp", "/tmp", false),
        ];
        let who = vec![format!("--dataplane={dataplane}")];
        let mut container = common.make("kuma-gateway", who, mounts);
        // A pod has one of each family where the cluster has both.
        let variables = container.env.get_or_insert_default();
        variables.retain(|variable| variable.name != ADDRESSES);
        variables.push(field(ADDRESSES, "status.podIPs"));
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
                sleep: Some(SleepAction { seconds: FAREWELL }),
                ..LifecycleHandler::default()
            }),
            ..Lifecycle::default()
        });
        container
    }
}

/// By this label we know the Dataplanes of gateways when their pods are gone.
pub(crate) fn gateways_of(cluster: &str) -> String {
    format!("{cluster}.gateways")
}

/// The labels by which a Deployment and a Service know the pods.
pub(super) fn selector(instance: &GatewayInstance) -> BTreeMap<String, String> {
    BTreeMap::from([("app".to_owned(), instance.name().to_owned())])
}

/// The label by which we find what we have made, among everybody's.
pub(super) fn managed() -> BTreeMap<String, String> {
    BTreeMap::from([(
        "app.kubernetes.io/managed-by".to_owned(),
        MANAGER.to_owned(),
    )])
}

/// Returns the number of pods that we ask for; `None`: somebody else says it, an autoscaler or a person.
///
/// What the instance says anew counts. Whoever changes the number in the Deployment itself has it from then on. And what
/// nobody else has taken is not let go: it would fall to one.
fn replicas(wanted: Option<i32>, live: Option<&ObservedDeployment>) -> Option<i32> {
    let Some(live) = live else {
        return wanted;
    };
    let meta = &live.metadata;
    let said = meta.annotations.get(REPLICAS);
    let said = said.and_then(|replicas| replicas.parse().ok());
    let is_ours = |manager: &String| manager == MANAGER;
    let ours = meta.scaled_by.iter().any(is_ours);
    match wanted {
        Some(_) if said != wanted || ours => wanted,
        None if ours && meta.scaled_by.iter().all(is_ours) => live.spec.replicas,
        _ => None,
    }
}
