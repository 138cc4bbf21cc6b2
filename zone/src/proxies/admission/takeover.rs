//! Admits the proxies of the Kuma zone that this zone has replaced (decision 056).

use torii_api_types::adoption::ZoneTakeover;
use torii_api_types::status::ProblemCode;
use torii_auth::ProxyToken;
use torii_auth::token::issued_at;
use torii_index::ProxyId;

use super::ProxyAdmission;
use crate::proxies::authn::TokenRules;

impl ProxyAdmission {
    fn takeover(&self) -> Option<ZoneTakeover> {
        let view = self.store.view();
        let stored = view.get(&ZoneTakeover::key(self.zone()))?;
        Some(ZoneTakeover::from_resource(stored))
    }

    /// Reports the rejection of a proxy that has never been admitted, and so has no row in status,
    /// but may serve a configuration from Kuma.
    pub(super) fn report_kuma_rejection(&self, id: &ProxyId, reason: &str) {
        if self.takeover().is_none() || self.view().get(&id.key()).is_none() {
            return;
        }
        let status = self.engine.status().borrow().clone();
        if !status.gateways.contains_key(id) && !status.sidecars.contains(id) {
            let reason = format!("the zone rejects this proxy: {reason}");
            self.rejections
                .record(id, ProblemCode::ProxyRejected, &reason);
        }
    }

    /// Returns the rules for a token. One that the Kuma zone would have accepted keeps Kuma's, and so
    /// do its successors.
    pub(crate) fn token_rules(&self, token: &ProxyToken) -> TokenRules {
        if let ProxyToken::Dataplane(token) = token
            && let Some(takeover) = self.takeover()
            && let Some(original) = token.global_token()
            // Only Kuma has issued tokens without this claim.
            && issued_at(original).unwrap_or_default() <= takeover.since
        {
            TokenRules::Kuma
        } else if self.allow_name_only_tokens {
            TokenRules::NameOnly
        } else {
            TokenRules::Strict
        }
    }
}
