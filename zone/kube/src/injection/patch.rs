//! Patch by which a new pod gets its proxy.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::exclusions::spared;
use super::opt_in::{InjectionSource, asked, goes_past, impossible, obstacle};
use super::probes::{RewrittenProbes, lead};
use crate::gateway_instance::{NamespaceMeta, mesh_of};
use crate::pods::{SIDECAR, StringMap, switch};
use crate::proxy::{IDENTITY, ProxyAnnotations, ProxyContainer, USER, mount};

/// The annotation that says in which Secret the proxy's token is to be.
pub(crate) const SECRET_ANNOTATION: &str = "torii.io/proxy-secret";
/// Prefix of the names of all these Secrets: others are never written, whatever a pod says.
pub(crate) const SECRET_PREFIX: &str = "torii-proxy-";

/// The proxy's ports for what is redirected.
const INBOUND: u16 = 15006;
const OUTBOUND: u16 = 15001;
const IDENTITY_VOLUME: &str = "kuma-sidecar-identity";
const TMP_VOLUME: &str = "kuma-sidecar-tmp";

/// Settings that are the same for all pods of a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct InjectionSettings {
    /// Image with `torii` and Envoy.
    pub(crate) image: String,
    /// Address of the zone's port for proxies.
    pub(crate) proxy_address: String,
    /// Whether an init container can run as long as its pod.
    pub(crate) has_sidecars: bool,
    /// Network of the addresses that names have; `None`: the one of all zones.
    pub(crate) vip_range: Option<String>,
}

/// Decision about a new pod.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum InjectionResult {
    /// Pod that stays as it is, perhaps with a warning.
    Left(Option<String>),
    /// Pod that is changed so (RFC 6902), with warnings.
    Patched(Vec<Value>, Vec<String>),
    /// Pod that is not created, for this reason.
    Refused(String),
}

/// Adds a proxy to a new pod if it is to have one. `id`: unique among all pods.
pub(crate) fn inject(
    pod: &Value,
    namespace: Option<&NamespaceMeta>,
    settings: &InjectionSettings,
    id: &str,
) -> InjectionResult {
    let texts = |field: &str| -> StringMap {
        let texts = serde_json::from_value(pod["metadata"][field].clone());
        texts.unwrap_or_default()
    };
    let (labels, annotations) = (texts("labels"), texts("annotations"));
    let asked = match asked(pod, &labels, namespace) {
        Ok(InjectionSource::Not) => return InjectionResult::Left(None),
        Ok(asked) => asked,
        Err(reason) => return InjectionResult::Refused(reason),
    };
    if let Some(reason) = impossible(pod) {
        let reason = format!("the pod gets no proxy: {reason}");
        return match asked {
            InjectionSource::ByNamespace => InjectionResult::Left(Some(reason)),
            _ => InjectionResult::Refused(reason),
        };
    }
    if !settings.has_sidecars {
        return InjectionResult::Refused(
            "this cluster cannot run a proxy beside a pod's containers: it needs Kubernetes 1.29 or later".to_owned(),
        );
    }
    if let Some(reason) = obstacle(pod, &annotations) {
        return InjectionResult::Refused(reason);
    }
    let mesh = mesh_of((Some(&labels), Some(&annotations)), namespace).to_owned();
    let added = Addition {
        mesh,
        settings,
        secret: format!("{SECRET_PREFIX}{id}"),
    };
    match added.patch(pod, annotations) {
        Ok((patch, warnings)) => InjectionResult::Patched(patch, warnings),
        Err(reason) => InjectionResult::Refused(reason),
    }
}

struct Addition<'a> {
    mesh: String,
    settings: &'a InjectionSettings,
    secret: String,
}

