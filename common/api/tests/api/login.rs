//! The login of CI jobs. `make test-console` tests the logins of people, with a real provider.

use axum::routing::get;
use axum::{Json, Router};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use openidconnect::PrivateSigningKey as _;
use openidconnect::core::{CoreJwsSigningAlgorithm, CoreRsaPrivateSigningKey};
use serde_json::json;
use tokio::net::TcpListener;
use torii_api::{OidcProviders, Routes};

use crate::fixture::{Fixture, request};

/// The issuer of a CI platform.
struct Issuer {
    url: String,
    key: CoreRsaPrivateSigningKey,
}

impl Issuer {
    async fn start() -> Self {
        let pem = std::str::from_utf8(torii_testing::OTHER_RSA_KEY).unwrap();
        let key = CoreRsaPrivateSigningKey::from_pem(pem, None).unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        // One document serves for both the discovery and the keys.
        let document =
            Json(json!({"issuer": url, "jwks_uri": url, "keys": [key.as_verification_key()]}));
        let router = Router::new().fallback(get(move || std::future::ready(document.clone())));
        tokio::spawn(axum::serve(listener, router).into_future());
        Self { url, key }
    }

    fn id_token(&self, job: &str) -> String {
        let now = jiff::Timestamp::now().as_second();
        let claims = json!({"iss": self.url, "aud": "torii", "sub": "shop", "jti": job, "iat": now, "exp": now + 600});
        let message = [json!({"alg": "RS256"}), claims]
            .map(|part| URL_SAFE_NO_PAD.encode(part.to_string()))
            .join(".");
        let algorithm = CoreJwsSigningAlgorithm::RsaSsaPkcs1V15Sha256;
        let signature = self.key.sign(&algorithm, message.as_bytes()).unwrap();
        format!("{message}.{}", URL_SAFE_NO_PAD.encode(signature))
    }

    async fn control_plane(&self) -> Fixture {
        let provider = json!({"name": "ci", "issuer": self.url, "audience": "torii", "requiredClaims": {"sub": ["shop"]}});
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, json!({"providers": [provider]}).to_string()).unwrap();
        let providers = OidcProviders::load(Some(file.path())).unwrap();
        let mut fixture = Fixture::global().await;
        fixture.api = fixture.api.clone().with_oidc_providers(providers);
        fixture.with_routes(Routes::new())
    }
}

#[tokio::test]
async fn replayed_id_token_gets_same_login_and_none_after_logout() {
    let issuer = Issuer::start().await;
    let fixture = issuer.control_plane().await;
    let log_in = async |id_token: &str, status: u16| {
        let body = json!({"grant": {"idToken": id_token}}).to_string();
        let anonymous = request(
            "POST",
            "/torii/login",
            Some(&body),
            &[("authorization", "")],
        );
        let response = fixture.send(anonymous).await;
        assert_eq!(response.status, status, "{}", response.text());
        format!(
            "Bearer {}",
            response.json()["token"].as_str().unwrap_or_default()
        )
    };
    let call = async |method: &str, path: &str, token: &str| {
        let request = request(method, path, None, &[("authorization", token)]);
        fixture.send(request).await.status
    };
    let id_token = issuer.id_token("1");
    let first = log_in(&id_token, 200).await;
    let retried = log_in(&id_token, 200).await;
    let other_job = log_in(&issuer.id_token("2"), 200).await;
    let recorded = fixture.get("/torii/tokens").await.json();
    assert_eq!(
        recorded["tokens"].as_array().unwrap().len(),
        2,
        "{recorded}"
    );

    assert_eq!(call("POST", "/torii/logout", &retried).await, 200);
    assert_eq!(call("GET", "/who-am-i", &first).await, 401);
    assert_eq!(call("GET", "/who-am-i", &other_job).await, 200);
    log_in(&id_token, 403).await;
}

#[tokio::test]
async fn operations_that_document_no_token_are_public_only_with_provider() {
    let with_provider = Issuer::start().await.control_plane().await;
    let without = Fixture::global().await;
    let document = without.get("/torii/openapi.json").await.json();
    let paths = document["paths"].as_object().unwrap().iter();
    let public: Vec<_> = paths
        .filter(|(_, path)| path["post"]["security"] == json!([{}]))
        .collect();
    assert_eq!(public.len(), 3);
    for (path, item) in public {
        let anonymous = || request("POST", path, Some("{}"), &[("authorization", "")]);
        for (response, status) in [
            (with_provider.send(anonymous()).await, 400),
            (without.send(anonymous()).await, 401),
            (without.call("POST", path, Some("{}")).await, 404),
        ] {
            assert_eq!(response.status, status, "{path}");
            let media_type = response.header("content-type").unwrap().split(';').next();
            let content = &item["post"]["responses"][status.to_string()]["content"];
            // The description of 400 is a reference.
            assert!(
                status == 400 || content[media_type.unwrap()].is_object(),
                "{path} {status}"
            );
        }
    }
}
