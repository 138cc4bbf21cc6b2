// `make test-console`: drives Chromium through every page and story against the demo. Saves screenshots in
// target/console. The tests share one deployment and run in order.
"use strict";

const assert = require("node:assert/strict");
const fs = require("node:fs");
const http = require("node:http");
const path = require("node:path");
const { after, afterEach, before, describe, it } = require("node:test");
const axe = require("axe-core");
const { Demo, GATEWAY, NET, SERVICE, findProcesses, gatewayProxy, get, route, rule, serviceProxy, stopAll, waitUntil } = require("./demo.js");
const { checkLayout } = require("./layout.js");

const SCREENSHOTS = process.env.TORII_SCREENSHOTS ?? path.join(__dirname, "../../../target/console");
const ROUTE = "?kind=MeshGatewayRoute&mesh=default&name=shop";
const [EAST, WEST] = [21, 22].map((host) => `127.0.${NET}.${host}`);
const MARKUP = "<img src=x onerror=alert(1)>";

let demo, page;

/** Checks accessibility in both themes and the layout at small widths, and saves a screenshot of each. */
async function inspect(name, subject = page) {
  await subject.locator("main").waitFor();
  await subject.evaluate(axe.source);
  for (const colorScheme of ["dark", "light"]) {
    await subject.emulateMedia({ colorScheme });
    await subject.screenshot({ path: `${SCREENSHOTS}/${name}-${colorScheme}.png`, fullPage: true, caret: "initial" });
    const { violations } = await subject.evaluate(() => axe.run({ preload: false }));
    const serious = violations.filter(({ impact }) => ["serious", "critical"].includes(impact));
    assert.deepEqual(serious.map(({ id, nodes }) => `${id}: ${nodes[0].html} ${nodes[0].failureSummary}`), [], `${name}, ${colorScheme}`);
  }
  await checkLayout(subject, `${SCREENSHOTS}/${name}-phone.png`);
}

/** Removes the error that Chromium logs for a response that is meant to fail. */
async function expectStatus(status, subject = page) {
  const find = () => subject.errors.findIndex((error) => error.includes(`status of ${status}`));
  await waitUntil(`a response has status ${status}`, () => find() >= 0);
  subject.errors.splice(find(), 1);
}

const see = (text, scope = page) => scope.getByText(text).filter({ visible: true }).first().waitFor();
const press = (name, scope = page) => scope.getByRole("button", { name, exact: true }).click();
const follow = (name) => page.getByRole("link", { name, exact: true }).first().click();
const stored = () => demo.torii(["get", "meshgatewayroute", "shop", "-o", "yaml"]);

/** Sends requests until the row of a route on the Gateway page has figures. */
async function seeTraffic(condition, ...request) {
  const latency = page.locator("table.routes tr", { hasText: condition }).getByText(/ ms$/).first();
  await waitUntil(`${condition} has traffic`, async () => (await get(...request)) === 200 && latency.isVisible());
}

/** Sends requests to the demo's route at `host` until each selector matches on the page. */
function sendUntil(host, ...selectors) {
  return waitUntil(`the page has ${selectors.join(" and ")}`, async () => {
    await Promise.all(Array.from({ length: 5 }, () => get(host, 8080, "/")));
    return (await Promise.all(selectors.map((selector) => page.locator(selector).count()))).every(Boolean);
  });
}

async function edit(from, to) {
  const editor = page.getByRole("textbox", { name: "YAML" });
  const text = await editor.inputValue();
  assert.ok(text.includes(from), text);
  await editor.fill(text.replace(from, to));
}

