//! What a team can store is limited.

use torii_resource::{Resource, ResourceKey, Stamp};

use super::{User, http_route, with_teams};

#[tokio::test]
async fn full_namespace_refuses_only_growth_by_its_team() {
    let fixture = with_teams().await;
    let blog = User::new(&fixture, "ann", &["team-blog"]);
    blog.applies(&http_route("a.blog", "www.blog.example.com"))
        .await;
    for number in 0..32 {
        let pages = Resource {
            key: ResourceKey::new("ConfigMapData", "", &format!("pages-{number}.blog")),
            labels: [].into(),
            spec: format!(r#"{{"data":{{"page":"{}"}}}}"#, "a".repeat(1 << 20)).into(),
            created: Stamp::default(),
            modified: Stamp::default(),
        };
        fixture.store(pages, &[]).await;
    }

    let added = http_route("b.blog", "b.blog.example.com");
    let reason = blog.is_denied(&added).await;
    assert!(reason.contains("bytes to namespace blog"), "{reason}");
    assert_eq!(blog.dry_run(&added).await.status, 403);
    blog.applies(&http_route("a.blog", "blog.example.com"))
        .await;
    let shop = User::new(&fixture, "bob", &["team-shop"]);
    shop.applies(&http_route("a.shop", "shop.example.com"))
        .await;
    let admin = User::admin(&fixture);
    // As `torii-kube` writes.
    let forwarded = admin
        .choosing("close", "PUT", "/torii/resources", Some(&added))
        .await;
    assert_eq!(forwarded.status, 200, "{}", forwarded.text());

    admin
        .applies("{type: ConfigMapData, name: pages-0.blog, spec: {data: {page: a}}}")
        .await;
    blog.applies(&http_route("c.blog", "c.blog.example.com"))
        .await;
}
