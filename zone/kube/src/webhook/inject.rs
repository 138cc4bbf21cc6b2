//! Decides on new pods, using their namespace from the cache or from the API server.

use std::time::Duration;

use axum::http::StatusCode;
use k8s_openapi::api::core::v1::Namespace;
use kube::Api;
use kube::core::admission::{AdmissionRequest, AdmissionResponse};
use kube::core::response::reason;
use kube::core::{DynamicObject, Status};
use kube::runtime::reflector::{ObjectRef, Store};

use crate::injection::{InjectionResult, InjectionSettings, inject};

/// Timeout for getting a namespace. It is half of the webhook's timeout, so that the user sees the
/// cause.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(5);

/// Injects sidecars into new pods.
#[derive(Clone, Debug)]
pub(crate) struct Injector {
    /// Cached namespaces. The cache may be behind or still empty.
    pub(crate) namespaces: Store<Namespace>,
    /// Client for the namespaces that the cache cannot decide on.
    pub(crate) api: Api<Namespace>,
    /// Cluster-wide injection settings.
    pub(crate) settings: InjectionSettings,
}

impl Injector {
    /// Returns the response if the cached namespace gives the pod a sidecar, and otherwise `None`.
    ///
    /// The API server sends only pods that it found to be opted in. Any other result can therefore
    /// mean that the namespace was created or labeled after the last update of the cache.
    pub(super) fn admit_from_cache(
        &self,
        request: &AdmissionRequest<DynamicObject>,
    ) -> Option<AdmissionResponse> {
        let name = request.namespace.as_deref()?;
        let namespace = self.namespaces.get(&ObjectRef::new(name))?;
        let response = self.admit(request, Some(&namespace)).ok()?;
        response.patch.is_some().then_some(response)
    }

    /// Gets a namespace from the API server.
    ///
    /// # Errors
    /// Returns the status with which to deny the pod.
    pub(super) async fn get_namespace(&self, name: &str) -> Result<Option<Namespace>, Box<Status>> {
        // The name comes from an unauthenticated client and becomes part of a URL.
        let is_allowed = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
        if !(1..=63).contains(&name.len()) || !name.chars().all(is_allowed) {
            let status = Status::failure("invalid namespace name", reason::BAD_REQUEST);
            return Err(status.with_code(400).boxed());
        }
        let cause = match tokio::time::timeout(LOOKUP_TIMEOUT, self.api.get_opt(name)).await {
            Ok(Ok(namespace)) => return Ok(namespace),
            Ok(Err(error)) => error.to_string(),
            Err(_) => "the request timed out".to_owned(),
        };
        tracing::warn!(
            namespace = name,
            cause,
            "failed to get namespace; denying pod"
        );
        let message = format!(
            "failed to get namespace {name} to determine sidecar injection: {cause}. Try again"
        );
        let status = Status::failure(&message, reason::SERVICE_UNAVAILABLE);
        Err(status.with_code(503).boxed())
    }

    /// Returns the response for a pod in this namespace.
    ///
    /// # Errors
    /// Returns the HTTP status for a request without a pod.
    pub(super) fn admit(
        &self,
        request: &AdmissionRequest<DynamicObject>,
        namespace: Option<&Namespace>,
    ) -> Result<AdmissionResponse, StatusCode> {
        let pod = request.object.as_ref().ok_or(StatusCode::BAD_REQUEST)?;
        let mut response = AdmissionResponse::from(request);
        match inject(pod, namespace, &self.settings, &request.uid) {
            InjectionResult::Skipped(warning) => response.warnings = warning.map(|text| vec![text]),
            InjectionResult::Patched(patch, warnings) => {
                response.warnings = Some(warnings).filter(|warnings| !warnings.is_empty());
                let patched = response.with_patch(patch);
                response = patched.map_err(|_| StatusCode::INTERNAL_SERVER_ERROR)?;
            }
            InjectionResult::Rejected(message) => {
                response.allowed = false;
                response.result = Status::failure(&message, reason::INVALID).with_code(422);
            }
        }
        Ok(response)
    }
}
