//! Merges the policies that have several independent settings.

use std::sync::Arc;

use torii_gateway_api::edge::{MergedPolicies, PolicyContent, ResolvedPolicy};
use torii_ir::HttpPolicies;

use super::Combination;

impl Combination {
    /// Adds those fields of a policy with several settings that it wins. The first policy of a kind also
    /// brings the defaults.
    pub(super) fn add_settings(
        &mut self,
        policy: &ResolvedPolicy,
        content: &PolicyContent,
        merged: &MergedPolicies<'_>,
        policies: &mut HttpPolicies,
    ) {
        let wins = |name| merged.sets(policy, name);
        match content {
            PolicyContent::Compression(new) => {
                let Some(all) = policies.compression.as_mut().map(Arc::make_mut) else {
                    policies.compression = Some(new.clone());
                    return;
                };
                if wins("encodings") {
                    all.source = new.source.clone();
                    all.encodings.clone_from(&new.encodings);
                }
                if wins("minSize") {
                    all.min_bytes = new.min_bytes;
                }
                if wins("contentTypes") {
                    all.content_types.clone_from(&new.content_types);
                }
            }
            PolicyContent::ErrorPages(new) => {
                let Some(all) = policies.error_pages.as_mut().map(Arc::make_mut) else {
                    policies.error_pages = Some(new.clone());
                    return;
                };
                if wins("pages") {
                    all.source = new.source.clone();
                    all.pages.clone_from(&new.pages);
                }
                if wins("maintenance") {
                    all.maintenance.clone_from(&new.maintenance);
                }
            }
            PolicyContent::Session(new) => {
                let all = self.session.get_or_insert_with(|| new.clone());
                all.source = new.source.clone();
                if wins("sessionName") {
                    all.cookie.clone_from(&new.cookie);
                }
                if wins("absoluteTimeout") {
                    all.lifetime = new.lifetime;
                }
                if wins("sameSite") {
                    all.same_site = new.same_site;
                    all.is_secure = new.is_secure;
                }
            }
            _ => {}
        }
    }
}
