//! Container spec shared by gateways and sidecars (kubernetes §1.8).

use k8s_openapi::api::core::v1::{
    Capabilities, Container, EnvVar, EnvVarSource, HTTPGetAction, ObjectFieldSelector, Probe,
    SecurityContext, VolumeMount,
};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;

use super::annotations::ProxyAnnotations;
use super::settings::ProxySettings;

/// Port on which `torii dp run` reports Envoy's readiness.
pub(crate) const READINESS_PORT: i32 = 9902;
/// UID and GID of the proxy. Existing pod policies expect this value.
pub(crate) const PROXY_UID: i64 = 5678;
/// Seconds that Envoy gets to exit after draining.
pub(crate) const STOP_TIMEOUT_SECS: u64 = 10;
/// Directory with the dataplane token and the zone's CA certificate, and the names of those files.
pub(crate) const IDENTITY_DIR: &str = "/var/run/secrets/torii.io";
pub(crate) const TOKEN_FILE: &str = "token";
pub(crate) const CA_FILE: &str = "ca.crt";

/// Inputs for building a proxy container.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ProxyContainer<'a> {
    /// Image and resources.
    pub(crate) settings: &'a ProxySettings,
    /// URL of the zone's xDS port.
    pub(crate) xds_address: &'a str,
    /// Settings from annotations.
    pub(crate) annotations: &'a ProxyAnnotations,
}

impl ProxyContainer<'_> {
    /// Builds the container. `identity_args` identify the proxy, and `mounts` are its token volume
    /// and a writable directory.
    pub(crate) fn build(
        &self,
        name: &str,
        identity_args: Vec<String>,
        mounts: [VolumeMount; 2],
    ) -> Container {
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
            image: Some(self.settings.image.clone()),
            image_pull_policy: Some(self.settings.pull_policy.clone()),
            command: Some(["torii", "dp", "run"].map(str::to_owned).into()),
            args: Some(self.arguments(identity_args)),
            env: Some(self.environment()),
            resources: Some(self.settings.resources.clone()),
            security_context: Some(SecurityContext {
                allow_privilege_escalation: Some(false),
                capabilities: Some(Capabilities {
                    drop: Some(vec!["ALL".to_owned()]),
                    add: None,
                }),
                read_only_root_filesystem: Some(true),
                run_as_user: Some(PROXY_UID),
                run_as_group: Some(PROXY_UID),
                ..SecurityContext::default()
            }),
            // The agent holds this request for up to 20 seconds until the proxy is ready, because
            // each failed probe is a Warning event.
            startup_probe: Some(Probe {
                initial_delay_seconds: Some(1),
                period_seconds: Some(1),
                timeout_seconds: Some(25),
                ..probe("/ready?wait", 30)
            }),
            readiness_probe: Some(probe("/ready", 2)),
            liveness_probe: Some(probe("/healthy", 12)),
            volume_mounts: Some(mounts.into()),
            ..Container::default()
        }
    }

    fn arguments(&self, identity_args: Vec<String>) -> Vec<String> {
        let annotations = self.annotations;
        let mut arguments = vec![
            format!("--cp-address={}", self.xds_address),
            format!("--ca-cert-file={IDENTITY_DIR}/{CA_FILE}"),
            format!("--dataplane-token-file={IDENTITY_DIR}/{TOKEN_FILE}"),
            "--state-dir=/tmp/state".to_owned(),
        ];
        arguments.extend(identity_args);
        arguments.extend([
            format!("--readiness-address=$(INSTANCE_IP):{READINESS_PORT}"),
            format!("--drain-time={}s", annotations.drain_secs),
            format!("--stop-timeout={STOP_TIMEOUT_SECS}s"),
        ]);
        let threads = annotations.concurrency.iter();
        arguments.extend(threads.map(|threads| format!("--concurrency={threads}")));
        let level = annotations.log_level.iter();
        arguments.extend(level.map(|level| format!("--envoy-log-level={level}")));
        arguments
    }

    /// Returns the variables in a stable order, because a different order would trigger a rollout.
    fn environment(&self) -> Vec<EnvVar> {
        let mut environment = vec![
            field_env_var("POD_NAME", "metadata.name"),
            field_env_var("POD_NAMESPACE", "metadata.namespace"),
            field_env_var("INSTANCE_IP", "status.podIP"),
        ];
        let reserved = ["POD_NAME", "POD_NAMESPACE", "INSTANCE_IP"];
        let others = self
            .annotations
            .env_vars
            .iter()
            .filter(|(name, _)| !reserved.contains(&name.as_str()));
        environment.extend(others.map(|(name, value)| EnvVar {
            name: name.clone(),
            value: Some(value.clone()),
            ..EnvVar::default()
        }));
        environment
    }
}

/// Returns an environment variable set from a pod field with the downward API.
pub(crate) fn field_env_var(name: &str, path: &str) -> EnvVar {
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

/// Returns a volume mount.
pub(crate) fn mount(name: &str, path: &str, read_only: bool) -> VolumeMount {
    VolumeMount {
        name: name.to_owned(),
        mount_path: path.to_owned(),
        read_only: read_only.then_some(true),
        ..VolumeMount::default()
    }
}
