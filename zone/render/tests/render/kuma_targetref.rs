//! Compares the gateway configuration for targetRef policies with Kuma's golden files, in the parts
//! that each case is about.

use serde_json::{Map, Value};

use torii_mesh::{Index, ProxyId};
use torii_render::{TypeUrl, render_gateway};

use crate::support::{changes, parse_resources, resources_as_json};

#[test]
#[ignore = "needs Kuma recordings"]
fn dump() {
    for entry in std::fs::read_dir(torii_testing::shared().join("golden/targetref")).unwrap() {
        let dir = entry.unwrap().path();
        let Ok(inputs) = std::fs::read_to_string(dir.join("inputs.yaml")) else {
            continue;
        };
        let zone = if inputs.contains("test-zone") {
            "test-zone"
        } else {
            ""
        };
        let mut index = Index::new(zone).with_placeholders();
        index.apply(changes(&parse_resources(&inputs).0));
        let id = ProxyId {
            mesh: "default".to_owned(),
            name: "sample-gateway".to_owned(),
        };
        let rendered = render_gateway(&index.view(&id).unwrap());
        let mut all = Map::new();
        for (name, type_url) in [
            ("Clusters", TypeUrl::Cluster),
            ("Listeners", TypeUrl::Listener),
            ("Routes", TypeUrl::Route),
            ("Endpoints", TypeUrl::Endpoint),
        ] {
            all.insert(
                name.to_owned(),
                resources_as_json(&rendered.resources, type_url).into(),
            );
        }
        all.insert("errors".to_owned(), format!("{:?}", rendered.errors).into());
        std::fs::write(
            std::env::temp_dir().join(format!(
                "golden-{}.json",
                dir.file_name().unwrap().display()
            )),
            Value::from(all).to_string(),
        )
        .unwrap();
    }
}
