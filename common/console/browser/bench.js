// The browser's part of `make bench-console`. Adds its figures to target/bench/console.json.
//
// It measures the demo, grows that to TORII_BENCH_ZONES zones and TORII_BENCH_ROUTES routes, and measures again. Each
// zone is a real process that stores every route, runs an Envoy of the measured gateway and reports traffic. The added
// routes select only the Envoys of the demo's two zones, from which the page reads them, because one host cannot hold
// them in every Envoy. Each route gets a request, so it has counters.
"use strict";

const fs = require("node:fs");
const path = require("node:path");
const { setTimeout: sleep } = require("node:timers/promises");
const { Demo, GATEWAY, NET, SERVICE, gatewayProxy, get, route, rule, serviceProxy, waitUntil } = require("./demo.js");

const ZONES = Number(process.env.TORII_BENCH_ZONES ?? 100);
const ROUTES = Number(process.env.TORII_BENCH_ROUTES ?? 10000);
const ROUNDS = 15;
const RESULTS = path.join(__dirname, "../../../target/bench/console.json");

const median = (values) => values.sort((a, b) => a - b)[values.length >> 1];

/** Returns the KiB that a new browser profile receives from the login link to the live Overview. */
async function firstLoad(demo) {
  const page = await demo.newPage();
  const network = await page.context().newCDPSession(page);
  let bytes = 0;
  network.on("Network.loadingFinished", (event) => (bytes += event.encodedDataLength));
  await network.send("Network.enable");
  await page.goto(demo.link, { waitUntil: "commit" });
  await page.getByText("Live", { exact: true }).waitFor();
  // The event stream never finishes. Its first event is the page once more.
  return [page, (bytes + (await page.locator("main").innerHTML()).length) / 1024];
}

/** Returns the median milliseconds until the content is painted, and those of them that the server took. */
async function pageLoad(page, url) {
  const samples = [];
  for (let round = 0; round < ROUNDS; round++) {
    await page.goto("about:blank");
    await page.goto(url);
    await page.locator("table.grid, table.routes").first().waitFor();
    const sample = await page.waitForFunction(() => {
      // The script requests the content at the URL of the document.
      const [[paint], [content]] = [performance.getEntriesByName("first-contentful-paint"), performance.getEntriesByName(location.href, "resource")];
      return paint && { painted: paint.startTime, server: content.responseStart - content.requestStart };
    });
    samples.push(await sample.jsonValue());
  }
  return [median(samples.map(({ painted }) => painted)), median(samples.map(({ server }) => server))];
}

/** Returns the median milliseconds from the start of `torii apply --wait` to the changed page, and to its exit. */
async function liveUpdate(demo, page) {
  await page.goto(GATEWAY);
  await page.locator("main").waitFor();
  const [shown, waited] = [[], []];
  for (let round = 0; round < ROUNDS; round++) {
    const prefix = `/live/${round}/changed`;
    await page.evaluate((prefix) => {
      const main = document.querySelector("main");
      window.changed = new Promise((resolve) => {
        const observer = new MutationObserver(() => main.textContent.includes(prefix) && (observer.disconnect(), resolve(Date.now())));
        observer.observe(main, { subtree: true, childList: true, characterData: true });
      });
    }, prefix);
    await sleep(500);
    const start = Date.now();
    await demo.apply([route("live", [rule(prefix)])]);
    waited.push(Date.now() - start);
    shown.push((await page.evaluate(() => window.changed)) - start);
  }
  return [median(shown), median(waited)];
}

/** Returns the milliseconds from the start of `torii tokens revoke` until the user's page is gone. */
async function revocation(demo) {
  const page = await demo.newPage();
  await page.goto(GATEWAY);
  await page.getByLabel("User token").fill(await demo.torii(["generate", "user-token", "--name", "jo"]));
  await page.getByRole("button", { name: "Log in" }).click();
  await page.getByText("Live", { exact: true }).waitFor();
  const start = Date.now();
  const [end] = await Promise.all([page.waitForEvent("framenavigated").then(Date.now), demo.torii(["tokens", "revoke", "--name", "jo"])]);
  await page.getByLabel("User token").waitFor();
  await page.context().close();
  return end - start;
}

