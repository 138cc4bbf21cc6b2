//! REST calls for staged rollouts.

use torii_api_types::batch::AppliedBatch;
use torii_api_types::rollout::{
    RolloutCommand, RolloutList, RolloutParameters, RolloutStatus, StartedRollout,
};
use torii_resource::http_path::encode_segment;

use super::json_lines::JsonLines;
use super::rest::push_parameter;
use super::{ApplyOptions, BatchResponse, ClientError, HttpRequest, RestClient};

impl RestClient {
    /// Starts a rollout of what [`apply_with`](Self::apply_with) would store. If an earlier rollout has
    /// the same change, returns that one, even if it was rolled back.
    ///
    /// # Errors
    /// Fails if a document or the strategy is rejected, the queue is full, or the control plane is
    /// unreachable.
    pub async fn start_rollout(
        &self,
        text: String,
        options: &ApplyOptions,
        parameters: &RolloutParameters,
        locate: impl Fn(usize, &str) -> String,
    ) -> Result<StartedRollout, ClientError> {
        let mut path = options.path("/torii/rollouts", &[]);
        for (name, value) in [
            ("strategy", &parameters.strategy),
            ("expect", &parameters.expect),
        ] {
            if let Some(value) = value {
                push_parameter(&mut path, &format!("{name}={}", encode_segment(value)));
            }
        }
        let request = HttpRequest::idempotent_post(path).yaml(text);
        let response = self.request_with_locations(&request, locate).await?;
        response.decode()
    }

    /// Returns the rollouts whose resources the caller may read, the newest first.
    ///
    /// # Errors
    /// Fails if the request fails.
    pub async fn rollouts(&self) -> Result<RolloutList, ClientError> {
        self.call(HttpRequest::get("/torii/rollouts")).await
    }

    /// Passes the [rollouts](Self::rollouts) to `on_list` at once, and again after each change.
    ///
    /// Returns `Ok` when `on_list` yields `false` or the stream ends.
    ///
    /// # Errors
    /// Fails if the control plane rejects the request or is unreachable.
    pub async fn watch_rollouts<F: Future<Output = bool>>(
        &self,
        on_list: impl FnMut(RolloutList) -> F,
    ) -> Result<(), ClientError> {
        let path = "/torii/rollouts/watch".to_owned();
        JsonLines::open(self, path).await?.forward(on_list).await
    }

    /// Returns the state of a rollout.
    ///
    /// # Errors
    /// Fails with 404 if it does not exist or the caller may not read its resources.
    pub async fn rollout(&self, name: &str) -> Result<RolloutStatus, ClientError> {
        self.call(HttpRequest::get(rollout_path(name))).await
    }

    /// Returns each resource of a rollout in the stable and in the candidate version.
    ///
    /// # Errors
    /// Fails as [`rollout`](Self::rollout) does.
    pub async fn rollout_changes(&self, name: &str) -> Result<BatchResponse, ClientError> {
        let request = HttpRequest::get(format!("{}/changes", rollout_path(name)));
        Ok(self.call::<AppliedBatch>(request).await?.into())
    }

    /// Sends a command to a rollout, and returns its state afterward.
    ///
    /// # Errors
    /// Fails if the caller may not write the change, or with 409 if the command contradicts the phase.
    pub async fn command_rollout(
        &self,
        name: &str,
        command: RolloutCommand,
    ) -> Result<RolloutStatus, ClientError> {
        let request = HttpRequest {
            // A second promote would skip another stage, and a second retry could undo a rollback.
            idempotent: matches!(command, RolloutCommand::Pause | RolloutCommand::Abort),
            ..HttpRequest::post(format!("{}/{command}", rollout_path(name)))
        };
        self.call(request).await
    }
}

fn rollout_path(name: &str) -> String {
    format!("/torii/rollouts/{}", encode_segment(name))
}
