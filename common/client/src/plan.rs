//! REST call for plans.

use torii_api_types::plan::{Plan, PlanEffects, PlanParameters};

use super::{ApplyOptions, BatchResponse, ClientError, HttpRequest, RestClient};

impl RestClient {
    /// Returns what [`apply_with`](Self::apply_with) would store, and what that would do in the
    /// zones. Nothing is written.
    ///
    /// # Errors
    /// Fails if a document is rejected, the caller may not see a requested part, or the control plane
    /// is unreachable.
    pub async fn plan(
        &self,
        text: String,
        options: &ApplyOptions,
        parameters: PlanParameters,
        locate: impl Fn(usize, &str) -> String,
    ) -> Result<(BatchResponse, PlanEffects), ClientError> {
        let PlanParameters { replay, tests, xds } = parameters;
        let flags = [("replay", replay), ("tests", tests), ("xds", xds)];
        let request = HttpRequest::idempotent_post(options.path("/torii/plan", &flags)).yaml(text);
        let response = self.request_with_locations(&request, locate).await?;
        let plan: Plan = response.decode()?;
        Ok((plan.resources.into(), plan.effects))
    }
}
