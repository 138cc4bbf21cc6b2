//! Tokens and certificates from their making to their end, by the commands of an operator.

use torii_api_types::status::Status;
use torii_auth::tls::Ca;
use torii_auth::{Validity, token};
use torii_local::{Playground, wait_until};

use crate::served::ends_with;
use crate::{DEADLINE, without_envoy};

async fn told(site: &Playground, what: &str, fits: impl Fn(&Status) -> bool) {
    wait_until(what, DEADLINE, || async {
        let status = site.status().await.map_err(|error| error.to_string())?;
        fits(&status)
            .then_some(())
            .ok_or_else(|| format!("{status:?}"))
    })
    .await
    .unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn keys_are_rotated_and_lost_and_the_operator_is_never_shut_out() {
    let site = Playground::start(without_envoy().nodes(1).zones(&["east"]))
        .await
        .unwrap();
    let first = ["delete", "GlobalSecret", "user-token-signing-key-1"];
    let refused = site.torii(&first, "").await.unwrap_err().to_string();
    assert!(refused.contains("no key would be left"), "{refused}");

    let told_of = site.torii(&["tokens", "rotate", "user"], "").await.unwrap();
    assert!(told_of.contains("user-token-signing-key-2"), "{told_of}");
    // The context has a token of the new key now.
    site.torii(&first, "").await.unwrap();
    site.status().await.unwrap();

    // Whoever owns the machine needs no token.
    let folder = site.layout().data_dir(&site.layout().node_name(0));
    let folder = folder.display().to_string();
    let made = [
        "global",
        "admin-token",
        "--data-dir",
        &folder,
        "--valid-for",
        "1h",
    ];
    let token = site.torii(&made, "").await.unwrap();
    site.torii(&["status", "--token", token.trim()], "")
        .await
        .unwrap();
    let audit = site.torii(&["audit"], "").await.unwrap();
    assert!(audit.contains("on the machine of node"), "{audit}");
    let id = token::id(token.trim()).unwrap();
    let listed = site.torii(&["tokens", "list"], "").await.unwrap();
    assert!(
        listed.contains(&id) && !listed.contains(token.trim()),
        "{listed}"
    );
    site.torii(&["tokens", "revoke", &id], "").await.unwrap();
    let used = site.torii(&["status", "--token", token.trim()], "").await;
    assert!(used.unwrap_err().to_string().contains("revoked"));

    // A zone that has no private key of the mesh makes tokens for its own proxies.
    let secrets = site
        .torii_in("east", &["get", "secrets", "-o", "yaml"], "")
        .await
        .unwrap();
    assert!(
        secrets.contains("dataplane-token-signing-public-key-default-1"),
        "{secrets}"
    );
    assert!(
        !secrets.contains("\nname: dataplane-token-signing-key-default-1"),
        "{secrets}"
    );
    let make = ["generate", "dataplane-token", "--name", "gw"];
    site.torii_in("east", &make, "").await.unwrap();
    site.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn what_has_ended_and_what_ends_is_told_with_its_reason() {
    let site = Playground::start(without_envoy().nodes(1).zones(&["east"]))
        .await
        .unwrap();
    told(&site, "the zone's token is among what ends", |status| {
        status.ends.iter().any(|end| end.of == "Zone east")
    })
    .await;
    let revoke = ["tokens", "revoke", "--name", "east"];
    site.torii(&revoke, "").await.unwrap();
    told(&site, "why the zone is gone", |status| {
        let mut zones = status.zones.iter();
        zones.any(|zone| zone.ended.contains("revoked"))
    })
    .await;

    let now = jiff::Timestamp::now();
    let day = std::time::Duration::from_secs(86_400);
    let ca = Ca::generate("test", now - 40 * day).unwrap();
    let issued = ca.issue("a", ["a.test"], 20 * day, now - 40 * day);
    let issued = issued.unwrap();
    assert!(
        Validity::of_pem(issued.certificate_pem.as_bytes())
            .unwrap()
            .is_over(now)
    );
    let pem = format!("{}{}", issued.certificate_pem, issued.key_pem);
    let data = base64::Engine::encode(&base64::engine::general_purpose::STANDARD, pem);
    let yaml = format!(
        "type: Secret\nmesh: default\nname: site\ndata: {data}\n---\ntype: MeshGateway\nmesh: default\nname: shop\n\
         selectors: [{{match: {{kuma.io/service: shop}}}}]\nconf:\n  listeners:\n  - port: 8443\n    protocol: HTTPS\n    \
         hostname: a.test\n    tls: {{mode: TERMINATE, certificates: [{{secret: site}}]}}\n"
    );
    let waited = site.torii(&["apply", "-f", "-", "--wait=3s"], &yaml).await;
    let said = ends_with(3, waited);
    assert!(
        said.contains("the certificate has ended 20 days ago"),
        "{said}"
    );
    told(&site, "the certificate that has ended", |status| {
        let mut problems = status.problems.iter();
        problems.any(|problem| {
            problem.resource == "Secret default/site"
                && problem.reason.contains("has ended 20 days ago")
        })
    })
    .await;
    let secrets = site.torii(&["get", "secrets"], "").await.unwrap();
    assert!(secrets.contains("ended"), "{secrets}");
    site.stop().await;
}
