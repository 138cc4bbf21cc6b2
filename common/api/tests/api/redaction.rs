//! Inline private keys are masked on every read path for callers who may not read Secrets.

use http_body_util::BodyExt as _;

use crate::fixture::{Fixture, TestResponse, reader_token, request};

const PATH: &str = "/meshes/default/meshgateways/edge";
const KEY: &str = "bm90IGEga2V5";

fn gateway() -> String {
    let block = |label: &str, text: &str| {
        format!("-----BEGIN {label}-----\\n{text}\\n-----END {label}-----\\n")
    };
    let pem = block("CERTIFICATE", "bm90IG9uZQ==") + &block("PRIVATE KEY", KEY);
    format!(
        r#"{{"type":"MeshGateway","mesh":"default","name":"edge","selectors":[{{"match":{{"kuma.io/service":"edge"}}}}],
        "conf":{{"listeners":[{{"port":8443,"protocol":"HTTPS","hostname":"a.test",
        "tls":{{"mode":"TERMINATE","certificates":[{{"inlineString":"{pem}"}}]}}}}]}}}}"#
    )
}

async fn as_reader(fixture: &Fixture, path: &str) -> TestResponse {
    let bearer = format!("Bearer {}", reader_token());
    fixture
        .send(request("GET", path, None, &[("authorization", &bearer)]))
        .await
}

#[tokio::test]
async fn private_key_is_masked_for_reader_but_not_admin_on_every_path() {
    let fixture = Fixture::global().await;
    let before = fixture.revision();
    let written = fixture.put(PATH, &gateway()).await;
    assert_eq!(written.status, 201, "{}", written.text());
    let warning = &written.json()["warnings"][0];
    let warning = warning.as_str().unwrap();
    assert!(
        warning.starts_with("conf.listeners[0].tls.certificates[0].inlineString: "),
        "{warning}"
    );
    let stored = fixture.revision();
    fixture.delete(PATH).await;
    let paths = [
        format!("{PATH}?revision={stored}"),
        format!("{PATH}?revision={stored}&format=k8s"),
        format!("/meshes/default/meshgateways?revision={stored}"),
        format!("/meshgateways?revision={stored}"),
    ];
    for path in paths {
        let unmasked = fixture.get(&path).await;
        assert!(unmasked.text().contains(KEY), "{path}: {}", unmasked.text());
        let masked = as_reader(&fixture, &path).await;
        assert_eq!(masked.status, 200, "{path}: {}", masked.text());
        assert!(!masked.text().contains(KEY), "{path}: {}", masked.text());
        assert!(
            masked.text().contains("<masked>"),
            "{path}: {}",
            masked.text()
        );
    }

    // The admin's event is cached for other watchers and must not be served to the reader.
    let watch_path = format!("/torii/watch?after={before}");
    let bearer = format!("Bearer {}", reader_token());
    for (headers, unmasked) in [
        (vec![], true),
        (vec![("authorization", bearer.as_str())], false),
        (vec![], true),
    ] {
        let mut body = fixture
            .stream(request("GET", &watch_path, None, &headers))
            .await;
        let line = body.frame().await.unwrap().unwrap().into_data().unwrap();
        let line = String::from_utf8(line.to_vec()).unwrap();
        assert_eq!(line.contains(KEY), unmasked, "{line}");
    }
}

#[tokio::test]
async fn writing_back_masked_document_is_rejected() {
    let fixture = Fixture::global().await;
    fixture.put(PATH, &gateway()).await;
    let before = fixture.revision();
    let masked = as_reader(&fixture, PATH).await;
    for (method, path) in [("PUT", PATH), ("PUT", "/torii/resources")] {
        let response = fixture.call(method, path, Some(masked.text())).await;
        assert_eq!(response.status, 400, "{path}: {}", response.text());
        let fields = response.fields();
        let expected = "conf.listeners[0].tls.certificates[0].inlineString";
        assert!(fields.iter().any(|field| field == expected), "{fields:?}");
    }
    assert_eq!(fixture.revision(), before);
}
