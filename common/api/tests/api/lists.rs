//! List ordering, pagination, links and filters.

use serde_json::Value;

use crate::crud::GATEWAY;
use crate::fixture::Fixture;

async fn populated_fixture() -> Fixture {
    let fixture = Fixture::global().await;
    fixture
        .put("/meshes/demo", r#"{"type":"Mesh","name":"demo"}"#)
        .await;
    for (mesh, name) in [
        ("default", "c"),
        ("demo", "a"),
        ("default", "a"),
        ("default", "b"),
    ] {
        let body = GATEWAY
            .replace("\"default\"", &format!("\"{mesh}\""))
            .replace("\"name\":\"edge\"", &format!("\"name\":\"{name}\""))
            .replace(
                "\"conf\"",
                &format!("\"labels\":{{\"team\":\"{name}\"}},\"conf\""),
            );
        let response = fixture
            .put(&format!("/meshes/{mesh}/meshgateways/{name}"), &body)
            .await;
        assert_eq!(response.status, 201, "{}", response.text());
    }
    fixture
}

fn names(list: &Value) -> Vec<String> {
    list["items"]
        .as_array()
        .unwrap()
        .iter()
        .map(|item| {
            format!(
                "{}/{}",
                item["mesh"].as_str().unwrap(),
                item["name"].as_str().unwrap()
            )
        })
        .collect()
}

#[tokio::test]
async fn lists_are_ordered_by_mesh_and_name() {
    let fixture = populated_fixture().await;
    let list = fixture.get("/meshgateways").await.json();
    assert_eq!(
        names(&list),
        ["default/a", "default/b", "default/c", "demo/a"]
    );
    assert_eq!((&list["total"], &list["next"]), (&4.into(), &Value::Null));
    let list = fixture.get("/meshes/demo/meshgateways").await.json();
    assert_eq!(names(&list), ["demo/a"]);
    let empty = fixture.get("/meshes/demo/meshgatewayroutes").await;
    assert_eq!(
        empty.text(),
        "{\n \"total\": 0,\n \"items\": [],\n \"next\": null\n}\n"
    );
}

#[tokio::test]
async fn next_links_are_absolute_and_cover_all_items() {
    let fixture = populated_fixture().await;
    let mut listed = Vec::new();
    let mut path = "/meshgateways?size=3".to_owned();
    loop {
        let list = fixture.get(&path).await.json();
        assert_eq!(list["total"], 4);
        listed.extend(names(&list));
        let Some(next) = list["next"].as_str() else {
            break;
        };
        assert_eq!(next, "http://global.test:5682/meshgateways?offset=3&size=3");
        path = next
            .strip_prefix("http://global.test:5682")
            .unwrap()
            .to_owned();
    }
    assert_eq!(listed, ["default/a", "default/b", "default/c", "demo/a"]);
}

#[tokio::test]
async fn filters_work_on_names_and_labels() {
    let fixture = populated_fixture().await;
    let list = fixture.get("/meshgateways?name=b").await.json();
    assert_eq!(names(&list), ["default/b"]);
    let list = fixture
        .get("/meshgateways?filter[labels.team]=a")
        .await
        .json();
    assert_eq!(names(&list), ["default/a", "demo/a"]);
    let invalid = fixture
        .get("/meshes/default/meshgateways?filter[x]=y")
        .await;
    assert_eq!(invalid.status, 400);
    assert_eq!(invalid.fields(), ["/meshes/{mesh}/meshgateways.filter[x]"]);
    assert_eq!(invalid.json()["title"], "Could not retrieve resources");
}
