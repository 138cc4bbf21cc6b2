//! Selects the MeshGateway for a proxy and the routes for a listener (gateway-xds §1.3,
//! resources §6.1).
//!
//! These functions match tags only and do not depend on the index.

use std::cmp::Reverse;

use torii_resource::tags::{TagRank, Tags, match_rank};

use crate::model::{Gateway, IndexedRoute};

/// Returns the MeshGateway for a proxy with these tags. The most specific match wins, then the
/// newest, then the first by name. The order of the candidates does not matter.
pub fn gateway<'a, G>(candidates: impl IntoIterator<Item = &'a G>, tags: &Tags) -> Option<&'a G>
where
    G: AsRef<Gateway> + 'a,
{
    candidates
        .into_iter()
        .filter_map(|candidate| {
            let gateway = candidate.as_ref();
            let rank = gateway_rank(gateway, tags)?;
            Some((
                candidate,
                (rank, gateway.created, Reverse(gateway.key.name.as_str())),
            ))
        })
        .max_by(|(_, left), (_, right)| left.cmp(right))
        .map(|(candidate, _)| candidate)
}

/// Returns the MeshGateways that also select these tags but lose to `winner`. The flag is true if
/// the match is equally specific, so that only creation time or name decided.
pub fn shadowed<'a, G>(
    candidates: impl IntoIterator<Item = &'a G>,
    tags: &Tags,
    winner: &Gateway,
) -> Vec<(&'a G, bool)>
where
    G: AsRef<Gateway> + 'a,
{
    let best = gateway_rank(winner, tags);
    candidates
        .into_iter()
        .filter(|candidate| candidate.as_ref().key != winner.key)
        .filter_map(|candidate| {
            let rank = gateway_rank(candidate.as_ref(), tags)?;
            Some((candidate, Some(rank) == best))
        })
        .collect()
}

/// Returns the best rank among a MeshGateway's selectors. An empty selector list matches everything
/// with the lowest rank.
fn gateway_rank(gateway: &Gateway, tags: &Tags) -> Option<TagRank> {
    if gateway.selectors.is_empty() {
        return Some(TagRank::default());
    }
    gateway
        .selectors
        .iter()
        .filter_map(|selector| match_rank(selector, tags))
        .max()
}

/// Returns whether any selector of `route` matches the merged tags of a listener.
pub fn attaches(route: &IndexedRoute, listener_tags: &Tags) -> bool {
    route
        .selectors
        .iter()
        .any(|selector| match_rank(selector, listener_tags).is_some())
}

/// Merges the tags of a listener. MeshGateway tags override proxy tags, and listener tags override
/// both (gateway-xds §1.4).
pub fn listener_tags(proxy: &Tags, gateway: &Tags, listener: &Tags) -> Tags {
    let mut tags = proxy.clone();
    for overlay in [gateway, listener] {
        tags.extend(
            overlay
                .iter()
                .map(|(key, value)| (key.clone(), value.clone())),
        );
    }
    tags
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use jiff::Timestamp;

    use torii_resource::tags::Tags;
    use torii_resource::{ResourceKey, Revision, Stamp};

    use super::{gateway, listener_tags};
    use crate::model::Gateway;

    fn tags(pairs: &[(&str, &str)]) -> Tags {
        pairs
            .iter()
            .map(|(k, v)| ((*k).to_owned(), (*v).to_owned()))
            .collect()
    }

    fn new_gateway(name: &str, revision: u64, selectors: &[&[(&str, &str)]]) -> Arc<Gateway> {
        Arc::new(Gateway {
            display_name: name.into(),
            generated_names: Default::default(),
            last_known_good: None,
            namespaces: None,
            key: ResourceKey::new("MeshGateway", "default", name),
            created: Stamp {
                revision: Revision(revision),
                time: Timestamp::UNIX_EPOCH,
            },
            selectors: selectors.iter().map(|item| tags(item)).collect(),
            tags: Tags::new(),
            listeners: Vec::new(),
        })
    }

    fn selected(candidates: &[Arc<Gateway>], proxy_tags: &[(&str, &str)]) -> Option<String> {
        let mut names = Vec::new();
        for list in [
            candidates.to_vec(),
            candidates.iter().rev().cloned().collect(),
        ] {
            names.push(gateway(&list, &tags(proxy_tags)).map(|item| item.key.name.clone()));
        }
        assert_eq!(
            names[0], names[1],
            "the order of candidates must not matter"
        );
        names.remove(0)
    }

    #[test]
    fn more_specific_gateway_wins_over_newer() {
        let candidates = [
            new_gateway(
                "specific",
                1,
                &[&[("kuma.io/service", "gw"), ("site", "*")]],
            ),
            new_gateway("newer", 9, &[&[("kuma.io/service", "gw")]]),
        ];
        let proxy_tags = [("kuma.io/service", "gw"), ("site", "east")];
        assert_eq!(
            selected(&candidates, &proxy_tags).as_deref(),
            Some("specific")
        );
    }

    #[test]
    fn exact_value_wins_over_wildcard() {
        let candidates = [
            new_gateway("any", 9, &[&[("kuma.io/service", "*")]]),
            new_gateway("exact", 1, &[&[("kuma.io/service", "gw")]]),
        ];
        assert_eq!(
            selected(&candidates, &[("kuma.io/service", "gw")]).as_deref(),
            Some("exact")
        );
    }

    #[test]
    fn tie_is_broken_by_age_then_name() {
        let selector: &[&[(&str, &str)]] = &[&[("kuma.io/service", "gw")]];
        let candidates = [
            new_gateway("a", 1, selector),
            new_gateway("c", 2, selector),
            new_gateway("b", 2, selector),
        ];
        assert_eq!(
            selected(&candidates, &[("kuma.io/service", "gw")]).as_deref(),
            Some("b")
        );
    }

    #[test]
    fn wildcard_requires_tag_to_exist() {
        let candidates = [new_gateway("a", 1, &[&[("site", "*")]])];
        assert_eq!(selected(&candidates, &[("kuma.io/service", "gw")]), None);
    }

    #[test]
    fn any_matching_selector_selects_gateway() {
        let candidates = [new_gateway(
            "a",
            1,
            &[&[("kuma.io/service", "x")], &[("kuma.io/service", "gw")]],
        )];
        assert_eq!(
            selected(&candidates, &[("kuma.io/service", "gw")]).as_deref(),
            Some("a")
        );
    }

    #[test]
    fn listener_tags_override_gateway_and_proxy_tags() {
        let merged = listener_tags(
            &tags(&[("a", "proxy"), ("b", "proxy"), ("c", "proxy")]),
            &tags(&[("b", "gateway"), ("c", "gateway")]),
            &tags(&[("c", "listener")]),
        );
        assert_eq!(
            merged,
            tags(&[("a", "proxy"), ("b", "gateway"), ("c", "listener")])
        );
    }
}
