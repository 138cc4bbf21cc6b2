//! Sends the zone's revocations to the global control plane, so that they outlive a restore of the zone.

use tonic::Code;
use tonic::transport::Channel;

use torii_api::TokenKeys;
use torii_api::tokens::zone_revocations;
use torii_runtime::rejection_log::untrusted_message;
use torii_status_proto::status::v1::SaveRevocationsRequest;
use torii_status_proto::status::v1::zone_status_client::ZoneStatusClient;

use super::{KdsClient, connect};

/// Sends what the global lacks until a call fails, and returns the error.
pub(super) async fn run(kds: &KdsClient, channel: Channel) -> String {
    // The global must have passed the fencing checks.
    kds.wait_until_connected().await;
    let mut client = ZoneStatusClient::new(channel);
    let mut events = kds.store.watch(kds.store.view().revision());
    loop {
        let ids = zone_revocations::unsaved(&kds.store.view(), &kds.config.name).join(",");
        if !ids.is_empty() {
            let request = match connect::build_request(kds, SaveRevocationsRequest { ids }).await {
                Ok(request) => request,
                Err(error) => return error.to_string(),
            };
            match client.save_revocations(request).await {
                Ok(_) => tracing::info!("the global control plane saved the zone's revocations"),
                Err(status)
                    if matches!(status.code(), Code::Unimplemented | Code::ResourceExhausted) =>
                {
                    let reason = untrusted_message(status.message());
                    tracing::warn!(%reason, "the global control plane does not save the zone's revocations; back up the zone again");
                }
                Err(status) => return status.to_string(),
            }
        }
        loop {
            match events.next().await {
                Some(event) if TokenKeys::is_affected_by(&event) => break,
                Some(_) => {}
                None => return "the store has stopped".to_owned(),
            }
        }
    }
}
