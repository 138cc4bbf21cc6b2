//! RateLimit: the response to requests that exceed the limit.

use super::fixture::PolicyFixture;

pub(super) async fn excess_requests_get_configured_response(fixture: &PolicyFixture) {
    fixture.apply_example("rate-limit").await;
    let before = fixture.app.hits("GET /");
    for _ in 0..3 {
        assert_eq!(fixture.get("/").await.status.as_u16(), 200);
    }
    let limited = fixture.get("/").await;
    assert_eq!(limited.status.as_u16(), 429);
    assert_eq!(limited.header("x-rate-limited"), "true");
    assert_eq!(fixture.app.hits("GET /") - before, 3);

    let replacements = [
        ("requests: 3", "requests: 1"),
        ("interval: 10s", "interval: 1h"),
        ("status: 429", "status: 503"),
        ("x-rate-limited", "x-too-much"),
    ];
    fixture.apply_modified("rate-limit", &replacements).await;
    assert_eq!(fixture.get("/").await.status.as_u16(), 200);
    let limited = fixture.get("/").await;
    assert_eq!(limited.status.as_u16(), 503);
    assert_eq!(limited.header("x-too-much"), "true");
    fixture.delete("ratelimit", "demo-app").await;
    assert_eq!(fixture.get("/").await.status.as_u16(), 200);
}
