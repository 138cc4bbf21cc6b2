//! Every kind of caller, and how its token is obtained.

use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use bytes::Bytes;
use http::Method;
use http_body_util::BodyExt as _;
use serde_json::{Value, json};
use torii_client::context::{ConnectionFlags, ControlPlaneTarget};
use torii_local::{LocalDeployment, wait_until};
use torii_resource::Scope;

use torii_system_tests::raw_client::{Port, full_body};
use torii_system_tests::support::DEADLINE;

/// Names of the calling zone and the calling Dataplane.
pub(crate) const ZONE: &str = "east";
pub(crate) const PROXY: &str = "app-east";

/// Caller of a route or RPC.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Caller {
    Anonymous,
    Malformed,
    /// The admin of the global control plane.
    Admin,
    /// A user of the global control plane who is in no group.
    User,
    ExpiredUser,
    RevokedUser,
    /// The admin of the zone. A zone also has its own users.
    ZoneAdmin,
    /// The admin of the global control plane, with a copy of its token for the zone.
    AdminInZone,
    /// The zone with its own token.
    Zone,
    /// Another zone that claims to be this one.
    OtherZone,
    ExpiredZone,
    RevokedZone,
    /// A zone ingress. Its token is signed with the zone token keys, but has only the ingress
    /// scope.
    Ingress,
    /// The proxy with its own token.
    Proxy,
    /// Another proxy that claims to be this one.
    OtherProxy,
    /// A proxy with the same name in another mesh.
    OtherMesh,
    ExpiredProxy,
    RevokedProxy,
    /// A host with a join token.
    Joining,
}

/// Callers with their tokens.
pub(crate) struct Callers(Vec<(Caller, Option<String>)>);

impl Callers {
    pub(crate) fn iter(&self) -> impl Iterator<Item = (Caller, Option<&str>)> {
        self.0
            .iter()
            .map(|(caller, token)| (*caller, token.as_deref()))
    }

    pub(crate) fn token(&self, wanted: Caller) -> Option<&str> {
        self.iter().find(|(caller, _)| *caller == wanted)?.1
    }

    /// Issues all tokens as an operator would. Returns once the short-lived tokens have expired and
    /// the revocations have reached the zone.
    pub(crate) async fn issue(deployment: &LocalDeployment, global: &Port) -> Self {
        let admin = context_token(&deployment.layout().global_context());
        let other = "type: Mesh\nname: other\n";
        deployment.apply(other).await.unwrap();
        let issuer = Issuer {
            port: global,
            admin: &admin,
        };
        let mut tokens = vec![
            (Caller::Anonymous, None),
            (Caller::Malformed, Some("nonsense".to_owned())),
            (
                Caller::ZoneAdmin,
                Some(context_token(&deployment.layout().zone_context(ZONE))),
            ),
        ];
        let user = |valid_for| json!({"name": "test-user", "groups": [], "validFor": valid_for});
        // A renewable token could still call the method that renews it after its expiry.
        let zone = |name, valid_for| json!({"noRenewal": true, "zone": name, "scope": ["cp"], "validFor": valid_for});
        let ingress = json!({"zone": ZONE, "scope": ["ingress"], "validFor": "1h"});
        let proxy = |mesh, name, valid_for| json!({"noRenewal": true, "mesh": mesh, "name": name, "type": "dataplane", "validFor": valid_for});
        // Issue the one-second tokens first, so that they expire while the others are being issued.
        for (caller, path, body) in [
            (Caller::ExpiredUser, "user", user("1s")),
            (Caller::ExpiredZone, "zone", zone(ZONE, "1s")),
            (
                Caller::ExpiredProxy,
                "dataplane",
                proxy("default", PROXY, "1s"),
            ),
            (Caller::User, "user", user("1h")),
            (Caller::RevokedUser, "user", user("1h")),
            (Caller::Zone, "zone", zone(ZONE, "1h")),
            (Caller::OtherZone, "zone", zone("west", "1h")),
            (Caller::RevokedZone, "zone", zone(ZONE, "1h")),
            (Caller::Ingress, "zone", ingress),
            (Caller::Proxy, "dataplane", proxy("default", PROXY, "1h")),
            (
                Caller::OtherProxy,
                "dataplane",
                proxy("default", "another", "1h"),
            ),
            (Caller::OtherMesh, "dataplane", proxy("other", PROXY, "1h")),
            (
                Caller::RevokedProxy,
                "dataplane",
                proxy("default", PROXY, "1h"),
            ),
        ] {
            tokens.push((caller, Some(issuer.token(path, &body).await)));
        }
        let join_token = deployment
            .torii(&["global", "members", "add", "new-node=127.0.0.99"], "")
            .await
            .unwrap();
        tokens.push((Caller::Joining, Some(join_token.trim().to_owned())));
        let connection = deployment.client().unwrap().zone_connection(ZONE).await;
        tokens.push((Caller::AdminInZone, Some(connection.unwrap().token)));
        tokens.push((Caller::Admin, Some(admin.clone())));
        let callers = Self(tokens);
        callers.revoke(deployment).await;
        callers.wait_for_expiry().await;
        callers
    }

