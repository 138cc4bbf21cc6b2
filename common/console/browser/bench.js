// The browser's part of `make bench-console`. Adds its figures to target/bench/console.json.
//
// It measures the demo, grows that to TORII_BENCH_ZONES real zones and TORII_BENCH_ROUTES routes, and measures again.
// Only the demo's two zones have proxies.
"use strict";

const fs = require("node:fs");
const path = require("node:path");
const { setTimeout: sleep } = require("node:timers/promises");
const { Demo, GATEWAY, NET, route, rule, waitUntil } = require("./demo.js");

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

/** Returns the median milliseconds until the load event, and those of them that the server took. */
async function pageLoad(page, url) {
  const samples = [];
  for (let round = 0; round < ROUNDS; round++) {
    await page.goto("about:blank");
    await page.goto(url);
    await page.locator("table.grid, table.routes").waitFor();
    samples.push(await page.evaluate(() => performance.getEntriesByType("navigation")[0].toJSON()));
  }
  return [median(samples.map((at) => at.loadEventStart)), median(samples.map((at) => at.responseStart - at.requestStart))];
}

/** Returns the median milliseconds from the start of `torii apply --wait` to the changed page, and to its exit. */
async function liveUpdate(demo, page) {
  await page.goto(GATEWAY);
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

async function grow(demo) {
  const status = async () => JSON.parse(await demo.torii(["status", "-o", "json"]));
  for (let count = 3; count <= ZONES; count++) {
    const [name, address] = [`zone-${count}`, `127.0.${NET}.${100 + count}`];
    const token = path.join(demo.dir, `${name}.token`);
    fs.writeFileSync(token, await demo.torii(["generate", "zone-token", "--zone", name]), { mode: 0o600 });
    demo.spawn([
      ...["zone", "run", "--name", name, "--address", address, "--data-dir", path.join(demo.dir, name)],
      ...["--global-address", `grpcs://127.0.${NET}.11:5685`, "--global-ca-file", path.join(demo.dir, "demo/global/ca.crt"), "--token-file", token],
    ]);
    await waitUntil(`${name} connects`, async () => (await status()).zones.some((zone) => zone.name === name && zone.connected));
  }
  for (let first = 0; first < ROUTES; first += 1000) {
    const numbers = Array.from({ length: Math.min(1000, ROUTES - first) }, (_, index) => first + index);
    await demo.apply(numbers.map((number) => route(`route-${number}`, [rule(`/route/${number}`)])), ["--wait=10m"]);
  }
}

async function main() {
  const demo = await Demo.start();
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
  await grow(demo);
  await measure("large");
  results.page_load_growth = Math.max(...["overview", "gateway"].map((name) => results[`${name}_large_ms`] / results[`${name}_demo_ms`]));
  await demo.stop();

  for (const [name, value] of Object.entries(results)) console.log(`${name}: ${value.toFixed(3)}`);
  const earlier = fs.existsSync(RESULTS) ? JSON.parse(fs.readFileSync(RESULTS)) : {};
  fs.mkdirSync(path.dirname(RESULTS), { recursive: true });
  fs.writeFileSync(RESULTS, JSON.stringify({ ...earlier, ...results }, null, 2));
}

main();
