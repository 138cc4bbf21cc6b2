//! After any sequence of batches, a zone has what a new snapshot would give it.

use proptest::prelude::*;
use proptest::sample::select;
use serde_json::{Value, json};

use torii_api::resources::system_change::{copy, remove};
use torii_resource::meta::label;
use torii_resource::{ResourceKey, Stamp};
use torii_store::Proposal;

use super::*;
use crate::zones::encode::{checkpoint, encode_batch};

fn object(kind: &str, name: &str, spec: &Value) -> Resource {
    Resource {
        key: ResourceKey::new(kind, "", name),
        labels: [].into(),
        spec: spec.to_string().into(),
        created: Stamp::default(),
        modified: Stamp::default(),
    }
}

fn listener_set(name: &str, gateway: &str, secret: &str) -> Resource {
    let listener = json!({ "name": "https", "tls": { "certificateRefs": [{ "name": secret }] } });
    object(
        "ListenerSet",
        name,
        &json!({ "parentRef": { "name": gateway }, "listeners": [listener] }),
    )
}

fn gateway(name: &str, zone: &str, secret: &str) -> Resource {
    let listener = json!({ "name": "https", "tls": { "certificateRefs": [{ "name": secret }] } });
    let mut gateway = object("Gateway", name, &json!({ "listeners": [listener] }));
    gateway.labels.insert(label::ZONES, zone);
    gateway
}

fn initial_view() -> View {
    let mut all = vec![
        object("Mesh", "default", &json!({})),
        listener_set("first.x", "east", "none"),
    ];
    for zone in ["east", "west"] {
        all.push(gateway(&format!("{zone}.x"), zone, "none"));
    }
    all.into_iter().collect()
}

fn versions() -> Vec<Resource> {
    let mut all = vec![
        object("OpaqueSecret", "keys.x", &json!({})),
        object("ACMEStatus", "order.x", &json!({})),
    ];
    let filter = json!({ "extensionRef": { "group": "torii.io", "kind": "AuthenticationPolicy", "name": "login" } });
    for name in ["a", "b"] {
        all.push(object("TLSSecret", &format!("{name}.x"), &json!({})));
        all.push(object(
            "ACMECertificate",
            "order.x",
            &json!({ "secretName": name }),
        ));
        all.extend(["east", "west"].map(|zone| gateway("late.x", zone, name)));
        for gateway in ["east", "west", "late"] {
            all.extend(["a.x", "b.x"].map(|set| listener_set(set, gateway, name)));
        }
        for filters in [json!([]), json!([filter])] {
            let spec = json!({ "parentRefs": [{ "kind": "ListenerSet", "name": name }], "rules": [{ "filters": filters }] });
            all.push(object("HTTPRoute", "a.x", &spec));
        }
    }
    for filters in [json!([]), json!([filter])] {
        let spec = json!({ "parentRefs": [{ "name": "late" }], "rules": [{ "filters": filters }] });
        all.push(object("HTTPRoute", "a.x", &spec));
    }
    for (kind, name) in [
        ("HTTPRoute", "a"),
        ("ListenerSet", "a"),
        ("Gateway", "late"),
    ] {
        let spec = json!({ "targetRefs": [{ "kind": kind, "name": name }], "apiKey": { "secretRef": { "name": "keys" } } });
        all.push(object("AuthenticationPolicy", "login.x", &spec));
    }
    all
}

fn placed(view: &View) -> BTreeSet<(KindName, WireKey)> {
    let placement = GatewayPlacement::new(view);
    view.iter()
        .filter(|object| {
            gateway_api::is_kind(object.key.kind.as_str()) && placement.includes("east", object)
        })
        .map(|object| {
            (
                object.key.kind.clone(),
                scope(Variant::Torii).key(object).unwrap(),
            )
        })
        .collect()
}

/// Each batch lists versions, with whether the object is stored or removed.
fn check_history(batches: Vec<Vec<(Resource, bool)>>) {
    let mut view = initial_view();
    let mut filter =
        GatewayApiFilter::for_zone("east", Variant::Torii, &ViewIndex::new(view.clone()));
    let mut received = placed(&view);
    let mut history = Vec::new();
    for writes in batches {
        let mut changes = BTreeMap::new();
        for (resource, is_stored) in writes {
            let key = resource.key.clone();
            let stored = view.get(&key).map(Arc::as_ref);
            changes.insert(
                key,
                if is_stored {
                    copy(resource, stored)
                } else {
                    stored.map(remove)
                },
            );
        }
        let proposal = Proposal {
            changes: changes.into_values().flatten().collect(),
            ..Proposal::default()
        };
        if !proposal.changes.is_empty()
            && let Some((after, batch)) =
                view.preview(proposal, jiff::Timestamp::UNIX_EPOCH).unwrap()
        {
            let late = ResourceKey::new("Gateway", "", "late.x");
            let old_zone = view
                .get(&late)
                .and_then(|stored| stored.label(label::ZONES));
            let new_zone = after
                .get(&late)
                .and_then(|stored| stored.label(label::ZONES));
            let needs_snapshot = old_zone.is_some() && old_zone != new_zone;
            history.push((batch, placed(&after), needs_snapshot));
            view = after;
        }
    }
    // The stream lags behind `view` until the last batch.
    for (batch, expected, needs_snapshot) in history {
        assert_eq!(filter.apply_batch(&batch, &view), needs_snapshot);
        if needs_snapshot {
            received = expected;
            continue;
        }
        let mut changed = PeerChanges {
            checkpoint: checkpoint("", batch.epoch, batch.revision),
            types: encode_batch(&scope(Variant::Torii), &batch),
            shared: BTreeMap::new(),
        };
        filter.adapt_changes(&batch, &mut changed);
        for (kind, changes) in changed.types {
            for key in changes.removals {
                received.remove(&(kind.clone(), key));
            }
            received.extend(
                changes
                    .upserts
                    .iter()
                    .map(|entry| (kind.clone(), entry.key.clone())),
            );
        }
        assert_eq!(received, expected);
    }
}

#[test]
fn first_gateway_of_zone_needs_snapshot() {
    let view = initial_view();
    let added = gateway("north.x", "north", "none");
    let key = added.key.clone();
    let stored = view.iter().map(Arc::as_ref).cloned();
    let after: View = stored.chain([added]).collect();
    let moved = GatewayPlacement::new(&view).update(&after, &[&key].into());
    assert_eq!(moved, Moved::All);
}

fn writes() -> impl Strategy<Value = Vec<(Resource, bool)>> {
    prop::collection::vec((select(versions()), prop::bool::weighted(0.8)), 1..4)
}

proptest! {
    #[test]
    fn changes_add_up_to_snapshot(batches in prop::collection::vec(writes(), 1..25)) {
        check_history(batches);
    }
}
