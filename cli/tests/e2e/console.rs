//! Security of the web console. `make test-console` tests its pages in a browser.

use http::StatusCode;
use reqwest::{Client, RequestBuilder, Response};
use torii_local::{LocalDeployment, LocalOptions};
use torii_resource::http_path::encode_segment;

use crate::{DEADLINE, without_envoy};

const ROUTE: &str = "?kind=MeshGatewayRoute&mesh=default&name=edge-gateway-route";

/// A client that behaves like a browser.
struct Browser {
    client: Client,
    origin: String,
    cookie: String,
    csrf: String,
}

impl Browser {
    fn new(address: std::net::Ipv4Addr) -> Self {
        let client = Client::builder().no_proxy().timeout(DEADLINE);
        let client = client.redirect(reqwest::redirect::Policy::none());
        // The plaintext port needs no roots, and the host may have none.
        Self {
            client: client.tls_certs_only([]).build().unwrap(),
            origin: format!("http://{address}:5681"),
            cookie: String::new(),
            csrf: String::new(),
        }
    }

    /// Logs in to the first global node with a new token.
    async fn logged_in(deployment: &LocalDeployment, name: &str, group: &str) -> Self {
        let generate = ["generate", "user-token", "--name", name, "--group", group];
        let token = deployment.torii(&generate, "").await.unwrap();
        let mut browser = Self::new(deployment.layout().node_address(0));
        browser.log_in(("token", token.trim())).await;
        assert!(!browser.cookie.contains(token.trim()));
        browser
    }

    async fn log_in(&mut self, credential: (&str, &str)) {
        let response = self.post("/gui/login", &[credential]).send().await.unwrap();
        assert_eq!(response.status(), StatusCode::OK);
        let cookie = response.headers()["set-cookie"].to_str().unwrap();
        for attribute in ["HttpOnly", "Secure", "SameSite=Strict"] {
            assert!(cookie.contains(attribute), "{attribute}");
        }
        cookie
            .split(';')
            .next()
            .unwrap()
            .clone_into(&mut self.cookie);
        let page = response.text().await.unwrap();
        let (_, rest) = page.split_once("data-csrf=\"").unwrap();
        rest.split('"').next().unwrap().clone_into(&mut self.csrf);
    }

    /// Requests a page as the console's script does.
    fn get(&self, path: &str) -> RequestBuilder {
        self.navigate(path).header("x-csrf-token", &self.csrf)
    }

    /// Requests a page with only the cookie.
    fn navigate(&self, path: &str) -> RequestBuilder {
        self.client
            .get(format!("{}{path}", self.origin))
            .header("cookie", &self.cookie)
    }

    fn events(&self, path: &str) -> RequestBuilder {
        self.get(path).header("accept", "text/event-stream")
    }

    fn post(&self, path: &str, fields: &[(&str, &str)]) -> RequestBuilder {
        let fields = fields
            .iter()
            .copied()
            .chain([("csrf", &*self.csrf)])
            .map(|(name, value)| format!("{name}={}", encode_segment(value)));
        let request = self.client.post(format!("{}{path}", self.origin));
        request
            .header("cookie", &self.cookie)
            .header("content-type", "application/x-www-form-urlencoded")
            .body(fields.collect::<Vec<_>>().join("&"))
    }

    async fn page(&self, path: &str) -> String {
        let response = self.get(path).send().await.unwrap();
        let policy = response.headers()["content-security-policy"]
            .to_str()
            .unwrap();
        assert!(policy.starts_with("default-src 'none'") && !policy.contains("unsafe"));
        let status = response.status();
        let text = response.text().await.unwrap();
        assert_eq!(status, StatusCode::OK, "{path}: {text}");
        text
    }
}

async fn status(request: RequestBuilder) -> StatusCode {
    request.send().await.unwrap().status()
}

