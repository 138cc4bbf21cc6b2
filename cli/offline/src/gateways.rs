//! Translates all gateways in documents once, so that many requests can be evaluated against them.

use std::collections::BTreeMap;
use std::sync::Arc;

use torii_api_types::explain::{GatewayRequest, GatewaySelector};
use torii_explain::{Evaluation, Observations, RuleId};
use torii_index::Index;
use torii_ir::{self as ir, Diagnostic};
use torii_resource::kinds::MeshGateway;
use torii_resource::meta::label;
use torii_resource::{Document, Kind as _, Resource};
use torii_translate::Translator;

use super::{OfflineError, assumed_observations, build_resources, gateway_api, index_resources};

/// The gateways in documents.
#[expect(missing_debug_implementations, reason = "holds private keys")]
pub struct Gateways {
    /// By `MESH/NAME`.
    by_name: BTreeMap<String, (ir::Gateway, Observations<'static>)>,
    /// What the gateways omit from the documents, and what else is surprising.
    pub warnings: Vec<Diagnostic>,
}

impl Gateways {
    /// Translates the gateways. One whose Dataplanes are not in the documents gets a generated one.
    ///
    /// # Errors
    /// Fails if a document would be rejected.
    pub fn new(
        documents: &[Document],
        zone: Option<&str>,
        now: jiff::Timestamp,
    ) -> Result<Self, OfflineError> {
        let resources = build_resources(documents, zone)?;
        let mut index = index_resources(resources.clone(), zone.unwrap_or_default());
        let matching = |index: &Index| {
            torii_explain::matching_gateways(index, &GatewaySelector::default(), |_| true)
        };
        let served = matching(&index);
        let unserved = resources.iter().filter(|resource| {
            let key = &resource.key;
            key.kind.as_str() == MeshGateway::DESCRIPTOR.name
                && !served.contains_key(&format!("{}/{}", key.mesh, key.name))
        });
        let proxies = unserved.filter_map(|gateway| proxy_for(gateway, zone));
        index.apply(proxies.map(|proxy| (proxy.key.clone(), Some(Arc::new(proxy)))));

        let mut warnings = gateway_api::problems(&index);
        warnings.extend(gateway_api::assumed_services(&index, &resources));
        let mut by_name = BTreeMap::new();
        for (name, view) in matching(&index) {
            let observed = assumed_observations(&view, now);
            warnings.extend(observed.diagnostics.iter().cloned());
            let gateway = Translator::default().translate(&view.group).gateway;
            by_name.insert(name, (gateway, observed));
        }
        // Files rarely have the Dataplanes of the backends.
        warnings.retain(|warning| warning.category != ir::Category::Endpoints);
        Ok(Self { by_name, warnings })
    }

    /// Evaluates a request at the gateway that fits it best among those that `selector` matches.
    ///
    /// # Errors
    /// Fails if no gateway matches, or if the request does not single one out.
    pub fn evaluate(
        &self,
        selector: &GatewaySelector,
        request: &GatewayRequest,
    ) -> Result<Evaluation, OfflineError> {
        let is_selected = |name: &str| {
            let (mesh, name) = name.split_once('/').unwrap_or_default();
            selector
                .mesh
                .as_ref()
                .is_none_or(|selected| selected == mesh)
                && selector
                    .gateway
                    .as_ref()
                    .is_none_or(|selected| selected == name)
        };
        let found = self
            .by_name
            .iter()
            .filter(|(name, _)| is_selected(name))
            .map(|(name, entry)| (name.clone(), entry))
            .collect();
        let translated = |(gateway, _): &&(ir::Gateway, _)| gateway.clone();
        let (gateway, observed) =
            torii_explain::select_translated(found, translated, selector, request)?;
        Ok(torii_explain::evaluate_request(gateway, request, observed))
    }

    /// Returns the rules that the gateways serve, each with a description of one of its matches.
    pub fn rules(&self) -> BTreeMap<RuleId, String> {
        let gateways = self.by_name.values();
        let rules = gateways.flat_map(|(gateway, _)| torii_explain::rules(gateway));
        rules.collect()
    }
}

/// Returns a proxy with the tags of the first selector of a MeshGateway that can match in `zone`.
fn proxy_for(gateway: &Resource, zone: Option<&str>) -> Option<Resource> {
    let mut selectors = gateway
        .decode::<MeshGateway>()
        .ok()?
        .selectors
        .into_iter()
        .map(|selector| selector.r#match);
    let tags = selectors
        .find(|tags| {
            let pair = tags.get(label::ZONE).zip(zone);
            pair.is_none_or(|(selected, zone)| selected == "*" || selected == zone)
        })?
        .into_iter()
        .map(|(key, value)| (key, value.replace('*', "any")));
    let name = format!("{}-generated", gateway.key.name);
    Some(gateway_api::builtin_proxy(
        &gateway.key.mesh,
        &name,
        tags,
        zone,
    ))
}
