//! Tests `torii context` against a file with two contexts.

use std::fs;

use super::*;

const TWO_CONTEXTS: &str = "\
current: demo
contexts:
  demo: {address: \"https://127.0.0.11:5682\", ca: PEM, token: top-secret}
  east: {address: \"https://127.0.0.21:5682\", ca: PEM}
";

fn context_file() -> (tempfile::TempDir, impl Fn() -> FileFlag) {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("context.yaml");
    fs::write(&path, TWO_CONTEXTS).unwrap();
    let flag = move || FileFlag {
        config_file: Some(path.clone()),
    };
    (dir, flag)
}

#[test]
fn list_marks_current_context() {
    let (_dir, flag) = context_file();
    let text = list::List { file: flag() }.run().unwrap();
    assert_eq!(
        text,
        "CURRENT  NAME  ADDRESS\n*        demo  https://127.0.0.11:5682\n         east  https://127.0.0.21:5682\n"
    );
}

#[test]
fn use_switches_context_and_rejects_unknown_name() {
    let (_dir, flag) = context_file();
    let use_context = |name: &str| {
        switch::Use {
            name: name.to_owned(),
            file: flag(),
        }
        .run()
    };
    use_context("east").unwrap();
    assert_eq!(flag().load().unwrap().1.current.as_deref(), Some("east"));
    let error = use_context("west").unwrap_err().to_string();
    assert!(error.contains("demo, east"), "{error}");
}

#[test]
fn show_hides_token() {
    let (_dir, flag) = context_file();
    let show = show::Show {
        name: None,
        file: flag(),
    };
    let text = show.run().unwrap();
    assert!(
        text.contains("token      yes") && !text.contains("top-secret"),
        "{text}"
    );
}

#[test]
fn context_can_be_added_renamed_and_deleted() {
    let (dir, flag) = context_file();
    let ca = dir.path().join("ca.crt");
    let token = dir.path().join("jo.token");
    fs::write(&ca, "PEM").unwrap();
    let generated = rcgen::generate_simple_self_signed(vec!["a".to_owned()]).unwrap();
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let add = |name: &str, address: &str| {
        let add = add::Add {
            name: name.to_owned(),
            address: vec![address.to_owned(), "https://127.0.0.2:1".to_owned()],
            ca_file: ca.clone(),
            token_file: token.clone(),
            current: true,
            file: flag(),
        };
        runtime.block_on(add.run(Terminal::detect()))
    };
    let assert_rejected = |address: &str, expected: &str| {
        let error = add("shop", address).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    };
    fs::write(&token, "").unwrap();
    assert_rejected("https://127.0.0.1:1", "jo.token is empty");
    fs::write(&token, "a.b.c\n").unwrap();
    assert_rejected("https://127.0.0.1:1", "no certificate");
    fs::write(&ca, generated.cert.pem()).unwrap();
    assert_rejected("a", "not an HTTPS URL");
    add("shop", "https://127.0.0.1:1").unwrap();
    assert!(
        add("east", "https://127.0.0.1:1")
            .unwrap_err()
            .to_string()
            .contains("another name")
    );
    let rename = |name: &str, new: &str| {
        remove::Rename {
            name: name.to_owned(),
            new: new.to_owned(),
            file: flag(),
        }
        .run()
    };
    assert!(rename("shop", "east").is_err());
    rename("shop", "work").unwrap();
    let stored = flag().load().unwrap().1;
    assert_eq!(stored.current.as_deref(), Some("work"));
    assert_eq!(stored.contexts["work"].addresses, ["https://127.0.0.2:1"]);
    let delete = remove::Delete {
        name: "work".to_owned(),
        file: flag(),
    };
    delete.run().unwrap();
    let stored = flag().load().unwrap().1;
    assert_eq!((stored.current, stored.contexts.len()), (None, 2));
}
