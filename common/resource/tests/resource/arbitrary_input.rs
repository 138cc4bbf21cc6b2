//! Property tests that the parser accepts or rejects arbitrary input without panicking.

use proptest::prelude::*;

use torii_resource::format::universal;

const ROUTE: &str = "type: MeshGatewayRoute
mesh: default
name: a
selectors:
- match:
    kuma.io/service: edge
conf:
  http:
    rules:
    - matches: [{path: {match: REGEX, value: '/a.*'}}]
      backends: [{weight: 1, destination: {kuma.io/service: b}}]
";

proptest! {
    #[test]
    fn arbitrary_text_does_not_panic(text in ".{0,400}") {
        let _ = universal::parse(&text, "test");
    }

    #[test]
    fn yaml_like_text_does_not_panic(text in "[-a-z:&*!|>{}\\[\\],'\"#%@ \n0-9]{0,200}") {
        let _ = universal::parse(&text, "test");
    }

    #[test]
    fn mutated_document_does_not_panic(
        at in 0..ROUTE.len(),
        length in 0_usize..20,
        replacement in ".{0,20}",
    ) {
        let end = (at + length).min(ROUTE.len());
        let text = format!("{}{replacement}{}", &ROUTE[..at], &ROUTE[end..]);
        let _ = universal::parse(&text, "test");
    }
}
