//! Checks that `credentials.md` has every kind of token and of expiring credential.

const PAGE: &str = include_str!("../../../docs/reference/credentials.md");
const ALERTS: &str = include_str!("../../../deploy/alerts/torii.yaml");

/// Returns the cells of each row: credential, kind, lifetime, renewal and alert.
fn rows() -> Vec<Vec<&'static str>> {
    PAGE.lines()
        .filter(|line| line.starts_with('|'))
        .map(|line| line.trim_matches('|').split('|').map(str::trim).collect())
        .collect()
}

/// Returns the names that the first function after `header` gives to an enum's variants. The compiler
/// keeps that `match` complete, which it would not do for a list of the variants.
fn variant_names<'a>(source: &'a str, header: &str) -> Vec<&'a str> {
    let (_, rest) = source.split_once(header).unwrap();
    let (function, _) = rest.split_once("\n    }").unwrap();
    let names: Vec<_> = function.split('"').skip(1).step_by(2).collect();
    assert!(!names.is_empty(), "{header} has no names");
    names
}

#[test]
fn every_kind_of_credential_has_row() {
    let rows = rows();
    let expiry = include_str!("../../../common/api/src/admin/expiry.rs");
    for kind in variant_names(expiry, "impl CredentialKind") {
        let name = format!("`{kind}`");
        assert!(rows.iter().any(|row| row[1].contains(&name)), "add {name}");
    }
    let tokens = include_str!("../../../common/auth/src/token/error.rs");
    for kind in variant_names(tokens, "Display for TokenKind") {
        let name = format!("{kind} token");
        assert!(
            rows.iter().any(|row| row[0].to_lowercase().contains(&name)),
            "add the {name}"
        );
    }
}

#[test]
fn every_row_is_complete_and_names_shipped_alerts() {
    for row in rows() {
        assert!(row.len() == 5 && !row.contains(&""), "{row:?}");
        for alert in row[4].split('`').skip(1).step_by(2) {
            assert!(ALERTS.contains(&format!("- alert: {alert}\n")), "{alert}");
        }
    }
}
