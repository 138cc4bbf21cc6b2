//! Cluster-wide settings of the containers that run the data plane image.

use clap::Args;
use k8s_openapi::api::core::v1::{LocalObjectReference, ResourceRequirements};

/// Image and resources of gateways, sidecars and their init containers.
#[derive(Args, Clone, Debug, PartialEq)]
pub(crate) struct ProxySettings {
    /// Container image for proxies, with torii and Envoy
    #[arg(long = "proxy-image", env = "TORII_KUBE_PROXY_IMAGE", value_name = "IMAGE", default_value = concat!("torii-dp:", env!("CARGO_PKG_VERSION")))]
    pub(crate) image: String,
    /// Pull policy of the proxy image
    #[arg(
        long = "proxy-image-pull-policy",
        env = "TORII_KUBE_PROXY_IMAGE_PULL_POLICY",
        value_name = "POLICY",
        value_parser = ["Always", "IfNotPresent", "Never"],
        default_value = "IfNotPresent"
    )]
    pub(crate) pull_policy: String,
    /// Image pull Secret for pods with a proxy (repeatable). It must exist in each pod's namespace
    #[arg(
        long = "proxy-image-pull-secret",
        env = "TORII_KUBE_PROXY_IMAGE_PULL_SECRET",
        value_name = "NAME",
        value_delimiter = ','
    )]
    pull_secrets: Vec<String>,
    /// Requests and limits of sidecars, and of gateways that set none. A limit of 0 means no limit
    #[arg(
        long = "proxy-resources",
        env = "TORII_KUBE_PROXY_RESOURCES",
        value_name = "JSON",
        value_parser = parse_resources,
        // There is no CPU limit, because throttling a proxy delays all of its requests.
        default_value = r#"{"requests":{"cpu":"50m","memory":"64Mi"},"limits":{"memory":"512Mi"}}"#
    )]
    pub(crate) resources: ResourceRequirements,
    /// Requests and limits of the injected init container. A limit of 0 means no limit
    #[arg(
        long,
        env = "TORII_KUBE_INIT_RESOURCES",
        value_name = "JSON",
        value_parser = parse_resources,
        default_value = r#"{"requests":{"cpu":"20m","memory":"20Mi"},"limits":{"memory":"64Mi"}}"#
    )]
    pub(crate) init_resources: ResourceRequirements,
}

impl ProxySettings {
    /// Appends the pull Secrets that a pod does not have yet.
    pub(crate) fn add_pull_secrets(&self, secrets: &mut Vec<LocalObjectReference>) {
        for name in &self.pull_secrets {
            let secret = LocalObjectReference { name: name.clone() };
            if !secrets.contains(&secret) {
                secrets.push(secret);
            }
        }
    }

    #[cfg(test)]
    pub(crate) fn from_flags(flags: &[&str]) -> Self {
        let command = Self::augment_args(clap::Command::new("run").no_binary_name(true));
        clap::FromArgMatches::from_arg_matches(&command.try_get_matches_from(flags).unwrap())
            .unwrap()
    }
}

/// Parses a container's `resources`. Drops limits of 0, which mean no limit in Kuma's chart and
/// which the API server would reject as lower than the request.
fn parse_resources(text: &str) -> Result<ResourceRequirements, serde_json::Error> {
    let mut resources: ResourceRequirements = serde_json::from_str(text)?;
    if let Some(limits) = &mut resources.limits {
        limits.retain(|_, quantity| quantity.0 != "0");
    }
    Ok(resources)
}
