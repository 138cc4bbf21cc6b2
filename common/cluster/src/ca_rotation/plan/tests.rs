use torii_store::{Store, StoreConfig};

use super::*;

const KIND: ClusterKind = ClusterKind::Global;
const MEMBERS: [&str; 3] = ["a", "b", "c"];

fn now() -> Timestamp {
    Timestamp::from_second(1_800_000_000).unwrap()
}

/// Returns the members that the rotation is waiting for.
fn unready_members(view: &View) -> Vec<String> {
    let applied = ca_state::load(view, KIND).unwrap().into_applied();
    pending_nodes(view, &applied, MEMBERS.into_iter())
}

/// Records that `node` applied the current bundle and presents a certificate from `issuer`.
async fn acknowledge(store: &Store, node: &str, issuer: &str) {
    let applied = ca_state::load(&store.view(), KIND).unwrap().into_applied();
    let (metadata_key, value) = node_ack(node, &applied, issuer);
    let proposal = Proposal {
        metadata: [(metadata_key, Some(value))].into(),
        ..Proposal::default()
    };
    store.propose(proposal).await.unwrap();
}

fn secret(view: &View, name: &str) -> Option<Vec<u8>> {
    let stored = view.get(&secret_key(name))?;
    stored.decode::<GlobalSecret>().unwrap().data
}

#[tokio::test]
async fn each_phase_waits_for_all_nodes_and_rotation_discards_old_key() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(StoreConfig::single("a", dir.path()), None)
        .await
        .unwrap();
    let old = Ca::generate(crate::init::CA_NAME, now()).unwrap();
    let new = Ca::generate(&next_ca_name(now()), now()).unwrap();
    let old_name = crate::init::CA_NAME;
    let new_name = next_ca_name(now());

    let start = start_trust_phase(&store.view(), KIND, old.certificate_pem(), &new);
    store.propose(start.clone()).await.unwrap();
    assert!(
        store.propose(start).await.is_err(),
        "a concurrent start must conflict"
    );
    assert_eq!(unready_members(&store.view()), MEMBERS);
    for node in MEMBERS {
        acknowledge(&store, node, old_name).await;
    }
    assert!(unready_members(&store.view()).is_empty());
    let trust_phase = ca_state::load(&store.view(), KIND).unwrap();
    assert_eq!(trust_phase.clone().into_applied().issuer, old_name);

    let reissue = start_reissue_phase(&store.view(), KIND, trust_phase.clone()).unwrap();
    store.propose(reissue.clone()).await.unwrap();
    assert!(
        store.propose(reissue).await.is_err(),
        "a repeated transition must conflict"
    );
    let view = store.view();
    assert_eq!(secret(&view, CA_KEY), Some(new.key_pem().into_bytes()));
    assert_eq!(secret(&view, NEXT_CA_KEY), None);
    let reissue = ca_state::load(&view, KIND).unwrap();
    assert_eq!(reissue.clone().into_applied().issuer, new_name);
    assert_eq!(
        unready_members(&view),
        MEMBERS,
        "nodes must acknowledge the new phase"
    );
    acknowledge(&store, "a", &new_name).await;
    assert_eq!(unready_members(&store.view()), ["b", "c"]);

    store
        .propose(complete_rotation(&store.view(), KIND, reissue).unwrap())
        .await
        .unwrap();
    let view = store.view();
    let completed = ca_state::load(&view, KIND).unwrap();
    assert_eq!(completed.trust_bundle.trusted, [new.certificate_pem()]);
    assert_eq!(
        completed.trust_bundle.retired,
        [fingerprint(old.certificate())]
    );
    assert_eq!(view.metadata().count(), 0);
    store.shutdown().await;
}

#[test]
fn pending_clients_lists_zones_and_users_that_would_lose_access() {
    let zone = |name: &str, kind: &str, connected: bool, digest: &str| ReportedZone {
        name: name.to_owned(),
        kind: ZoneKind::from_name(kind),
        connected: Some(connected),
        trust_bundle_digest: digest.to_owned(),
        ..ReportedZone::default()
    };
    let zones = [
        zone("knows", "torii", true, "digest"),
        zone("old", "torii", true, ""),
        zone("away", "torii", false, "another"),
        zone("kuma", "kuma", true, ""),
    ]
    .map(CaClient::from);
    let token = |name: &str, kind: &str, revoked: bool| TokenRecord {
        id: format!("id-{name}"),
        kind: kind.to_owned(),
        name: name.to_owned(),
        mesh: String::new(),
        permissions: Vec::new(),
        expires: now(),
        no_renewal: false,
        key: None,
        by: String::new(),
        revoked,
    };
    let tokens = [
        token("jo", "user", false),
        token("thief", "user", true),
        token("east", "zone", false),
    ];
    let lines = pending_clients(&View::default(), KIND, "digest", &zones, &tokens);
    let prefix = [
        "zone old has not",
        "zone away is not",
        "zone kuma runs Kuma",
        "user jo",
    ];
    assert_eq!(lines.len(), prefix.len(), "{lines:?}");
    for (line, prefix) in lines.iter().zip(prefix) {
        assert!(line.starts_with(prefix), "{line}");
    }
    let assume = |names: &[&str]| {
        let names: Vec<String> = names.iter().map(|name| (*name).to_owned()).collect();
        assume_trusted("digest", &names, &zones, &tokens)
    };
    assert_eq!(assume(&["kuma", "unknown"]).unwrap_err(), "unknown");
    assert_eq!(assume(&["kuma", "jo"]).unwrap().len(), 2);
}
