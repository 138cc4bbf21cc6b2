# Two WebSocket services. Apply this file to a zone.
type: Dataplane
mesh: default
name: chat-1
networking:
  address: 127.0.0.21
  inbound:
    - port: 5107
      servicePort: 5107
      tags:
        kuma.io/service: chat
        kuma.io/protocol: http
    - port: 5107
      servicePort: 5107
      tags:
        kuma.io/service: news
        kuma.io/protocol: http
