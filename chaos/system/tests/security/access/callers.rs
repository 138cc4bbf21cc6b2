//! Callers of every sort: with which token, and how it was come by.

use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use bytes::Bytes;
use http::Method;
use http_body_util::BodyExt as _;
use serde_json::{Value, json};
use torii_client::context::{ConnectionFlags, ControlPlaneTarget};
use torii_local::{Playground, wait_until};
use torii_resource::Scope;

use torii_system_tests::support::DEADLINE;
use torii_system_tests::visitor::{Port, whole};

/// The zone that calls, and the Dataplane that does.
pub(crate) const ZONE: &str = "east";
pub(crate) const PROXY: &str = "app-east";

/// Caller of a route or RPC.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Caller {
    Nobody,
    Malformed,
    /// The operator of the global.
    Admin,
    /// A user of the global without any group.
    User,
    ExpiredUser,
    RevokedUser,
    /// The operator of the zone, whose users are its own.
    ZoneAdmin,
    /// The zone itself.
    Zone,
    /// Another zone, which says that it is this one.
    OtherZone,
    ExpiredZone,
    RevokedZone,
    /// An ingress of the zone: signed with the same keys, and for nothing else.
    Ingress,
    /// A data plane proxy itself.
    Proxy,
    /// Another proxy, which says that it is this one.
    OtherProxy,
    /// The proxy of the same name in another mesh.
    OtherMesh,
    ExpiredProxy,
    RevokedProxy,
    /// A machine that is invited to become a node.
    Invited,
}

/// Callers with their tokens.
pub(crate) struct Callers(Vec<(Caller, Option<String>)>);

impl Callers {
    pub(crate) fn iter(&self) -> impl Iterator<Item = (Caller, Option<&str>)> {
        let callers = self.0.iter();
        callers.map(|(caller, token)| (*caller, token.as_deref()))
    }

    pub(crate) fn token(&self, of: Caller) -> Option<&str> {
        self.iter().find(|(caller, _)| *caller == of)?.1
    }

    /// Makes all tokens as an operator does. When this returns, what has an end has ended and what is revoked is known
    /// to be.
    pub(crate) async fn make(site: &Playground, global: &Port) -> Self {
        let admin = token_of(&site.layout().global_context());
        let other = "type: Mesh\nname: other\n";
        site.apply(other).await.unwrap();
        let issuer = Issuer {
            port: global,
            admin: &admin,
        };
        let mut all = vec![
            (Caller::Nobody, None),
            (Caller::Malformed, Some("nonsense".to_owned())),
            (
                Caller::ZoneAdmin,
                Some(token_of(&site.layout().zone_context(ZONE))),
            ),
        ];
        let user = |life| json!({"name": "somebody", "groups": [], "validFor": life});
        let zone = |name, life| json!({"zone": name, "scope": ["cp"], "validFor": life});
        let ingress = json!({"zone": ZONE, "scope": ["ingress"], "validFor": "1h"});
        let proxy = |mesh, name, life| json!({"mesh": mesh, "name": name, "type": "dataplane", "validFor": life});
        // What ends within a second comes first: it has ended when the others are there.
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
            all.push((caller, Some(issuer.token(path, &body).await)));
        }
        let invitation = site
            .torii(&["global", "members", "add", "newcomer=127.0.0.99"], "")
            .await
            .unwrap();
        all.push((Caller::Invited, Some(invitation.trim().to_owned())));
        all.push((Caller::Admin, Some(admin.clone())));
        let callers = Self(all);
        callers.revoke(site).await;
        callers.wait_for_the_end().await;
        callers
    }

    async fn revoke(&self, site: &Playground) {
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
        site.apply(&lists).await.unwrap();
        let zone = site.zone_client(ZONE).unwrap();
        let secrets = torii_resource::registry::by_name("Secret").unwrap();
        assert_eq!(secrets.descriptor.scope, Scope::Mesh);
        wait_until("the zone knows what is revoked", DEADLINE, || async {
            let known = zone.list(&secrets.descriptor, Some("default")).await;
            let known = known.map_err(|error| error.to_string())?;
            let named = |item: &Value| item["name"] == "dataplane-token-revocations-default";
            let found = known.iter().any(named);
            found.then_some(()).ok_or_else(|| "not there".to_owned())
        })
        .await
        .unwrap();
    }

    async fn wait_for_the_end(&self) {
        let ended = [
            Caller::ExpiredUser,
            Caller::ExpiredZone,
            Caller::ExpiredProxy,
        ];
        let last = ended
            .map(|caller| claims(self.token(caller).unwrap())["exp"].as_f64().unwrap())
            .into_iter()
            .fold(0.0, f64::max);
        wait_until("short tokens have ended", DEADLINE, || async {
            let now = std::time::SystemTime::UNIX_EPOCH.elapsed().unwrap();
            let left = last + 1.0 - now.as_secs_f64();
            (left < 0.0).then_some(()).ok_or_else(|| left.to_string())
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
    async fn token(&self, sort: &str, body: &Value) -> String {
        let visit = self.port.enter().await.unwrap();
        let request = visit
            .request(&Method::POST, &format!("/tokens/{sort}"))
            .header("authorization", format!("Bearer {}", self.admin))
            .header("content-type", "application/json")
            .body(whole(body.to_string()))
            .unwrap();
        let response = visit.send(request).await.unwrap();
        let status = response.status();
        let text: Bytes = response.into_body().collect().await.unwrap().to_bytes();
        let text = String::from_utf8(text.to_vec()).unwrap();
        assert!(status.is_success(), "{sort} {body}: {status} {text}");
        text
    }
}

/// Claims of a token.
fn claims(token: &str) -> Value {
    let claims = URL_SAFE_NO_PAD.decode(token.split('.').nth(1).unwrap());
    serde_json::from_slice(&claims.unwrap()).unwrap()
}

/// The token in a context file.
pub(crate) fn token_of(context: &Path) -> String {
    let flags = ConnectionFlags {
        config_file: Some(context.to_owned()),
        ..ConnectionFlags::default()
    };
    let target = ControlPlaneTarget::resolve(&flags).unwrap();
    target.token.unwrap().expose().to_owned()
}
