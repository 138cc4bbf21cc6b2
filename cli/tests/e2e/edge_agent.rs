//! The edge policies that need the data plane agent: basic authentication and the shared rate limit.

use std::fs;
use std::net::Ipv4Addr;
use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use torii_api_types::status::ProblemCode;
use torii_local::{LocalDeployment, ProbeResponse, gateway_dataplane, wait_until};
use torii_testing::{proc_stats, serve_http};

use crate::{DEADLINE, with_envoy};

/// The bcrypt hash of [`PASSWORD`].
const HASH: &str = "$2b$04$abcdefghijklmnopqrstuuXcjcm5avyCiJoD2uS24xa2lb6fjMB3G";
const PASSWORD: &str = "open-sesame";
const LIMIT: u32 = 10;

/// Returns a full password file and a limit for each value of `x-team`, on a route to `backend`.
fn resources(backend: std::net::SocketAddr) -> String {
    let users: Vec<_> = (0..500)
        .map(|number| format!("user-{number}:{HASH}"))
        .collect();
    let users = users.join("\\n");
    let target = "targetRefs: [{kind: Gateway, name: edge}]";
    format!(
        "\
{{type: ExternalService, mesh: default, name: echo, networking: {{address: '{backend}'}},
 tags: {{kuma.io/service: echo, kuma.io/protocol: http}}}}
---
{{apiVersion: gateway.networking.k8s.io/v1, kind: HTTPRoute, metadata: {{name: echo, namespace: kuma-demo}},
 spec: {{parentRefs: [{{name: edge}}], rules: [{{matches: [{{path: {{type: Exact, value: /echo}}}}],
   backendRefs: [{{group: kuma.io, kind: ExternalService, name: echo}}]}}]}}}}