describe("console", () => {
  before(async () => {
    fs.mkdirSync(SCREENSHOTS, { recursive: true });
    demo = await Demo.start("--guides");
    page = await demo.logIn(demo.link);
    await demo.addRoutes();
  });
  afterEach(() => assert.deepEqual(page.errors.splice(0), []));
  after(() => demo?.stop());

  it("accepts a login link only once", async () => {
    const other = await demo.newPage();
    await other.goto("/gui/zones");
    await inspect("login", other);
    await other.goto(demo.link, { waitUntil: "commit" });
    await see("This link was already used", other);
    await other.close();
  });

  it("shows the demo's traffic without a reload", async () => {
    await page.locator("[data-zone=west] .rate").waitFor();
    await page.locator(".tile .chart").first().waitFor();
    await demo.apply([route("marked", [rule("/marked")])]);
    await demo.torii(["delete", "meshgatewayroute", "marked"]);
    await page.locator(".chart .revision").first().waitFor({ state: "attached" });
    await see(/revision \d+/, page.locator(".revisions"));
  });

  const pages = {
    overview: ["/gui", "Raft members"],
    gateways: ["/gui/gateways", "2 zones"],
    gateway: [GATEWAY, "checkout-canary"],
    zones: ["/gui/zones", "west"],
    zone: ["/gui/zone?name=east", "default/gateway-east"],
    proxy: ["/gui/proxy?zone=east&id=default/gateway-east", "Acknowledged"],
    "proxy-endpoints": ["/gui/proxy?zone=east&id=default/gateway-east&view=traffic", `${EAST}:5101`],
    "proxy-statistics": ["/gui/proxy?zone=east&id=default/gateway-east&view=traffic&q=uptime", "server.uptime"],
    "proxy-config": ["/gui/proxy/config?zone=east&id=default/gateway-east&q=/checkout", "pathSeparatedPrefix: /checkout"],
    topology: ["/gui/topology", "checkout.mesh"],
    resources: ["/gui/resources", "edge-gateway-route"],
    resource: [`/gui/resource${ROUTE}`, "/checkout"],
    "resource-kubernetes": [`/gui/resource${ROUTE}&view=kubernetes`, "kuma.io/v1alpha1"],
    "resource-affects": [`/gui/resource${ROUTE}&view=affects`, "default/gateway-west"],
    "resource-references": ["/gui/resource?kind=ExternalService&mesh=default&name=checkout&view=references", "shop"],
    delete: [`/gui/resource/delete${ROUTE}`, "Delete shop?"],
    history: ["/gui/history", "MeshGatewayRoute default/shop"],
  };
  for (const [name, [url, text]] of Object.entries(pages)) {
    it(`renders ${name}`, async () => {
      await page.goto(url);
      await see(text, page.locator("main"));
      await inspect(name);
    });
  }

  // The demo restarts a killed process after 25 s, so these two tests do the slow `inspect` last.
  it("turns the overview red while an application is down, and then green again", async () => {
    const green = [".title .badge.good", "[data-zone=east] .badge.good", "[data-zone=east] .cell.good"];
    await page.goto("/gui");
    await sendUntil(EAST, ...green);
    process.kill(demo.pid("app-east"), "SIGKILL");
    await sendUntil(EAST, ...green.map((selector) => selector.replace("good", "bad")), "[data-zone=west] .cell.good");
    await inspect("overview-backend-down");
    await sendUntil(EAST, ...green);
    await inspect("overview-backend-recovered");
  });

  it("shows each zone of a backend, the failing one first", async () => {
    // West is the last zone by name.
    const applications = findProcesses("\0demo-app\0", `${WEST}:5000`);
    assert.equal(applications.length, 1);
    const zonesOf = (rows) => rows.evaluateAll((all) => all.map((row) => row.dataset.zone));
    await page.goto(GATEWAY);
    process.kill(applications[0], "SIGKILL");
    await sendUntil(
      WEST,
      ...[".title .badge.bad", "table.routes .badge.bad", ".backends [data-zone=west] .badge.bad", ".backends [data-zone=west] td.failing"],
      ...[".node.bad:has-text('Not served in west')", ".node.bad:has-text('west: failing · east: 1 endpoint')"],
    );
    const rows = page.locator(".backends tr", { hasText: SERVICE });
    assert.deepEqual(await zonesOf(rows), ["west", "east"]);
    await see(`${EAST}:5000`, rows.last());
    const other = await page.context().newPage();
    for (const [name, url] of [
      ["resource", "/gui/resource?kind=MeshGatewayRoute&mesh=default&name=edge-gateway-route"],
      ["explain", "/gui/explain?url=http://foo.example.com:8080/"],
    ]) {
      await other.goto(url);
      await other.locator("[data-zone=west] .badge.bad").waitFor();
      assert.deepEqual(await zonesOf(other.locator("[data-zone]")), ["west", "east"]);
      await other.screenshot({ path: `${SCREENSHOTS}/${name}-failing.png`, fullPage: true, caret: "initial" });
    }
    await other.close();
    await inspect("gateway-failing");
    await sendUntil(WEST, ".title .badge.good");
  });

  it("leads back from an unknown address", async () => {
    await page.goto("/gui/meshes/default");
    await expectStatus(404);
    await inspect("not-found");
    await follow("Go to Overview");
    await see("Raft members");
  });

  it("explains a request", async () => {
    await page.goto("/gui/explain");
    await page.getByLabel("URL").fill("http://foo.example.com:8080/checkout/pay");
    await press("Explain");
    await see("Forwarded to checkout");
    assert.match(page.url(), /url=http/);
    await inspect("explain");
  });

  it("marks an invalid edit at its field and keeps the text", async () => {
    await page.goto(`/gui/resource${ROUTE}`);
    await follow("Edit");
    for (const [valid, invalid] of [["statusCode: 301", "statusCode: 200"], ["match: PREFIX", "match: SUFFIX"], ["name: shop", "name: a: b"]]) {
      await edit(valid, invalid);
      await press("Review changes");
      await page.locator("[data-error]", { hasText: invalid }).waitFor();
      await expectStatus(400);
      if (invalid === "statusCode: 200") await inspect("edit-invalid");
      await edit(invalid, valid);
    }
    await follow("Cancel");
  });

  it("reviews, applies and undoes an edit, and shows the zones confirm it", async () => {
    await page.goto(`/gui/edit${ROUTE}`);
    await edit("value: /checkout", "value: /pay");
    await press("Review changes");
    await page.locator("ins", { hasText: "/pay" }).waitFor();
    assert.doesNotMatch(await stored(), /\/pay/);
    await inspect("edit-review");
    await press("Apply");
    await see("Served everywhere");
    assert.match(await stored(), /\/pay/);
    await inspect("revision");
    await follow("Undo");
    await page.locator("del", { hasText: "/pay" }).waitFor();
    await inspect("undo");
    await page.getByRole("button", { name: "Undo revision" }).click();
    await see("Served everywhere");
    assert.doesNotMatch(await stored(), /\/pay/);
  });

  it("refuses an edit that races with another and shows both", async () => {
    await page.goto(`/gui/edit${ROUTE}`);
    await edit("value: /checkout", "value: /mine");
    await press("Review changes");
    await see("The change is valid");
    await demo.torii(["apply", "-f", "-"], (await stored()).replace("/cart", "/theirs"));
    await press("Apply");
    await page.locator("ins", { hasText: "/theirs" }).waitFor();
    await expectStatus(409);
    assert.match(await page.getByRole("textbox", { name: "YAML" }).inputValue(), /\/mine/);
    assert.doesNotMatch(await stored(), /\/mine/);
    await inspect("edit-conflict");
    await follow("Cancel");
  });

  it("creates and deletes a resource", async () => {
    await page.goto("/gui/resources");
    await follow("New resource");
    await page.getByRole("textbox", { name: "YAML" }).fill(JSON.stringify(route("extra", [rule("/extra")])));
    await press("Review changes");
    await press("Apply");
    await see("Served everywhere");
    await page.goto("/gui/resource?kind=MeshGatewayRoute&mesh=default&name=extra");
    await follow("Delete");
    await press("Delete");
    await see("Deleted");
  });

  it("adds routes to an open page, marks shadowed ones, and shows markup as text", async () => {
    await page.goto(GATEWAY);
    await page.getByRole("searchbox").fill("typing");
    const header = { headers: [{ match: "EXACT", name: "x-note", value: MARKUP }] };
    await demo.apply([route("late", [rule("/checkout"), rule("/note", undefined, header)])]);
    await see("Shadowed", page.locator("table.routes"));
    await see(MARKUP, page.locator("table.routes"));
    assert.equal(await page.locator("main img").count(), 0);
    assert.equal(await page.getByRole("searchbox").inputValue(), "typing");
    await inspect("gateway-shadowed");
    await demo.torii(["delete", "meshgatewayroute", "late"]);
  });

  it("shows the routes of a MeshHTTPRoute", async () => {
    const backendRefs = [{ kind: "MeshService", name: SERVICE, weight: 1 }];
    const rules = [{ matches: [{ path: { type: "PathPrefix", value: "/modern" } }], default: { backendRefs } }];
    const spec = { targetRef: { kind: "MeshGateway", name: "edge-gateway" }, to: [{ targetRef: { kind: "Mesh" }, rules }] };
    await page.goto(GATEWAY);
    await demo.apply([{ type: "MeshHTTPRoute", mesh: "default", name: "modern", spec }], []);
    await seeTraffic("prefix /modern", EAST, 8080, "/modern");
    await inspect("gateway-meshhttproute");
    await page.locator("table.routes").getByRole("link", { name: "modern" }).first().click();
    await page.locator(".title [data-state=Served]").waitFor();
    await follow("Affects");
    await see("default/gateway-west");
    await demo.torii(["delete", "meshhttproute", "modern"]);
  });

  it("shows, explains and edits the routes of a Gateway", async () => {
    const object = (kind, spec) => ({ apiVersion: "gateway.networking.k8s.io/v1", kind, metadata: { name: "web", namespace: "kuma-demo" }, spec });
    const rules = [
      { matches: [{ path: { value: "/old" } }], filters: [{ type: "RequestRedirect", requestRedirect: { hostname: "example.com" } }] },
      { matches: [{ path: { value: "/app" } }], backendRefs: [{ name: "demo-app", port: 5000 }] },
    ];
    const gateway = object("Gateway", { gatewayClassName: "torii-global", listeners: [{ name: "http", port: 8081, protocol: "HTTP" }] });
    // Only west gets a proxy.
    gateway.metadata.annotations = { "torii.io/zones": "west" };
    await demo.apply([gateway, object("HTTPRoute", { parentRefs: [{ name: "web" }], hostnames: ["foo.example.com"], rules })], []);
    const tags = { "torii.io/gateway": "kuma-demo/web", "kuma.io/service": "web_kuma-demo_gateway" };
    const proxy = await demo.startProxy("west", gatewayProxy("web", WEST, tags));
    await page.goto("/gui/gateways");
    // The rows are sorted by state, so a click could hit another gateway when this one gets ready.
    await page.goto(await page.getByRole("link", { name: "web.kuma-demo" }).getAttribute("href"));
    await seeTraffic("prefix /app", WEST, 8081, "/app");
    await inspect("gateway-api");
    const gatewayUrl = page.url();
    await follow("Explain");
    await page.getByLabel("URL").fill("http://foo.example.com:8081/old");
    await page.getByLabel("Gateway").selectOption({ index: 1 });
    await press("Explain");
    await see("The gateway responds with 302");
    await page.goto(gatewayUrl);
    await page.locator("table.routes").getByRole("link", { name: "web.kuma-demo" }).first().click();
    await follow("Edit");
    await edit("/old", "/older");
    await press("Review changes");
    await press("Apply");
    await see("Served everywhere");
    assert.equal(await get(WEST, 8081, "/older"), 302);
    // The example of a new resource works as it is.
    await page.goto("/gui/resources");
    await follow("New resource");
    for (const button of ["Review changes", "Apply"]) await press(button);
    await see("Served everywhere");
    assert.equal(await get(WEST, 8081, "/example"), 302);
    await demo.torii(["delete", "httproute", "example.kuma-demo"]);
    await stopAll([proxy]);
    for (const kind of ["httproute", "gateway"]) await demo.torii(["delete", kind, "web.kuma-demo"]);
  });

  it("shows ingresses, tunnels, cross-mesh gateways and certificates", async () => {
    const selectors = [{ match: { "kuma.io/service": "storefront" } }];
    const listeners = [{ port: 8096, protocol: "HTTP", crossMesh: true, hostname: "shop.mesh" }, { port: 8095, protocol: "HTTP" }];
    await demo.apply([
      { type: "Mesh", name: "shop", mtls: { enabledBackend: "ca", backends: [{ name: "ca", type: "builtin" }] } },
      { type: "MeshGateway", mesh: "shop", name: "storefront", selectors, conf: { listeners } },
      { ...route("shelf", [rule("/", { shelf: 1 })]), mesh: "shop", selectors },
    ], []);
    await page.goto("/gui");
    await see("no gateway serves it");
    const ingress = (name, labels, networking) => ({ type: "ZoneIngress", name, labels, networking: { port: 10011, ...networking } });
    const proxies = await Promise.all([
      demo.startProxy("west", ingress("hub", { "torii.io/tunnel-port": "9000" }, { address: WEST, advertisedAddress: WEST, advertisedPort: 10011 })),
      demo.startProxy("east", ingress("branch", { "torii.io/tunnel-target-zone": "west" }, { address: EAST })),
      demo.startProxy("east", serviceProxy("shelf", EAST, "shelf", { port: 5201, servicePort: 5000, serviceAddress: EAST }, "shop")),
      demo.startProxy("west", gatewayProxy("storefront", WEST, selectors[0].match, "shop")),
    ]);
    await waitUntil("a request passes the tunnel", async () => (await get(WEST, 8095, "/")) === 200);
    await page.getByText("no gateway serves it").first().waitFor({ state: "hidden" });
    await inspect("overview-two-gateways");
    await page.goto("/gui/topology");
    for (const text of ["reverse tunnel to west", `${WEST}:10011`, "shop.mesh", "cross-mesh"]) await see(text);
    await inspect("topology-ingresses");
    await page.goto("/gui/gateway?mesh=shop&name=storefront");
    await see("shelf", page.locator("table.routes"));
    await inspect("gateway-cross-zone");
    await page.goto("/gui/zone?name=west");
    await page.getByRole("link", { name: "ZoneIngress/hub" }).click();
    await follow("Configuration and certificates");
    await page.locator("summary", { hasText: "Listener" }).first().waitFor();
    await page.goto("/gui/proxy/config?zone=east&id=shop/shelf&q=privateKey");
    await see(/in \d+ (hours|days|years)/, page.locator(".card", { hasText: "Issuer" }));
    // A key in PEM, as text or in base64.
    assert.doesNotMatch(await page.content(), /PRIVATE KEY|UFJJVkFURSBLRV|BSSVZBVEUgS0VZ|QUklWQVRFIEtFW/);
    await inspect("proxy-certificates");
    await stopAll(proxies);
    await demo.torii(["delete", "meshgatewayroute", "shelf", "--mesh", "shop"]);
    await demo.torii(["delete", "meshgateway", "storefront", "--mesh", "shop"]);
  });

  it("shows Envoy's rejection as text", async () => {
    // The zone cannot withhold this patch, because its trials have no socket.
    const socketOptions = [{ level: 1, name: 9999, intValue: 1, state: "STATE_PREBIND" }];
    const listener = { name: MARKUP, address: { socketAddress: { address: "127.0.0.1", portValue: 18099 } }, socketOptions, filterChains: [{}] };
    const conf = { imports: ["gateway-proxy"], modifications: [{ listener: { operation: "add", value: JSON.stringify(listener) } }] };
    await page.goto("/gui/proxy?zone=east&id=default/gateway-east");
    await demo.apply([{ type: "ProxyTemplate", mesh: "default", name: "bad", selectors: [{ match: { "kuma.io/service": "edge-gateway" } }], conf }], []);
    await see(MARKUP, page.locator("pre"));
    assert.equal(await page.locator("main img").count(), 0);
    await inspect("proxy-rejected");
    await demo.torii(["delete", "proxytemplate", "bad"]);
    await see("Serving", page.locator(".title"));
  });

  require("./rollout.js")(() => ({ demo, page }), { edit, expectStatus, follow, inspect, press, see });

  it("shows a killed gateway fail and recover", async () => {
    await page.goto("/gui");
    process.kill(demo.pid("gateway-east"), "SIGKILL");
    await see("Disconnected", page.locator("[data-zone=east] .cell.bad"));
    assert.equal(await page.locator(".cell.bad .rate").count(), 0);
    await inspect("overview-gateway-down");
    await see("Serving", page.locator("[data-zone=east] .cell.good"));
  });

  it("shows a disconnected zone with the age of its data", async () => {
    const zone = page.locator("[data-zone=east]");
    process.kill(demo.pid("east"), "SIGKILL");
    await see("traffic unknown", zone);
    assert.match(await zone.innerText(), /Disconnected\s+last report (in )?\d+ second/);
    assert.doesNotMatch(await zone.innerText(), /Serving|Healthy|req\/s/);
    await inspect("overview-zone-down");
    await see("Healthy", zone);
    await see("Serving", zone);
  });

  it("offers a read-only user no writes, refuses a forged one, and ends with the token", async () => {
    const reader = await demo.newPage();
    await reader.goto(`/gui/resource${ROUTE}`);
    await reader.getByLabel("User token").fill(await demo.torii(["generate", "user-token", "--name", "jo"]));
    await press("Log in", reader);
    await see("/checkout", reader);
    assert.equal(await reader.getByRole("link", { name: /^(Edit|Delete)$/ }).count(), 0);
    const status = await reader.evaluate(async (url) => {
      const body = new URLSearchParams({ csrf: document.querySelector("[name=csrf]").value, etag: "*" });
      return (await fetch(url, { method: "POST", body })).status;
    }, `/gui/resource/delete${ROUTE}`);
    assert.equal(status, 403);
    await stored();
    await demo.apply([route("recent", [rule("/recent")])]);
    await reader.getByRole("link", { name: "History" }).click();
    await see("MeshGatewayRoute default/recent", reader);
    await inspect("history-read-only", reader);
    await demo.torii(["tokens", "revoke", "--name", "jo"]);
    await reader.getByLabel("User token").waitFor();
    await reader.close();
  });

  it("refuses a form of another origin, but follows its link", async () => {
    const csrf = await page.locator("[name=csrf]").first().inputValue();
    const html = `<form method=post action="${demo.origin}/gui/resource/delete${ROUTE}"><input name=csrf value=${csrf}><input name=etag value=*>
      <button>Send</button></form><a href="${demo.origin}/gui/zones">Open</a>`;
    const server = http.createServer((_, response) => response.setHeader("content-type", "text/html").end(html));
    await new Promise((resolve) => server.listen(0, "127.0.0.1", resolve));
    const other = await page.context().newPage();
    try {
      await other.goto(`http://127.0.0.1:${server.address().port}`);
      await press("Send", other);
      await see("cross-origin requests are not allowed", other);
      await other.goBack();
      await other.getByRole("link").click();
      await other.getByRole("heading", { name: "Zones" }).waitFor();
    } finally {
      await other.close();
      server.close().closeAllConnections();
    }
    await stored();
  });

  it("gives nothing to an application on another port, although it receives the cookie", async () => {
    const application = http.createServer((request, response) => response.end(JSON.stringify(request.headers)));
    await new Promise((resolve) => application.listen(0, new URL(demo.origin).hostname, resolve));
    const [victim, attacker] = [await page.context().newPage(), await demo.newPage()];
    try {
      const { cookie } = await (await victim.goto(`http://${application.address().address}:${application.address().port}/gui/x`)).json();
      const [name, value] = cookie.split("=");
      assert.equal(name, "torii-global");
      assert.equal(await victim.evaluate(() => localStorage.length), 0);
      await attacker.context().addCookies([{ name, value, url: `${demo.origin}/gui` }]);
      const response = await attacker.request.get(`/gui/edit${ROUTE}`, { maxRedirects: 0 });
      assert.equal(response.status(), 200);
      assert.doesNotMatch(await response.text(), /checkout|csrf|admin/);
      assert.equal((await attacker.request.post(`/gui/resource/delete${ROUTE}`, { form: { etag: "*" } })).status(), 403);
      await attacker.goto(`/gui/edit${ROUTE}`, { waitUntil: "commit" });
      await attacker.getByLabel("User token").waitFor();
    } finally {
      await Promise.all([victim.close(), attacker.close()]);
      application.close().closeAllConnections();
    }
    await stored();
  });

  it("discards an edit on logout, and restores one after the session ends", async () => {
    const logIn = async (name) => {
      await page.getByLabel("User token").fill(await demo.torii(["generate", "user-token", "--name", name, "--group", "mesh-system:admin"]));
      await press("Log in");
    };
    await page.goto(`/gui/edit${ROUTE}`);
    await edit("value: /checkout", "value: /private");
    await press("Log out");
    await logIn("kim");
    await page.getByRole("heading", { name: "Overview" }).waitFor();
    await page.goto(`/gui/edit${ROUTE}`);
    await edit("value: /checkout", "value: /unsaved");
    await demo.torii(["tokens", "revoke", "--name", "kim"]);
    await logIn("lee");
    await see("Your unsaved edit was restored");
    assert.match(await page.getByRole("textbox", { name: "YAML" }).inputValue(), /\/unsaved/);
  });

  it("serves a zone's console without the global, whose own page shows the lost connection", async () => {
    await page.goto("/gui");
    await see("Live");
    const nodes = findProcesses("\0global\0run\0", demo.dir);
    assert.equal(nodes.length, 3);
    for (const pid of nodes) process.kill(pid, "SIGSTOP");
    try {
      await see(/last current \d+ seconds ago/);
      await inspect("connection-lost");
      const link = await demo.torii(["console", "--no-browser"], "", demo.zoneFile("west", "context.yaml"));
      assert.ok(link.startsWith(`https://${WEST}:`), link);
      const zone = await demo.logIn(link, { ignoreHTTPSErrors: true });
      await inspect("overview-of-zone", zone);
      await zone.getByRole("link", { name: "edge-gateway" }).first().click();
      await see("prefix /checkout", zone.locator("table.routes"));
      assert.deepEqual(zone.errors, []);
    } finally {
      for (const pid of nodes) process.kill(pid, "SIGCONT");
    }
    await page.locator("#offline").waitFor({ state: "hidden" });
  });
});

require("./shop.js");
require("./sso.js");
