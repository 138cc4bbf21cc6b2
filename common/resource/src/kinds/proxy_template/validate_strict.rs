//! Validates the values of a ProxyTemplate against the Envoy 1.40 API. Kuma may accept values that
//! this Envoy version does not.

use torii_proto::kuma::mesh::v1alpha1::ProxyTemplate as Spec;

use super::validate::ModificationView;
use crate::format::envoy;
use crate::validation::FieldChecker;

pub(super) fn check(spec: &Spec, checker: &mut FieldChecker<'_>) {
    let Some(conf) = &spec.conf else {
        return;
    };
    let mut checker = checker.at("conf");
    checker.each("resources", &conf.resources, |resource, checker| {
        if envoy::parse_document(&resource.resource).is_ok()
            && let Err(cause) = envoy::parse_resource(&resource.resource)
        {
            checker.reject("resource", format_args!("invalid Envoy resource: {cause}"));
        }
    });
    checker.each("modifications", &conf.modifications, |entry, checker| {
        let Some(view) = ModificationView::from_modification(entry) else {
            let reason =
                "must have one of cluster, listener, networkFilter, httpFilter, virtualHost";
            return checker.reject("", reason);
        };
        if view.has_value()
            && envoy::parse_document(view.value).is_ok()
            && let Err(cause) = envoy::parse_message(view.message, view.value)
        {
            let reason = format!("invalid {}: {cause}", view.message);
            checker.at(view.member).reject("value", reason);
        }
    });
}
