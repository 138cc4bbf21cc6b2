//! Tests the isolation model of SECURITY.md with generated objects of the namespace `tenant`.
//!
//! The kinds come from the registry and their specs from their schemas, so a new kind is covered
//! without being listed. If it never gets an accepted spec or an effect, add the values that it needs
//! to `isolation/values.yaml`, or what it refers to to `isolation/zone.yaml`.
//!
//! `TORII_ISOLATION_CASES` sets the number of specs per kind, and `TORII_ISOLATION_SEED` selects others.

mod cases;
mod changes;
mod generator;
mod zones;

use torii_resource::kinds::Dataplane;
use torii_resource::{Kind as _, registry};

use generator::Generator;
use zones::{TenantObject, Zones};

const DEFAULT_CASES: u64 = 6;
/// How many specs a kind may need until one has an effect.
const MAX_CASES_WITHOUT_EFFECT: u64 = 300;

#[expect(
    clippy::disallowed_methods,
    reason = "the test reads its settings from the environment"
)]
fn setting(name: &str, default: u64) -> u64 {
    std::env::var(name).map_or(default, |value| value.parse().unwrap())
}

#[test]
fn tenant_changes_only_its_own_traffic_and_receives_no_foreign_secret() {
    let cases = setting("TORII_ISOLATION_CASES", DEFAULT_CASES);
    let seed = setting("TORII_ISOLATION_SEED", 0);
    let mut zones = Zones::new();
    let check = |zones: &mut Zones, objects: &[TenantObject], home: usize| {
        let outcome = zones.try_objects(objects, home);
        outcome
            .unwrap_or_else(|violation| panic!("seed {seed}: {violation}\ncaused by {objects:#?}"))
    };
    // A Dataplane may claim any address, but its tags are confined.
    let kinds = registry::KINDS.iter().filter(|kind| {
        kind.is_safe_for_tenants() || kind.descriptor.name == Dataplane::DESCRIPTOR.name
    });
    let mut effective = Vec::new();
    let mut uncovered = Vec::new();
    for kind in kinds {
        let name = kind.descriptor.name;
        let mut generator = Generator::new(seed, name);
        // Policies have far more ways to select proxies and destinations than other kinds.
        let wanted = if kind.is_target_ref_policy() {
            3 * cases
        } else {
            cases
        };
        let mut tried = 0;
        let mut accepted = 0;
        let mut with_effect = 0;
        while tried < wanted || with_effect == 0 && tried < MAX_CASES_WITHOUT_EFFECT {
            tried += 1;
            let Some(object) = generator.object(kind) else {
                continue;
            };
            let has_effect = check(
                &mut zones,
                std::slice::from_ref(&object),
                generator.below(2),
            );
            let is_accepted = object.is_accepted();
            accepted += u64::from(is_accepted);
            with_effect += u64::from(is_accepted && has_effect);
            effective.extend(has_effect.then_some(object));
        }
        zones.restart();
        println!(
            "{name}: {tried} tried, {accepted} accepted, {with_effect} of them with an effect"
        );
        uncovered.extend((with_effect == 0).then_some(name));
    }
    assert!(
        uncovered.is_empty(),
        "no accepted spec has an effect: {uncovered:?}"
    );

    // Objects refer to and merge with each other.
    let mut generator = Generator::new(seed, "combinations");
    for _ in 0..cases {
        let objects: Vec<_> = (0..8).map(|_| generator.pick(&effective).clone()).collect();
        check(&mut zones, &objects, generator.below(2));
    }
}
