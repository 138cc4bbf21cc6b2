//! Tells the zone which proxy a service account token stands for, because the pods that Kuma has set up
//! have no other token.
//!
//! The zone connects to a Unix socket, writes the token and closes its side. The answer is
//! `{"Ok": TOKEN}` with a token of Torii, `{"Err": REASON}`, or nothing if a retry may succeed.

use std::io;
use std::path::PathBuf;

use k8s_openapi::api::authentication::v1::{TokenReview, TokenReviewSpec, TokenReviewStatus};
use k8s_openapi::api::core::v1::Secret;
use kube::{Api, Client, ResourceExt as _};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{UnixListener, UnixStream};
use tokio::task::JoinSet;
use torii_auth::DataplaneRole;
use torii_resource::Kind as _;
use torii_resource::kinds::ZoneIngress;

use super::observed::SlimPod;
use super::token::TOKEN_TTL;
use crate::cluster::{ApiError, NamespaceCache, post_params};
use crate::config::KumaFlags;
use crate::control_plane::{ControlPlaneClient, ControlPlaneError};

const MAX_TOKEN_BYTES: u64 = 16 << 10;

/// Exchanges the tokens of pods.
#[derive(Clone)]
pub(crate) struct PodTokenExchange {
    pub(crate) client: Client,
    pub(crate) zone: ControlPlaneClient,
    pub(crate) namespaces: NamespaceCache,
    /// Namespace of the control plane, and so of the zone ingresses and egresses.
    pub(crate) system_namespace: String,
    pub(crate) flags: KumaFlags,
}

