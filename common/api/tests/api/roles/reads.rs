//! Reads: items, lists, history, dry runs, watches and reports.

use std::sync::Arc;

use serde_json::{Value, json};
use torii_api_types::explain::{Explanation, RouteChoice};
use torii_api_types::status::{ReportedProblem, ReportedZone, Status};
use torii_auth::Identity;
use torii_resource::ResourceKey;
use torii_status_proto::traffic::v1 as traffic;

use super::{User, detail, http_route, role_for, with_teams};
use crate::fixture::Fixture;
use crate::watch::next_event;

fn names(items: &Value) -> Vec<&str> {
    let items = items.as_array().into_iter().flatten();
    items.map(|item| item["name"].as_str().unwrap()).collect()
}

/// Returns a control plane where each team has two routes, and the revision that created them.
async fn with_routes() -> (Fixture, u64) {
    let fixture = with_teams().await;
    let routes = ["a.blog", "b.shop", "c.blog", "d.shop"]
        .map(|name| http_route(name, &format!("{}.example.com", &name[2..])));
    let revision = User::admin(&fixture).applies(&routes.join("\n---\n")).await;
    (fixture, revision)
}

#[tokio::test]
async fn default_binding_gives_read_access_until_it_is_replaced() {
    let fixture = Fixture::global().await;
    let jo = User::new(&fixture, "jo", &[]);
    assert_eq!(jo.get("/meshes").await.status, 200);
    let replaced = User::admin(&fixture)
        .apply("{type: AccessRoleBinding, name: default}")
        .await;
    assert!(
        replaced.text().contains("replaces the shipped binding"),
        "{}",
        replaced.text()
    );
    for path in [
        "/meshes",
        "/meshes/default",
        "/torii/watch",
        "/torii/changes/1",
        "/torii/traffic",
        "/torii/hostnames",
    ] {
        assert_eq!(jo.get(path).await.status, 403, "{path}");
    }
    assert_eq!(jo.get("/torii/access").await.json()["rules"], json!([]));
    let deleted = fixture.delete("/accessrolebindings/default").await;
    assert!(
        deleted.text().contains("applies again"),
        "{}",
        deleted.text()
    );
    assert_eq!(jo.get("/meshes").await.status, 200);
}

#[tokio::test]
async fn list_history_and_get_show_only_readable_resources() {
    let (fixture, revision) = with_routes().await;
    let shop = User::new(&fixture, "sam", &["team-shop"]);
    let first = shop.get("/httproutes?size=1").await.json();
    assert_eq!(
        (&first["total"], names(&first["items"])),
        (&json!(2), vec!["b.shop"])
    );
    let last = shop.get("/httproutes?size=1&offset=1").await.json();
    assert_eq!(
        (&last["next"], names(&last["items"])),
        (&Value::Null, vec!["d.shop"])
    );
    let changes = shop
        .get(&format!("/torii/changes/1..{revision}"))
        .await
        .json();
    assert_eq!(names(&changes["documents"]), ["b.shop", "d.shop"]);

    assert_eq!(shop.get("/httproutes/b.shop").await.status, 200);
    for query in [String::new(), format!("?revision={revision}")] {
        let existing = shop.get(&format!("/httproutes/a.blog{query}")).await;
        let missing = shop.get(&format!("/httproutes/x.blog{query}")).await;
        assert_eq!([existing.status, missing.status], [403; 2]);
        assert_eq!(
            detail(&existing)
                .replace("a.blog", "x.blog")
                .replace("name a", "name x"),
            detail(&missing)
        );
    }
    for path in [
        "/gateways",
        "/tlssecrets",
        "/opaquesecrets",
        "/secrets",
        "/torii/hostnames",
        "/torii/audit",
    ] {
        assert_eq!(shop.get(path).await.status, 403, "{path}");
    }
}

