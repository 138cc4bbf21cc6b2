// Starts `torii demo` and Chromium, for the test, the benchmark and the README's screenshot.
"use strict";

const { execFile, spawn } = require("node:child_process");
const { once } = require("node:events");
const fs = require("node:fs");
const http = require("node:http");
const os = require("node:os");
const path = require("node:path");
const { setTimeout: sleep } = require("node:timers/promises");
const { chromium } = require("playwright-core");

const BINARY = process.env.TORII_BINARY;
/** Limit of each wait. The variable is in seconds. */
const TIMEOUT_MS = 1000 * Number(process.env.TORII_CONSOLE_TIMEOUT ?? 120);
/** The demo uses the addresses 127.0.NET.x. The tests in Rust choose from 16 upward. */
const NET = process.env.TORII_CONSOLE_NET ?? "9";
const GATEWAY = "/gui/gateway?mesh=default&name=edge-gateway";
/** The page of the Gateway that the demo has without `--guides`. */
const SHOP = "/gui/gateway?mesh=default&name=edge.shop";
const SERVICE = "demo-app_kuma-demo_svc_5000";

async function waitUntil(description, check) {
  for (const end = Date.now() + TIMEOUT_MS; Date.now() < end; await sleep(100)) {
    const result = await check();
    if (result) return result;
  }
  throw Error(`timed out waiting until ${description}`);
}

/** Sends a request for the demo's hostname, and returns the status or, without a response, 0. */
function get(host, port, path) {
  return new Promise((resolve) => {
    const options = { host, port, path, headers: { host: "foo.example.com" }, signal: AbortSignal.timeout(TIMEOUT_MS) };
    http.get(options, (response) => resolve(response.resume().statusCode)).on("error", () => resolve(0));
  });
}

/** Returns the Dataplane of a builtin gateway. */
function gatewayProxy(name, address, tags = { "kuma.io/service": "edge-gateway" }, mesh = "default") {
  return { type: "Dataplane", mesh, name, networking: { address, gateway: { type: "BUILTIN", tags } } };
}

/** Returns the Dataplane of a service. */
function serviceProxy(name, address, service, inbound, mesh = "default") {
  const tags = { "kuma.io/service": service, "kuma.io/protocol": "http" };
  return { type: "Dataplane", mesh, name, networking: { address, inbound: [{ ...inbound, tags }] } };
}

/** Returns a MeshGatewayRoute of the demo's gateway. */
function route(name, rules) {
  const selectors = [{ match: { "kuma.io/service": "edge-gateway" } }];
  return { type: "MeshGatewayRoute", mesh: "default", name, selectors, conf: { http: { rules } } };
}

/** Returns a rule that splits a path prefix between services, given as `{name: weight}`. */
function rule(prefix, weights = { [SERVICE]: 1 }, match = {}) {
  const backends = Object.entries(weights).map(([service, weight]) => ({ weight, destination: { "kuma.io/service": service } }));
  return { matches: [{ path: { match: "PREFIX", value: prefix }, ...match }], backends };
}

/** Returns the IDs of the processes whose command line contains all `parts`. */
function findProcesses(...parts) {
  return fs.readdirSync("/proc").filter((pid) => {
    try {
      const line = fs.readFileSync(`/proc/${pid}/cmdline`, "utf8");
      return parts.every((part) => line.includes(part));
    } catch {
      return false;
    }
  });
}

/** Stops processes and waits until they have exited. */
function stopAll(children) {
  const running = children.filter((child) => child.exitCode === null && child.signalCode === null);
  return Promise.all(running.map((child) => child.kill() && once(child, "exit")));
}

class Demo {
  /** Starts only Chromium, with these arguments. */
  static async create(args = []) {
    const demo = new Demo();
    demo.dir = fs.mkdtempSync(path.join(os.tmpdir(), "torii-console-"));
    demo.children = [];
    demo.niceness = 0;
    process.on("exit", () => demo.children.forEach((child) => child.kill()));
    demo.browser = await chromium.launch({ executablePath: process.env.TORII_CHROMIUM, args });
    return demo;
  }

