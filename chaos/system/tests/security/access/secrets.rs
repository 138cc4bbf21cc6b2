//! Which private keys each credential can obtain: every token tries to become every proxy, and
//! requests all keys over SDS by name.

use std::collections::BTreeSet;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http_body_util::BodyExt as _;
use prost::Message as _;
use serde_json::{Value, json};
use torii_api_types::tokens::DataplaneTokenRequest;
use torii_auth::tls::Ca;
use torii_local::{LocalDeployment, wait_until};
use torii_proto::envoy::config::core::v3::Node;
use torii_proto::envoy::google::protobuf::value::Kind;
use torii_proto::envoy::google::protobuf::{self, Struct};
use torii_proto::envoy::service::discovery::v3::DiscoveryRequest;
use torii_system_tests::raw_client::{Http2Client, Port, grpc_frame, unfinished_body};
use torii_system_tests::support::{DEADLINE, without_envoy};

use super::Ports;
use super::callers::ZONE;
use super::endpoints::{ADS, ServerPort};

/// Secrets, with the selector of the MeshGateway that uses each one.
const SECRETS: [(&str, &str); 3] = [
    ("edge-key", "{kuma.io/service: edge}"),
    ("edge-shop-key", "{kuma.io/service: edge, team: shop}"),
    ("any-bank-key", "{kuma.io/service: '*', team: bank}"),
];
/// The type of a Dataplane's gateway, or none for a sidecar, and its `kuma.io/service` and `team`.
type Shape = (Option<&'static str>, &'static str, Option<&'static str>);
const BUILTIN: Option<&str> = Some("BUILTIN");
const DELEGATED: Option<&str> = Some("DELEGATED");
const EDGE: Shape = (BUILTIN, "edge", None);
const EDGE_SHOP: Shape = (BUILTIN, "edge", Some("shop"));
const WEB_BANK: Shape = (BUILTIN, "web", Some("bank"));
const SIDECAR: Shape = (None, "web", Some("bank"));
const KONG: Shape = (DELEGATED, "web", Some("bank"));
/// The Dataplanes that every token tries to register.
const SHAPES: [Shape; 6] = [
    EDGE,
    EDGE_SHOP,
    WEB_BANK,
    SIDECAR,
    KONG,
    (None, "edge", None),
];

fn dataplane(name: &str, (gateway, service, team): Shape) -> String {
    let mut tags = json!({"kuma.io/service": service});
    if let Some(team) = team {
        tags["team"] = team.into();
    }
    let networking = match gateway {
        Some(kind) => json!({"address": "10.0.0.1", "gateway": {"type": kind, "tags": tags}}),
        None => json!({"address": "10.0.0.1", "inbound": [{"port": 80, "tags": tags}]}),
    };
    json!({"type": "Dataplane", "mesh": "default", "name": name, "networking": networking})
        .to_string()
}

/// An ADS stream that the zone admitted, and the Secrets whose keys it sent.
struct AdmittedStream {
    keys: BTreeSet<&'static str>,
    /// Resolves to the gRPC status message when the zone ends the stream.
    ended: tokio::task::JoinHandle<String>,
    _connection: Http2Client,
}

struct SecretsFixture {
    deployment: LocalDeployment,
    xds: Port,
}

impl SecretsFixture {
    async fn start() -> Self {
        let options = without_envoy().nodes(1).zones(&[ZONE]);
        let deployment = LocalDeployment::start(options).await.unwrap();
        let xds = Ports::new(&deployment).port(ServerPort::Xds);
        let fixture = Self { deployment, xds };
        for (secret, selector) in SECRETS {
            fixture.apply_gateway(secret, selector).await;
        }
        fixture
    }

    /// Applies a Secret and a MeshGateway that uses it, and waits until the zone has them.
    async fn apply_gateway(&self, name: &str, selector: &str) {
        let now = torii_runtime::clock::now();
        let ca = Ca::generate("test", now).unwrap();
        let issued = ca.issue("a", ["a.test"], 100 * DEADLINE, now).unwrap();
        let data = STANDARD.encode(format!("{}{}", issued.certificate_pem, issued.key_pem));
        let resources = format!(
            "{{type: Secret, mesh: default, name: {name}, data: {data}}}\n---\n\
             {{type: MeshGateway, mesh: default, name: {name}, selectors: [{{match: {selector}}}], conf: {{listeners: \
             [{{port: 8443, protocol: HTTPS, hostname: a.test, tls: {{mode: TERMINATE, certificates: [{{secret: {name}}}]}}}}]}}}}\n"
        );
        self.deployment.apply(&resources).await.unwrap();
        wait_until("the zone has the MeshGateway", DEADLINE, || async {
            let get = ["get", "meshgateway", name];
            let found = self.deployment.torii_in(ZONE, &get, "").await;
            found.map_err(|error| error.to_string())
        })
        .await
        .unwrap();
    }

    async fn token_for_file(&self, document: &str) -> String {
        let generate = ["generate", "dataplane-token", "--dataplane-file", "-"];
        self.deployment.torii(&generate, document).await.unwrap()
    }

    /// Issues a token with the fields of `POST /tokens/dataplane`, as `kumactl` and `torii-kube` do.
    async fn token(&self, mut request: Value) -> String {
        request["mesh"] = "default".into();
        let request: DataplaneTokenRequest = serde_json::from_value(request).unwrap();
        let client = self.deployment.client().unwrap();
        client.issue_dataplane_token(&request).await.unwrap()
    }

    /// Connects as `name`, submitting `shape` if there is one, and requests every key. Returns the
    /// zone's message if it rejects the proxy.
    async fn connect(
        &self,
        token: &str,
        name: &str,
        shape: Option<Shape>,
    ) -> Result<AdmittedStream, String> {
        let fields = shape.map(|shape| {
            let kind = Some(Kind::StringValue(dataplane(name, shape)));
            ("dataplane.resource".to_owned(), protobuf::Value { kind })
        });
        let sds_name = |secret: &str| format!("cert.ecdsa:secret:{secret}");
        let request = DiscoveryRequest {
            node: Some(Node {
                id: format!("default.{name}"),
                metadata: Some(Struct {
                    fields: fields.into_iter().collect(),
                }),
                ..Node::default()
            }),
            type_url: "type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.Secret".into(),
            resource_names: SECRETS.map(|(secret, _)| sds_name(secret)).into(),
            ..DiscoveryRequest::default()
        };
        // A proxy without keys may get no SDS response, but every proxy gets its clusters.
        let clusters = DiscoveryRequest {
            type_url: "type.googleapis.com/envoy.config.cluster.v3.Cluster".into(),
            ..DiscoveryRequest::default()
        };
        let frames = [request, clusters]
            .map(|request| request.encode_to_vec())
            .map(|bytes| grpc_frame(&bytes, bytes.len()));
        let connection = self.xds.connect().await.unwrap();
        let request = connection
            .grpc_request(&format!("/{ADS}/StreamAggregatedResources"))
            .header("authorization", token.trim())
            .body(unfinished_body(frames.concat()));
        let (head, mut body) = connection
            .send(request.unwrap())
            .await
            .unwrap()
            .into_parts();
        if head.headers.contains_key("grpc-status") {
            return Err(grpc_message(&head.headers));
        }
        let mut received = String::new();
        while !received.contains("v3.Cluster") {
            let frame = tokio::time::timeout(DEADLINE, body.frame()).await.unwrap();
            match frame.unwrap().unwrap().into_data() {
                Ok(data) => received.push_str(&String::from_utf8_lossy(&data)),
                Err(trailers) => {
                    assert!(!received.contains("PRIVATE KEY"));
                    return Err(grpc_message(trailers.trailers_ref().unwrap()));
                }
            }
        }
        let secrets = SECRETS.into_iter().map(|(secret, _)| secret);
        let keys: BTreeSet<_> = secrets
            .filter(|secret| received.contains(&sds_name(secret)))
            .collect();
        assert_eq!(received.contains("PRIVATE KEY"), !keys.is_empty());
        let ended = tokio::spawn(async move {
            let rest = body.collect().await.ok();
            rest.and_then(|rest| rest.trailers().map(grpc_message))
                .unwrap_or_default()
        });
        Ok(AdmittedStream {
            keys,
            ended,
            _connection: connection,
        })
    }
}

fn grpc_message(fields: &http::HeaderMap) -> String {
    let message = fields["grpc-message"].to_str().unwrap();
    message.replace("%20", " ").replace("%60", "`")
}

/// Returns the Secret whose key a proxy is meant to get.
fn own_key(shape: Shape) -> BTreeSet<&'static str> {
    let gateways = [EDGE, EDGE_SHOP, WEB_BANK].into_iter().zip(SECRETS);
    let matching = gateways.filter(|(gateway, _)| *gateway == shape);
    matching.map(|(_, (secret, _))| secret).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn token_registers_only_proxies_and_obtains_only_keys_that_it_was_issued_for() {
    let fixture = SecretsFixture::start().await;
    // A token from a Dataplane file, which names its proxy.
    for (row, issued_for) in SHAPES.into_iter().enumerate() {
        for (column, shape) in SHAPES.into_iter().enumerate() {
            let name = format!("file-{row}-{column}");
            let token = fixture.token_for_file(&dataplane(&name, issued_for)).await;
            let result = fixture.connect(&token, &name, Some(shape)).await;
            let keys = result.map(|stream| stream.keys);
            let expected = (shape == issued_for).then(|| own_key(shape));
            assert_eq!(
                keys.clone().ok(),
                expected,
                "{issued_for:?} as {shape:?}: {keys:?}"
            );
        }
    }
    // Tokens without a name, with the Dataplanes that each one may register.
    let edge = json!({"kuma.io/service": ["edge"]});
    let web = json!({"kuma.io/service": ["web"]});
    let web_bank = json!({"kuma.io/service": ["web"], "team": ["bank"]});
    let rows: [(Value, &[Shape]); 9] = [
        (json!({"type": "builtin-gateway", "tags": edge}), &[EDGE]),
        (
            json!({"type": "builtin-gateway", "tags": web_bank}),
            &[WEB_BANK],
        ),
        (json!({"type": "builtin-gateway", "tags": web}), &[]),
        (json!({"type": "builtin-gateway"}), &[]),
        (json!({"type": "ingress", "tags": edge}), &[]),
        // From `kumactl` or an earlier version, without a proxy type.
        (json!({"tags": edge}), &[EDGE, (None, "edge", None)]),
        (json!({"tags": web_bank}), &[SIDECAR, KONG]),
        (json!({"type": "dataplane", "tags": web}), &[]),
        (json!({}), &[]),
    ];
    for (row, (request, allowed)) in rows.into_iter().enumerate() {
        let token = fixture.token(request.clone()).await;
        for (column, shape) in SHAPES.into_iter().enumerate() {
            let name = format!("tags-{row}-{column}");
            let result = fixture.connect(&token, &name, Some(shape)).await;
            let keys = result.map(|stream| stream.keys);
            let expected = allowed.contains(&shape).then(|| own_key(shape));
            assert_eq!(
                keys.clone().ok(),
                expected,
                "{request} as {shape:?}: {keys:?}"
            );
            if let Err(message) = keys {
                assert!(message.contains("--dataplane-file"), "{message}");
            }
        }
    }
    fixture.deployment.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn token_cannot_take_over_running_or_precreated_gateway() {
    let fixture = SecretsFixture::start().await;
    let deployment = &fixture.deployment;
    let running_token = fixture
        .token_for_file(&dataplane("running", EDGE_SHOP))
        .await;
    let running = fixture
        .connect(&running_token, "running", Some(EDGE_SHOP))
        .await
        .unwrap();
    let applied = dataplane("applied", EDGE_SHOP);
    deployment
        .torii_in(ZONE, &["apply", "-f", "-"], &applied)
        .await
        .unwrap();

    for name in ["running", "applied"] {
        let edge = json!({"kuma.io/service": ["edge"]});
        let edge_shop = json!({"kuma.io/service": ["edge"], "team": ["shop"]});
        let rows = [
            (json!({}), false),
            (json!({"type": "builtin-gateway"}), false),
            (json!({"tags": {"team": ["shop"]}}), false),
            (json!({"tags": edge}), false),
            (
                json!({"name": name, "type": "builtin-gateway", "tags": edge}),
                false,
            ),
            (json!({"name": "other", "tags": edge_shop}), false),
            // The tokens of pods on Kubernetes.
            (json!({"name": name, "type": "sidecar"}), false),
            (json!({"name": name, "type": "delegated-gateway"}), false),
            // A name is enough only if an operator chose what it stands for.
            (json!({"name": name}), name == "applied"),
            (
                json!({"name": name, "type": "builtin-gateway"}),
                name == "applied",
            ),
            (json!({"type": "builtin-gateway", "tags": edge_shop}), true),
        ];
        let mut tokens = Vec::new();
        for (request, allowed) in rows {
            tokens.push((request.to_string(), fixture.token(request).await, allowed));
        }
        for scope in ["cp", "ingress", "egress"] {
            let generate = ["generate", "zone-token", "--zone", ZONE, "--scope", scope];
            let token = deployment.torii(&generate, "").await.unwrap();
            tokens.push((scope.to_owned(), token, false));
        }
        let generate = [
            "generate",
            "user-token",
            "--name",
            "jo",
            "--group",
            "mesh-system:admin",
        ];
        let user = deployment.torii(&generate, "").await.unwrap();
        tokens.push(("admin".to_owned(), user, false));
        for (case, token, allowed) in tokens {
            let keys = fixture
                .connect(&token, name, None)
                .await
                .map(|stream| stream.keys);
            let expected = allowed.then(|| own_key(EDGE_SHOP));
            assert_eq!(keys.clone().ok(), expected, "{case} as {name}: {keys:?}");
            // Nor can it replace the gateway with a Dataplane that it does match.
            let replaced = fixture.connect(&token, name, Some(EDGE)).await;
            assert!(replaced.is_err(), "{case} replaced {name}");
        }
    }
    assert!(!running.ended.is_finished());
    fixture.deployment.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn untyped_token_loses_its_stream_when_wildcard_selector_starts_to_match() {
    let fixture = SecretsFixture::start().await;
    let token = fixture
        .token(json!({"tags": {"kuma.io/service": ["web"]}}))
        .await;
    let waiting = fixture
        .connect(&token, "web-1", Some((BUILTIN, "web", None)))
        .await
        .unwrap();
    let token = fixture
        .token(json!({"tags": {"kuma.io/service": ["edge"]}}))
        .await;
    let edge = fixture.connect(&token, "edge-1", Some(EDGE)).await.unwrap();

    fixture.apply_gateway("all", "{kuma.io/service: '*'}").await;
    let message = tokio::time::timeout(DEADLINE, waiting.ended)
        .await
        .unwrap()
        .unwrap();
    assert!(
        message.contains("cannot serve MeshGateway all"),
        "{message}"
    );
    // The MeshGateway that names this service is more specific.
    let again = fixture.connect(&token, "edge-2", Some(EDGE)).await.unwrap();
    assert_eq!(again.keys, own_key(EDGE));
    assert!(!edge.ended.is_finished());
    fixture.deployment.stop().await;
}
