//! The fields of a MeshService that its zone derives from the Dataplanes: `state` and `identities`
//! (targetref §5.1). Other zones have no access to the Dataplanes, and rely on these fields.

use std::collections::BTreeSet;

use serde_json::{Map, Value, json};
use torii_proto::kuma::mesh::v1alpha1::dataplane::networking::Inbound;
use torii_proto::kuma::mesh::v1alpha1::dataplane::networking::inbound::State;

use crate::CompactMap;
use crate::kinds::Dataplane;
use crate::kinds::mesh_service::{MeshServicePort, MeshServiceSpec, MeshServiceState};
use crate::meta::Resource;
use crate::tags::SERVICE;

const STATE: &str = "state";
const IDENTITIES: &str = "identities";

/// A Dataplane that MeshServices can select.
#[derive(Clone, Debug, PartialEq)]
pub struct ServiceMember {
    /// Name of the Dataplane in its zone.
    pub name: String,
    /// Labels of the Dataplane.
    pub labels: CompactMap,
    /// The inbounds. Not empty.
    pub inbounds: Vec<Inbound>,
}

impl ServiceMember {
    /// Decodes a Dataplane that has the name `name` in its zone. Returns `None` if it has no
    /// inbounds or is invalid.
    pub fn decode(name: String, dataplane: &Resource) -> Option<Self> {
        let inbounds = dataplane.decode::<Dataplane>().ok()?.networking?.inbound;
        (!inbounds.is_empty()).then(|| Self {
            name,
            labels: dataplane.labels.clone(),
            inbounds,
        })
    }

    fn serves(&self, port: &MeshServicePort) -> bool {
        self.inbounds.iter().any(|inbound| {
            port.targets(inbound.port, &inbound.name)
                && inbound.state() == State::Ready
                && inbound.health.as_ref().is_none_or(|health| health.ready)
        })
    }
}

/// What the selected Dataplanes say about a MeshService.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MeshServiceObservation<'a> {
    /// Number of selected Dataplanes.
    pub total: usize,
    /// Number of those that are ready on every port.
    pub healthy: usize,
    /// Their `kuma.io/service` tags.
    identities: BTreeSet<&'a str>,
}

impl<'a> MeshServiceObservation<'a> {
    /// Evaluates a service. `candidates` must include every Dataplane that it selects.
    pub fn new(
        spec: &MeshServiceSpec,
        candidates: impl IntoIterator<Item = &'a ServiceMember>,
    ) -> Self {
        let mut observed = Self::default();
        for member in candidates {
            let tag_sets = member.inbounds.iter().map(|inbound| &inbound.tags);
            if spec
                .selector
                .selects(&member.name, &member.labels, tag_sets.clone())
            {
                observed.total += 1;
                observed.healthy += usize::from(spec.ports.iter().all(|port| member.serves(port)));
                let services = tag_sets.filter_map(|tags| tags.get(SERVICE));
                observed.identities.extend(services.map(String::as_str));
            }
        }
        observed
    }

    /// Sets `state` and `identities` in the fields of a spec.
    pub fn write_to(&self, spec: &mut Map<String, Value>) {
        let state = match self.healthy {
            0 => MeshServiceState::Unavailable,
            _ => MeshServiceState::Available,
        };
        spec.insert(STATE.to_owned(), json!(state));
        let identities = self
            .identities
            .iter()
            .map(|value| json!({ "type": "ServiceTag", "value": value }));
        spec.insert(IDENTITIES.to_owned(), identities.collect());
    }
}

/// Returns the `written` spec with the `state` and `identities` of the `stored` one. Otherwise each
/// write by a user would make the service unavailable until the zone corrects it.
pub(crate) fn keep_observed(written: Vec<u8>, stored: &[u8]) -> Vec<u8> {
    let parse = |spec| serde_json::from_slice::<Map<String, Value>>(spec);
    let (Ok(mut fields), Ok(before)) = (parse(&written), parse(stored)) else {
        return written;
    };
    let observed = [STATE, IDENTITIES]
        .map(|field| before.get_key_value(field))
        .into_iter()
        .flatten();
    fields.extend(observed.map(|(field, value)| (field.clone(), value.clone())));
    if fields == before {
        stored.to_vec()
    } else {
        Value::Object(fields).to_string().into_bytes()
    }
}
