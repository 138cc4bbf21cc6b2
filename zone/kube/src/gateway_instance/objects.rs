//! Builds the Deployment, Service and token of a gateway workload.

use jiff::Timestamp;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::{Service, ServicePort};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

use super::deployment::DeploymentInput;
use super::observed::ObservedInstance;
use super::service::build_service;
use super::settings::GatewaySettings;
use super::template::TemplateMeta;
use super::token::TokenAnnotation;
use super::workload::GatewayWorkload;
use crate::cluster::{FIELD_MANAGER, MANAGED_BY_LABEL};
use crate::proxy::ProxyAnnotations;

/// The desired objects of a [`GatewayWorkload`].
#[derive(Clone, Debug)]
pub(crate) struct WorkloadObjects<K = Deployment> {
    pub(crate) service: Service,
    /// What runs the pods: a Deployment, or the DaemonSet of a Gateway.
    pub(crate) deployment: K,
    /// Claims of a new token that must be issued before the Deployment is applied.
    pub(crate) token: Option<TokenAnnotation>,
}

impl GatewayWorkload {
    /// Builds the objects for proxies in `mesh` that listen on `ports`.
    pub(crate) fn objects(
        &self,
        mesh: &str,
        ports: Vec<ServicePort>,
        proxy_annotations: &ProxyAnnotations,
        settings: &GatewaySettings,
        observed: &ObservedInstance,
        now: Timestamp,
    ) -> WorkloadObjects {
        let pairs = self
            .tags
            .iter()
            .map(|(tag, value)| format!("{tag}={value}"));
        // Spaces separate the fields of the annotation.
        let pairs = pairs.collect::<Vec<_>>().join(",").replace(' ', "%20");
        let (token, is_new) =
            TokenAnnotation::desired(mesh, &pairs, &settings.ca_digest, observed, now);
        let input = DeploymentInput {
            workload: self,
            mesh,
            proxy_annotations,
            settings,
            token: &token,
            observed: observed.deployment.as_ref(),
        };
        WorkloadObjects {
            deployment: input.build(),
            service: build_service(self, ports, observed),
            token: is_new.then_some(token),
        }
    }

    /// Returns the metadata of an owned object, with `additional` labels and annotations.
    pub(crate) fn object_meta(&self, name: String, additional: TemplateMeta) -> ObjectMeta {
        let mut metadata = self.metadata.clone();
        metadata.annotations.extend(additional.annotations);
        metadata.labels.extend(additional.labels);
        metadata
            .labels
            .insert(MANAGED_BY_LABEL.to_owned(), FIELD_MANAGER.to_owned());
        ObjectMeta {
            name: Some(name),
            namespace: Some(self.namespace.clone()),
            labels: Some(metadata.labels),
            annotations: Some(metadata.annotations).filter(|all| !all.is_empty()),
            owner_references: Some(vec![self.owner.clone()]),
            ..ObjectMeta::default()
        }
    }
}
