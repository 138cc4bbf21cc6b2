// `make screenshot`: writes the README's picture of the console to the path in the first argument.
"use strict";

const { setTimeout: sleep } = require("node:timers/promises");
const { Demo, GATEWAY, NET, get } = require("./demo.js");

/** How long the charts collect traffic. */
const TRAFFIC_MS = 60000;

async function main() {
  const demo = await Demo.start();
  const page = await demo.logIn(demo.link, { viewport: { width: 1360, height: 900 }, deviceScaleFactor: 1.5 });
  await demo.addRoutes();
  for (let sent = 0, end = Date.now() + TRAFFIC_MS; Date.now() < end; sent++) {
    get(`127.0.${NET}.${21 + (sent % 2)}`, 8080, sent % 9 ? "/checkout" : "/cart");
    await sleep(50 + 25 * Math.sin(sent / 90));
  }
  await page.goto(GATEWAY);
  await page.getByText("Live", { exact: true }).waitFor();
  await page.screenshot({ path: process.argv[2], caret: "initial" });
  await demo.stop();
}

main();
