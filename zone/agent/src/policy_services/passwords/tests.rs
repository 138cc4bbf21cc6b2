use super::*;

fn hash(password: &str) -> String {
    bcrypt::hash(password, 4).unwrap()
}

fn attempt<'a>(client: &'a str, user: &'a str, password: &'a str) -> Attempt<'a> {
    Attempt {
        client,
        user,
        password: password.as_bytes(),
    }
}

#[tokio::test]
async fn only_current_password_of_listed_user_is_valid() {
    let checker = PasswordChecker::new(1).unwrap();
    let old = hash("old");
    let new = hash("new");
    for (users, user, password, expected) in [
        (&[("ann", &*old)][..], "ann", "old", Verdict::Valid),
        (&[("ann", &*old)], "ann", "new", Verdict::Invalid),
        (&[("ann", &*old)], "ann", "", Verdict::Invalid),
        (&[("ann", &*new)], "ann", "old", Verdict::Invalid),
        // The hash that stands in for an unknown user is one that was verified for this name.
        (&[("bob", &*old)], "ann", "old", Verdict::Invalid),
        (&[("ann", "no hash")], "ann", "no hash", Verdict::Invalid),
        (&[], "ann", "old", Verdict::Invalid),
    ] {
        let verdict = checker.check(users, attempt("a", user, password)).await;
        assert_eq!(verdict, expected, "{user}:{password} in {users:?}");
    }
    let state = checker.lock();
    assert!(state.checks.is_empty() && state.queues.is_empty());
}

#[tokio::test]
async fn only_remembered_password_from_same_address_needs_no_thread() {
    let checker = PasswordChecker::new(1).unwrap();
    let hash = hash("right");
    let users = [("ann", &*hash)];
    checker.check(&users, attempt("a", "ann", "right")).await;
    let at_once = |attempt| checker.begin(&users, attempt).err();
    assert_eq!(at_once(attempt("a", "ann", "right")), Some(Verdict::Valid));
    assert_eq!(at_once(attempt("b", "ann", "right")), None);
    assert_eq!(at_once(attempt("a", "ann", "wrong")), None);
    assert_eq!(at_once(attempt("a", "unknown", "right")), None);
}

/// The test's runtime has one thread, so no check starts before the test waits.
#[tokio::test]
async fn flood_fills_its_own_queue_and_takes_turns_with_others() {
    let flooded_hash = hash("right");
    let other = hash("right");
    let flooded = [("ann", &*flooded_hash)];
    let calm = [("ann", &*other)];
    for (level, length) in QUEUE_LENGTHS.into_iter().enumerate() {
        let checker = PasswordChecker::new(1).unwrap();
        let flood: Vec<_> = (0..100)
            .map(|number: u8| {
                let text = number.to_string();
                let guess = match level {
                    0 => attempt("a", "root", &text),
                    1 => attempt("a", &text, "guess"),
                    _ => attempt(&text, "ann", "guess"),
                };
                checker.begin(&flooded, guess)
            })
            .collect();
        let refused = |guess: &Result<_, _>| matches!(guess, Err(Verdict::Overloaded));
        assert!(flood[length..].iter().all(refused));
        let (users, client) = [(&flooded, "a"), (&flooded, "b"), (&calm, "a")][level];
        let verdict = checker.check(users, attempt(client, "ann", "right")).await;
        assert_eq!(verdict, Verdict::Valid);
        let waiting = flood
            .iter()
            .flatten()
            .filter(|guess| guess.borrow().is_none())
            .count();
        assert!(waiting >= length - 2, "{waiting} of {length} still wait");
    }
}

#[tokio::test]
async fn equal_attempts_share_one_check() {
    let checker = PasswordChecker::new(1).unwrap();
    let hash = hash("right");
    let users = [("ann", &*hash)];
    let checks = (0..200).map(|_| checker.check(&users, attempt("a", "ann", "right")));
    let verdicts = futures::future::join_all(checks).await;
    assert_eq!(verdicts, [Verdict::Valid; 200]);
}

#[test]
fn cache_is_bounded_and_keeps_passwords_in_use() {
    let id = |number: usize| blake3::hash(&number.to_le_bytes());
    let mut verified = VerifiedPasswords::default();
    for number in 0..3 * REMEMBERED {
        verified.insert(id(number), id(number));
        assert!(verified.contains(id(0), id(0)));
    }
    assert!(!verified.contains(id(1), id(1)));
    assert!(verified.newer.len() + verified.older.len() <= 2 * REMEMBERED);
}
