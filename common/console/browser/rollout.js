// Part of test.js: acceptance case 21 of staged rollouts, and required rollouts. Uses the deployment of test.js.
"use strict";

const assert = require("node:assert/strict");
const { after, before, describe, it } = require("node:test");
const { GATEWAY, NET, gatewayProxy, get, route, rule, stopAll, waitUntil } = require("./demo.js");

const ROUTE = "?kind=MeshGatewayRoute&mesh=default&name=staged";
/** The two replicas in east, and the one in west. */
const REPLICAS = [21, 31, 22].map((host) => `127.0.${NET}.${host}`);
/** The demo sends its 404s to only one of the replicas, and Chromium takes enough CPU time to delay requests. */
const NOISE = "noRoute=100%,slow,silent";
/** Under a required strategy, a ceiling above the default needs an emergency reason. */
const REASON = "the sale has ended";
const STAGES = [{ zones: ["east"], bake: "1h" }, { zones: ["west"], bake: "1h" }];

const statuses = async (path) => (await Promise.all(REPLICAS.map((host) => get(host, 8080, path)))).sort().join(" ");

module.exports = (deployment, { edit, expectStatus, follow, inspect, press, see }) => describe("rollouts", () => {
  let demo, page, replica, traffic;
  const stored = () => demo.torii(["get", "meshgatewayroute", "staged", "-o", "yaml"]);
  const seePhase = (phase) => see(phase, page.locator(".title"));
  const card = (name) => page.locator(".card", { has: page.getByRole("heading", { name, exact: true }) });

  before(async () => {
    ({ demo, page } = deployment());
    replica = await demo.startProxy("east", gatewayProxy("gateway-east-2", REPLICAS[1]), REPLICAS[0]);
    const redirect = { matches: [{ path: { match: "EXACT", value: "/old" } }], filters: [{ redirect: { scheme: "https", hostname: "example.com", statusCode: 301 } }] };
    await demo.apply([route("staged", [rule("/sale"), redirect])]);
    await demo.apply([{ type: "RolloutStrategy", name: "slow", spec: { baseline: "5s", stages: STAGES, requiredFor: { meshes: ["default"] } } }], []);
    await waitUntil("all replicas serve the route", async () => (await statuses("/old")) === "301 301 301");
    traffic = setInterval(() => statuses("/sale"), 100);
  });
  after(async () => {
    clearInterval(traffic);
    await demo.torii(["delete", "rolloutstrategy", "slow"]);
    await stopAll([replica]);
  });

  it("asks for a confirmation of a plan that breaks requests", async () => {
    await page.goto(`/gui/edit${ROUTE}`);
    await edit("kuma.io/service: demo-app", "kuma.io/service: mistyped");
    for (const button of ["Plan", "Review changes", "Apply anyway"]) {
      await press(button);
      await see("This change would make requests fail", page.locator(".callout.bad"));
    }
    await inspect("edit-plan-breaking");
    await page.getByLabel("I accept these failures").check();
    await press("Apply anyway");
    await see("This would bypass a required RolloutStrategy");
    await expectStatus(409);
    await follow("Cancel");
  });

  it("plans, starts, watches and aborts a rollout", async (test) => {
    await page.goto(`/gui/edit${ROUTE}`);
    await edit("value: /old", "value: /sale");
    await waitUntil("the zones have samples", async () => {
      await press("Plan");
      return /foo.example.com\/sale .* -> 301/.test(await card("Plan").innerText());
    });
    await inspect("edit-plan");
    await page.getByLabel("Signals").fill(`redirects=100%, ${NOISE}`);
    await page.getByLabel("Signals").press("Enter");
    await press("Apply as rollout");
    await see("Use a ceiling of at most 50%");
    await expectStatus(409);
    await page.getByLabel("Emergency reason").fill(REASON);
    await press("Apply as rollout");
    await seePhase("Progressing");
    await page.evaluate(() => (window.isSameDocument = true));
    await see("Baking", page.locator("[data-zone=east]"));
    await see(/[1-9]\d+ of 300/, page.locator("[data-zone=east]"));
    await see("Control", card("Signals"));
    await page.locator("ins", { hasText: "/sale" }).waitFor();
    assert.equal(await statuses("/sale"), "200 200 301");
    await inspect("rollout");
    const status = await demo.torii(["status"]);
    const [, id, name] = status.match(/^east +(\S+) +builtin gateway .* (r-\w+)$/m) ?? assert.fail(status);
    assert.ok((await demo.torii(["explain", "http://foo.example.com:8080/", "--proxy", id])).includes(`candidate of rollout ${name}`));
    await demo.torii(["rollout", "pause"]);
    await seePhase("Paused");
    assert.ok(await page.evaluate(() => window.isSameDocument));
    await press("Promote");
    await seePhase("Progressing");

    await page.goto(GATEWAY);
    const canary = card("Proxies").locator("tr", { hasText: "candidate of" });
    await canary.waitFor();
    assert.equal(await card("Proxies").getByText("stable").count(), 2);
    await inspect("gateway-canary");
    await canary.getByRole("link").first().click();
    await page.locator(".facts").getByRole("link", { name: "candidate of" }).click();

    const sent = page.waitForRequest((request) => request.method() === "POST");
    const pressed = press("Abort");
    await sent;
    const started = Date.now();
    await waitUntil("all replicas serve the stable version", async () => (await statuses("/sale")) === "200 200 200");
    test.diagnostic(`all replicas served the stable version ${Date.now() - started} ms after the abort`);
    await pressed;
    await seePhase("Aborted");
    assert.match(await stored(), /\/old/);
  });

  it("shows an alarm with its figures", async () => {
    await demo.torii(["apply", "-f", "-", "--rollout", "--expect", NOISE, "--emergency", REASON], (await stored()).replace("/old", "/sale"));
    await follow("Rollouts");
    await see("Progressing");
    await inspect("rollouts");
    await page.locator("main tbody a").first().click();
    await card("Alarms").locator("tr", { hasText: "redirects" }).locator("td.failing").first().waitFor();
    await inspect("rollout-alarm");
    await follow("Overview");
    await see("staged", card("Current rollouts"));
    await inspect("overview-rollout");
    await demo.torii(["rollout", "abort"]);
  });

  it("asks for a reason to edit, undo or delete without a required rollout", async () => {
    const giveReason = async (button) => {
      await expectStatus(409);
      await page.getByLabel("Emergency reason").fill(`${button} für incident 42`);
      await inspect(`emergency-${button.toLowerCase()}`);
      await press(`${button} without a rollout`);
      await see(`emergency: ${button} für incident 42`, page.locator(".title"));
    };
    await page.goto(`/gui/edit${ROUTE}`);
    await edit("value: /old", "value: /older");
    for (const button of ["Review changes", "Apply"]) await press(button);
    await giveReason("Apply");
    await follow("Undo");
    await page.getByRole("button", { name: "Undo revision" }).click();
    await giveReason("Undo");
    await page.goto(`/gui/resource/delete${ROUTE}`);
    await press("Delete");
    await giveReason("Delete");
  });
});
