// Usage: node provider.js PORT
//
// Runs oidc-provider, which logs `jo` in without a form. PUT /settings takes the `Settings` of providers.py, and keeps all sessions.
"use strict";

const crypto = require("node:crypto");
const http = require("node:http");
const { json } = require("node:stream/consumers");

function configuration(settings) {
  const client = (client_id) => ({
    client_id,
    client_secret: settings.client_secret,
    token_endpoint_auth_method: settings.client_authentication[0],
    redirect_uris: [settings.callback_url],
    post_logout_redirect_uris: settings.post_logout_urls,
    grant_types: ["authorization_code", "refresh_token"],
  });
  return {
    clients: [client("gateway"), client("proxy")],
    clientAuthMethods: settings.client_authentication,
    jwks: { keys: settings.keys.map((pem) => crypto.createPrivateKey(pem).export({ format: "jwk" })) },
    claims: { openid: ["sub", "groups"], email: ["email", "email_verified"], large: ["padding"] },
    conformIdTokenClaims: false,
    findAccount: (_, sub) => ({
      accountId: sub,
      claims: () => ({ sub, groups: ["admin"], email: `${sub}@example.com`, email_verified: true, padding: "x".repeat(8000) }),
    }),
    ...(settings.refresh_needs_consent ? {} : { issueRefreshToken: () => true }),
    rotateRefreshToken: settings.rotates_refresh_tokens,
    features: { devInteractions: { enabled: false }, rpInitiatedLogout: { enabled: settings.has_logout } },
    ttl: {
      ...Object.fromEntries(["Grant", "Interaction", "RefreshToken", "Session"].map((name) => [name, 86400])),
      AccessToken: settings.access_token_seconds,
      IdToken: settings.id_token_seconds,
    },
  };
}

// oidc-provider has no setting for this.
async function omitIdTokenFromRefresh(context, next) {
  await next();
  if (context.oidc?.params?.grant_type === "refresh_token") delete context.body.id_token;
}

async function main() {
  const { default: Provider } = await import(require.resolve("oidc-provider"));
  const { createMemoryAdapter } = await import(require.resolve("oidc-provider/lib/adapters/memory_adapter.js"));
  const adapter = createMemoryAdapter();
  let provider;
  http.createServer(async (request, response) => {
    if (request.url === "/settings") {
      const settings = await json(request);
      provider = new Provider(settings.issuer, { ...configuration(settings), adapter });
      provider.proxy = true;
      if (!settings.refreshes_id_token) provider.use(omitIdTokenFromRefresh);
      return response.end();
    }
    if (!request.url.startsWith("/interaction/")) return provider.callback()(request, response);
    const { params } = await provider.interactionDetails(request, response);
    const grant = new provider.Grant({ accountId: "jo", clientId: params.client_id });
    grant.addOIDCScope(params.scope);
    await provider.interactionFinished(request, response, { login: { accountId: "jo" }, consent: { grantId: await grant.save() } });
  }).listen(process.argv[2], "127.0.0.1");
}

main();
