use super::*;

struct Fixture {
    table: RateLimitTable,
    start: Instant,
}

fn gateway(name: &str) -> CountedGateway {
    CountedGateway {
        kind: "Gateway",
        mesh: "default".to_owned(),
        name: name.to_owned(),
    }
}

impl Fixture {
    fn new() -> Self {
        Self {
            table: RateLimitTable::default(),
            start: Instant::now(),
        }
    }

    /// Returns for each limit whether it refuses, the remaining requests, and the seconds to its reset.
    fn check(
        &mut self,
        name: &str,
        second: u64,
        limits: &[(&str, usize)],
    ) -> Vec<(bool, u32, u64)> {
        let now = self.start + Duration::from_secs(second);
        let limits: Vec<_> = limits
            .iter()
            .map(|(descriptor, client)| {
                let limit = LimitDescriptor::parse(descriptor).unwrap();
                (limit, (*client as u128).to_le_bytes())
            })
            .collect();
        let statuses = self
            .table
            .of(&gateway(name), now)
            .check(&limits, now)
            .into_iter()
            .flatten();
        statuses
            .map(|status| {
                (
                    status.refuses,
                    status.remaining,
                    status.until_reset.as_secs(),
                )
            })
            .collect()
    }

    fn edge(&self) -> &GatewayLimits {
        &self.table.0[&gateway("edge")]
    }
}

#[test]
fn window_starts_with_first_request_of_each_gateway_policy_and_client() {
    let mut fixture = Fixture::new();
    for (gateway, second, limit, expected) in [
        ("edge", 5, ("2 60000 limit a", 1), (false, 1, 60)),
        ("edge", 15, ("2 60000 limit a", 1), (false, 0, 50)),
        ("edge", 64, ("2 60000 limit a", 1), (true, 0, 1)),
        ("edge", 64, ("2 60000 limit a", 2), (false, 1, 60)),
        ("edge", 64, ("2 60000 limit b", 1), (false, 1, 60)),
        ("other", 64, ("2 60000 limit a", 1), (false, 1, 60)),
        ("edge", 65, ("2 60000 limit a", 1), (false, 1, 60)),
        // A changed policy keeps its counts.
        ("edge", 66, ("1 10000 limit a", 1), (true, 0, 9)),
        ("edge", 75, ("1 10000 limit a", 1), (false, 0, 10)),
    ] {
        assert_eq!(
            fixture.check(gateway, second, &[limit]),
            [expected],
            "{second}"
        );
    }
}

#[test]
fn refused_request_uses_up_no_other_limit() {
    let mut fixture = Fixture::new();
    let limits = |client| [("3 9000 limit all", 0), ("1 9000 limit each", client)];
    fixture.check("edge", 0, &limits(1));
    for _ in 0..5 {
        assert_eq!(
            fixture.check("edge", 0, &limits(1)),
            [(false, 2, 9), (true, 0, 9)]
        );
    }
    assert_eq!(
        fixture.check("edge", 0, &limits(2)),
        [(false, 1, 9), (false, 0, 9)]
    );
    assert_eq!(fixture.edge().policies["each"].totals.limited, 5);
}

#[test]
fn shadow_mode_counts_but_never_refuses() {
    let mut fixture = Fixture::new();
    for remaining in [8, 7, 6] {
        let statuses = fixture.check("edge", 0, &[("1 9000 shadow a", 0), ("9 9000 limit b", 0)]);
        assert_eq!(statuses, [(false, 0, 9), (false, remaining, 9)]);
    }
    let expected = Totals {
        allowed: 1,
        limited: 0,
        shadowed: 2,
    };
    assert_eq!(fixture.edge().policies["a"].totals, expected);
}

#[test]
fn flood_of_keys_is_bounded_and_spares_small_policy() {
    let mut fixture = Fixture::new();
    let small = [("1 9000 limit small", 0)];
    fixture.check("edge", 0, &small);
    for policy in ["1 9000 limit a", "1 9000 limit b", "1 9000 limit c"] {
        for client in 0..=MAX_POLICY_CLIENTS {
            assert!(!fixture.check("edge", 0, &[(policy, client)])[0].0);
        }
        assert!(fixture.check("edge", 0, &[(policy, MAX_POLICY_CLIENTS)])[0].0);
        let sizes = || {
            fixture
                .edge()
                .policies
                .values()
                .map(|policy| policy.windows.len())
        };
        assert!(sizes().all(|size| size <= MAX_POLICY_CLIENTS));
        assert_eq!(sizes().sum::<usize>(), fixture.edge().clients);
        assert!(fixture.edge().clients <= MAX_GATEWAY_CLIENTS);
    }
    assert!(fixture.check("edge", 0, &small)[0].0);
    fixture.table.expire(fixture.start + Duration::from_secs(9));
    assert_eq!(
        (fixture.edge().clients, fixture.edge().policies.len()),
        (0, 4)
    );
    fixture.table.expire(fixture.start + RETENTION);
    assert!(fixture.table.0.is_empty());
}

#[test]
fn invented_policies_are_bounded() {
    let mut fixture = Fixture::new();
    for number in 0..=MAX_POLICIES {
        let statuses = fixture.check("edge", 0, &[(&format!("1 9000 limit p{number}"), 0)]);
        assert_eq!(statuses.is_empty(), number == MAX_POLICIES);
    }
    for invalid in [
        "1 9000 limit",
        "1 9000 off a",
        "1 86400001 limit a",
        "1 9 limit a\"b",
    ] {
        assert_eq!(LimitDescriptor::parse(invalid), None, "{invalid}");
    }
}
