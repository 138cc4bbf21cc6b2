//! Times from a write to the first answer that shows it: of a new name, and of a changed route.

use std::error::Error;
use std::process::Command;
use std::time::{Duration, Instant};

use super::{LOOK, LOST, Stage, answered, shelf, stand_still};
use torii_bench::figures::{Figures, at, millis};
use torii_testing::proc_stats::cpu_seconds;

/// Before a change: what followed from the one before is over.
const REST: Duration = Duration::from_millis(200);

/// Part of a change's way that is timed.
#[derive(Clone, Copy)]
enum Stretch {
    /// All of it, from the write.
    Whole,
    /// The end of it: this `torii dp run` stands still until everybody else has done their part, and the clock starts when it goes on.
    From(u32),
}

impl Stretch {
    /// Writes, and returns the moment at which the clock starts.
    async fn begin(
        self,
        write: impl Future<Output = Result<(), Box<dyn Error>>>,
    ) -> Result<Instant, Box<dyn Error>> {
        tokio::time::sleep(REST).await;
        let Self::From(proxy) = self else {
            let started = Instant::now();
            write.await?;
            return Ok(started);
        };
        stand_still(proxy, true)?;
        let written = write.await;
        tokio::time::sleep(REST).await;
        let started = Instant::now();
        stand_still(proxy, false)?;
        written.map(|()| started)
    }
}

/// Number of the last service that so many changes bring.
pub(super) fn last_service(changes: usize) -> usize {
    3 * changes
}

impl Stage {
    /// Times so many changes of each sort.
    pub(super) async fn changes(
        &self,
        changes: usize,
        figures: &mut Figures,
    ) -> Result<(), Box<dyn Error>> {
        let gateway = self.site.gateway("east")?.id().await;
        let gateway = Stretch::From(gateway.ok_or("the gateway is gone")?);
        let client = Stretch::From(self.client.0.id());
        let (envoys, mut used) = (self.envoys().await?, 0.0);
        let seconds = || {
            envoys
                .iter()
                .copied()
                .map(cpu_seconds)
                .sum::<Result<f64, _>>()
        };
        let [
            mut names,
            mut routes,
            mut name_ends,
            mut route_ends,
            mut renamed,
        ] = <[Vec<f64>; 5]>::default();
        for change in 1..=changes {
            let before = seconds()?;
            names.push(self.name(Stretch::Whole, 0, Some(change)).await?);
            used += seconds()? - before;
            self.forget().await?;
            routes.push(self.route(Stretch::Whole, change).await?);

            let change = changes + change;
            name_ends.push(self.name(client, 0, Some(change)).await?);
            self.forget().await?;
            route_ends.push(self.route(gateway, change).await?);
        }
        for change in 2 * changes + 1..=last_service(changes) {
            renamed.push(self.name(Stretch::Whole, change, None).await?);
        }
        let all = [
            &mut names,
            &mut routes,
            &mut name_ends,
            &mut route_ends,
            &mut renamed,
        ];
        let [name, route, name_end, route_end, renamed] = all.map(|times| {
            times.sort_by(f64::total_cmp);
            at(times, 0.5)
        });
        figures.add("name_to_answer_p50_ms", name);
        figures.add("name_to_answer_p99_ms", at(&names, 0.99));
        figures.add("route_to_answer_p50_ms", route);
        figures.add("name_ratio", name / route);
        figures.add("renamed_ratio", renamed / route);
        figures.add("name_envoy_cpu_ms", used * 1e3 / changes as f64);
        figures.add("name_at_proxy_p50_ms", name_end);
        figures.add("route_at_proxy_p50_ms", route_end);
        // What would be left if a name came to the client's proxy as soon as a route comes to the gateway, though its way has one more
        // zone, and if the Envoys of west cost nothing (decision 064).
        figures.add("name_floor_ratio", (route - route_end + name_end) / route);
        Ok(())
    }

    /// Envoys on the way of a name.
    async fn envoys(&self) -> Result<Vec<u32>, Box<dyn Error>> {
        let mut envoys = Vec::new();
        for proxy in self.proxies().await {
            let mut children = Command::new("pgrep");
            let children = children.args(["--parent", &proxy.to_string()]).output()?;
            envoys.push(String::from_utf8(children.stdout)?.trim().parse()?);
        }
        Ok(envoys)
    }

    /// Milliseconds until an application in east is answered by a service of west that nobody knew: `second` where there is one, which
    /// comes beside `first`; else `first`, which takes another's place.
    async fn name(
        &self,
        stretch: Stretch,
        first: usize,
        second: Option<usize>,
    ) -> Result<f64, Box<dyn Error>> {
        let client = self.site.zone_client("west")?;
        let document = shelf(self.west, first, second);
        let write = async {
            client.apply(document, |n, _| n.to_string()).await?;
            Ok(())
        };
        let started = stretch.begin(write).await?;
        answered(second.unwrap_or(first)).await?;
        Ok(millis(started.elapsed()))
    }

    /// Takes the second service away again, so that each change finds the same.
    async fn forget(&self) -> Result<(), Box<dyn Error>> {
        tokio::time::sleep(REST).await;
        let client = self.site.zone_client("west")?;
        let document = shelf(self.west, 0, None);
        client.apply(document, |n, _| n.to_string()).await?;
        Ok(())
    }

    /// Milliseconds until the first good answer with another header of a route: what an error takes says nothing.
    async fn route(&self, stretch: Stretch, change: usize) -> Result<f64, Box<dyn Error>> {
        let client = self.site.client()?;
        let value = change.to_string();
        let route = torii_local::route_with_header("x-change", &value);
        let write = async {
            client.apply(route, |n, _| n.to_string()).await?;
            Ok(())
        };
        let started = stretch.begin(write).await?;
        while started.elapsed() < LOST {
            let answer = self.site.ask("east", "/").await?;
            if answer.status != 200 {
                return Err(
                    format!("the gateway answers {}: {}", answer.status, answer.body).into(),
                );
            }
            if answer.header("x-change") == value {
                return Ok(millis(started.elapsed()));
            }
            tokio::time::sleep(LOOK).await;
        }
        Err("a changed route was not seen within a minute".into())
    }
}
