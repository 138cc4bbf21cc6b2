// The Node.js application of `make bench-backends`. It answers after 50 ms, and records the POSTs that it receives.
const server = require("http").createServer((request, response) => {
  if (request.method === "POST") {
    require("fs").appendFileSync("posts", request.headers["x-number"] + "\n");
  }
  setTimeout(() => response.end("ok"), 50);
});
server.keepAliveTimeout = 1000;
server.listen(3000, process.argv[2]);
