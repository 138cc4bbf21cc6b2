use torii_resource::Stamp;

use super::*;

fn resource(key: ResourceKey, labels: &[(&str, &str)], spec: &str, second: i64) -> Resource {
    let mut resource = Resource {
        key,
        labels: [].into(),
        spec: spec.to_owned().into(),
        created: Stamp::default(),
        modified: Stamp::default(),
    };
    resource.labels.extend(labels.iter().copied());
    resource.created.time = Timestamp::from_second(second).unwrap();
    resource
}

fn service(name: &str, labels: &[(&str, &str)], second: i64) -> Resource {
    resource(
        ResourceKey::new("MeshService", "default", name),
        labels,
        "{}",
        second,
    )
}

fn generator(name: &str, template: &str) -> Resource {
    let spec = serde_json::json!({ "selector": { "meshService": {} }, "template": template });
    resource(
        ResourceKey::new(GENERATOR_KIND, "", name),
        &[],
        &spec.to_string(),
        0,
    )
}

fn table(resources: &[&Resource]) -> ServiceHostnames {
    let mut table = ServiceHostnames::new("east");
    for resource in resources {
        table.apply(&resource.key, Some(resource));
    }
    table
}

#[test]
fn hostname_passes_to_next_oldest_service() {
    let old = service("z", &[("app", "shop")], 1);
    let new = service("a", &[("app", "shop")], 2);
    let other = service("other", &[("app", "db")], 3);
    let generator = generator("g", "{{ label \"app\" }}.{{ .Zone }}.local");
    let mut table = table(&[&new, &generator, &old, &other]);
    assert_eq!(table.hostnames(&old), ["shop.east.local".into()].into());
    let lost = table.addresses(&new).next().unwrap().hostname.unwrap_err();
    assert_eq!(
        lost.to_string(),
        "hostname shop.east.local is already used by MeshService default/z"
    );

    assert_eq!(
        table.apply(&old.key, None),
        [old.key, new.key.clone()].into()
    );
    assert_eq!(table.hostnames(&new), ["shop.east.local".into()].into());
    assert_eq!(table.apply(&generator.key, None).len(), 2);
    assert!(table.hostnames(&new).is_empty());
}

#[test]
fn failing_generator_does_not_affect_others() {
    let shop = service("shop", &[], 1);
    let templates = [
        "{{ label \"app\" }}",
        "{{ if .Name }}",
        "{{ .Name }}.localhost",
        "{{ .Name }}.ok",
    ];
    let generators = templates.map(|template| generator(template, template));
    let table = table(&generators.iter().chain([&shop]).collect::<Vec<_>>());
    assert_eq!(table.addresses(&shop).count(), 4);
    assert_eq!(table.hostnames(&shop), ["shop.ok".into()].into());
    assert!(table.generator_error(templates[1]).is_some());
}

#[test]
fn copies_of_service_share_its_lease() {
    let original = service("shop", &[(label::ZONE, "east")], 1);
    let copy = service(
        "shop-hash",
        &[(label::ZONE, "east"), (label::DISPLAY_NAME, "shop")],
        1,
    );
    assert_eq!(service_lease_name(&original), service_lease_name(&copy));
    let west = service("shop", &[(label::ZONE, "west")], 1);
    assert_ne!(service_lease_name(&original), service_lease_name(&west));
}
