//! Builds the JSON patch that injects the sidecar into a new pod.
//!
//! The pod's own containers and volumes stay untyped. The patch replaces whole lists, and the
//! `k8s_openapi` types would drop the fields of newer Kubernetes versions.

use std::collections::BTreeMap;

use json_patch::jsonptr::PointerBuf;
use json_patch::{AddOperation, Patch, PatchOperation};
use k8s_openapi::api::core::v1::{
    Capabilities, Container, EmptyDirVolumeSource, LocalObjectReference, Namespace,
    SecretVolumeSource, SecurityContext, Volume,
};
use kube::ResourceExt as _;
use kube::core::DynamicObject;
use serde_json::{Value, json};

use super::exclusions::exclusion_flags;
use super::opt_in::{
    InjectionSource, bypass_warning, injection_source, rejection_reason, unsupported_reason,
};
use super::probes::{RewrittenProbes, keep_probes, rewrite_probes};
use crate::gateway_instance::resolve_mesh;
use crate::pods::{SIDECAR, StringMap, parse_bool};
use crate::proxy::{
    IDENTITY_DIR, PROXY_UID, ProxyAnnotations, ProxyContainer, ProxySettings, mount,
};

/// Annotation with the name of the Secret that holds the sidecar's token.
pub(crate) const SECRET_ANNOTATION: &str = "torii.io/proxy-secret";
/// Name prefix of sidecar token Secrets. Other Secrets are never written, regardless of the pod's
/// annotation.
pub(crate) const SECRET_PREFIX: &str = "torii-proxy-";
/// Scheduling gate that holds a pod until its token Secret exists. The kubelet would otherwise
/// report a failed mount.
pub(crate) const TOKEN_GATE: &str = "torii.io/proxy-token";

/// Sidecar ports that receive redirected traffic.
const INBOUND_PORT: u16 = 15006;
const OUTBOUND_PORT: u16 = 15001;
const IDENTITY_VOLUME: &str = "kuma-sidecar-identity";
const TMP_VOLUME: &str = "kuma-sidecar-tmp";

/// Cluster-wide injection settings.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct InjectionSettings {
    /// Image and resources of the injected containers.
    pub(crate) proxy: ProxySettings,
    /// URL of the zone's xDS port.
    pub(crate) xds_address: String,
    /// Whether the cluster supports native sidecars (init containers with `restartPolicy: Always`).
    pub(crate) native_sidecars: bool,
    /// CIDR of the zone's VIPs. `None` uses the default that all zones share.
    pub(crate) vip_cidr: Option<String>,
}

/// Admission decision for a new pod.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum InjectionResult {
    /// Admit the pod unchanged, with an optional warning.
    Skipped(Option<String>),
    /// Admit the pod with this JSON patch (RFC 6902) and these warnings.
    Patched(Patch, Vec<String>),
    /// Reject the pod for this reason.
    Rejected(String),
}

/// Injects a sidecar into a new pod if injection is enabled for it. `id` must be unique among all
/// pods.
pub(crate) fn inject(
    pod: &DynamicObject,
    namespace: Option<&Namespace>,
    settings: &InjectionSettings,
    id: &str,
) -> InjectionResult {
    let labels = pod.labels();
    let annotations = pod.annotations();
    let pod = &pod.data;
    let source = match injection_source(pod, labels, namespace) {
        Ok(InjectionSource::Disabled) => return InjectionResult::Skipped(None),
        Ok(source) => source,
        Err(reason) => return InjectionResult::Rejected(reason),
    };
    if let Some(reason) = unsupported_reason(pod) {
        let reason = format!("cannot inject a sidecar: {reason}");
        return match source {
            InjectionSource::NamespaceLabel => InjectionResult::Skipped(Some(reason)),
            _ => InjectionResult::Rejected(reason),
        };
    }
    if !settings.native_sidecars {
        return InjectionResult::Rejected(
            "sidecar injection requires native sidecar containers, available in Kubernetes 1.29 or later".to_owned(),
        );
    }
    if let Some(reason) = rejection_reason(pod, annotations) {
        return InjectionResult::Rejected(reason);
    }
    let namespace = namespace.map(|namespace| &namespace.metadata);
    let mesh = resolve_mesh(Some(labels), Some(annotations), namespace).to_owned();
    let injector = SidecarInjector {
        mesh,
        settings,
        secret_name: format!("{SECRET_PREFIX}{id}"),
    };
    match injector.patch(pod, annotations.clone()) {
        Ok((patch, warnings)) => InjectionResult::Patched(patch, warnings),
        Err(reason) => InjectionResult::Rejected(reason),
    }
}

