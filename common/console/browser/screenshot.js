// `make screenshot`: writes the README's picture of the console to the path in the first argument.
"use strict";

const { setTimeout: sleep } = require("node:timers/promises");
const { Demo, SHOP } = require("./demo.js");

/** How long the charts collect the demo's traffic. */
const TRAFFIC_MS = 90000;

async function main() {
  const demo = await Demo.start();
  await sleep(TRAFFIC_MS);
  const page = await demo.logIn(demo.link, { viewport: { width: 1360, height: 900 }, deviceScaleFactor: 1.5 });
  await page.goto(SHOP);
  await page.getByText("Live", { exact: true }).waitFor();
  await page.screenshot({ path: process.argv[2], caret: "initial" });
  await demo.stop();
}

main();
