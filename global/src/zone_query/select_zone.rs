//! Choice of the zone that is asked.

use axum::http::StatusCode;
use axum::response::Response;
use serde::Deserialize;
use serde_json::Value;

use torii_api::Problem;
use torii_api::inspect::proxy_query::ProxyQuerySource;
use torii_api_types::status::ReportedZone;
use torii_proto::torii::status::v1::question::About;
use torii_proto::torii::status::v1::{Answer, Question};
use torii_resource::kinds::{Dataplane, ZoneEgress, ZoneIngress};
use torii_resource::meta::label;
use torii_resource::{Kind as _, Resource, ResourceKey};
use torii_store::View;

use super::{ZoneQueryRouter, relayed};

/// The part of a question about a request that says whose answer is wanted. The zone reads the whole.
#[derive(Debug, Default, Deserialize)]
struct Meant {
    #[serde(default)]
    which: MeantGateway,
}

#[derive(Debug, Default, Deserialize)]
struct MeantGateway {
    mesh: Option<String>,
    proxy: Option<String>,
}

#[derive(Debug, Deserialize)]
struct MeantClient {
    mesh: String,
    proxy: String,
}

impl ProxyQuerySource for ZoneQueryRouter {
    async fn inform(&self, about: About, zone: Option<&str>) -> Result<Response, Problem> {
        let (mesh, proxy) = match &about {
            About::GatewayRequest(question) => match read::<Meant>(question)?.which {
                MeantGateway {
                    mesh: Some(mesh),
                    proxy: Some(proxy),
                } => (mesh, proxy),
                _ => {
                    let zones = match zone {
                        Some(zone) => vec![self.zone(zone)?],
                        None => self.serving(),
                    };
                    return self.ask_first(&zones, &about).await;
                }
            },
            About::ClientRequest(question) => {
                let MeantClient { mesh, proxy } = read(question)?;
                (mesh, proxy)
            }
            About::Config(of) => (of.mesh.clone(), of.name.clone()),
        };
        self.ask_home((&mesh, &proxy), zone, about).await
    }
}

fn read<T: for<'a> Deserialize<'a>>(question: &[u8]) -> Result<T, Problem> {
    serde_json::from_slice(question).map_err(|error| {
        Problem::bad_request(format!("the body is no question about a request: {error}"))
    })
}

/// The proxy that is meant, by the name that it has here, or in the zone that is named.
fn meant<'a>(
    view: &'a View,
    (mesh, name): (&str, &str),
    zone: Option<&str>,
) -> Option<&'a Resource> {
    let key = key(mesh, name);
    let Some(zone) = zone else {
        return view.get(&key).map(|found| &**found);
    };
    let all = view.list_in(key.kind.as_str(), &key.mesh);
    let mut own = all.filter(|one| one.label(label::ZONE) == Some(zone));
    own.find(|one| one.display_name() == name || one.key.name == name)
        .map(|found| &**found)
}

/// The resource of a proxy. What belongs to no mesh is asked for by its kind in the place of one.
fn key(mesh: &str, name: &str) -> ResourceKey {
    if [ZoneIngress::DESCRIPTOR.name, ZoneEgress::DESCRIPTOR.name].contains(&mesh) {
        ResourceKey::new(mesh, "", name)
    } else {
        ResourceKey::of::<Dataplane>(mesh, name)
    }
}

/// Name of a Dataplane in its zone. In Kubernetes Kuma's names end with the namespace (kds §8).
fn name_in_zone(dataplane: &Resource, kind: &str) -> String {
    let name = dataplane.display_name();
    match dataplane.label(label::NAMESPACE) {
        Some(namespace) if kind != "torii" => format!("{name}.{namespace}"),
        _ => name.to_owned(),
    }
}

/// The question with the name that the Dataplane has in its zone: of two zones that have the same name, one has another here.
fn renamed(about: About, name: &str) -> About {
    let with_name = |question: Vec<u8>, place: &str| {
        let mut document: Value = serde_json::from_slice(&question).unwrap_or_default();
        match document.pointer_mut(place) {
            Some(proxy) => {
                *proxy = name.into();
                document.to_string().into_bytes()
            }
            None => question,
        }
    };
    match about {
        About::GatewayRequest(question) => {
            About::GatewayRequest(with_name(question, "/which/proxy"))
        }
        About::ClientRequest(question) => About::ClientRequest(with_name(question, "/proxy")),
        About::Config(mut of) => {
            name.clone_into(&mut of.name);
            About::Config(of)
        }
    }
}