/** Calls `action` with each number from `first` to `last`, `width` at a time. */
async function forEach(first, last, width, action) {
  const work = async () => {
    while (first <= last) await action(first++);
  };
  await Promise.all(Array.from({ length: width }, work));
}

async function grow(demo) {
  const address = (zone) => `127.0.${NET}.${20 + zone}`;
  const request = (zone, path) => waitUntil(`${address(zone)} serves ${path}`, async () => (await get(address(zone), 8080, path)) === 200);
  // In a real fleet, these processes do not compete with the browser and the global control plane.
  demo.niceness = 19;
  await forEach(3, ZONES, 4, async (zone) => {
    const name = `zone-${zone}`;
    await demo.startZone(name, address(zone));
    const app = serviceProxy(`app-${name}`, address(1), SERVICE, { port: 5000 });
    await demo.torii(["apply", "-f", "-"], JSON.stringify(app), demo.zoneFile(name, "context.yaml"));
    await demo.startProxy(name, gatewayProxy(`gateway-${name}`, address(zone)));
    await request(zone, "/");
  });
  console.error(`${ZONES} zones are serving`);
  const selectors = ["east", "west"].map((zone) => ({ match: { "kuma.io/service": "edge-gateway", "kuma.io/zone": zone } }));
  for (let first = 0; first < ROUTES; first += 1000) {
    const numbers = Array.from({ length: Math.min(1000, ROUTES - first) }, (_, index) => first + index);
    await demo.apply(numbers.map((number) => ({ ...route(`route-${number}`, [rule(`/route/${number}`)]), selectors })), ["--wait=10m"]);
    console.error(`${first + numbers.length} routes are served`);
  }
  await forEach(0, ROUTES - 1, 8, (number) => request(1 + (number % 2), `/route/${number}`));
  await forEach(3, ZONES, 8, (zone) => request(zone, "/"));
  await waitUntil("every zone is healthy and reports its traffic", async () => {
    const { rows } = JSON.parse(await demo.torii(["top", "--by-zone", "-o", "json"]));
    const { zones } = JSON.parse(await demo.torii(["status", "-o", "json"]).catch(() => "{}"));
    const counted = rows.filter((row) => !row.stale);
    return zones?.length === ZONES && counted.length === ZONES && counted.reduce((sum, row) => sum + row.total.success, 0) >= ROUTES;
  });
}

function save(results) {
  const earlier = fs.existsSync(RESULTS) ? JSON.parse(fs.readFileSync(RESULTS)) : {};
  fs.mkdirSync(path.dirname(RESULTS), { recursive: true });
  fs.writeFileSync(RESULTS, JSON.stringify({ ...earlier, ...results }, null, 2));
}

async function main() {
  const demo = await Demo.start("--guides");
  const results = { console_zones: ZONES, console_routes: ROUTES };
  const [page, kib] = await firstLoad(demo);
  results.first_load_kib = kib;
  const measure = async (size) => {
    for (const [name, url] of [["overview", "/gui"], ["gateway", GATEWAY]]) {
      [results[`${name}_${size}_ms`], results[`${name}_${size}_server_ms`]] = await pageLoad(page, url);
    }
  };
  await measure("demo");
  [results.live_update_ms, results.apply_wait_ms] = await liveUpdate(demo, page);
  results.live_update_ratio = results.live_update_ms / results.apply_wait_ms;
  await page.goto("about:blank");
  results.revocation_ms = await revocation(demo);
  save(results);
  await grow(demo);
  await measure("large");
  results.page_load_growth = Math.max(...["overview", "gateway"].map((name) => results[`${name}_large_ms`] / results[`${name}_demo_ms`]));
  save(results);
  for (const [name, value] of Object.entries(results)) console.log(`${name}: ${value.toFixed(3)}`);
  await demo.stop();
}

main();
