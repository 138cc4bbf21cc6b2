use super::*;
use crate::kind::Mode;
use crate::kinds::test_util::kuma_violations;
use crate::meta::{ResourceKey, Stamp, label};

fn violations(spec: &str) -> Vec<String> {
    kuma_violations(&format!("type: HostnameGenerator\nname: g\nspec: {spec}"))
}

#[test]
fn default_generators_are_valid() {
    for mode in [Mode::Global, Mode::Zone("east".to_owned())] {
        for generator in HostnameGenerator::defaults(&mode) {
            assert_eq!(
                violations(str::from_utf8(&generator.spec).unwrap()),
                [""; 0]
            );
        }
    }
}

#[test]
fn invalid_generator_is_rejected_with_field_path() {
    assert_eq!(
        violations("{extension: {}}"),
        [
            "spec.selector: exact one selector (meshService, meshExternalService) must be defined",
            "spec.template: must not be empty",
            "spec.extension.type: must not be empty",
        ]
    );
    for (template, reason) in [
        ("{{ .Name", "unclosed action"),
        ("{{ .Port }}.mesh", "\" .Port \" is not supported"),
        ("{{ label \"a\" | printf \"%s\" }}", "is not supported"),
        ("{{ .Name }}_x.mesh", "renders to \"name_x.mesh\""),
    ] {
        let found = violations(&format!(
            "{{selector: {{meshService: {{}}}}, template: '{template}'}}"
        ));
        assert!(
            found[0].starts_with("spec.template: ") && found[0].contains(reason),
            "{found:?}"
        );
    }
}

#[test]
fn template_uses_name_and_labels_of_service() {
    let mut service = Resource {
        key: ResourceKey::new("MeshService", "default", "shop.sales"),
        labels: [].into(),
        spec: "{}".into(),
        created: Stamp::default(),
        modified: Stamp::default(),
    };
    let labels = [
        (label::DISPLAY_NAME, "store"),
        (label::NAMESPACE, "sales"),
        ("team", "A"),
    ];
    service.labels.extend(labels);
    let render = |template| {
        HostnameTemplate::parse(template)
            .unwrap()
            .render(&service, "east")
    };
    assert_eq!(
        render("{{.Name}}.{{ .DisplayName }}. {{- .Namespace -}} .{{ .Mesh }}.{{ .Zone }}")
            .unwrap(),
        "shop.store.sales.default.east"
    );
    assert_eq!(
        render("{{ label \"app\" }}").unwrap_err(),
        "label app not found"
    );
    assert!(
        render("{{ label `team` }}")
            .unwrap_err()
            .contains("\"A\" is not a valid DNS name")
    );
}