#[tokio::test]
async fn dry_run_needs_only_read_access_and_reveals_nothing_else() {
    let (fixture, revision) = with_routes().await;
    let viewer = "{type: AccessRoleBinding, name: ci, subjects: [{type: User, name: ci}], roles: [viewer], scope: {hostnames: [shop.example.com]}}";
    let secret = "{type: Secret, mesh: default, name: s, data: aHVudGVyMg==}";
    let writer = role_for("wes", "[{access: [UPDATE], types: [Secret]}]");
    User::admin(&fixture)
        .applies(&[viewer, secret, &writer].join("\n---\n"))
        .await;
    let ci = User::new(&fixture, "ci", &[]);
    let changed = http_route("b.shop", "shop.example.com").replace("80", "81");
    assert_eq!(
        ci.dry_run(&changed).await.json()["documents"][0]["outcome"],
        "Updated"
    );
    ci.is_denied(&changed).await;
    for document in [&*http_route("a.blog", "shop.example.com"), secret] {
        let response = ci.dry_run(document).await;
        assert_eq!(response.status, 403, "{}", response.text());
        assert!(!response.text().contains("blog.example.com"));
    }
    let undo = ci
        .call("POST", &format!("/torii/undo/{revision}?dryRun=true"), None)
        .await;
    assert_eq!(undo.status, 403);
    // Other routes reject the parameter.
    assert_eq!(
        ci.call("DELETE", "/httproutes/b.shop?dryRun=true", None)
            .await
            .status,
        400
    );

    let preview = User::new(&fixture, "wes", &[])
        .dry_run(&secret.replace("aHVudGVyMg==", "YQ=="))
        .await;
    assert_eq!(preview.status, 200, "{}", preview.text());
    assert!(!preview.text().contains("aHVudGVyMg=="));
}

#[tokio::test]
async fn watch_follows_permissions_and_ends_when_binding_is_removed() {
    let (fixture, _) = with_routes().await;
    let admin = User::admin(&fixture);
    let shop = User::new(&fixture, "sam", &["team-shop"]);
    let mut watch = fixture
        .stream(shop.request("GET", "/torii/watch", None))
        .await;
    let mut next = async || loop {
        let event = next_event(&mut watch).await;
        if event["resync"] == true || !names(&event["changes"]).is_empty() {
            break event;
        }
    };
    admin
        .applies(&http_route("e.blog", "blog.example.com"))
        .await;
    admin
        .applies(&http_route("f.shop", "shop.example.com"))
        .await;
    assert_eq!(names(&next().await["changes"]), ["f.shop"]);
    admin
        .applies(&http_route("f.shop", "blog.example.com"))
        .await;
    let moved = next().await;
    assert_eq!(
        (names(&moved["changes"]), &moved["changes"][0]["resource"]),
        (vec!["f.shop"], &Value::Null)
    );

    fixture.delete("/accessrolebindings/shop").await;
    admin
        .applies(&http_route("g.shop", "shop.example.com"))
        .await;
    assert_eq!(next().await["resync"], true);
    assert!(http_body_util::BodyExt::frame(&mut watch).await.is_none());
    assert_eq!(shop.get("/torii/watch").await.status, 403);
}