async fn start() -> LocalDeployment {
    let deployment = LocalDeployment::start(LocalOptions {
        global_arguments: vec!["--http".to_owned()],
        zone_arguments: vec!["--http".to_owned()],
        ..without_envoy().nodes(1).zones(&["east"])
    })
    .await
    .unwrap();
    let resources = [torii_local::kuma::gateway(), torii_local::kuma::route()];
    deployment.apply(&resources.join("---\n")).await.unwrap();
    deployment
}

async fn revision(deployment: &LocalDeployment) -> u64 {
    deployment.status().await.unwrap().revision
}

/// Reads an event stream until it has sent `text`.
async fn read_until(stream: &mut Response, text: &str) {
    let mut received = Vec::new();
    while !String::from_utf8_lossy(&received).contains(text) {
        received.extend(stream.chunk().await.unwrap().expect(text));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn pages_and_streams_need_session_and_link_works_once() {
    let deployment = start().await;
    // The source lists the pages, so that a new one cannot be left out.
    let source = include_str!("../../../common/console/src/pages.rs");
    let paths: Vec<_> = source
        .split('"')
        .filter(|text| text.starts_with("/gui"))
        .collect();
    assert!(paths.len() > 10);
    let layout = deployment.layout();
    let console = ["console", "--no-browser"];
    for (address, link) in [
        (layout.node_address(0), deployment.torii(&console, "").await),
        (
            layout.zone_address(0),
            deployment.torii_in("east", &console, "").await,
        ),
    ] {
        let mut browser = Browser::new(address);
        for cookie in ["", "torii-global=guess; torii-zone-east=guess"] {
            cookie.clone_into(&mut browser.cookie);
            for path in &paths {
                let response = browser.get(path).send().await.unwrap();
                assert!(
                    response.headers()["location"]
                        .to_str()
                        .unwrap()
                        .starts_with("/gui/login")
                );
                assert_eq!(response.text().await.unwrap(), "", "{path}");
                assert_eq!(
                    status(browser.events(path)).await,
                    StatusCode::UNAUTHORIZED,
                    "{path}"
                );
                assert_eq!(
                    status(browser.post(path, &[])).await,
                    StatusCode::UNAUTHORIZED,
                    "{path}"
                );
            }
        }
        assert_eq!(
            status(browser.post("/gui/links", &[])).await,
            StatusCode::UNAUTHORIZED
        );
        let guess = browser.post("/gui/login", &[("token", "guess")]);
        assert_eq!(status(guess).await, StatusCode::UNAUTHORIZED);

        let link = link.unwrap();
        let code = ("code", link.trim().split_once('#').unwrap().1);
        browser.log_in(code).await;
        assert_eq!(
            status(browser.post("/gui/login", &[code])).await,
            StatusCode::UNAUTHORIZED
        );
        // Other ports of the host receive the cookie, so it must reveal nothing by itself.
        let loader = browser.navigate("/gui").send().await.unwrap();
        let loader = loader.text().await.unwrap();
        assert!(!loader.contains(&browser.csrf) && !loader.contains("admin"));
        for path in &paths {
            let response = browser.navigate(path).send().await.unwrap();
            assert_eq!(response.text().await.unwrap(), loader, "{path}");
            let events = browser.navigate(path).header("accept", "text/event-stream");
            assert_eq!(status(events).await, StatusCode::UNAUTHORIZED, "{path}");
            let guess = browser.navigate(path).header("x-csrf-token", "guess");
            assert_eq!(status(guess).await, StatusCode::SEE_OTHER, "{path}");
        }
        // A session is valid neither for the REST API nor for new links.
        assert_eq!(
            status(browser.get("/meshes")).await,
            StatusCode::UNAUTHORIZED
        );
        assert_eq!(
            status(browser.post("/gui/links", &[])).await,
            StatusCode::UNAUTHORIZED
        );
        assert_eq!(
            status(browser.post("/gui/logout", &[])).await,
            StatusCode::SEE_OTHER
        );
        assert_eq!(
            status(browser.events("/gui")).await,
            StatusCode::UNAUTHORIZED
        );
    }
    deployment.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn writes_need_admin_csrf_token_and_same_origin() {
    let deployment = start().await;
    let client = deployment.client().unwrap();
    let changed = client
        .apply(
            torii_local::kuma::route_with_header("x-change", "one"),
            |_, _| String::new(),
        )
        .await
        .unwrap()
        .revision;
    let reader = Browser::logged_in(&deployment, "jo", "readers").await;
    let mut admin = Browser::logged_in(&deployment, "kim", "mesh-system:admin").await;
    let text = torii_local::kuma::route_with_header("x-change", "two");
    let fields = [("text", &*text), ("etag", "*"), ("action", "apply")];
    let writes = [
        format!("/gui/undo?number={changed}"),
        format!("/gui/edit{ROUTE}"),
        format!("/gui/resource/delete{ROUTE}"),
    ];
    for path in &writes {
        assert_eq!(
            status(reader.post(path, &fields)).await,
            StatusCode::FORBIDDEN,
            "{path}"
        );
        for (name, value) in [
            ("sec-fetch-site", "cross-site"),
            ("sec-fetch-site", "same-site"),
            ("origin", "https://example.com"),
            ("origin", "null"),
        ] {
            for request in [
                admin.post(path, &fields),
                admin.events("/gui"),
                admin.post("/gui/login", &[]),
            ] {
                assert_eq!(
                    status(request.header(name, value)).await,
                    StatusCode::FORBIDDEN,
                    "{path} {value}"
                );
            }
        }
        for wrong in [String::new(), reader.csrf.clone()] {
            let right = std::mem::replace(&mut admin.csrf, wrong);
            assert_eq!(
                status(admin.post(path, &fields)).await,
                StatusCode::FORBIDDEN,
                "{path}"
            );
            admin.csrf = right;
        }
    }
    assert!(
        reader
            .page(&format!("/gui/resource{ROUTE}"))
            .await
            .contains(": one")
    );
    // The same requests succeed when nothing is wrong with them.
    for path in &writes {
        assert_eq!(
            status(admin.post(path, &fields)).await,
            StatusCode::SEE_OTHER,
            "{path}"
        );
    }
    let audit = deployment
        .torii(&["audit", "-o", "json"], "")
        .await
        .unwrap();
    assert_eq!(
        audit.matches("\"user kim\"").count(),
        writes.len(),
        "{audit}"
    );
    deployment.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn admin_sees_no_secret_and_markup_as_text() {
    // `hunter2!!` in base64.
    const SECRET: &str = "aHVudGVyMiEh";
    const MARKUP: &str = "<script>alert(1)</script>";
    let deployment = start().await;
    let admin = Browser::logged_in(&deployment, MARKUP, "mesh-system:admin").await;
    let resources = format!(
        "{{type: Secret, mesh: default, name: key, data: {SECRET}}}\n---\n{}",
        torii_local::kuma::route_with_header("x-note", MARKUP)
    );
    deployment.apply(&resources).await.unwrap();
    let get = [
        "get",
        "globalsecret",
        "user-token-signing-key-1",
        "-o",
        "json",
    ];
    let signing_key: serde_json::Value =
        serde_json::from_str(&deployment.torii(&get, "").await.unwrap()).unwrap();
    let signing_key = &signing_key["data"].as_str().unwrap()[100..140];

    let secret = "?kind=Secret&mesh=default&name=key";
    let mut paths = vec![
        format!("/gui/resource{secret}"),
        format!("/gui/resource{secret}&view=kubernetes"),
        format!("/gui/resource/delete{secret}"),
        format!("/gui/edit{secret}"),
        format!("/gui/resource{ROUTE}"),
        format!("/gui/edit{ROUTE}"),
        format!("/gui/zone?name={}", encode_segment(MARKUP)),
        format!("/gui/resources?kind=Secret&q={}", encode_segment(MARKUP)),
        "/gui/resources?kind=GlobalSecret".to_owned(),
        "/gui/resource?kind=GlobalSecret&name=user-token-signing-key-1".to_owned(),
        "/gui/history?by=all".to_owned(),
    ];
    for number in 1..=revision(&deployment).await {
        paths.extend(["revision", "undo"].map(|page| format!("/gui/{page}?number={number}")));
    }
    for path in paths {
        let page = admin.get(&path).send().await.unwrap().text().await.unwrap();
        for hidden in [SECRET, signing_key, MARKUP] {
            assert!(!page.contains(hidden), "{path}: {page}");
        }
    }
    assert!(
        admin
            .page(&format!("/gui/resource{secret}"))
            .await
            .contains("&lt;masked&gt;")
    );
    let route = admin.page(&format!("/gui/resource{ROUTE}")).await;
    // The header value, and the user name as text and as a tooltip.
    assert_eq!(route.matches("&lt;script&gt;").count(), 3, "{route}");
    deployment.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn streams_follow_writes_until_token_is_revoked() {
    let deployment = start().await;
    let reader = Browser::logged_in(&deployment, "jo", "readers").await;
    let mut streams = Vec::new();
    // A live page and a static one.
    for path in [&format!("/gui/resource{ROUTE}"), "/gui/explain"] {
        streams.push(reader.events(path).send().await.unwrap());
    }
    read_until(&mut streams[0], "event: page").await;
    deployment
        .apply(&torii_local::kuma::route_with_header("x-live", "one"))
        .await
        .unwrap();
    read_until(&mut streams[0], "x-live").await;
    // No proxy runs, so the route cannot be served.
    for path in [&format!("/gui/resource{ROUTE}"), "/gui/resources"] {
        let page = reader.page(path).await;
        assert!(page.contains("data-state="), "{page}");
        assert!(!page.contains(r#"data-state="Served""#), "{page}");
    }
    let history = reader.page("/gui/history").await;
    assert!(history.contains("default/edge-gateway-route"), "{history}");
    assert!(!history.contains("GlobalSecret"), "{history}");

    // One user cannot take every stream of the process.
    loop {
        let stream = reader.events("/gui/explain").send().await.unwrap();
        if stream.status() == StatusCode::SERVICE_UNAVAILABLE {
            break;
        }
        streams.push(stream);
        assert!(streams.len() < 100);
    }
    let mut other = Browser::logged_in(&deployment, "kim", "readers").await;
    let mut other_stream = other.events("/gui/explain").send().await.unwrap();
    assert_eq!(other_stream.status(), StatusCode::OK);

    deployment
        .torii(&["tokens", "revoke", "--name", "jo"], "")
        .await
        .unwrap();
    for stream in &mut streams {
        read_until(stream, "event: ended").await;
        assert_eq!(stream.chunk().await.unwrap(), None);
    }
    assert_eq!(status(reader.get("/gui")).await, StatusCode::SEE_OTHER);

    // Another user's session lasts until its browser logs in again.
    other.page("/gui").await;
    let link = deployment
        .torii(&["console", "--no-browser"], "")
        .await
        .unwrap();
    let code = ("code", link.trim().split_once('#').unwrap().1);
    other.log_in(code).await;
    read_until(&mut other_stream, "event: ended").await;
    deployment.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn edit_of_deleted_resource_is_refused_and_kept() {
    let deployment = start().await;
    let admin = Browser::logged_in(&deployment, "kim", "mesh-system:admin").await;
    let etag = format!("\"{}\"", revision(&deployment).await);
    let delete = ["delete", "meshgatewayroute", "edge-gateway-route"];
    deployment.torii(&delete, "").await.unwrap();
    let text = torii_local::kuma::route_with_header("x-mine", "one");
    for action in ["review", "apply"] {
        let fields = [("text", &*text), ("etag", &etag), ("action", action)];
        let request = admin.post(&format!("/gui/edit{ROUTE}"), &fields);
        let response = request.send().await.unwrap();
        assert_eq!(response.status(), StatusCode::CONFLICT, "{action}");
        let page = response.text().await.unwrap();
        assert!(page.contains("someone deleted") && page.contains("x-mine"));
    }
    deployment.stop().await;
}
