//! Floods every port with calls whose tokens are well-formed but have invalid signatures.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use http::Method;
use serde_json::json;

use super::HeldConnections;
use crate::raw_client::{Body, Http2Client, full_body, grpc_frame};
use crate::targets::Targets;

pub async fn run(targets: &Targets, count: usize) -> HeldConnections {
    let mut client = ForgedTokenClient::new(targets);
    for _ in 0..count {
        client.call().await;
    }
    HeldConnections::default()
}

/// A client that sends calls with a forged token to each port in turn.
pub struct ForgedTokenClient<'a> {
    targets: &'a Targets,
    user_token: String,
    token: String,
    connections: [Option<Http2Client>; 4],
    calls: usize,
}

impl<'a> ForgedTokenClient<'a> {
    pub fn new(targets: &'a Targets) -> Self {
        Self {
            targets,
            user_token: forged_token("EdDSA", &[7; 64]),
            token: forged_token("RS256", &[7; 256]),
            connections: [const { None }; 4],
            calls: 0,
        }
    }

    /// Sends one call and ignores the response, which other tests check. Reconnects on the next
    /// call if the connection was closed.
    pub async fn call(&mut self) {
        let targets = self.targets;
        let port_index = self.calls % self.connections.len();
        self.calls += 1;
        let port = [
            &targets.kds,
            &targets.global_api,
            &targets.zone_api,
            &targets.xds,
        ][port_index];
        let slot = &mut self.connections[port_index];
        if slot.as_ref().is_none_or(Http2Client::is_closed) {
            *slot = port
                .with_source(targets.attacker_address(self.calls))
                .connect()
                .await
                .ok();
        }
        let Some(connection) = slot else { return };
        let token = if matches!(port_index, 1 | 2) {
            &self.user_token
        } else {
            &self.token
        };
        if connection
            .round_trip(request(connection, port_index, token))
            .await
            .is_err()
        {
            *slot = None;
        }
    }
}

fn request(connection: &Http2Client, port_index: usize, token: &str) -> http::Request<Body> {
    let bearer = format!("Bearer {token}");
    let request = match port_index {
        0 => connection
            .grpc_request("/kuma.mesh.v1alpha1.GlobalKDSService/HealthCheck")
            .header("client-id", "east")
            .header("authorization", bearer)
            .body(full_body(grpc_frame(&[], 0))),
        3 => {
            let body = json!({"mesh": "default", "name": "app-east", "dataplaneToken": token});
            let request = connection.request(&Method::POST, "/bootstrap");
            request.body(full_body(body.to_string()))
        }
        _ => connection
            .request(&Method::GET, "/meshes")
            .header("authorization", bearer)
            .body(full_body("")),
    };
    request.unwrap()
}

/// Returns a well-formed token with an invalid signature, which must have the correct length.
fn forged_token(algorithm: &str, signature: &[u8]) -> String {
    let header =
        URL_SAFE_NO_PAD.encode(json!({"alg": algorithm, "kid": "1", "typ": "JWT"}).to_string());
    let claims = URL_SAFE_NO_PAD.encode(
        r#"{"Name":"x","Zone":"east","Scope":["cp"],"Mesh":"default","exp":4000000000,"jti":"x"}"#,
    );
    let signature = URL_SAFE_NO_PAD.encode(signature);
    format!("{header}.{claims}.{signature}")
}
