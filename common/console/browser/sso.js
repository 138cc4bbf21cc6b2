// Single sign-on and the operator's certificate, with the configuration from the guide. Part of `make test-console`.
// The tests share one deployment and run in order.
"use strict";

const assert = require("node:assert/strict");
const { execFileSync } = require("node:child_process");
const { once } = require("node:events");
const fs = require("node:fs");
const http = require("node:http");
const net = require("node:net");
const path = require("node:path");
const { after, before, describe, it } = require("node:test");
const tls = require("node:tls");
const { Demo, NET, get, stopAll, waitUntil } = require("./demo.js");
const { CLIENT_SECRET, Provider, signingKey } = require("./provider.js");

const GUIDE = path.join(__dirname, "../../../docs/guides/security/single-sign-on.md");
const [PROVIDER, GLOBAL, ZONE] = [40, 41, 42].map((host) => `127.0.${NET}.${host}`);
const NAME = "torii.example.com";
const MESH = "{type: Mesh, name: shop}";

let demo, provider, global;

const file = (name) => path.join(demo.dir, name);
const read = (name) => fs.readFileSync(file(name), "utf8");
const see = (page, text) => page.getByText(text).filter({ visible: true }).first().waitFor();
const press = (page, name) => page.getByRole("button", { name, exact: true }).click();
/** Runs a command with the context file of a user. */
const as = (user, args, input) => demo.torii(args, input, file(`${user}.yaml`));
const atGlobal = () => ["--address", `https://${GLOBAL}:5682`, "--ca-file", file("global/node/ca.crt")];
const events = (kind) => read("audit.jsonl").trim().split("\n").map((line) => JSON.parse(line)).filter(({ event }) => event === kind);

/** Writes NAME.crt and NAME.key: the company's CA, or a certificate from it. */
function issueCertificate(name, san) {
  const leaf = ["-CA", file("ca.crt"), "-CAkey", file("ca.key"), "-addext", "basicConstraints=CA:false", "-addext", `subjectAltName=${san}`];
  const key = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", file(`${name}.key`)];
  execFileSync("openssl", ["req", "-x509", "-subj", `/CN=${name}`, "-out", file(`${name}.crt`), ...key, ...(san ? leaf : [])], { stdio: "pipe" });
}

/** Returns the common name of the certificate that a REST port presents, which must be from `ca`. */
async function servedName(host, servername, ca) {
  const socket = tls.connect({ host, port: 5682, servername, ca: read(ca) });
  await once(socket, "secureConnect");
  const { subject } = socket.getPeerCertificate();
  socket.destroy();
  return subject.CN;
}

async function startServer(address, args) {
  const shared = ["--oidc-config", file("oidc.yaml"), "--api-cert-file", file("first.crt"), "--api-key-file", file("first.key")];
  const server = demo.spawn([...args, ...shared, "--address", address, "--http", "--context-file", demo.config]);
  await waitUntil(`${address} is ready`, async () => {
    assert.equal(server.exitCode, null);
    return (await get(address, 5680, "/ready")) === 200;
  });
  return server;
}

async function post(host, endpoint, body) {
  const response = await fetch(`http://${host}:5681/torii/login${endpoint}`, { method: "POST", body: JSON.stringify(body) });
  return { ...(await response.json()), code: response.status };
}

const newPage = (host = NAME) => demo.newPage({ baseURL: `https://${host}:5682`, ignoreHTTPSErrors: true });

async function logInToConsole(account, host, url = "/gui/history") {
  const page = await newPage(host);
  await page.goto(url);
  await press(page, "Log in with Example Corp");
  await press(page, account);
  return page;
}

/** Starts `torii login`, and returns a page at the link that it prints and the promise of its output. */
async function startCliLogin(user, args) {
  const child = demo.spawn(["login", "--config-file", file(`${user}.yaml`), ...args], "pipe");
  let output = "";
  child.stderr.on("data", (data) => (output += data));
  const ended = once(child, "close").then(([code]) => `${output}exit ${code}`);
  const [link] = await waitUntil("a link is printed", () => {
    assert.equal(child.exitCode, null, output);
    return output.match(/https:\S+(?=\n)/);
  });
  const page = await newPage();
  await page.goto(link);
  return [page, ended];
}

