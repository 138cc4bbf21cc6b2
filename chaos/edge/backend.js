// Usage: node backend.js EXPRESS PORT PAGE...
//
// Serves the pages with the default router of Express, whose directory is EXPRESS. backends.py describes the responses.
"use strict";

const [express, port, ...pages] = process.argv.slice(2);
const application = require(express)();
const serve = (page) => (request, response) => response.set({ "x-received": request.originalUrl, "x-page": page ?? request.path }).end();

for (const page of pages) {
  application.get(page, serve(page));
}
application.use(serve());
// A connection that the server closes can fail a request that Envoy has just sent.
application.listen(port).keepAliveTimeout = 0;
