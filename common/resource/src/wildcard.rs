//! Finds the wildcard hostnames that match a hostname, as Envoy does for hosts and server names.

use std::borrow::Cow;
use std::collections::BTreeSet;

use crate::tags::ANY;

/// Returns the hostnames that match all requests for `domain`, from `domain` itself to `*`.
pub fn covering(domain: &str) -> impl Iterator<Item = Cow<'_, str>> {
    let name = domain.strip_prefix("*.").unwrap_or(domain);
    let parents = name
        .match_indices('.')
        .map(move |(dot, _)| Cow::Owned(format!("*{}", &name[dot..])));
    let any = (domain != ANY).then_some(Cow::Borrowed(ANY));
    [Cow::Borrowed(domain)]
        .into_iter()
        .chain(parents)
        .chain(any)
}

/// Returns the most specific of `hostnames` that covers `domain`.
pub fn best_match<'a>(domain: &str, hostnames: &BTreeSet<&'a str>) -> Option<&'a str> {
    covering(domain).find_map(|hostname| hostnames.get(&*hostname).copied())
}

#[cfg(test)]
mod tests {
    use super::{best_match, covering};

    #[test]
    fn covering_hostnames_run_from_narrowest_to_any() {
        let list = |domain| covering(domain).collect::<Vec<_>>().join(" ");
        assert_eq!(list("a.b.c"), "a.b.c *.b.c *.c *");
        assert_eq!(list("*.b.c"), "*.b.c *.c *");
        assert_eq!(list("a"), "a *");
        assert_eq!(list("*"), "*");
    }

    #[test]
    fn domain_belongs_to_most_specific_hostname() {
        let hostnames = ["*", "*.com", "*.example.com", "a.example.com"].into();
        for (name, expected) in [
            ("a.example.com", "a.example.com"),
            ("b.a.example.com", "*.example.com"),
            ("*.a.example.com", "*.example.com"),
            ("*.example.com", "*.example.com"),
            ("example.com", "*.com"),
            ("example.org", "*"),
            ("*", "*"),
        ] {
            assert_eq!(best_match(name, &hostnames), Some(expected), "{name}");
        }
    }
}