#[tokio::test]
async fn status_and_counters_cover_only_readable_routes() {
    let (fixture, _) = with_routes().await;
    let keys = [
        ("HTTPRoute", "", "a.blog"),
        ("HTTPRoute", "", "b.shop"),
        ("Secret", "default", "s"),
    ];
    let problems = keys.map(|(kind, mesh, name)| {
        ReportedProblem::default().about(&ResourceKey::new(kind, mesh, name))
    });
    let zone = ReportedZone {
        problems: problems.to_vec(),
        ..ReportedZone::default()
    };
    let mut status = Status {
        problems: problems.to_vec(),
        zones: vec![zone],
        ..Status::default()
    };
    let sam = Identity::user("sam".to_owned(), vec!["team-shop".to_owned()]);
    fixture.api.report_filter(&sam).unwrap().status(&mut status);
    assert_eq!(status.problems, problems[1..2]);
    assert_eq!(status.zones[0].problems, problems[1..2]);

    User::admin(&fixture)
        .applies("{type: Zone, name: east}")
        .await;
    let series = |route: &str| traffic::Series {
        route: format!("HTTPRoute/{route}/rule/0/match/0"),
        ..Default::default()
    };
    let gateway = traffic::GatewayTraffic {
        // The last is the zone's own route, which only has the name of the team's global one.
        series: ["a.blog_global", "b.shop_global", "d.shop"]
            .map(series)
            .into(),
        ..Default::default()
    };
    fixture
        .api
        .traffic
        .insert(Arc::new(traffic::ReceivedTraffic {
            zone: "east".to_owned(),
            report: Some(traffic::ZoneTrafficReport {
                gateways: vec![gateway],
            }),
            ..Default::default()
        }));
    let rows = async |user: User<'_>| {
        user.get("/torii/traffic?level=route").await.json()["rows"].to_string()
    };
    assert!(rows(User::admin(&fixture)).await.contains("a.blog"));
    let shop_rows = rows(User::new(&fixture, "sam", &["team-shop"])).await;
    assert!(
        shop_rows.contains("b.shop") && !shop_rows.contains("a.blog"),
        "{shop_rows}"
    );
    assert!(!shop_rows.contains("d.shop"), "{shop_rows}");
}

#[tokio::test]
async fn access_check_agrees_with_requests() {
    let (fixture, _) = with_routes().await;
    let blog = User::new(&fixture, "bo", &["team-blog", "golf"]);
    for (query, allowed) in [
        (
            "access=create&kind=httproutes&namespace=blog&hostnames=blog.example.com",
            true,
        ),
        ("access=create&kind=httproutes&namespace=blog", false),
        (
            "access=create&kind=httproutes&hostnames=blog.example.com",
            false,
        ),
        ("access=update&kind=HTTPRoute&name=a.blog", true),
        (
            "access=update&kind=HTTPRoute&name=a&namespace=blog&hostnames=shop.example.com",
            false,
        ),
        ("access=delete&kind=HTTPRoute&name=b.shop", false),
        ("access=read&kind=secrets", false),
        ("access=administer", false),
    ] {
        let decision = blog
            .get(&format!("/torii/access/check?{query}"))
            .await
            .json();
        assert_eq!(decision["allowed"], allowed, "{query}: {decision}");
    }
    assert_eq!(blog.get("/torii/access/check?access=fly").await.status, 400);
    assert_eq!(blog.get("/torii/access?groups=team-shop").await.status, 403);
    let blog_access = blog.get("/torii/access").await.json();
    assert_eq!(blog_access["unboundGroups"], json!(["golf"]));
    let asked = fixture
        .get("/torii/access?user=bo&groups=team-blog,golf")
        .await;
    assert_eq!(asked.json(), blog_access);
}

/// The global control plane does not store the routes that are written in a zone.
#[tokio::test]
async fn route_with_same_name_does_not_reveal_explanation_of_other_host() {
    let fixture = with_teams().await;
    let blog_route = http_route("www.blog", "shop.example.com");
    User::new(&fixture, "sam", &["team-shop"])
        .applies(&blog_route)
        .await;
    let sam = Identity::user("sam".to_owned(), vec!["team-shop".to_owned()]);
    let filter = fixture.api.report_filter(&sam).unwrap();
    for (host, server_name, is_shown) in [
        ("SHOP.example.com:8080", None, true),
        ("blog.example.com", None, false),
        ("shop.example.com", Some("blog.example.com"), false),
    ] {
        let mut explanation = Explanation::default();
        explanation.request.host = host.to_owned();
        explanation.request.server_name = server_name.map(str::to_owned);
        explanation.route.chosen = Some(RouteChoice {
            route: "HTTPRoute www.blog".to_owned(),
            rule: 0,
            r#match: 0,
            condition: String::new(),
            reason: String::new(),
        });
        assert_eq!(filter.explanation(&mut explanation, ""), is_shown, "{host}");
    }
}
