//! Client test cases. Hosts under `example.com` resolve to the gateway. `resources.yaml` configures its
//! listeners, and the `services` module implements the backends.

use super::client::Client::{self, Browser, Curl, Grpc, H2spec, Nginx, Python, WebSockets};

/// A client action and its expected output.
#[derive(Debug)]
pub(super) struct Case {
    pub(super) client: Client,
    pub(super) description: &'static str,
    /// The action as a shell command, Python program or JavaScript expression, depending on the
    /// client.
    pub(super) script: &'static str,
    /// Text that the output must contain.
    pub(super) expected: &'static str,
}

const fn case(
    client: Client,
    description: &'static str,
    script: &'static str,
    expected: &'static str,
) -> Case {
    Case {
        client,
        description,
        script,
        expected,
    }
}

/// Fast cases.
pub(super) const CASES: &[Case] = &[
    case(
        Curl,
        "offers an h2c upgrade",
        "curl --http2 http://shop.example.com:8080/a",
        "shop: GET",
    ),
    case(
        Curl,
        "uses HTTP/2 with prior knowledge",
        "curl --http2-prior-knowledge -w %{http_version} http://shop.example.com:8080/",
        "shop: GET shop.example.com:8080 /\n2",
    ),
    case(
        Curl,
        "uses HTTP/1.1 over TLS",
        "curl --http1.1 -w %{http_version} https://shop.example.com:8443/",
        "shop: GET shop.example.com:8443 /\n1.1",
    ),
    case(
        Curl,
        "uses HTTP/2 over TLS",
        "curl -w %{http_version} https://blog.example.com:8443/",
        "blog: GET blog.example.com:8443 /\n2",
    ),
    case(
        Curl,
        "uses the PROXY protocol with TLS",
        "curl --haproxy-protocol https://shop.example.com:9443/",
        "shop: GET shop.example.com:9443 /",
    ),
    case(
        Curl,
        "sends a header with an underscore, allowed by a ProxyTemplate",
        "curl --haproxy-protocol -H 'a_b: 1' https://shop.example.com:9443/",
        "shop: GET shop.example.com:9443 /",
    ),
    case(
        Curl,
        "is redirected from HTTP to HTTPS with the query preserved",
        "curl -w %{redirect_url} 'http://shop.example.com:8080/login?return=cart'",
        "https://shop.example.com/login?return=cart",
    ),
    case(
        Curl,
        "receives a one-year HSTS header without includeSubDomains",
        "curl -o /dev/null -D - https://shop.example.com:8443/",
        "strict-transport-security: max-age=31536000\r\n",
    ),
    case(
        Curl,
        "receives only the HSTS header set by the route",
        "curl -o /dev/null -D - https://shop.example.com:8443/strict \
         | awk 'tolower($1) == \"strict-transport-security:\" { print \"<\" $2 \">\" }' | tr -d '\\r\\n'; echo .",
        "<max-age=3600>.",
    ),
    case(
        Curl,
        "reuses an HTTP/2 connection for another host, as browsers do",
        "curl -o /dev/null -w '%{http_version} %{http_code}' -H 'host: blog.example.com:8443' https://shop.example.com:8443/",
        "2 421",
    ),
    case(
        Curl,
        "downloads a compressed file",
        "curl -H 'accept-encoding: gzip' http://shop.example.com:8080/file | gzip -d | wc -c",
        "4000",
    ),
    case(
        Curl,
        "resumes a download and receives the range uncompressed",
        "{ curl -r 0-999 http://shop.example.com:8080/file
         curl -H 'accept-encoding: gzip' -r 1000- http://shop.example.com:8080/file; } | tr -cd a-z | wc -c",
        "4000",
    ),
    case(
        Curl,
        "calls a service whose health check requires a specific Host header",
        "curl http://shop.example.com:8080/named",
        "named: GET",
    ),
    case(
        Curl,
        "uploads more than the retry buffer holds while two of three endpoints fail health checks",
        "for n in 1 2 3 4 5 6; do head -c 3000000 /dev/zero | curl -T - http://shop.example.com:8080/third/upload; done \
         | grep -c PUT",
        "6",
    ),
    case(
        Curl,
        "downloads 20 MB within the timeout from an HTTP/2 service with 100 ms RTT",
        "curl http://shop.example.com:8080/far/much | wc -c",
        "20000000",
    ),
    case(
        Curl,
        "uploads 20 MB over HTTP/2 with 100 ms RTT",
        "head -c 20000000 /dev/zero | curl --http2-prior-knowledge -T - http://shop.example.com:$FAR/upload",
        "shop: PUT",
    ),
    case(
        Curl,
        "sends 30 requests to a service with one unreachable endpoint",
        "curl 'http://shop.example.com:8080/half/[1-30]' | grep -c ^shop:",
        "30",
    ),
    case(
        Curl,
        "uploads more than the retry buffer holds after an endpoint was ejected",
        "for n in 1 2 3 4 5 6; do curl -o /dev/null 'http://shop.example.com:8080/half/[1-8]'
         head -c 3000000 /dev/zero | curl -T - http://shop.example.com:8080/half/upload; done | grep -c PUT",
        "6",
    ),
    case(
        Curl,
        "sends 34 requests while one endpoint shuts down",
        "{ for n in 1 2 3 4; do curl http://shop.example.com:8080/updated/stop & done
         curl 'http://shop.example.com:8080/updated/[1-30]'; wait; } | grep -c ': GET'",
        "34",
    ),
    case(
        Curl,
        "sends a POST that is not retried when the service closes without responding",
        "curl -o /dev/null -d one http://shop.example.com:8080/order; curl http://shop.example.com:8080/order",
        "orders: 1",
    ),
    case(
        Curl,
        "uses HTTP/1.0",
        "curl -0 http://shop.example.com:8080/a",
        "shop: GET shop.example.com:8080 /a",
    ),
    case(
        Curl,
        "offers a TLS upgrade, as Apache HttpClient does",
        "curl -H 'connection: upgrade' -H 'upgrade: TLS/1.2' http://shop.example.com:8080/a",
        "shop: GET",
    ),
    case(
        Curl,
        "sends a Host header with a trailing dot",
        "curl -H 'host: shop.example.com.' https://shop.example.com:8443/",
        "shop: GET shop.example.com /",
    ),
    case(
        Curl,
        "receives 150 cookies",
        "curl -o /dev/null -D - http://shop.example.com:8080/cookies | grep -c '^set-cookie'",
        "150",
    ),
    case(
        Curl,
        "receives 413 before the upload completes",
        "head -c 20000000 /dev/zero | curl -T - http://shop.example.com:8080/refused",
        "too large",
    ),
    case(
        Nginx,
        "proxies to the gateway with default settings",
        "curl http://$NGINX/a",
        "shop: GET shop.example.com /a",
    ),
    case(
        Python,
        "uses HTTP/1.0 without a Host header, as load balancer probes do",
        "c = socket.create_connection(('shop.example.com', 8080), 10); c.sendall(b'GET /a HTTP/1.0\\r\\n\\r\\n')\n\
         print(c.makefile().read())",
        "shop: GET 127.",
    ),
    case(
        Python,
        "uses HTTP/1.0 over TLS without a Host header",
        "c = tls.wrap_socket(socket.create_connection(('blog.example.com', 8443), 10), server_hostname='blog.example.com')\n\
         c.sendall(b'GET /a HTTP/1.0\\r\\n\\r\\n'); print(c.makefile().read())",
        "blog: GET blog.example.com /a",
    ),
    case(
        Python,
        "sends request headers slowly",
        "import time; c = socket.create_connection(('shop.example.com', 8080), 10)\n\
         for part in b'GET /a HTTP/1.1\\r\\n', b'host: shop.example.com\\r\\n', b'\\r\\n': c.sendall(part); time.sleep(0.6)\n\
         print(c.recv(999))",
        "shop: GET",
    ),
    case(
        Python,
        "reads an SMTP greeting",
        "import smtplib; print(smtplib.SMTP(timeout=10).connect('mail.example.com', 8025))",
        "(220, b'mail is ready')",
    ),
    case(
        Python,
        "reads an SMTP greeting over TLS",
        "import smtplib; print(smtplib.SMTP_SSL('mail.example.com', 8465, context=tls, timeout=10).noop())",
        "(250, b'ok')",
    ),
    case(
        Python,
        "reads a MySQL handshake",
        "print(socket.create_connection(('db.example.com', 8306), 10).recv(99))",
        r"b'\t\x00\x00\x00\n8.0.36\x00'",
    ),
    case(
        Python,
        "half-closes the connection and then reads the response",
        "c = socket.create_connection(('db.example.com', 8026), 10); c.sendall(b'x' * 100000); c.shutdown(socket.SHUT_WR)\n\
         print(c.makefile().read())",
        "100000 bytes",
    ),
    case(
        WebSockets,
        "exchanges messages without TLS",
        "with connect('ws://shop.example.com:8080/chat') as chat: chat.send('hello'); print(chat.recv(10))",
        "hello",
    ),
    case(
        WebSockets,
        "exchanges messages over TLS",
        "with connect('wss://shop.example.com:8443/chat', ssl=tls) as chat: chat.send('hello'); print(chat.recv(10))",
        "hello",
    ),
    case(
        Grpc,
        "makes a unary call over TLS",
        "print(channel.unary_unary('/demo.Greeter/Greet')(b'hello', timeout=10))",
        "b'hello'",
    ),
    case(
        Grpc,
        "receives a non-retryable status when rate limited",
        "call = channel.unary_unary('/demo.Limited/Greet'); call(b'one', timeout=10)\n\
         try: print(call(b'two', timeout=10))\n\
         except grpc.RpcError as error: print(error.code())",
        "StatusCode.RESOURCE_EXHAUSTED",
    ),
    case(
        Browser,
        "fetches from the page's origin",
        "text('/a')",
        "shop: GET shop.example.com:8443 /a",
    ),
    case(
        Browser,
        "opens a WebSocket to the page's origin",
        "echo('wss://shop.example.com:8443/chat', 'hello')",
        "hello",
    ),
    case(
        Browser,
        "follows a redirect to another path",
        "text('/moved')",
        "shop: GET shop.example.com:8443 /a",
    ),
    case(
        Browser,
        "follows a redirect to another host with the same certificate",
        "text('/blog')",
        "blog: GET blog.example.com:8443 /a",
    ),
    case(
        Browser,
        "receives 413 before the upload completes",
        "text('/refused', { method: 'POST', body: new Uint8Array(20_000_000) })",
        "too large",
    ),
    case(
        Browser,
        "fetches from a host that matches only the wildcard listener",
        "text('https://any.example.com:8443/b')",
        "greeter: GET any.example.com:8443 /b",
    ),
    case(
        Browser,
        "fetches from several hosts in turn",
        "(await text('https://blog.example.com:8443/c')) + (await text('/d')) + (await text('https://any.example.com:8443/e'))",
        "blog: GET blog.example.com:8443 /c\nshop: GET shop.example.com:8443 /d\ngreeter: GET any.example.com:8443 /e",
    ),
];

