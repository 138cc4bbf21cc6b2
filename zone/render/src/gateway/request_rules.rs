//! Renders what a connection manager does with slashes, underscores and upgrades (decision 052).

use torii_ir::HttpSettings;
use torii_ir::edge::{ClientSettings, EscapedSlashes, RequestRules, Underscores, authority, header_alias};
use torii_proto::envoy::config::core::v3::header_value_option::HeaderAppendAction;
use torii_proto::envoy::config::core::v3::http_protocol_options::HeadersWithUnderscoresAction;
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::http_connection_manager::{PathWithEscapedSlashesAction, UpgradeConfig};
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::{HttpConnectionManager, LocalReplyConfig, ResponseMapper};
use torii_proto::envoy::extensions::http::early_header_mutation::header_mutation::v3::HeaderMutation as EarlyMutation;

use crate::policy::access_log;
use crate::scoped_routes::SCOPE_KEY_HEADER;
use crate::{filters, header, wire};

pub(super) fn apply(
    settings: &ClientSettings,
    gateway: HttpSettings,
    manager: &mut HttpConnectionManager,
) {
    let rules = settings.request_rules(gateway);
    manager.merge_slashes = rules.merges_slashes;
    manager.set_path_with_escaped_slashes_action(match rules.escaped_slashes {
        EscapedSlashes::Redirect => PathWithEscapedSlashesAction::UnescapeAndRedirect,
        EscapedSlashes::Keep => PathWithEscapedSlashesAction::KeepUnchanged,
        EscapedSlashes::Reject => PathWithEscapedSlashesAction::RejectRequest,
    });
    let options = manager.common_http_protocol_options.get_or_insert_default();
    options.set_headers_with_underscores_action(match rules.underscores {
        Underscores::Reject => HeadersWithUnderscoresAction::RejectRequest,
        Underscores::Drop => HeadersWithUnderscoresAction::DropHeader,
        Underscores::Allow => HeadersWithUnderscoresAction::Allow,
    });
    // Also for a trusted proxy, which may pass on what its client sent.
    if rules.underscores == Underscores::Allow {
        let removal = EarlyMutation {
            mutations: vec![header::remove_matching(header_alias::proxy_pattern())],
        };
        manager
            .early_header_mutation_extensions
            .push(wire::extension("aliases", &removal));
    }
    for protocol in &rules.upgrades {
        manager.upgrade_configs.push(UpgradeConfig {
            upgrade_type: (*protocol).to_owned(),
            ..UpgradeConfig::default()
        });
    }
    // A MeshGateway without a policy answers as Kuma's does.
    if !gateway.is_transparent && settings.source.is_none() {
        return;
    }
    let mut mappers = refusals(&rules);
    // Only the first mapper that matches applies.
    mappers.push(ResponseMapper {
        filter: Some(access_log::cel_filter("response.code >= 400".to_owned())),
        ..ResponseMapper::default()
    });
    for mapper in &mut mappers {
        let action = HeaderAppendAction::OverwriteIfExistsOrAdd;
        mapper
            .headers_to_add
            .push(header::option("x-request-id", "%STREAM_ID%", action));
    }
    manager.local_reply_config = Some(LocalReplyConfig {
        mappers,
        ..LocalReplyConfig::default()
    });
}

/// Gives each refusal a body that names its rule.
fn refusals(rules: &RequestRules<'_>) -> Vec<ResponseMapper> {
    let mapper = |condition: &str, body: &str| ResponseMapper {
        filter: Some(access_log::cel_filter(condition.to_owned())),
        body: wire::inline(body),
        ..ResponseMapper::default()
    };
    // A listener with scoped routes has only the scripts that reject upgrades in Envoy's place.
    let is_upgrade = format!(
        "response.code_details == 'upgrade_failed' || response.code_details == 'lua_response' \
         && response.code == 403 && '{SCOPE_KEY_HEADER}' in request.headers"
    );
    let mut mappers = vec![mapper(
        &is_upgrade,
        "the protocol in Upgrade is not enabled (ClientTrafficPolicy, upgrades)\n",
    )];
    mappers.push(mapper(
        &format!(
            "'{}' in metadata.filter_metadata",
            filters::authority::FILTER
        ),
        &format!("{}\n", authority::REASON),
    ));
    let invalid_path = if rules.escaped_slashes == EscapedSlashes::Keep {
        "the path is invalid: it must not have # or %00\n"
    } else {
        "the path is invalid, or has %2F or %5C (ClientTrafficPolicy, escapedSlashes)\n"
    };
    mappers.push(mapper(
        "response.code_details == 'path_normalization_failed'",
        invalid_path,
    ));
    if rules.underscores == Underscores::Reject {
        mappers.push(mapper(
            "response.code_details.endsWith('unexpected_underscore')",
            "a header name has an underscore (ClientTrafficPolicy, headers.underscores)\n",
        ));
    }
    mappers
}