impl ZoneQueryRouter {
    /// The zone of this name.
    fn zone(&self, name: &str) -> Result<ReportedZone, Problem> {
        let found = self.zones().into_iter().find(|zone| zone.name == name);
        found.ok_or_else(|| {
            let detail = format!("there is no zone {name}; `torii get zones` lists what there is");
            Problem::new(StatusCode::NOT_FOUND, TITLE, detail)
        })
    }

    /// The zones that may have gateways: connected, and Torii's.
    fn serving(&self) -> Vec<ReportedZone> {
        let zones = self.zones().into_iter();
        let zones = zones.filter(|zone| zone.connected == Some(true) && zone.kind == "torii");
        zones.filter(|zone| !zone.proxies.is_empty()).collect()
    }

    /// The answer of the zone that a Dataplane is in.
    async fn ask_home(
        &self,
        (mesh, name): (&str, &str),
        zone: Option<&str>,
        about: About,
    ) -> Result<Response, Problem> {
        let view = self.store.view();
        let Some(dataplane) = meant(&view, (mesh, name), zone) else {
            let place = zone.map_or_else(String::new, |zone| format!(" in zone {zone}"));
            let key = key(mesh, name);
            let plural = key.kind.as_str().to_lowercase();
            let detail =
                format!("there is no {key}{place}; `torii get {plural}` lists what there is");
            return Err(Problem::new(StatusCode::NOT_FOUND, TITLE, detail));
        };
        let zone = self.zone(dataplane.label(label::ZONE).unwrap_or_default())?;
        let question = question(renamed(about, &name_in_zone(dataplane, &zone.kind)));
        relayed(self.ask(&zone, question).await?)
    }

    /// The answer of the first zone that has what is meant: most gateways are the same in all.
    async fn ask_first(&self, zones: &[ReportedZone], about: &About) -> Result<Response, Problem> {
        let mut none: Option<Result<Answer, Problem>> = None;
        for zone in zones {
            match self.ask(zone, question(about.clone())).await {
                Ok(answer) if answer.status != u32::from(StatusCode::NOT_FOUND.as_u16()) => {
                    return relayed(answer);
                }
                other => {
                    // Who does not answer may be the one that has it.
                    if other.is_err() || none.is_none() {
                        none = Some(other);
                    }
                }
            }
        }
        let names: Vec<&str> = zones.iter().map(|zone| &*zone.name).collect();
        match none {
            None => Err(Problem::new(
                StatusCode::NOT_FOUND,
                TITLE,
                "only zones know that, and none with a proxy is connected to the global",
            )),
            Some(Ok(_)) if zones.len() > 1 => Err(Problem::new(
                StatusCode::NOT_FOUND,
                TITLE,
                format!(
                    "none of the zones {} has such a gateway: a Dataplane with networking.gateway of type BUILTIN has to select it",
                    names.join(", ")
                ),
            )),
            Some(answer) => relayed(answer?),
        }
    }
}

fn question(about: About) -> Question {
    Question {
        about: Some(about),
        ..Question::default()
    }
}

const TITLE: &str = "Could not ask a zone";

#[cfg(test)]
mod tests {
    use torii_api::resources::system_change::create;
    use torii_store::{Proposal, Store, StoreConfig};

    use super::*;

    #[tokio::test]
    async fn of_two_zones_that_have_a_name_each_is_asked_for_its_own_by_that_name() {
        let folder = tempfile::tempdir().unwrap();
        let store = Store::open(StoreConfig::single("a", folder.path()), None).await;
        let store = store.unwrap();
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
        for (name, zone, home) in [
            ("web-0", None, Some("east")),
            ("web-0-f4z", None, Some("west")),
            ("web-0", Some("west"), Some("west")),
            ("web-0", Some("north"), None),
        ] {
            let found = meant(&view, ("default", name), zone);
            assert_eq!(found.and_then(|one| one.label(label::ZONE)), home);
            assert!(found.is_none_or(|one| one.display_name() == "web-0"));
        }
        assert!(meant(&view, ("ZoneIngress", "in-1"), None).is_none());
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
        let found = meant(&found, ("ZoneIngress", "in-1"), None);
        assert_eq!(found.unwrap().key.to_string(), "ZoneIngress in-1");
        let mut pod = Resource::clone(meant(&view, ("default", "web-0"), None).unwrap());
        pod.labels.insert(label::NAMESPACE, "shop");
        assert_eq!(name_in_zone(&pod, "kuma"), "web-0.shop");
        assert_eq!(name_in_zone(&pod, "torii"), "web-0");
        let asked =
            |proxy| About::GatewayRequest(format!(r#"{{"which":{{"proxy":"{proxy}"}}}}"#).into());
        assert_eq!(renamed(asked("web-0-f4z"), "web-0"), asked("web-0"));
        store.shutdown().await;
    }
}
