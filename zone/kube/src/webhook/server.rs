//! The port that the API server asks. Everybody in the cluster can: what is asked is read as that of a stranger.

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

/// Longest question: an object of 1.5 MiB as it was and as it shall be, and what JSON makes of it.
const LONGEST: usize = 8 << 20;
/// Questions up to this length are judged where they arrive: an object as people write it, before and after, with what the API server notes of it.
/// Somebody waits for the answer, and two changes of threads take longer than that.
const SHORT: usize = 32 << 10;
/// Questions that are read at a time: 128 MiB of them.
const AT_A_TIME: usize = 16;

#[derive(Deserialize)]
struct Review {
    #[serde(default)]
    request: AdmissionRequest,
}

/// Injector of proxies into new pods.
#[derive(Clone, Debug)]
pub(crate) struct Injector {
    /// Knows the pods' namespaces.
    pub(crate) api: ClusterApi,
    /// Settings that are the same for all of them.
    pub(crate) settings: InjectionSettings,
}

/// `POST /validate`, and `POST /inject` where proxies run.
pub(crate) fn router(judge: AdmissionValidator, injector: Option<Injector>) -> Router {
    let bodies = PreauthBodyReader::new(AT_A_TIME, LONGEST);
    let judged = Router::new()
        .route("/validate", post(validate))
        .with_state((Arc::new(judge), bodies.clone()));
    let injected = injector.map(|injector| {
        Router::new()
            .route("/inject", post(add_proxy))
            .with_state((Arc::new(injector), bodies))
    });
    judged.merge(injected.unwrap_or_default())
}

async fn validate(
    State((judge, bodies)): State<(Arc<AdmissionValidator>, PreauthBodyReader)>,
    request: Request,
) -> Response {
    let (head, body) = request.into_parts();
    let (body, place) = match bodies.read(&head, body).await {
        Ok(read) => read,
        Err(unread) => return unread.into_response(),
    };
    let size = Some(body.len()).filter(|size| *size > SHORT);
    let judged = move || {
        let _kept = place;
        let review: Review = serde_json::from_slice(&body).ok()?;
        Some(answer(&judge.judge(review.request)))
    };
    match blocking_pool::run(size.unwrap_or_default(), judged).await {
        Ok(Some(review)) => Json(review).into_response(),
        Ok(None) => StatusCode::BAD_REQUEST.into_response(),
        Err(_) => StatusCode::SERVICE_UNAVAILABLE.into_response(),
    }
}

async fn add_proxy(
    State((injector, bodies)): State<(Arc<Injector>, PreauthBodyReader)>,
    request: Request,
) -> Response {
    let (head, body) = request.into_parts();
    let (body, _place) = match bodies.read(&head, body).await {
        Ok(read) => read,
        Err(unread) => return unread.into_response(),
    };
    let size = body.len();
    let read = move || serde_json::from_slice::<Review>(&body).ok();
    let question = match blocking_pool::run(size, read).await {
        Ok(Some(review)) => review.request,
        Ok(None) => return StatusCode::BAD_REQUEST.into_response(),
        Err(_) => return StatusCode::SERVICE_UNAVAILABLE.into_response(),
    };
    let AdmissionRequest {
        uid,
        namespace,
        object,
        ..
    } = question;
    let collection = Collection::of::<Namespace>(None);
    let found: Result<Option<NamespaceMeta>, _> = injector.api.get(&collection, &namespace).await;
    let is_known = found.is_ok();
    let injected = match found {
        Ok(found) => inject(&object, found.as_ref(), &injector.settings, &uid),
        Err(error) => InjectionResult::Refused(format!(
            "whether the pod is to have a proxy cannot be told, for its namespace is not known: {error}; try again"
        )),
    };
    let mut response = Json(answer(&AdmissionResponse::injected(uid, injected))).into_response();
    if !is_known {
        // This pod may be cut off, and another one lead: the next question is to find that one.
        let close = HeaderValue::from_static("close");
        response.headers_mut().insert(CONNECTION, close);
    }
    response
}

fn answer(response: &AdmissionResponse) -> Value {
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
    async fn half_sent_questions_are_few_and_short() {
        let judge = AdmissionValidator {
            mode: Mode::Global,
            beside: None,
            gateways: false,
            home: ClusterOrigin::default(),
        };
        let state = (Arc::new(judge), PreauthBodyReader::new(AT_A_TIME, LONGEST));
        let ask = |body: Body| {
            let asked = validate(State(state.clone()), Request::new(body));
            async { asked.await.status() }
        };
        let whole = || Body::from(r#"{"request": {"uid": "1", "operation": "DELETE"}}"#);
        assert_eq!(ask(whole()).await, StatusCode::OK);
        assert_eq!(ask("{".into()).await, StatusCode::BAD_REQUEST);
        let long = vec![b' '; LONGEST + 1];
        assert_eq!(ask(long.into()).await, StatusCode::BAD_REQUEST);

        let half = || {
            let begun = stream::iter([Ok::<_, std::io::Error>("{")]);
            Body::from_stream(begun.chain(stream::pending()))
        };
        let slow: Vec<_> = (0..AT_A_TIME).map(|_| tokio::spawn(ask(half()))).collect();
        tokio::task::yield_now().await;
        assert_eq!(ask(whole()).await, StatusCode::SERVICE_UNAVAILABLE);
        for one in slow {
            assert_eq!(one.await.unwrap(), StatusCode::BAD_REQUEST);
        }
        assert_eq!(ask(whole()).await, StatusCode::OK);
    }
}