struct SidecarInjector<'a> {
    mesh: String,
    settings: &'a InjectionSettings,
    secret_name: String,
}

impl SidecarInjector<'_> {
    fn patch(
        &self,
        pod: &Value,
        mut annotations: StringMap,
    ) -> Result<(Patch, Vec<String>), String> {
        let proxy_annotations =
            ProxyAnnotations::parse(|key| annotations.get(key).map(String::as_str))?;
        let is_gateway = parse_bool("kuma.io/gateway", &annotations)?.unwrap_or_default();
        let should_rewrite_probes =
            parse_bool("kuma.io/virtual-probes", &annotations)?.unwrap_or(true);
        let mut containers = pod["spec"]["containers"].clone();
        let mut init_containers = pod["spec"]["initContainers"].clone();
        // Inbound traffic to a gateway is not redirected, so its probes need no rewrite.
        let probes = if is_gateway {
            RewrittenProbes::default()
        } else if !should_rewrite_probes {
            keep_probes([&containers, &init_containers])
        } else {
            rewrite_probes([&mut containers, &mut init_containers])
        };
        let mut all_init_containers = vec![
            json!(self.init_container(&annotations, !is_gateway)?),
            json!(self.sidecar_container(&proxy_annotations, &probes.allowed)),
        ];
        all_init_containers.extend(init_containers.as_array().into_iter().flatten().cloned());
        let mut volumes = pod["spec"]["volumes"]
            .as_array()
            .cloned()
            .unwrap_or_default();
        volumes.extend(self.volumes().map(|volume| json!(volume)));
        annotations.extend(self.sidecar_annotations());
        if let Some([only]) = containers.as_array().map(Vec::as_slice) {
            // Default container for `kubectl logs` and `kubectl exec`, unless the user has set one.
            let key = "kubectl.kubernetes.io/default-container".to_owned();
            let name = only["name"].as_str().unwrap_or_default();
            annotations.entry(key).or_insert_with(|| name.to_owned());
        }
        let add = |path: [&str; 2], value: Value| {
            let path = PointerBuf::from_tokens(path);
            PatchOperation::Add(AddOperation { path, value })
        };
        let mut patch = Patch(vec![
            add(["metadata", "annotations"], json!(annotations)),
            add(["spec", "volumes"], volumes.into()),
            add(["spec", "initContainers"], all_init_containers.into()),
            add(["spec", "containers"], containers),
        ]);
        let mut pull_secrets: Vec<LocalObjectReference> =
            serde_json::from_value(pod["spec"]["imagePullSecrets"].clone()).unwrap_or_default();
        self.settings.proxy.add_pull_secrets(&mut pull_secrets);
        if !pull_secrets.is_empty() {
            patch
                .0
                .push(add(["spec", "imagePullSecrets"], json!(pull_secrets)));
        }
        // The API server rejects scheduling gates on a pod that names its node.
        if pod["spec"]["nodeName"].is_null() {
            let mut gates = pod["spec"]["schedulingGates"]
                .as_array()
                .cloned()
                .unwrap_or_default();
            gates.retain(|gate| gate["name"] != TOKEN_GATE);
            gates.push(json!({ "name": TOKEN_GATE }));
            patch.0.push(add(["spec", "schedulingGates"], gates.into()));
        }
        let mut warnings = probes.warnings;
        warnings.extend(bypass_warning(pod));
        Ok((patch, warnings))
    }

    fn volumes(&self) -> [Volume; 2] {
        let identity = Volume {
            name: IDENTITY_VOLUME.to_owned(),
            secret: Some(SecretVolumeSource {
                secret_name: Some(self.secret_name.clone()),
                ..SecretVolumeSource::default()
            }),
            ..Volume::default()
        };
        let tmp = Volume {
            name: TMP_VOLUME.to_owned(),
            empty_dir: Some(EmptyDirVolumeSource::default()),
            ..Volume::default()
        };
        [identity, tmp]
    }

    /// Returns the annotations that Kuma's tools and the pod controller read.
    fn sidecar_annotations(&self) -> BTreeMap<String, String> {
        BTreeMap::from(
            [
                ("kuma.io/sidecar-injected", "true".to_owned()),
                ("kuma.io/sidecar-uid", PROXY_UID.to_string()),
                // Pin the mesh, because the token is issued for it and the namespace's mesh can
                // change later.
                ("kuma.io/mesh", self.mesh.clone()),
                ("kuma.io/transparent-proxying", "enabled".to_owned()),
                (
                    "kuma.io/transparent-proxying-inbound-port",
                    INBOUND_PORT.to_string(),
                ),
                (
                    "kuma.io/transparent-proxying-outbound-port",
                    OUTBOUND_PORT.to_string(),
                ),
                (SECRET_ANNOTATION, self.secret_name.clone()),
            ]
            .map(|(key, value)| (key.to_owned(), value)),
        )
    }

    fn sidecar_container(
        &self,
        proxy_annotations: &ProxyAnnotations,
        probes: &[String],
    ) -> Container {
        let common = ProxyContainer {
            settings: &self.settings.proxy,
            xds_address: &self.settings.xds_address,
            annotations: proxy_annotations,
        };
        let mut args = vec![
            "--name=$(POD_NAME).$(POD_NAMESPACE)".to_owned(),
            format!("--mesh={}", self.mesh),
            format!("--redirect-outbound-port={OUTBOUND_PORT}"),
        ];
        // The kubelet expands `$(NAME)` and `$$` in arguments, but not in a probe's path.
        let probes = probes.iter().map(|probe| probe.replace('$', "$$"));
        args.extend(probes.map(|probe| format!("--application-probe={probe}")));
        let mounts = [
            mount(IDENTITY_VOLUME, IDENTITY_DIR, true),
            mount(TMP_VOLUME, "/tmp", false),
        ];
        Container {
            // A native sidecar starts before the application containers and stops after them.
            restart_policy: Some("Always".to_owned()),
            ..common.build(SIDECAR, args, mounts)
        }
    }

    /// Builds the init container that redirects the pod's traffic to the sidecar.
    fn init_container(
        &self,
        annotations: &StringMap,
        redirect_inbound: bool,
    ) -> Result<Container, String> {
        let mut arguments = vec![
            format!("--user={PROXY_UID}"),
            format!("--redirect-inbound={redirect_inbound}"),
            // The default exclusions are for host services, which do not run in a pod.
            "--no-default-exclusions".to_owned(),
            format!("--redirect-inbound-port={INBOUND_PORT}"),
            format!("--redirect-outbound-port={OUTBOUND_PORT}"),
        ];
        let cidr = self.settings.vip_cidr.as_ref();
        // The zone accepts spaces after commas, but `torii install` does not.
        let cidr = cidr.map(|cidr| cidr.replace(' ', ""));
        arguments.extend(cidr.map(|cidr| format!("--vip-cidr={cidr}")));
        arguments.extend(exclusion_flags(annotations)?);
        Ok(Container {
            name: "kuma-init".to_owned(),
            image: Some(self.settings.proxy.image.clone()),
            image_pull_policy: Some(self.settings.proxy.pull_policy.clone()),
            command: Some(
                ["torii", "install", "transparent-proxy"]
                    .map(str::to_owned)
                    .into(),
            ),
            args: Some(arguments),
            resources: Some(self.settings.proxy.init_resources.clone()),
            security_context: Some(SecurityContext {
                allow_privilege_escalation: Some(false),
                capabilities: Some(Capabilities {
                    add: Some(vec!["NET_ADMIN".to_owned(), "NET_RAW".to_owned()]),
                    drop: Some(vec!["ALL".to_owned()]),
                }),
                read_only_root_filesystem: Some(true),
                run_as_group: Some(0),
                run_as_non_root: Some(false),
                run_as_user: Some(0),
                ..SecurityContext::default()
            }),
            ..Container::default()
        })
    }
}
