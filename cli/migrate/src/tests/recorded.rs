//! Checks the report against the answers that were recorded from Kuma.
//!
//! The end-to-end test `recorded_cases` fails if Torii answers differently in a case that the page of
//! differences does not name. This one fails if the report does not warn of a case that it names.

use std::fs;

use super::{GATEWAY, import};

const PAGE: &str = include_str!("../../../../docs/reference/differences-from-kuma.md");

/// What the report must say about each case in which the answers differ.
const ROWS: [(&str, &str); 7] = [
    ("gateway-equal-matches", "in Kuma the last name wins"),
    ("gateway-exact-hides-prefix", "can match a PathPrefix"),
    ("gateway-merge-filters", "in Kuma the last name wins"),
    ("gateway-ratelimit-buckets", "share a bucket"),
    ("gateway-redirect", "a redirect wins over backendRefs"),
    ("gateway-redirect", "redirect keeps the query"),
    ("gateway-rewrite", "the hostname is also rewritten"),
];

#[test]
#[ignore = "needs Kuma recordings"]
fn report_names_each_recorded_difference() {
    let dir = torii_testing::shared().join("cases/targetref");
    let fixture = fs::read_to_string(dir.join("_fixture.yaml")).unwrap();
    let mut checked = 0;
    for file in fs::read_dir(&dir).unwrap().map(Result::unwrap) {
        let name = file.file_name().into_string().unwrap();
        let Some(case) = name.strip_suffix(".resources.yaml") else {
            continue;
        };
        let rows: Vec<_> = ROWS
            .iter()
            .filter(|(row_case, _)| *row_case == case)
            .collect();
        assert_eq!(
            !rows.is_empty(),
            PAGE.contains(&format!("`{case}`")),
            "{case}"
        );
        for (_, detail) in rows {
            let resources = fs::read_to_string(file.path()).unwrap();
            import(&[&fixture, &resources]).assert_row("Differs", detail);
            checked += 1;
        }
    }
    assert_eq!(checked, ROWS.len());
}

#[test]
fn https_listener_is_reported_for_its_hsts_header() {
    let differs =
        |gateway: &str| import(&[gateway]).has("Differs MeshGateway", "includeSubDomains");
    let https = "HTTPS, tls: {mode: TERMINATE, certificates: [{secret: site}]}";
    assert!(differs(&GATEWAY.replace("HTTP", https)) && !differs(GATEWAY));
}
