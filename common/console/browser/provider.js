// An OpenID Connect provider for people (oidc-provider), and an issuer that publishes only keys, as that of GitHub Actions does.
"use strict";

const crypto = require("node:crypto");
const { once } = require("node:events");
const https = require("node:https");
const { text } = require("node:stream/consumers");

/** The groups of each account. The provider verifies every address except that of `eve`. */
const ACCOUNTS = { jo: ["engineering", "mesh-system:admin"], kim: ["engineering", "platform"], lee: ["sales"], eve: ["engineering"] };
const CLIENT_SECRET = "a secret+with/symbols";

function signingKey() {
  const { privateKey } = crypto.generateKeyPairSync("rsa", { modulusLength: 2048 });
  return { ...privateKey.export({ format: "jwk" }), kid: crypto.randomUUID() };
}

/** Returns a whole page. The provider's own pages load fonts from the internet. */
const html = (body) => `<!doctype html><title>Provider</title><link rel=icon href="data:,">${body}`;

class Provider {
  constructor(host, tls, redirectUris) {
    Object.assign(this, { host, tls, redirectUris, issuer: `https://${host}:9443`, jobIssuer: `https://${host}:9443/jobs`, keyRequests: 0 });
  }

  /** Starts both issuers with new signing keys. */
  async start() {
    const { default: OidcProvider } = await import(require.resolve("oidc-provider"));
    this.jobKey = signingKey();
    const confirm = (context, form) => (context.body = html(`${form}<button form="op.deviceConfirmForm">Continue</button>`));
    const provider = new OidcProvider(this.issuer, {
      clients: [{
        client_id: "torii",
        client_secret: CLIENT_SECRET,
        redirect_uris: this.redirectUris,
        grant_types: ["authorization_code", "urn:ietf:params:oauth:grant-type:device_code"],
      }],
      jwks: { keys: [signingKey()] },
      pkce: { required: () => true },
      claims: { email: ["email", "email_verified"], groups: ["groups"] },
      findAccount: (_, sub) => ({
        accountId: sub,
        claims: () => ({ sub, email: `${sub}@example.com`, email_verified: sub !== "eve", groups: ACCOUNTS[sub] }),
      }),
      features: {
        devInteractions: { enabled: false },
        deviceFlow: { enabled: true, userCodeConfirmSource: confirm, successSource: (context) => (context.body = html("Confirmed")) },
      },
      renderError: (context, error) => (context.body = JSON.stringify(error)),
      ttl: Object.fromEntries(["AccessToken", "DeviceCode", "Grant", "IdToken", "Interaction", "Session"].map((name) => [name, 600])),
    });
    const callback = provider.callback();
    this.server = https.createServer(this.tls, (request, response) => {
      if (request.url.startsWith("/interaction/")) interact(provider, request, response);
      else if (request.url.startsWith("/jobs/")) response.end(JSON.stringify(this.jobDocument(request.url)));
      else callback(request, response);
    });
    await once(this.server.listen(9443, this.host), "listening");
  }

  stop() {
    this.server?.close().closeAllConnections();
  }

  jobDocument(url) {
    if (url !== "/jobs/keys") return { issuer: this.jobIssuer, jwks_uri: `${this.jobIssuer}/keys` };
    this.keyRequests++;
    const { kty, n, e, kid } = this.jobKey;
    return { keys: [{ kty, n, e, kid, use: "sig", alg: "RS256" }] };
  }

  /** Returns the token of a job on `main` of acme/shop, with `changes` to its claims. */
  jobToken(changes = {}, key = this.jobKey) {
    const now = Math.floor(Date.now() / 1000);
    const claims = {
      ...{ iss: this.jobIssuer, aud: "https://torii.example.com", jti: crypto.randomUUID(), iat: now, nbf: now, exp: now + 300 },
      ...{ sub: "repo:acme/shop:ref:refs/heads/main", repository: "acme/shop", repository_owner_id: "1234567", ref: "refs/heads/main" },
      ...changes,
    };
    const message = [{ alg: "RS256", typ: "JWT", kid: key.kid }, claims].map((part) => Buffer.from(JSON.stringify(part)).toString("base64url")).join(".");
    return `${message}.${crypto.sign("sha256", Buffer.from(message), { key, format: "jwk" }).toString("base64url")}`;
  }
}

/** Asks for an account, and grants it the requested scopes. */
async function interact(provider, request, response) {
  if (request.method === "GET") {
    const buttons = [...Object.keys(ACCOUNTS), "cancel"].map((name) => `<button name=account value=${name}>${name}</button>`);
    return response.setHeader("content-type", "text/html").end(html(`<form method=post>${buttons.join("")}</form>`));
  }
  const accountId = new URLSearchParams(await text(request)).get("account");
  if (accountId === "cancel") return provider.interactionFinished(request, response, { error: "access_denied", error_description: "canceled" });
  const { params } = await provider.interactionDetails(request, response);
  const grant = new provider.Grant({ accountId, clientId: params.client_id });
  grant.addOIDCScope(params.scope);
  await provider.interactionFinished(request, response, { login: { accountId }, consent: { grantId: await grant.save() } });
}

module.exports = { CLIENT_SECRET, Provider, signingKey };
