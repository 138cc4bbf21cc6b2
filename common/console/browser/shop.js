// Part of test.js: the demo as a new user starts it, without any further setup.
"use strict";

const assert = require("node:assert/strict");
const { after, before, describe, it } = require("node:test");
const { Demo, SHOP } = require("./demo.js");

describe("the demo's shop", () => {
  let demo, page;
  before(async () => {
    demo = await Demo.start();
    page = await demo.logIn(demo.link);
  });
  after(() => demo?.stop());

  it("shows traffic on every HTTPRoute", async () => {
    await page.goto(SHOP);
    for (const route of ["cart", "checkout", "web"]) {
      await page.locator("table.routes tr", { hasText: `HTTPRoute ${route}` }).getByText(/ ms$/).first().waitFor();
    }
    assert.deepEqual(page.errors, []);
  });

  it("prints commands that work", async () => {
    const commands = [...demo.output.matchAll(/^ {2}torii ((?:status|get|explain|apply)[^#\n]*)/gm)];
    assert.equal(commands.length, 5, demo.output);
    for (const [, command] of commands) await demo.torii(command.trim().split(" "));
    // The last one starts the rollout of the bad route, which the demo's own traffic must reveal.
    await page.goto("/gui/rollouts");
    await page.locator("main tbody a").click();
    await page.locator(".card", { hasText: "Alarms" }).locator("td.failing").first().waitFor();
  });
});
