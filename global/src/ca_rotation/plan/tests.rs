use torii_store::{Store, StoreConfig};

use super::*;

const MEMBERS: [&str; 3] = ["a", "b", "c"];

fn now() -> Timestamp {
    Timestamp::from_second(1_800_000_000).unwrap()
}

/// The names of the members that are waited for.
fn late(view: &View) -> Vec<String> {
    let taken = ca_state::of(view).unwrap().taken();
    nodes(view, &taken, MEMBERS.into_iter())
}

/// A node notes that it has taken over what the state says, and shows a certificate of this authority.
async fn note(store: &Store, node: &str, shown: &str) {
    let taken = ca_state::of(&store.view()).unwrap().taken();
    let (mark, value) = node_mark(node, &taken, shown);
    let proposal = Proposal {
        marks: [(mark, Some(value))].into(),
        ..Proposal::default()
    };
    store.propose(proposal).await.unwrap();
}

fn secret(view: &View, name: &str) -> Option<Vec<u8>> {
    let stored = view.get(&secret_key(name))?;
    stored.decode::<GlobalSecret>().unwrap().data
}

#[tokio::test]
async fn each_step_waits_for_every_node_and_the_last_forgets_the_old_key() {
    let folder = tempfile::tempdir().unwrap();
    let store = Store::open(StoreConfig::single("a", folder.path()), None);
    let store = store.await.unwrap();
    let old = Ca::generate(crate::init::CA_NAME, now()).unwrap();
    let new = Ca::generate(&name(now()), now()).unwrap();
    let (old_name, new_name) = (crate::init::CA_NAME, name(now()));

    let begun = begin(&store.view(), old.certificate_pem(), &new);
    store.propose(begun.clone()).await.unwrap();
    assert!(store.propose(begun).await.is_err(), "two begin at once");
    assert_eq!(late(&store.view()), MEMBERS);
    for node in MEMBERS {
        note(&store, node, old_name).await;
    }
    assert!(late(&store.view()).is_empty());
    let learning = ca_state::of(&store.view()).unwrap();
    assert_eq!(learning.clone().taken().issuer, old_name);

    let issuing = issue(&store.view(), learning.clone()).unwrap();
    store.propose(issuing.clone()).await.unwrap();
    assert!(store.propose(issuing).await.is_err(), "it is done");
    let view = store.view();
    assert_eq!(secret(&view, CA_KEY), Some(new.key_pem().into_bytes()));
    assert_eq!(secret(&view, NEXT_KEY), None);
    let issuing = ca_state::of(&view).unwrap();
    assert_eq!(issuing.clone().taken().issuer, new_name);
    assert_eq!(late(&view), MEMBERS, "they show what they have");
    note(&store, "a", &new_name).await;
    assert_eq!(late(&store.view()), ["b", "c"]);

    store
        .propose(end(&store.view(), issuing).unwrap())
        .await
        .unwrap();
    let view = store.view();
    let over = ca_state::of(&view).unwrap();
    assert_eq!(over.authorities.trusted, [new.certificate_pem()]);
    assert_eq!(over.authorities.ended, [fingerprint(old.certificate())]);
    assert_eq!(view.marks().count(), 0);
    store.shutdown().await;
}

#[test]
fn who_would_be_cut_off_is_named_with_what_to_do() {
    let zone = |name: &str, kind: &str, connected: bool, authorities: &str| ReportedZone {
        name: name.to_owned(),
        kind: kind.to_owned(),
        connected: Some(connected),
        authorities: authorities.to_owned(),
        ..ReportedZone::default()
    };
    let zones = [
        zone("knows", "torii", true, "digest"),
        zone("old", "torii", true, ""),
        zone("away", "torii", false, "another"),
        zone("kuma", "kuma", true, ""),
    ];
    let token = |name: &str, kind: &str, revoked: bool| TokenRecord {
        id: format!("id-{name}"),
        kind: kind.to_owned(),
        name: name.to_owned(),
        mesh: String::new(),
        rights: Vec::new(),
        expires: now(),
        key: None,
        by: String::new(),
        revoked,
    };
    let tokens = [
        token("jo", "user", false),
        token("thief", "user", true),
        token("east", "zone", false),
    ];
    let told = others(&View::default(), "digest", &zones, &tokens);
    let begin = [
        "zone old has not",
        "zone away is not",
        "zone kuma is Kuma's",
        "user jo",
    ];
    assert_eq!(told.len(), begin.len(), "{told:?}");
    for (line, begin) in told.iter().zip(begin) {
        assert!(line.starts_with(begin), "{line}");
    }
    let said = |names: &[&str]| {
        let names: Vec<String> = names.iter().map(|name| (*name).to_owned()).collect();
        informed("digest", &names, &zones, &tokens)
    };
    assert_eq!(said(&["kuma", "nobody"]).unwrap_err(), "nobody");
    assert_eq!(said(&["kuma", "jo"]).unwrap().len(), 2);
}