  /** Starts the demo with these flags. Without any, it runs the shop. */
  static async start(...flags) {
    const demo = await Demo.create();
    demo.output = "";
    const child = demo.spawn(["demo", ...flags, "--net", NET, "--dir", path.join(demo.dir, "demo")], "pipe");
    for (const stream of [child.stdout, child.stderr]) stream.on("data", (data) => (demo.output += data));
    [demo.link] = await waitUntil("the demo prints a login link", () => {
      if (child.exitCode !== null) throw Error(`the demo exited:\n${demo.output}`);
      return demo.output.match(/http:\S+#\w+(?=\n)/);
    });
    demo.origin = new URL(demo.link).origin;
    demo.config = demo.output.match(/TORII_CONFIG=(\S+)/)[1];
    return demo;
  }

  /** Starts a `torii` process that ends with the demo, at the priority `this.niceness`. */
  spawn(args, stdio = "ignore") {
    const child = spawn("nice", ["-n", this.niceness, BINARY, ...args], { stdio });
    this.children.push(child);
    return child;
  }

  /** Returns the path of a file in a zone's data directory. */
  zoneFile(zone, name) {
    return path.join(this.dir, "demo/data", zone, name);
  }

  /** Starts a zone and waits until it is ready. */
  async startZone(name, address) {
    const token = path.join(this.dir, `${name}.token`);
    fs.writeFileSync(token, await this.torii(["generate", "zone-token", "--zone", name]), { mode: 0o600 });
    const zone = this.spawn([
      ...["zone", "run", "--name", name, "--address", address, "--data-dir", this.zoneFile(name, ""), "--token-file", token],
      ...["--global-address", `grpcs://127.0.${NET}.11:5685`, "--global-ca-file", path.join(this.dir, "demo/global/ca.crt")],
    ]);
    await waitUntil(`zone ${name} is ready`, () => {
      if (zone.exitCode !== null) throw Error(`zone ${name} exited with ${zone.exitCode}`);
      return get(address, 5680, "/ready").then((status) => status === 200);
    });
  }

  /** Starts the Envoy of a Dataplane or ZoneIngress. */
  async startProxy(zone, resource, zoneAddress = resource.networking.address) {
    const [file, token, directory] = ["json", "token", "work"].map((suffix) => path.join(this.dir, `${resource.name}.${suffix}`));
    fs.writeFileSync(file, JSON.stringify(resource));
    const kind = resource.type === "Dataplane" ? ["dataplane-token", "--dataplane-file", file] : ["zone-token", "--zone", zone, "--scope", "ingress"];
    fs.writeFileSync(token, await this.torii(["generate", ...kind]), { mode: 0o600 });
    return this.spawn([
      ...["dp", "run", "--dns-enabled=false", "--concurrency", "1", "--drain-time", "1s", "--work-dir", directory],
      ...["--cp-address", `https://${zoneAddress}:5678`, "--ca-cert-file", this.zoneFile(zone, "ca.crt")],
      ...["--dataplane-file", file, "--dataplane-token-file", token],
    ]);
  }

  /** Runs a command as the global admin, or with another context file, and returns its output. */
  torii(args, input = "", config = this.config, env = {}) {
    return new Promise((resolve, reject) => {
      const options = { env: { ...process.env, ...env, TORII_CONFIG: config }, maxBuffer: 1 << 28 };
      const done = (error, output) => (error ? reject(error) : resolve(output.trim()));
      // A command that reads no input may have exited already.
      execFile(BINARY, args, options, done).stdin.on("error", () => {}).end(input);
    });
  }

  apply(resources, flags = ["--wait=120s"]) {
    return this.torii(["apply", "-f", "-", ...flags], resources.map((resource) => JSON.stringify(resource)).join("\n---\n"));
  }

  /** Returns the ID of a process from the demo's hints. */
  pid(name) {
    return Number(this.output.match(new RegExp(`kill -9 (\\d+) +# ${name}\\n`))[1]);
  }

  /** Opens a page in a new browser profile. `page.errors` collects the browser's errors. */
  async newPage(options = {}) {
    const context = await this.browser.newContext({ baseURL: this.origin, viewport: { width: 1360, height: 860 }, ...options });
    context.setDefaultTimeout(TIMEOUT_MS);
    const page = await context.newPage();
    page.errors = [];
    page.on("console", (message) => message.type() === "error" && page.errors.push(message.text()));
    page.on("pageerror", (error) => page.errors.push(String(error)));
    return page;
  }

  /** Opens a page and follows a login link. */
  async logIn(link, options) {
    const page = await this.newPage(options);
    await page.goto(link, { waitUntil: "commit" });
    await page.getByRole("heading", { name: "Overview" }).waitFor();
    return page;
  }

  /** Adds two backends, a traffic split and a redirect. */
  async addRoutes() {
    const services = { checkout: 5101, "checkout-canary": 5102 };
    const backends = Object.entries(services).map(([name, port]) => {
      this.spawn(["demo-app", "--address", `127.0.${NET}.21:${port}`]);
      const tags = { "kuma.io/service": name, "kuma.io/protocol": "http" };
      return { type: "ExternalService", mesh: "default", name, tags, networking: { address: `127.0.${NET}.21:${port}` } };
    });
    const redirect = { matches: [{ path: { match: "EXACT", value: "/cart" } }], filters: [{ redirect: { scheme: "https", hostname: "shop.example.com", statusCode: 301 } }] };
    await this.apply([...backends, route("shop", [rule("/checkout", { checkout: 9, "checkout-canary": 1 }), redirect])]);
  }

  async stop() {
    await this.browser.close();
    await stopAll(this.children);
    fs.rmSync(this.dir, { recursive: true });
  }
}

module.exports = { Demo, GATEWAY, NET, SERVICE, SHOP, findProcesses, gatewayProxy, get, route, rule, serviceProxy, stopAll, waitUntil };
