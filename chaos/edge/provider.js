// Usage: node provider.js CERTIFICATE KEY
//
// An OpenID Connect provider at https://localhost:9443 that logs `jo` in without a form. The scope `large` gives ID tokens
// of 11 kB. /token-requests counts the requests for tokens.
"use strict";

const crypto = require("node:crypto");
const fs = require("node:fs");
const https = require("node:https");

async function main() {
  const { default: Provider } = await import(require.resolve("oidc-provider"));
  const { privateKey } = crypto.generateKeyPairSync("rsa", { modulusLength: 2048 });
  const client = (client_id, ...hosts) => ({
    client_id,
    client_secret: "a secret+with/symbols",
    redirect_uris: hosts.map((host) => `https://${host}/oauth2/callback`),
    grant_types: ["authorization_code", "refresh_token"],
  });
  const provider = new Provider("https://localhost:9443", {
    clients: [client("gateway", "shop.example.com"), client("proxy", "shop.example.com")],
    jwks: { keys: [{ ...privateKey.export({ format: "jwk" }), kid: "1" }] },
    claims: { openid: ["sub", "groups"], email: ["email", "email_verified"], large: ["padding"] },
    conformIdTokenClaims: false,
    findAccount: (_, sub) => ({
      accountId: sub,
      claims: () => ({ sub, groups: ["admin"], email: `${sub}@example.com`, email_verified: true, padding: "x".repeat(8000) }),
    }),
    issueRefreshToken: () => true,
    features: { devInteractions: { enabled: false } },
    ttl: Object.fromEntries(["AccessToken", "Grant", "IdToken", "Interaction", "RefreshToken", "Session"].map((name) => [name, 600])),
  });

  let tokenRequests = 0;
  const callback = provider.callback();
  const tls = { cert: fs.readFileSync(process.argv[2]), key: fs.readFileSync(process.argv[3]) };
  https.createServer(tls, async (request, response) => {
    if (request.url === "/token") tokenRequests++;
    if (request.url === "/token-requests") return response.end(String(tokenRequests));
    if (!request.url.startsWith("/interaction/")) return callback(request, response);
    const { params } = await provider.interactionDetails(request, response);
    const grant = new provider.Grant({ accountId: "jo", clientId: params.client_id });
    grant.addOIDCScope(params.scope);
    await provider.interactionFinished(request, response, { login: { accountId: "jo" }, consent: { grantId: await grant.save() } });
  }).listen(9443);
}

main();
