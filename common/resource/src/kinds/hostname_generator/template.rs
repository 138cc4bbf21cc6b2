//! The subset of Go templates that HostnameGenerators use: text, `{{ .Field }}` and
//! `{{ label "key" }}`.

use crate::meta::{Resource, label};
use crate::name;

const SUPPORTED: &str =
    "use .Name, .DisplayName, .Namespace, .Mesh, .Zone or label \"KEY\" between {{ and }}";

/// A parsed `spec.template`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HostnameTemplate(Vec<Part>);

#[derive(Clone, Debug, PartialEq, Eq)]
enum Part {
    Text(String),
    Name,
    DisplayName,
    Namespace,
    Mesh,
    Zone,
    Label(String),
}

impl Part {
    fn from_action(action: &str) -> Option<Self> {
        Some(match action.trim() {
            ".Name" => Self::Name,
            ".DisplayName" => Self::DisplayName,
            ".Namespace" => Self::Namespace,
            ".Mesh" => Self::Mesh,
            ".Zone" => Self::Zone,
            call => {
                let argument = call.strip_prefix("label ")?.trim_start();
                let key = argument
                    .strip_prefix(['"', '`'])?
                    .strip_suffix(['"', '`'])?;
                Self::Label(
                    Some(key)
                        .filter(|key| !key.contains(['"', '`']))?
                        .to_owned(),
                )
            }
        })
    }
}

impl HostnameTemplate {
    /// Parses a template.
    ///
    /// # Errors
    /// Fails if the template is malformed, or uses conditions, pipelines or other functions.
    pub fn parse(template: &str) -> Result<Self, String> {
        let mut parts = Vec::new();
        let mut rest = template;
        while let Some((mut text, after)) = rest.split_once("{{") {
            let (mut action, after) = after
                .split_once("}}")
                .ok_or("couldn't parse template: unclosed action")?;
            rest = after;
            if let Some(trimmed) = action.strip_prefix("- ") {
                (text, action) = (text.trim_end(), trimmed);
            }
            if let Some(trimmed) = action.strip_suffix(" -") {
                (action, rest) = (trimmed, rest.trim_start());
            }
            let part = Part::from_action(action).ok_or_else(|| {
                format!("couldn't parse template: {action:?} is not supported; {SUPPORTED}")
            })?;
            parts.extend([Part::Text(text.to_owned()), part]);
        }
        parts.push(Part::Text(rest.to_owned()));
        Ok(Self(parts))
    }

    /// Returns the hostname of `service` in the zone `local_zone`.
    ///
    /// # Errors
    /// Fails if the service lacks a label that the template uses, or the result is not a DNS name.
    pub fn render(&self, service: &Resource, local_zone: &str) -> Result<String, String> {
        let namespace = service.label(label::NAMESPACE).unwrap_or_default();
        let name = service.key.name.as_str();
        let name = name
            .strip_suffix(namespace)
            .and_then(|name| name.strip_suffix('.'))
            .unwrap_or(name);
        let parts = self.0.iter().map(|part| match part {
            Part::Text(text) => Ok(text.as_str()),
            Part::Name => Ok(name),
            Part::DisplayName => Ok(service.display_name()),
            Part::Namespace => Ok(namespace),
            Part::Mesh => Ok(service.key.mesh.as_str()),
            Part::Zone => Ok(service.label(label::ZONE).unwrap_or(local_zone)),
            Part::Label(key) => service
                .label(key)
                .ok_or_else(|| format!("label {key} not found")),
        });
        let hostname = parts.collect::<Result<String, _>>()?;
        if is_dns_name(&hostname) {
            Ok(hostname)
        } else {
            Err(format!(
                "generated hostname {hostname:?} is not a valid DNS name"
            ))
        }
    }

    /// Returns why the template cannot produce a DNS name even from valid values, if so.
    pub(super) fn check(&self) -> Option<String> {
        let parts = self.0.iter().map(|part| match part {
            Part::Text(text) => text,
            Part::Name => "name",
            Part::DisplayName => "displayname",
            Part::Namespace => "namespace",
            Part::Mesh => "mesh",
            Part::Zone => "zone",
            Part::Label(_) => "label",
        });
        let rendered: String = parts.collect();
        (!is_dns_name(&rendered)).then(|| {
            format!(
                "template renders to {rendered:?} which is not a valid DNS name: use at most 253 lowercase letters, digits, '-' \
                 and '.', and start and end each label with a letter or digit"
            )
        })
    }
}

fn is_dns_name(text: &str) -> bool {
    text.len() <= name::MAX_NAME_BYTES && name::is_subdomain(text)
}