describe("single sign-on", () => {
  before(async () => {
    demo = await Demo.create([`--host-resolver-rules=MAP ${NAME} ${GLOBAL}`, "--no-proxy-server"]);
    demo.config = file("admin.yaml");
    issueCertificate("ca");
    issueCertificate("provider", `IP:${PROVIDER}`);
    for (const name of ["first", "second"]) issueCertificate(name, `DNS:${NAME},DNS:localhost`);
    const redirectUris = [...[NAME, ZONE].map((host) => `https://${host}:5682/gui/login/callback`), "http://localhost:5688/callback"];
    provider = new Provider(PROVIDER, { cert: read("provider.crt"), key: read("provider.key") }, redirectUris);
    const config = fs.readFileSync(GUIDE, "utf8").match(/```yaml\n(providers:.*?)```/s)[1]
      .replace("https://id.example.com", `${provider.issuer}\n    caFile: ca.crt`)
      .replace("https://token.actions.githubusercontent.com", `${provider.jobIssuer}\n    caFile: ca.crt`);
    const brief = { name: "brief", issuer: provider.jobIssuer, caFile: "ca.crt", audience: "brief", requiredClaims: { sub: ["repo:acme/*"] }, sessionDuration: "1s" };
    fs.writeFileSync(file("oidc.yaml"), `${config}  - ${JSON.stringify(brief)}\n`);
    fs.writeFileSync(file("corp.secret"), `${CLIENT_SECRET}\n`);
    global = await startServer(GLOBAL, ["global", "run", "--data-dir", file("global"), "--audit-log", file("audit.jsonl")]);
    fs.writeFileSync(file("zone.token"), await demo.torii(["generate", "zone-token", "--zone", "east"]), { mode: 0o600 });
    const kds = ["--global-address", `grpcs://${GLOBAL}:5685`, "--global-ca-file", file("global/node/ca.crt"), "--token-file", file("zone.token")];
    await startServer(ZONE, ["zone", "run", "--name", "east", "--data-dir", file("east"), ...kds]);
  });
  after(async () => {
    provider?.stop();
    await demo?.stop();
  });

  it("starts while the provider is down, and says so at a login", async () => {
    await assert.rejects(as("jo", ["login", "--device", ...atGlobal()]), /failed to reach provider corp: .*refused/);
    await provider.start();
  });

  it("logs in to the console, opens the requested page, and revokes the token on logout", async () => {
    const page = await logInToConsole("kim");
    await page.getByRole("heading", { name: "History" }).waitFor();
    await see(page, "oidc:corp:kim@example.com");
    assert.deepEqual(page.errors, []);
    await press(page, "Log out");
    await page.getByLabel("User token").waitFor();
    const [login] = events("login");
    assert.equal(login.user, "oidc:corp:kim@example.com");
    await waitUntil("the logout is recorded", () => events("logout")[0]?.tokenId === login.issuedTokenId);
    const { data } = JSON.parse(await demo.torii(["get", "globalsecret", "user-token-revocations", "-o", "json"]));
    assert.equal(atob(data), login.issuedTokenId);
  });

  it("shows why a login is refused", async () => {
    for (const [account, reason] of [["lee", "claim groups is [sales]"], ["eve", "not verified the email"], ["cancel", "refused the login: canceled"]]) {
      await see(await logInToConsole(account), reason);
    }
    await waitUntil("the refusal is recorded", () => events("authenticationFailed").some(({ reason }) => reason?.includes("lee of provider corp")));
  });

  it("binds a code to the client that started the login, but not to a process", async () => {
    const redirectUri = `https://${NAME}:5682/gui/login/callback`;
    const [started, other] = [await post(GLOBAL, "/browser", { redirectUri }), await post(GLOBAL, "/browser", { redirectUri })];
    const authorize = async (url) => {
      const page = await newPage();
      await page.goto(url);
      const [redirect] = await Promise.all([page.waitForRequest((request) => request.url().startsWith(redirectUri)), press(page, "jo")]);
      await see(page, "This login was not started in this tab");
      return new URL(redirect.url()).searchParams.get("code");
    };
    const redeem = (code, changes) => post(ZONE, "", { grant: { authorizationCode: { code, redirectUri, codeVerifier: started.codeVerifier, ...changes } } });
    const code = await authorize(started.url);
    assert.equal((await redeem(code, { codeVerifier: "short" })).code, 400);
    assert.equal((await redeem(code, { codeVerifier: other.codeVerifier })).code, 403);
    assert.equal((await redeem(code, { issuer: "https://other.example.com" })).code, 403);
    assert.equal((await redeem(code)).name, "oidc:corp:jo@example.com");
    assert.equal((await redeem(code)).code, 403);
    assert.match((await redeem(await authorize(started.url.replace("nonce=", "nonce=x")))).detail, /nonce/);
  });

  it("logs the CLI in with a browser, and grants only mapped groups", async () => {
    const [page, ended] = await startCliLogin("jo", ["--no-browser", ...atGlobal()]);
    assert.equal((await fetch("http://127.0.0.1:5688/callback?state=guess&error=x")).status, 400);
    await press(page, "jo");
    await see(page, "Logged in to Torii as oidc:corp:jo@example.com");
    assert.match(await ended, /groups: oidc:corp:engineering, oidc:corp:mesh-system:admin\n.*exit 0/s);
    await assert.rejects(as("jo", ["apply", "-f", "-"], MESH), /oidc:corp:jo@example.com/);
    await assert.rejects(demo.torii(["generate", "user-token", "--name", "oidc:corp:jo@example.com"]), /reserved/);
  });

  it("logs the CLI in with a device code, and keeps the context's admin token", async () => {
    fs.copyFileSync(demo.config, file("kim.yaml"));
    await assert.rejects(as("kim", ["logout"]), /not from `torii login`/);
    const [page, ended] = await startCliLogin("kim", ["--device"]);
    const pending = await post(GLOBAL, "/device", {});
    assert.equal((await post(GLOBAL, "", { grant: { deviceCode: pending.deviceCode } })).status, "pending");
    await press(page, "Continue");
    await press(page, "kim");
    assert.match(await ended, /context global-login.*exit 0/s);
    assert.ok(read("kim.yaml").includes(read("admin.yaml").match(/eyJ\S+/)[0]));
    await as("kim", ["apply", "-f", "-"], MESH);
    await as("kim", ["context", "delete", "east"]);
    await as("kim", ["context", "add-zones"]);
  });

  it("logs a job in with its platform's token, and no other", async () => {
    const logIn = (token) => as("job", ["login", "--id-token-file", "-", ...atGlobal()], token);
    const hour = Math.floor(Date.now() / 1000) + 3600;
    for (const [token, reason] of [
      [provider.jobToken({ repository_owner_id: "666" }), /claim repository_owner_id is \[666\]/],
      [provider.jobToken({ ref: undefined }), /claim ref is \[\]/],
      [provider.jobToken({ aud: "other" }), /audience/],
      [provider.jobToken({ exp: hour - 7200 }), /expired/],
      [provider.jobToken({ nbf: hour }), /not valid yet/],
      [provider.jobToken({ iss: provider.issuer, aud: "torii" }), /no provider accepts/],
      [provider.jobToken({}, { ...signingKey(), kid: provider.jobKey.kid }), /Signature verification failed/],
      ["text", /not a JWT/],
    ]) {
      await assert.rejects(logIn(token), reason);
    }
    await logIn(provider.jobToken());
    const [token] = read("job.yaml").match(/eyJ\S+/);
    const whoAmI = () => fetch(`http://${GLOBAL}:5681/who-am-i`, { headers: { authorization: `Bearer ${token}` } });
    const { name, groups } = await (await whoAmI()).json();
    assert.deepEqual([name, groups], ["oidc:github:repo:acme/shop:ref:refs/heads/main", ["oidc:github:acme/shop", "mesh-system:authenticated"]]);
    await as("job", ["logout"]);
    assert.equal((await whoAmI()).status, 401);
    assert.doesNotMatch(read("job.yaml"), /eyJ/);

    await logIn(provider.jobToken({ aud: "brief" }));
    await waitUntil("the token expires", () => as("job", ["get", "meshes"]).then(() => false, (error) => /expired.*`torii login`/.test(error.message)));
    await logIn(provider.jobToken());
    await demo.torii(["tokens", "revoke", "--name", name]);
    await assert.rejects(as("job", ["get", "meshes"]), /revoked.*`torii login`/);
  });

  it("serves the company's certificate only for its own name, and reloads it", async () => {
    for (const [host, ca] of [[GLOBAL, "global/node/ca.crt"], [ZONE, "east/ca.crt"]]) {
      assert.equal(await servedName(host, NAME, "ca.crt"), "first");
      for (const name of [undefined, "localhost"]) await servedName(host, name, ca);
    }
    for (const suffix of ["key", "crt"]) fs.copyFileSync(file(`second.${suffix}`), file(`first.${suffix}`));
    await waitUntil("the new certificate is served", async () => (await servedName(GLOBAL, NAME, "ca.crt")) === "second");

    // The proxy stands in for DNS.
    const proxy = http.createServer().on("connect", (_, client) => {
      client.write("HTTP/1.1 200 OK\r\n\r\n");
      require("node:stream").pipeline(client, net.connect(5682, GLOBAL), client, () => {});
    });
    await once(proxy.listen(0, "127.0.0.1"), "listening");
    const env = { HTTPS_PROXY: `http://127.0.0.1:${proxy.address().port}`, NO_PROXY: "", no_proxy: "" };
    const logIn = (ca) => demo.torii(["login", "--id-token-file", "-", "--address", `https://${NAME}:5682`], provider.jobToken(), file("new.yaml"), { ...env, SSL_CERT_FILE: file(ca) });
    try {
      await assert.rejects(logIn("east/ca.crt"), /not signed by/);
      await logIn("ca.crt");
    } finally {
      proxy.close();
    }
  });

  it("keeps tokens and sessions while the provider is down, and follows its new keys", async () => {
    const page = await logInToConsole("kim");
    await page.getByRole("heading", { name: "History" }).waitFor();
    const oldToken = provider.jobToken();
    provider.stop();
    await as("kim", ["delete", "mesh", "shop"]);
    await page.goto("/gui/zones");
    await page.getByRole("heading", { name: "Zones" }).waitFor();
    await assert.rejects(as("jo", ["login", "--device"]), /failed to reach provider corp/);
    await provider.start();
    await see(await logInToConsole("jo"), "oidc:corp:jo@example.com");
    assert.equal((await post(GLOBAL, "", { grant: { idToken: provider.jobToken() } })).code, 200);
    assert.equal((await post(GLOBAL, "", { grant: { idToken: oldToken } })).code, 403);
  });

  it("limits what anonymous clients can cause", async () => {
    const idToken = provider.jobToken({}, signingKey());
    const [requests, start] = [provider.keyRequests, Date.now()];
    await Promise.all(Array.from({ length: 30 }, () => post(GLOBAL, "", { provider: "github", grant: { idToken } })));
    assert.ok(provider.keyRequests - requests <= 1 + (Date.now() - start) / 1000);
    assert.equal((await post(GLOBAL, "", { grant: { idToken: "x".repeat(40000) } })).code, 400);
    const burst = () => Promise.all(Array.from({ length: 50 }, () => post(GLOBAL, "", {})));
    await waitUntil("requests are limited", async () => (await burst()).some(({ code }) => code === 429));
    await as("kim", ["get", "meshes"]);
  });

  it("accepts the global's logins and its own at a zone that is cut off", async () => {
    await stopAll([global]);
    await see(await logInToConsole("kim", ZONE), "Zone east");
    provider.stop();
    await as("kim", ["get", "meshes", "--context", "east"]);
  });
});
