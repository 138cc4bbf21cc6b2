// The Go programs of `make bench-backends`.
//
//	app ADDRESS           an application that answers after 50 ms, and records the POSTs that it receives
//	app ADDRESS tls       the same with TLS on port 3443
//	app client HTTP/1.1   a client that reuses its connections; also HTTP/2
package main

import (
	"context"
	"io"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"os/signal"
	"syscall"
	"time"
)

func main() {
	if os.Args[1] == "client" {
		relay(os.Args[2] == "HTTP/2")
	} else {
		serve(os.Args[1], len(os.Args) > 2)
	}
}

// relay sends the requests that it gets on port 8081 to the gateway, with Go's own client. Its errors have the status 599.
func relay(isHTTP2 bool) {
	var protocols http.Protocols
	protocols.SetHTTP1(!isHTTP2)
	protocols.SetUnencryptedHTTP2(isHTTP2)
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: "127.0.0.1:8080"})
	proxy.Transport = &http.Transport{Protocols: &protocols, MaxIdleConnsPerHost: 100}
	proxy.ErrorHandler = func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(599) }
	http.ListenAndServe("127.0.0.1:8081", proxy)
}

func serve(address string, hasTLS bool) {
	retired, _ := signal.NotifyContext(context.Background(), syscall.SIGUSR1)
	stopped, _ := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	posts, _ := os.OpenFile("posts", os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o644)
	http.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		if r.Method == "POST" {
			posts.WriteString(r.Header.Get("x-number") + "\n")
		}
		time.Sleep(50 * time.Millisecond)
		if r.URL.Path == "/slow" {
			time.Sleep(2 * time.Second)
		}
		if retired.Err() != nil {
			w.WriteHeader(404)
		}
		io.WriteString(w, "ok")
	})
	http.HandleFunc("/download", func(w http.ResponseWriter, r *http.Request) {
		for r.Context().Err() == nil {
			w.Write(make([]byte, 32768))
			time.Sleep(time.Second / 2)
		}
	})
	http.HandleFunc("/websocket", func(w http.ResponseWriter, r *http.Request) {
		c, _, err := w.(http.Hijacker).Hijack()
		io.WriteString(c, "HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n"+
			"Sec-WebSocket-Accept: s3pPLMBiTxaQ9kYGzzhZRbK+xOo=\r\n\r\n")
		for err == nil {
			time.Sleep(time.Second / 2)
			_, err = io.WriteString(c, "\x81\x02ok")
		}
	})
	server := http.Server{Addr: address + ":3000"}
	if hasTLS {
		server.Addr = address + ":3443"
		go server.ListenAndServeTLS("../app.crt", "../app.key")
	} else {
		go server.ListenAndServe()
	}
	<-stopped.Done()
	server.Shutdown(context.Background())
}
