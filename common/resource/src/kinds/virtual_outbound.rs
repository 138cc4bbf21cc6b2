//! VirtualOutbound: names that applications ask for, each of which leads to a service. Gateways have no outbounds: it has no effect on them.

mod template;
#[cfg(test)]
mod tests;
mod validate;

use std::cell::Cell;

use torii_proto::kuma::mesh::v1alpha1::VirtualOutbound as Spec;
use torii_proto::kuma::mesh::v1alpha1::virtual_outbound::Conf;
use torii_proto::kuma::mesh::v1alpha1::virtual_outbound::conf::TemplateParameter;

use crate::kind::{AdmissionContext, Descriptor, Kind};
use crate::policy::proxy_policy;
use crate::tags::{TagRank, Tags, match_rank};
use crate::violation::Violations;
use template::Rendered;

/// The kind `VirtualOutbound`.
#[derive(Clone, Copy, Debug)]
pub struct VirtualOutbound;

impl Kind for VirtualOutbound {
    type Spec = Spec;

    const DESCRIPTOR: Descriptor = Descriptor::policy(
        "VirtualOutbound",
        "virtual-outbounds",
        &["virtual-outbound"],
        "kuma.mesh.v1alpha1.VirtualOutbound",
    );

    fn validate(spec: &Self::Spec, _context: &AdmissionContext<'_>) -> Violations {
        validate::check(spec)
    }
}

proxy_policy!(VirtualOutbound governs Gateway, Client);

/// A name that a VirtualOutbound gives.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GeneratedHostname {
    /// The host name, as its template says it.
    pub host: String,
    /// The port.
    pub port: u16,
    /// Tags of the destination: those that the templates may name.
    pub tags: Tags,
}

/// Why it gives no name to something that it selects.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum HostnameError {
    /// A template that Kuma may know, and this does not.
    #[error(
        "{0:?} has more than names of parameters in braces, as {{{{.service}}}}: write it with those alone"
    )]
    Template(String),
    /// The value of a parameter is not there.
    #[error("it has no tag {0}, which a template needs: give it one, or select only what has it")]
    NoTag(String),
    /// Text that the template of the port gives, which is no port.
    #[error("its port would be {0:?}: let conf.port give a number from 1 to 65535")]
    Port(String),
}

impl VirtualOutbound {
    /// The name that it gives to what has these tags, or why it gives none, and how specifically it selects that; none when it does
    /// not (mesh-traffic §6.4).
    pub fn name(
        spec: &Spec,
        tags: &Tags,
    ) -> Option<(TagRank, Result<GeneratedHostname, HostnameError>)> {
        let selectors = spec.selectors.iter().map(|selector| &selector.r#match);
        let ranks = selectors.filter(|selector| !selector.is_empty());
        let rank = ranks
            .filter_map(|selector| match_rank(selector, tags))
            .max()?;
        Some((rank, given(spec.conf.as_ref()?, tags)))
    }

    /// Name that it gave with this host, and the tags that it led to, as far as the host tells them: for one whose last
    /// instance has gone. Host names are in lower case.
    pub fn behind(spec: &Spec, host: &str) -> Option<GeneratedHostname> {
        let conf = spec.conf.as_ref()?;
        let template = conf.host.to_ascii_lowercase();
        // The names of parameters are part of the template.
        let values = template::values(&template, host)?;
        let parameters = conf.parameters.iter();
        let tags = parameters.filter_map(|parameter| {
            let value = values.get(parameter.name.to_ascii_lowercase().as_str())?;
            Some((key(parameter).clone(), (*value).to_owned()))
        });
        let (_, given) = Self::name(spec, &tags.collect())?;
        given
            .ok()
            .filter(|given| given.host.eq_ignore_ascii_case(host))
    }
}

fn given(conf: &Conf, tags: &Tags) -> Result<GeneratedHostname, HostnameError> {
    let missing = Cell::new(None);
    let value = |name: &str| {
        let mut parameters = conf.parameters.iter();
        let parameter = parameters.find(|parameter| parameter.name == name)?;
        let value = tags.get(key(parameter));
        if value.is_none() {
            missing.set(Some(key(parameter)));
        }
        value.map(String::as_str)
    };
    let rendered = |template: &str| {
        let rendered = template::render(template, value);
        match (rendered, missing.get()) {
            (Rendered::Text(_), Some(tag)) => Err(HostnameError::NoTag(tag.clone())),
            (Rendered::Text(text), None) => Ok(text),
            _ => Err(HostnameError::Template(template.to_owned())),
        }
    };
    let host = rendered(&conf.host)?;
    let port = rendered(&conf.port)?;
    let number = port.parse().ok().filter(|port| *port > 0);
    let named = conf.parameters.iter().map(key);
    let tags = named.filter_map(|key| tags.get_key_value(key));
    let tags = tags.map(|(key, value)| (key.clone(), value.clone()));
    Ok(GeneratedHostname {
        host,
        port: number.ok_or(HostnameError::Port(port))?,
        tags: tags.collect(),
    })
}

/// The tag whose value a parameter has.
fn key(parameter: &TemplateParameter) -> &String {
    if parameter.tag_key.is_empty() {
        &parameter.name
    } else {
        &parameter.tag_key
    }
}
