//! Kuma's validation rules for a VirtualOutbound (policies §4.13).

use std::cell::OnceCell;
use std::collections::BTreeSet;

use torii_proto::kuma::mesh::v1alpha1::VirtualOutbound as Spec;
use torii_proto::kuma::mesh::v1alpha1::virtual_outbound::Conf;

use super::template::{self, Rendered};
use crate::tags::SERVICE;
use crate::validation::{
    CANNOT_BE_EMPTY, FieldChecker, TagRules, is_host, is_ip, is_tag_name, port_in_range,
};

pub(super) fn check(spec: &Spec, checker: &mut FieldChecker<'_>) {
    checker.selectors("selectors", &spec.selectors, TagRules::SELECTOR);
    checker.required("conf", spec.conf.as_ref(), CANNOT_BE_EMPTY, check_conf);
}

fn check_conf(conf: &Conf, checker: &mut FieldChecker<'_>) {
    check_parameters(conf, checker);
    let names: BTreeSet<&str> = conf
        .parameters
        .iter()
        .map(|parameter| parameter.name.as_str())
        .collect();
    check_template(
        &conf.host,
        render_sample(&conf.host, &names, "dummy"),
        |text| is_host(text) && !is_ip(text),
        "must render to a DNS name",
        &mut checker.at("host"),
    );
    check_template(
        &conf.port,
        render_sample(&conf.port, &names, "1"),
        |text| text.parse().is_ok_and(port_in_range),
        "must render to a port from 1 to 65535",
        &mut checker.at("port"),
    );
}

/// Renders the template with `value` for every parameter. Using an undeclared parameter makes it
/// invalid.
fn render_sample(template: &str, parameters: &BTreeSet<&str>, value: &str) -> Rendered {
    let undeclared = OnceCell::new();
    let rendered = template::render(template, |name| {
        if !parameters.contains(name) {
            undeclared.get_or_init(|| name.to_owned());
        }
        Some(value)
    });
    match (rendered, undeclared.get()) {
        (Rendered::Text(_), Some(name)) => Rendered::Invalid(format!(
            "uses {{{{.{name}}}}}, which is not declared: add it to conf.parameters"
        )),
        (rendered, _) => rendered,
    }
}

fn check_parameters(conf: &Conf, checker: &mut FieldChecker<'_>) {
    let mut seen = BTreeSet::new();
    checker.each("parameters", &conf.parameters, |parameter, checker| {
        let name = &parameter.name;
        let tag_key = &parameter.tag_key;
        if !seen.insert(name) {
            checker.reject("name", format_args!("name {name:?} is already used"));
        }
        if !template::is_name(name) {
            checker.reject("name", "must be letters and digits");
        }
        let tag = if tag_key.is_empty() { name } else { tag_key };
        let reason = "must consist of alphanumeric characters, dots, dashes, slashes, colons and underscores";
        checker.reject_if(!is_tag_name(tag), "tagKey", reason);
    });
    let has_service = conf.parameters.iter().any(|entry| entry.tag_key == SERVICE);
    let reason = format_args!("must contain a parameter with tagKey {SERVICE}");
    checker.reject_if(!has_service, "parameters", reason);
}

fn check_template(
    template: &str,
    rendered: Rendered,
    is_valid: impl Fn(&str) -> bool,
    reason: &str,
    checker: &mut FieldChecker<'_>,
) {
    match rendered {
        _ if template.is_empty() => checker.reject("", CANNOT_BE_EMPTY),
        Rendered::Text(text) if !is_valid(&text) => {
            checker.reject("", format!("{reason}, but renders to {text:?}"));
        }
        Rendered::Text(_) | Rendered::Unsupported => {}
        Rendered::Invalid(reason) => checker.reject("", reason),
    }
}
