//! HTTP handlers of the admission webhooks. Any client in the cluster can reach them, so request
//! bodies are treated as untrusted.

use std::sync::Arc;

use axum::extract::{Request, State};
use axum::http::header::CONNECTION;
use axum::http::{HeaderValue, StatusCode};
use axum::response::{IntoResponse as _, Response};
use axum::routing::post;
use axum::{Json, Router};
use k8s_openapi::api::core::v1::Namespace;
use serde::Deserialize;
use serde_json::{Value, json};
use torii_runtime::{PreauthBodyReader, blocking_pool};

use super::validate::{AdmissionRequest, AdmissionResponse, AdmissionValidator};
use crate::api::{ClusterApi, Collection};
use crate::gateway_instance::NamespaceMeta;
use crate::injection::{InjectionResult, InjectionSettings, inject};

/// Maximum request size in bytes. It fits the old and the new version of a 1.5 MiB object, with
/// JSON overhead.
const MAX_BODY_BYTES: usize = 8 << 20;
/// Requests up to this many bytes are validated inline. That covers the old and the new version of
/// a typical object with its server metadata. A client is waiting, and two thread handoffs would
/// take longer than the validation.
const MAX_INLINE_BYTES: usize = 32 << 10;
/// Maximum number of request bodies read concurrently, 128 MiB in total.
const MAX_CONCURRENT_BODIES: usize = 16;

#[derive(Deserialize)]
struct Review {
    #[serde(default)]
    request: AdmissionRequest,
}

/// Injects sidecars into new pods.
#[derive(Clone, Debug)]
pub(crate) struct Injector {
    /// Client for looking up a pod's namespace.
    pub(crate) api: ClusterApi,
    /// Cluster-wide injection settings.
    pub(crate) settings: InjectionSettings,
}

/// Returns the router for `POST /validate` and, if `injector` is set, `POST /inject`.
pub(crate) fn router(validator: AdmissionValidator, injector: Option<Injector>) -> Router {
    let bodies = PreauthBodyReader::new(MAX_CONCURRENT_BODIES, MAX_BODY_BYTES);
    let validating = Router::new()
        .route("/validate", post(validate))
        .with_state((Arc::new(validator), bodies.clone()));
    let mutating = injector.map(|injector| {
        Router::new()
            .route("/inject", post(inject_sidecar))
            .with_state((Arc::new(injector), bodies))
    });
    validating.merge(mutating.unwrap_or_default())
}

async fn validate(
    State((validator, bodies)): State<(Arc<AdmissionValidator>, PreauthBodyReader)>,
    request: Request,
) -> Response {
    let (head, body) = request.into_parts();
    let (body, permit) = match bodies.read(&head, body).await {
        Ok(read) => read,
        Err(error) => return error.into_response(),
    };
    let size = Some(body.len()).filter(|size| *size > MAX_INLINE_BYTES);
    let task = move || {
        let _permit = permit;
        let review: Review = serde_json::from_slice(&body).ok()?;
        Some(admission_review(&validator.validate(review.request)))
    };
    match blocking_pool::run(size.unwrap_or_default(), task).await {
        Ok(Some(review)) => Json(review).into_response(),
        Ok(None) => StatusCode::BAD_REQUEST.into_response(),
        Err(_) => StatusCode::SERVICE_UNAVAILABLE.into_response(),
    }
}

async fn inject_sidecar(
    State((injector, bodies)): State<(Arc<Injector>, PreauthBodyReader)>,
    request: Request,
) -> Response {
    let (head, body) = request.into_parts();
    let (body, _permit) = match bodies.read(&head, body).await {
        Ok(read) => read,
        Err(error) => return error.into_response(),
    };
    let size = body.len();
    let read = move || serde_json::from_slice::<Review>(&body).ok();
    let admission = match blocking_pool::run(size, read).await {
        Ok(Some(review)) => review.request,
        Ok(None) => return StatusCode::BAD_REQUEST.into_response(),
        Err(_) => return StatusCode::SERVICE_UNAVAILABLE.into_response(),
    };
    let AdmissionRequest {
        uid,
        namespace,
        object,
        ..
    } = admission;
    let collection = Collection::builtin::<Namespace>(None);
    let found: Result<Option<NamespaceMeta>, _> = injector.api.get(&collection, &namespace).await;
    let lookup_ok = found.is_ok();
    let result = match found {
        Ok(found) => inject(&object, found.as_ref(), &injector.settings, &uid),
        Err(error) => InjectionResult::Rejected(format!(
            "failed to get the pod's namespace to determine sidecar injection: {error}. Try again"
        )),
    };
    let mut response = Json(admission_review(&AdmissionResponse::from_injection(
        uid, result,
    )))
    .into_response();
    if !lookup_ok {
        // This pod may be partitioned and no longer the leader. Close the connection so that the
        // next request can reach another pod.
        let close = HeaderValue::from_static("close");
        response.headers_mut().insert(CONNECTION, close);
    }
    response
}

fn admission_review(response: &AdmissionResponse) -> Value {
    json!({
        "apiVersion": "admission.k8s.io/v1",
        "kind": "AdmissionReview",
        "response": response,
    })
}

#[cfg(test)]
mod tests {
    use axum::body::Body;
    use futures::StreamExt as _;
    use futures::stream;
    use torii_resource::Mode;

    use super::*;
    use crate::resource_sync::ClusterOrigin;

    #[tokio::test(start_paused = true)]
    async fn request_bodies_are_limited_in_size_and_concurrency() {
        let validator = AdmissionValidator {
            mode: Mode::Global,
            colocated_zone: None,
            runs_gateways: false,
            origin: ClusterOrigin::default(),
        };
        let state = (
            Arc::new(validator),
            PreauthBodyReader::new(MAX_CONCURRENT_BODIES, MAX_BODY_BYTES),
        );
        let send = |body: Body| {
            let response = validate(State(state.clone()), Request::new(body));
            async { response.await.status() }
        };
        let complete = || Body::from(r#"{"request": {"uid": "1", "operation": "DELETE"}}"#);
        assert_eq!(send(complete()).await, StatusCode::OK);
        assert_eq!(send("{".into()).await, StatusCode::BAD_REQUEST);
        let long = vec![b' '; MAX_BODY_BYTES + 1];
        assert_eq!(send(long.into()).await, StatusCode::BAD_REQUEST);

        let incomplete = || {
            let prefix = stream::iter([Ok::<_, std::io::Error>("{")]);
            Body::from_stream(prefix.chain(stream::pending()))
        };
        let slow: Vec<_> = (0..MAX_CONCURRENT_BODIES)
            .map(|_| tokio::spawn(send(incomplete())))
            .collect();
        tokio::task::yield_now().await;
        assert_eq!(send(complete()).await, StatusCode::SERVICE_UNAVAILABLE);
        for task in slow {
            assert_eq!(task.await.unwrap(), StatusCode::BAD_REQUEST);
        }
        assert_eq!(send(complete()).await, StatusCode::OK);
    }
}
