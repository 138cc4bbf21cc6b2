//! Selects the zone that receives a proxy query.

use axum::http::StatusCode;
use axum::response::Response;
use serde::Deserialize;
use serde_json::Value;

use torii_api::Problem;
use torii_api::inspect::proxy_query::ProxyQuerySource;
use torii_api_types::status::{ReportedZone, ZoneKind};
use torii_resource::kinds::{Dataplane, ZoneEgress, ZoneIngress};
use torii_resource::meta::label;
use torii_resource::{Kind as _, Resource, ResourceKey};
use torii_status_proto::status::v1::Query;
use torii_status_proto::status::v1::query::Subject;
use torii_store::View;

use super::{ZoneQueryRouter, to_http_response};

/// The fields of an explain request that identify its target. The zone parses the full request.
#[derive(Debug, Default, Deserialize)]
struct GatewayQuery {
    #[serde(default)]
    which: GatewayTarget,
}

#[derive(Debug, Default, Deserialize)]
struct GatewayTarget {
    mesh: Option<String>,
    proxy: Option<String>,
}

#[derive(Debug, Deserialize)]
struct ClientTarget {
    mesh: String,
    proxy: String,
}

impl ProxyQuerySource for ZoneQueryRouter {
    async fn query(&self, subject: Subject, zone: Option<&str>) -> Result<Response, Problem> {
        let (mesh, proxy) = match &subject {
            Subject::GatewayRequest(body) => match parse_body::<GatewayQuery>(body)?.which {
                GatewayTarget {
                    mesh: Some(mesh),
                    proxy: Some(proxy),
                } => (mesh, proxy),
                _ => {
                    let Some(zone) = zone else {
                        return self.explain_in_all_zones(&subject).await;
                    };
                    let zone = self.find_zone(zone)?;
                    return to_http_response(
                        self.query_zone(&zone, new_query(subject.clone())).await?,
                    );
                }
            },
            Subject::ClientRequest(body) => {
                let ClientTarget { mesh, proxy } = parse_body(body)?;
                (mesh, proxy)
            }
            Subject::Config(target) => (target.mesh.clone(), target.name.clone()),
            Subject::Routes(target) => (target.mesh.clone(), target.name.clone()),
            Subject::Admin(target) => (target.mesh.clone(), target.name.clone()),
            Subject::Failures(_)
            | Subject::KeyUsers(_)
            | Subject::Connection(_)
            | Subject::Plan(_) => {
                return Err(Problem::internal(ERROR_TITLE));
            }
        };
        self.query_owning_zone(&mesh, &proxy, zone, subject).await
    }
}

fn parse_body<T: for<'a> Deserialize<'a>>(body: &[u8]) -> Result<T, Problem> {
    serde_json::from_slice(body)
        .map_err(|error| Problem::bad_request(format!("invalid explain request: {error}")))
}

/// Finds a proxy by its name on the global control plane or, if `zone` is set, by its name in that
/// zone.
fn find_proxy<'a>(
    view: &'a View,
    mesh: &str,
    name: &str,
    zone: Option<&str>,
) -> Option<&'a Resource> {
    let key = proxy_key(mesh, name);
    let Some(zone) = zone else {
        return view.get(&key).map(|found| &**found);
    };
    let all = view.list_in(key.kind.as_str(), &key.mesh);
    let mut in_zone = all.filter(|proxy| proxy.label(label::ZONE) == Some(zone));
    in_zone
        .find(|proxy| {
            proxy.name_in_zone() == name || proxy.display_name() == name || proxy.key.name == name
        })
        .map(|found| &**found)
}

/// Returns the resource key of a proxy. For a ZoneIngress or ZoneEgress, which have no mesh, `mesh`
/// holds the kind.
fn proxy_key(mesh: &str, name: &str) -> ResourceKey {
    if [ZoneIngress::DESCRIPTOR.name, ZoneEgress::DESCRIPTOR.name].contains(&mesh) {
        ResourceKey::new(mesh, "", name)
    } else {
        ResourceKey::of::<Dataplane>(mesh, name)
    }
}

/// Returns the name of a Dataplane in its zone. Kuma on Kubernetes appends the namespace (kds §8).
fn name_in_zone(dataplane: &Resource, kind: ZoneKind) -> String {
    let name = dataplane.display_name();
    match dataplane.label(label::NAMESPACE) {
        Some(namespace) if kind != ZoneKind::Torii => format!("{name}.{namespace}"),
        _ => dataplane.name_in_zone(),
    }
}

