//! Container of a proxy, as far as it is the same for all in a cluster (kubernetes §1.8).

use k8s_openapi::api::core::v1::{
    Capabilities, Container, EnvVar, EnvVarSource, HTTPGetAction, ObjectFieldSelector, Probe,
    ResourceRequirements, SecurityContext, VolumeMount,
};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;

use super::annotations::ProxyAnnotations;

/// `torii dp run` says there whether its Envoy serves.
pub(crate) const READINESS_PORT: i32 = 9902;
/// User and group of the proxy, as everybody's rules for pods know it.
pub(crate) const USER: i64 = 5678;
/// Seconds that Envoy may take to end after it has drained.
pub(crate) const STOP: u64 = 10;
/// Folder with its token and the zone's CA, which are files of these names.
pub(crate) const IDENTITY: &str = "/var/run/secrets/torii.io";
pub(crate) const TOKEN: &str = "token";
pub(crate) const CA: &str = "ca.crt";

/// Inputs of a proxy's container.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ProxyContainer<'a> {
    /// Image with `torii` and Envoy.
    pub(crate) image: &'a str,
    /// Address of the zone's port for proxies.
    pub(crate) zone: &'a str,
    /// Settings from annotations.
    pub(crate) words: &'a ProxyAnnotations,
}

impl ProxyContainer<'_> {
    /// The container; `who` are the arguments that say which proxy it is, `mounts` its token and a place to write.
    pub(crate) fn make(&self, name: &str, who: Vec<String>, mounts: [VolumeMount; 2]) -> Container {
        let probe = |path: &str, failures| Probe {
            http_get: Some(HTTPGetAction {
                path: Some(path.to_owned()),
                port: IntOrString::Int(READINESS_PORT),
                ..HTTPGetAction::default()
            }),
            failure_threshold: Some(failures),
            period_seconds: Some(5),
            timeout_seconds: Some(3),
            ..Probe::default()
        };
        Container {
            name: name.to_owned(),
            image: Some(self.image.to_owned()),
            command: Some(["torii", "dp", "run"].map(str::to_owned).into()),
            args: Some(self.arguments(who)),
            env: Some(self.environment()),
            resources: Some(resources()),
            security_context: Some(SecurityContext {
                allow_privilege_escalation: Some(false),
                capabilities: Some(Capabilities {
                    drop: Some(vec!["ALL".to_owned()]),
                    add: None,
                }),
                read_only_root_filesystem: Some(true),
                run_as_user: Some(USER),
                run_as_group: Some(USER),
                ..SecurityContext::default()
            }),
            // It serves from its first listener on: looked at each second until then.
            startup_probe: Some(Probe {
                period_seconds: Some(1),
                ..probe("/ready", 300)
            }),
            readiness_probe: Some(probe("/ready", 2)),
            liveness_probe: Some(probe("/healthy", 12)),
            volume_mounts: Some(mounts.into()),
            ..Container::default()
        }
    }

    fn arguments(&self, who: Vec<String>) -> Vec<String> {
        let words = self.words;
        let mut arguments = vec![
            format!("--cp-address={}", self.zone),
            format!("--ca-cert-file={IDENTITY}/{CA}"),
            format!("--dataplane-token-file={IDENTITY}/{TOKEN}"),
        ];
        arguments.extend(who);
        arguments.extend([
            format!("--readiness-address=$(INSTANCE_IP):{READINESS_PORT}"),
            format!("--drain-time={}s", words.drain),
            format!("--stop-time={STOP}s"),
        ]);
        let threads = words.concurrency.iter();
        arguments.extend(threads.map(|threads| format!("--concurrency={threads}")));
        let level = words.log_level.iter();
        arguments.extend(level.map(|level| format!("--envoy-log-level={level}")));
        arguments
    }

    /// In one order: another would be a new generation, and a rollout.
    fn environment(&self) -> Vec<EnvVar> {
        let mut environment = vec![
            field("POD_NAME", "metadata.name"),
            field("POD_NAMESPACE", "metadata.namespace"),
            field("INSTANCE_IP", "status.podIP"),
        ];
        let known = ["POD_NAME", "POD_NAMESPACE", "INSTANCE_IP"];
        let others =
            (self.words.variables.iter()).filter(|(name, _)| !known.contains(&name.as_str()));
        environment.extend(others.map(|(name, value)| EnvVar {
            name: name.clone(),
            value: Some(value.clone()),
            ..EnvVar::default()
        }));
        environment
    }
}

/// A variable with what the cluster says of the pod.
pub(crate) fn field(name: &str, path: &str) -> EnvVar {
    EnvVar {
        name: name.to_owned(),
        value_from: Some(EnvVarSource {
            field_ref: Some(ObjectFieldSelector {
                api_version: Some("v1".to_owned()),
                field_path: path.to_owned(),
            }),
            ..EnvVarSource::default()
        }),
        ..EnvVar::default()
    }
}

/// A volume at a path.
pub(crate) fn mount(name: &str, path: &str, read_only: bool) -> VolumeMount {
    VolumeMount {
        name: name.to_owned(),
        mount_path: path.to_owned(),
        read_only: Some(true).filter(|_| read_only),
        ..VolumeMount::default()
    }
}

/// Without a limit for the CPU: a gateway that is held back makes all wait who come through it.
fn resources() -> ResourceRequirements {
    let quantities = |pairs: &[(&str, &str)]| {
        let pairs = pairs
            .iter()
            .map(|(name, quantity)| ((*name).to_owned(), Quantity((*quantity).to_owned())));
        Some(pairs.collect())
    };
    ResourceRequirements {
        requests: quantities(&[("cpu", "50m"), ("memory", "64Mi")]),
        limits: quantities(&[("memory", "512Mi")]),
        claims: None,
    }
}