impl Addition<'_> {
    fn patch(
        &self,
        pod: &Value,
        mut annotations: StringMap,
    ) -> Result<(Vec<Value>, Vec<String>), String> {
        let words = ProxyAnnotations::read(|key| annotations.get(key).map(String::as_str))?;
        let is_gateway = switch("kuma.io/gateway", &annotations)?.unwrap_or_default();
        let leads_probes = switch("kuma.io/virtual-probes", &annotations)?.unwrap_or(true);
        let mut containers = pod["spec"]["containers"].clone();
        let mut before = pod["spec"]["initContainers"].clone();
        // What comes to a gateway does not go through its proxy.
        let probes = if is_gateway || !leads_probes {
            RewrittenProbes::default()
        } else {
            lead([&mut containers, &mut before])
        };
        let mut first = vec![
            self.redirection(&annotations, !is_gateway)?,
            self.proxy(&words, &probes.allowed)?,
        ];
        first.extend(before.as_array().into_iter().flatten().cloned());
        let mut volumes = pod["spec"]["volumes"]
            .as_array()
            .cloned()
            .unwrap_or_default();
        volumes.push(json!({ "name": IDENTITY_VOLUME, "secret": { "secretName": self.secret } }));
        volumes.push(json!({ "name": TMP_VOLUME, "emptyDir": {} }));
        annotations.extend(self.marks());
        if let Some([only]) = containers.as_array().map(Vec::as_slice) {
            // For `kubectl logs` and `exec` without a name, unless somebody has said it.
            let key = "kubectl.kubernetes.io/default-container".to_owned();
            let name = only["name"].as_str().unwrap_or_default();
            annotations.entry(key).or_insert_with(|| name.to_owned());
        }
        let change =
            |path: &str, value: Value| json!({ "op": "add", "path": path, "value": value });
        let patch = vec![
            change("/metadata/annotations", json!(annotations)),
            change("/spec/volumes", volumes.into()),
            change("/spec/initContainers", first.into()),
            change("/spec/containers", containers),
        ];
        let mut warnings = probes.warnings;
        warnings.extend(goes_past(pod));
        Ok((patch, warnings))
    }

    /// Returns the annotations that others read: Kuma's tools, and the part that makes the Dataplane.
    fn marks(&self) -> BTreeMap<String, String> {
        BTreeMap::from(
            [
                ("kuma.io/sidecar-injected", "true".to_owned()),
                ("kuma.io/sidecar-uid", USER.to_string()),
                // Also when the namespace says another one later: the token is for this.
                ("kuma.io/mesh", self.mesh.clone()),
                ("kuma.io/transparent-proxying", "enabled".to_owned()),
                (
                    "kuma.io/transparent-proxying-inbound-port",
                    INBOUND.to_string(),
                ),
                (
                    "kuma.io/transparent-proxying-outbound-port",
                    OUTBOUND.to_string(),
                ),
                (SECRET_ANNOTATION, self.secret.clone()),
            ]
            .map(|(key, value)| (key.to_owned(), value)),
        )
    }

    fn proxy(&self, words: &ProxyAnnotations, probes: &[String]) -> Result<Value, String> {
        let common = ProxyContainer {
            image: &self.settings.image,
            zone: &self.settings.proxy_address,
            words,
        };
        let mut who = vec![
            "--name=$(POD_NAME).$(POD_NAMESPACE)".to_owned(),
            format!("--mesh={}", self.mesh),
            format!("--redirect-outbound-port={OUTBOUND}"),
        ];
        who.extend(
            probes
                .iter()
                .map(|probe| format!("--application-probe={probe}")),
        );
        let mounts = [
            mount(IDENTITY_VOLUME, IDENTITY, true),
            mount(TMP_VOLUME, "/tmp", false),
        ];
        let container = common.make(SIDECAR, who, mounts);
        let mut container = serde_json::to_value(container).map_err(|error| error.to_string())?;
        // It starts before the others, and ends after them.
        container["restartPolicy"] = "Always".into();
        Ok(container)
    }

    /// The container that leads the pod's traffic through the proxy, and ends.
    fn redirection(&self, annotations: &StringMap, inbound: bool) -> Result<Value, String> {
        let mut arguments = vec![
            format!("--user={USER}"),
            format!("--redirect-inbound={inbound}"),
            // No port of a pod is a machine's own.
            "--all-inbound-ports".to_owned(),
            format!("--redirect-inbound-port={INBOUND}"),
            format!("--redirect-outbound-port={OUTBOUND}"),
        ];
        let range = self.settings.vip_range.as_ref();
        // A zone takes blanks behind commas, and `torii install` takes none.
        let range = range.map(|range| range.replace(' ', ""));
        arguments.extend(range.map(|range| format!("--vip-range={range}")));
        arguments.extend(spared(annotations)?);
        Ok(json!({
            "name": "kuma-init",
            "image": self.settings.image,
            "command": ["torii", "install", "transparent-proxy"],
            "args": arguments,
            "resources": { "requests": { "cpu": "20m", "memory": "20Mi" }, "limits": { "memory": "64Mi" } },
            "securityContext": {
                "allowPrivilegeEscalation": false,
                "capabilities": { "add": ["NET_ADMIN", "NET_RAW"], "drop": ["ALL"] },
                "readOnlyRootFilesystem": true,
                "runAsGroup": 0,
                "runAsNonRoot": false,
                "runAsUser": 0,
            },
        }))
    }
}