#[derive(Debug, thiserror::Error)]
enum ExchangeError {
    #[error("{0}")]
    Rejected(String),
    #[error(transparent)]
    Cluster(#[from] ApiError),
    #[error(transparent)]
    Zone(#[from] ControlPlaneError),
    #[error(transparent)]
    Socket(#[from] io::Error),
}

/// The pod that the API server has issued a token for.
#[derive(Debug, PartialEq, Eq)]
struct BoundPod {
    namespace: String,
    service_account: String,
    name: String,
    uid: String,
}

impl BoundPod {
    /// Unlike Kuma, this accepts no token that is valid for all pods of a service account.
    fn from_review(status: TokenReviewStatus) -> Result<Self, String> {
        let (Some(true), Some(user)) = (status.authenticated, status.user) else {
            return Err("the API server does not accept it".to_owned());
        };
        let extra = |name: &str| {
            let key = format!("authentication.kubernetes.io/{name}");
            user.extra.as_ref()?.get(&key)?.first().cloned()
        };
        let bound = || {
            let account = user
                .username
                .as_ref()?
                .strip_prefix("system:serviceaccount:")?;
            let (namespace, service_account) = account.split_once(':')?;
            Some(Self {
                namespace: namespace.to_owned(),
                service_account: service_account.to_owned(),
                name: extra("pod-name")?,
                uid: extra("pod-uid")?,
            })
        };
        bound().ok_or_else(|| "it is not bound to a pod; mount a projected token".to_owned())
    }

    /// Returns whether `pod` is this one, and runs a proxy that has no token of Torii.
    fn runs_kuma_proxy(&self, pod: &SlimPod) -> bool {
        pod.metadata.uid.as_ref() == Some(&self.uid)
            && pod.spec.service_account_name == self.service_account
            && pod.may_have_proxy()
            && pod.token_secret_name().is_none()
            && !pod.self_registers()
    }
}

impl PodTokenExchange {
    /// Serves the socket. Returns only if that fails.
    pub(crate) async fn serve(self, socket: PathBuf) {
        // The file of an earlier listener prevents a new one.
        let _ = tokio::fs::remove_file(&socket).await;
        let Err(error) = self.accept(UnixListener::bind(&socket)).await;
        tracing::error!(%error, socket = %socket.display(), "failed to serve --kuma-token-socket");
    }

    async fn accept(&self, listener: io::Result<UnixListener>) -> io::Result<!> {
        let listener = listener?;
        let mut requests = JoinSet::new();
        loop {
            let (stream, _) = listener.accept().await?;
            let this = self.clone();
            while requests.try_join_next().is_some() {}
            requests.spawn(async move {
                if let Err(error) = Box::pin(this.answer(stream)).await {
                    tracing::warn!(%error, "failed to review a service account token");
                }
            });
        }
    }

    async fn answer(&self, mut stream: UnixStream) -> Result<(), ExchangeError> {
        let mut token = String::new();
        let mut request = (&mut stream).take(MAX_TOKEN_BYTES);
        request.read_to_string(&mut token).await?;
        let answer = match self.exchange(token).await {
            Ok(token) => Ok(token),
            Err(ExchangeError::Rejected(reason)) => Err(reason),
            Err(error) => return Err(error),
        };
        let answer = serde_json::to_vec(&answer).map_err(io::Error::from)?;
        Ok(stream.write_all(&answer).await?)
    }

    async fn exchange(&self, token: String) -> Result<String, ExchangeError> {
        let review = TokenReview {
            spec: TokenReviewSpec {
                token: token.trim().to_owned(),
                audiences: None,
            },
            ..TokenReview::default()
        };
        let reviews = Api::all(self.client.clone());
        let review = reviews.create(&post_params(), &review).await;
        let status = review.map_err(ApiError::from)?.status.unwrap_or_default();
        let bound = BoundPod::from_review(status).map_err(ExchangeError::Rejected)?;
        let namespace = &bound.namespace;
        let name = &bound.name;
        let pods = Api::<SlimPod>::namespaced(self.client.clone(), namespace);
        let pod = pods.get_opt(name).await.map_err(ApiError::from)?;
        let Some(pod) = pod.filter(|pod| bound.runs_kuma_proxy(pod)) else {
            let reason = format!("pod {namespace}/{name} does not run a proxy of Kuma");
            return Err(ExchangeError::Rejected(reason));
        };
        if let Some(kind) = pod.zone_proxy_kind() {
            let secret = if kind.name == ZoneIngress::DESCRIPTOR.name {
                &self.flags.ingress_token_secret
            } else {
                &self.flags.egress_token_secret
            };
            let usable = if *namespace == self.system_namespace {
                secret.as_ref()
            } else {
                None
            };
            let secret = usable.ok_or_else(|| {
                ExchangeError::Rejected(format!(
                    "there is no token for a {} in namespace {namespace}; set its tokenSecretName in the chart",
                    kind.name
                ))
            })?;
            return self.read_token(secret).await;
        }
        self.namespaces.synced().await;
        let labeled = self.namespaces.get(namespace);
        let mesh = pod.mesh(labeled.as_deref());
        let proxy = format!("{name}.{namespace}");
        let gateway = pod.annotations().get("kuma.io/gateway");
        // The pod controller limits the service of such a pod to its namespace.
        let role = match gateway.map(String::as_str) {
            Some("builtin") => DataplaneRole::BuiltinGateway,
            _ => pod.token_role(),
        };
        let token = self
            .zone
            .proxy_token(mesh, &proxy, namespace, role, TOKEN_TTL);
        Ok(token.await?)
    }

    /// Reads the token of Torii's own ingresses or egresses. Only the global control plane issues one.
    async fn read_token(&self, name: &str) -> Result<String, ExchangeError> {
        let secrets = Api::<Secret>::namespaced(self.client.clone(), &self.system_namespace);
        let secret = secrets.get(name).await.map_err(ApiError::from)?;
        let token = secret
            .data
            .unwrap_or_default()
            .remove("token")
            .unwrap_or_default()
            .0;
        Ok(String::from_utf8_lossy(&token).trim().to_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const REVIEW: &str = r#"{"authenticated": true, "user": {"username": "system:serviceaccount:shop:web", "extra": {
        "authentication.kubernetes.io/pod-name": ["web-1"], "authentication.kubernetes.io/pod-uid": ["7"]}}}"#;
    const POD: &str = r#"{"metadata": {"uid": "7", "annotations": {"kuma.io/sidecar-injected": "true"}},
        "spec": {"serviceAccountName": "web", "containers": [{"args": ["run"]}]}}"#;

    #[test]
    fn token_stands_only_for_the_kuma_proxy_of_its_own_pod() {
        let is_accepted = |review: &str, pod: &str| {
            let bound = BoundPod::from_review(serde_json::from_str(review).unwrap());
            bound.is_ok_and(|bound| bound.runs_kuma_proxy(&serde_json::from_str(pod).unwrap()))
        };
        assert!(is_accepted(REVIEW, POD));
        for (from, to) in [
            ("true", "false"),
            ("system:serviceaccount:", "oidc:"),
            ("shop:web", "shop:other"),
            ("pod-name", "node-name"),
            ("7", "8"),
        ] {
            assert!(!is_accepted(&REVIEW.replace(from, to), POD), "{to}");
        }
        let own_token = format!(
            r#""true", "{}": "torii-proxy-1""#,
            crate::injection::SECRET_ANNOTATION
        );
        for (from, to) in [
            ("sidecar-injected", "mesh"),
            ("run", "--dataplane={}"),
            (r#""true""#, &own_token),
        ] {
            assert!(!is_accepted(REVIEW, &POD.replace(from, to)), "{to}");
        }
    }
}
