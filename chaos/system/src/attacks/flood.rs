//! Calls with tokens that look right and are signed by nobody, to every port.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use http::Method;
use serde_json::json;

use super::Held;
use crate::targets::Targets;
use crate::visitor::{Body, Visit, message, whole};

pub async fn run(targets: &Targets, count: usize) -> Held {
    let mut refused = Refused::new(targets);
    for _ in 0..count {
        refused.call().await;
    }
    Held::default()
}

/// Somebody who is refused again and again, at each port in turn.
pub struct Refused<'a> {
    targets: &'a Targets,
    token: String,
    visits: [Option<Visit>; 4],
    calls: usize,
}

impl<'a> Refused<'a> {
    pub fn new(targets: &'a Targets) -> Self {
        Self {
            targets,
            token: forged(),
            visits: [const { None }; 4],
            calls: 0,
        }
    }

    /// Makes one call. What is answered is for others to judge; a connection that was closed is made anew at the next one.
    pub async fn call(&mut self) {
        let (targets, which) = (self.targets, self.calls % self.visits.len());
        self.calls += 1;
        let port = [
            &targets.kds,
            &targets.global,
            &targets.zone,
            &targets.proxies,
        ][which];
        let slot = &mut self.visits[which];
        if slot.as_ref().is_none_or(Visit::closed) {
            *slot = port.from(targets.stranger(self.calls)).enter().await.ok();
        }
        let Some(visit) = slot else { return };
        if visit.ask(request(visit, which, &self.token)).await.is_err() {
            *slot = None;
        }
    }
}

fn request(visit: &Visit, which: usize, token: &str) -> http::Request<Body> {
    let bearer = format!("Bearer {token}");
    let request = match which {
        0 => visit
            .call("/kuma.mesh.v1alpha1.GlobalKDSService/HealthCheck")
            .header("client-id", "east")
            .header("authorization", bearer)
            .body(whole(message(&[], 0))),
        3 => {
            let body = json!({"mesh": "default", "name": "app-east", "dataplaneToken": token});
            let request = visit.request(&Method::POST, "/bootstrap");
            request.body(whole(body.to_string()))
        }
        _ => visit
            .request(&Method::GET, "/meshes")
            .header("authorization", bearer)
            .body(whole("")),
    };
    request.unwrap()
}

/// A token in the right form, with a signature of the right length.
fn forged() -> String {
    let head = URL_SAFE_NO_PAD.encode(r#"{"alg":"RS256","kid":"1","typ":"JWT"}"#);
    let claims = URL_SAFE_NO_PAD.encode(
        r#"{"Name":"x","Zone":"east","Scope":["cp"],"Mesh":"default","exp":4000000000,"jti":"x"}"#,
    );
    let signature = URL_SAFE_NO_PAD.encode([7; 256]);
    format!("{head}.{claims}.{signature}")
}