    async fn revoke(&self, deployment: &LocalDeployment) {
        let id = |caller| {
            let id = claims(self.token(caller).unwrap())["jti"].clone();
            STANDARD.encode(id.as_str().unwrap())
        };
        let lists = format!(
            "{{type: GlobalSecret, name: user-token-revocations, data: {}}}\n---\n\
             {{type: GlobalSecret, name: zone-token-revocations, data: {}}}\n---\n\
             {{type: Secret, mesh: default, name: dataplane-token-revocations-default, data: {}}}\n",
            id(Caller::RevokedUser),
            id(Caller::RevokedZone),
            id(Caller::RevokedProxy),
        );
        deployment.apply(&lists).await.unwrap();
        let zone = deployment.zone_client(ZONE).unwrap();
        let secrets = torii_resource::registry::by_name("Secret").unwrap();
        assert_eq!(secrets.descriptor.scope, Scope::Mesh);
        wait_until("the revocations reach the zone", DEADLINE, || async {
            let items = zone
                .list(&secrets.descriptor, Some("default"))
                .await
                .map_err(|error| error.to_string())?;
            let is_revocation_list =
                |item: &Value| item["name"] == "dataplane-token-revocations-default";
            let found = items.iter().any(is_revocation_list);
            found
                .then_some(())
                .ok_or_else(|| "revocation list not found".to_owned())
        })
        .await
        .unwrap();
    }

    async fn wait_for_expiry(&self) {
        let expired = [
            Caller::ExpiredUser,
            Caller::ExpiredZone,
            Caller::ExpiredProxy,
        ];
        let latest_expiry = expired
            .map(|caller| claims(self.token(caller).unwrap())["exp"].as_f64().unwrap())
            .into_iter()
            .fold(0.0, f64::max);
        wait_until("short-lived tokens expire", DEADLINE, || async {
            let now = std::time::SystemTime::UNIX_EPOCH.elapsed().unwrap();
            let remaining = latest_expiry + 1.0 - now.as_secs_f64();
            (remaining < 0.0)
                .then_some(())
                .ok_or_else(|| remaining.to_string())
        })
        .await
        .unwrap();
    }
}

/// Issues tokens over REST.
struct Issuer<'a> {
    port: &'a Port,
    admin: &'a str,
}

impl Issuer<'_> {
    async fn token(&self, kind: &str, body: &Value) -> String {
        let connection = self.port.connect().await.unwrap();
        let request = connection
            .request(&Method::POST, &format!("/tokens/{kind}"))
            .header("authorization", format!("Bearer {}", self.admin))
            .header("content-type", "application/json")
            .body(full_body(body.to_string()))
            .unwrap();
        let response = connection.send(request).await.unwrap();
        let status = response.status();
        let text: Bytes = response.into_body().collect().await.unwrap().to_bytes();
        let text = String::from_utf8(text.to_vec()).unwrap();
        assert!(status.is_success(), "{kind} {body}: {status} {text}");
        text
    }
}

/// Decodes the claims of a token.
fn claims(token: &str) -> Value {
    let claims = URL_SAFE_NO_PAD.decode(token.split('.').nth(1).unwrap());
    serde_json::from_slice(&claims.unwrap()).unwrap()
}

/// Reads the token from a context file.
pub(crate) fn context_token(context: &Path) -> String {
    let flags = ConnectionFlags {
        config_file: Some(context.to_owned()),
        ..ConnectionFlags::default()
    };
    let target = ControlPlaneTarget::resolve(&flags).unwrap();
    target.token.unwrap().expose().to_owned()
}