---
{{apiVersion: v1, kind: Secret, type: Opaque,
 metadata: {{name: staff, namespace: kuma-demo, labels: {{torii.io/policy-data: 'true'}}}},
 stringData: {{users: \"{users}\"}}}}
---
{{apiVersion: torii.io/v1alpha1, kind: AuthenticationPolicy, metadata: {{name: staff, namespace: kuma-demo}},
 spec: {{{target}, basic: {{secretRef: {{name: staff}}, realm: staff}}}}}}
---
{{apiVersion: torii.io/v1alpha1, kind: RateLimitPolicy, metadata: {{name: teams, namespace: kuma-demo}},
 spec: {{{target}, requests: {LIMIT}, interval: 1h, key: [{{header: x-team}}]}}}}
"
    )
}

/// One replica of the gateway.
#[derive(Clone, Copy)]
struct Replica<'a>(&'a LocalDeployment, Ipv4Addr);

impl Replica<'_> {
    async fn get(self, team: &str, credentials: &str) -> Result<ProbeResponse, String> {
        let mut request = http::Request::get(format!("http://{}:8080/echo", self.1))
            .header("host", "foo.example.com")
            .header("x-team", team)
            .header("x-user", "forged");
        if !credentials.is_empty() {
            let value = format!("Basic {}", STANDARD.encode(credentials));
            request = request.header("authorization", value);
        }
        self.0.probe().send(request.body(()).unwrap()).await
    }

    /// Waits for a response that the zone has counted or not, as `is_counted` says. None may come from
    /// the backend, because the requests have no password.
    async fn wait_for_refusal(self, team: &str, is_counted: bool) -> ProbeResponse {
        wait_until("the gateway refuses a request", DEADLINE, || async {
            let response = self.get(team, "").await?;
            assert_ne!(response.status, 200);
            let is_expected = matches!(response.status.as_u16(), 401 | 429)
                && response.headers.contains_key("x-ratelimit-limit") == is_counted;
            let description = format!("{response:?}");
            is_expected.then_some(response).ok_or(description)
        })
        .await
        .unwrap()
    }

    async fn check_passwords(self, team: &str) {
        for user in ["user-0", "user-99"] {
            let response = self.get(team, &format!("{user}:{PASSWORD}")).await.unwrap();
            assert_eq!(response.body, format!("[\"{user}\"] None"), "{response:?}");
        }
        for credentials in ["", "user-0:wrong", &format!("nobody:{PASSWORD}")] {
            let response = self.get(team, credentials).await.unwrap();
            assert_eq!(response.status, 401, "{credentials}");
            let challenge = response.header("www-authenticate");
            assert_eq!(challenge, r#"Basic realm="staff", charset="UTF-8""#);
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy"]
async fn replicas_share_limit_and_check_passwords_without_zone() {
    let options = with_envoy().nodes(1).zones(&["east"]);
    let deployment = LocalDeployment::start(options).await.unwrap();
    let layout = deployment.layout();
    let gateway = deployment.gateway("east").unwrap();
    let zone = &deployment.zone("east").unwrap().control_plane;
    let first = Replica(&deployment, layout.zone_address(0));
    let [a, b, c, last] = first.1.octets();
    let second = Replica(&deployment, Ipv4Addr::new(a, b, c, last + 100));
    let dataplane = gateway_dataplane("second", second.1);
    let replica = deployment
        .proxy("east", "second", &dataplane)
        .await
        .unwrap();
    let backend = serve_http((first.1, 0), |request| async move {
        let users = Vec::from_iter(request.headers().get_all("x-user"));
        let credentials = request.headers().get("authorization");
        http::Response::new(format!("{users:?} {credentials:?}"))
    });
    let resources = resources(backend.await);
    deployment.apply_and_wait(&resources).await.unwrap();
    first.check_passwords("passwords").await;

    // The zone may count a request whose answer comes too late, so a value can be skipped.
    let mut remaining = LIMIT;
    for replica in [first, second].into_iter().cycle() {
        let response = replica.wait_for_refusal("red", true).await;
        if response.status == 429 {
            let seconds: u32 = response.header("retry-after").parse().unwrap();
            assert!((3_000..=3_600).contains(&seconds), "{response:?}");
            break;
        }
        let left = response.header("x-ratelimit-remaining").parse().unwrap();
        assert!(left < remaining, "{response:?}");
        remaining = left;
    }
    assert!(remaining < LIMIT / 2, "refused with {remaining} left");
    assert_eq!(second.wait_for_refusal("blue", true).await.status, 401);

    let agent = gateway.id().await.unwrap();
    let old_envoy = format!("/proc/{}", proc_stats::child_id(agent).unwrap());
    let reload = ["dp", "reload", "--pid", &agent.to_string()];
    deployment.torii(&reload, "").await.unwrap();
    // Until it exits, the old Envoy could answer in place of the new one, or reset a connection.
    wait_until("the old Envoy exits", DEADLINE, || async {
        if Path::new(&old_envoy).exists() {
            return Err(format!("{old_envoy} exists"));
        }
        Ok(())
    })
    .await
    .unwrap();
    assert_eq!(first.wait_for_refusal("red", true).await.status, 429);

    zone.freeze(true).await;
    first.check_passwords("red").await;
    zone.freeze(false).await;
    assert_eq!(first.wait_for_refusal("red", true).await.status, 429);
    wait_until("status shows the unanswered requests", DEADLINE, || async {
        let status = deployment
            .status()
            .await
            .map_err(|error| error.to_string())?;
        let mut codes = status.problems.iter().map(|problem| &problem.code);
        let is_shown = codes.any(|code| *code == ProblemCode::RateLimitUnavailable);
        is_shown
            .then_some(())
            .ok_or_else(|| format!("{:?}", status.problems))
    })
    .await
    .unwrap();
    let metrics = format!("http://{}:5680/metrics", first.1);
    let metrics = deployment.probe().get(&metrics, None).await.unwrap().body;
    for series in [r#"result="limited"}"#, "rate_limit_unanswered_total{"] {
        let is_counted = |line: &str| line.contains(series) && !line.ends_with(" 0");
        assert!(metrics.lines().any(is_counted), "{series}: {metrics}");
    }

    zone.kill9().await;
    second.check_passwords("red").await;
    gateway.restart().await.unwrap();
    assert_eq!(first.wait_for_refusal("red", false).await.status, 401);
    first.check_passwords("red").await;
    zone.start().await.unwrap();
    first.wait_for_refusal("red", true).await;

    let saved = layout
        .data_dir("gateway-east")
        .join("gateway-east-default.config");
    for file in [saved, layout.log("gateway-east"), layout.log("east")] {
        let text = String::from_utf8_lossy(&fs::read(&file).unwrap()).into_owned();
        assert!(!text.contains(HASH) && !text.contains(PASSWORD), "{file:?}");
    }
    replica.kill9().await;
    deployment.stop().await;
}
