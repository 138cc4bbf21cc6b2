//! Measures the time from a write to the first response that reflects it, for new hostnames and for
//! route changes.

use std::error::Error;
use std::process::Command;
use std::time::{Duration, Instant};

use super::{
    CHANGE_TIMEOUT, Fixture, POLL_INTERVAL, set_paused, shelf_dataplane, wait_for_response,
};
use torii_bench::results::{Results, millis, quantile};
use torii_testing::proc_stats::cpu_seconds;

/// Delay before each change, so that the effects of the previous one have finished.
const SETTLE_TIME: Duration = Duration::from_millis(200);

/// The part of a change's propagation that is timed.
#[derive(Clone, Copy)]
enum TimedSpan {
    /// End to end, starting at the write.
    EndToEnd,
    /// The last hop only. The `torii dp run` with this PID is paused until all other processes have
    /// handled the change, and timing starts when it resumes.
    LastHop(u32),
}

impl TimedSpan {
    /// Performs the write and returns the start time of the measurement.
    async fn begin(
        self,
        write: impl Future<Output = Result<(), Box<dyn Error>>>,
    ) -> Result<Instant, Box<dyn Error>> {
        tokio::time::sleep(SETTLE_TIME).await;
        let Self::LastHop(proxy) = self else {
            let started = Instant::now();
            write.await?;
            return Ok(started);
        };
        set_paused(proxy, true)?;
        let written = write.await;
        tokio::time::sleep(SETTLE_TIME).await;
        let started = Instant::now();
        set_paused(proxy, false)?;
        written.map(|()| started)
    }
}

/// Returns the number of the last service that a run with `changes` changes creates.
pub(super) fn last_service(changes: usize) -> usize {
    3 * changes
}

impl Fixture {
    /// Times `changes` changes of each kind.
    pub(super) async fn measure_changes(
        &self,
        changes: usize,
        results: &mut Results,
    ) -> Result<(), Box<dyn Error>> {
        let gateway = self.deployment.gateway("east")?.id().await;
        let gateway = TimedSpan::LastHop(gateway.ok_or("gateway is not running")?);
        let client = TimedSpan::LastHop(self.client.0.id());
        let envoys = self.envoy_pids().await?;
        let mut envoy_cpu = 0.0;
        let envoy_cpu_seconds = || {
            envoys
                .iter()
                .copied()
                .map(cpu_seconds)
                .sum::<Result<f64, _>>()
        };
        let [
            mut names,
            mut routes,
            mut name_last_hops,
            mut route_last_hops,
            mut renamed,
        ] = <[Vec<f64>; 5]>::default();
        for change in 1..=changes {
            let before = envoy_cpu_seconds()?;
            names.push(
                self.time_new_hostname(TimedSpan::EndToEnd, 0, Some(change))
                    .await?,
            );
            envoy_cpu += envoy_cpu_seconds()? - before;
            self.remove_second_service().await?;
            routes.push(self.time_route_change(TimedSpan::EndToEnd, change).await?);

            let change = changes + change;
            name_last_hops.push(self.time_new_hostname(client, 0, Some(change)).await?);
            self.remove_second_service().await?;
            route_last_hops.push(self.time_route_change(gateway, change).await?);
        }
        for change in 2 * changes + 1..=last_service(changes) {
            renamed.push(
                self.time_new_hostname(TimedSpan::EndToEnd, change, None)
                    .await?,
            );
        }
        let all = [
            &mut names,
            &mut routes,
            &mut name_last_hops,
            &mut route_last_hops,
            &mut renamed,
        ];
        let [name, route, name_last_hop, route_last_hop, renamed] = all.map(|times| {
            times.sort_by(f64::total_cmp);
            quantile(times, 0.5)
        });
        results.add("name_to_answer_p50_ms", name);
        results.add("name_to_answer_p99_ms", quantile(&names, 0.99));
        results.add("route_to_answer_p50_ms", route);
        results.add("name_ratio", name / route);
        results.add("renamed_ratio", renamed / route);
        results.add("name_envoy_cpu_ms", envoy_cpu * 1e3 / changes as f64);
        results.add("name_at_proxy_p50_ms", name_last_hop);
        results.add("route_at_proxy_p50_ms", route_last_hop);
        // Lower bound of the ratio. It assumes that a hostname reaches the client sidecar as fast
        // as a route reaches the gateway, although it crosses one more zone, and that the Envoys in
        // west take no time (decision 015).
        results.add(
            "name_floor_ratio",
            (route - route_last_hop + name_last_hop) / route,
        );
        Ok(())
    }

    /// Returns the PIDs of the Envoys on the request path.
    async fn envoy_pids(&self) -> Result<Vec<u32>, Box<dyn Error>> {
        let mut envoys = Vec::new();
        for proxy in self.proxy_pids().await {
            let mut children = Command::new("pgrep");
            let children = children.args(["--parent", &proxy.to_string()]).output()?;
            envoys.push(String::from_utf8(children.stdout)?.trim().parse()?);
        }
        Ok(envoys)
    }

    /// Returns the milliseconds until a client in east gets a response from a new service in west.
    /// The new service is `second`, which is added next to `first`. Without `second` it is `first`,
    /// which replaces the previous service.
    async fn time_new_hostname(
        &self,
        span: TimedSpan,
        first: usize,
        second: Option<usize>,
    ) -> Result<f64, Box<dyn Error>> {
        let client = self.deployment.zone_client("west")?;
        let document = shelf_dataplane(self.west_address, first, second);
        let write = async {
            client.apply(document, |n, _| n.to_string()).await?;
            Ok(())
        };
        let started = span.begin(write).await?;
        wait_for_response(second.unwrap_or(first)).await?;
        Ok(millis(started.elapsed()))
    }

    /// Removes the second service, so that every change starts from the same state.
    async fn remove_second_service(&self) -> Result<(), Box<dyn Error>> {
        tokio::time::sleep(SETTLE_TIME).await;
        let client = self.deployment.zone_client("west")?;
        let document = shelf_dataplane(self.west_address, 0, None);
        client.apply(document, |n, _| n.to_string()).await?;
        Ok(())
    }

    /// Returns the milliseconds until the first successful response carries the route's new header
    /// value. An error response fails the run, because its latency is meaningless.
    async fn time_route_change(
        &self,
        span: TimedSpan,
        change: usize,
    ) -> Result<f64, Box<dyn Error>> {
        let client = self.deployment.client()?;
        let value = change.to_string();
        let route = torii_local::kuma::route_with_header("x-change", &value);
        let write = async {
            client.apply(route, |n, _| n.to_string()).await?;
            Ok(())
        };
        let started = span.begin(write).await?;
        while started.elapsed() < CHANGE_TIMEOUT {
            let response = self.deployment.request("east", "/").await?;
            if response.status != 200 {
                return Err(format!(
                    "gateway returned status {}: {}",
                    response.status, response.body
                )
                .into());
            }
            if response.header("x-change") == value {
                return Ok(millis(started.elapsed()));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Err("timed out after 60s waiting for a route change".into())
    }
}
