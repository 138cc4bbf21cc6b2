//! Converts Torii's route configurations to the equivalent but more verbose form of Kuma's golden
//! files: separate prefix and exact-path routes, weighted clusters, and retry policies and headers
//! on every route (decision 011).

use std::cmp::Reverse;

use serde_json::{Map, Value, json};

const TAGS_HEADER: &str = "x-kuma-tags";

/// Rewrites a route configuration in Kuma's form.
pub(crate) fn to_kuma_form(route_config: &mut Value) {
    let route_config = route_config.as_object_mut().unwrap();
    route_config.remove("mostSpecificHeaderMutationsWins");
    let mut tags = route_config.remove("requestHeadersToAdd").unwrap();
    tags[0].as_object_mut().unwrap().remove("appendAction");
    for host in route_config["virtualHosts"].as_array_mut().unwrap() {
        let retry = host.as_object_mut().unwrap().remove("retryPolicy");
        let routes = host["routes"].as_array_mut().unwrap();
        for route in &mut *routes {
            let route = route.as_object_mut().unwrap();
            // The metadata only names the rate limit policy.
            route.remove("metadata");
            // Kuma does not name its routes.
            route.remove("name").unwrap();
            let is_external = take_tags_removal(route);
            if let Some(action) = route.get_mut("route") {
                let action = action.as_object_mut().unwrap();
                // Torii sets this only on a route that has an invalid backend (choices §1).
                action.insert(
                    "clusterNotFoundResponseCode".to_owned(),
                    json!("INTERNAL_SERVER_ERROR"),
                );
                to_weighted_clusters(action, (!is_external).then_some(&tags));
                match (action.get("retryPolicy"), &retry) {
                    (Some(policy), _) if *policy == json!({}) => drop(action.remove("retryPolicy")),
                    (None, Some(retry)) => {
                        action.insert("retryPolicy".to_owned(), retry.clone());
                    }
                    _ => {}
                }
            }
        }
        let (mut exact, prefixed): (Vec<_>, Vec<_>) = std::mem::take(routes)
            .into_iter()
            .flat_map(split_prefix)
            .partition(|route| route["match"].get("path").is_some());
        exact.sort_by_key(|route| Reverse(route["match"]["path"].as_str().unwrap().len()));
        // An unconditional exact match shadows later routes with the same path.
        exact.dedup_by(|later, earlier| {
            let matching = earlier["match"].as_object().unwrap();
            matching.len() == 1 && matching["path"] == later["match"]["path"]
        });
        routes.extend(exact.into_iter().chain(prefixed));
    }
}

/// Drops the tags header from `requestHeadersToRemove`. Returns whether it was listed.
fn take_tags_removal(route: &mut Map<String, Value>) -> bool {
    let Some(removed) = route.get_mut("requestHeadersToRemove") else {
        return false;
    };
    let removed = removed.as_array_mut().unwrap();
    let before = removed.len();
    removed.retain(|name| name != TAGS_HEADER);
    let after = removed.len();
    let found = removed.len() < before;
    if after == 0 {
        route.remove("requestHeadersToRemove");
    }
    found
}

fn to_weighted_clusters(action: &mut Map<String, Value>, tags: Option<&Value>) {
    if let Some(only) = action.remove("cluster") {
        let clusters = json!({ "clusters": [{ "name": only, "weight": 1 }] });
        action.insert("weightedClusters".to_owned(), clusters);
    }
    for cluster in action["weightedClusters"]["clusters"]
        .as_array_mut()
        .unwrap()
    {
        if let Some(tags) = tags {
            cluster["requestHeadersToAdd"] = tags.clone();
        }
    }
}

/// Splits a path-separated prefix route into an exact-path route and a prefix route.
fn split_prefix(route: Value) -> Vec<Value> {
    let Some(root) = route["match"].get("pathSeparatedPrefix").cloned() else {
        return vec![route];
    };
    let root = root.as_str().unwrap();
    let mut prefixed = route.clone();
    let mut exact = route;
    for (route, field, path) in [
        (&mut prefixed, "prefix", format!("{root}/")),
        (&mut exact, "path", root.to_owned()),
    ] {
        let matching = route["match"].as_object_mut().unwrap();
        matching.remove("pathSeparatedPrefix");
        matching.insert(field.to_owned(), json!(path));
    }
    if let Some(new) = exact["route"]
        .as_object_mut()
        .and_then(|action| action.remove("prefixRewrite"))
    {
        let new = new.as_str().unwrap();
        prefixed["route"]["prefixRewrite"] = json!(format!("{new}/"));
        exact["route"]["regexRewrite"] =
            json!({ "pattern": { "regex": ".*" }, "substitution": new });
    }
    vec![exact, prefixed]
}