/// Rewrites a query to use the Dataplane's zone-local name. If two zones use the same name, one of
/// the Dataplanes has a different name on the global control plane.
fn with_zone_local_name(subject: Subject, name: &str) -> Subject {
    let with_name = |body: Vec<u8>, pointer: &str| {
        let mut document: Value = serde_json::from_slice(&body).unwrap_or_default();
        match document.pointer_mut(pointer) {
            Some(proxy) => {
                *proxy = name.into();
                document.to_string().into_bytes()
            }
            None => body,
        }
    };
    match subject {
        Subject::GatewayRequest(body) => Subject::GatewayRequest(with_name(body, "/which/proxy")),
        Subject::ClientRequest(body) => Subject::ClientRequest(with_name(body, "/proxy")),
        Subject::Config(mut target) => {
            name.clone_into(&mut target.name);
            Subject::Config(target)
        }
        Subject::Routes(mut target) => {
            name.clone_into(&mut target.name);
            Subject::Routes(target)
        }
        Subject::Admin(mut target) => {
            name.clone_into(&mut target.name);
            Subject::Admin(target)
        }
        Subject::Failures(_) | Subject::KeyUsers(_) | Subject::Connection(_) | Subject::Plan(_) => {
            subject
        }
    }
}

impl ZoneQueryRouter {
    /// Looks up a zone by name.
    pub(super) fn find_zone(&self, name: &str) -> Result<ReportedZone, Problem> {
        let found = self.zones().into_iter().find(|zone| zone.name == name);
        found.ok_or_else(|| {
            let detail = format!("zone {name} not found; run `torii get zones` to list zones");
            Problem::new(StatusCode::NOT_FOUND, ERROR_TITLE, detail)
        })
    }

    /// Queries the zone that the proxy belongs to.
    async fn query_owning_zone(
        &self,
        mesh: &str,
        name: &str,
        zone: Option<&str>,
        subject: Subject,
    ) -> Result<Response, Problem> {
        let view = self.store.view();
        let Some(dataplane) = find_proxy(&view, mesh, name, zone) else {
            let location = zone.map_or_else(String::new, |zone| format!(" in zone {zone}"));
            let key = proxy_key(mesh, name);
            let plural = key.kind.as_str().to_lowercase();
            let detail =
                format!("{key} not found{location}; run `torii get {plural}` to list them");
            return Err(Problem::new(StatusCode::NOT_FOUND, ERROR_TITLE, detail));
        };
        let zone = self.find_zone(dataplane.label(label::ZONE).unwrap_or_default())?;
        let query = new_query(with_zone_local_name(
            subject,
            &name_in_zone(dataplane, zone.kind),
        ));
        to_http_response(self.query_zone(&zone, query).await?)
    }
}

pub(super) fn new_query(subject: Subject) -> Query {
    Query {
        subject: Some(subject),
        ..Query::default()
    }
}

pub(super) const ERROR_TITLE: &str = "Could not query a zone";

#[cfg(test)]
mod tests {
    use torii_api::resources::system_change::create;
    use torii_store::{Proposal, Store, StoreConfig};

    use super::*;

    #[tokio::test]
    async fn proxy_with_same_name_in_two_zones_is_queried_by_zone_local_name() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::open(StoreConfig::single("a", dir.path()), None)
            .await
            .unwrap();
        let dataplane = |zone: &str, stored: &str| {
            let spec = <Dataplane as torii_resource::Kind>::Spec::default();
            let mut resource = Resource::new::<Dataplane>("default", stored, &spec);
            let labels = [(label::ZONE, zone), (label::DISPLAY_NAME, "web-0")];
            resource.labels.extend(labels);
            create(resource)
        };
        let proposal = Proposal {
            changes: vec![dataplane("east", "web-0"), dataplane("west", "web-0-f4z")],
            ..Proposal::default()
        };
        store.propose(proposal).await.unwrap();
        let view = store.view();
        for (name, zone, expected_zone) in [
            ("web-0", None, Some("east")),
            ("web-0-f4z", None, Some("west")),
            ("web-0", Some("west"), Some("west")),
            ("web-0", Some("north"), None),
        ] {
            let found = find_proxy(&view, "default", name, zone);
            assert_eq!(
                found.and_then(|proxy| proxy.label(label::ZONE)),
                expected_zone
            );
            assert!(found.is_none_or(|proxy| proxy.display_name() == "web-0"));
        }
        assert!(find_proxy(&view, "ZoneIngress", "in-1", None).is_none());
        let ingress = Resource::new::<ZoneIngress>(
            "",
            "in-1",
            &<ZoneIngress as torii_resource::Kind>::Spec::default(),
        );
        let proposal = Proposal {
            changes: vec![create(ingress)],
            ..Proposal::default()
        };
        store.propose(proposal).await.unwrap();
        let found = store.view();
        let found = find_proxy(&found, "ZoneIngress", "in-1", None);
        assert_eq!(found.unwrap().key.to_string(), "ZoneIngress in-1");
        let mut pod = Resource::clone(find_proxy(&view, "default", "web-0", None).unwrap());
        pod.labels.insert(label::NAMESPACE, "shop");
        assert_eq!(name_in_zone(&pod, ZoneKind::Kuma), "web-0.shop");
        assert_eq!(name_in_zone(&pod, ZoneKind::Torii), "web-0");
        let request_for =
            |proxy| Subject::GatewayRequest(format!(r#"{{"which":{{"proxy":"{proxy}"}}}}"#).into());
        assert_eq!(
            with_zone_local_name(request_for("web-0-f4z"), "web-0"),
            request_for("web-0")
        );
        store.shutdown().await;
    }
}