/// Slow cases that run only in `make test-clients`.
pub(super) const SLOW_CASES: &[Case] = &[
    case(
        Python,
        "sends its first request on a connection that was idle for 20 s",
        "import time; c = socket.create_connection(('shop.example.com', 8080), 10); time.sleep(20)\n\
         c.sendall(b'GET /a HTTP/1.1\\r\\nhost: shop.example.com\\r\\n\\r\\n'); print(c.recv(999))",
        "shop: GET",
    ),
    case(
        Python,
        "stalls the TLS handshake and is disconnected",
        "c = socket.create_connection(('shop.example.com', 8443), 10); incoming, sent = ssl.MemoryBIO(), ssl.MemoryBIO()\n\
         try: tls.wrap_bio(incoming, sent, server_hostname='shop.example.com').do_handshake()\n\
         except ssl.SSLWantReadError: c.sendall(sent.read())\n\
         c.settimeout(40)\n\
         while c.recv(9999): pass\n\
         print('disconnected')",
        "disconnected",
    ),
    case(
        Curl,
        "waits for a slow page",
        "curl http://shop.example.com:8080/slow",
        "shop: GET",
    ),
    case(
        Curl,
        "sends a POST that outlasts Kuma's per-try timeout and is processed once",
        "curl --max-time 50 -d one http://shop.example.com:8080/bank/work; curl http://shop.example.com:8080/bank/order",
        "bank: POST shop.example.com:8080 /bank/work\norders: 1",
    ),
    case(
        Curl,
        "streams events beyond the default request timeout, allowed by a Timeout",
        "curl --max-time 50 http://shop.example.com:8080/events | tail -n 1",
        "the end",
    ),
    case(
        WebSockets,
        "opens 1,100 connections and can still load a page from the same service",
        "exec(open(os.environ['CLIENTS_DIR'] + '/many.py').read())",
        "1100 talk, and there is a page",
    ),
    case(
        H2spec,
        "finds no failures beyond Envoy's known ones",
        "$TOOLS/h2spec -h $GATEWAY -p 8080 | grep -a -e × -e ' tests, ' | grep -avF -f $CLIENTS_DIR/h2spec.known \
         | awk '/×/ { new++ } / tests, / { print new + 0, \"new failures in\", $1, \"tests\" }'",
        "0 new failures in 145 tests",
    ),
];
